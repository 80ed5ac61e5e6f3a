/** What the log and the status say about a pass of group sync. Pure. */
import type { GroupListing } from "../../kafka/admin/groups.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { listFirst } from "../../util/text.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import type { TaskReport } from "../../flow/control/tasks.ts"
import { IN_FLIGHT } from "../../offsets/bounds.ts"
import { type GroupOffset, isHeldByUnmirrored } from "./groupOffset.ts"
import {
  aboutFlow,
  aboutGroup,
  aboutTopic,
  findCause,
  type Finding,
  makeFinding,
  makeTaskNote
} from "../../flow/findings/finding.ts"

const STATE_TEXT: Readonly<Record<string, string>> = {
  active: "is left unchanged on the target",
  unmapped: "has no translated offset",
  unbegun: "has no translated offset yet",
  failed: "cannot be synced to the target"
}

const PROBLEM_STATES = new Set(["failed", "unmapped"])
const INFO_STATES = new Set(["active", "unbegun"])

/** The check of an intact log may take this long after an election, or under a quota. */
const SLOW_CHECK_MS = 30_000

/** A rejected commit names the target partition, since a transform may have chosen it. */
const partitionToReport = (row: GroupOffset): string =>
  row.state === "failed"
    ? partitionName(row.targetTopic, row.targetPartition)
    : partitionName(row.topic, row.partition)

/** One message per group and reason. Groups with the same reason have one cause. */
export const describeGroupStates = (
  rows: ReadonlyArray<GroupOffset>,
  states: ReadonlySet<string>,
  intervalMs = 0
): ReadonlyArray<Finding> => {
  const describe = ({ reason, state }: GroupOffset): string => `${STATE_TEXT[state] ?? state}: ${reason ?? ""}`
  const found = Map.groupBy(rows.filter((row) => states.has(row.state)), (row) => `group ${row.group} ${describe(row)}`)
  return [...found].flatMap(([message, [first, ...others]]) => {
    if (first === undefined) return []
    const where = others.length === 0 ? partitionToReport(first) : `${others.length + 1} partitions`
    const code = PROBLEM_STATES.has(first.state) ? "task-failed" : "task-note"
    return makeFinding(code, aboutGroup(first.group), first.topic === "" ? message : `${message} (${where})`, {
      id: describe(first),
      ...first.state === "unmapped" && { cause: { topic: first.topic } },
      // A group that reads a new topic, or records that are on their way, has no translated offset for a pass or two.
      ...(first.isTargetMissing === true || first.reason === IN_FLIGHT) && { graceMs: 3 * intervalMs },
      ...first.isLogUnchecked === true && { graceMs: 3 * intervalMs + SLOW_CHECK_MS }
    })
  })
}

/** One message for all groups: a principal with DESCRIBE on the cluster can list every group. */
const noteDeniedGroups = ({ name, source }: ResolvedFlow, rows: ReadonlyArray<GroupOffset>): ReadonlyArray<Finding> => {
  const groups = rows.filter(({ closed }) => closed).map(({ group }) => group)
  const message = `groups are not synced because the principal may not DESCRIBE them on "${source}": ${
    listFirst(groups)
  }`
  return groups.length === 0 ? [] : [makeTaskNote(name, message)]
}

const describeHeldGroups = (
  file: string,
  flow: ResolvedFlow,
  rows: ReadonlyArray<GroupOffset>
): ReadonlyArray<Finding> =>
  [...Map.groupBy(rows.filter(({ isHeld, state }) => isHeld === true && state !== "active"), ({ topic }) => topic)]
    .map(([topic, held]) => {
      const groups = listFirst([...new Set(held.map(({ group }) => group))])
      const message =
        `groups are not moved past the records that were produced to ${topic} on "${flow.target}", which they have not read: ${groups}. After a failover they would read the later records again`
      const command = makeCommand("resume", file, { flow: flow.name, topic, "pass-over": true })
      const remedies = [{ text: `To move them past those produced on "${flow.target}" instead`, command }]
      return makeFinding("task-failed", aboutTopic(topic), message, { remedies })
    })

const listGroups = (
  rows: ReadonlyArray<GroupOffset>,
  test: (row: GroupOffset) => boolean
): ReadonlyArray<string> => [...new Set(rows.filter(test).map(({ group }) => group))]

/** `file` is the configuration file. The messages have no counts, because each change of a message is logged. */
export const reportGroups = (
  file: string,
  flow: ResolvedFlow,
  all: ReadonlyArray<GroupOffset>,
  unreachable: GroupListing["unreachable"]
): TaskReport => {
  const unlisted = [...unreachable].map(([broker, error]) => {
    const message = `the groups that broker ${broker} of "${flow.source}" coordinates are not synced: ${error.message}`
    return makeFinding("task-failed", aboutFlow(flow.name), message, {
      cause: { ...findCause(error), cluster: "source" }
    })
  })
  const rows = all.filter(({ closed }) => closed !== true)
  const translate = (group: string, rewind: boolean) =>
    makeCommand("offsets translate", file, { flow: flow.name, group, commit: true, rewind })
  // The failover check reports this as a problem.
  const ahead = listGroups(rows, ({ state }) => state === "ahead").map((group) => {
    const message =
      `group ${group} has later offsets on "${flow.target}" than on "${flow.source}", and would skip records after a failover`
    const remedies = [{ text: "Unless its application has moved there, to rewind it", command: translate(group, true) }]
    return makeFinding("group-ahead", aboutGroup(group), message, { severity: "note", remedies })
  })
  const unmirrored = listGroups(rows, isHeldByUnmirrored).map((group) => {
    const message =
      `group ${group} is not moved past records that only "${flow.target}" has, and that it may not have read`
    const remedies = [{ text: "To let it skip them", command: translate(group, false) }]
    return makeFinding("unread-before-start", aboutGroup(group), message, { remedies })
  })
  return {
    isPartial: unreachable.size > 0,
    changed: rows.filter(({ targetCommitted, targetCurrent }) => targetCommitted !== targetCurrent).length,
    findings: [
      ...unlisted,
      ...describeGroupStates(rows, PROBLEM_STATES, flow.offsets.syncGroupsIntervalMs),
      ...describeHeldGroups(file, flow, rows),
      ...unmirrored,
      ...describeGroupStates(rows, INFO_STATES),
      ...ahead,
      ...noteDeniedGroups(flow, all)
    ]
  }
}
