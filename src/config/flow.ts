/** Resolves one flow of the file into a ResolvedFlow: its settings, client overrides, transforms and derived values. */
import { checkClientSettings, type WrittenSetting } from "./clientSettings.ts"
import { resolveControlSettings } from "./controlSettings.ts"
import { type DecodedSettings, decodeMap, unknownKey } from "./decode.ts"
import { checkFlow } from "./flowChecks.ts"
import { resolveFields } from "./flowRole.ts"
import { type FailedContent, directSettings, flowSettings, type GroupProtocol, type Sourced } from "./flowSettings.ts"
import { resolveOffsetSettings } from "./offsetSettings.ts"
import type { Scope } from "./kafkaSettings.ts"
import { describeValue, type ConfigFindings, formatValue, type ConfigProblem, problem } from "./problems.ts"
import { resolveFailoverEnabled } from "./purpose.ts"
import { httpSettings, logSettings, topSettings } from "./topSettings.ts"
import { resolveSchemaSettings } from "./schemaSettings.ts"
import { normalizeOffsetReset } from "./setting.ts"
import type { FlowKeys } from "./transformParams.ts"
import { mayMask, readTransforms } from "./transforms.ts"
import { isTreeMap, type Path, renderPath, type SourceTree, type Tree, type TreeMap } from "./tree.ts"
import type { ClientSettingValues, ResolvedFlow, TransformSpec } from "./types.ts"
import { unsupportedMessage } from "./unsupported.ts"
import { nearest } from "./nearest.ts"

// Resolves whether a flow uses a share group or a consumer group, following KIP-1302. In increasing precedence: the
// worker's `consumer.group.protocol`, the flow's `group.protocol`, the flow's `consumer.override.group.protocol`.
//
// Kafka's own consumer config `group.protocol` (classic or consumer) selects the rebalance protocol, which is
// `group.membership` here. "classic" is rejected with that hint, so that a user who asks for a classic group never gets
// a share group.

interface ProtocolLevel {
  readonly path: string
  /** Describes the level in messages: "the worker's consumer.group.protocol". */
  readonly level: string
  /** undefined if this level does not set it. */
  readonly value: Tree | undefined
}

const VALUES = ["share", "consumer"] as const

/** `levels` is in increasing precedence. An invalid value is a problem even if a later level overrides it. */
const resolveGroupProtocol = (
  levels: ReadonlyArray<ProtocolLevel>,
  { problems }: ConfigFindings
): Sourced<GroupProtocol> => {
  const allowed = VALUES.join(", ")
  let resolved: Sourced<GroupProtocol> = { value: "share", origin: "the default" }
  for (const { level, path, value } of levels) {
    if (value === undefined) continue
    const text = typeof value === "string" ? value.trim().toLowerCase() : null
    const found = VALUES.find((one) => one === text)
    if (found !== undefined) resolved = { value: found, origin: `${level} (${path})` }
    else if (text === "classic") {
      const remedy =
        "for a consumer group with classic membership write group.protocol: consumer and group.membership: classic"
      problems.push(problem(path, `is "classic" (${level}); ${remedy}`, { allowed }))
    } else {
      const guess = text === null ? null : nearest(text, VALUES)
      problems.push(problem(path, `is ${formatValue(value)} (${level})`, { allowed, nearest: guess }))
    }
  }
  return resolved
}

// The defaults that `offsets: equal`, `partitioning` and `failover.enabled: false` change.

/** A lane has no transaction to fill, so it waits only long enough to share a request. */
const EQUAL_DEFAULTS: TreeMap = {
  "provenance.header.enabled": false,
  "exactly.once.fallback": "fail",
  "transaction.max.latency.ms": 5
}

const NO_FAILOVER_DEFAULTS: TreeMap = { "sync.group.offsets.enabled": false, "sync.topic.acls.enabled": false }

const isWord = (value: Tree | undefined, word: string): boolean =>
  typeof value !== "object" && String(value).trim().toLowerCase() === word

const isEqualOffsets = ({ offsets }: TreeMap): boolean => isWord(offsets, "equal")

const withDependentDefaults = (raw: TreeMap): TreeMap => {
  const isPlacedByKey = isWord(raw["partitioning"], "key") || isWord(raw["partitioning"], "key-crc32")
  return {
    ...isEqualOffsets(raw) ? EQUAL_DEFAULTS : {},
    ...isPlacedByKey || isWord(raw["failover.enabled"], "false") ? NO_FAILOVER_DEFAULTS : {},
    ...raw
  }
}

export interface FlowContext {
  readonly source: SourceTree
  readonly aliases: ReadonlyArray<string>
  /** The aliases of clusters that have `schema.registry.url`. */
  readonly registries: ReadonlyArray<string>
  readonly workerProtocol: ProtocolLevel
  readonly shutdownTimeoutMs: number
  /** The directory of the configuration file. */
  readonly folder: string
  readonly findings: ConfigFindings
}

