/**
 * Determines which target topics an application still writes to, before a command blocks writes to them. Changes nothing.
 *
 * It reads the topics' end offsets twice, a quiet period apart. A topic is active if it has grown, or has an open transaction. The
 * flow itself may be the writer, as when `reverse` copies stranded records. So an active topic that the flow is mirroring counts
 * only if it has new records that the offset map does not list as copies.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../../config/types.ts"
import {
  findActiveProducers,
  QUIET_PERIOD,
  readSourceEnds,
  type SourceEnds
} from "../../../checks/failover/sourceEnds.ts"
import { readCommands, selectPermitted } from "../../../flow/state/flowCommands.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { findTopics } from "../../../kafka/admin/findTopics.ts"
import { toTopicLogs } from "../../../kafka/admin/listOffsets.ts"
import type { Cluster, TopicMetadata } from "../../../kafka/wire/cluster.ts"
import { partitionName } from "../../../kafka/wire/partitionName.ts"
import { between } from "../../../util/offsetRanges.ts"
import { type MirroredTopics, readMirroredTopics } from "./mirroredTopics.ts"
import { listStoredTopics } from "../../../flow/state/identities.ts"

/** Whether the flow has written all that the topic has gained between the two readings. Read the map after both. */
const hasGainedOnlyCopies = Effect.fnUntraced(function*(
  { classifier, copies }: MirroredTopics,
  { id, name, partitions }: TopicMetadata,
  before: SourceEnds,
  after: SourceEnds
) {
  for (const { partition } of partitions) {
    const key = partitionName(name, partition)
    const stableEnd = after.stable.get(key) ?? 0
    // The flow's transactions are much shorter than the quiet period, so one that has lasted it is an application's.
    const hasLongTransaction = stableEnd < (before.high.get(key) ?? 0)
    if (hasLongTransaction) return false
    const gained = between(before.stable.get(key) ?? 0, stableEnd)
    const at = { topic: name, topicId: id, partition }
    const { foreign, unknown } = yield* classifier.findForeign(copies, at, gained, "bounded")
    if (foreign.length + unknown.length > 0) return false
  }
  return true
})

/** Returns those of `names` that an application writes to. `records` are the flow's control records. */
export const findWrittenTopics = Effect.fnUntraced(function*(
  target: Cluster,
  flow: ResolvedFlow,
  records: ControlRecords,
  names: ReadonlyArray<string>
) {
  const existing = yield* findTopics(target, names)
  if (existing.size === 0) return new Set<string>()
  // These helpers are named after the source, but they read any cluster.
  const readEnds = readSourceEnds(target, toTopicLogs(existing))
  const before = yield* readEnds
  const after = yield* Effect.delay(readEnds, QUIET_PERIOD)
  const active = new Set(findActiveProducers(target.name, before, after).map(({ subject }) => subject.name))

  const mirroring = selectPermitted(readCommands(records), "records", listStoredTopics(flow, records))
    .filter((topic) => active.has(topic.target ?? ""))
  if (mirroring.length === 0) return active
  const mirrored = yield* readMirroredTopics(target, flow, mirroring, records)
  for (const copy of mirroring.flatMap((topic) => existing.get(topic.target ?? "") ?? [])) {
    if (yield* hasGainedOnlyCopies(mirrored, copy, before, after)) active.delete(copy.name)
  }
  return active
})
