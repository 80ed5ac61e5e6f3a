/**
 * Checks that span several settings: within a flow, between a flow and the clusters, and between the topic mappings of
 * flows.
 */
import { PatternTimeout } from "../util/boundedRegex.ts"
import type { DecodedSettings } from "./decode.ts"
import { type flowSettings, TOPIC_NAME, type GroupProtocol } from "./flowSettings.ts"
import { nearest } from "./nearest.ts"
import { isPlacedByKey } from "./partitioning.ts"
import { findFailoverObstacle } from "./purpose.ts"
import { compilePatterns } from "./pattern.ts"
import { describeValue, formatValue, listAllowed, type ConfigProblem, problem } from "./problems.ts"
import { REGISTRY_URL } from "./registrySettings.ts"
import { checkMaskedKeys, listPathWarnings } from "./masks.ts"
import { listMaskParams } from "./maskTable.ts"
import type { FlowKeys } from "./transformParams.ts"
import { isMask, isRouter, isUserCode } from "./transforms.ts"
import type { ClientSettingValues, ResolvedFlow, TransformSpec } from "./types.ts"
import { REGISTRY_TOPIC } from "../catalog/codes/topics.ts"
import { ACCEPTED_SUBJECTS, splitEntry, whyNotAcceptable } from "./acceptedFindings.ts"

// Checks `sync.acls`, `acls.principal.mapping`, `standby.read.only` and `failover.accept` against the rest of the file.

interface FlowEntry {
  /** The flow's path in the file. */
  readonly at: string
  readonly flow: ResolvedFlow
}

const describeNoFailover = (flow: ResolvedFlow): string | null => {
  const obstacle = findFailoverObstacle(flow)
  return obstacle === null ? null : `but ${obstacle} rules out a failover; remove one of them`
}

const findScopeConflict = (flow: ResolvedFlow): string | null => {
  const { control, replicationPolicy, topicMapping } = flow
  const noFailover = describeNoFailover(flow)
  if (noFailover !== null) return noFailover
  if (!control.syncAcls) return "but sync.topic.acls.enabled is false; remove one of them"
  const needs = "which needs the same topic names on both clusters"
  if (replicationPolicy !== "identity") return `${needs}; set replication.policy: identity`
  return topicMapping.entries().some(([from, to]) => from !== to) ? `${needs}; remove topic.mapping` : null
}

const checkScope = ({ at, flow }: FlowEntry): ReadonlyArray<ConfigProblem> => {
  const conflict = flow.control.aclScope === "all" ? findScopeConflict(flow) : null
  return conflict === null ? [] : [problem(`${at}.sync.acls`, `is "all", ${conflict}`)]
}

const checkPrincipals = ({ at, flow }: FlowEntry): ReadonlyArray<ConfigProblem> =>
  [...Map.groupBy(flow.control.principalMapping, ([, to]) => to)].filter(([, same]) => same.length > 1).map(([to]) =>
    problem(
      `${at}.acls.principal.mapping`,
      `maps several principals to ${formatValue(to)}, which would get the access of all; give each its own name`
    )
  )

/** Null for a slow pattern, which the flow reports when it uses it. */
const matches = (name: string, patterns: ReadonlyArray<string>): boolean | null => {
  try {
    return compilePatterns(patterns)?.test(name) ?? false
  } catch (error) {
    if (error instanceof PatternTimeout) return null
    throw error
  }
}

const selectByFlow = (flow: ResolvedFlow, names: ReadonlyArray<string>): ReadonlyArray<string> =>
  names.filter((name) =>
    matches(name, flow.topics) === true && matches(name, flow.topicsExclude) === false && !flow.topicMapping.has(name)
  )

/** Tries one name for each pattern. The running flow reports the two-way topics that this misses. */
const shareTopics = (a: ResolvedFlow, b: ResolvedFlow): boolean => {
  const samples = [...a.topics, ...b.topics].map((pattern) => pattern.replaceAll(/\.[*+]/g, "x").replaceAll("\\", ""))
  return selectByFlow(a, selectByFlow(b, samples)).length > 0
}

const checkReadOnly = ({ at, flow }: FlowEntry, all: ReadonlyArray<FlowEntry>): ReadonlyArray<ConfigProblem> => {
  if (!flow.control.isStandbyReadOnly) return []
  // Only promote removes the write blocks.
  const noFailover = describeNoFailover(flow)
  if (noFailover !== null) return [problem(`${at}.standby.read.only`, `is true, ${noFailover}`)]
  if (flow.replicationPolicy !== "identity") return []
  const back = all.find(({ flow: other }) =>
    other.source === flow.target && other.target === flow.source && other.replicationPolicy === "identity" &&
    shareTopics(flow, other)
  )
  if (back === undefined) return []
  const what =
    `is true, but ${back.at} mirrors the same topics back, so neither cluster is a standby; remove the setting`
  return [problem(`${at}.standby.read.only`, what)]
}

