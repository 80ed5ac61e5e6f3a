/**
 * Merges MirrorMaker 2's three connectors into the properties of one flow. The source connector mirrors the records. Its
 * companions are the checkpoint connector, which also syncs the groups, and the heartbeat connector. Pure.
 */
import { problem } from "../problems.ts"
import { MM2_SETTINGS } from "./settings.ts"
import type { FileFindings, Property } from "./types.ts"

export const COMPANION_KINDS = ["Checkpoint", "Heartbeat"] as const
type CompanionKind = (typeof COMPANION_KINDS)[number]
export type ConnectorKind = "Source" | CompanionKind

export interface MirrorConnector {
  readonly kind: ConnectorKind
  /** For messages: its name, or else its path in the file. */
  readonly name: string
  /** Its name on Connect, if the file has that. */
  readonly id: string | undefined
  readonly line: number | null
  /** False if the file shows it as paused or stopped. */
  readonly isRunning: boolean
  readonly config: ReadonlyArray<Property>
}

interface CompanionRole {
  /** Matches the settings that MirrorMaker reads from this connector. */
  readonly ownKeys: RegExp
  /** The flow's setting that does what this connector does by default. */
  readonly enabledKey: string
  /** For each setting that enables a task of this connector, what a flow does without it. */
  readonly losses: Readonly<Record<string, string>>
}

const ROLES: Readonly<Record<CompanionKind, CompanionRole>> = {
  Checkpoint: {
    ownKeys: /^(?:(?:refresh|sync|emit)\.)?(?:groups?|checkpoints)\b(?!\.id)/,
    enabledKey: "emit.checkpoints.enabled",
    losses: {
      "sync.group.offsets.enabled": "syncs no group offsets",
      "emit.checkpoints.enabled": "writes no checkpoints"
    }
  },
  Heartbeat: {
    ownKeys: /^(?:emit\.heartbeats|heartbeats\.topic)\./,
    enabledKey: "emit.heartbeats.enabled",
    losses: { "emit.heartbeats.enabled": "writes no heartbeats" }
  }
}

/** The settings that only tell Connect how to run a companion. */
const RUNTIME_KEYS = /^(?:name|connector\.class|tasks\.max|(?:key|value|header)\.converter)$/

/** Connect also accepts a class without its package, and then without "Connector". */
export const findConnectorKind = (className: string): ConnectorKind | undefined =>
  (["Source", ...COMPANION_KINDS] as const).find((kind) =>
    className === `Mirror${kind}` || `.${className}`.endsWith(`.Mirror${kind}Connector`)
  )

const findValue = ({ config }: MirrorConnector, key: string): string | undefined =>
  config.find((property) => property.key === key)?.value

/** Returns the properties with which a companion overrides the source connector's, and reports those that the flow loses. */
const importCompanion = (
  source: MirrorConnector,
  companion: MirrorConnector,
  { enabledKey, ownKeys }: CompanionRole,
  { ignored, warnings }: FileFindings
): ReadonlyArray<Property> => {
  const own = new Map<string, Property>([[enabledKey, { key: enabledKey, value: "true", line: companion.line }]])
  for (const property of companion.config) {
    const { key, value } = property
    const from = { ...property, key: `${key} of ${companion.name}` }
    if (ownKeys.test(key)) own.set(key, property)
    else if (!RUNTIME_KEYS.test(key) && findValue(source, key) !== value) {
      ignored.push({ kind: "unsupported", from, why: "the flow reads this key only from the source connector" })
    }
  }
  for (const property of source.config.filter(({ key }) => ownKeys.test(key) && MM2_SETTINGS.has(key))) {
    const from = { ...property, key: `${property.key} of ${source.name}` }
    const winner = own.get(property.key)
    const why = `MirrorMaker reads it only from ${companion.name}`
    if (winner === undefined) warnings.push(`the flow applies ${from.key}, but ${why}. Move it there, or remove it`)
    else if (winner.value !== property.value) ignored.push({ kind: "unknown", from, why })
  }
  return [...own.values()]
}

