/**
 * The flow settings with fixed names: allowed values, defaults and the descriptions for docs/reference/configuration.md. Settings
 * that exist in MirrorMaker 2 or Kafka Connect keep their names.
 */
import { controlSettings } from "./controlSettings.ts"
import { offsetSettings } from "./offsetSettings.ts"
import { schemaSettings } from "./schemaSettings.ts"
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
  replicationFactor
} from "./setting.ts"

/** MirrorMaker 2's own default. */
export const DEFAULT_EXCLUDES = ["mm2.*\\.internal", ".*\\.replica", "__.*"]

/** As in Kafka's Topic.validate: 1 to 249 legal characters, and not "." or "..". */
export const TOPIC_NAME = /^(?!\.{1,2}$)[a-zA-Z0-9._-]{1,249}$/
const TOPIC_ALLOWED = "a topic name (1 to 249 letters, digits, dots, underscores and hyphens)"
const NAME = /\S/
const MAX_INT = 2_147_483_647

const clusterAlias = (end: "source" | "target", about: string) =>
  text("letters, digits, dots, underscores or hyphens; may be empty", /^[a-zA-Z0-9._-]{0,100}$/).optional(
    `the value of ${end}`
  ).about(about)

export const naming = {
  name: text("text that is not blank", NAME).optional("SOURCE->TARGET").about(
    "The flow's name in logs, metrics and /status. It must be unique in the file."
  ),
  enabled: flag.default(true).about("Whether the flow runs. The settings of a disabled flow are still validated."),
  source: text("an alias defined under clusters", NAME).required().about("The alias of the cluster to read from."),
  target: text("an alias defined under clusters", NAME).required().about(
    "The alias of the cluster to write to. It must differ from `source`."
  )
}

export const topicSettings = {
  topics: patterns.default([".*"]).about(
    "The topics to mirror, as regular expressions that match the whole name. Give a list or a comma-separated string."
  ),
  "topics.exclude": patterns.default(DEFAULT_EXCLUDES).about(
    "Topics that are not mirrored even if `topics` matches them. Setting this replaces the default list."
  ),
  "topic.mapping": mapping("source topic names mapped to distinct target topic names", TOPIC_NAME).default({}).about(
    "Explicit target names for individual source topics. The replication policy does not apply to these topics."
  ),
  "refresh.topics.interval.seconds": seconds.default(5).about(
    "How often the source is checked for new topics and partitions. They are mirrored from their first offset, unless `topic.start` matches a new topic."
  ),
  "replication.policy": oneOf("default", "identity").default("default").about(
    "How target topics are named. `default` prefixes the source alias (`east.orders`); `identity` keeps the name."
  ),
  "replication.policy.separator": text(
    "letters, digits, dots, underscores or hyphens; may be empty",
    /^[a-zA-Z0-9._-]{0,50}$/
  ).default(".").about("The text between alias and topic name under the default policy."),
  "source.cluster.alias": clusterAlias(
    "source",
    "The source's alias in the names of target topics and in MirrorMaker 2's checkpoints, heartbeats and stored offsets. If it and `replication.policy.separator` are both empty, topics keep their names, as under `identity`."
  ),
  "target.cluster.alias": clusterAlias(
    "target",
    "The target's alias in MirrorMaker 2's heartbeats and offset-syncs topic. Source topics with this prefix came from the target and are not mirrored back."
  ),
  "replication.factor": replicationFactor.default(-1).about(
    "The replication factor of topics created on the target. -1 uses the target's `default.replication.factor`. MirrorMaker 2 defaults to 2, which fails on one broker and is low for three."
  )
}