/** Why this flow never has the finding that a well-formed entry names, or null. */
const whyNeverFound = ({ offsets, topics, topicsExclude }: ResolvedFlow, entry: string): string | null => {
  const [code, name] = splitEntry(entry)
  if (code === "schemas-not-mirrored") {
    return name === REGISTRY_TOPIC ? null : `but that finding has one subject; write ${code}:${REGISTRY_TOPIC}`
  }
  const kind = ACCEPTED_SUBJECTS.get(code)
  if (kind === "topic") {
    const isLeftOut = !TOPIC_NAME.test(name) || matches(name, topics) === false || matches(name, topicsExclude) === true
    return isLeftOut ? "but the flow selects no such topic; use the topic's name on the source" : null
  }
  if (kind !== "group") return null
  if (matches(name, offsets.groups) === false) return "but groups does not select that group; remove the entry"
  const isExcluded = matches(name, offsets.groupsExclude)
  // Only this finding is about a group that the flow does not sync.
  if (code !== "groups-left-behind") {
    return isExcluded ? "but groups.exclude leaves that group out; remove the entry" : null
  }
  return isExcluded === false || offsets.isGroupsExcludeSet
    ? "but the default of groups.exclude does not leave that group behind; remove the entry"
    : null
}

const checkAccepted = ({ at, flow }: FlowEntry): ReadonlyArray<ConfigProblem> =>
  flow.control.acceptedFindings.flatMap((entry) => {
    const why = whyNotAcceptable(entry) ?? whyNeverFound(flow, entry)
    return why === null ? [] : [problem(`${at}.failover.accept`, `has ${formatValue(entry)}, ${why}`)]
  })

export const checkAccessSettings = (all: ReadonlyArray<FlowEntry>): ReadonlyArray<ConfigProblem> =>
  all.flatMap((
    entry
  ) => [...checkScope(entry), ...checkPrincipals(entry), ...checkReadOnly(entry, all), ...checkAccepted(entry)])

export interface FlowFacts {
  /** The flow's settings that are valid. */
  readonly partial: Partial<DecodedSettings<typeof flowSettings>>
  readonly keys: FlowKeys
  readonly aliases: ReadonlyArray<string>
  readonly registries: ReadonlyArray<string>
  readonly protocol: GroupProtocol
  readonly consumer: ClientSettingValues
  readonly transforms: ReadonlyArray<TransformSpec>
}

const checkAliases = ({ partial, keys: { report }, aliases }: FlowFacts): void => {
  for (const end of ["source", "target"] as const) {
    const alias = partial[end]
    if (alias === undefined || aliases.includes(alias)) continue
    report(end, `is ${formatValue(alias)}, which is not under clusters`, {
      allowed: listAllowed(aliases) || "an alias defined under clusters",
      nearest: nearest(alias, aliases)
    })
  }
  if (partial.source !== undefined && partial.source === partial.target) {
    report("target", `is ${formatValue(partial.target)}, the source of the same flow; source and target must differ`)
  }
}

const describeMerge = (to: string, other: string): string =>
  `is ${formatValue(to)}, which is already the target of ${other}; ` +
  "topic.mapping cannot merge topics. To merge them, rename them with a RegexRouter transform instead (docs/reference/transforms.md#routing)"

const checkMapping = ({ partial, keys }: FlowFacts): void => {
  const first = new Map<string, string>()
  for (const [from, to] of Object.entries(partial["topic.mapping"] ?? {})) {
    const other = first.get(to)
    if (other === undefined) first.set(to, from)
    else keys.report(`topic.mapping.${from}`, describeMerge(to, `"${other}"`))
  }
}

/** The mappings that certainly apply: the topic is mirrored, and no router can rename it. */
const definiteMappings = (flow: ResolvedFlow): ReadonlyArray<readonly [from: string, to: string]> => {
  if (!flow.enabled || flow.transforms.some(isRouter)) return []
  const [include, exclude] = [compilePatterns(flow.topics), compilePatterns(flow.topicsExclude)]
  try {
    return [...flow.topicMapping].filter(([from]) => include?.test(from) === true && exclude?.test(from) !== true)
  } catch (error) {
    // The flow reports the slow pattern when it selects its topics.
    if (error instanceof PatternTimeout) return []
    throw error
  }
}

