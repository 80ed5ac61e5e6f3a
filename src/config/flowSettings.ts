/**
 * The flow settings with fixed names: allowed values, defaults, roles (flowRole.ts) and the descriptions for
 * docs/reference/configuration.md. Settings that exist in MirrorMaker 2 or Kafka Connect keep their names.
 */
import { controlSettings } from "./controlSettings.ts"
import type { FlowSettings } from "./flowRole.ts"
import { offsetSettings } from "./offsetSettings.ts"
import { translatePattern, translatePatterns } from "./pattern.ts"
import { type SchemaPart, schemaSettings } from "./schemaSettings.ts"
import {
  flag,
  mapping,
  patterns,
  offsetReset,
  startPositions,
  text,
  integer,
  oneOf,
  words,
  seconds,
  replicationFactor,
  toMap,
  toMillis
} from "./setting.ts"

/** MirrorMaker 2's own default. */
export const DEFAULT_EXCLUDES = ["mm2.*\\.internal", ".*\\.replica", "__.*"]

/** As in Kafka's Topic.validate: 1 to 249 legal characters, and not "." or "..". */
export const TOPIC_NAME = /^(?!\.{1,2}$)[a-zA-Z0-9._-]{1,249}$/
export const TOPIC_ALLOWED = "a topic name (1 to 249 letters, digits, dots, underscores and hyphens)"
const NAME = /\S/
export const REVERSE_SUFFIX = ".reverse"
const MAX_INT = 2_147_483_647

const clusterAlias = (end: "source" | "target", about: string) =>
  text("letters, digits, dots, underscores or hyphens; may be empty", /^[a-zA-Z0-9._-]{0,100}$/).optional(
    `the value of ${end}`
  ).about(about)

const toTopicStarts = (
  starts: Readonly<Record<string, string>>
): ReadonlyArray<readonly [pattern: string, start: string]> =>
  Object.entries(starts).map(([pattern, start]) => [translatePattern(pattern), start])

export const naming = {
  name: text("text that is not blank", NAME).optional("SOURCE->TARGET").about(
    "The flow's name in logs, metrics and /status. It must be unique in the file. The flow's stored state belongs to its name, so a renamed flow does not know what it has mirrored."
  ).composed({ processes: "may-differ", reverse: ({ name }) => ({ name: name + REVERSE_SUFFIX }) }),
  enabled: flag.default(true).about("Whether the flow runs. The settings of a disabled flow are still validated.")
    .field("enabled", { processes: "may-differ", reverse: "same" }),
  source: text("an alias defined under clusters", NAME).required().about("The alias of the cluster to read from.")
    .composed({ processes: (flow) => flow.source, reverse: (flow) => ({ source: flow.target }) }),
  target: text("an alias defined under clusters", NAME).required().about(
    "The alias of the cluster to write to. It must differ from `source`."
  ).composed({ processes: (flow) => flow.target, reverse: (flow) => ({ target: flow.source }) })
} satisfies FlowSettings<ComposedFlow>

