/**
 * Converts a MirrorMaker 2 file to a onceover configuration. Every property is imported, ignored with a reason, or
 * rejected; none is dropped silently. Pure.
 *
 * Prefixes follow MirrorMaker's rules (MirrorMakerConfig, Kafka 4.3). A property that MirrorMaker ignores because of its
 * prefix is ignored here too, and reported.
 */
import { splitList } from "../../util/text.ts"
import { ALIAS_ALLOWED } from "../file.ts"
import { flowSettings } from "../flowSettings.ts"
import { KAFKA_SETTINGS, type Scope } from "../kafkaSettings.ts"
import { describeLength, MAX_CLUSTERS, MAX_FLOWS, MAX_VALUES, TOO_MANY_VALUES } from "../limits.ts"
import { nearest } from "../nearest.ts"
import { locateProblem, type ConfigProblem, MAX_PROBLEMS, problem } from "../problems.ts"
import { httpSettings, logSettings, topSettings } from "../topSettings.ts"
import { LOCK_DURATION, LOCK_TIMEOUT } from "../unsupported.ts"
import { acceptClientSetting, isClientSetting, setClientSetting } from "./clientRules.ts"
import { warnOfOmittedConverters } from "./consumerChanges.ts"
import { applyDefaults, emitReverseHeartbeats } from "./defaults.ts"
import { type ImportDraft, type FlowDraft, listIgnored, listSections, listUnknown, Section } from "./draft.ts"
import { draftFlow, isClientKey, OVERRIDE_KEY, UNUSED_CLIENTS } from "./flowDraft.ts"
import { readBoolean } from "./flowRules.ts"
import { dropLibrdkafkaNames, dropUnusedKeys, findIntendedName, ignoreUnknown } from "./inertKeys.ts"
import { CONVERTER_KEY, dropSetting } from "./noticeable.ts"
import { type KeyScope, resolveConnectorKey, resolveKey } from "./prefixes.ts"
import { findTreatment, isConnectionSetting, isFlowSetting, MM2_SETTINGS, WORKER_SETTINGS } from "./settings.ts"
import { findProperty, problemAt } from "./parse.ts"
import type { Mm2File, NamedProperty, Property } from "./types.ts"

// Config providers. A MirrorMaker 2 file chooses their names and classes (`config.providers = vault`); onceover has `env`
// and `file`. References are renamed to those two, and a reference that needs any other class is rejected.

const BUILT_IN: ReadonlyMap<string, "env" | "file"> = new Map([
  ["org.apache.kafka.common.config.provider.EnvVarConfigProvider", "env"],
  ["org.apache.kafka.common.config.provider.FileConfigProvider", "file"],
  ["EnvVarConfigProvider", "env"],
  ["FileConfigProvider", "file"]
])

/** Must match the references that src/config/references.ts reads. */
const REFERENCE = /\$\{([^}:]{0,100}):(?=[^}]{0,1000}\})/g

const UNDECLARED = "config.providers does not list its provider, so it stays literal text, as in MirrorMaker"

/** A worker also reads the providers under its cluster's prefix. */
const PROVIDER_SETTING = /(?:^|\.)config\.providers(?:\.|$)/

/** Class names by provider name. */
const readProviderClasses = (properties: ReadonlyArray<Property>): ReadonlyMap<string, string> => {
  const classes = new Map([["env", "EnvVarConfigProvider"], ["file", "FileConfigProvider"]])
  for (const { key, value } of properties.filter((one) => one.key.endsWith("config.providers"))) {
    for (const name of splitList(value)) {
      const type = findProperty(properties, `${key}.${name}.class`)
      if (type !== undefined) classes.set(name, type.value)
    }
  }
  return classes
}

/** Returns the other properties, with their references renamed. Reports the providers' own settings in `top`. */
const renameProviders = ({ properties, style }: Mm2File, top: Section): ReadonlyArray<Property> => {
  const classes = readProviderClasses(properties)
  for (const property of properties.filter(({ key }) => PROVIDER_SETTING.test(key))) {
    top.ignore(property, "${env:NAME} and ${file:PATH:KEY} are always available")
  }
  return properties.filter(({ key }) => !PROVIDER_SETTING.test(key)).map((property) => {
    let refusal: string | undefined
    const value = property.value.replace(REFERENCE, (reference: string, name: string) => {
      const type = classes.get(name)
      const builtIn = BUILT_IN.get(type ?? "")
      if (builtIn !== undefined) return `\${${builtIn}:`
      // Only in dedicated mode does the file list every provider. Kafka leaves any other reference as literal text.
      if (type === undefined && style === "dedicated") {
        top.ignore({ ...property, key: `the reference in ${property.key}` }, UNDECLARED, "unknown")
        return `$${reference}`
      }
      refusal = `needs config provider "${name}" (${
        type ?? "of the Connect worker"
      }), but onceover loads no Java classes`
      return reference
    })
    return { ...property, value, ...refusal === undefined ? {} : { refusal } }
  })
}

