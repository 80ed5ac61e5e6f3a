/**
 * The settings of a flow's control tasks: deleted and recreated source topics, topic config sync, ACL sync and loop
 * prevention.
 */
import type { Decoded } from "./decode.ts"
import { flag, mapping, patternLists, patterns, oneOf, seconds } from "./setting.ts"

/**
 * MirrorMaker 2's list, plus two names. Its two "log." entries are broker configs, so MirrorMaker still copies the
 * matching topic configs. This list excludes those too.
 */
const DEFAULT_SETTINGS_EXCLUDE = [
  "follower\\.replication\\.throttled\\.replicas",
  "leader\\.replication\\.throttled\\.replicas",
  "message\\.timestamp\\.difference\\.max\\.ms",
  "log\\.message\\.timestamp\\.before\\.max\\.ms",
  "log\\.message\\.timestamp\\.after\\.max\\.ms",
  "message\\.timestamp\\.before\\.max\\.ms",
  "message\\.timestamp\\.after\\.max\\.ms",
  "message\\.timestamp\\.type",
  "unclean\\.leader\\.election\\.enable",
  "min\\.insync\\.replicas"
]

export const controlSettings = {
  "on.topic.recreated": oneOf("restart", "pause", "new-topic").default("restart").about(
    "What to do when a source topic was deleted and recreated, even while onceover was stopped. This is detected by topic id (Kafka 2.8 or later) and always reported. The old topic's offsets are never applied to the new one.\n\n- `restart`: mirror the new topic from its first offset, appending to the same target topic.\n- `pause`: do not mirror it until this setting is changed or the target topic is deleted.\n- `new-topic`: mirror it into a separate target topic (`east.orders.2`)."
  ),
  "sync.topic.deletes": flag.default(false).about(
    "Whether to delete a target topic when its source topic is deleted. Only topics that this flow created are deleted. If `false`, nothing is ever deleted on the target."
  ),
  "sync.topic.configs.enabled": flag.default(true).about(
    "Whether to keep the configs of target topics in sync with the source. For topics mirrored in both directions, only target topics that this flow created are synced. A topic that the flow creates always starts with the source's configs."
  ),
  "sync.topic.configs.interval.seconds": seconds.default(60).about(
    "How often topic configs are compared. Only configs that differ are altered."
  ),
  "config.properties.exclude": patterns.default(DEFAULT_SETTINGS_EXCLUDE).about(
    "Topic configs that are not copied, as regular expressions that match the whole name. Setting this replaces the default list, which is MirrorMaker 2's plus the two timestamp limits that it misses."
  ),
  "use.defaults.from": oneOf("target", "source").default("target").about(
    "Which default applies to a config that the source topic does not override.\n\n- `target`: the target cluster's default. An override on the target topic is removed. Retention and `max.message.bytes` are never left below the source's effective values.\n- `source`: the value that is effective on the source."
  ),
  "topic.settings.pinned": patternLists("target topic patterns mapped to lists of config names or patterns").default({})
    .about(
      "Configs of target topics that the sync never changes, for example `\"east\\\\.orders\": [\"retention\\\\.ms\"]`. Keys and values are regular expressions that match the whole name."
    ),
  "sync.topic.acls.enabled": flag.default(true).about(
    "Whether to copy topic ACLs to the target. Nothing is copied if either cluster has no authorizer.\n\n- As in MirrorMaker 2, only literal topic ACLs are copied, ALLOW WRITE is omitted, and ALLOW ALL becomes ALLOW READ.\n- An ACL on `*` is copied to each mirrored topic, never as `*`.\n- A DENY on a prefix is copied to each topic where it limits a copied ALLOW.\n- A DENY that would lock out onceover itself is narrowed or omitted, and reported."
  ),
  "sync.acls": oneOf("topics", "all").default("topics").about(
    "Which [ACLs](acls.md) are copied.\n\n- `topics`: the literal ACLs of mirrored topics, without WRITE.\n- `all`: everything that applications need after a failover: the ACLs of mirrored topics, groups and transactional ids, including WRITE and prefixes, and IDEMPOTENT_WRITE. After `reverse`, they are copied in the opposite direction. If an ACL is deleted on the primary, its copy is deleted on the standby. This value needs the same topic names on both clusters."
  ),
  "acls.principal.mapping": mapping(
    "source principals mapped to target principals, such as \"User:alice\": \"User:CN=alice\"",
    /^[^\s:]+:(?!\*$).+$/
  ).default({}).about(
    "Renames principals in the copied ACLs, for a target with another kind of login. No two principals may get the same name."
  ),
  "standby.read.only": flag.default(false).about(
    "Whether to keep applications from writing to the standby's mirrored topics, with a [DENY WRITE](acls.md#a-read-only-standby) for each principal that could. A planned `promote` moves these write blocks to the old primary. A blocked producer gets TOPIC_AUTHORIZATION_FAILED, which is not retried, so a producer that ignores errors drops its records."
  ),
  "sync.topic.acls.interval.seconds": seconds.default(60).about("How often ACLs are compared."),
  "sync.topic.acls.strict": flag.default(false).about(
    "Whether to delete ACLs that this flow copied and that have since been removed on the source. Other ACLs on the target are kept. `sync.acls: all` always does this."
  ),
  "sync.topic.acls.dry.run": flag.default(false).about(
    "If `true`, ACL changes, including write blocks, are reported in the log and /status but not applied."
  ),
  "failover.strict": flag.default(false).about(
    "Whether a risk stops `promote` and `reverse`, as a problem does. A risk is a finding that an application may skip records, will read records again or will be locked out, or that a check was not possible. If `false`, risks are printed as warnings. `--allow` accepts a risk by its code, and `--force` never stops for one."
  ),
  "provenance.header.enabled": flag.default(true).about(
    "Whether to prevent loops with a header where topic names cannot. Each record gets an `onceover-provenance` header with the ids of the clusters it has passed through, and is never sent to one of them again. This stops records from circulating in rings and active/active pairs. It applies to:\n\n- all topics under `replication.policy: identity`;\n- topics that `topic.mapping` maps to their own name;\n- topics whose records other flows in this file would bring back under another name.\n\nBatches of these topics are decoded and re-encoded instead of passed through. Disable the header only if no other flow mirrors the records back. `reverse` does not need it, so `init --for migration` and `init --for recovery` disable it."
  )
}

