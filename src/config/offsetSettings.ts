/** A flow's settings for the offset map, group offset sync, and the topics that MirrorMaker 2's clients read. */
import type { DecodedSettings } from "./decode.ts"
import { type FieldsOf, type FlowSettings, resolveFields } from "./flowRole.ts"
import { translatePatterns } from "./pattern.ts"
import { flag, patterns, oneOf, seconds, replicationFactor, toMillis } from "./setting.ts"

const REPLICAS =
  "The replication factor of the topic that this setting is named after, if the flow has to create that topic. If the cluster has fewer brokers, the flow uses the number of brokers. -1 uses the cluster's `default.replication.factor` if that is above 3."
const replicas = replicationFactor.default(3).about(REPLICAS)

const DEFAULT_GROUP_EXCLUDES = ["console-consumer-.*", "__.*", "onceover-.*"]

export const offsetSettings = {
  "offset.map.enabled": flag.default(true).about(
    "Whether to keep the offset map, which records the target offset of every source record. The map is the topic `__onceover_offsets_FLOW` on the target, and grows by a few bytes per transaction. Without the map, onceover cannot translate offsets, sync group offsets, or write checkpoints and offset syncs, and a flow that was killed can miss [a restore of the source](guarantees.md#a-restored-source). [Share mode without the ledger](guarantees.md#share-mode-without-the-ledger) does not run without the map, which shows what the group has archived."
  ).field("map", { processes: "agree", reverse: "same" }),
  groups: patterns.default([".*"]).about(
    "The groups whose offsets are synced to the target, as regular expressions that match the whole group id."
  ).field("groups", { convert: translatePatterns, processes: "agree", reverse: "same" }),
  "groups.exclude": patterns.optional(JSON.stringify(DEFAULT_GROUP_EXCLUDES)).about(
    "Groups that are not synced even if `groups` matches them. Your list replaces the default list. In the default list, `onceover-.*` matches the default group ids of other onceover flows.\n\nThe groups through which this file's flows read the source are always excluded. So is the group of a flow in another file, even with a custom `group.id`, if that flow runs in consumer mode or has a ledger on the same target. If any other mirror reads the source, list its group in this setting."
  ).composed({ processes: ({ groupsExclude }) => groupsExclude, reverse: "same" }),
  "refresh.groups.interval.seconds": seconds.default(5).about("How often the flow checks the source for new groups.")
    .field("refreshGroupsIntervalMs", { convert: toMillis, processes: "may-differ", reverse: "same" }),
  "sync.group.offsets.enabled": flag.default(true).about(
    "Whether to commit translated offsets on the target for the source's consumer groups and share groups. A translated offset points to the copy of the record that the group would read next. The sync does not change a group that has members on the target or offsets of its own there. It moves an offset backward only after a reset on the source."
  ).field("syncGroups", { processes: "agree", reverse: "same" }),
  "sync.group.offsets.interval.seconds": seconds.default(5).about(
    "How often the flow compares each group's translated offsets with the group's offsets on the target. It commits only the offsets that differ."
  ).field("syncGroupsIntervalMs", { convert: toMillis, processes: "may-differ", reverse: "same" }),
  "emit.checkpoints.enabled": flag.default(false).about(
    "Whether to write translated offsets to `SOURCE.checkpoints.internal` on the target, in MirrorMaker 2's format. Applications that use MirrorMaker's `RemoteClusterUtils` read this topic."
  ).field("checkpoints", { processes: "agree", reverse: () => false }),
  "emit.checkpoints.interval.seconds": seconds.default(60).about(
    "How often the flow writes a checkpoint for each group offset that has changed."
  ).field("checkpointsIntervalMs", { convert: toMillis, processes: "may-differ", reverse: "same" }),
  "checkpoints.topic.replication.factor": replicas.field("checkpointsReplicas", {
    processes: "may-differ",
    reverse: "same"
  }),
  "emit.heartbeats.enabled": flag.default(false).about(
    "Whether to write heartbeats to the topic `heartbeats` on the target, in MirrorMaker 2's format. If another flow mirrors that topic on to a further cluster, MirrorMaker's `MirrorClient` can use the heartbeats to count the hops between the clusters."
  ).field("heartbeats", { processes: "agree", reverse: () => false }),
  "emit.heartbeats.interval.seconds": seconds.default(1).about("How often the flow writes a heartbeat.").field(
    "heartbeatsIntervalMs",
    { convert: toMillis, processes: "may-differ", reverse: "same" }
  ),
  "heartbeats.topic.replication.factor": replicas.field("heartbeatsReplicas", {
    processes: "may-differ",
    reverse: "same"
  }),
  "heartbeats.topic.location": oneOf("target", "source", "both").default("target").about(
    "The cluster to which the flow writes its heartbeats. With `source` or `both`, the flow needs WRITE on the source's topic `heartbeats`. It writes the same heartbeats there that a flow in the opposite direction would write. If you also set `heartbeats.replication.enabled`, the flow mirrors those heartbeats to the topic `SOURCE.heartbeats` on the target. Clients of the target can then see that this flow works, and how many hops away the source is."
  ).field("heartbeatsAt", { processes: "agree", reverse: "same" }),
  "heartbeats.replication.enabled": flag.default(false).about(
    "Whether to mirror the source's heartbeat topics (`heartbeats`, `north.heartbeats`) regardless of `topics` and `topics.exclude`. If `false`, the flow mirrors a heartbeat topic only if `topics` matches it. On the target, a mirrored heartbeat topic always has the source alias as a prefix, even under `replication.policy: identity`."
  ).field("heartbeatsMirrored", { processes: "agree", reverse: () => false }),
  "emit.offset-syncs.enabled": flag.default(false).about(
    "Whether to write pairs of source and target offsets to `mm2-offset-syncs.CLUSTER.internal`, in MirrorMaker 2's format. `CLUSTER` is the alias of the flow's other cluster, the one that does not hold this topic. The offset syncs are for external tools, and onceover does not read them."
  ).field("offsetSyncs", { processes: "agree", reverse: () => false }),
  "offset-syncs.topic.location": oneOf("source", "target").default("source").about(
    "The cluster that holds the offset-syncs topic. With `source`, the flow needs WRITE on that topic on the source."
  ).field("offsetSyncsAt", { processes: "agree", reverse: "same" }),
  "offset-syncs.topic.replication.factor": replicas.field("offsetSyncsReplicas", {
    processes: "may-differ",
    reverse: "same"
  }),
  "replication.policy.internal.topic.separator.enabled": flag.default(true).about(
    "Whether the names of the checkpoints and offset-syncs topics use `replication.policy.separator`. If `false`, the parts of those names are separated by dots."
  ).composed({ processes: ({ internalSeparator }) => internalSeparator !== ".", reverse: "same" })
} satisfies FlowSettings<ComposedOffsetSettings>

export interface ComposedOffsetSettings {
  /** Regular expressions; match them with `compilePatterns`. */
  readonly groupsExclude: ReadonlyArray<string>
  /** False if `groupsExclude` is the default. */
  readonly isGroupsExcludeSet: boolean
  /** The separator in the names of the checkpoints and offset-syncs topics. */
  readonly internalSeparator: string
}

export interface OffsetSettings extends ComposedOffsetSettings, FieldsOf<typeof offsetSettings> {}

export const resolveOffsetSettings = (
  v: DecodedSettings<typeof offsetSettings>,
  separator: string
): OffsetSettings => ({
  ...resolveFields(offsetSettings, v),
  groupsExclude: translatePatterns(v["groups.exclude"] ?? DEFAULT_GROUP_EXCLUDES),
  isGroupsExcludeSet: v["groups.exclude"] !== undefined,
  internalSeparator: v["replication.policy.internal.topic.separator.enabled"] ? separator : "."
})
