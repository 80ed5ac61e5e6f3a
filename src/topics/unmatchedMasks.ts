/**
 * Warns of a mask that matches nothing, or has stopped matching. A record may lack a field, so neither stops a flow or a failover.
 * A mask that has never hidden anything in a topic does keep that from being mirrored (maskGate.ts).
 *
 * A mask is a transform that hides the JSON fields at some paths, or all except those under `keep`. With a wrong path, it may let
 * sensitive data through. For each topic and path, the lanes count the records that had the field (`matched`), those that lacked it
 * (`missed`), and those that have lacked it since the last match (`missedSince`).
 */
import { Effect } from "effect"
import type { FlowMetrics } from "../metrics/flowMetrics.ts"
import type { MaskPaths, PathMatches, TopicMatches } from "../metrics/maskCounts.ts"
import { pluralize } from "../util/plural.ts"
import { sum } from "../util/sum.ts"
import { listFirst } from "../util/text.ts"
import type { FlowState } from "../flow/status/flowState.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding, type Remedy } from "../flow/findings/finding.ts"
import type { ProblemOwner } from "../flow/status/problems.ts"

/** How many records must lack a field before a warning. */
export interface Evidence {
  /** In a topic in which no path under `keep` has matched. */
  readonly ofTopic: number
  /** For a path that has matched in no topic while others have, and for `fields` that have matched only before this count began. */
  readonly ofPath: number
  /** For a path that has matched in the topic: the matches that its earlier rate would have given since. */
  readonly ofStop: number
  readonly noun: string
}

export const WHILE_RUNNING: Evidence = { ofTopic: 10, ofPath: 1_000, ofStop: 100, noun: "record" }
export const IN_SAMPLE: Evidence = { ofTopic: 1, ofPath: 1, ofStop: 50, noun: "sampled record" }

/** Added to the records behind a rate, so that a rare field in the very first record does not look common. */
const PRIOR_RECORDS = 10

export interface UnmatchedMask {
  /** Stays the same while the counts in the message grow. */
  readonly id: string
  readonly transform: string
  /** Empty if the warning concerns every topic. */
  readonly topic: string
  readonly finding: Finding
}

/** For a mask that keeps the topic `source` from being mirrored. `seen` is the name that the transform sees. */
export const makeMaskRefusal = (
  { seen, source, transform }: Readonly<Record<"seen" | "source" | "transform", string>>,
  message: string,
  remedies: ReadonlyArray<Remedy>
): UnmatchedMask => ({
  id: JSON.stringify([transform, source]),
  transform,
  topic: seen,
  finding: makeFinding("mask-hides-nothing", aboutTopic(source), message, { remedies })
})

const suggestCorrection = ({ setting, transform }: MaskPaths, condition: string): Remedy => ({
  text: `${condition}, correct the path in transforms.${transform}.${setting}${
    setting.startsWith("keep") ? ", and end that of an object with .*" : ""
  }`
})

export const toNamePattern = (topic: string): string => topic.replaceAll(".", "[.]")

/** `topic` is the name that the transform sees. */
export const suggestExemption = (transform: string, topic: string): Remedy => {
  const predicate = `not-${transform}`
  const settings = [
    `predicates.${predicate}.type: TopicNameMatches`,
    `predicates.${predicate}.pattern: ${toNamePattern(topic)}`,
    `transforms.${transform}.predicate: ${predicate}`,
    `transforms.${transform}.negate: true`
  ]
  return {
    text: `If the topic has nothing to mask, let it pass unchanged: add ${predicate} to predicates, and set ${
      settings.join(", ")
    }`
  }
}

const listPaths = (paths: ReadonlyArray<PathMatches>): string => listFirst(paths.map(({ path }) => path), 5)

