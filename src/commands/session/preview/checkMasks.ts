/** Tries a flow's masks on the records of every topic. No finding quotes a record. */
import { Effect } from "effect"
import { hasPaths, isMask, isUserCode } from "../../../config/transforms.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import type { MaskCounts } from "../../../metrics/maskCounts.ts"
import { buildChain } from "../../../mirror/transforms/build.ts"
import { IncompleteKeyMask } from "../../../mirror/transforms/fields/unreadable.ts"
import { MaskTrial } from "../../../topics/maskTrial.ts"
import { findUnmaskedTopics } from "../../../topics/unmaskedTopics.ts"
import { addWarnings, findUnmatchedMasks, IN_SAMPLE, type UnmatchedMask } from "../../../topics/unmatchedMasks.ts"
import { pluralize } from "../../../util/plural.ts"
import { listFirst } from "../../../util/text.ts"
import { openFieldSchemas } from "../openChain.ts"
import { listRecordPaths } from "./recordPaths.ts"
import { compareLengths, listRanges, skipToStart } from "./sample.ts"
import { type SampleContext, type SampledRange, type TransformedRecord, transformFirst } from "./transformSample.ts"

/** How many records a mask is tried on, at each end of a topic. */
const MASK_SAMPLE = 100
const CONCURRENCY = 8
const MAX_LISTED_PATHS = 200

/** The oldest records are mirrored first, and the newest show what the producers write today. */
const sampleBothEnds = Effect.fnUntraced(function*(context: SampleContext, range: SampledRange, count: number) {
  const oldest = yield* transformFirst(context, range, count)
  const next = (oldest.at(-1)?.record.offset ?? range.to) + 1
  return [...oldest, ...yield* transformFirst(context, { ...range, from: Math.max(next, range.to - count) }, count)]
})

/** Leaves out the failures of the user's code, whose errors may quote a record. */
const listFailures = ({ transforms }: ResolvedFlow, tried: ReadonlyArray<TransformedRecord>) =>
  tried.flatMap(({ outcome, record }) => {
    if (outcome?.kind !== "failed") return []
    const spec = transforms.find(({ name }) => name === outcome.transform)
    return spec === undefined || isUserCode(spec) ? [] : [{ ...outcome, spec, offset: record.offset }]
  })

/** `nextOffset` is where the flow would continue in the partition. An earlier bad record among good ones is no news. */
const judgeFailures = (
  flow: ResolvedFlow,
  { partition, topic }: SampledRange,
  tried: ReadonlyArray<TransformedRecord>,
  nextOffset: number
): ReadonlyArray<Finding> => {
  const all = listFailures(flow, tried).filter(({ retriable }) => !retriable)
  // A tombstone has no value to read, and a mask never sees what a filter has dropped.
  const hasWorked = tried.some(({ outcome, record }) =>
    record.value !== null &&
    (outcome?.kind === "keep" || (outcome?.kind === "drop" && !all.some(({ spec }) => isMask(spec))))
  )
  const failures = hasWorked ? all.filter(({ offset }) => offset >= nextOffset) : all
  const blocking = failures.find(({ error }) => error instanceof IncompleteKeyMask)
  const first = blocking ?? failures[0]
  if (first === undefined) return []
  const records = hasWorked
    ? `${failures.length} of the ${pluralize(tried.length, "record")} tried in ${topic}`
    : `every record that it was given in ${topic}`
  const message =
    `transform "${first.transform}" fails on ${records}. At offset ${first.offset} of partition ${partition}, ${first.error.message}`
  if (blocking !== undefined) {
    const remedies = [{ text: "Correct the mask. Until then, such a record blocks its partition" }]
    return [makeFinding("transform-fails", aboutTopic(topic), message, { remedies })]
  }
  const text = hasWorked
    ? "Correct the transform. Otherwise each such record blocks its partition, unless the flow has a dead-letter topic or errors.tolerance: all"
    : "Correct the transform or its settings. If the topic has nothing to mask, give it the entry public in a Mask's topics. " +
      "To do without it, add it to topics.exclude"
  return [
    makeFinding(hasWorked ? "transform-fails-on-some" : "transform-fails", aboutTopic(topic), message, {
      remedies: [{ text }]
    })
  ]
}