export const topicSettings = {
  topics: patterns.default([".*"]).about(
    "The topics to mirror, as regular expressions that match the whole name. Give a list or a comma-separated string."
  ).field("topics", { convert: translatePatterns, processes: "agree", reverse: "same" }),
  "topics.exclude": patterns.default(DEFAULT_EXCLUDES).about(
    "Topics that are not mirrored even if `topics` matches them. Your list replaces the default list."
  ).field("topicsExclude", { convert: translatePatterns, processes: "agree", reverse: "same" }),
  "topic.mapping": mapping("source topic names mapped to distinct target topic names", TOPIC_NAME).default({}).about(
    "Explicit target names for individual source topics. `replication.policy` does not apply to these topics. If an application's topic is named like an internal topic (`__jobs`), or is [taken for a heartbeat topic](findings.md#taken-for-heartbeats), map it to itself. onceover then treats it like any other topic that `topics` and `topics.exclude` select."
  ).field("topicMapping", {
    convert: toMap,
    processes: "agree",
    // These select an application's topics that are named like internal ones.
    reverse: (names) => new Map([...names].filter(([source, target]) => source === target))
  }),
  "refresh.topics.interval.seconds": seconds.default(5).about(
    "How often the flow checks the source for new topics and partitions. It mirrors a new topic or partition from its first offset, unless `topic.start` gives a new topic another start position."
  ).field("refreshTopicsIntervalMs", { convert: toMillis, processes: "may-differ", reverse: "same" }),
  "replication.policy": oneOf("default", "identity").default("default").about(
    "How target topics are named. `default` puts the source's alias before the topic's name, so `orders` becomes `east.orders`. `identity` keeps the topic's name."
  ).composed({ processes: (flow) => flow.replicationPolicy, reverse: "same" }),
  "replication.policy.separator": text(
    "letters, digits, dots, underscores or hyphens; may be empty",
    /^[a-zA-Z0-9._-]{0,50}$/
  ).default(".").about(
    "The text between the source's alias and the topic's name under `replication.policy: default`, such as the dot in `east.orders`."
  ).field("replicationPolicySeparator", { processes: "agree", reverse: "same" }),
  "source.cluster.alias": clusterAlias(
    "source",
    "The name of the source that the flow uses as the prefix of target topics, and in MirrorMaker 2's checkpoints, heartbeats and stored offsets. If this setting and `replication.policy.separator` are both empty, topics keep their names, as under `replication.policy: identity`."
  ).composed({ processes: (flow) => flow.sourceAlias, reverse: (flow) => ({ sourceAlias: flow.targetAlias }) }),
  "target.cluster.alias": clusterAlias(
    "target",
    "The name of the target that the flow uses in MirrorMaker 2's heartbeats and offset-syncs topic. If a source topic has this name as its prefix and the target has the original topic, the flow treats the source topic as a [copy](loops.md#prefixed-topic-names), and does not mirror it back."
  ).composed({ processes: (flow) => flow.targetAlias, reverse: (flow) => ({ targetAlias: flow.sourceAlias }) }),
  "replication.factor": replicationFactor.default(-1).about(
    "The replication factor of topics created on the target. -1 uses the target's `default.replication.factor`, but at least 3, or the number of brokers if there are fewer. A topic that exists keeps its replicas."
  ).field("replicationFactor", { processes: "agree", reverse: () => -1 }),
  partitioning: oneOf("source", "key", "key-crc32").optional("source").about(
    "Which partition of its target topic a record goes to. See [placing by key](transforms.md#place-records-by-key).\n\n- `source`: the one with its source partition's number. The flow adds the partitions that the target topic lacks.\n- `key`: the one that Java's producer chooses for the record's key after the transforms. The target topic may have any number of partitions, and the flow never adds one.\n- `key-crc32`: the same for librdkafka's default partitioner.\n\nWith `key` and `key-crc32`, offsets cannot be translated, so `promote` refuses the flow, and by default it syncs neither group offsets nor ACLs. The outage of [a site](cli.md#many-flows) is ordinary only if the file also has `failover.enabled: false`.\n\nA transform may change a key only if the file sets `partitioning`."
  ).field("partitioning", { processes: (partitioning = "source") => partitioning, reverse: "same" })
} satisfies FlowSettings<ComposedFlow>