/** onceover's own settings for the whole process. */
const PROCESS_SETTINGS = new Set([
  ...Object.keys(topSettings),
  ...Object.keys(httpSettings).map((name) => `http.${name}`),
  ...Object.keys(logSettings).map((name) => `log.${name}`)
])

/** The file's properties, grouped by prefix, and the sections that they are imported into. */
interface ImportState {
  readonly style: Mm2File["style"]
  readonly top: Section
  readonly clusters: ReadonlyMap<string, Section>
  readonly shared: ReadonlyArray<NamedProperty>
  readonly ofCluster: (alias: string) => ReadonlyArray<NamedProperty>
  readonly ofFlow: (source: string, target: string) => ReadonlyArray<NamedProperty>
  /** The targets of the source's flows that have any key of their own. */
  readonly targetsOf: (source: string) => ReadonlyArray<string>
}

interface ClusterPair {
  readonly source: string
  readonly target: string
  readonly enabled: boolean
}

/** Without a client prefix, the setting is a flow's. */
const renameLockTimeout = (name: string): string =>
  name === LOCK_TIMEOUT ? `consumer.override.${LOCK_DURATION}` : name.replace(`.${LOCK_TIMEOUT}`, `.${LOCK_DURATION}`)

const groupByPrefix = (
  { style }: Mm2File,
  top: Section,
  aliases: ReadonlyArray<string>,
  written: ReadonlyArray<KeyScope & NamedProperty>
): ImportState => {
  const scoped = written.map((key) => ({ ...key, name: renameLockTimeout(key.name) }))
  const flows = Map.groupBy(scoped, (key) => key.of === "flow" ? `${key.source}->${key.target}` : null)
  const clusters = Map.groupBy(scoped, (key) => key.of === "cluster" ? key.alias : null)
  const bySource = Map.groupBy(scoped.filter((key) => key.of === "flow"), ({ source }) => source)
  return {
    style,
    top,
    clusters: new Map(aliases.map((alias) => [alias, new Section()])),
    shared: scoped.filter((key) => key.of === "all"),
    ofCluster: (alias) => clusters.get(alias) ?? [],
    ofFlow: (source, target) => flows.get(`${source}->${target}`) ?? [],
    targetsOf: (source) => [...new Set(bySource.get(source)?.map(({ target }) => target))]
  }
}

/** The flow's own property of this name, or else the top-level one. */
const findFlowProperty = (state: ImportState, source: string, target: string, name: string): Property | undefined =>
  [...state.ofFlow(source, target), ...state.shared].find((named) => named.name === name)?.from

const KNOWN_NAMES = [
  ...MM2_SETTINGS.keys(),
  ...KAFKA_SETTINGS.keys(),
  ...Object.keys(flowSettings),
  ...PROCESS_SETTINGS
]

const reportUnknown = (state: ImportState, section: Section, { from, name }: NamedProperty): void => {
  // A suggestion is costly, and is of no use in a file with this many unknown keys.
  if (section.ignored.length > MAX_PROBLEMS) return ignoreUnknown(section, from, null)
  const [first = "", ...others] = name.split(".")
  const alias = nearest(first, [...state.clusters.keys()])
  const rest = others.join(".")
  const intended = alias !== null && (isClientSetting(rest) || isClientKey(rest))
    ? `${alias}.${rest}`
    : findIntendedName(name, KNOWN_NAMES)
  ignoreUnknown(section, from, intended && from.key.slice(0, -name.length) + intended)
}

const WRONG_PREFIX = "MirrorMaker ignores it under a cluster prefix; use a flow prefix (A->B) or no prefix"

const explainWorkerSetting = (name: string): string => {
  const treatment = findTreatment(name)
  return treatment?.kind === "unneeded" ? treatment.why : WRONG_PREFIX
}

