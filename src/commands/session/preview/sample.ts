/** Passes source records through a flow's transforms, to try its masks on every topic and to show them for `check --sample`. */
import { Effect } from "effect"
import { hasPaths, isUserCode } from "../../../config/transforms.ts"
import { listEndOffsets, listStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import type { PartitionRange } from "../../../kafka/group/fetch/rangeReader.ts"
import type { MaskCounts } from "../../../metrics/maskCounts.ts"
import { buildChain } from "../../../mirror/transforms/build.ts"
import { nameBeforeRouting } from "../../../mirror/transforms/routed.ts"
import { partitionName } from "../../../kafka/wire/partitionName.ts"
import { aboutFlow, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import { MaskTrial } from "../../../topics/maskTrial.ts"
import { findUnmaskedTopics } from "../../../topics/unmaskedTopics.ts"
import { addWarnings, findUnmatchedMasks, IN_SAMPLE } from "../../../topics/unmatchedMasks.ts"
import { startOf } from "../../../config/flowStart.ts"
import { firstOffsetToMirror } from "../../../flow/state/starts.ts"
import { readPositions } from "../../../progress/lag/positions.ts"
import { resolveStartOffsets } from "../../../topics/startOffsets.ts"
import { openFieldSchemas } from "../openChain.ts"
import { type SampledRecord, toSample } from "./sampledRecord.ts"
import { isCommitted, type SampleContext, type SampledRange, transformFirst } from "./transformSample.ts"

/** How many records a mask is tried on, at each end of a topic. */
const MASK_SAMPLE = 100
const CONCURRENCY = 8

const compareLengths = (a: PartitionRange, b: PartitionRange): number => (a.to - a.from) - (b.to - b.from)

/** Covers as many topics as possible. Short partitions come first, so that longer ones can make up for them. */
const chooseRanges = <R extends PartitionRange>(all: ReadonlyArray<R>, count: number): ReadonlyArray<R> =>
  all.toSorted((a, b) => a.partition - b.partition).slice(0, count).toSorted(compareLengths)

const listRanges = Effect.fnUntraced(function*(context: SampleContext) {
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
const skipToStart = Effect.fnUntraced(function*(context: SampleContext, ranges: ReadonlyArray<SampledRange>) {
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

/** The oldest records are mirrored first, and the newest show what the producers write today. */
const sampleBothEnds = Effect.fnUntraced(function*(context: SampleContext, range: SampledRange, count: number) {
  const oldest = yield* transformFirst(context, range, count)
  const next = (oldest.at(-1)?.record.offset ?? range.to) + 1
  yield* transformFirst(context, { ...range, from: Math.max(next, range.to - count) }, count)
})

/**
 * Finds the topics that `run` would not mirror because of a mask, and counts the matches in the longest partition of every topic.
 * `context.chain` must count into `masks`. The user's code may have side effects, so it is called only if
 * a mask follows it and the operator has requested a sample.
 */
export const checkMasks = Effect.fnUntraced(function*(context: SampleContext, masks: MaskCounts, sample?: number) {
  const { name, transforms } = context.flow
  const needed = transforms.slice(0, transforms.findLastIndex(hasPaths) + 1)
  if (needed.length === 0) return []
  const findings: Array<Finding> = []
  const reportUnchecked = (message: string) => void findings.push(makeFinding("not-checked", aboutFlow(name), message))
  const untried = new Set<string>()
  const reportUntried = (topic: string, why: string): void => {
    if (!untried.has(topic)) reportUnchecked(`the masks were not tried on ${topic}: ${why}`)
    untried.add(topic)
  }
  const userCode = needed.find(isUserCode)
  if (userCode !== undefined && sample === undefined) {
    reportUnchecked(
      `the masks after transform "${userCode.name}" were not tried. To call that transform, add --sample 1`
    )
  }
  const chain = userCode !== undefined && sample !== undefined
    ? context.chain
    : buildChain(needed, { masks, schemas: context.chain?.schemas })
  const longestLast = (yield* Effect.catch(listRanges(context), ({ message }) => {
    reportUnchecked(`the masks were not tried: ${message}`)
    return Effect.succeed([])
  })).toSorted(compareLengths)
  yield* Effect.forEach(new Map(longestLast.map((range) => [range.topic, range])).values(), (range) =>
    Effect.catch(
      sampleBothEnds({ ...context, chain }, range, Math.max(MASK_SAMPLE, sample ?? 0)),
      ({ message }) => Effect.succeed(reportUntried(range.topic, message))
    ), { concurrency: CONCURRENCY, discard: true })
  const trials = context.topics.map((topic) => new MaskTrial({ ...context, chain }, topic))
  yield* Effect.forEach(
    trials,
    (trial) =>
      Effect.match(trial.tryEnds(), { onSuccess: () => trial.outage, onFailure: ({ message }) => message }).pipe(
        Effect.map((failure) => failure === null || reportUntried(trial.topic.source, failure))
      ),
    { concurrency: CONCURRENCY, discard: true }
  )
  const refusals = [
    ...findUnmaskedTopics(context.flow, context.topics),
    ...trials.flatMap((trial) => trial.listUnproven())
  ]
  const unmatched = addWarnings(refusals, findUnmatchedMasks(name, masks.list(), IN_SAMPLE))
  return [...findings, ...unmatched.map(({ finding }) => finding)]
})