export const readSettings = {
  "group.protocol": oneOf("share", "consumer").optional("consumer.group.protocol, or else share").about(
    "How the flow reads the source.\n\n- `share`: through a share group (KIP-932). Any number of members can read a partition; see `ordering`.\n- `consumer`: through a consumer group. One member reads each partition, in order."
  ),
  "group.membership": oneOf("auto", "classic", "consumer").default("auto").about(
    "The rebalance protocol in consumer mode. It has no effect in share mode.\n\n- `classic`: supported by every broker.\n- `consumer`: KIP-848, which rebalances without pausing the group. It needs Kafka 4.0 or later.\n- `auto`: `consumer` if the source supports it, otherwise `classic`. Also `classic` if the flow sets `session.timeout.ms`, `heartbeat.interval.ms` or `partition.assignment.strategy`, which only that protocol uses."
  ),
  "group.id": text("text that is not blank, 1 to 249 characters", /^(?=[\s\S]*\S)[\s\S]{1,249}$/).optional(
    "onceover-SOURCE-to-TARGET"
  ).about(
    "The share group or consumer group that stores the flow's progress on the source. A new group starts at `auto.offset.reset`, but a flow with a ledger still skips the records that it has mirrored. Flows that read the same cluster need different groups."
  ),
  "auto.offset.reset": offsetReset.default("earliest").about(
    "Where a new group starts: at the `earliest` offset, at the `latest` offset, a duration before now (`by_duration:P1D`), or at the first record at or after a timestamp (`2026-01-31T12:00:00Z`; a date alone is midnight UTC). If no record is that recent, it starts at the latest offset. Earlier records are never mirrored.\n\n`consumer.override.auto.offset.reset` overrides this setting. In share mode, `consumer.override.share.auto.offset.reset` overrides both."
  ),
  "topic.start": startPositions.default({}).about(
    "Where individual topics start, overriding `auto.offset.reset`. The first pattern that matches the whole name applies, also to a topic that appears while the flow runs. The offsets are stored when the flow first sees the topic, so a later change has no effect on it.\n\nA share group's offsets can be set only while it has no members. If the flow's group has members when the topic appears, they read the records before the start and discard them."
  ),
  "share.acknowledgement.mode": oneOf("explicit", "implicit").default("explicit").about(
    "When records are acknowledged in share mode.\n\n- `explicit`: after the target has confirmed the write.\n- `implicit`: with the next fetch. It requires `delivery.guarantee: at-least-once`."
  ),
  "tasks.max": integer(1, 1_000).default(1).about(
    "The number of lanes that this process runs for the flow. Each lane is a group member with its own producers. A lane keeps fetching and producing while it commits, and all lanes of a process share one CPU core, so more lanes help when network latency is high."
  ),
  "max.in.flight.bytes": integer(1_048_576, 1_099_511_627_776, "bytes").default(33_554_432).about(
    "The maximum size of fetched but unacknowledged data, summed over the flow's lanes. At the limit, fetching pauses and acquisition locks are renewed."
  ),
  "max.bytes.per.second": integer(1_024, 1_099_511_627_776, "bytes").optional("no limit").about(
    "Limits the compressed bytes per second that one process writes to the flow's target topics. Topics with a backlog get equal shares. See [tuning](../guides/tuning.md#limiting-a-flows-rate)."
  ),
  "offset.flush.interval.ms": integer(10, MAX_INT, "milliseconds").default(1_000).about(
    "How often the offsets of mirrored records are committed in consumer mode. After a crash, at most the records since the last commit are read again."
  ),
  "on.source.gap": oneOf("fail", "continue").default("fail").about(
    "What to do when the source has deleted records (by retention or DeleteRecords) before they were mirrored. The gap is always reported.\n\n- `fail`: stop the flow.\n- `continue`: count and log the gap, then continue after it.\n\nWith `fail` in consumer mode, the committed offset stays before the gap until the operator acts. A share group skips a gap with its next fetch, so in share mode:\n\n- A gap that exists at startup stops the flow before it fetches.\n- A gap that opens while the flow runs stops it after in-flight records are finished. The group is then past the gap, so a restart continues."
  )
}