/** Imports the properties without a prefix. Returns those that apply to every flow. */
const importTopLevel = (state: ImportState, flowCount: number): ReadonlyArray<NamedProperty> => {
  const { clusters, shared, top } = state
  const forFlows: Array<NamedProperty> = []
  for (const named of shared) {
    const { from, name } = named
    if (PROCESS_SETTINGS.has(name) && from.value !== "classic") top.set(name, from.value, from)
    else if (name === "clusters" || name === "enabled") continue
    else if (name === "name" && flowCount > 1) top.ignore(from, "flows need distinct names; set A->B.name for each")
    else if (WORKER_SETTINGS.has(name)) dropSetting(top, name, from, explainWorkerSetting(name))
    else if (isConnectionSetting(name)) {
      if (!acceptClientSetting(top, null, name, from)) continue
      for (const cluster of clusters.values()) if (!cluster.has(name)) setClientSetting(cluster, name, name, from)
    } else if (isFlowSetting(name) || OVERRIDE_KEY.test(name) || findTreatment(name) !== undefined) forFlows.push(named)
    else if (isClientKey(name) || isClientSetting(name)) {
      top.ignore(from, "MirrorMaker reads it only under a cluster or flow prefix, and so does onceover")
    } else reportUnknown(state, top, named)
  }
  return forFlows
}

/** The value of the first of these names that the cluster, or else the top level, sets. */
const findClusterValue = (state: ImportState, alias: string, names: ReadonlyArray<string>): string | undefined => {
  const properties = [...state.ofCluster(alias), ...state.shared]
  return names.flatMap((wanted) => properties.filter(({ name }) => name === wanted))[0]?.from.value
}

const importCluster = (
  state: ImportState,
  alias: string,
  section: Section,
  pairs: ReadonlyArray<ClusterPair>
): void => {
  const isUsedAs = (side: "source" | "target") => pairs.some((pair) => pair[side] === alias)
  for (const named of state.ofCluster(alias)) {
    const { from, name } = named
    const client = MM2_SETTINGS.has(name) ? null : /^(consumer|producer|admin)\.(.+)$/.exec(name)
    if (client !== null) {
      // The cluster's flows import this setting. Report it here if none of them does.
      const scope = client[1] as Scope
      const [side, otherSide] = scope === "consumer" ? ["source", "target"] as const : ["target", "source"] as const
      const setting = client[2] as string
      if (!acceptClientSetting(section, scope, setting, from) || isUsedAs(side)) continue
      const why = isUsedAs(otherSide) ? UNUSED_CLIENTS[`${otherSide}.${scope}`] : undefined
      const used = [`${otherSide === "source" ? "consumer" : "producer"}.${setting}`, setting]
      const hasOwnLogin = why !== undefined && isConnectionSetting(setting) &&
        findClusterValue(state, alias, used) !== from.value
      section.ignore(from, why ?? "no flow uses it", hasOwnLogin ? "unsupported" : "unneeded")
    } else if (name === "exactly.once.source.support") {
      if (!isUsedAs("target")) section.ignore(from, "it applies to a target cluster, and no flow writes to this one")
    } else if (WORKER_SETTINGS.has(name)) dropSetting(section, name, from, explainWorkerSetting(name))
    else if (CONVERTER_KEY.test(name)) dropSetting(section, name, from, explainWorkerSetting(name))
    else if (isClientSetting(name)) {
      if (acceptClientSetting(section, null, name, from)) setClientSetting(section, name, name, from)
    } else if (findTreatment(name) !== undefined || isFlowSetting(name)) section.ignore(from, WRONG_PREFIX)
    else reportUnknown(state, section, named)
  }
}

/** Moves the reports about top-level properties from a flow to the top, so that each appears once. */
const hoistIgnored = (flow: Section, top: Section, shared: ReadonlyArray<NamedProperty>): void => {
  const topLevel = new Set(shared.map(({ from }) => from))
  const reported = Map.groupBy(top.ignored, ({ from }) => from)
  for (const ignored of flow.ignored.splice(0)) {
    const { from, why } = ignored
    if (!topLevel.has(from)) flow.ignored.push(ignored)
    else if (reported.get(from)?.some((other) => other.why === why) !== true) {
      top.ignored.push(ignored)
      reported.set(from, [...reported.get(from) ?? [], ignored])
    }
  }
}

