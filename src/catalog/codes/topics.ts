/** The findings about topics and their records. */
import type { FindingDefinitions } from "../definition.ts"
import { ACTIVE_CLIENT, APPLICATION, DAMAGE, DELETION, STATE, STRANDED, UNREAD } from "../kinds.ts"

/** The default name of a schema registry's log. */
export const REGISTRY_TOPIC = "_schemas"

/** Only a current check may advise replacing a copy, so a finding that is remembered has this remedy. */
const KEEP_COPY = "Keep the copy. The next check that reads both clusters prints how to repair it"

export const TOPIC_FINDINGS = {
  "producers-active": {
    ...ACTIVE_CLIENT,
    severity: "problem",
    accept: { flag: false, file: false },
    summarize: ({ subjects }) => [`producers are still active in ${subjects} of the old primary`],
    headline: ({ source, topics }) => `producers still write to ${topics} on "${source}"`,
    remedy: "Stop those producers, or move them to the new primary",
    about:
      "A topic still grows on the old primary, or has an open transaction there. Its next records would not be mirrored. Stop the producers, or use `promote --wait`. The service reports it for a promoted topic that has grown there within the last 5 minutes."
  },
  "backlog": {
    ...STATE,
    severity: "problem",
    accept: { flag: false, file: "missing-records" },
    isOnlyInCommands: true,
    about:
      "The topic has records that are not mirrored yet, and the command could not mirror them. The topic is paused, the flow is disabled, or a partition is blocked. Fix that cause, and run the command again."
  },
  "backlog-to-drain": {
    ...STATE,
    severity: "note",
    clearedBy: "mirroring",
    about: "A dry run found records that are not mirrored yet. The real command mirrors them first."
  },
  "differences": {
    ...DAMAGE,
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    countsForeignRecords: true,
    headline: ({ target, topics }) => `the copy of ${topics} on "${target}" differs from the original`,
    remedy: KEEP_COPY,
    about:
      "The comparison found lost, duplicated, altered or foreign records on the target. `verify` lists them. To get an exact copy, [replace it](../guides/operating.md#replace-a-damaged-copy)."
  },
  "copy-incomplete": {
    ...DAMAGE,
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    explains: ["task groups", "unread-records"],
    headline: ({ target, topics }) => `the copy of ${topics} on "${target}" lacks its earlier records`,
    remedy: KEEP_COPY,
    about:
      "A target topic was recreated or renamed, and lacks the records that were mirrored before. [Replace it](../guides/operating.md#replace-a-damaged-copy), or accept that by setting `on.target.recreated` or `on.target.renamed` to `continue`. After a renaming, you can also restore the name, or replay the topic. The comparison of `promote` reports the missing records as `differences`."
  },
  "not-compared": {
    ...UNREAD,
    severity: "problem",
    accept: { flag: true, file: false },
    follows: ["source", "target"],
    isOnlyInCommands: true,
    about:
      "The comparison could not be completed, so it is unknown whether the copy is exact. The message gives the cause, such as a request that has timed out or was denied, or schema ids that cannot be checked. Keep the copy, fix that cause, and run the command again. On a slow link, one batch must arrive within `request.timeout.ms`. A comparison also ends once a transform without `max.retries` has failed seven times on a record, and leaves out a target partition whose transaction stays open for 90 seconds."
  },
  "copies-deleted": {
    ...DAMAGE,
    lacks: "some",
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    explains: ["unread-records"],
    headline: ({ target, topics }) => `"${target}" has deleted records of ${topics}`,
    remedy: KEEP_COPY,
    about:
      "The target has deleted records that the source still has, and the target topic's retention does not explain that. A client sent DeleteRecords, the retention was shorter for a while, or records with old timestamps arrived before a longer retention was synced. To avoid the last, wait for a config sync between raising a retention and loading such records. [Replace the copy](../guides/operating.md#replace-a-damaged-copy). `replay` mirrors them again too, but duplicates the other records, and does not reach those from before a `reverse`. If they were deleted on purpose, delete them on the source too. The finding can be a false alarm if you raised the retention just after loading a new topic with old records, or if the log cleaner has shrunk a `compact,delete` copy below its `retention.bytes`."
  },
  "copy-changed": {
    ...DAMAGE,
    lacks: "possibly",
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    headline: ({ target, topics }) => `the copy of ${topics} on "${target}" may be damaged`,
    remedy: KEEP_COPY,
    about:
      "Something other than the mirror may have damaged a copy. Either a client, or a [late request](guarantees.md#late-admin-requests), gave the target topic a config with which the broker deletes records that the source keeps, such as `cleanup.policy=compact` or a shorter retention, or clients wrote to a compacted target topic and may have overwritten or deleted its keys. The finding stays until `verify` has compared the whole topic and found it equal. If records are lost or keys are stale, [replace the copy](../guides/operating.md#replace-a-damaged-copy) first. A planned `promote` compares the topic by itself. To keep a config that you have set on purpose, list it in `topic.settings.pinned`."
  },
  "copy-has-duplicates": {
    ...DAMAGE,
    severity: "warning",
    accept: { flag: false, file: false },
    about:
      "A replay has appended records that the target topic already had. Synced groups resume among the new copies, but a group that starts at the earliest offset reads both. Wait until the earlier copies expire, or [replace the copy](../guides/operating.md#replace-a-damaged-copy) before the failover."
  },
  "copy-refilling": {
    ...STATE,
    severity: "problem",
    accept: { flag: false, file: "missing-records" },
    headline: ({ target, topics }) => `the new copy of ${topics} on "${target}" is still incomplete`,
    remedy: "Keep the flow running, which refills the copy",
    about:
      "A target topic was deleted and recreated, and its replay has not caught up with what the flow had mirrored before. Keep the flow running. A planned `promote` waits for the rest by itself. If the flow cannot order the refill, the message gives the reason."
  },
  "records-left-out": {
    ...STATE,
    lacks: "some",
    severity: "warning",
    accept: { flag: false, file: "missing-records" },
    about:
      "The flow has dead-lettered or skipped records that the source still has, so applications will not find them on the target. Fix their cause, and run `replay --dead-letters` before the failover. `verify` lists them. A topic needs attention once a process has left out ten of its records, or three if those are most of them, and until none has been left out for ten minutes."
  },
  "copy-starts-later": {
    ...STATE,
    severity: "warning",
    accept: { flag: false, file: "missing-records" },
    isStanding: true,
    about:
      "The source still keeps old records that the target lacks, so an application that reads from the beginning gets fewer records after a failover. In a compacted topic, the target also lacks each key that was not written again. The message gives one of these reasons:\n\n- The records precede the flow's start.\n- The copy is meant to have a shorter retention.\n- The copy has reached its `retention.bytes`, or its size is unknown.\n- The records had expired before a retention was raised.\n- They were deleted before the cluster became the standby.\n- Their age is unknown.\n\nIf an application needs the records, the printed replay mirrors them again, but duplicates the others. With equal offsets, or for records from before a `reverse`, [replace the copy](../guides/operating.md#replace-a-damaged-copy) instead.\n\nThis warning can hide a real loss in a copy that has a `retention.bytes`. A large copy's size is estimated from samples, so a deletion of less than a tenth of it can pass for that limit. In a tiered copy, any deletion can."
  },
  "copy-starts-earlier": {
    ...APPLICATION,
    severity: "warning",
    accept: { flag: false, file: "topic" },
    isStanding: true,
    about:
      "The source has deleted records that are not yet as old as its `retention.ms`, and the target still has them. Usually a team or Kafka Streams has purged the topic, which onceover does not mirror, or the topic has reached its `retention.bytes`. A new consumer would read them after a failover. If the purge was an accident, the copy is the only place that has them. Otherwise leave them, or delete them on the target too. A compacted topic gets [`keys-not-compared`](#keys-not-compared) instead, if its keys can be compared."
  },
  "contents-differ": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: "topic" },
    isOnlyInCommands: true,
    about:
      "Every record has one copy with its key and timestamp, but some values or headers are not what the flow's transforms return today. The usual cause is a transform that was changed after those records were mirrored. Accepting this finding hides no lost or duplicated record, because those are reported as `differences`."
  },
  "source-gap": {
    ...STATE,
    severity: "problem",
    accept: { flag: false, file: "missing-records" },
    precedence: 4,
    explains: ["partition-blocked", "partition-stalled"],
    headline: ({ source, topics }) => `"${source}" has lost unmirrored records of ${topics}`,
    remedy: "To accept the loss, start the flow once with on.source.gap: continue",
    about:
      "The source deleted records before they were mirrored, or lost them in a truncation of its log, and `on.source.gap: fail` blocks their partition. To accept the loss, start the flow once with `on.source.gap: continue`."
  },
  "source-gap-passed": {
    ...STATE,
    severity: "warning",
    accept: { flag: false, file: "missing-records" },
    about:
      "The flow has continued after a source gap, so the target may lack those records. The finding names the topic's latest gap, and stays until the topic has failed over."
  },
  "records-past-cut": {
    ...STRANDED,
    lacks: "some",
    severity: "problem",
    accept: { flag: false, file: "missing-records" },
    summarize: ({ records, source, subjects, target }) => [
      `"${source}" has ${records} of ${subjects} that never reached "${target}"`,
      `If a producer still writes to "${source}", stop it`
    ],
    explains: ["producers-active"],
    precedence: 1,
    headline: ({ records, source, target, topics }) =>
      `"${source}" has ${records} of ${topics} that never reached "${target}"`,
    remedy: "Stop the producers on the old primary, and then run reverse with --stranded mirror",
    about:
      "The old primary has records of a promoted topic that were never mirrored. They were in flight at an outage, or a producer still writes there. Stop any such producer. Then run `reverse` with `--stranded mirror` to copy the records, or with `--stranded leave` to go on without them. If the promotion was a mistake and the clients have not moved, run `resume` instead."
  },
  "target-topic-missing": {
    ...STATE,
    lacks: "all",
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    followsDenial: true,
    showsDenial: true,
    explains: ["task groups", "task settings"],
    headline: ({ target, topics }) => `"${target}" has no copy of ${topics}`,
    remedy: "Run the flow, which creates the topic, and fix what its status reports",
    about:
      "The target has no copy of a topic that the file selects. The copy was deleted, the flow could not create it, or the mirror may not DESCRIBE it."
  },
  "taken-for-heartbeats": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "topic" },
    headline: ({ topics }) => `a failover leaves out ${topics} as heartbeats`,
    remedy: "If an application uses the topic, map it to itself in topic.mapping",
    acceptableIf: "the topic holds a mirror's heartbeats",
    about:
      "A selected topic has a name like `devices.heartbeats`, but its first records are not heartbeats, or cannot be read. An empty topic is reported only if a group reads it. onceover treats it as a heartbeat topic of MirrorMaker 2: its copy has a prefix under every replication policy, and a failover leaves it out. That happens if the topic was compacted and empty, or unreadable, when the flow first saw it, if its prefixed copy already exists, or if the flow writes its own heartbeats under that name. If it is an application's topic and the flow keeps names, map the topic to itself in `topic.mapping`, delete the prefixed copy, and `replay` the topic. If the flow adds prefixes, promote the topic with `--topic`. If it does hold a mirror's heartbeats, allow this finding."
  },
  "source-topic-hidden": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    followsDenial: true,
    showsDenial: true,
    hidesSubject: true,
    headline: ({ source, topics }) => `"${source}" no longer shows ${topics} to the mirror`,
    remedy: "Grant the mirror's principal DESCRIBE, READ and DESCRIBE_CONFIGS on the topic",
    about:
      "The source no longer lists a topic that the flow has mirrored, and does not confirm that it was deleted. Usually the mirror has lost its ACLs on the topic, and the target lacks every record since then. Grant them again, or remove the DENY that the message names. A topic that was deleted together with its ACLs looks the same: add that one to `topics.exclude`."
  },
  "source-topics-unseen": {
    ...STATE,
    lacks: "possibly",
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    headline: ({ source, topics }) => `"${source}" may hide ${topics} from the mirror`,
    remedy: "Let the mirror DESCRIBE those topics, or add them to topics.exclude",
    about:
      "The file selects names that the mirror may not DESCRIBE on the source, because of a DENY or because it lacks an ALLOW. Brokers leave such topics out of every listing, so the flow would neither mirror them nor notice them. onceover finds the names in the source's ACLs, and cannot determine whether such a topic exists. Remove the DENY or grant the access. If those topics are to stay behind, add them to `topics.exclude`."
  },
  "source-topic-gone": {
    ...DELETION,
    severity: "note",
    about:
      "The source has deleted a topic that the flow has mirrored. Its copy stays on the target, and is promoted with the others."
  },
  "deleted-records-kept": {
    ...DAMAGE,
    severity: "risk",
    accept: { flag: true, file: "topic" },
    headline: ({ has, source, topics }) => `${topics} ${has} been recreated on "${source}"`,
    remedy:
      "Keep the copy, which alone has the old records. The next check that reads both clusters prints the choices",
    acceptableIf: "the applications may read the old records",
    about:
      "A source topic was deleted and recreated, and the flow has appended the new records to the same target topic. That topic still has records of the deleted one, so a group that starts at the beginning reads them. It is their only copy. If the deletion was an accident, [recover them](../guides/recovery.md#a-topic-was-deleted). If it was intended, [replace the copy](../guides/operating.md#replace-a-damaged-copy), which also removes the deleted topic's configs, partitions and group offsets from the target. Until then, `check` and the service show the findings about those as notes."
  },
  "padding-left": {
    ...STATE,
    severity: "problem",
    accept: { flag: false, file: false },
    clearedBy: "mirroring",
    headline: ({ target }) => `"${target}" still has padding that consumers would read`,
    remedy: "Keep the flow running until it has deleted the padding",
    about:
      "With `offsets: equal`, a target partition still has padding: the empty records that the flow writes to reach the source's first offset. Consumers would read those records. Run the flow until it has deleted the padding. If the source is lost during the padding, stop the flow, and delete the padding with `kafka-delete-records.sh` before `promote --force`."
  },
  "offsets-unequal": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: false },
    headline: ({ source, target }) => `some offsets on "${target}" may differ from those on "${source}"`,
    remedy:
      "Follow the remedy that the flow's status gives for that partition (docs/reference/mirrored.md#equal-offsets)",
    about:
      "With `offsets: equal`, a target partition does not have the source's offsets from some offset on, or could not be read. Stored offsets past that point are not valid on the target."
  },
  "schemas-not-mirrored": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "topic" },
    headline: ({ source }) => `the schemas of "${source}" are not mirrored`,
    remedy: "Set schema.registry.url for both clusters, and choose a schemas.mode",
    about:
      "The source has a schema registry, but the flow copies no schemas. A record names its schema by an id, which in another registry means another schema or none. [Mirror the schemas](mirrored.md#schemas), or accept the finding if the clients of both clusters share one registry."
  },
  "debezium-cannot-recover": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "topic" },
    headline: ({ target, topics }) => `Debezium could not recover ${topics} on "${target}"`,
    remedy: "Set failover.debezium.enabled: true",
    acceptableIf: "the connector will not move",
    about:
      "A topic holds a Debezium schema history. Debezium waits for a record at the last offset, which in the copy is a transaction marker, so the connector would not start. Set `failover.debezium.enabled: true`."
  },
  "debezium-not-checked": {
    ...APPLICATION,
    severity: "note",
    about:
      "The mirror may not READ some target topics, so it cannot recognize a Debezium schema history among them. If you use Debezium, grant that ACL."
  },
  "debezium-prepared": {
    ...STATE,
    severity: "note",
    about:
      "The command has appended a record without a value to a Debezium schema history, so that the connector can recover it. Debezium logs a warning when it skips that record."
  },
  "records-unordered": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    isOnlyInCommands: true,
    about:
      "You ran `promote --force` on a flow that does not keep partition order. The target may therefore lack records before the last mirrored offset, as well as those after it."
  },
  "target-transaction-open": {
    ...STATE,
    severity: "note",
    about: "A transaction is open in a target partition. Consumers with `read_committed` wait there until it ends."
  }
} as const satisfies FindingDefinitions