/**
 * Like checkMapping, but across flows. Two flows may map the same source topic to one target, because each may select
 * different records. `clusterOf` returns the same value for aliases of the same cluster.
 */
export const checkMappingsBetween = (
  flows: ReadonlyArray<{ readonly at: string; readonly flow: ResolvedFlow }>,
  clusterOf: (alias: string) => string
): ReadonlyArray<ConfigProblem> => {
  const first = new Map<string, { readonly at: string; readonly topic: string; readonly source: string }>()
  const problems: Array<ConfigProblem> = []
  for (const { at, flow } of flows) {
    const source = clusterOf(flow.source)
    for (const [topic, to] of definiteMappings(flow)) {
      const targetKey = JSON.stringify([clusterOf(flow.target), to])
      const other = first.get(targetKey)
      if (other === undefined) first.set(targetKey, { at, topic, source })
      else if (other.at !== at && (other.topic !== topic || other.source !== source)) {
        problems.push(problem(`${at}.topic.mapping.${topic}`, describeMerge(to, `"${other.topic}" in ${other.at}`)))
      }
    }
  }
  return problems
}

const checkGuarantee = ({ partial, keys: { report }, protocol, consumer }: FlowFacts): void => {
  if (partial["delivery.guarantee"] !== "exactly-once") return
  const remedy = "it needs delivery.guarantee: at-least-once"
  if (partial["share.acknowledgement.mode"] === "implicit" && protocol === "share") {
    const what = `is "implicit", which acknowledges records before the target has confirmed them; ${remedy}`
    report("share.acknowledgement.mode", what, { allowed: "explicit" })
  }
  if (consumer["isolation.level"]?.toLowerCase() === "read_uncommitted") {
    const what = `is "read_uncommitted", which mirrors aborted records; ${remedy}`
    report("consumer.override.isolation.level", what, { allowed: "read_committed" })
  }
}

const checkRegistries = ({ aliases, keys, partial, registries }: FlowFacts): void => {
  const mode = partial["schemas.mode"] ?? "off"
  for (const alias of [partial.source, partial.target]) {
    if (mode === "off" || alias === undefined || !aliases.includes(alias) || registries.includes(alias)) continue
    keys.report("schemas.mode", `is "${mode}" but clusters.${alias}.${REGISTRY_URL} is not set`)
  }
}

/** A record with an unknown schema id is handled like one that a transform fails on. */
const translatesIds = ({ partial }: Pick<FlowFacts, "partial">): boolean => partial["schemas.mode"] === "translate-ids"

const DEAD_LETTER = "errors.deadletterqueue.topic.name"
const DEAD_LETTER_CONTENT = "errors.deadletterqueue.content"

const checkDeadLetters = ({ partial, keys: { raw, report }, transforms }: FlowFacts): void => {
  const diverts = partial["on.record.refused"] === "deadletter"
  if (raw[DEAD_LETTER] === undefined) {
    if (diverts) report("on.record.refused", `is "deadletter" but ${DEAD_LETTER} is not set`)
    // `content` also decides whether the log has the errors of a user's code.
    const content = transforms.some(isUserCode) ? [] : ["content"]
    for (const name of [...content, "context.headers.enable", "topic.replication.factor"]) {
      const key = `errors.deadletterqueue.${name}`
      if (raw[key] !== undefined) report(key, `has no effect: ${DEAD_LETTER} is not set`)
    }
  } else if (!diverts && raw["transforms"] === undefined && !translatesIds({ partial })) {
    const what = "is never used: the flow has no transforms that could fail, and on.record.refused is not deadletter"
    report(DEAD_LETTER, what)
  }
  const keeping = transforms.flatMap(listMaskParams).find(({ params }) => params.has("key") || params.has("keep"))
  if (keeping !== undefined && raw[DEAD_LETTER] !== undefined && partial[DEAD_LETTER_CONTENT] === "record") {
    const why = `so the dead-letter topic would get the fields that ${keeping.path}.keep holds back`
    report(DEAD_LETTER_CONTENT, `${describeValue(raw[DEAD_LETTER_CONTENT])}, ${why}`, { allowed: "position" })
  }
}

const OMITS = "would leave records out"
const CHANGES = "would change records"
const DUPLICATES = "could duplicate records"