export const readSettings = {
  "group.protocol": oneOf("share", "consumer").optional("consumer.group.protocol, or else share").about(
    "How the flow reads the source.\n\n- `share`: through a share group (KIP-932). Any number of the group's members can read one partition. The setting `ordering` decides whether the partition's order is kept.\n- `consumer`: through a consumer group. One member reads each partition, in order."
  ).composed({
    processes: (flow) => flow.groupProtocol.value,
    // Every broker has consumer groups, and a consumer does not fetch the copies that the ledger lists as done.
    reverse: () => ({ groupProtocol: { value: "consumer", origin: "the reverse flow" } })
  }),
  "group.membership": oneOf("auto", "classic", "consumer").default("auto").about(
    "The rebalance protocol of the flow's consumer group. This setting has no effect in share mode.\n\n- `classic`: Kafka's original protocol, which every broker supports.\n- `consumer`: the protocol of KIP-848, which rebalances without pausing the whole group. It needs Kafka 4.0 or later.\n- `auto`: the protocol that the group's members use. An empty group gets `consumer` if the source supports it, and otherwise `classic`. `auto` also chooses `classic` if the flow sets `session.timeout.ms`, `heartbeat.interval.ms` or `partition.assignment.strategy`, because only the classic protocol uses those settings."
  ).field("groupMembership", { processes: "may-differ", reverse: "same" }),
  "group.id": text("text that is not blank, 1 to 249 characters", /^(?=[\s\S]*\S)[\s\S]{1,249}$/).optional(
    "onceover-SOURCE-to-TARGET"
  ).about(
    "The share group or consumer group that stores the flow's progress on the source. If you change the id, the new group starts at `auto.offset.reset`, but a flow with a ledger still skips the records that it has already mirrored. Flows that read the same cluster need different groups."
  ).composed({ processes: (flow) => flow.groupId, reverse: (flow) => ({ groupId: flow.groupId + REVERSE_SUFFIX }) }),
  "auto.offset.reset": offsetReset.default("earliest").about(
    "Where a new flow starts to read. The flow does not mirror the records before that position. It stores the position, so a later change needs both a new `name` and a new `group.id`.\n\n- `earliest`: at each partition's first record.\n- `latest`: at each partition's end.\n- `by_duration:P1D`: at the first record that is no older than the given ISO 8601 duration, here one day.\n- `2026-01-31T12:00:00Z`: at the first record at or after the given time. A date without a time means midnight UTC.\n\nIf a partition has no record that is recent enough for the duration or the time, the flow starts at the partition's end.\n\n`consumer.override.auto.offset.reset` overrides this setting. In share mode, `consumer.override.share.auto.offset.reset` overrides both."
  ).composed({ processes: (flow) => flow.autoOffsetReset, reverse: () => ({ autoOffsetReset: "earliest" }) }),
  "topic.start": startPositions.default({}).about(
    "Where the flow starts to read individual topics, overriding `auto.offset.reset`. Each key is a regular expression for whole names. A key that spells out a topic's name, such as `orders` or `orders|payments`, wins over every pattern. Otherwise the first matching key applies, and the flow warns if another one has a different position, because Helm and other tools sort the keys of a map. The setting also applies to a topic that is created while the flow runs. The flow stores a topic's start offsets when it first sees the topic, so changing this setting later has no effect on that topic.\n\nKafka lets onceover set a share group's offsets only while the group has no members. If the flow's share group has members when the topic appears, the flow reads the records before the start position and discards them."
  ).field("topicStart", {
    convert: toTopicStarts,
    processes: (starts) => starts.map(([pattern, start]) => `${pattern}: ${start}`).join(", "),
    reverse: () => []
  }),
  "share.acknowledgement.mode": oneOf("explicit", "implicit").default("explicit").about(
    "When a flow in share mode acknowledges records on the source.\n\n- `explicit`: after the target has confirmed that it has written them.\n- `implicit`: with the flow's next fetch from the source. This value needs `delivery.guarantee: at-least-once`."
  ).field("shareAcknowledgementMode", { processes: "agree", reverse: "same" }),
  "tasks.max": integer(1, 1_000).default(1).about(
    "The number of lanes that this process runs for the flow. Each lane is one member of the flow's group, with its own producers. One lane is often enough, because a lane keeps fetching and producing while it commits, and because all lanes of a process share one CPU core. More lanes help when the network latency to a cluster is high."
  ).field("tasksMax", { processes: "may-differ", reverse: "same" }),
  "max.in.flight.bytes": integer(1_048_576, 1_099_511_627_776, "bytes").default(33_554_432).about(
    "The maximum size of the records that one process has fetched for the flow but not yet acknowledged on the source, summed over the process's lanes. At this limit, the lanes stop fetching until they have acknowledged some records. In share mode, they keep renewing the locks on the records that they hold. Several flows of a process may each get less, because they share one [memory budget](performance.md#memory)."
  ).field("maxInFlightBytes", { processes: "may-differ", reverse: "same" }),
  "max.bytes.per.second": integer(1_024, 1_099_511_627_776, "bytes").optional("no limit").about(
    "Limits the compressed bytes per second that one process writes to the flow's target topics. If several topics have a backlog, each of them gets an equal share of this rate. See [tuning](../guides/troubleshooting.md#rates-and-quotas)."
  ).field("maxBytesPerSecond", { convert: (limit) => limit ?? null, processes: "may-differ", reverse: "same" }),
  "offset.flush.interval.ms": integer(10, MAX_INT, "milliseconds").default(1_000).about(
    "How often a flow in consumer mode commits its group's offsets on the source. After a crash, the flow reads again at most the records that it has mirrored since the last commit."
  ).field("offsetCommitIntervalMs", { processes: "may-differ", reverse: "same" }),
  "on.source.gap": oneOf("fail", "continue").default("fail").about(
    "What the flow does at a source gap: records that the source has deleted, by retention or DeleteRecords, before they were mirrored. With either value, the flow logs the gap and stores it on the target, so `status`, `verify` and `promote` report it later.\n\n- `fail`: block the partition, unless the topic holds a mirror's heartbeats. The flow's other partitions continue.\n- `continue`: log the gap, count its records in `onceover_source_gap_records_total`, and continue with the first record after the gap.\n\nThe block outlasts restarts. To accept the loss, start the flow once with `continue`. You can then set `fail` again. In share mode, the flow may write some records from after the gap before it blocks the partition."
  ).field("onSourceGap", { processes: "agree", reverse: "same" })
} satisfies FlowSettings<ComposedFlow>

