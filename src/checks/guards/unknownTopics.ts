/**
 * Reports entries of `topics` that select nothing. Without this, a misspelled name looks like a topic without records.
 *
 * A missing name makes the mirror incomplete. A pattern may match a future topic, so it is only a warning, unless the
 * flow mirrors nothing at all. An entry that matches on the target is not reported: with flows in both directions, a
 * topic often exists on one side only. A topic that is named in full, but internal or excluded, is reported too.
 */
import { Effect } from "effect"
import { DEFAULT_EXCLUDES } from "../../config/flowSettings.ts"
import { nearest } from "../../config/nearest.ts"
import { selectMatching } from "../../config/pattern.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { isInternal } from "../../topics/naming.ts"
import type { Guard } from "./guard.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding, makeFindings } from "../../flow/findings/finding.ts"

// Detects regular expressions that cannot match any legal topic name, such as one with a space or a curly quote.

const LEGAL_CHARACTERS = [..."abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"]

/** A group opening, an escape, a character class or one character, followed by its quantifier. */
const TOKEN =
  /(\((?:\?(?:<?[=!]|<\w+>|[\w-]*:))?|\\(?:x\w\w|u\w{4}|k<\w+>|\d+|.)|\[(?:\\.|[^\]\\])*\]|.)((?:[*+?]|\{\d+(?:,\d*)?\})\??)?/gsu
/** Anchors and back references: they require no character of their own. */
const ZERO_WIDTH = /^(?:[$^]|\\[bBk\d])/
const OPTIONAL = /^(?:[*?]|\{0[,}])/

interface Group {
  readonly isNegated: boolean
  /** For each alternative, the first illegal part that it requires. */
  readonly alternatives: Array<string | null>
}

const matchesLegalCharacter = (atom: string): boolean => {
  try {
    const expression = new RegExp(atom)
    return LEGAL_CHARACTERS.some((character) => expression.test(character))
  } catch {
    // Syntax that this scanner does not know must not cause a warning.
    return true
  }
}

const illegalPartOf = ({ alternatives, isNegated }: Group): string | null =>
  isNegated || alternatives.includes(null) ? null : alternatives[0] ?? null

/** Returns a part of a valid pattern that every match needs and no topic name contains, or null if it finds none. */
export const findIllegalPart = (pattern: string): string | null => {
  const outer: Array<Group> = []
  let group: Group = { isNegated: false, alternatives: [null] }
  for (const [, atom = "", quantifier = ""] of pattern.matchAll(TOKEN)) {
    let illegal: string | null = null
    if (atom.startsWith("(")) {
      outer.push(group)
      group = { isNegated: atom.endsWith("!"), alternatives: [null] }
    } else if (atom === "|") group.alternatives.push(null)
    else if (atom === ")") {
      illegal = illegalPartOf(group)
      group = outer.pop() ?? group
    } else if (!ZERO_WIDTH.test(atom) && !matchesLegalCharacter(atom)) illegal = atom
    if (!OPTIONAL.test(quantifier)) group.alternatives[group.alternatives.length - 1] ??= illegal
  }
  return illegalPartOf(group)
}

/** A plain topic name, such as orders, orders.v1 or orders\.v1. */
const NAME = /^(?:[\w-]|\\?\.)+$/

export interface TopicSearch {
  readonly flow: Pick<
    ResolvedFlow,
    "name" | "source" | "topics" | "topicsExclude" | "topicMapping" | "replicationPolicySeparator"
  >
  /** The names of all source topics. */
  readonly onSource: ReadonlySet<string>
  /** How many topics match, including those that cannot be mirrored now. */
  readonly matching: number
}

