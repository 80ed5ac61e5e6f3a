/**
 * Takes over the progress in a topic that an operator has moved to a flow which has run before, by giving its group the offsets of
 * the earlier mirror. A new ledger or offset map adopts all of the group's progress. This does the same for one topic, because repair
 * would otherwise take its earlier records for archived ones, and group sync would not know of their copies.
 *
 * It runs before the topic's id is stored, so before any lane reads the topic, and again after a crash. Whatever already has
 * something of the topic stays as it is: the flow has then mirrored it itself, and has lost its control topic.
 */
import { Effect } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { checkHasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { OperationFailed } from "../../kafka/wire/errors.ts"
import { listTargetNames } from "../../mirror/transforms/routed.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { selectAddedTopics } from "../../topics/targetEvidence.ts"
import { slotsOf, writeEntries } from "../../txn/ledger/bypassPeriods.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { mirroredEndOffset, readFlowLedger } from "../../txn/ledger/readLedger.ts"
import { makeProducer } from "../../txn/producer/producer.ts"
import { between } from "../../util/offsetRanges.ts"
import { listTopics } from "../../util/plural.ts"
import { readEarlierCopies } from "../../offsets/earlierCopies.ts"
import { offsetsTopicName, openOffsetsTopic } from "../../offsets/offsetsTopic.ts"
import { findCheckedOffsets, isChecking, planStartOfCheck } from "../../flow/state/repair.ts"

interface AdoptingFlow extends Pick<ConnectedFlow, "clusters" | "controlLog" | "flow"> {
  readonly usesLedger: boolean
}
type Topics = ReadonlyArray<MirroredTopic>
type PositionOf = (at: SourcePartition) => number

const adoptInMap = Effect.fnUntraced(
  function*({ clusters, flow }: AdoptingFlow, topics: Topics, positionOf: PositionOf) {
    const { sourceId, target } = clusters
    if ((yield* findTopic(target, offsetsTopicName(flow.name))) === undefined) return
    const stored = yield* openOffsetsTopic(target, flow.name, sourceId)
    if (yield* stored.isNew) return
    yield* stored.read
    const unmapped = topics.filter((topic) =>
      listSourcePartitions(topic).every(({ partition, topicId }) =>
        stored.map.sourcePartition(topicId, partition) === null
      )
    )
    const copies = yield* readEarlierCopies(clusters, unmapped, positionOf)
    yield* stored.append([{ clusterId: sourceId, sources: copies.map(({ entry }) => entry) }])
  },
  Effect.scoped
)

const adoptInLedger = Effect.fnUntraced(
  function*({ clusters, flow, usesLedger }: AdoptingFlow, topics: Topics, positionOf: PositionOf) {
    const { sourceId, target } = clusters
    const name = ledgerTopicName(flow.name)
    const ledger = yield* readFlowLedger(target, flow.name)
    if (ledger.kind === "unreadable" && usesLedger) {
      return yield* new OperationFailed("unreadable", `${name} cannot be read now`)
    }
    if (ledger.kind !== "read") return
    const unlisted = topics.map(listSourcePartitions)
      .filter((partitions) => partitions.every((at) => mirroredEndOffset(ledger.state, sourceId, at) === 0))
    const slots = slotsOf(sourceId, unlisted.flat().map((at) => ({ ...at, ranges: between(0, positionOf(at)) })))
    // An empty ledger will adopt all of the group's progress by itself.
    if (ledger.state.next === 0 || slots.length === 0) return
    const producer = yield* makeProducer({ cluster: target, purpose: `ledger-moved-${flow.name}` })
    const problem = yield* writeEntries(producer, name, [{ kind: "snapshot", decidedBelow: 0, slots }])
    if (problem !== null) return yield* new OperationFailed("unacknowledged", `could not write to ${name}: ${problem}`)
  },
  Effect.scoped
)

/** Without the ledger, repair searches only from each partition's checked offset on, so that begins at the group's offset. */
const adoptAsChecked = ({ controlLog, flow: { groupId } }: AdoptingFlow, topics: Topics, positionOf: PositionOf) => {
  const records = controlLog.cached()
  if (!isChecking(records, groupId)) return Effect.void
  const unchecked = topics.filter(({ sourceId }) => findCheckedOffsets(records, groupId, sourceId) === undefined)
  const starts = unchecked.flatMap(listSourcePartitions).map((at) => ({ ...at, offset: positionOf(at) }))
  return controlLog.write(planStartOfCheck(records, groupId, starts))
}

const selectCopied = Effect.fnUntraced(function*({ clusters: { target } }: AdoptingFlow, topics: Topics) {
  const existing = yield* findTopics(target, topics.flatMap(listTargetNames))
  const hasHadRecords = yield* checkHasHadRecords(target, [...existing.keys()])
  return topics.filter((topic) =>
    listTargetNames(topic).some((name) => existing.has(name) && hasHadRecords(name) !== "never")
  )
})

/** Call it in each topic refresh. `isFirst`: the refresh at the flow's start. Sends no request unless a topic is new to the flow. */
export const adoptMovedTopics = Effect.fnUntraced(
  function*(adopting: AdoptingFlow, selected: Topics, isFirst: boolean) {
    const { clusters, controlLog, flow } = adopting
    const added = selectAddedTopics(controlLog.cached(), selected)
    if (added.length === 0 || offsetModeOf(flow).resumesFromTarget || flow.reverses !== undefined) return
    const mode = flow.groupProtocol.value
    // Only a start warns that the target lacks the records (checks/guards/emptyTarget.ts). A consumer group's offsets go by name, so
    // without copies they may be those of a deleted topic.
    const candidates = isFirst && mode === "share" ? added : yield* orIfDenied(selectCopied(adopting, added), [])
    if (candidates.length === 0) return
    const progress = yield* readGroupProgress(mode, clusters.source, flow.groupId, candidates)
    const positionOf: PositionOf = (at) => progress.get(partitionNameOf(at))?.position ?? 0
    const begun = candidates.filter((topic) => listSourcePartitions(topic).some((at) => positionOf(at) > 0))
    // If no other process has stored a topic by now, the group has made this progress without the flow's lanes.
    const moved = begun.length === 0 ? [] : selectAddedTopics(yield* controlLog.read, begun)
    if (moved.length === 0) return
    // A flow runs without a map that the target denies it.
    if (flow.offsets.map) yield* orIfDenied(adoptInMap(adopting, moved, positionOf), undefined)
    yield* adoptInLedger(adopting, moved, positionOf)
    yield* adoptAsChecked(adopting, moved, positionOf)
    const names = listTopics(moved.map(({ source }) => source))
    yield* Effect.logInfo(
      `group ${flow.groupId} already has offsets in ${names}, so the records before them count as mirrored`
    )
  }
)
