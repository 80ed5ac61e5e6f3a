/** Determines from their end offsets whether the producers of source topics have stopped. */
import { Duration, Effect } from "effect"
import { listHighWatermarks, listLastStableOffsets, type TopicLogs } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { topicIn } from "../../kafka/wire/partitionName.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"

/** The shortest time for which the source topics must not grow. */
export const QUIET_PERIOD = Duration.seconds(2)

/** The high watermarks and last stable offsets, by partition name. */
export interface SourceEnds {
  readonly high: ReadonlyMap<string, number>
  readonly stable: ReadonlyMap<string, number>
}

/** Fails if a partition has no leader: its last records may not be mirrored. */
export const readSourceEnds = (
  source: Cluster,
  topics: ReadonlyArray<TopicLogs>
): Effect.Effect<SourceEnds, WireError> =>
  Effect.all({ high: listHighWatermarks(source, topics), stable: listLastStableOffsets(source, topics) })

/** The topics that have grown, or have an open transaction. */
export const findActiveProducers = (alias: string, before: SourceEnds, now: SourceEnds): ReadonlyArray<Finding> => {
  const topicsWhere = (test: (name: string, end: number) => boolean): ReadonlySet<string> =>
    new Set([...now.high].flatMap(([name, end]) => test(name, end) ? [topicIn(name)] : []))
  const growing = topicsWhere((name, end) => end !== (before.high.get(name) ?? 0))
  const open = topicsWhere((name, end) => (now.stable.get(name) ?? end) < end).difference(growing)
  const report = (topic: string, message: string, text: string): Finding =>
    makeFinding("producers-active", aboutTopic(topic), message, { remedies: [{ text }] })
  return [
    ...[...growing].map((topic) =>
      report(topic, `records are still being written to ${topic} on "${alias}"`, "Stop the producers")
    ),
    ...[...open].map((topic) =>
      report(topic, `a transaction is open in ${topic} on "${alias}"`, "End it, or wait until it times out")
    )
  ]
}
