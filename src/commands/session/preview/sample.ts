/** Chooses the source records that `check` passes through a flow's transforms, and shows some for `check --sample`. */
import { Effect } from "effect"
import { listEndOffsets, listStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import type { PartitionRange } from "../../../kafka/group/fetch/rangeReader.ts"
import { nameBeforeRouting } from "../../../mirror/transforms/routed.ts"
import { partitionName } from "../../../kafka/wire/partitionName.ts"
import { startOf } from "../../../config/flowStart.ts"
import { firstOffsetToMirror } from "../../../flow/state/starts.ts"
import { readPositions } from "../../../progress/lag/positions.ts"
import { resolveStartOffsets } from "../../../topics/startOffsets.ts"
import { openFieldSchemas } from "../openChain.ts"
import { type SampledRecord, toSample } from "./sampledRecord.ts"
import { isCommitted, type SampleContext, type SampledRange, transformFirst } from "./transformSample.ts"

export const compareLengths = (a: PartitionRange, b: PartitionRange): number => (a.to - a.from) - (b.to - b.from)

/** Covers as many topics as possible. Short partitions come first, so that longer ones can make up for them. */
const chooseRanges = <R extends PartitionRange>(all: ReadonlyArray<R>, count: number): ReadonlyArray<R> =>
  all.toSorted((a, b) => a.partition - b.partition).slice(0, count).toSorted(compareLengths)

export const listRanges = Effect.fnUntraced(function*(context: SampleContext) {
  const { clusters: { source }, topics } = context
  const starts = yield* listStartOffsets(source, topics)
  const ends = yield* listEndOffsets(source, topics, { readCommitted: isCommitted(context) })
  return topics.flatMap((mirrored) =>
    Array.from({ length: mirrored.partitions }, (_, partition): SampledRange => {
      const { source: topic, sourceId: topicId } = mirrored
      const target = nameBeforeRouting(mirrored)
      const name = partitionName(topic, partition)
      return { topic, topicId, partition, target, from: starts.get(name) ?? 0, to: ends.get(name) ?? 0 }
    })
  ).filter(({ from, to }) => from < to)
})

/** Returns the parts of the ranges that the flow would mirror if it started now. */
export const skipToStart = Effect.fnUntraced(function*(context: SampleContext, ranges: ReadonlyArray<SampledRange>) {
  const { clusters: { source: cluster }, controlLog, flow, topics } = context
  const committed = isCommitted(context)
  const resolved = yield* resolveStartOffsets(cluster, topics, (topic) => startOf(flow, topic), committed)
  const group = { cluster, committed, groupId: flow.groupId, mode: flow.groupProtocol.value }
  // `check` reports a group that it cannot read by itself.
  const positions = yield* Effect.orElseSucceed(readPositions(group, topics), () => null)
  return ranges.map((range) => {
    const name = partitionName(range.topic, range.partition)
    const position = positions?.get(name)?.position
    const first = firstOffsetToMirror(controlLog.cached(), startOf(flow, range.topic), range) ?? position ??
      resolved.get(name)
    return { ...range, from: Math.max(range.from, first ?? 0, position ?? 0) }
  }).filter(({ from, to }) => from < to)
})

/** Transforms up to `count` records from where the flow would start. If it has none to mirror yet, it takes recent ones. */
export const sampleRecords = Effect.fnUntraced(function*(context: SampleContext, count: number) {
  const schemas = yield* openFieldSchemas(context.config, context.flow, context.chain)
  const all = yield* listRanges(context)
  const waiting = yield* skipToStart(context, all)
  const isBeforeStart = waiting.length === 0
  const ranges = chooseRanges(isBeforeStart ? all : waiting, count)
  const samples: Array<SampledRecord> = []
  for (const [n, range] of ranges.entries()) {
    const share = Math.ceil((count - samples.length) / (ranges.length - n))
    // Each record may be followed by a transaction's marker.
    const from = isBeforeStart ? Math.max(range.from, range.to - 2 * share) : range.from
    for (const transformed of yield* transformFirst(context, { ...range, from }, share, { isShown: true })) {
      const sample = yield* Effect.promise(() => toSample(transformed, schemas))
      samples.push(isBeforeStart ? { ...sample, isBeforeStart } : sample)
    }
  }
  return samples
})
