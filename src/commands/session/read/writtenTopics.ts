/** Determines which target topics a client still writes to. Changes nothing. */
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

/** Whether the offset map explains all growth between the two readings. The map must have been read after both. */
const hasOnlyCopies = Effect.fnUntraced(function*(
  { classifier, copies }: MirroredTopics,
  { id, name, partitions }: TopicMetadata,
  before: SourceEnds,
  now: SourceEnds
) {
  for (const { partition } of partitions) {
    const key = partitionName(name, partition)
    const [from = 0, to = 0, high = 0] = [before.stable, now.stable, before.high].map((ends) => ends.get(key))
    // The flow's transactions are much shorter than the quiet period.
    if (to < high) return false
    const at = { topic: name, topicId: id, partition }
    const { foreign, unknown } = yield* classifier.findForeign(copies, at, between(from, to), "bounded")
    if (foreign.length + unknown.length > 0) return false
  }
  return true
})

/** The flow itself writes to a topic whose stranded records it is copying. */
export const findWrittenTopics = Effect.fnUntraced(function*(
  target: Cluster,
  flow: ResolvedFlow,
  records: ControlRecords,
  names: ReadonlyArray<string>
) {
  const found = yield* findTopics(target, names)
  if (found.size === 0) return new Set<string>()
  const read = readSourceEnds(target, toTopicLogs(found))
  const [before, now] = [yield* read, yield* Effect.delay(read, QUIET_PERIOD)]
  const written = new Set(findActiveProducers(target.name, before, now).map(({ subject }) => subject.name))
  const copying = selectPermitted(readCommands(records), "records", listStoredTopics(flow, records))
    .filter((topic) => written.has(topic.target ?? ""))
  if (copying.length === 0) return written
  const mirrored = yield* readMirroredTopics(target, flow, copying, records)
  for (const copy of copying.flatMap((topic) => found.get(topic.target ?? "") ?? [])) {
    if (yield* hasOnlyCopies(mirrored, copy, before, now)) written.delete(copy.name)
  }
  return written
})