/** All connectors are stopped during a take-over, so only one that is stopped alone stays off. */
const isSwitchedOff = (source: MirrorConnector, companion: MirrorConnector): boolean =>
  source.isRunning && !companion.isRunning

const toProperty = ({ line, name }: MirrorConnector): Property => ({ key: name, value: "", line })

const rejectSeveral = (connectors: ReadonlyArray<MirrorConnector>, advice: string, findings: FileFindings): void => {
  const [, second] = connectors
  if (second === undefined) return
  const names = connectors.map(({ name }) => name).join(", ")
  const what = `has ${connectors.length} Mirror${second.kind}Connectors (${names}); ${advice}`
  findings.problems.push(problem("", what, { line: second.line }))
}

/** For connectors that are known to belong together. */
export const mergeConnectors = (
  source: MirrorConnector,
  companions: ReadonlyArray<MirrorConnector>,
  findings: FileFindings
): ReadonlyArray<Property> => {
  for (const companion of companions.filter((one) => isSwitchedOff(source, one))) {
    findings.ignored.push({ kind: "unneeded", from: toProperty(companion), why: "the connector is paused or stopped" })
  }
  const overrides = COMPANION_KINDS.flatMap((kind) => {
    const active = companions.filter((one) => one.kind === kind && !isSwitchedOff(source, one))
    rejectSeveral(active, "they are for the same clusters, so merge their settings into one", findings)
    return active.flatMap((one) => importCompanion(source, one, ROLES[kind], findings))
  })
  return [...new Map([...source.config, ...overrides].map((property) => [property.key, property])).values()]
}

/** The target's alias is optional, so its address may show instead that the target is the same. */
const isCompanionOf = (source: MirrorConnector, other: MirrorConnector): boolean => {
  const agree = (key: string): boolean => findValue(source, key) === findValue(other, key)
  return agree("source.cluster.alias") && (agree("target.cluster.alias") || agree("target.cluster.bootstrap.servers"))
}

const warnOfMissing = (source: MirrorConnector, kind: CompanionKind): ReadonlyArray<string> => {
  const unset = Object.entries(ROLES[kind].losses).filter(([key]) => findValue(source, key) === undefined)
  if (unset.length === 0) return []
  const losses = unset.map(([, loss]) => loss).join(" and ")
  const keys = unset.map(([key]) => key).join(" and ")
  return [
    `the flow ${losses}, because the file has no running Mirror${kind}Connector for it. ` +
    `If MirrorMaker runs one, pass all its connectors in one JSON or Strimzi file. Otherwise, set ${keys} to false in the source connector`
  ]
}

/** For connectors that Connect runs independently. The file may lack some, or have those of other flows. */
export const assembleFlow = (
  connectors: ReadonlyArray<MirrorConnector>,
  findings: FileFindings
): ReadonlyArray<Property> => {
  const sources = connectors.filter(({ kind }) => kind === "Source")
  const [source] = sources
  if (source === undefined) {
    const classes = new Set(connectors.map(({ kind }) => `Mirror${kind}Connector`))
    const what = `is ${[...classes].join(" or ")}, which mirrors no records`
    const allowed = "a MirrorSourceConnector, alone or in one JSON array with the other two connectors"
    findings.problems.push(problem("connector.class", what, { allowed, line: connectors[0]?.line ?? null }))
    return []
  }
  rejectSeveral(sources, "put each in its own file, with its checkpoint and heartbeat connectors", findings)
  const { companions = [], unrelated = [] } = Object.groupBy(
    connectors.filter(({ kind }) => kind !== "Source"),
    (one) => isCompanionOf(source, one) ? "companions" : "unrelated"
  )
  for (const { name } of unrelated) {
    findings.warnings.push(
      `${name} is not imported, because its cluster aliases differ from those of ${source.name}. Give it the same aliases, or remove it from the file`
    )
  }
  for (const kind of COMPANION_KINDS) {
    const isImported = companions.some((one) => one.kind === kind && !isSwitchedOff(source, one))
    if (!isImported) findings.warnings.push(...warnOfMissing(source, kind))
  }
  findings.connectorNames = [source, ...companions].flatMap(({ id }) => id ?? [])
  return mergeConnectors(source, companions, findings)
}
