/** The findings about groups and their offsets. */
import type { FindingDefinitions } from "../definition.ts"
import { ACTIVE_CLIENT, APPLICATION, DELETION, UNREAD } from "../kinds.ts"

export const GROUP_FINDINGS = {
  "consumers-active": {
    ...ACTIVE_CLIENT,
    severity: "problem",
    accept: { flag: false, file: false },
    isForFailover: true,
    summarize: ({ subjects }) => [`the consumers of ${subjects} are still running`],
    isOnlyInCommands: true,
    about:
      "A group has members on the old primary, or still commits there, so its offsets are not final. Stop its consumers, or use `promote --wait`. Consumers that assign their own partitions are no members, so `--wait` takes them for stopped only once they have read every record, or have committed nothing for 75 seconds. If they commit more rarely than that, stop them before you run the command."
  },
  "groups-left-behind": {
    ...APPLICATION,
    severity: "problem",
    accept: { flag: true, file: "group" },
    headline: ({ groups }) => `a failover leaves ${groups} behind`,
    remedy: "Set groups.exclude to the groups that are not to move",
    acceptableIf: "the group is not to move",
    about:
      "An application's group would not be moved, because its id matches the default of `groups.exclude`. That may not be what you intended. Set `groups.exclude` yourself to decide which groups stay."
  },
  "group-not-movable": {
    ...UNREAD,
    severity: "problem",
    isAboutGroupSync: true,
    lastsIf: "rejected",
    accept: { flag: true, file: "group", synonyms: ["group-not-ready"] },
    isForFailover: true,
    clearedBy: "translating",
    follows: ["source", "target"],
    followsDenial: true,
    mayCauseRereads: true,
    headline: ({ groups, target }) => `${groups} cannot be moved to "${target}"`,
    remedy: "Fix that cause or, if the group is not to move, add it to groups.exclude",
    about:
      "A group's offset cannot be translated or committed. For example, the group has members on the target, its id belongs to a group of another type there, or the mirror may not READ the group or the topic there. After a failover, the group would start at the last offset that was synced to the target, or at its `auto.offset.reset` if none was. The message gives the cause and the remedy. `promote --force` reports the groups that group sync had to leave alone, with a command that needs only the target."
  },
  "offsets-may-expire": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    isOnlyInCommands: true,
    summarize: (
      { subjects, target }
    ) => [`the offsets of ${subjects} on "${target}" may expire before a full offsets.retention.minutes`],
    about:
      "`promote --force` could not give a group's offsets on the target a full `offsets.retention.minutes`. Either the commit failed, or the group is a classic group that has had members there, whose retention counts from when the last one left. A rehearsal leaves every classic group like that, so this case is only a note and an item of the checklist. Start its consumers soon: once the offsets have expired, they start at their `auto.offset.reset`."
  },
  "group-hidden": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    followsDenial: true,
    hidesSubject: true,
    headline: ({ groups, source }) => `the mirror may not describe ${groups} on "${source}"`,
    remedy: "Grant the mirror's principal DESCRIBE on the group and on the cluster",
    about:
      "The principal may not describe a group, or may not list all groups. Such a group is not moved, and onceover cannot see whether it still runs. Grant the ACL, remove the DENY that the message names, or exclude the group."
  },
  "groups-not-synced": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: false },
    headline: ({ target }) => `group offsets are not synced to "${target}"`,
    remedy: "Set offset.map.enabled: true and sync.group.offsets.enabled: true",
    about:
      "The groups' offsets are not synced to the target. Either group sync is off, which is the default of a MirrorMaker file, or the flow has no offset map. After a forced failover, each group would start at its `auto.offset.reset`, or at old offsets. Set `sync.group.offsets.enabled: true`, or exclude the groups that will never move. An excluded group gets no checkpoints either, and `promote` leaves it behind. A planned `promote` moves the other groups even without group sync, unless the flow has no offset map."
  },
  "offsets-only-on-target": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    followsRecreation: true,
    headline: ({ groups, has, target }) => `${groups} ${has} offsets that only "${target}" has`,
    remedy: "Give the group offsets in those partitions on the primary too",
    acceptableIf: "the group is to resume at these offsets",
    about:
      "A group has offsets in a topic or partition on the target, but none on the source. Usually they or the topic were deleted on the source, or a test on the target used the group's id. On the source, the group would start at its `auto.offset.reset`. On the target, it would resume at the old offsets, and may skip records. Delete the offsets on the target too. After `promote --force`, the old primary may instead have offsets that were never synced. Keep those, and allow this finding."
  },
  "own-offsets-on-target": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    mayCauseRereads: true,
    headline: ({ groups, has, target }) => `${groups} already ${has} other offsets on "${target}"`,
    remedy: "If the application runs on both clusters, add the group to groups.exclude",
    about:
      "In a two-way mirror, a group reads the copy of one of the target's topics, and would resume in the original after a failover. It already has other offsets there, which `promote` did not commit and does not replace. If they are left from an earlier stay on the target, delete them before the application starts, and run `promote`. If they belong to an application that runs on the target, exclude the group."
  },
  "group-only-on-target": {
    ...DELETION,
    severity: "warning",
    accept: { flag: true, file: "group" },
    isForFailover: true,
    followsRecreation: true,
    about:
      "A group without members has offsets in a mirrored topic on the target, but does not exist on the source. If you deleted it so that its application starts over, it would skip records after a failover, so delete its offsets on the target with the printed command. If its application consumes only on the target, add it to `groups.exclude`."
  },
  "group-reads-deleted": {
    ...APPLICATION,
    severity: "warning",
    accept: { flag: true, file: "group" },
    clearedBy: "stopping",
    about:
      "The source has deleted records that a group has not read, and the topic's retention does not explain that. Usually someone purged them with DeleteRecords, which onceover does not mirror. On the source the group would never get them, but on the target it would. The printed commands move it past them, before or after the failover, while it has no members on the target. If the source's log was also truncated, those commands may skip records that it has lost by accident, so the finding first advises to leave the group where it is. For a share group, use the `kafka-share-groups.sh` of Kafka 4.4 or later."
  },
  "group-reads-aborted": {
    ...APPLICATION,
    severity: "warning",
    accept: { flag: true, file: "group" },
    about:
      "A group has yet to pass records of an aborted transaction on the target, which a mirror process has usually left when it died. A consumer with `read_uncommitted` reads them, and then their committed copies too. onceover cannot see a consumer's `isolation.level`. Set it to `read_committed`, or let the group catch up on the source before it moves."
  },
  "aborted-not-counted": {
    ...APPLICATION,
    severity: "note",
    about:
      "`promote` could not read all the records that a group has ahead of it on the target, because the group lags far or a transaction is open there. It reads for 5 seconds, and a dry run for 30. Some of the rest may be aborted, so let the group read with `read_committed`, or let it catch up on the source."
  },
  "share-group-stalls": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    clearedBy: "reading",
    isOnlyInCommands: true,
    about:
      "A share group has a run of aborted records ahead of it on the target that is at least as long as its `share.partition.max.record.locks`. With `read_committed`, Kafka 4.4.0 delivers nothing after such a run. The flow keeps its transactions short enough for the default, but only once it has seen a share group on the topic. Let the group catch up on the source. If it has moved already, wait until it has stalled, stop its members, and move it past the run with the printed command. Running that command earlier skips records."
  },
  "client-reads-markers": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    headline: ({ groups, target }) => `${groups} would read transaction markers on "${target}"`,
    remedy: "Give the application a client library that skips markers (docs/reference/guarantees.md#client-libraries)",
    acceptableIf: "the application ignores those records",
    about:
      "The client ids of a group's members show a library that hands transaction markers to the application, as records whose value is six zero bytes. An exactly-once copy has a marker after every transaction. [Change the library or the application](guarantees.md#client-libraries), or choose a mode without transactions before the first run. kafka-python-ng has the client ids of kafka-python 2.1.0 and 2.2.0 to 2.2.3, so those are reported too. The flow remembers the library until the group has other members on the source. If the application never sees those records, or skips them, accept the finding."
  },
  "group-config-differs": {
    ...APPLICATION,
    severity: "warning",
    accept: { flag: true, file: "group" },
    about:
      "A group has a config on the source, such as `share.auto.offset.reset`, that has another value on the target. Group configs stay with their cluster, so the application would behave differently after a failover, and a share group may skip the first records of a new topic. Copy them with the printed command. If the target rejects a value, raise the limit in its broker configs first."
  },
  "group-dead-letters-differ": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group", synonyms: ["group-config-differs"] },
    headline: ({ groups, target }) => `records that ${groups} would reject on "${target}" miss their dead-letter topic`,
    remedy: "Give the group its dead-letter configs on the standby, with kafka-configs.sh",
    acceptableIf: "the application can do without those records",
    about:
      "A share group has a dead-letter topic on the source, and none or another on the target. Group configs stay with their cluster, so after a failover the records that the group rejects would not reach that topic. Make sure that the target has the topic, and copy the configs with the printed command. If the target's version has no dead-letter topics for share groups, upgrade it or accept the finding."
  },
  "group-configs-not-checked": {
    ...APPLICATION,
    severity: "note",
    about:
      "The mirror could not read the configs of some share groups, so it cannot report those that the target lacks. Grant it DESCRIBE_CONFIGS on the groups on both clusters, or compare them with `kafka-configs.sh --describe --entity-type groups`."
  },
  "group-split": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    mayCauseRereads: true,
    headline: ({ groups, target }) => `${groups} would lack a topic on "${target}"`,
    remedy: "Mirror that topic too",
    acceptableIf: "the application can do without that topic",
    about:
      "The command moves a group's offsets for some topics, but the group also reads another topic, which is not part of this move. If that topic is mirrored, move the group with `promote --group`. Otherwise add the topic to the file."
  },
  "unread-records": {
    ...APPLICATION,
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    clearedBy: "reading",
    headline: ({ groups, target }) => `"${target}" lacks unread records of ${groups}`,
    remedy: "Let the group read them on the primary first",
    about:
      "A group has not read records that the target lacks, either because they are older than the offset at which the flow started, or because the target has deleted them. Let the group read them on the source first or, if it is abandoned, delete it there. Records that are older than the source's `retention.ms` do not count."
  },
  "unread-deleted": {
    ...APPLICATION,
    severity: "warning",
    accept: { flag: true, file: "missing-records" },
    clearedBy: "reading",
    about:
      "A group has not read old records that the target lacks. If the application needs them, let the group read them on the source first. `promote --wait` reports this before it waits for the clients.\n\nThat is usually the problem `unread-records`. It is only a warning in these cases:\n\n- The source has deleted some of the group's unread records too, as happens to an abandoned group.\n- An earlier move has put the group at the start of the source's log, and it has not run there.\n- In a failback, the target had deleted the records while it was the primary, and it keeps records as long as the source does. A raised retention counts from the next config sync, or at once if the topic is paused.\n\nThe first two cases apply only if the topic has just the warning `copy-starts-later` for those records, and they do not precede the flow's start."
  },
  "unread-expired": {
    ...APPLICATION,
    severity: "note",
    about:
      "A group has not read records that the target lacks, but they are older than the source's own `retention.ms`. The source has them only until it deletes their segment, so no application can rely on them. Usually the group is abandoned."
  },
  "unread-before-start": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    followsRecreation: true,
    headline: ({ groups, target }) => `${groups} would skip records that only "${target}" has`,
    remedy: "Let the application read them on the standby first",
    about:
      "A group would be moved past records that only the target has, and that it is not known to have read. Either the source has lost them, because a topic was deleted or a log truncated, or they are older than the offset at which the other direction started. Group sync holds the group before them, so after `promote --force` it reads them, and repeats the later records. `offsets translate --commit` moves it past them, and so does a planned `promote` that allows this finding. A busy group can get this finding although it has read everything, because Kafka keeps only a group's latest commit. If you know that it has read those records, run the printed command. A shorter `sync.group.offsets.interval.seconds` makes that rarer."
  },
  "group-rereads": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    clearedBy: "translating",
    mayCauseRereads: true,
    headline: ({ groups, target }) => `${groups} may read records again on "${target}"`,
    remedy: "Let the group catch up on the primary first",
    acceptableIf: "the application tolerates duplicates",
    about:
      "A group will read some records again on the target. The records that it has read and those that it has not are mixed there, for example because they were mirrored out of order, or because [both clusters produce](../guides/two-regions.md#order-and-rereads). onceover places the group before the first unread one. A share group likewise gets the records again that it has [finished after its start offset](mirrored.md#share-groups). If the group lags, letting it catch up on the source often avoids that. `promote --group` also reports a group that has read further on the source in a topic that is already promoted, and gives the command that moves it forward. `promote` gives the same command if it has moved a group, but could not advance it past the records that the flow wrote meanwhile."
  },
  "group-ahead": {
    ...APPLICATION,
    severity: "risk",
    isAboutGroupSync: true,
    accept: { flag: true, file: "group", synonyms: ["group-not-ready"] },
    headline: ({ groups, is, target }) => `${groups} ${is} ahead on "${target}"`,
    remedy: "Unless its application has moved, rewind the group with offsets translate --commit --rewind",
    about:
      "A group has later offsets on the target, and onceover cannot prove that it committed them itself. If its application already runs on the target, record the move with the printed `promote --group` command, which leaves the offsets of a running group as they are. If a test has used the group's id, the application would skip records unless you rewind the group with `offsets translate --commit --rewind`."
  },
  "group-unverified": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    headline: ({ groups, target }) => `the offsets of ${groups} on "${target}" could not be verified`,
    remedy: "Let the group catch up on the primary first",
    acceptableIf: "an earlier mirror has synced those offsets, and the group was not reset since",
    about:
      "A group lags among records whose target offsets onceover knows only approximately, such as the copies of an earlier mirror. Its offset on the target is within that range, and onceover did not commit it. The group keeps that offset, also under `--rewind`, because the approximate one may be the start of the partition. Once the group has read past those records on the source, its offset is translated exactly. After a take-over, that happens if the copy of the group's next record was not found, as without READ, under `LogAppendTime`, or after the search's minute. `offsets translate` shows such an offset as `kept`, and with `\"unverified\": true` in `--json`."
  },
  "commit-metadata": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    clearedBy: "stopping",
    headline: ({ groups, target }) => `the commit metadata of ${groups} may be wrong on "${target}"`,
    remedy: "Let the application finish all its records on the primary first",
    acceptableIf: "the metadata has no offsets",
    about:
      "A group has commit metadata that onceover does not understand, and its offsets differ on the target. Some clients, such as Confluent's Parallel Consumer, list unfinished offsets there. Let the application finish its records before it moves."
  },
  "group-ahead-of-mirror": {
    ...APPLICATION,
    severity: "problem",
    lastsIf: "paused",
    accept: { flag: false, file: false },
    clearedBy: "mirroring",
    isOnlyInCommands: true,
    about:
      "A group that `promote --group` moves has read records that are not mirrored yet, and would read them again on the target. The command waits for the mirror, and reports this only if the topic is paused or the mirror makes no progress."
  },
  "group-on-both-sides": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    headline: ({ groups, has }) => `${groups} ${has} committed on both clusters`,
    remedy: "Stop its consumers on one of the clusters",
    acceptableIf: "the application may process records twice",
    about:
      "A group that `promote --group` has moved has committed on the old cluster since, so it may process records on both clusters. Stop the consumers that should not run. If the application went back on purpose, move the group back with `promote --group --to`."
  },
  "streams-state-left": {
    ...APPLICATION,
    severity: "problem",
    accept: { flag: false, file: false },
    isOnlyInCommands: true,
    about:
      "A Kafka Streams application cannot move without its changelog and repartition topics, because it writes to them. Name them with `--topic` or `--topics`."
  },
  "moved-offsets-gone": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "group" },
    headline: ({ groups, target }) => `the offsets of ${groups} are gone on "${target}"`,
    remedy: "Commit them again with offsets translate --commit",
    acceptableIf: "the group is to start over",
    about:
      "A group that `promote --group` has moved no longer has offsets on the target, because they expired or the group was deleted. It would start at its `auto.offset.reset`. You can commit the offsets that it got at its move again. The group then skips nothing, but reads again what it has processed on the target since."
  }
} as const satisfies FindingDefinitions