const importFlow = (
  state: ImportState,
  { enabled, source, target }: ClusterPair,
  pairs: ReadonlyArray<ClusterPair>,
  shared: ReadonlyArray<NamedProperty>
): FlowDraft => {
  const own = state.ofFlow(source, target)
  const { section, unknown } = draftFlow({
    shared,
    own: own.filter(({ name }) => name !== "enabled"),
    source: state.ofCluster(source),
    target: state.ofCluster(target),
    hasGroupProtocol: state.top.has("consumer.group.protocol")
  })
  dropUnusedKeys(section)
  applyDefaults(section, state.style)
  const reverseRuns = pairs.some((pair) => pair.source === target && pair.target === source && pair.enabled)
  const reverseHeartbeats = findFlowProperty(state, target, source, "emit.heartbeats.enabled")?.value.toLowerCase()
  const hasNegativeInterval =
    Number(findFlowProperty(state, target, source, "emit.heartbeats.interval.seconds")?.value) < 0
  if (state.style === "dedicated" && !reverseRuns && reverseHeartbeats !== "false" && !hasNegativeInterval) {
    emitReverseHeartbeats(section)
  }
  if (!enabled) {
    const from = own.find(({ name }) => name === "enabled")?.from ?? null
    section.set("enabled", "false", from, "Not enabled in MirrorMaker's file.")
  }
  for (const named of unknown) {
    if (isClientSetting(named.name)) {
      section.ignore(
        named.from,
        "MirrorMaker ignores a client setting in a flow without consumer. or producer. before it"
      )
    } else reportUnknown(state, section, named)
  }
  hoistIgnored(section, state.top, shared)
  return { source, target, section }
}

const importSections = (file: Mm2File, state: ImportState, pairs: ReadonlyArray<ClusterPair>): ImportDraft => {
  const { clusters, style, top } = state
  for (const [alias, section] of clusters) importCluster(state, alias, section, pairs)
  const shared = importTopLevel(state, pairs.length)
  const flows = pairs.map((pair) => importFlow(state, pair, pairs, shared))
  const problems = listSections({ top, clusters, flows }).flatMap((section) => section.problems)
  // Every flow finds the problems of the top-level properties.
  const distinct = new Map(problems.map((one) => [JSON.stringify([one.path, one.what]), one]))
  // MirrorMaker needs no address for a cluster that no flow uses.
  const isNeeded = ([alias, { entries }]: readonly [string, Section]): boolean =>
    entries.length > 0 || pairs.some(({ source, target }) => source === alias || target === alias)
  const needed = new Map([...clusters].filter(isNeeded))
  for (const [alias, { ignored }] of clusters) if (!needed.has(alias)) top.ignored.push(...ignored)
  return {
    style,
    top,
    clusters: needed,
    flows,
    warnings: file.warnings ?? [],
    converterWarnings: style === "connector"
      ? warnOfOmittedConverters((key) => findProperty(file.properties, key) !== undefined)
      : [],
    problems: [...file.problems, ...distinct.values()]
  }
}

const failImport = (file: Mm2File, top: Section, ...causes: ReadonlyArray<ConfigProblem>): ImportDraft => ({
  style: file.style,
  warnings: [],
  converterWarnings: [],
  top,
  clusters: new Map(),
  flows: [],
  problems: [...file.problems, ...top.problems, ...causes]
})

/** A pair becomes a flow if it is enabled, or if any key has its prefix. */
const listPairs = (state: ImportState, aliases: ReadonlyArray<string>): IteratorObject<ClusterPair> => {
  const isEnabled = (from?: Property): boolean => from !== undefined && readBoolean(state.top, from)
  const findEnabled = (properties: ReadonlyArray<NamedProperty>) =>
    properties.find(({ name }) => name === "enabled")?.from
  const countOverrides = (source: string): number =>
    state.targetsOf(source).filter((target) => findEnabled(state.ofFlow(source, target)) !== undefined).length
  // A value that every pair overrides is not read, and so may be invalid.
  const byDefault = aliases.some((source) => countOverrides(source) < aliases.length - 1) &&
    isEnabled(findEnabled(state.shared))
  const order = new Map(aliases.map((alias, n) => [alias, n]))
  const listTargets = (source: string): ReadonlyArray<string> =>
    byDefault
      ? aliases.filter((target) => target !== source)
      : state.targetsOf(source).toSorted((a, b) => (order.get(a) ?? 0) - (order.get(b) ?? 0))
  return aliases.values().flatMap((source) =>
    listTargets(source).map((target) => {
      const own = findEnabled(state.ofFlow(source, target))
      return { source, target, enabled: own === undefined ? byDefault : isEnabled(own) }
    })
  )
}

