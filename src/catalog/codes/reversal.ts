/** The findings about mirroring promoted topics back. */
import type { FindingDefinitions } from "../definition.ts"
import { DELETION, STATE } from "../kinds.ts"

export const REVERSAL_FINDINGS = {
  "own-topic": {
    ...STATE,
    severity: "note",
    isTooLateAfter: "promote",
    summarize: ({ source, subjects, target }) => [
      `"${target}" gets no copy of ${subjects} that "${source}" may have had before the failover`
    ],
    about:
      "The new primary had this topic before the failover, and the flow never wrote it. It is not copied to the standby, although `topics` selects it. To mirror it, run `reverse --topic`."
  },
  "other-flow-topic": {
    ...STATE,
    severity: "note",
    about:
      "After `reverse`, a flow also mirrors the new topics of the new primary. It leaves this topic out, because another flow writes it. Fail it over and back with the flow that writes it."
  },
  "deleted-topic-kept": {
    ...DELETION,
    severity: "note",
    about:
      "A mirrored topic was deleted on one cluster. The other cluster keeps its topic, and onceover does not bring the deleted one back by itself. If you no longer need the topic, delete it on the other cluster too. Otherwise, once the cluster that has it is the primary, mirror it again with `reverse --topic`."
  },
  "topic-on-both-sides": {
    ...STATE,
    lacks: "all",
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    headline: ({ is, target, topics }) => `${topics} ${is} not mirrored, because "${target}" has other records there`,
    remedy: "If applications use both topics, add the name to topics.exclude",
    about:
      "Both clusters have a topic of this name, and the standby's is not a copy of the primary's. onceover does not merge them, so the topic is not protected. Save what you need from the standby's topic, delete it, and run `reverse --topic`."
  },
  "topic-not-reversed": {
    ...STATE,
    lacks: "possibly",
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    explains: ["group-split"],
    precedence: 1,
    headline: ({ is, target, topics }) => `${topics} ${is} not mirrored to "${target}"`,
    remedy: "Run reverse with --topic for it",
    about:
      "The primary has a topic that the file selects, but no direction mirrors it. That happens, for example, because `reverse --topic` named only other topics, or because the standby's topic was deleted while clients still write to the primary's. A failback would leave its records behind. Run `reverse --topic` for it."
  },
  "standby-only-topic": {
    ...STATE,
    severity: "note",
    about:
      "Only the old primary has records of this topic. It was created there just before the failover, or after it. It is mirrored after the failback, unless a client writes to a topic of that name on the new primary meanwhile."
  },
  "topic-stranded": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    isOnlyInCommands: true,
    about:
      "The old primary has a topic that the flow found only after the promotion, so the new primary has none of its records. To use the topic on the new primary, run `resume --topic` and then `promote --topic` for it. If you accept the finding instead, the topic stays on the old primary, and is mirrored after the failback."
  },
  "topic-recreated": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    isOnlyInCommands: true,
    about:
      "The topic was deleted and recreated on one cluster, so the two topics of that name no longer correspond. Save what you need from the standby's topic, delete it, and run `reverse --topic`, which makes a new copy. With `--allow`, the other topics are reversed without it."
  },
  "topic-truncated": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    isOnlyInCommands: true,
    about:
      "The topic's log on the old primary was truncated, so it lacks records that were mirrored from it earlier. Delete the topic there, and run `reverse --topic`, which makes a new copy. With `--allow`, the other topics are reversed without it."
  },
  "topic-irreversible": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: false },
    isOnlyInCommands: true,
    about:
      "The topic cannot be mirrored back, for example because it has another name on the target, or another flow writes it too. The message has the remedy. With `--allow`, the other topics are reversed, and this one keeps its state. If there are none, `reverse` fails despite `--allow`."
  },
  "flow-partly-reversed": {
    ...STATE,
    severity: "note",
    about:
      "You have reversed only some of the flow's topics. If a topic is now created on the new primary, onceover does not mirror it. Once all topics are promoted, run `reverse` without `--topic`."
  },
  "reverse-flow-blocked": {
    ...STATE,
    severity: "problem",
    accept: { flag: false, file: false },
    isOnlyInCommands: true,
    about:
      "The opposite direction could not run, because of the flow's settings or a missing ACL. Nothing was changed. `check --print-acls` lists the grants for both directions."
  },
  "reverse-flow-limited": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: false },
    isOnlyInCommands: true,
    about:
      "The opposite direction would copy records, but lacks an ACL for another task, such as syncing group offsets or topic configs. `check --print-acls` lists the grants for both directions."
  },
  "replay-waiting": {
    ...STATE,
    severity: "problem",
    accept: { flag: false, file: false },
    isOnlyInCommands: true,
    about:
      "A replay was requested for a promoted topic, and would start when the topic is next mirrored in that direction. Withdraw it with `replay --cancel` before you reverse the topic."
  },
  "stranded-records": {
    ...STATE,
    severity: "problem",
    needsStrandedChoice: true,
    accept: { flag: false, file: "missing-records" },
    summarize: ({ records, source, subjects, target }) => [
      `"${target}" has ${records} of ${subjects} that never reached "${source}"`
    ],
    isOnlyInCommands: true,
    about:
      "The old primary has records that never reached the new one. Choose `--stranded mirror` to copy them after the newer records, or `--stranded leave` to keep them on the old primary only."
  },
  "stranded-in-compacted": {
    ...STATE,
    severity: "problem",
    needsStrandedChoice: true,
    accept: { flag: false, file: "missing-records" },
    summarize: ({ records, source, subjects, target }) => [
      `"${target}" has ${records} of ${subjects} that cannot be copied to "${source}"`,
      "The topics may be compacted, so a late copy could replace a key's newer value"
    ],
    isOnlyInCommands: true,
    about:
      "A compacted topic has stranded records. Their copies would follow newer records, so compaction would keep a key's older value. Reverse that topic with `--topic` and `--stranded leave`, and then the others."
  },
  "stranded-expired": {
    ...STATE,
    severity: "note",
    summarize: ({ records, source, subjects, target }) => [
      `"${target}" has deleted up to ${records} of ${subjects} that never reached "${source}"`
    ],
    about:
      "The old primary has deleted offsets that were never mirrored, usually because its retention ran out during the outage. Any records at those offsets are lost. The count may be too high, because not every offset holds a record. The remaining stranded records can still be copied."
  },
  "stranded-read": {
    ...STATE,
    severity: "note",
    summarize: ({ source, subjects, target }) => [
      `${subjects} read stranded records on "${target}"`,
      `With --stranded mirror, they read up to this many again on "${source}"`
    ],
    about:
      "A group read stranded records on the old primary before the failover. `--stranded mirror` copies them to the new primary, where the group processes them a second time. The count comes from the group's committed offsets."
  },
  "stranded-output": {
    ...STATE,
    severity: "note",
    isTooLateAfter: "reverse",
    summarize: ({ source }) => [
      "does an application that consumes also write its results to one of these topics? If none does, ignore this note",
      `Otherwise it writes them again on "${source}" when it reads the copies of its input, so copying its results too duplicates them`
    ],
    about:
      "Several topics have stranded records, and a group read some of them before the failover. If that application writes its results to this topic, copying both topics duplicates the results, because the application processes the copied input again. onceover cannot determine which application writes a topic, so it asks. If none of your consumers produces, ignore the note. Otherwise, first run `reverse --topic OUTPUT --stranded leave` for each topic that holds only such results, and then `reverse --stranded mirror` for the rest."
  },
  "stranded-unread": {
    ...STATE,
    severity: "note",
    summarize: ({ subjects }) => [
      `${subjects} did not read all the stranded records`,
      "With --stranded leave, they skip this many"
    ],
    about:
      "A group has not read some stranded records. With `--stranded leave` they stay on the old primary, and a failback moves the group past them. The count comes from the group's committed offsets."
  },
  "stranded-reread": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: "group" },
    isOnlyInCommands: true,
    about:
      "`--stranded mirror` has copied stranded records to the new primary, where they come after the newer records. On the old primary, they come before those records. If a group has not read the copies by the failback, it resumes at the first stranded record, and reads all the newer records again. Let the group catch up before the failback."
  },
  "clients-not-moved": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: false },
    isOnlyInCommands: true,
    about:
      "A promoted topic has running consumers on the old primary, and neither consumers nor new records on the new one. Its applications have probably not moved, for example because `promote --force` was run by mistake. `reverse` would make their topic the standby, and with `standby.read.only` it would block their writes. Move the applications, or call the move off with `resume`. Pass `--allow` only if no producer uses the topic on the old primary."
  },
  "clients-not-checked": {
    ...STATE,
    severity: "note",
    isOnlyInCommands: true,
    about:
      "`reverse` could not check whether the applications have moved. It could not read some groups, and has found neither consumers nor new records in the named topics on the new primary. That does not stop the command, because the new primary needs a standby. Check yourself that no application still uses those topics on the old primary."
  },
  "written-since-reversal": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    isOnlyInCommands: true,
    about:
      "An earlier `reverse` stopped one direction, and the other has no record of having started. Since then, the topic has grown on the cluster that would become the standby. Either that command was interrupted and a producer was left behind, or the clients have failed back and a control topic was lost. In the second case, `reverse` would block their writes and mirror into their topic. Pass `--allow` only if no client uses the topic there."
  },
  "target-only-records": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    isOnlyInCommands: true,
    about:
      "Another producer, such as a test, wrote to the standby before it was promoted. Those records are not mirrored back. With `--allow` they stay on that cluster only, and a group that has not read them by the failback never does."
  }
} as const satisfies FindingDefinitions
