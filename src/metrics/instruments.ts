/**
 * The table of metrics: name, help text, labels and mode. docs/reference/metrics.md and the per-mode tests are generated from it.
 *
 * Counter names end in _total, and other names in their unit. Times are in seconds. As in MirrorMaker 2, the `topic` label is the
 * target topic.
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
  onceover_records_acquired_total: counter("Records acquired from the share group.", [], "share"),
  onceover_records_acknowledged_total: counter("Records whose ACCEPT the source has confirmed.", [], "share"),
  onceover_records_released_total: counter(
    "Records whose RELEASE the source has confirmed. They will be redelivered.",
    [],
    "share"
  ),
  onceover_records_rejected_total: counter(
    "Records whose REJECT the source has confirmed. They will not be redelivered.",
    [],
    "share"
  ),
  onceover_records_redelivered_total: counter("Records acquired with a delivery count above one.", [], "share"),
  onceover_records_repaired_total: counter(
    "Records fetched by offset and mirrored, because the share group had archived them or later records had waited too long for them.",
    [],
    "share"
  ),
  onceover_acknowledgements_refused_total: counter(
    "Records whose acknowledgement the source rejected. They will be redelivered.",
    [],
    "share"
  ),
  onceover_acknowledge_seconds: histogram(
    "Time from acquiring a record until the source confirms its acknowledgement.",
    [],
    "share"
  ),
  onceover_records_mirrored_total: counter("Records acknowledged by the target.", PARTITION),
  onceover_bytes_mirrored_total: counter(
    "Compressed bytes of the batches acknowledged by the target.",
    PARTITION
  ),
  onceover_replication_latency_seconds: histogram("Time from a record's timestamp until the target acknowledges it.", [
    "topic"
  ]),
  onceover_record_age_seconds: histogram("Time from a record's timestamp until it is fetched.", ["topic"]),
  onceover_lag_records: gauge("Source end offset minus the offset mirrored and acknowledged so far.", PARTITION),
  onceover_lag_seconds: gauge(
    "Age of the oldest record that is not mirrored yet, by its batch's first timestamp; 0 when caught up. Updated every 5 seconds, and an estimate while it is below that.",
    ["topic"]
  ),
  onceover_paused_topics: gauge("Topics that an operator has paused or promoted. /status lists them."),
  onceover_topic_state: gauge("Always 1. The label gives the topic's state: mirroring, paused or promoted.", [
    "topic",
    "state"
  ]),
  onceover_transactions_total: counter("Transactions on the target by outcome.", ["outcome"]),
  onceover_duplicates_prevented_total: counter("Redelivered records skipped because they were already committed."),
  onceover_records_skipped_total: counter(
    "Records skipped on purpose, by reason: dropped by a transform, or failed and skipped under errors.tolerance. filtered includes prevented loops.",
    ["reason"]
  ),
  onceover_dead_letters_total: counter("Records sent to the dead-letter topic."),
  onceover_source_gap_records_total: counter(
    "Records deleted from the source before they could be mirrored. An upper bound if the exact number is unknown."
  ),
  onceover_loops_prevented_total: counter(
    "Records not mirrored to a cluster that they had already passed through (provenance.header.enabled)."
  ),
  onceover_schemas_copied_total: counter("Schema versions that this process has written to the target's registry."),
  onceover_control_changes_total: counter(
    "Changes made on the target, by control task: settings, acls, deletes, schemas.",
    [
      "task"
    ]
  ),
  onceover_control_problems: gauge("Problems in a control task's last pass. /status lists them.", ["task"]),
  onceover_group_partitions: gauge(
    "Partitions of a source group, by the state of their offsets on the target: synced, behind (not committed because sync is disabled), ahead (the offset on the target would skip records), active (the group has members on the target), unbegun (a share group with no progress there yet), unmapped, failed. Reported by the leader process only.",
    ["group", "state"]
  ),
  onceover_group_behind_records: gauge(
    "Records that a group would consume again if it started on the target now: its translated source offsets minus its committed target offsets. Partitions without a committed target offset are not counted.",
    ["group"]
  ),
  onceover_failover_ready: gauge(
    "1 if no finding would stop promote, 0 otherwise. Records are not compared. Reported by the leader process only."
  ),
  onceover_failover_findings: gauge(
    "Findings of the last failover check. /status gives their messages and remedies. Reported by the leader process only.",
    ["code", "severity"]
  ),
  onceover_failover_at_risk_seconds: gauge(
    "Seconds of records that an outage of the source would lose now: the highest lag of the topics that are not promoted. Absent while it is unknown."
  ),
  onceover_blocked_partitions: gauge(
    "Partitions stalled because the target rejects a record, a transform fails on one, or fetching from the source fails. /status gives the reason."
  ),
  onceover_throttle_seconds_total: counter(
    "Time during which a quota of the cluster throttled at least one of the flow's connections, or the flow paused its fetches to stay below the quota. For the target it includes waits for max.bytes.per.second. /status names the limit.",
    ["cluster"]
  ),
  onceover_flow_running: gauge("1 while the flow is running, 0 otherwise. /status gives the reason."),
  onceover_guarantee: gauge("Always 1. The labels give the configured and the effective guarantee.", [
    "wanted",
    "effective",
    "binding"
  ]),
  onceover_partition_count: gauge("Partitions assigned to this process.", [], "consumer"),
  onceover_offset_commit_seconds: histogram("Duration of an offset commit on the source.", [], "consumer")
} as const satisfies Readonly<Record<string, Instrument>>

export type InstrumentName = keyof typeof INSTRUMENTS

export const OUTCOMES = ["committed", "aborted", "fenced"] as const
export const SKIP_REASONS = ["filtered", "error"] as const