export const guaranteeSettings = {
  "delivery.guarantee": oneOf("exactly-once", "at-least-once").default("exactly-once").about(
    "The delivery guarantee that you request. The flow may fall back to a weaker one (see `exactly.once.fallback`), so /status and the metric `onceover_guarantee` report the guarantee that is in effect.\n\n- `exactly-once`: `read_committed` consumers of the target see each source record once.\n- `at-least-once`: a crash may duplicate records. No record is lost. Share mode [has further limits](guarantees.md#share-mode-without-the-ledger)."
  ).field("deliveryGuarantee", { processes: "agree", reverse: () => "exactly-once" }),
  offsets: oneOf("translated", "equal").default("translated").about(
    "Whether records keep their offsets.\n\n- `translated`: the target assigns new offsets to the records, and onceover translates the groups' committed offsets to match.\n- `equal`: every record gets its source offset. See [equal offsets](mirrored.md#equal-offsets) for the limits of this mode. Its defaults are `transaction.max.latency.ms: 5`, `exactly.once.fallback: fail` and `provenance.header.enabled: false`."
  ).composed({ processes: (flow) => flow.equalOffsets === undefined ? "translated" : "equal", reverse: "same" }),
  "offsets.max.padding": integer(0, Number.MAX_SAFE_INTEGER).default(10_000_000_000).about(
    "With `offsets: equal`, the flow fills the offsets before the source's first record with [padding](mirrored.md#padding). If a source partition's log start offset is higher than this number, the flow blocks the partition instead of padding it.\n\nA billion offsets take about two minutes of the broker's CPU time, and count against the flow's quotas. They need 0.87 GB per replica, or up to 8.9 GB if the topic's `compression.type` is neither `producer` nor `zstd`."
  ).composed({ processes: (flow) => flow.equalOffsets?.maxPadding, reverse: "same" }),
  "ordering": oneOf("partition", "none").default("partition").about(
    "Whether a flow in share mode keeps the order of each partition's records. A flow in consumer mode always keeps it.\n\n- `partition`: the records of a source partition reach the target in offset order, however many lanes read the partition. The flow can keep the order only if it runs exactly-once with the ledger. Without the ledger, it leaves out the compacted topics, and mirrors the others in any order.\n- `none`: each lane writes its records as soon as it has fetched them. That is faster when there are more lanes than partitions, but in a compacted topic, an older value of a key can then replace a newer one."
  ).field("ordering", { processes: "agree", reverse: "same" }),
  "exactly.once.bindings": words("kip-1289", "ledger").default(["kip-1289", "ledger"]).about(
    "The bindings that the flow may use for exactly-once. A binding is the mechanism that ties a write on the target to its acknowledgement on the source. The flow uses the first binding in this list that is available.\n\n- `kip-1289`: the acknowledgement is part of the transaction. This binding is available only if the source and the target are the same cluster, the offset map is enabled, and a test request shows that its brokers support KIP-1289. The cluster needs `share.version` 3 and `transaction.version` 2, and the source's login needs WRITE on the flow's transactional ids. A broker that has another API on KIP-1289's key logs an error at the test, closes the connection and changes nothing. With `ordering: partition`, the flow uses `ledger` instead if `ledger` is listed and available, because only the ledger keeps partition order.\n- `ledger`: each transaction also writes the source offsets of its records to the ledger, a topic on the target."
  ).field("exactlyOnceBindings", { processes: (bindings) => bindings.join(", "), reverse: () => ["ledger"] }),
  "exactly.once.fallback": oneOf("if-unsupported", "at-least-once", "fail").default("if-unsupported").about(
    "What the flow does when none of the bindings in `exactly.once.bindings` is available. A flow that falls back reports its weaker guarantee in the log, /status and the metrics.\n\n- `if-unsupported`: run at-least-once if the clusters cannot give exactly-once, for example because the target has no transactions. If the mirror only lacks an ACL, do not run the flow, and print the grants.\n- `at-least-once`: run at-least-once in both cases.\n- `fail`: do not run the flow."
  ).field("exactlyOnceFallback", { processes: "agree", reverse: () => "fail" }),
  "on.ledger.lost": oneOf("fail", "adopt").default("fail").about(
    "What the flow does when its ledger topic is missing although the flow has had one before. onceover knows that the flow has had a ledger if the target still lists the flow's transactional ids. By default, brokers keep those ids for a week after their last use.\n\n- `fail`: stop the flow and report the reason.\n- `adopt`: create a new ledger, and treat the records that the flow's group has acknowledged as mirrored. Records that were mirrored but not acknowledged are duplicated once. Change the setting back to `fail` once the flow is running."
  ).field("onLedgerLost", { processes: "agree", reverse: "same" }),
  "on.already.mirrored": oneOf("fail", "continue").default("fail").about(
    "What the flow does when it would duplicate a whole topic. That is the case if neither the flow's group nor its ledger has any progress for the topic, but the target topic already has copies of the source's records.\n\n- `fail`: do not start a new flow, and report how to continue where the earlier mirror stopped. A flow that has run before leaves the topic out, and reports a problem.\n- `continue`: log a warning and mirror the topic again. The target topic becomes the flow's own, unless other producers have written to it after the copies. `on.target.in.use` applies to such a topic. Change the setting back to `fail` once the flow is running.\n\nThe setting also applies when you add a flow in the opposite direction, and that flow would copy mirrored records back to their origin because they lack the provenance header (`provenance.header.enabled`)."
  ).field("onAlreadyMirrored", { processes: "agree", reverse: "same" }),
  "on.target.in.use": oneOf("fail", "continue").default("fail").about(
    "What the flow does with a target topic that [others use](mirrored.md#topic-ownership): one that has had records, or that a group with members reads, when the flow first sees it.\n\n- `fail`: leave the topic out, report a problem, and mirror the other topics.\n- `continue`: append the records with a warning.\n\nWith either value, the flow never changes such a topic's configs, ACLs or group offsets, and never deletes it. It also writes nothing to a topic that has been promoted, or that already has copies of the source's records."
  ).field("onTargetInUse", { processes: "agree", reverse: "same" }),
  "on.target.renamed": oneOf("fail", "continue").default("fail").about(
    "What the flow does when the names of its target topics have changed since it last ran. The new target topics lack the records that went to the old ones. The source still has those records, but the flow reads them again only after `onceover replay`.\n\n- `fail`: keep mirroring new records, but report the missing records as a problem in /status. `run --until-caught-up` mirrors the new records and then exits with 1.\n- `continue`: accept that the records are missing. The flow logs one line about them at each start, and reports no problem."
  ).field("onTargetRenamed", { processes: "agree", reverse: "same" }),
  "on.target.recreated": oneOf("fail", "continue", "refill").default("refill").about(
    "What the flow does when a target topic was deleted and recreated. The new topic lacks the records that were mirrored earlier. The source may still have those records.\n\n- `refill`: mirror the source topic again from where the flow began, once and in order, before any new record. The flow restarts for that, and is not ready to fail over until the copy is whole. It acts like `fail` if the new topic already has records that no other flow explains, or if a transform has routed the source topic's records to other topics too.\n- `fail`: keep mirroring new records, but report the missing records as a problem in /status. `run --until-caught-up` mirrors the new records and then exits with 1.\n- `continue`: accept that the records are missing. The flow logs one line about them at each start, and reports no problem.\n\nThe setting also applies when the target cluster was replaced or rebuilt, so that it has none of the records that the flow's group has consumed. With `fail` or `refill`, the flow does not start in that case. Likewise, a record whose provenance header names the deleted topic as its origin blocks its partition with those two. With `continue`, the flow leaves it out and logs a warning."
  ).field("onTargetRecreated", { processes: "agree", reverse: "same" }),
  "ledger.patience.ms": integer(1_000, 600_000, "milliseconds").default(10_000).about(
    "How long a lane waits when another lane has the same source records in an open transaction. After this time, the waiting lane aborts the other lane's transaction. The timeout doubles each time that the same other lane causes such a wait. Under `ordering: partition`, this is also how long a lane waits for another lane to write a partition's earlier records, before it fetches those records itself. That wait is longer by the `timeout.ms` of each `module` or `provided` transform.\n\nNo value can lose or duplicate records. With a shorter timeout, the transaction of a slow or frozen lane is aborted sooner. With a longer timeout, records wait longer after a process dies."
  ).field("ledgerPatienceMs", { processes: "may-differ", reverse: "same" }),
  "transaction.max.latency.ms": integer(1, 900_000, "milliseconds").default(100).about(
    "How long a lane keeps a transaction open to collect more records when traffic is low. This is the longest delay that collecting adds for `read_committed` consumers. The lane commits the first transaction after an idle period without waiting. Once a transaction has 500 records or 256 KiB of records, the lane adds only the records that it has already fetched, and does not wait for more. If this setting exceeds a third of the producer's `transaction.timeout.ms`, the lane uses that third instead."
  ).field("transactionMaxLatencyMs", { processes: "may-differ", reverse: "same" }),
  "transaction.max.bytes": integer(1_024, MAX_INT, "bytes").default(67_108_864).about(
    "A lane commits a transaction as soon as its records reach this size. If `max.in.flight.bytes` divided by twice `tasks.max` is smaller than this size, the lane commits at that smaller size."
  ).field("transactionMaxBytes", { processes: "may-differ", reverse: "same" }),
  "transaction.max.records": integer(1, 100_000_000).default(1_000_000).about(
    "A lane commits a transaction as soon as the transaction has this many records."
  ).field("transactionMaxRecords", { processes: "may-differ", reverse: "same" })
} satisfies FlowSettings<ComposedFlow>