export const guaranteeSettings = {
  "delivery.guarantee": oneOf("exactly-once", "at-least-once").default("exactly-once").about(
    "The requested guarantee. /status and the metric `onceover_guarantee` report the effective one.\n\n- `exactly-once`: `read_committed` consumers of the target see each source record once.\n- `at-least-once`: a crash may duplicate records. Consumer mode loses none. Share mode [can lose a record](limits.md#share-mode-without-the-ledger) that crashes the process at every delivery."
  ),
  offsets: oneOf("translated", "equal").default("translated").about(
    "Whether records keep their offsets.\n\n- `translated`: the target assigns offsets, and group offsets are translated.\n- `equal`: every record gets its source offset. See [equal offsets](equal-offsets.md) for the limits and the defaults that it changes."
  ),
  "offsets.max.padding": integer(0, Number.MAX_SAFE_INTEGER).default(10_000_000_000).about(
    "With `offsets: equal`, the flow fills the offsets before the source's first record with [padding](equal-offsets.md#padding). If the source's log starts above this offset, the flow blocks the partition instead."
  ),
  "ordering": oneOf("partition", "none").default("partition").about(
    "Whether share mode preserves partition order. Consumer mode always does.\n\n- `partition`: the records of a source partition reach the target in offset order, however many members read it. This needs the `ledger` binding.\n- `none`: each member writes the records it acquires immediately. This is faster when members outnumber partitions, but a compacted topic can end with stale values."
  ),
  "exactly.once.bindings": words("kip-1289", "ledger").default(["kip-1289", "ledger"]).about(
    "The mechanisms that tie source acknowledgements to target writes, tried in this order.\n\n- `kip-1289`: needs source and target in one cluster whose brokers confirm support in a probe. Under `ordering: partition`, `ledger` is preferred.\n- `ledger`: records progress in a topic on the target."
  ),
  "exactly.once.fallback": oneOf("at-least-once", "fail").default("at-least-once").about(
    "What to do when no exactly-once binding is available.\n\n- `at-least-once`: run with that guarantee, and report it in the log, /status and metrics.\n- `fail`: do not run the flow."
  ),
  "on.ledger.lost": oneOf("fail", "adopt").default("fail").about(
    "What to do when the ledger topic is missing although the flow has used one. onceover recognizes that case by the flow's transactional ids, which the target keeps for a week after their last use.\n\n- `fail`: stop the flow and report the reason.\n- `adopt`: create a new ledger, and treat the records that the group has acknowledged as mirrored. Records that were mirrored but not acknowledged are duplicated once. Set this back to `fail` once the flow is running."
  ),
  "on.already.mirrored": oneOf("fail", "continue").default("fail").about(
    "What to do when a flow would duplicate a whole topic: its own group and ledger have no progress for the topic, but the target topic already has copies of its records.\n\n- `fail`: do not start the flow, and say how to continue from the earlier mirror.\n- `continue`: log a warning and mirror the topic again.\n\nA flow with transforms only gets the warning, because it may select different records. The setting also applies to a new reverse flow that would copy records back to their origin because they lack the provenance header (`provenance.header.enabled`)."
  ),
  "on.target.renamed": oneOf("fail", "continue").default("fail").about(
    "What to do when target topic names have changed since the flow last ran. The new topics lack the records that went to the old ones: the source still has them, but the flow does not read them again.\n\n- `fail`: `run --until-caught-up` mirrors the rest and exits with 1. A continuous run keeps going and reports a problem in /status.\n- `continue`: accept the missing records. Each start logs one line, and no problem is reported."
  ),
  "on.target.recreated": oneOf("fail", "continue").default("fail").about(
    "What to do when a target topic was deleted and recreated. It lacks its earlier records: the source still has them, but the flow reads them again only after `onceover replay`.\n\n- `fail`: `run --until-caught-up` mirrors the rest and exits with 1. A continuous run keeps going and reports a problem in /status.\n- `continue`: accept the missing records. Each start logs one line, and no problem is reported.\n\nThe setting also applies when the target has none of the records that the flow's group has consumed, because the cluster was replaced or rebuilt. With `fail`, the flow then does not start."
  ),
  "ledger.patience.ms": integer(1_000, 600_000, "milliseconds").default(10_000).about(
    "How long a lane waits for another lane's open transaction on the same records before aborting it. The timeout doubles each time that the same other lane holds up the work. Under `ordering: partition`, it is also how long a lane waits for missing earlier offsets before it fetches them itself.\n\nAny value is safe, because it affects only progress. With a shorter one, a slow or paused lane loses its transaction sooner. With a longer one, records wait longer after a process dies."
  ),
  "transaction.max.latency.ms": integer(1, 900_000, "milliseconds").default(100).about(
    "How long a transaction stays open to collect records when traffic is low. This bounds the delay that it adds for `read_committed` consumers. The first transaction after an idle period is committed without waiting. Once a transaction has 500 records or 256 KiB, it takes only the records that are already fetched, and does not wait for more. The value is capped at a third of the producer's `transaction.timeout.ms`."
  ),
  "transaction.max.bytes": integer(1_024, MAX_INT, "bytes").default(67_108_864).about(
    "A transaction is committed early when it reaches this size, or half of its lane's share of `max.in.flight.bytes` if that is smaller."
  ),
  "transaction.max.records": integer(1, 100_000_000).default(1_000_000).about(
    "A transaction is committed early when it reaches this many records."
  )
}

export const errorSettings = {
  "on.record.refused": oneOf("block", "deadletter").default("block").about(
    "What to do with a record that the target rejects, for example for its size or timestamp.\n\n- `block`: pause its partition until the target accepts the record. /status shows the reason.\n- `deadletter`: send it to the dead-letter topic."
  ),
  "errors.tolerance": oneOf("none", "all").default("none").about(
    "What to do when a transform fails permanently on a record and the flow has no dead-letter topic. If it has one, the record goes there.\n\n- `none`: stop the flow and report the reason.\n- `all`: skip the record and count it."
  ),
  "errors.deadletterqueue.topic.name": text(TOPIC_ALLOWED, TOPIC_NAME).optional().about(
    "The dead-letter topic on the target. Records written to it are acknowledged on the source."
  ),
  "errors.deadletterqueue.topic.replication.factor": replicationFactor.default(-1).about(
    "The replication factor of the dead-letter topic, if it has to be created. -1 uses the target's default."
  ),
  "errors.deadletterqueue.context.headers.enable": flag.default(false).about(
    "Adds Connect's `__connect.errors.*` headers (topic, partition, offset, transform, exception) to dead-letter records."
  )
}

export const SHUTDOWN_TIMEOUT_MS = 30_000
export const shutdownSetting = integer(0, 3_600_000, "milliseconds").about(
  "How long to wait after SIGINT or SIGTERM for in-flight records to be written and acknowledged. Remaining records are released and delivered again, so none is lost."
)

export const flowSettings = {
  ...naming,
  ...topicSettings,
  ...controlSettings,
  ...offsetSettings,
  ...schemaSettings,
  ...readSettings,
  ...guaranteeSettings,
  ...errorSettings,
  "shutdown.timeout.ms": shutdownSetting.optional("the top-level shutdown.timeout.ms")
}