export interface ReadFlow {
  /** null when there is any problem in this flow. */
  readonly flow: ResolvedFlow | null
  readonly at: string
  /** Its valid settings, for the checks between flows. */
  readonly partial: Partial<Values>
}

type Values = DecodedSettings<typeof flowSettings>
const OVERRIDE = /^(consumer|producer|admin)\.override\.(.+)$/
const BLOCKS = /^(transforms|predicates)(\..+)?$/
const MASK_TABLE = /^transforms\..+\.topics$/
const PROTOCOL_OVERRIDE = "consumer.override.group.protocol"

const findCorrectSection = (key: string): string | null => {
  if (Object.hasOwn(topSettings, key)) return "belongs at top level"
  if (Object.hasOwn(httpSettings, key)) return "belongs under http"
  if (Object.hasOwn(logSettings, key) || key === "log.level" || key === "log.format") {
    return "belongs under log, at top level"
  }
  return null
}

/** Checks a key that is not in `flowSettings`. Returns null if it is read elsewhere. */
const checkUnknownKey = (at: Path) => (key: string, value: Tree): ConfigProblem | null => {
  const path = renderPath([...at, key])
  if (OVERRIDE.test(key) || (BLOCKS.test(key) && (!isTreeMap(value) || MASK_TABLE.test(key)))) return null
  const message = unsupportedMessage(key) ?? findCorrectSection(key)
  if (message !== null) return problem(path, message)
  const override = /^(consumer|producer|admin)(\.override)?$/.exec(key)
  if (override !== null) {
    return problem(
      path,
      isTreeMap(value)
        ? `is a map; write each setting as one dotted key: ${override[1]}.override.NAME`
        : "is not a setting",
      { allowed: `${override[1]}.override.NAME: value` }
    )
  }
  if (BLOCKS.test(key)) {
    return problem(
      path,
      `is a map; write a list of names and each parameter as one dotted key: ${key.split(".")[0]}.NAME.type`
    )
  }
  return unknownKey(path, key, value, Object.keys(flowSettings))
}

const flowKeys = (raw: TreeMap, at: Path, source: SourceTree, problems: Array<ConfigProblem>): FlowKeys => {
  const pathOf = (key: string) => renderPath([...at, key])
  return {
    raw,
    pathOf,
    report: (key, what, hints) => void problems.push(problem(pathOf(key), what, hints)),
    within: (path, inner) => flowKeys(inner, [...at, path], source, problems),
    textOf: (key) => {
      const value = raw[key]
      if (value === undefined || value === null) return null
      if (Array.isArray(value)) return value.every((item: Tree) => typeof item === "string") ? value.join(",") : null
      if (typeof value === "object") return null
      return typeof value === "string" ? value : source.written(pathOf(key)) ?? String(value)
    }
  }
}

const overrides = (keys: FlowKeys, scope: Scope, { findings, source }: FlowContext): ClientSettingValues => {
  const written: Array<WrittenSetting> = []
  for (const [key, value] of Object.entries(keys.raw)) {
    const found = OVERRIDE.exec(key)
    if (found?.[1] !== scope || key === PROTOCOL_OVERRIDE) continue
    const path = keys.pathOf(key)
    written.push({ name: found[2] as string, path, value, written: source.written(path) })
  }
  const { problems, values, warnings } = checkClientSettings(written, scope)
  findings.problems.push(...problems)
  findings.warnings.push(...warnings)
  return values
}

const protocolOf = (keys: FlowKeys, context: FlowContext): Sourced<GroupProtocol> =>
  resolveGroupProtocol([
    context.workerProtocol,
    { path: keys.pathOf("offsets"), level: "offsets: equal", value: isEqualOffsets(keys.raw) ? "consumer" : undefined },
    { path: keys.pathOf("group.protocol"), level: "the flow's group.protocol", value: keys.raw["group.protocol"] },
    {
      path: keys.pathOf(PROTOCOL_OVERRIDE),
      level: "the flow's consumer.override.group.protocol",
      value: keys.raw[PROTOCOL_OVERRIDE]
    }
  ], context.findings)

interface Parts {
  readonly values: Values
  readonly protocol: Sourced<GroupProtocol>
  readonly consumer: ClientSettingValues
  readonly producer: ClientSettingValues
  readonly admin: ClientSettingValues
  readonly transforms: ReadonlyArray<TransformSpec>
}

