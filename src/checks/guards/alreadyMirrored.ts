/**
 * Detects a flow that has lost its progress in a topic that it has mirrored, and would mirror every record again. That happens
 * after a change of its group.id, if it has no ledger. Topics that the flow has not mirrored are examined by
 * topics/examineTargets.ts instead.
 *
 * Read order: group offsets, then target end offsets, then the ledger. Before it reports a finding, the guard reads these again,
 * because another process of the flow may have started meanwhile and written the records that look like copies. It does not use
 * `isProvisional`, which would repeat the slow sampling of records for every true refusal.
 */
import { Effect } from "effect"
import { startOf } from "../../config/flowStart.ts"
import { mayMask } from "../../config/transforms.ts"
import { findReplay } from "../../flow/state/replays.ts"
import { fetchStartedOffsets } from "../../kafka/admin/groupOffsets.ts"
import { listAllGroups } from "../../kafka/admin/groups.ts"
import {
  listReachableLastStableOffsets,
  listReachableStartOffsets,
  toTopicLogs
} from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionNames } from "../../kafka/wire/partitionName.ts"
import { listStoredGaps } from "../../flow/state/storedGaps.ts"
import { SEARCH_CONCURRENCY } from "../../topics/copies.ts"
import { describeDuplicated, describeLeftOut, groupByOwnership } from "../../topics/foreignTopics.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { endsWithSourceTimestamp, sampleCopies } from "../../topics/sampleCopies.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { coversRetainedRecords, NO_LEDGER, readFlowLedger } from "../../txn/ledger/readLedger.ts"
import type { Facts } from "./facts.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { readIdentities } from "../../flow/state/identities.ts"

type Topics = ReadonlyArray<MirroredTopic>

/** Finds the topics that hold records under read_committed, or have a partition without a leader, which may. */
const findNonEmpty = Effect.fnUntraced(
  function*<T extends Pick<MirroredTopic, "partitions" | "source">>(cluster: Cluster, topics: ReadonlyArray<T>) {
    const ends = (yield* listReachableLastStableOffsets(cluster, topics)).found
    const logStarts = (yield* listReachableStartOffsets(cluster, topics)).found
    const nonEmpty = topics.filter(({ partitions, source }) =>
      partitionNames(source, partitions).some((at) => (ends.get(at) ?? Infinity) > (logStarts.get(at) ?? 0))
    )
    return { logStarts, nonEmpty }
  }
)

/** The topics that have records on both clusters, and in which neither the flow's group nor its ledger has an offset. */
const findSuspects = Effect.fnUntraced(function*(facts: Facts, topics: Topics) {
  const { binding, clusters: { source, sourceId, target }, controlLog, flow } = facts
  const positions = yield* fetchStartedOffsets(source, flow.groupId, flow.groupProtocol.value)
  const started = new Set(positions.values().map(({ topic }) => topic))
  const fresh = topics.filter((topic) => !started.has(topic.source))
  if (fresh.length === 0) return []
  const logs = toTopicLogs(yield* facts.targetTopics)
  const onTarget = new Set((yield* findNonEmpty(target, logs)).nonEmpty.map((log) => log.source))
  const { logStarts, nonEmpty } = yield* findNonEmpty(source, fresh.filter((topic) => onTarget.has(topic.target)))
  // Read the ledger after the target's end offsets, so that it covers whatever another process of this flow has just written.
  const ledger = nonEmpty.length === 0 || binding !== "ledger" ? NO_LEDGER : yield* readFlowLedger(target, flow.name)
  const unknown = nonEmpty.filter((topic) =>
    ledger.kind !== "read" || !coversRetainedRecords(ledger.state, sourceId, listSourcePartitions(topic), logStarts)
  )
  if (unknown.length === 0) return []
  // If the group has members, their process ran this guard for the topics that it has stored.
  const group = (yield* listAllGroups(source)).get(flow.groupId)
  const isActive = group?.empty === false
  // So did a process that stopped before the consumer group's first commit.
  const isUncommitted = group !== undefined && started.size === 0 && flow.groupProtocol.value === "consumer"
  const checked = readIdentities(isActive || isUncommitted ? yield* controlLog.read : new Map())
  // Members that have stored no topic at all count as having checked every topic.
  if (isActive && checked.size === 0) return []
  return unknown.filter((topic) => !checked.has(topic.source))
})

/**
 * Leaves out a topic whose target this start has just examined, one that is taken over from MirrorMaker, and one that skips its
 * backlog. Several flows may mirror heartbeats, and their duplicates are harmless.
 */
const isDue = ({ claims, flow, isTakenOver }: Facts, { source, target }: MirroredTopic): boolean =>
  claims?.examined.has(target) !== true && isTakenOver?.(source) !== true && !isHeartbeatTopic(flow, source) &&
  startOf(flow, source) === "earliest"

const findCopied = Effect.fnUntraced(function*(facts: Facts) {
  const due = facts.topics.filter((topic) => isDue(facts, topic))
  const suspects = due.length === 0 ? [] : yield* findSuspects(facts, due)
  const hasCopies = Effect.fnUntraced(function*(topic: MirroredTopic) {
    if ((yield* sampleCopies(facts, topic)).hasAny) return true
    return facts.flow.transforms.some(mayMask) && (yield* endsWithSourceTimestamp(facts, topic))
  })
  const copied = yield* Effect.filter(suspects, hasCopies, { concurrency: SEARCH_CONCURRENCY })
  // If this read fails, the result stands.
  return copied.length === 0 ? [] : yield* Effect.orElseSucceed(findSuspects(facts, copied), () => copied)
}, Effect.scoped)

/**
 * Whether the flow restarts for the replay of a truncated log. A restore from a backup also takes the group's offsets back, in every
 * topic, and a refusal would keep the new records from the target.
 */
const followsTruncation = ({ controlLog }: Facts): boolean => {
  const records = controlLog.cached()
  return listStoredGaps(records).some((gap) => {
    const replay = gap.kind === "truncated" ? findReplay(records, gap) : null
    return replay?.start === null && replay.generation > (gap.generation ?? Infinity)
  })
}

export const alreadyMirrored: Guard = {
  task: "already mirrored",
  subject: "whether the target already has the records",
  when: "start",
  run: Effect.fnUntraced(function*(facts) {
    const { config, flow } = facts
    const copied = (yield* findCopied(facts)).map((topic) => ({
      topic,
      target: topic.target,
      ownership: { use: "copies" } as const
    }))
    if (copied.length === 0) return NO_FINDINGS
    const isAccepted = flow.onAlreadyMirrored === "continue" ||
      (flow.deliveryGuarantee === "at-least-once" && followsTruncation(facts))
    return {
      findings: isAccepted
        ? describeDuplicated(flow, copied)
        : groupByOwnership(copied).map((same) => describeLeftOut(config, flow, same))
    }
  })
}
