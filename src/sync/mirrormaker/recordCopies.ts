/** Enters the records that MirrorMaker 2 has mirrored in the flow's offset map and ledger. */
import { Effect } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { makeControlLog } from "../../flow/control/controlLog.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { OperationFailed } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { topicIdOf } from "../../offsets/laneRecords.ts"
import { offsetsTopicName, openOffsetsTopic } from "../../offsets/offsetsTopic.ts"
import { splitRecord } from "../../offsets/splitRecords.ts"
import { slotsOf, writeEntries } from "../../txn/ledger/bypassPeriods.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { makeProducer } from "../../txn/producer/producer.ts"
import { between } from "../../util/offsetRanges.ts"
import { toAnchoredRuns } from "./anchors.ts"
import { type CopiedPartition, findAnchors, type TakingOver } from "./laggingGroups.ts"
import { planEarlierCopies, planEarlierRuns } from "../../flow/state/earlierMirror.ts"

export interface ResumedPartition extends CopiedPartition {
  readonly topicId: string
  readonly targetId: string
}

/** Null if the flow has yet to begin its map. */
const openBegunMap = Effect.fnUntraced(function*({ name }: ResolvedFlow, { sourceId, target }: FlowClusters) {
  if ((yield* orIfDenied(findTopic(target, offsetsTopicName(name)), undefined)) === undefined) return null
  const map = yield* openOffsetsTopic(target, name, sourceId)
  return (yield* map.isNew) ? null : map
})

/** Group sync must not take the offsets that MirrorMaker has synced for those of a local group (sync/groups/localGroups.ts). */
const recordEnds = Effect.fnUntraced(
  function*({ clusters, flow }: TakingOver, resumed: ReadonlyArray<ResumedPartition>) {
    const records = resumed.filter(({ targetEnd }) => targetEnd > 0).map(({ partition, target, targetEnd, targetId }) =>
      planEarlierCopies({ topic: target, partition }, { targetId, end: targetEnd })
    )
    if (records.length === 0) return
    const controlLog = yield* makeControlLog({ ...clusters, flow: flow.name, log: () => {} })
    yield* controlLog.write(records)
  }
)

/** Only the flow begins its map, because a map shows that it has run. The control topic keeps the runs until then. */
export const recordInMap = Effect.fnUntraced(
  function*(takingOver: TakingOver, resumed: ReadonlyArray<ResumedPartition>) {
    const { clusters, flow } = takingOver
    if (!flow.offsets.map) return
    yield* recordEnds(takingOver, resumed)
    if (!offsetModeOf(flow).storesMap) return
    const anchors = yield* findAnchors(takingOver, resumed.filter(({ targetEnd }) => targetEnd > 0))
    const toRuns = (one: ResumedPartition) =>
      toAnchoredRuns(anchors.get(partitionNameOf(one)) ?? [], one.offset, one.targetEnd)
    const map = yield* openBegunMap(flow, clusters)
    if (map !== null) {
      const sources = resumed.map((one) => ({
        topicId: topicIdOf(one.topic, one.topicId),
        partition: one.partition,
        done: between(0, one.offset),
        targets: one.targetEnd === 0 ? [] : [{ topic: one.target, partition: one.partition, runs: toRuns(one) }]
      }))
      return yield* map.append(splitRecord({ clusterId: clusters.sourceId, sources }))
    }
    const records = resumed.filter((one) => anchors.has(partitionNameOf(one))).map((one) => {
      const { offset: sourceEnd, partition, targetEnd, targetId, topic, topicId: sourceId } = one
      const value = { sourceId, targetId, sourceEnd, targetEnd, runs: toRuns(one) }
      return planEarlierRuns({ topic, partition }, value)
    })
    if (records.length === 0) return
    const controlLog = yield* makeControlLog({ ...clusters, flow: flow.name, log: () => {} })
    yield* controlLog.write(records)
  }
)

/** For a ledger that exists already. A new one takes the group's offsets by itself. */
export const recordInLedger = Effect.fnUntraced(
  function*(flow: ResolvedFlow, { sourceId, target }: FlowClusters, resumed: ReadonlyArray<ResumedPartition>) {
    const producer = yield* makeProducer({ cluster: target, purpose: `take-over-${flow.name}` })
    const slots = slotsOf(sourceId, resumed.map((one) => ({ ...one, ranges: between(0, one.offset) })))
    const entries = [{ kind: "snapshot", decidedBelow: 0, slots } as const]
    const what = yield* writeEntries(producer, ledgerTopicName(flow.name), entries)
    if (what !== null) return yield* new OperationFailed("unacknowledged", what)
  }
)