export const errorSettings = {
  "on.record.refused": oneOf("block", "deadletter").default("block").about(
    "What the flow does with a record that the target rejects, for example because of its size or timestamp.\n\n- `block`: stop mirroring the record's partition, and keep retrying until the target accepts the record or you leave it out with `onceover skip`. /status shows why the target rejects it.\n- `deadletter`: write the record to the dead-letter topic (`errors.deadletterqueue.topic.name`), and continue."
  ).field("onRecordRefused", { processes: "agree", reverse: "same" }),
  "errors.tolerance": oneOf("none", "all").default("none").about(
    "What the flow does when a transform fails permanently on a record and the flow has no dead-letter topic. A flow that has a dead-letter topic writes the record to that topic with either value.\n\n- `none`: block the record's partition, until you correct the transform or leave the record out with `skip`.\n- `all`: skip the record, and count it in `onceover_records_skipped_total`."
  ).field("errorsTolerance", { processes: "agree", reverse: "same" }),
  "errors.deadletterqueue.topic.name": text(TOPIC_ALLOWED, TOPIC_NAME).optional().about(
    "The name of the dead-letter topic on the target. It gets the records on which a transform fails and, with `on.record.refused: deadletter`, the records that the target rejects. Once a record is in the dead-letter topic, the flow acknowledges it on the source and does not try it again."
  ).composed({ processes: (flow) => flow.deadLetter?.topic ?? "", reverse: "same" }),
  "errors.deadletterqueue.topic.replication.factor": replicationFactor.default(-1).about(
    "The replication factor of the dead-letter topic, if the flow has to create it. -1 has the same meaning as in `replication.factor`."
  ).composed({ processes: (flow) => flow.deadLetter?.replicationFactor, reverse: "same" }),
  "errors.deadletterqueue.content": oneOf("record", "position").optional(
    "position if a transform can mask a record, and otherwise record"
  ).about(
    "What a [dead-letter record](transforms.md#dead-letter-records) holds, and whether the log may quote a record. The transforms that can mask a record are `Mask`, `MaskJson`, `module`, `provided` and any with the predicate `FieldMatches`, and with `schemas.mode: translate-ids` also `DropHeaders` and `Filter`.\n\n- `record`: the record's key, value, headers and timestamp. If a transform failed, these are the source's, without any masking. The log has the messages of your code's errors, also in a flow without a dead-letter topic.\n- `position`: only the record's position on the source, the transform's name and the error's class."
  ).composed({ processes: (flow) => flow.deadLetter?.content ?? "record", reverse: "same" }),
  "errors.deadletterqueue.context.headers.enable": flag.default(false).about(
    "Whether to add Kafka Connect's `__connect.errors.*` headers to each dead-letter record. The headers give the record's source topic, partition and offset, the transform that failed, and the exception."
  ).composed({ processes: (flow) => flow.deadLetter?.contextHeaders, reverse: "same" })
} satisfies FlowSettings<ComposedFlow>

