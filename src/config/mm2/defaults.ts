/**
 * Defaults that differ between MirrorMaker 2 (4.3) and onceover (../flowSettings.ts). Most are written out as entries, so
 * that the same file gives the same result. Where onceover's default is better it stays, and the header of the generated
 * file lists it (yaml.ts). replication.factor is one of those: 2 is too low on three brokers, and fails on one.
 */
import { flowSettings } from "../flowSettings.ts"
import type { Section } from "./draft.ts"
import type { Mm2File } from "./types.ts"

/** The comment of every such entry starts with this. */
export const MM2_DEFAULT = "MirrorMaker's default"

type Defaults = ReadonlyArray<readonly [key: keyof typeof flowSettings, value: string, comment: string]>

/** Equal offsets cannot continue after a gap. */
const UNLESS_EQUAL: Defaults = [
  [
    "on.source.gap",
    "continue",
    "If the source deleted records before they were mirrored, the flow continues after them. onceover reports the gap."
  ]
]

const SOURCE_CONNECTOR: Defaults = [
  ["emit.offset-syncs.enabled", "true", "For tools that read mm2-offset-syncs; onceover does not need it."],
  ["heartbeats.replication.enabled", "true", "Heartbeat topics are mirrored even if topics does not match them."],
  [
    "sync.group.offsets.enabled",
    "false",
    "true commits the exact translated offsets of groups that have no members on the target."
  ]
]

/** Dedicated mode also runs the checkpoint and heartbeat connectors. */
const OTHER_CONNECTORS: Defaults = [
  ["emit.checkpoints.enabled", "true", "For RemoteClusterUtils. The offsets are exact."],
  ["emit.heartbeats.enabled", "true", "For MirrorClient."]
]

const WITHOUT_SEPARATOR: Defaults = [
  ["heartbeats.replication.enabled", "false", "With an empty separator it does not recognise heartbeat topics."]
]

const FALLBACK = "exactly.once.fallback"

export const applyDefaults = (section: Section, style: Mm2File["style"]): void => {
  const defaults = [
    ...(section.is("replication.policy.separator", "") ? WITHOUT_SEPARATOR : []),
    ...(section.is("offsets", "equal") ? [] : UNLESS_EQUAL),
    ...SOURCE_CONNECTOR,
    ...(style === "dedicated" ? OTHER_CONNECTORS : [])
  ]
  // MirrorMaker's principal has no ACLs for onceover's own topics. Equal offsets allow no fallback.
  if (!section.has(FALLBACK) && !section.is("offsets", "equal") && !section.is("delivery.guarantee", "at-least-once")) {
    section.set(FALLBACK, "at-least-once", null, "Without the ACLs for exactly-once, the flow runs at-least-once.")
  }
  for (const [key, value, comment] of defaults) {
    if (!section.has(key)) section.set(key, value, null, `${MM2_DEFAULT}. ${comment}`)
  }
}

/**
 * Dedicated mode also emits heartbeats for a disabled reverse flow, on this flow's source. Mirrored as SOURCE.heartbeats,
 * they show that this flow works, so this flow emits them instead.
 */
export const emitReverseHeartbeats = (section: Section): void => {
  const [enabled, location] = ["emit.heartbeats.enabled", "heartbeats.topic.location"]
  if (section.has(location)) return
  const emitsOwn = section.is(enabled, "true")
  if (!emitsOwn) section.set(enabled, "true", null, "MirrorMaker emits them on the source, for the reverse flow.")
  section.set(
    location,
    emitsOwn ? "both" : "source",
    null,
    "Like MirrorMaker, which emits heartbeats for the disabled reverse flow too. `target` needs no WRITE ACL on the source."
  )
}

/** MirrorMaker's defaults that are not imported. An interval is irrelevant if all the features that use it are disabled. */
const NOT_IMPORTED: ReadonlyArray<
  readonly [key: keyof typeof flowSettings, value: string, ...usedBy: ReadonlyArray<string>]
> = [
  ["tasks.max", "1"],
  ["refresh.topics.interval.seconds", "600"],
  ["refresh.groups.interval.seconds", "600", "sync.group.offsets.enabled", "emit.checkpoints.enabled"],
  ["sync.topic.configs.interval.seconds", "600", "sync.topic.configs.enabled"],
  ["sync.topic.acls.interval.seconds", "600", "sync.topic.acls.enabled"],
  ["sync.group.offsets.interval.seconds", "60", "sync.group.offsets.enabled"]
]

/** Returns "KEY is 5 (MirrorMaker: 600)" for each differing default that one of the flows relies on. */
export const listDifferingDefaults = (flows: ReadonlyArray<Section>): ReadonlyArray<string> =>
  NOT_IMPORTED.flatMap(([key, theirs, ...usedBy]) => {
    const ours = flowSettings[key].info.fallback
    const applies = flows.some((flow) =>
      !flow.has(key) && (usedBy.length === 0 || usedBy.some((feature) => !flow.is(feature, "false")))
    )
    return ours !== theirs && applies ? [`${key} is ${ours} (MirrorMaker: ${theirs})`] : []
  })