const checkEqualOffsets = ({ consumer, keys, partial: v, protocol }: FlowFacts): void => {
  if (v.offsets !== "equal") return
  const override = (key: string) => `consumer.override.${key}`
  const startsLater = (start = "earliest"): boolean => start.toLowerCase() !== "earliest"
  const conflicts: ReadonlyArray<readonly [key: string, isSet: boolean, why: string]> = [
    [
      override("group.protocol") in keys.raw ? override("group.protocol") : "group.protocol",
      protocol === "share",
      "would give a partition several writers"
    ],
    ["delivery.guarantee", v["delivery.guarantee"] === "at-least-once", DUPLICATES],
    ["exactly.once.fallback", (v["exactly.once.fallback"] ?? "fail") !== "fail", DUPLICATES],
    ["exactly.once.bindings", "exactly.once.bindings" in keys.raw, "would add transaction markers"],
    ["transforms", (keys.textOf("transforms") ?? "") !== "", CHANGES],
    ["schemas.mode", v["schemas.mode"] === "translate-ids", CHANGES],
    ["provenance.header.enabled", v["provenance.header.enabled"] === true, CHANGES],
    ["on.record.refused", v["on.record.refused"] === "deadletter", OMITS],
    ["errors.tolerance", v["errors.tolerance"] === "all", OMITS],
    ["on.source.gap", v["on.source.gap"] === "continue", OMITS],
    ["auto.offset.reset", startsLater(v["auto.offset.reset"]), OMITS],
    [override("auto.offset.reset"), startsLater(consumer["auto.offset.reset"]), OMITS],
    ["topic.start", Object.values(v["topic.start"] ?? {}).some((start) => startsLater(start)), OMITS],
    ["offset.map.enabled", v["offset.map.enabled"] === false, "concerns a topic that such a flow does not have"]
  ]
  for (const [key, isSet, why] of conflicts) {
    if (isSet) keys.report(key, `cannot be combined with offsets: equal, because it ${why}; remove one of them`)
  }
}

const NEED_TRANSLATION = [
  "failover.enabled",
  "sync.group.offsets.enabled",
  "emit.checkpoints.enabled",
  "emit.offset-syncs.enabled"
] as const

const checkPartitioning = ({ keys, partial }: FlowFacts): void => {
  const { offsets, partitioning } = partial
  if (!isPlacedByKey({ partitioning })) return
  const conflict = `cannot be combined with partitioning: ${partitioning}, under which no offset can be translated`
  const written = NEED_TRANSLATION.filter((key) => key in keys.raw && partial[key] === true)
  for (const key of [...offsets === "equal" ? ["offsets"] : [], ...written]) {
    keys.report(key, `${conflict}; remove one of them`)
  }
}

const warningsOf = ({ partial, keys, protocol, transforms }: FlowFacts): ReadonlyArray<string> => {
  const only = (key: keyof FlowFacts["partial"], mode: GroupProtocol): ReadonlyArray<string> =>
    keys.raw[key] !== undefined && protocol !== mode
      ? [`${keys.pathOf(key)} has no effect: group.protocol is ${protocol}`]
      : []
  const tolerance =
    partial["errors.tolerance"] === "all" && keys.raw["transforms"] === undefined && !translatesIds({ partial })
      ? [`${keys.pathOf("errors.tolerance")} has no effect: the flow has no transforms`]
      : []
  return [
    ...only("share.acknowledgement.mode", "share"),
    ...only("group.membership", "consumer"),
    ...only("offset.flush.interval.ms", "consumer"),
    ...tolerance,
    ...listPathWarnings(keys, transforms.filter(isMask)),
    ...keys.raw["offsets.max.padding"] !== undefined && partial.offsets !== "equal"
      ? [`${keys.pathOf("offsets.max.padding")} has no effect: offsets is translated`]
      : [],
    ...Object.keys(keys.raw).filter((key) => /^schemas\.(?!mode$)/.test(key) && partial["schemas.mode"] === "off")
      .map((key) => `${keys.pathOf(key)} has no effect: schemas.mode is off`)
  ]
}

/** Reports problems through `facts.keys`, and returns the warnings. */
export const checkFlow = (facts: FlowFacts): ReadonlyArray<string> => {
  const checks = [
    checkAliases,
    checkMapping,
    checkGuarantee,
    checkRegistries,
    checkDeadLetters,
    checkEqualOffsets,
    checkPartitioning
  ]
  for (const check of checks) check(facts)
  checkMaskedKeys(facts.keys, facts.transforms.filter(isMask))
  return warningsOf(facts)
}