export const SHUTDOWN_TIMEOUT_MS = 30_000
export const shutdownSetting = integer(0, 3_600_000, "milliseconds").about(
  "How long a flow may take after SIGINT or SIGTERM to write and acknowledge the records that it has already fetched. After this time, the flow releases the remaining records, and the source delivers them again later, so no record is lost."
)

const laterSettings = {
  ...schemaSettings,
  ...readSettings,
  ...guaranteeSettings,
  ...errorSettings,
  "shutdown.timeout.ms": shutdownSetting.optional("the top-level shutdown.timeout.ms")
    .composed({ processes: "may-differ", reverse: "same" })
} satisfies FlowSettings<ComposedFlow>

/** The settings that resolve to fields of the flow itself, and not of its `control` or `offsets`. */
export const directSettings = { ...naming, ...topicSettings, ...laterSettings }

/** In the order of the reference page. */
export const flowSettings = { ...naming, ...topicSettings, ...controlSettings, ...offsetSettings, ...laterSettings }

export type GroupProtocol = "share" | "consumer"

/** A value and the key that set it, for messages: "the flow's group.protocol (flows[0].group.protocol)". */
export interface Sourced<A> {
  readonly value: A
  readonly origin: string
}

export type FailedContent = "record" | "position"

export interface DeadLetterSettings {
  /** A topic on the target cluster. */
  readonly topic: string
  /** With `position`, a dead-letter record holds nothing of the source record. */
  readonly content: FailedContent
  /** Adds Connect's `__connect.errors.*` headers. */
  readonly contextHeaders: boolean
  /** -1: the broker's default. */
  readonly replicationFactor: number
}

/** The fields of a flow that depend on several keys of the file. flow.ts resolves them. */
export interface ComposedFlow extends SchemaPart {
  readonly name: string
  /** Cluster aliases. */
  readonly source: string
  readonly target: string
  /** The clusters' aliases in topic names and MirrorMaker 2's records. Default: `source` and `target`. May be empty. */
  readonly sourceAlias: string
  readonly targetAlias: string
  readonly replicationPolicy: "default" | "identity"
  /** Whether applications may move to the target: `failover.enabled`, as it is written or inferred. */
  readonly isFailoverEnabled: boolean
  /** Set by `offsets: equal`. `maxPadding` is in offsets per partition. */
  readonly equalOffsets?: { readonly maxPadding: number }
  readonly groupProtocol: Sourced<GroupProtocol>
  readonly groupId: string
  /** Where a new group starts: "earliest", "latest", "by_duration:P1D" (KIP-1106), or an ISO 8601 timestamp. */
  readonly autoOffsetReset: string
  readonly deadLetter: DeadLetterSettings | null
  /** True if the log may have the message of an error from a user's code, which can quote a record. */
  readonly mayLogRecords: boolean
}
