/** Enters what a direction must not copy in its ledger and offset map. It runs before the direction opens, and can be repeated. */
import { Effect } from "effect"
import { writeStartOffsets } from "../../../kafka/admin/startOffsets.ts"
import { listCuts, planPassing } from "../../../flow/state/cuts.ts"
import { CommandError } from "../../../flow/commands/sender.ts"
import type { ControlRecord } from "../../../flow/control/recordKind.ts"
import { readGenerations } from "../../../offsets/generations.ts"
import { ensureOffsetsTopic, openOffsetsTopic } from "../../../offsets/offsetsTopic.ts"
import { slotsOf, writeDone, writeEntries } from "../../../txn/ledger/bypassPeriods.ts"
import { openLedger } from "../../../txn/ledger/sharedLedger.ts"
import { makeProducer } from "../../../txn/producer/producer.ts"
import { firstUncovered } from "../../../util/offsetRanges.ts"
import type { FlowClusters } from "../../../flow/connect.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import type { SendContext } from "../context.ts"
import type { Direction } from "../../../flow/state/commandRecords.ts"
import { planForgetting, planIdentity } from "../../../flow/state/identities.ts"
import { planPairing } from "../../../flow/state/routes.ts"
import { planLedgerGroup, planTopicStart } from "../../../flow/state/starts.ts"
import { readHistory } from "../../../flow/state/topicHistory.ts"

interface OpeningFlow extends Pick<SendContext, "flow" | "sender"> {
  readonly clusters: FlowClusters
}

const planIdentities = (
  { clusters, flow, sender: { records } }: OpeningFlow,
  directions: ReadonlyMap<string, Direction>
): ReadonlyArray<ControlRecord> => [
  ...flow.reverses === undefined ? [] : [planLedgerGroup(flow.groupId)],
  ...planForgetting(records, (topic, id) => (directions.get(topic)?.topicId ?? id) !== id),
  ...[...directions].flatMap(([topic, { partitions, targetId, topicId }]) => [
    // auto.offset.reset must not apply to a topic that the flow gets from the opposite direction.
    ...readHistory(records).source({ source: topic, sourceId: topicId }).identity === undefined
      ? [planTopicStart(topicId, "earliest")]
      : [],
    planIdentity({ source: topic, sourceId: topicId }, "", clusters.sourceId),
    ...partitions.length === 0 ? [] : [planPairing({ sourceId: topicId, target: topic, targetId })]
  ]),
  ...listCuts(records).filter(({ topic }) => directions.has(topic)).map((cut) => planPassing(cut, "reversed"))
]

const fail = (problem: string | null) =>
  problem === null ? Effect.void : Effect.fail(new CommandError({ what: problem }))

/**
 * A consumer starts where the ledger continues, but a share group would deliver every copy that the other direction has written.
 * If it cannot be moved, the ledger still makes the lanes discard those copies.
 */
const moveShareGroup = Effect.fnUntraced(function*(
  { clusters: { source }, flow: { groupId, groupProtocol, name } }: OpeningFlow,
  directions: ReadonlyMap<string, Direction>
) {
  const positions = [...directions].flatMap(([topic, { partitions }]) =>
    partitions.map(({ done }, partition) => ({ topic, partition, offset: firstUncovered(done, 0), metadata: "" }))
  )
  if (groupProtocol.value !== "share" || positions.length === 0) return
  const result = yield* Effect.catch(
    writeStartOffsets({ source, groupId, mode: "share" }, positions),
    ({ message }) => Effect.succeed({ kind: "failed", message } as const)
  )
  if (result.kind === "set") return
  yield* Effect.logInfo(
    `flow ${name} first reads and discards the other direction's copies, because its group ${groupId} could not be moved past them: ${result.message}`
  )
})

export const prepareDirection = Effect.fnUntraced(function*(
  { flow, reader, sender }: SendContext,
  directions: ReadonlyMap<string, Direction>
) {
  const clusters = yield* requireKnown(reader.clusters)
  const direction = { clusters, flow, sender }
  yield* sender.write(planIdentities(direction, directions))
  const done = [...directions].flatMap(([topic, { partitions, topicId }]) =>
    partitions.map(({ done: ranges }, partition) => ({ topic, topicId, partition, ranges }))
  )
  const ledger = yield* openLedger({ ...clusters, flow: flow.name, patienceMs: flow.ledgerPatienceMs, log: () => {} })
  const producer = yield* makeProducer({ cluster: clusters.target, purpose: `reverse-${flow.name}` })
  yield* ledger.reader.toEnd
  yield* fail(yield* writeDone(ledger, producer, slotsOf(clusters.sourceId, done)))
  // Marks the ledger as initialized, even if nothing is done.
  yield* fail(yield* writeEntries(producer, ledger.topic.name, [{ kind: "snapshot", decidedBelow: 0, slots: [] }]))
  yield* fail(yield* ensureOffsetsTopic(clusters.targetAdmin, flow.name))
  const generationOf = readGenerations(sender.records)
  const sources = done.map(({ partition, ranges, topicId }) => ({
    topicId,
    partition,
    ...generationOf(topicId, partition),
    done: ranges,
    targets: []
  }))
  const map = yield* openOffsetsTopic(clusters.target, flow.name, clusters.sourceId)
  if (sources.length > 0) yield* map.append([{ clusterId: clusters.sourceId, sources }])
  yield* moveShareGroup(direction, directions)
})
