/** `check --sample`: shows source records before and after a flow's transforms. */
import { Effect } from "effect"
import { isUtf8 } from "node:buffer"
import type { ResolvedFlow } from "../../../config/types.ts"
import { endOffsets, startOffsets } from "../../../kafka/admin/listOffsets.ts"
import { type PartitionRange, readRange } from "../../../kafka/group/fetch/rangeReader.ts"
import { EMPTY_CHAIN, type TransformChain } from "../../records/transforms/chain.ts"
import type { MirrorRecord, TransformOutcome } from "../../records/transforms/transform.ts"
import type { Rec } from "../../../kafka/wire/batch/records.ts"
import { partitionName } from "../../../kafka/wire/partitionName.ts"
import { describeUnmatched, suggestCorrection } from "../../records/transforms/unmatchedPaths.ts"
import { aboutFlow, type Finding, makeFinding } from "../../state/findings/finding.ts"
import type { CheckContext } from "./checkContext.ts"

/** Text if the bytes are UTF-8. */
export type SampledBytes = string | { readonly base64: string } | null

export interface SampledContent {
  readonly topic: string
  readonly timestamp: number
  readonly key: SampledBytes
  readonly value: SampledBytes
  readonly headers: ReadonlyArray<{ readonly key: string; readonly value: SampledBytes }>
}

export interface SampledRecord {
  readonly partition: number
  readonly offset: number
  readonly before: SampledContent
  /** Null if a transform drops the record or fails. */
  readonly after: SampledContent | null
  readonly error: string | null
}

const toSampledBytes = (bytes: Buffer | null): SampledBytes =>
  bytes === null ? null : isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString("base64") }

const toContent = ({ headers, key, timestamp, topic, value }: MirrorRecord): SampledContent => ({
  topic,
  timestamp: Number(timestamp),
  key: toSampledBytes(key),
  value: toSampledBytes(value),
  headers: headers.map((header) => ({ key: header.key.toString(), value: toSampledBytes(header.value) }))
})

const toSample = (record: MirrorRecord, outcome: TransformOutcome): SampledRecord => ({
  partition: record.partition,
  offset: record.offset,
  before: toContent(record),
  after: outcome.kind === "keep" ? toContent(outcome.record) : null,
  error: outcome.kind === "failed" ? `transform "${outcome.transform}" failed: ${outcome.error.message}` : null
})

/** Covers as many topics as possible. Short partitions come first, so that longer ones can make up for them. */
const chooseRanges = <R extends PartitionRange>(all: ReadonlyArray<R>, count: number): ReadonlyArray<R> =>
  all.filter(({ from, to }) => from < to)
    .toSorted((a, b) => a.partition - b.partition)
    .slice(0, count)
    .toSorted((a, b) => (a.to - a.from) - (b.to - b.from))

/** Transforms up to `count` records from the start of the flow's partitions. */
export const sampleRecords = Effect.fnUntraced(function*(
  { chain, clusters: { source: cluster }, flow, topics }: Pick<CheckContext, "chain" | "clusters" | "flow" | "topics">,
  count: number
) {
  const committed = flow.isolationLevel === "read_committed"
  const reading = { cluster, committed, purpose: "check-sample", maxBytes: 256 * 1024, onProgress: () => {} }
  const [starts, ends] = [yield* startOffsets(cluster, topics), yield* endOffsets(cluster, topics, committed)]
  const all = topics.flatMap(({ partitions, source: topic, sourceId: topicId, target }) =>
    Array.from({ length: partitions }, (_, partition) => {
      const name = partitionName(topic, partition)
      return { topic, topicId, partition, target, from: starts.get(name) ?? 0, to: ends.get(name) ?? 0 }
    })
  )
  const ranges = chooseRanges(all, count)
  const { apply } = chain ?? EMPTY_CHAIN
  const samples: Array<SampledRecord> = []
  for (const [n, range] of ranges.entries()) {
    const { partition, target, topic } = range
    const wanted = Math.ceil((count - samples.length) / (ranges.length - n))
    const records: Array<Rec> = []
    yield* readRange(reading, range, (fetched) => {
      records.push(...fetched.slice(0, wanted - records.length))
      return records.length < wanted
    })
    for (const record of records) {
      const outcome = yield* Effect.promise(async () => await apply({ ...record, partition, topic: target }))
      samples.push(toSample({ ...record, partition, topic }, outcome))
    }
  }
  return samples
})

/** Warns of the paths that matched nothing. Call it after the chain has transformed a sample. */
export const checkSampledPaths = ({ name }: ResolvedFlow, chain: TransformChain | null): ReadonlyArray<Finding> =>
  (chain?.listUnmatched?.() ?? []).map((path) => {
    const remedies = [{ text: suggestCorrection(path) }, { text: "To try more records, raise --sample" }]
    return makeFinding("mask-path-unmatched", aboutFlow(name), describeUnmatched(path, "sampled record"), { remedies })
  })