/** A failed record is the source's, so by default it stays there if a transform might have hidden a part of it. */
const chooseFailedContent = (v: Values, transforms: Parts["transforms"]): FailedContent => {
  // DropHeaders and Filter cannot fail, but the translation of a schema id before them can.
  const drops = transforms.some(({ type }) => type === "DropHeaders" || type === "Filter")
  const failsBeforeDrop = drops && v["schemas.mode"] === "translate-ids"
  return v["errors.deadletterqueue.content"] ?? (failsBeforeDrop || transforms.some(mayMask) ? "position" : "record")
}

const deadLetter = (v: Values, transforms: Parts["transforms"]): ResolvedFlow["deadLetter"] => {
  const topic = v["errors.deadletterqueue.topic.name"]
  if (topic === undefined) return null
  return {
    topic,
    content: chooseFailedContent(v, transforms),
    contextHeaders: v["errors.deadletterqueue.context.headers.enable"],
    replicationFactor: v["errors.deadletterqueue.topic.replication.factor"]
  }
}

export const defaultGroupId = (source: string, target: string): string => `onceover-${source}-to-${target}`
export const defaultFlowName = (source: string, target: string): string => `${source}->${target}`

const compose = (
  { values: v, protocol, consumer, producer, admin, transforms }: Parts,
  shutdownTimeoutMs: number
): Omit<ResolvedFlow, "isFailoverEnabled"> => ({
  ...resolveFields(directSettings, v),
  name: v.name ?? defaultFlowName(v.source, v.target),
  source: v.source,
  target: v.target,
  sourceAlias: v["source.cluster.alias"] ?? v.source,
  targetAlias: v["target.cluster.alias"] ?? v.target,
  // An empty prefix keeps names, so it needs the same loop protection as the identity policy.
  replicationPolicy: v["source.cluster.alias"] === "" && v["replication.policy.separator"] === ""
    ? "identity"
    : v["replication.policy"],
  control: resolveControlSettings(v),
  offsets: resolveOffsetSettings(v, v["replication.policy.separator"]),
  ...v.offsets === "equal" ? { equalOffsets: { maxPadding: v["offsets.max.padding"] } } : {},
  schemas: resolveSchemaSettings(v),
  groupProtocol: protocol,
  groupId: v["group.id"] ?? defaultGroupId(v.source, v.target),
  autoOffsetReset: normalizeOffsetReset(
    (protocol.value === "share" ? consumer["share.auto.offset.reset"] : undefined) ?? consumer["auto.offset.reset"] ??
      v["auto.offset.reset"]
  ),
  isolationLevel: consumer["isolation.level"]?.toLowerCase() === "read_uncommitted"
    ? "read_uncommitted"
    : "read_committed",
  deadLetter: deadLetter(v, transforms),
  mayLogRecords: chooseFailedContent(v, transforms) === "record",
  transforms,
  shutdownTimeoutMs: v["shutdown.timeout.ms"] ?? shutdownTimeoutMs,
  consumerOverrides: consumer,
  producerOverrides: producer,
  adminOverrides: admin
})

/** Reads flows[index] and reports all of its problems. */
export const readFlow = (raw: Tree, index: number, context: FlowContext): ReadFlow => {
  const at: Path = ["flows", index]
  const path = renderPath(at)
  const { aliases, findings: { problems, warnings }, registries, source } = context
  const before = problems.length
  if (!isTreeMap(raw)) {
    problems.push(problem(path, describeValue(raw), { allowed: "a map with source, target and more" }))
    return { flow: null, at: path, partial: {} }
  }
  const keys = flowKeys(raw, at, source, problems)
  // protocolOf validates group.protocol. Decoding it here too would report its errors twice.
  const { "group.protocol": _, ...rest } = withDependentDefaults(raw)
  const { partial, value: values } = decodeMap(flowSettings, rest, at, checkUnknownKey(at), problems)
  const protocol = protocolOf(keys, context)
  const consumer = overrides(keys, "consumer", context)
  const producer = overrides(keys, "producer", context)
  const admin = overrides(keys, "admin", context)
  const transforms = readTransforms(keys, context.folder)
  // Report one problem per value: skip cross-setting problems of a value that is invalid by itself.
  const invalid = new Set(problems.slice(before).map((one) => one.path))
  const report: FlowKeys["report"] = (key, ...rest) =>
    invalid.has(keys.pathOf(key)) ? undefined : keys.report(key, ...rest)
  const facts = {
    partial,
    keys: { ...keys, report },
    aliases,
    registries,
    protocol: protocol.value,
    consumer,
    transforms
  }
  for (const warning of checkFlow(facts)) warnings.push(warning)
  if (problems.length > before || values === null) return { flow: null, at: path, partial }
  const flow = compose({ values, protocol, consumer, producer, admin, transforms }, context.shutdownTimeoutMs)
  return { flow: { ...flow, isFailoverEnabled: resolveFailoverEnabled(flow) }, at: path, partial }
}
