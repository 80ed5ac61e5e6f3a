/** The findings about groups and their offsets. */
import type { FindingDefinitions } from "../definition.ts"

export const GROUP_FINDINGS = {
  "consumers-active": {
    severity: "problem",
    isAcceptable: false,
    isTransient: true,
    about:
      "A group has members on the old primary, or still commits there, so its offsets are not final. Stop its consumers, or use `promote --wait`."
  },
  "groups-left-behind": {
    severity: "problem",
    isAcceptable: true,
    about:
      "Only the default of `groups.exclude` leaves out an application's group. Set `groups.exclude` yourself to decide which groups stay."
  },
  "group-not-movable": {
    severity: "problem",
    isAcceptable: true,
    acceptedBy: "groups-left-behind",
    isTransient: true,
    about:
      "A group's offset cannot be translated or committed, or the group has members on the target. It would start at an older offset there, or at its `auto.offset.reset`."
  },
  "group-hidden": {
    severity: "risk",
    isAcceptable: true,
    acceptedBy: "groups-left-behind",
    about:
      "The principal may not describe a group, or may not list all groups. Such a group is not moved, and onceover cannot see whether it still runs. Grant the ACL, or exclude the group."
  },
  "groups-not-synced": {
    severity: "risk",
    isAcceptable: true,
    acceptedBy: "groups-left-behind",
    about:
      "The flow has no offset map, or group sync is off and the source is down. Groups start at their `auto.offset.reset` on the target."
  },
  "group-split": {
    severity: "risk",
    isAcceptable: true,
    about:
      "A group that moves also reads a topic in which its offsets do not move. If that topic is mirrored, move the group with `promote --group`. Otherwise add the topic to the file."
  },
  "unread-records": {
    severity: "problem",
    isAcceptable: true,
    about:
      "A group has not read records that the target lacks, because they precede the flow's start or the target has deleted them. Let the group read them on the source first."
  },
  "unread-before-start": {
    severity: "risk",
    isAcceptable: true,
    acceptedBy: "unread-records",
    about:
      "A failback moves a group past records that it has never read. They precede the flow's start, so only the cluster that the group returns to has them."
  },
  "group-rereads": {
    severity: "risk",
    isAcceptable: true,
    isTransient: true,
    about:
      "A group will read records again on the target, because no single offset there separates what it has read from what it has not. If the group lags, letting it catch up on the source often avoids that."
  },
  "group-ahead": {
    severity: "risk",
    isAcceptable: true,
    about:
      "A group has later offsets on the target, and onceover cannot prove that it committed them itself. A test may have used the group's id. The group would skip records unless you rewind it with `offsets translate --commit --rewind`."
  },
  "commit-metadata": {
    severity: "risk",
    isAcceptable: true,
    isTransient: true,
    about:
      "A group has commit metadata that onceover does not understand, and its offsets differ on the target. Some clients, such as Confluent's Parallel Consumer, list unfinished offsets there. Let the application finish its records before it moves."
  },
  "group-ahead-of-mirror": {
    severity: "problem",
    isAcceptable: false,
    isTransient: true,
    about:
      "A group that `promote --group` moves has read records that are not mirrored yet, and would read them again on the target. The command waits for the mirror, and reports this only if the topic is paused or the mirror makes no progress."
  },
  "group-on-both-sides": {
    severity: "risk",
    isAcceptable: true,
    about:
      "A group that `promote --group` has moved has committed on the old cluster since, so it may process records on both clusters. Stop the consumers that should not run. If the application went back on purpose, move the group back with `promote --group --to`."
  },
  "streams-state-left": {
    severity: "problem",
    isAcceptable: false,
    about:
      "A Kafka Streams application cannot move without its changelog and repartition topics, because it writes to them. Name them with `--topic` or `--topics`."
  },
  "moved-offsets-gone": {
    severity: "risk",
    isAcceptable: true,
    about:
      "A group that `promote --group` has moved no longer has offsets on the target, because they expired or the group was deleted. It would start at its `auto.offset.reset`. Committing the offsets of its move again skips nothing, but it rereads what it has read on the target since."
  }
} as const satisfies FindingDefinitions