/** The resolved settings of the control tasks. */
export interface ControlSettings {
  readonly onTopicRecreated: "restart" | "pause" | "new-topic"
  readonly syncTopicDeletes: boolean
  readonly syncSettings: boolean
  readonly syncSettingsIntervalMs: number
  /** Regular expressions; match them with `compilePatterns`. */
  readonly settingsExclude: ReadonlyArray<string>
  readonly useDefaultsFrom: "target" | "source"
  /** Maps target topic patterns to config name patterns. */
  readonly settingsPinned: ReadonlyMap<string, ReadonlyArray<string>>
  readonly syncAcls: boolean
  readonly syncAclsIntervalMs: number
  readonly aclScope: "topics" | "all"
  /** Maps the source's principals to the target's. */
  readonly principalMapping: ReadonlyMap<string, string>
  readonly isStandbyReadOnly: boolean
  readonly aclsStrict: boolean
  readonly aclsDryRun: boolean
  readonly isFailoverStrict: boolean
  readonly provenance: boolean
}

const MILLIS = 1_000

export const resolveControlSettings = (
  v: Decoded<typeof controlSettings>,
  translate: (pattern: string) => string
): ControlSettings => ({
  onTopicRecreated: v["on.topic.recreated"],
  syncTopicDeletes: v["sync.topic.deletes"],
  syncSettings: v["sync.topic.configs.enabled"],
  syncSettingsIntervalMs: v["sync.topic.configs.interval.seconds"] * MILLIS,
  settingsExclude: v["config.properties.exclude"].map(translate),
  useDefaultsFrom: v["use.defaults.from"],
  settingsPinned: new Map(
    Object.entries(v["topic.settings.pinned"]).map(([topic, names]) => [translate(topic), names.map(translate)])
  ),
  syncAcls: v["sync.topic.acls.enabled"],
  syncAclsIntervalMs: v["sync.topic.acls.interval.seconds"] * MILLIS,
  aclScope: v["sync.acls"],
  principalMapping: new Map(Object.entries(v["acls.principal.mapping"])),
  isStandbyReadOnly: v["standby.read.only"],
  aclsStrict: v["sync.topic.acls.strict"],
  aclsDryRun: v["sync.topic.acls.dry.run"],
  isFailoverStrict: v["failover.strict"],
  provenance: v["provenance.header.enabled"]
})
