/**
 * The settings of a flow's control tasks: deleted and recreated source topics, topic config sync, ACL sync and loop
 * prevention.
 */
import type { DecodedSettings } from "./decode.ts"
import { type FieldsOf, type FlowSettings, resolveFields } from "./flowRole.ts"
import { translatePatternLists, translatePatterns } from "./pattern.ts"
import { entries, flag, mapping, patternLists, patterns, oneOf, seconds, toMap, toMillis } from "./setting.ts"

/** MirrorMaker 2's list without its timestamp limits, which a copy needs to accept what its source has accepted. */
const DEFAULT_SETTINGS_EXCLUDE = [
  "follower\\.replication\\.throttled\\.replicas",
  "leader\\.replication\\.throttled\\.replicas",
  "message\\.timestamp\\.type",
  "unclean\\.leader\\.election\\.enable",
  "min\\.insync\\.replicas"
]

export const controlSettings = {
  "on.topic.recreated": oneOf("restart", "pause", "new-topic").default("restart").about(
    "What the flow does when a source topic was deleted and recreated, even if that happened while onceover was stopped. onceover recognizes a recreated topic by its new topic id (Kafka 2.8 or later), and reports it with every value of this setting. It never applies the old topic's offsets to the new topic.\n\n- `restart`: mirror the new topic from its first offset, and append its records to the same target topic.\n- `pause`: do not mirror the new topic until you change this setting or delete the target topic.\n- `new-topic`: mirror the new topic into a separate target topic, such as `east.orders.2`."
  ).field("onTopicRecreated", { processes: "agree", reverse: "same" }),
  "sync.topic.deletes": flag.default(false).about(
    "Whether to delete a target topic when its source topic is deleted. The flow deletes only target topics that it has created itself. If `false`, the flow deletes no target topic.\n\nGrant the mirror DESCRIBE on the source's `__consumer_offsets`. That topic's id shows whether the source was rebuilt under its old cluster id, in which case the flow deletes nothing. Without the grant, the flow may keep copies that it should delete. If the flow has once kept a copy, it does not delete it later.\n\nAlso grant it READ on the target's `__onceover_control_*` topics, which show whether another flow writes to the same topic. Without that grant, the flow deletes nothing."
  ).field("syncTopicDeletes", { processes: "agree", reverse: () => false }),
  "sync.topic.configs.enabled": flag.default(true).about(
    "Whether to keep the configs of target topics in sync with the source. If a topic is mirrored in both directions, the flow syncs its configs only if this flow created the target topic. Even with `false`, a topic that the flow creates starts with the source topic's configs."
  ).field("syncSettings", { processes: "agree", reverse: "same" }),
  "sync.topic.configs.interval.seconds": seconds.default(60).about(
    "How often the flow compares the configs of each source topic and its target topic. It alters only the configs that differ."
  ).field("syncSettingsIntervalMs", { convert: toMillis, processes: "may-differ", reverse: "same" }),
  "config.properties.exclude": patterns.default(DEFAULT_SETTINGS_EXCLUDE).about(
    "Topic configs that are not copied, as regular expressions that match the whole name. Your list replaces the default list. The default list is MirrorMaker 2's without the timestamp limits, which the flow only ever raises."
  ).field("settingsExclude", { convert: translatePatterns, processes: "agree", reverse: "same" }),
  "use.defaults.from": oneOf("target", "source").default("target").about(
    "Which value a target topic gets for a config that its source topic does not override.\n\n- `target`: the target cluster's default. If the target topic overrides the config, the flow removes that override. The flow makes an exception for retention, `max.message.bytes` and the timestamp limits, which it never leaves below the source's effective values.\n- `source`: the value that is effective on the source topic, which is the source cluster's default."
  ).field("useDefaultsFrom", { processes: "agree", reverse: "same" }),
  "topic.settings.pinned": patternLists("target topic patterns mapped to lists of config names or patterns").default({})
    .about(
      "Configs of target topics that the flow never changes when it syncs topic configs, for example `\"east\\\\.orders\": [\"retention\\\\.ms\"]`. Each key is a regular expression for whole target topic names, and each value lists regular expressions for whole config names."
    ).field("settingsPinned", { convert: translatePatternLists, processes: "agree", reverse: "same" }),
  "sync.topic.acls.enabled": flag.default(true).about(
    "Whether to copy ACLs to the target. Nothing is copied if either cluster has no authorizer. With the default `sync.acls: topics`, these rules apply:\n\n- As in MirrorMaker 2, the flow copies the ACLs on a mirrored topic's literal name, but omits ALLOW WRITE, and turns ALLOW ALL into ALLOW READ.\n- An ACL on the topic `*` is copied to each mirrored topic by name, never as `*`.\n- A DENY on a topic prefix is copied to each matching topic on which a copied ALLOW would otherwise grant the denied access.\n- If a copied DENY would lock onceover itself out of the target, the flow narrows or omits that DENY, and reports it."
  ).composed({ processes: ({ syncAcls }) => syncAcls, reverse: ({ aclScope }) => ({ syncAcls: aclScope === "all" }) }),
  "sync.acls": oneOf("topics", "all").default("topics").about(
    "Which [ACLs](mirrored.md#acls) are copied.\n\n- `topics`: the literal ACLs of mirrored topics, without WRITE.\n- `all`: everything that applications need after a failover: the ACLs of mirrored topics, groups and transactional ids, including WRITE and prefixes, and IDEMPOTENT_WRITE, but no other ACL on the cluster. An ACL on `*` is copied only to the names that exist. After `reverse`, these ACLs are copied in the opposite direction. If an ACL is deleted on the primary, its copy is deleted on the standby. `all` needs the same topic names on both clusters."
  ).composed({ processes: ({ aclScope }) => aclScope, reverse: "same" }),
  "acls.principal.mapping": mapping(
    "source principals mapped to target principals, such as \"User:alice\": \"User:CN=alice\"",
    /^[^\s:]+:(?!\*$).+$/
  ).default({}).about(
    "Renames principals in the copied ACLs. Use it if applications log in to the target under other principals than to the source. No two source principals may be mapped to the same target principal. If the mapping would merge a principal with an unmapped one, the unmapped one's ACLs are not copied."
  ).field("principalMapping", { convert: toMap, processes: "agree", reverse: "same" }),
  "standby.read.only": flag.default(false).about(
    "Whether to keep applications from writing to the standby's mirrored topics. onceover creates a [write block](mirrored.md#a-read-only-standby), which is a DENY WRITE ACL, for each principal that could otherwise write to such a topic. A planned `promote` moves the write blocks to the old primary. A blocked producer gets TOPIC_AUTHORIZATION_FAILED, or CLUSTER_AUTHORIZATION_FAILED if it is idempotent and may write no topic at all. Kafka's clients retry neither, so a producer that ignores errors loses its records."
  ).field("isStandbyReadOnly", { processes: "agree", reverse: "same" }),
  "sync.topic.acls.interval.seconds": seconds.default(60).about(
    "How often the flow compares the ACLs of both clusters and copies the changes to the target."
  ).field("syncAclsIntervalMs", { convert: toMillis, processes: "may-differ", reverse: "same" }),
  "sync.topic.acls.strict": flag.default(true).about(
    "Whether to delete the copy of an ACL on the target once its original has been deleted on the source. The flow deletes only ACLs that it has copied itself. With `sync.acls: all`, it deletes such copies whatever this setting says."
  ).field("aclsStrict", { processes: "agree", reverse: "same" }),
  "sync.topic.acls.dry.run": flag.default(false).about(
    "If `true`, the flow changes no ACL and creates no write block. It only reports those changes in the log and in /status."
  ).field("aclsDryRun", { processes: "agree", reverse: "same" }),
  "failover.enabled": flag.optional("inferred").about(
    "Whether applications may move to the target. It is inferred as `true` if the flow syncs group offsets or ACLs, emits checkpoints, keeps topic names, or has `standby.read.only`, unless `partitioning` places its records by key. If it is `false`, no screen or alert speaks of a failover.\n\nWrite `false` for a flow that only collects or distributes records. `sync.group.offsets.enabled` and `sync.topic.acls.enabled` then default to `false`, the outage of [a site](cli.md#many-flows) is an ordinary state, and `promote` refuses the flow.\n\nSuch flows share their listings of a cluster, so each may take twice `refresh.topics.interval.seconds` to find a new topic or partition. While one has nothing to mirror, it checks its clusters six times less often. Records are not delayed, but the flow may then take six of those intervals to find a topic. With a single process, it may also take about 30 seconds to notice a dropped connection. While the process starts other flows, such a flow delays syncing configs, ACLs and deletions by up to a minute."
  ).field("writtenFailoverEnabled", { processes: "may-differ", reverse: "same" }),
  "failover.strict": flag.default(true).about(
    "Whether a [finding](findings.md) of the severity risk stops `promote` and `reverse`. A finding of the severity problem always stops them. A risk means that an application may skip records, will read records again or will be locked out, or that onceover could not perform a check. You can override most risks with `--allow CODE`, and each finding's section says whether you can. If `false`, the commands print the risks and go on. `promote --force` never stops for a risk."
  ).field("isFailoverStrict", { processes: "may-differ", reverse: "same" }),
  "failover.accept": entries("entries of the form CODE:NAME, as a list or separated by commas").default([]).about(
    "The [findings that you have decided to live with](cli.md#accept-a-finding), such as `group-ahead:reports`. NAME is the finding's topic on the source, its group or its principal. The finding stays visible as accepted, and stops neither readiness nor `promote`. A finding about missing records cannot be accepted this way."
  ).field("acceptedFindings", { processes: "may-differ", reverse: "same" }),
  "failover.debezium.enabled": flag.default(false).about(
    "Whether a failover appends a record without a value to each of Debezium's schema history topics on the new primary. Debezium cannot recover a history that ends with a transaction marker, as a copy does, and it skips the empty record. onceover recognizes a history by its first record, and changes no other topic. `init --for migration` and `init --for recovery` enable it."
  ).field("preparesDebezium", { processes: "may-differ", reverse: "same" }),
  "provenance.header.enabled": flag.default(true).about(
    "Whether to add a header that prevents loops, for topics whose names do not show where their records came from. Each record gets the header `onceover-provenance` with the ids of the clusters that it has passed through, and no flow sends the record to one of those clusters again. The header keeps records from circulating in rings and active/active pairs. The flow adds it to the records of these topics:\n\n- all topics under `replication.policy: identity`;\n- topics that `topic.mapping` maps to their own name;\n- topics whose records other flows in this file would bring back under another name.\n\nTo add the header, the flow has to decode and re-encode each batch of these topics, which takes more CPU time than passing batches through. Disable the header only if no other flow mirrors the records back. `reverse` does not need the header, so `init --for migration` and `init --for recovery` disable it."
  ).field("provenance", {
    processes: "agree",
    // The cuts prevent loops. The provenance header cannot: an application may copy it to its own records.
    reverse: () => false
  })
} satisfies FlowSettings<AclSettings>

export interface AclSettings {
  readonly syncAcls: boolean
  readonly aclScope: "topics" | "all"
}

/** The resolved settings of the control tasks. */
export interface ControlSettings extends AclSettings, FieldsOf<typeof controlSettings> {}

export const resolveControlSettings = (v: DecodedSettings<typeof controlSettings>): ControlSettings => ({
  ...resolveFields(controlSettings, v),
  syncAcls: v["sync.topic.acls.enabled"],
  aclScope: v["sync.acls"]
})