const addPaths = (refusal: UnmatchedMask, paths: ReadonlyArray<string> = []): UnmatchedMask => {
  const message = `${refusal.finding.message}. Its records have the paths ${listFirst(paths, MAX_LISTED_PATHS)}`
  return paths.length === 0 ? refusal : { ...refusal, finding: { ...refusal.finding, message } }
}

/** The transforms up to the first of the user's that follows all masks. A later filter may drop a record that no mask selects. */
const listNeeded = ({ transforms }: ResolvedFlow): ResolvedFlow["transforms"] => {
  const last = transforms.findLastIndex(hasPaths)
  const end = transforms.findIndex((spec, n) => n > last && isUserCode(spec))
  return last < 0 ? [] : end < 0 ? transforms : transforms.slice(0, end)
}

/**
 * Finds the topics that `run` would not mirror because of a mask, and tries the masks on the longest partition of every topic.
 * `given.chain` must count into `masks`. The user's code may have side effects, so it is called only if a mask follows it and the
 * operator has requested a sample.
 */
export const checkMasks = Effect.fnUntraced(function*(given: SampleContext, masks: MaskCounts, sample?: number) {
  const { config, flow, topics } = given
  const needed = listNeeded(flow)
  if (needed.length === 0) return []
  const findings: Array<Finding> = []
  const reportUnchecked = (message: string) =>
    void findings.push(makeFinding("not-checked", aboutFlow(flow.name), message))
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
  const callsUserCode = userCode !== undefined && sample !== undefined
  const context = callsUserCode
    ? given
    : { ...given, chain: buildChain(needed, { masks, schemas: given.chain?.schemas }) }

  const leftOut = findUnmaskedTopics(flow, topics)
  const leftOutNames = new Set(leftOut.map(({ finding }) => finding.subject.name))
  const schemas = sample === undefined || leftOut.length === 0
    ? null
    : yield* openFieldSchemas(config, flow, given.chain)
  const paths = new Map<string, ReadonlyArray<string>>()
  const tryRange = Effect.fnUntraced(function*(range: SampledRange, nextOffset: number) {
    const { topic } = range
    const isLeftOut = leftOutNames.has(topic)
    // A path may be data, so only a sample shows it.
    if (isLeftOut && sample === undefined) return
    const tried = yield* sampleBothEnds(
      isLeftOut ? { ...context, chain: null } : context,
      range,
      Math.max(MASK_SAMPLE, sample ?? 0)
    )
    if (isLeftOut) {
      paths.set(topic, yield* Effect.promise(() => listRecordPaths(tried.map(({ record }) => record), schemas)))
    }
    const outage = listFailures(flow, tried).find(({ retriable }) => retriable)
    if (outage !== undefined) reportUntried(topic, outage.error.message)
    findings.push(...judgeFailures(flow, range, tried, nextOffset))
  })
  const tryTopics = Effect.gen(function*() {
    const longestLast = (yield* listRanges(context)).toSorted(compareLengths)
    const ranges = [...new Map(longestLast.map((range) => [range.topic, range])).values()]
    const nextOffsets = new Map((yield* skipToStart(context, ranges)).map(({ from, topic }) => [topic, from]))
    yield* Effect.forEach(ranges, (range) =>
      Effect.catch(
        tryRange(range, nextOffsets.get(range.topic) ?? range.to),
        ({ message }) => Effect.succeed(reportUntried(range.topic, message))
      ), { concurrency: CONCURRENCY, discard: true })
  })
  yield* Effect.catch(
    tryTopics,
    ({ message }) => Effect.succeed(reportUnchecked(`the masks were not tried: ${message}`))
  )

  const trials = topics.map((topic) => new MaskTrial(context, topic))
  yield* Effect.forEach(
    trials,
    (trial) =>
      Effect.match(trial.tryEnds(), { onSuccess: () => trial.outage, onFailure: ({ message }) => message }).pipe(
        Effect.map((failure) => failure === null || reportUntried(trial.topic.source, failure))
      ),
    { concurrency: CONCURRENCY, discard: true }
  )
  const refusals = [
    ...leftOut.map((refusal) => addPaths(refusal, paths.get(refusal.finding.subject.name))),
    ...trials.flatMap((trial) => trial.listUnproven())
  ]
  const unmatched = addWarnings(refusals, findUnmatchedMasks(flow.name, masks.list(), IN_SAMPLE))
  return [...findings, ...unmatched.map(({ finding }) => finding)]
})