const QUOTES = /["']/g

/** Quotes in `clusters` alone are dropped. If the keys repeat them, they are part of an alias, which no topic name could hold. */
const findQuotedAlias = ({ properties }: Mm2File, listed: Property): string | undefined =>
  splitList(listed.value).filter((alias) => alias.search(QUOTES) >= 0).find((alias) =>
    properties.some(({ key }) =>
      key.startsWith(`${alias}.`) || key.startsWith(`${alias}->`) || key.includes(`->${alias}.`)
    )
  )

const importDedicated = (file: Mm2File, top: Section): ImportDraft => {
  const listed = findProperty(file.properties, "clusters")
  const aliases = [...new Set(splitList(listed?.value.replaceAll(QUOTES, "") ?? ""))]
  const excess = describeLength(aliases.length, MAX_CLUSTERS)
  if (listed !== undefined && excess !== null) return failImport(file, top, problemAt(listed, excess))
  if (listed !== undefined && listed.value.search(QUOTES) >= 0) {
    const alias = findQuotedAlias(file, listed)
    if (alias !== undefined) {
      const what = `lists ${alias}, whose quotes are part of the alias; remove them here and from the keys`
      return failImport(file, top, problemAt(listed, what, { allowed: ALIAS_ALLOWED }))
    }
    top.ignore(
      { ...listed, key: "the quoting of clusters" },
      "MirrorMaker would read the quotes as part of the aliases",
      "unknown"
    )
  }
  if (aliases.length < 2) {
    const what = listed === undefined ? "is missing" : `lists ${aliases.length === 0 ? "no" : "only one"} cluster`
    const at = listed ?? { key: "clusters", line: null }
    const quoted = file.properties.find(({ key }) => /^["']clusters\b/.test(key))
    if (quoted !== undefined) ignoreUnknown(top, quoted, null)
    return failImport(file, top, problemAt(at, what, { allowed: "clusters = SOURCE, TARGET" }))
  }
  const known = new Set(aliases)
  const scoped = file.properties.flatMap((from) => {
    const scope = resolveKey(from, known)
    if (typeof scope !== "string") return [{ ...scope, from }]
    top.ignore(from, scope, "unknown")
    return []
  })
  const state = groupByPrefix(file, top, aliases, scoped)
  const pairs = listPairs(state, aliases).take(MAX_FLOWS + 1).toArray()
  if (pairs.length > MAX_FLOWS) {
    return failImport(file, top, problem("", `has more than the limit of ${MAX_FLOWS} flows`))
  }
  if (!pairs.some(({ enabled }) => enabled) && top.problems.length === 0) {
    top.problems.push(problem("", "enables no flow", { allowed: `${aliases[0]}->${aliases[1]}.enabled = true` }))
  }
  return importSections(file, state, pairs)
}

const importConnector = (file: Mm2File, top: Section): ImportDraft => {
  const find = (key: string) => findProperty(file.properties, key)
  const sourceAlias = find("source.cluster.alias")?.value
  const targetAlias = find("target.cluster.alias")?.value
  if (sourceAlias === undefined) return failImport(file, top, problem("source.cluster.alias", "is missing"))
  // The aliases name the clusters where they can. An empty or repeated alias stays a setting of the flow.
  const named = { source: sourceAlias || "source", target: targetAlias || "target" }
  const pair = named.source === named.target ? { source: "source", target: "target" } : named
  const isImplied = ({ key, value }: Property): boolean =>
    key === "connector.class" || (key === "source.cluster.alias" && value === pair.source) ||
    (key === "target.cluster.alias" && value === pair.target)
  const name = find("name")
  if (name !== undefined) top.ignore(name, "it names the connector; the flow is named after its clusters")
  const scoped = file.properties.filter((from) => from !== name && !isImplied(from)).map((from) => ({
    ...(PROCESS_SETTINGS.has(from.key) ? { of: "all", name: from.key } as const : resolveConnectorKey(from, pair)),
    from
  }))
  const enabled = find("enabled")
  return importSections(file, groupByPrefix(file, top, [pair.source, pair.target], scoped), [
    { ...pair, enabled: enabled === undefined || readBoolean(top, enabled) }
  ])
}

export const importMm2 = (parsed: Mm2File): ImportDraft => {
  const top = new Section()
  if (parsed.properties.length > MAX_VALUES) return failImport(parsed, top, TOO_MANY_VALUES)
  top.ignored.push(...parsed.ignored ?? [])
  // The properties of a malformed resource or JSON are incomplete, and would only add misleading problems.
  if (parsed.style !== "dedicated" && parsed.problems.length > 0) return failImport(parsed, top)
  const file = { ...parsed, properties: dropLibrdkafkaNames(renameProviders(parsed, top), top) }
  return file.style === "connector" ? importConnector(file, top) : importDedicated(file, top)
}

/** The warnings to log when a MirrorMaker file is run directly. A setting that is not needed calls for no action, so only the YAML lists it. */
export const listWarnings = (draft: ImportDraft, path: string): ReadonlyArray<string> => [
  ...draft.warnings,
  ...listIgnored(draft, "unsupported").map(({ from, why }) => `${from.key} is not applied: ${why}`),
  ...listUnknown(draft).map((one) => locateProblem(path, one))
]
