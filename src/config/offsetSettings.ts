/** A flow's settings for the offset map, group offset sync, and the topics that MirrorMaker 2's clients read. */
import type { Decoded } from "./decode.ts"
import { flag, patterns, oneOf, seconds, replicationFactor } from "./setting.ts"

const REPLICAS =
  "The replication factor of this topic, if it has to be created. It is capped at the number of brokers. -1 uses the cluster's default."
const replicas = replicationFactor.default(3).about(REPLICAS)

const DEFAULT_GROUP_EXCLUDES = ["console-consumer-.*", "__.*", "onceover-.*"]

export const offsetSettings = {
  "offset.map.enabled": flag.default(true).about(
    "Whether to record the target offset of every source record in the target topic `__onceover_offsets_FLOW`, at a few bytes per transaction. Offset translation, group offset sync, checkpoints and offset syncs depend on it."
  ),
  groups: patterns.default([".*"]).about(
    "The groups whose offsets are synced to the target, as regular expressions that match the whole group id."
  ),
  "groups.exclude": patterns.optional(JSON.stringify(DEFAULT_GROUP_EXCLUDES)).about(
    "Groups that are not synced even if `groups` matches them. Setting this replaces the default list, in which `onceover-.*` covers the default group ids of other mirrors.\n\nThe groups of this file's flows are always excluded. onceover also recognizes the group of another onceover mirror with a custom `group.id`, if that mirror runs in consumer mode or has a ledger on the same target. List the group of any other mirror here."
  ),
  "refresh.groups.interval.seconds": seconds.default(5).about("How often the source is checked for new groups."),
  "sync.group.offsets.enabled": flag.default(true).about(
    "Whether to commit translated offsets on the target for the source's consumer groups and share groups. Offsets are translated record by record. A group with members on the target is never changed, and this sync never moves an offset backward."
  ),
  "sync.group.offsets.interval.seconds": seconds.default(5).about(
    "How often group offsets are compared. Only offsets that differ are committed."
  ),
  "emit.checkpoints.enabled": flag.default(false).about(
    "Whether to write translated offsets to `SOURCE.checkpoints.internal` on the target, in MirrorMaker 2's format. RemoteClusterUtils reads this topic."
  ),
  "emit.checkpoints.interval.seconds": seconds.default(60).about("How often changed checkpoints are written."),
  "checkpoints.topic.replication.factor": replicas,
  "emit.heartbeats.enabled": flag.default(false).about(
    "Whether to write heartbeats to the topic `heartbeats` on the target, in MirrorMaker 2's format. If another flow mirrors that topic onward, MirrorClient can count the hops between clusters."
  ),
  "emit.heartbeats.interval.seconds": seconds.default(1).about("How often a heartbeat is written."),
  "heartbeats.topic.replication.factor": replicas,
  "heartbeats.topic.location": oneOf("target", "source", "both").default("target").about(
    "The cluster that heartbeats are written to. With `source`, the flow needs a WRITE ACL on the source, and writes the heartbeats there that a flow in the opposite direction would write. If you also set `heartbeats.replication.enabled`, they arrive on the target in `SOURCE.heartbeats`. Clients of the target can then see that this flow works, and how many hops away the source is."
  ),
  "heartbeats.replication.enabled": flag.default(false).about(
    "Whether to mirror the source's heartbeat topics (`heartbeats`, `north.heartbeats`) regardless of `topics` and `topics.exclude`. If `false`, they are mirrored only if `topics` matches them. Their target names always have the source alias as a prefix, even under `replication.policy: identity`."
  ),
  "emit.offset-syncs.enabled": flag.default(false).about(
    "Whether to write pairs of source and target offsets to `mm2-offset-syncs.CLUSTER.internal`, in MirrorMaker 2's format. They are for external tools; onceover does not read them."
  ),
  "offset-syncs.topic.location": oneOf("source", "target").default("source").about(
    "The cluster that holds the offset-syncs topic. `source` needs a WRITE ACL there."
  ),
  "offset-syncs.topic.replication.factor": replicas,
  "replication.policy.internal.topic.separator.enabled": flag.default(true).about(
    "Whether the names of the checkpoints and offset-syncs topics use `replication.policy.separator`. If `false`, they use a dot."
  )
}

export interface OffsetSettings {
  readonly map: boolean
  /** Regular expressions; match them with `compilePatterns`. */
  readonly groups: ReadonlyArray<string>
  readonly groupsExclude: ReadonlyArray<string>
  /** False if `groupsExclude` is the default. */
  readonly isGroupsExcludeSet: boolean
  readonly refreshGroupsIntervalMs: number
  readonly syncGroups: boolean
  readonly syncGroupsIntervalMs: number
  readonly checkpoints: boolean
  readonly checkpointsIntervalMs: number
  /** -1 means the broker's default. Capped at the number of brokers, like the other two replica counts. */
  readonly checkpointsReplicas: number
  readonly heartbeats: boolean
  readonly heartbeatsIntervalMs: number
  readonly heartbeatsReplicas: number
  readonly heartbeatsAt: "target" | "source" | "both"
  readonly heartbeatsMirrored: boolean
  readonly offsetSyncs: boolean
  readonly offsetSyncsAt: "source" | "target"
  readonly offsetSyncsReplicas: number
  /** The separator in the names of the checkpoints and offset-syncs topics. */
  readonly internalSeparator: string
}

const MILLIS = 1_000

export const resolveOffsetSettings = (
  v: Decoded<typeof offsetSettings>,
  translate: (pattern: string) => string,
  separator: string
): OffsetSettings => ({
  map: v["offset.map.enabled"],
  groups: v.groups.map(translate),
  groupsExclude: (v["groups.exclude"] ?? DEFAULT_GROUP_EXCLUDES).map(translate),
  isGroupsExcludeSet: v["groups.exclude"] !== undefined,
  refreshGroupsIntervalMs: v["refresh.groups.interval.seconds"] * MILLIS,
  syncGroups: v["sync.group.offsets.enabled"],
  syncGroupsIntervalMs: v["sync.group.offsets.interval.seconds"] * MILLIS,
  checkpoints: v["emit.checkpoints.enabled"],
  checkpointsIntervalMs: v["emit.checkpoints.interval.seconds"] * MILLIS,
  checkpointsReplicas: v["checkpoints.topic.replication.factor"],
  heartbeats: v["emit.heartbeats.enabled"],
  heartbeatsIntervalMs: v["emit.heartbeats.interval.seconds"] * MILLIS,
  heartbeatsReplicas: v["heartbeats.topic.replication.factor"],
  heartbeatsAt: v["heartbeats.topic.location"],
  heartbeatsMirrored: v["heartbeats.replication.enabled"],
  offsetSyncs: v["emit.offset-syncs.enabled"],
  offsetSyncsAt: v["offset-syncs.topic.location"],
  offsetSyncsReplicas: v["offset-syncs.topic.replication.factor"],
  internalSeparator: v["replication.policy.internal.topic.separator.enabled"] ? separator : "."
})
