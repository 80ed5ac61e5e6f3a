/**
 * Sets a group's start offsets under auto.offset.reset latest, before it has members.
 *
 * They are set to where the ledger continues or, without a ledger, to the end offsets. A consumer group needs this only if no
 * member ever joins.
 */
import { Effect } from "effect"
import { writeStartOffsets } from "../../../kafka/admin/startOffsets.ts"
import { retryUntilConfirmed } from "../../../share/shareGroupState.ts"
import { type GroupPosition, type ShareStartOffset, shareStartOffsets } from "../../../kafka/admin/groupOffsets.ts"
import { ledgerTopicName } from "../../../txn/ledger/ledgerTopic.ts"
import { doneOffsets, startPosition } from "../../../txn/ledger/positions.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { listReachableEndOffsets, listReachableStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import { readGroupProgress } from "../../../kafka/admin/groupProgress.ts"
import type { FlowGroup, LedgerGroup } from "../../repair/groupState.ts"
import { findLedger } from "../bypass.ts"
import { planPositions } from "./groupStart.ts"

const setStartOffsets = Effect.fnUntraced(function*(options: FlowGroup, positions: ReadonlyArray<GroupPosition>) {
  if (positions.length === 0) return
  const result = yield* writeStartOffsets(options, positions)
  if (result.kind !== "failed") return
  options.log("warn", `could not set the start offsets of group ${options.groupId}: ${result.message}`)
})

/**
 * Call after the ledger has been read to its end, and before the first lane starts. During a bypass period (R13) the
 * group is not moved, because its offsets are the only record of what was mirrored.
 */
export const pinGroupToLedger = Effect.fnUntraced(function*(options: LedgerGroup): Effect.fn.Return<void, WireError> {
  const { firstOffset, groupId, ledger, mode, offsetReset, source } = options
  if (mode === "consumer" || offsetReset !== "latest" || ledger.reader.state().bypass !== null) return
  const mirrored = options.topics()
  const starts = (yield* listReachableStartOffsets(source, mirrored)).found
  const names = new Set(planPositions(mirrored, (name) => starts.get(name)).map(({ topic }) => topic))
  if (names.size === 0) return
  const filterSelected = (all: ReadonlyArray<ShareStartOffset>) => all.filter(({ topic }) => names.has(topic))
  const reported = yield* retryUntilConfirmed(
    source,
    groupId,
    shareStartOffsets(source, groupId, names),
    filterSelected
  )
  const started = new Set(reported.filter(({ startOffset }) => startOffset >= 0).map(partitionNameOf))
  const topics = mirrored.filter((topic) => names.has(topic.source))
  const positions = planPositions(topics, (name, partition, { source: topic, sourceId: topicId }) => {
    if (started.has(name)) return "unchanged"
    const at = { topic, topicId, partition }
    const view = { done: doneOffsets(ledger, at), committed: null, away: false, firstOffset: firstOffset(at) }
    return startPosition({ ...view, logStart: starts.get(name) ?? 0 })
  })
  yield* setStartOffsets(options, positions)
})

/**
 * Plans to start a share group at the end offsets, but only if it has no state for any partition. A broker may report no
 * start offset for a partition that the group has started (share/shareGroupState.ts), and without a ledger nothing would
 * recover the records skipped by moving it.
 */
const planNewShareGroup = Effect.fnUntraced(function*({ groupId, readCommitted, source, ...options }: FlowGroup) {
  if ((yield* shareStartOffsets(source, groupId)).length > 0) return []
  const mirrored = options.topics()
  const ends = (yield* listReachableEndOffsets(source, mirrored, { readCommitted })).found
  const positions = planPositions(mirrored, (name) => ends.get(name))
  // Check again after reading the end offsets. If the group still has no state, a member that joins later starts at or after
  // them.
  const known = yield* shareStartOffsets(source, groupId, new Set(positions.map(({ topic }) => topic)))
  return known.length > 0 ? [] : positions
})

/**
 * Plans start offsets for a new consumer group whose partitions are all empty. Members normally commit these, but
 * --until-caught-up then starts no member.
 */
const planIdleConsumerGroup = Effect.fnUntraced(function*({ groupId, readCommitted, source, ...options }: FlowGroup) {
  const topics = options.topics()
  if (topics.length === 0 || (yield* readGroupProgress("consumer", source, groupId, topics)).size > 0) return []
  const ends = (yield* listReachableEndOffsets(source, topics, { readCommitted })).found
  const starts = (yield* listReachableStartOffsets(source, topics)).found
  const areEmpty = [...ends].every(([name, end]) => starts.get(name) === end)
  return areEmpty ? planPositions(topics, (name) => ends.get(name)) : []
})

/**
 * Call when a flow starts without a ledger. If the flow bypasses an existing ledger (R13), the group is not moved:
 * the skipped records would count as mirrored when the ledger is next used.
 */
export const pinNewGroupToEnd = Effect.fnUntraced(function*(options: FlowGroup): Effect.fn.Return<void, WireError> {
  if (options.offsetReset !== "latest") return
  const positions = yield* (options.mode === "share" ? planNewShareGroup : planIdleConsumerGroup)(options)
  if (positions.length === 0) return
  const ledger = yield* findLedger(options.target, ledgerTopicName(options.flow))
  if (ledger.kind !== "found") yield* setStartOffsets(options, positions)
})