/** Splits a|b into a and b, so that one alternative does not hide a typo in another. */
const splitAlternatives = (pattern: string): ReadonlyArray<string> =>
  /[([]|\\[|\\]/.test(pattern) ? [pattern] : pattern.split("|").filter((part) => part !== "")

const QUOTES: ReadonlySet<string | null> = new Set(["\"", "'"])

const describeImpossible = (key: string, pattern: string): string | null => {
  const part = findIllegalPart(pattern)
  if (QUOTES.has(part)) {
    return `no topic name can match ${pattern} in ${key}, because the quotes are part of the pattern, as in any properties file. ` +
      "Remove the quotes to make it take effect, or else remove the entry"
  }
  return part === null
    ? null
    : `no topic name can match "${pattern}" in ${key}: it requires "${part}", and topic names contain only ASCII letters, digits, ".", "_" and "-"`
}

const describeUnmatched = (pattern: string, source: string, candidates: ReadonlyArray<string>): string => {
  const problem = describeImpossible("topics", pattern) ??
    `no topic that the mirror may describe on "${source}" matches "${pattern}" in topics`
  const fromGlob = pattern.replaceAll(/(?<=[\w-])\*/g, ".*")
  const [globMatch] = fromGlob === pattern ? [] : selectMatching([fromGlob], candidates)
  if (globMatch !== undefined) {
    return `${problem}; the nearest topic is ${globMatch}. Patterns are regular expressions: write ${fromGlob}`
  }
  // The first run of name characters, without escapes, classes and flags.
  const stem = /\w(?:[\w.-]*\w)?/.exec(pattern.replaceAll("\\.", ".").replaceAll(/\\.|\[[^\]]*\]|\(\?\w*/g, " "))?.[0]
  const guess = stem === undefined
    ? null
    : nearest(stem, candidates) ?? candidates.find((name) => nearest(stem, [name.slice(0, stem.length)]) !== null)
  return guess === null || guess === undefined ? problem : `${problem}; the nearest topic is ${guess}`
}

/** The state of the source's coordinators, which is useless on another cluster. */
const BROKER_TOPICS = new Set(["__consumer_offsets", "__transaction_state", "__share_group_state"])

/** Reports a source topic that `topics` names in full if the flow leaves it out nevertheless. */
const findLeftOut = (flow: TopicSearch["flow"], name: string): ReadonlyArray<Finding> => {
  const subject = `topics names ${name}, but it is not mirrored`
  if (BROKER_TOPICS.has(name)) {
    const remedies = [{ text: "Remove it from topics" }]
    return [makeFinding("pattern-unused", aboutTopic(name), `${subject}: only brokers can write it`, { remedies })]
  }
  const needsMapping = isInternal(name, flow.replicationPolicySeparator) && !flow.topicMapping.has(name)
  const excluding = flow.topicsExclude.filter((pattern) => selectMatching([pattern], [name]).length > 0)
  const others = flow.topicsExclude.filter((pattern) => !excluding.includes(pattern))
  const steps = [
    ...needsMapping ? [`add "${name}: TARGET_NAME" to topic.mapping`] : [],
    ...excluding.length > 0 ? [`set topics.exclude: ${JSON.stringify(others)}`] : []
  ]
  if (steps.length === 0) return []
  const cause = needsMapping ? "it is an internal topic" : `${excluding.join(", ")} in topics.exclude matches it`
  // An exclusion that the operator wrote is deliberate.
  const code = excluding.every((pattern) => DEFAULT_EXCLUDES.includes(pattern))
    ? "topic-not-selected"
    : "pattern-unused"
  const remedies = [{ text: `To mirror it, ${steps.join(" and ")}` }]
  return [makeFinding(code, aboutTopic(name), `${subject}: ${cause}`, { remedies })]
}

export const matchTopics = (
  { flow, matching, onSource }: TopicSearch,
  onTarget: ReadonlyArray<string>
): ReadonlyArray<Finding> => {
  const { source, topics, topicsExclude } = flow
  const names = [...onSource, ...onTarget]
  const candidates = [...onSource].filter((name) => !name.startsWith("__")).toSorted()
  const entries = [...new Set(topics.flatMap(splitAlternatives))]
  const unmatched = entries.filter((entry) => selectMatching([entry], names).length === 0)
  const mirrorsNothing = matching === 0 && unmatched.length === entries.length
  const findings = unmatched.map((entry): Finding => {
    const code = mirrorsNothing || (NAME.test(entry) && topics.includes(entry))
      ? "topic-not-selected"
      : "pattern-unused"
    if (!NAME.test(entry)) return makeFinding(code, aboutFlow(flow.name), describeUnmatched(entry, source, candidates))
    const name = entry.replaceAll("\\.", ".")
    const guess = nearest(name, candidates)
    const hint = guess === null ? "" : `; did you mean ${guess}?`
    // A broker leaves a denied topic out of its list, without an error.
    const message = `"${source}" has no topic ${name}, or the mirror may not DESCRIBE it${hint}`
    return makeFinding(code, aboutTopic(name), message)
  })
  const excludes = topicsExclude.flatMap(splitAlternatives).flatMap((entry) =>
    describeImpossible("topics.exclude", entry) ?? []
  )
  const leftOut = entries.map((entry) => entry.replaceAll("\\.", ".")).filter((name) => onSource.has(name))
    .flatMap((name) => findLeftOut(flow, name))
  return [...findings, ...leftOut, ...makeFindings("pattern-unused", aboutFlow(flow.name), excludes)]
}

/** Lists the target's topics only if the source leaves an entry unmatched. */
export const reportUnknownTopics = (
  target: Cluster,
  search: TopicSearch
): Effect.Effect<ReadonlyArray<Finding>, WireError> =>
  matchTopics(search, []).length === 0
    ? Effect.succeed([])
    : Effect.map(target.retrying(target.allTopics), (all) => matchTopics(search, all.map(({ name }) => name)))

export const unknownTopics: Guard = {
  task: "topic patterns",
  subject: "the entries of topics",
  when: "refresh",
  required: true,
  run: (facts) => Effect.map(reportUnknownTopics(facts.clusters.target, facts), (findings) => ({ findings }))
}
