/**
 * The table of metrics: name, help text, labels and mode. docs/reference/metrics.md and the per-mode tests are generated from it.
 *
 * Counter names end in _total, and other names in their unit. Times are in seconds. As in MirrorMaker 2, the `topic` label is the
 * target topic.
 *
 * Metrics are plain numeric fields, so an update needs no lookup by labels.
 */

export type Mode = "share" | "consumer"
export interface Instrument {
  readonly kind: "counter" | "gauge" | "histogram"
  readonly help: string
  /** The labels in addition to `flow`. */
  readonly labels: ReadonlyArray<string>
  /** The mode in which the metric exists, or null for both. */
  readonly only: Mode | null
}

const instrument =
  (kind: Instrument["kind"]) =>
  (help: string, labels: ReadonlyArray<string> = [], only: Mode | null = null): Instrument => ({
    kind,
    help,
    labels,
    only
  })
const [counter, gauge, histogram] = [instrument("counter"), instrument("gauge"), instrument("histogram")]

const PARTITION = ["topic", "partition"]

export const INSTRUMENTS = {
  onceover_records_acquired_total: counter(
    "Records that this process has fetched from the source through the flow's share group.",
    [],
    "share"
  ),
  onceover_records_acknowledged_total: counter(
    "Records that the flow has acknowledged as processed (ACCEPT), counted when the source confirms the acknowledgement.",
    [],
    "share"
  ),
  onceover_records_released_total: counter(
    "Records that the flow has returned to the share group unprocessed (RELEASE). The source will deliver them again.",
    [],
    "share"
  ),
  onceover_records_rejected_total: counter(
    "Records that the flow has acknowledged as failed (REJECT), because it dead-lettered or skipped them. The source will not deliver them again.",
    [],
    "share"
  ),
  onceover_records_redelivered_total: counter(
    "Fetched records that the share group had already delivered at least once before.",
    [],
    "share"
  ),
  onceover_records_repaired_total: counter(
    "Records that the flow fetched by offset, outside the share group, and mirrored. The flow does that if the share group has archived a record, or if later records of the partition have waited too long for it.",
    [],
    "share"
  ),
  onceover_acknowledgements_refused_total: counter(
    "Records whose acknowledgement the source rejected. The source will deliver them again.",
    [],
    "share"
  ),
  onceover_acknowledge_seconds: histogram(
    "Time from when the flow fetches a record until the source confirms the flow's acknowledgement of that record.",
    [],
    "share"
  ),
  onceover_records_mirrored_total: counter(
    "Records that this process has written to the target, counted when the target confirms the write.",
    PARTITION
  ),
  onceover_bytes_mirrored_total: counter(
    "Compressed bytes of the record batches that this process has written to the target, counted when the target confirms the write.",
    PARTITION
  ),
  onceover_bytes_passed_through_total: counter(
    "The part of onceover_bytes_mirrored_total that the flow sent as the source stored it. The flow decoded and compressed the rest again, which takes more CPU time."
  ),
  onceover_replication_latency_seconds: histogram(
    "Time from a record's timestamp until the target confirms that it has written the record's copy.",
    [
      "topic"
    ]
  ),
  onceover_record_age_seconds: histogram(
    "Time from a record's timestamp until the flow fetches the record from the source.",
    ["topic"]
  ),
  onceover_lag_records: gauge(
    "The source partition's end offset minus the offset up to which the flow has mirrored and acknowledged its records. It includes the offsets behind an open transaction. The series is absent once the source has not reported these offsets for 20 seconds.",
    PARTITION
  ),
  onceover_lag_seconds: gauge(
    "Age of the topic's oldest record that is not mirrored yet, or 0 if the flow has caught up. The age is taken from the first timestamp of the record's batch, and updated every 5 seconds. Values below 5 seconds are estimates. The series is absent while the lag of one of the topic's partitions is unknown.",
    ["topic"]
  ),
  onceover_paused_topics: gauge("Number of topics that an operator has paused or promoted. /status lists them."),
  onceover_topic_state: gauge("Always 1. The state label gives the topic's state: mirroring, paused or promoted.", [
    "topic",
    "state"
  ]),
  onceover_transactions_total: counter(
    "Transactions that this process has ended on the target. The outcome label is committed, aborted or fenced.",
    ["outcome"]
  ),
  onceover_duplicates_prevented_total: counter(
    "Records that the source delivered again, and that the flow did not write because the target already had their copies."
  ),
  onceover_records_skipped_total: counter(
    "Records that the flow left out on purpose. The reason label is filtered for a record that a transform dropped, that onceover skip named, or that would have looped. It is error for a failed record that errors.tolerance let the flow skip.",
    ["reason"]
  ),
  onceover_transform_seconds: histogram(
    "Duration of each call of a module, a provided transform or a mask, including failed calls.",
    ["transform"]
  ),
  onceover_transform_failures_total: counter(
    "Calls of a module, a provided transform or a mask that failed or timed out, including those that are retried.",
    ["transform"]
  ),
  onceover_mask_records_total: counter(
    "Values that a mask has read in this process, or FieldMatches, whose transform label is predicates.NAME. A record that is retried counts again.",
    ["transform", "topic"]
  ),
  onceover_mask_matches_total: counter(
    "The part of onceover_mask_records_total in which the path, an entry of keep, fields or hash.fields, has matched a field.",
    ["transform", "topic", "path"]
  ),
  onceover_mask_unmatched: gauge(
    "Always 1. The series exists while a mask matches nothing in the topic, or a path has stopped matching there. The topic label is empty for a path that matches in no topic. /status names the paths.",
    ["transform", "topic"]
  ),
  onceover_dead_letters_total: counter("Records sent to the dead-letter topic."),
  onceover_source_gap_records_total: counter(
    "Records deleted from the source before they could be mirrored. If onceover cannot determine the exact number, it counts the highest possible number."
  ),
  onceover_loops_prevented_total: counter(
    "Records that the flow did not mirror, because their provenance header shows that they have already been on the target cluster."
  ),
  onceover_schemas_copied_total: counter("Schema versions that this process has written to the target's registry."),
  onceover_control_changes_total: counter(
    "Changes that the flow's background tasks have made on the target. The task label names the task, such as settings (topic configs), acls, deletes (topic deletions) or schemas.",
    [
      "task"
    ]
  ),
  onceover_control_problems: gauge(
    "Number of problems that the background task or check in the task label found when it last ran, including those that block the flow. Warnings about what the file has chosen do not count. /status lists the problems.",
    ["task"]
  ),
  onceover_group_partitions: gauge(
    "Number of partitions in which a synced group's offset on the target is in the given state: synced, behind (translated but not committed, because group sync is off), ahead (the group would skip records), active (the group has members on the target), unbegun (a share group has not consumed the partition yet), unmapped (the offset cannot be translated) or failed (it cannot be read or committed). Only the flow's leader reports this metric.",
    ["group", "state"]
  ),
  onceover_group_behind_records: gauge(
    "Records that a group would consume again if it started on the target now. The value is the group's translated source offset minus its committed offset on the target, summed over the partitions in which it has a committed offset on the target. It also counts the records after the translated offset that the group has already read, as when they have another order on the target or are yet to be mirrored. The metric is absent while it is unknown where the group would resume in a partition.",
    ["group"]
  ),
  onceover_failover_ready: gauge(
    "1 if the flow is ready to fail over, 0 otherwise. The failover check does not compare the clusters' records. Every process reports the leader's result. The metric is absent until the first check after a start or a command, and for up to a minute after an outage of the source. A flow that prepares no failover never has it."
  ),
  onceover_failover_findings: gauge(
    "Number of findings in the last failover check, by code and severity. /status gives their messages and remedies.",
    ["code", "severity"]
  ),
  onceover_failover_at_risk_seconds: gauge(
    "How many seconds of records would be lost if the source failed now. The value is the highest onceover_lag_seconds of the topics that are not promoted. The metric is absent while that lag is unknown."
  ),
  onceover_blocked_partitions: gauge(
    "Number of partitions that the flow cannot mirror at the moment, for example because the target rejects a record, a transform fails on a record, or fetching from the source fails. /status gives the reason."
  ),
  onceover_throttle_seconds_total: counter(
    "Time during which a quota of the cluster throttled at least one of the flow's connections, or during which the flow paused its fetches to stay below a quota. For the target cluster, the time also includes waits for max.bytes.per.second. /status names the quota or limit.",
    ["cluster"]
  ),
  onceover_broker_problems: gauge(
    "Brokers that this process cannot use. The cause is login (TLS or SASL fails, or there is no token), unreachable (connections are refused or closed) or silent (no response). The log has each broker's error.",
    ["cluster", "cause"]
  ),
  onceover_cluster_down: gauge(
    "1 if every broker of the cluster is unreachable or silent for this process, 0 otherwise. The role label is source or target. While a flow cannot connect, only a cluster with a broker problem has a series.",
    ["cluster", "role"]
  ),
  onceover_last_contact_timestamp_seconds: gauge(
    "When a broker of the cluster last responded to the flow in this process, in seconds since 1970. It is updated every 5 seconds. If none has since the process started, the series has the time of the source's last stored lag, or is absent.",
    ["cluster"]
  ),
  onceover_cluster_is_site: gauge(
    "1 if the cluster is a site, whose outage is ordinary, and 0 if it is the centre. Only a flow that prepares no failover has this metric.",
    ["cluster"]
  ),
  onceover_flow_info: gauge("Always 1. The labels are the aliases of the flow's clusters.", ["source", "target"]),
  onceover_flow_running: gauge("1 while the flow is running, 0 otherwise. /status reports why a flow is not running."),
  onceover_guarantee: gauge(
    "Always 1. The wanted label is the configured delivery guarantee, and the effective label is the guarantee that the flow provides. The binding label names the exactly-once mechanism, or is none for at-least-once.",
    [
      "wanted",
      "effective",
      "binding"
    ]
  ),
  onceover_partition_count: gauge(
    "Number of source partitions that the flow's consumer group has assigned to this process.",
    [],
    "consumer"
  ),
  onceover_offset_commit_seconds: histogram(
    "Time that it takes to commit the offsets of the flow's consumer group on the source.",
    [],
    "consumer"
  )
} as const satisfies Readonly<Record<string, Instrument>>

export type InstrumentName = keyof typeof INSTRUMENTS

export const OUTCOMES = ["committed", "aborted", "fenced"] as const
export const SKIP_REASONS = ["filtered", "error"] as const
