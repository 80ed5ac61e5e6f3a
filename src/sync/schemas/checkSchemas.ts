/** The schemas that a flow would copy, and the ids in each topic's newest records that it could not handle. */
import { Effect } from "effect"
import { listReachableHighWatermarks, listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { aboutFlow, makeFindings } from "../../flow/findings/finding.ts"
import { readRange } from "../../kafka/group/fetch/rangeReader.ts"
import { limitMessages } from "./flowSchemas.ts"
import { previewSchemas } from "./preview.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { openSchemaCheck } from "./idCheck.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { failAfter } from "../../util/timeout.ts"

const SAMPLE_OFFSETS = 100
const SAMPLE_TIMEOUT_MS = 15_000

export const checkSchemas = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  flow: ResolvedFlow,
  clusters: FlowClusters,
  topics: ReadonlyArray<MirroredTopic>
) {
  const options = { clusters, topics: () => topics }
  const preview = yield* previewSchemas(config, flow, options)
  if (preview.findings.some(({ severity }) => severity === "problem")) return preview
  const cluster = clusters.source
  const reading = { cluster, committed: false, purpose: "check-schemas", maxBytes: 256 * 1024, onProgress: () => {} }
  const starts = yield* listReachableStartOffsets(cluster, topics)
  const ends = yield* listReachableHighWatermarks(cluster, topics)
  const found = yield* Effect.forEach(
    topics,
    ({ partitions, source: topic, sourceId: topicId }) =>
      Effect.gen(function*() {
        const range = Array.from({ length: partitions }, (_, partition) => {
          const [start = 0, to = 0] = [starts, ends].map(({ found }) => found.get(partitionName(topic, partition)))
          return { topic, topicId, partition, from: Math.max(start, to - SAMPLE_OFFSETS), to }
        }).find(({ from, to }) => from < to)
        if (range === undefined) return []
        const { awaitFailure, listUnchecked, mapIds } = yield* openSchemaCheck(config, flow, options)
        const read = readRange(reading, range, (records) => mapIds(topic, records, () => false).then(() => true))
        const { problems, warnings } = yield* Effect.andThen(Effect.raceFirst(read, awaitFailure), listUnchecked)
        return [...problems, ...warnings]
      }).pipe(
        failAfter(SAMPLE_TIMEOUT_MS, "timed out"),
        Effect.catch(({ message }) => Effect.succeed([`could not check the schema ids in ${topic}: ${message}`])),
        Effect.scoped
      ),
    { concurrency: 4 }
  )
  const ofRecords = makeFindings("schema-not-copied", aboutFlow(flow.name), limitMessages(found.flat()))
  return { ...preview, findings: [...preview.findings, ...ofRecords] }
})