const judgeMask = (
  flow: string,
  mask: MaskPaths,
  topics: ReadonlyArray<TopicMatches>,
  { noun, ofPath, ofStop, ofTopic }: Evidence
): ReadonlyArray<UnmatchedMask> => {
  const { setting, transform } = mask
  const verb = setting === "fields" ? "masked" : "kept"
  const report = (topic: string, id: string, what: string, remedies: ReadonlyArray<Remedy>): UnmatchedMask => ({
    id: JSON.stringify([transform, topic, id]),
    transform,
    topic,
    finding: makeFinding("mask-path-unmatched", aboutFlow(flow), `transform "${transform}" ${what}`, { remedies })
  })
  const hasMatched = ({ paths }: TopicMatches): boolean => paths.some(({ matched }) => matched > 0)
  const hasStopped = ({ matched, missed, missedSince }: PathMatches): boolean => {
    const recordsUntilLastMatch = matched + missed - missedSince
    const expectedMatches = missedSince * matched / (recordsUntilLastMatch + PRIOR_RECORDS)
    return expectedMatches >= ofStop
  }

  const ofTopics = topics.flatMap((matches) => {
    const { paths, records, topic } = matches
    const stopped = paths.filter(hasStopped)
    if (stopped.length > 0) {
      const since = pluralize(Math.min(...stopped.map(({ missedSince }) => missedSince)), noun)
      const what = `has stopped matching in ${topic}: no field was at ${listPaths(stopped)} in the last ${since}`
      return report(topic, listPaths(stopped), what, [suggestCorrection(mask, "If the field was renamed or moved")])
    }
    if (hasMatched(matches) || paths.every(({ missed }) => missed < (setting === "fields" ? ofPath : ofTopic))) {
      return []
    }
    const what = `${verb} nothing in ${topic}: no field was at ${listPaths(paths)} in ${pluralize(records, noun)}`
    return report(topic, "", what, [
      suggestCorrection(mask, "If the field is elsewhere, such as under payload"),
      ...mask.isEntry === true ? [] : [suggestExemption(transform, topic)]
    ])
  })
  const matching = topics.filter(hasMatched)
  const ofPaths = mask.paths.flatMap((path, index) => {
    const counts = matching.flatMap(({ paths }) => paths[index] ?? [])
    const missed = sum(counts.map((one) => one.missed))
    if (missed < ofPath || counts.some(({ matched }) => matched > 0)) return []
    const what = `${verb} nothing at the path ${path}, which matched no field in ${pluralize(missed, noun)}`
    return report("", path, what, [suggestCorrection(mask, "Unless the field is rare")])
  })
  return [...ofTopics, ...ofPaths]
}

/** A topic may have records without the field, so this warns only if none has had it. */
const judgePredicate = (
  flow: string,
  { mask, paths, records, topic }: TopicMatches,
  evidence: Evidence
): ReadonlyArray<UnmatchedMask> => {
  if (paths.some(({ matched, missed }) => matched > 0 || missed < evidence.ofTopic)) return []
  const { transform } = mask
  const message = `${transform} is false for all of ${topic}: no plain value was at ${listPaths(paths)} in ${
    pluralize(records, evidence.noun)
  }`
  const remedies = [{
    text: `If the field is elsewhere, such as under payload, correct the path in ${transform}.field`
  }]
  const finding = makeFinding("mask-path-unmatched", aboutFlow(flow), message, { remedies })
  return [{ id: JSON.stringify([transform, topic]), transform, topic, finding }]
}

export const findUnmatchedMasks = (
  flow: string,
  counts: ReadonlyArray<TopicMatches>,
  evidence: Evidence
): ReadonlyArray<UnmatchedMask> =>
  [...Map.groupBy(counts, ({ mask }) => mask)].flatMap(([mask, topics]) =>
    mask.setting === "field"
      ? topics.flatMap((one) => judgePredicate(flow, one, evidence))
      : judgeMask(flow, mask, topics, evidence)
  )

/** Leaves out the warnings that a refusal repeats. */
export const addWarnings = (
  refusals: ReadonlyArray<UnmatchedMask>,
  warnings: ReadonlyArray<UnmatchedMask>
): ReadonlyArray<UnmatchedMask> => {
  const toKey = ({ topic, transform }: UnmatchedMask): string => JSON.stringify([transform, topic])
  const refused = new Set(refusals.map(toKey))
  return [...refusals, ...warnings.filter((warning) => !refused.has(toKey(warning)))]
}

const MASKS: ProblemOwner = { name: "masks", isTask: true, isAlwaysListed: true }
const CHECK_INTERVAL_MS = 2_000

/** Reports the refusals and the warnings, and checks a last time when the flow ends. */
export const watchMasks = (
  { metrics, state }: { readonly metrics: FlowMetrics; readonly state: FlowState },
  listRefusals: () => ReadonlyArray<UnmatchedMask>
): Effect.Effect<never> => {
  const check = Effect.sync(() => {
    const unmatched = addWarnings(listRefusals(), findUnmatchedMasks(state.name, metrics.masks.list(), WHILE_RUNNING))
    metrics.unmatchedMasks(unmatched)
    state.problems.report(MASKS, unmatched.map(({ finding, id }) => ({ ...finding, id })))
  })
  return Effect.ensuring(Effect.forever(Effect.delay(check, CHECK_INTERVAL_MS)), check)
}
