/** What one group would skip or read again if it resumed at its translated offsets. Pure. */
import { GROUPS_TASK } from "../../flow/status/taskAges.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import { listFirst } from "../../util/text.ts"
import { partitionName, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { makeGroupCommand } from "../../flow/findings/adminCommand.ts"
import { type CommandWords, makeCommand } from "../../flow/findings/commandText.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { aboutGroup, type Finding, IF_INTENDED, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { inOrder, toSteps } from "../../flow/findings/remedy.ts"
import { IN_FLIGHT } from "../../offsets/bounds.ts"
import type { AssessedOffset } from "../../sync/groups/groupPass.ts"
import type { GroupExcuse } from "../../sync/groups/missedRecords.ts"
import type { TopicSnapshot } from "./snapshot.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

type Offsets = ReadonlyArray<AssessedOffset>

interface OffsetContext extends Pick<TopicSnapshot, "file" | "flow" | "records"> {
  readonly targetAddress: ClusterAddress
  /** The file has a flow from the target to the source. */
  readonly hasOppositeFlow: boolean
}

type OffsetRule = (at: OffsetContext, group: string, offsets: Offsets) => ReadonlyArray<Finding>

const listPartitions = (offsets: Offsets): string => listFirst([...new Set(offsets.map(partitionNameOf))])

const STUCK_STATES: ReadonlySet<string> = new Set(["active", "unmapped", "unbegun", "failed"])

/** Whether the offset needs a commit that the target does not get. A group that runs ahead there needs none. */
export const isStuck = ({ ahead, state }: AssessedOffset): boolean =>
  STUCK_STATES.has(state) && (state !== "active" || ahead === null)

/** For a group that was started on the target without `promote --group`. Its members keep their offsets. */
export const adviseOnUnannouncedMove = (file: string, { name, target }: ResolvedFlow, group: string): Remedy => ({
  text: `If its application has moved to "${target}", to record the move`,
  command: makeCommand("promote", file, {
    flow: name,
    group,
    to: target,
    allow: ["group-ahead", "group-unverified", "group-not-movable"]
  })
})

export const EXCLUDE_SECOND_INSTANCE: Remedy = {
  text: "If it is an application that runs on both clusters, add the group to groups.exclude"
}

/** Gives a group its translated offsets, whatever it has on the target. Null: every group. */
export const makeRewindCommand = (file: string, flow: ResolvedFlow, group: string | null): CommandWords =>
  makeCommand("offsets translate", file, {
    flow: flow.name,
    group,
    "all-groups": group === null,
    commit: true,
    rewind: true
  })

/** With a flow each way, the flow that leads to an application's cluster sees a test on the other one as the group to sync. */
const adviseOnTestAtSource = ({ source, target }: ResolvedFlow): Remedy => ({
  text:
    `If its application runs only on "${target}", and a test has used its id on "${source}", delete the group on "${source}"`
})

/** For a group that has a life of its own on the target. One that runs there may have moved, and would repeat its work after a rewind. */
export const adviseOnLocalGroup = (
  { file, flow, hasOppositeFlow }: Pick<OffsetContext, "file" | "flow" | "hasOppositeFlow">,
  group: string,
  { isRunning }: { readonly isRunning: boolean }
): ReadonlyArray<Remedy> => [
  EXCLUDE_SECOND_INSTANCE,
  isRunning ?
    { text: `If it is a test, stop its consumers on "${flow.target}". This finding then has the next step` } :
    {
      text:
        `If that was a test on "${flow.target}", or the group runs only on "${flow.source}", to give it its translated offsets`,
      command: makeRewindCommand(file, flow, group)
    },
  ...hasOppositeFlow ? [adviseOnTestAtSource(flow)] : [],
  adviseOnUnannouncedMove(file, flow, group)
]

const adviseOnStuck = (at: OffsetContext, group: string, stuck: Offsets): ReadonlyArray<Remedy> => {
  const { file, flow, targetAddress } = at
  if (stuck.some(({ obstacle }) => obstacle === "type")) {
    const kind = stuck.some((offset) => offset.kind === "share") ? "consumer" : "share"
    const command = makeGroupCommand(kind, targetAddress, { delete: true, group })
    return [
      ...inOrder(
        { text: `If no application uses the group on "${flow.target}", to delete it there`, command },
        { text: "Then, to give the group its translated offsets", command: makeRewindCommand(file, flow, group) }
      ),
      { text: "Otherwise, give one of the two applications another group id" }
    ]
  }
  const local = stuck.find(({ obstacle }) => obstacle === "local")
  if (local !== undefined) return adviseOnLocalGroup(at, group, { isRunning: local.isRunning === true })
  if (stuck.some(({ obstacle }) => obstacle === "away")) {
    return [
      {
        text:
          `It has also committed on "${flow.source}". Follow the status of the flow from "${flow.target}", which names it`
      }
    ]
  }
  if (stuck.some(({ obstacle }) => obstacle === "acl")) return [{ text: "Grant that ACL, which a commit needs" }]
  if (stuck.some(({ obstacle }) => obstacle === "other-writer")) {
    return [{ text: "Add the group to groups.exclude, and reset it by timestamp after a failover" }]
  }
  if (stuck.some(({ state }) => state === "active")) {
    return [{ text: "Stop its consumers there" }, adviseOnUnannouncedMove(file, flow, group)]
  }
  if (stuck.some(({ isLogUnchecked }) => isLogUnchecked === true)) {
    return [{ text: "Run the flow, and fix what its status reports" }]
  }
  const isInFlight = stuck.some(({ reason }) => reason === IN_FLIGHT)
  return [{
    text: isInFlight ? "Let the flow run until it has mirrored them" : "Fix that, or set its offsets yourself"
  }]
}

/** An offset that was synced before another writer became known is no safer than none. */
const describeStart = (stuck: Offsets): string => {
  if (!stuck.some(({ obstacle }) => obstacle === "other-writer")) return ""
  return stuck.some(({ targetCurrent }) => targetCurrent !== null)
    ? ". Its offsets there may skip records"
    : ". It would start there at its auto.offset.reset"
}

const findStuck: OffsetRule = (at, group, offsets) =>
  [...Map.groupBy(offsets.filter(isStuck), ({ reason, state }) => reason ?? state)].map(([reason, stuck]) => {
    const where = stuck.some(({ topic }) => topic === "") ? "" : ` in ${listPartitions(stuck)}`
    return makeFinding(
      "group-not-movable",
      aboutGroup(group),
      `group ${group} cannot be moved to "${at.flow.target}"${where}: ${reason}${describeStart(stuck)}`,
      { remedies: adviseOnStuck(at, group, stuck), cause: { task: GROUPS_TASK } }
    )
  })

/** Null if one of the counts is unknown. */
const addUp = (counts: ReadonlyArray<number | null>): number | null =>
  counts.every((count) => count !== null) ? sum(counts) : null

const countMissed = (offsets: Offsets): number | null => addUp(offsets.map(({ missedRecords }) => missedRecords))

/** Reports unread records that the target has deleted, for a moved group, whose source offsets no longer show what it has read. */
export const reportOvertaken = ({ flow }: TopicSnapshot, group: string, offsets: Offsets): Finding => {
  const records = countMissed(offsets)
  const what = `${records === null ? "records" : pluralize(records, "record")} of ${listPartitions(offsets)}`
  const message = `group ${group} was moved to "${flow.target}", which has deleted ${what} that the group has not read`
  const remedies = inOrder(
    { text: `If the application needs them, read them on "${flow.source}" with another group id` },
    { text: `Then reset the group to the earliest offset of those partitions on "${flow.target}"` }
  )
  return makeFinding("unread-records", aboutGroup(group), message, { records, remedies })
}

const findUnread: OffsetRule = ({ flow }, group, offsets) => {
  const missing = offsets.filter(({ missesRecords }) => missesRecords)
  if (missing.length === 0) return []
  const where = listFirst(missing.map((at) => `${partitionNameOf(at)} from offset ${at.position}`))
  const records = countMissed(missing)
  const count = records === null ? "" : `${records} in `
  const remedies = [
    { text: `Let the group read them on "${flow.source}" first` },
    {
      text:
        `${IF_INTENDED}, and no application needs them, reset the group past them on "${flow.source}", or remove it there`
    }
  ]
  return [makeFinding(
    "unread-records",
    aboutGroup(group),
    `group ${group} has unread records that are not on "${flow.target}" (${count}${where}): they precede the flow's start, or the target has deleted them`,
    { records, remedies, ...missing[0] && { cause: { topic: missing[0].topic } } }
  )]
}

const describeExcuse = ({ source, target }: ResolvedFlow, excuse: GroupExcuse): string =>
  ({
    deletedAsPrimary: `that "${target}" had deleted while it was the primary`,
    overtaken: `that "${target}" lacks. "${source}" has deleted some of its unread records too`,
    unused: `that "${target}" lacks. It has not run since it was moved to "${source}"`
  })[excuse]

const findExcused: OffsetRule = ({ flow }, group, offsets) => {
  const all = offsets.flatMap((offset) => offset.excused?.map((one) => ({ ...one, offset })) ?? [])
  return [...Map.groupBy(all, ({ excuse }) => excuse)].map(([excuse, missing]) => {
    const records = addUp(missing.map(({ records }) => records))
    const where = listPartitions(missing.map(({ offset }) => offset))
    const what = `${records === null ? "records" : pluralize(records, "record")} of ${where}`
    const message = `group ${group} would skip ${what} ${describeExcuse(flow, excuse)}`
    const remedies = [{ text: `If the application needs them, let the group read them on "${flow.source}" first` }]
    return makeFinding("unread-deleted", aboutGroup(group), message, { records, remedies })
  })
}

const findExpired: OffsetRule = ({ flow }, group, offsets) => {
  const expired = offsets.filter(({ missesExpired, missesRecords }) => missesExpired && !missesRecords)
  if (expired.length === 0) return []
  const where = listPartitions(expired)
  const message =
    `group ${group} has not read records of ${where} that "${flow.target}" lacks, but they are past their retention on "${flow.source}" too`
  return [makeFinding("unread-expired", aboutGroup(group), message)]
}

/** Sums the records that a group would read again. Returns null unless each of these early offsets has a count. */
export const countReadAgain = (early: ReadonlyArray<Pick<AssessedOffset, "readAgain">>): number | null =>
  early.every(({ readAgain }) => readAgain > 0) ? sum(early.map(({ readAgain }) => readAgain)) : null

const ONLY_START_OFFSET =
  "it has finished them, but they follow its start offset, which is all that Kafka lets a share group take along"

const findRereads: OffsetRule = ({ flow }, group, offsets) => {
  const early = offsets.filter(({ exact, readAgain, targetPosition }) =>
    targetPosition !== null && (!exact || readAgain > 0)
  )
  if (early.length === 0) return []
  const records = countReadAgain(early)
  const hasFinished = early.some(({ finishedAgain = 0 }) => finishedAgain > 0)
  const verb = early.every(({ exact }) => exact) && !hasFinished ? "will read" : "may read"
  const what = records === null ? "may read some records" : `${verb} ${pluralize(records, "record")}`
  // If a group is ahead on the target, `reason` describes that, and not why it reads records again.
  const explained = early.find(({ ahead, reason }) => ahead === null && reason !== null)
  const isTwoWay = early.some(({ hasHome }) => hasHome)
  const order = isTwoWay
    ? "the records of the two clusters have another order there"
    : "the records have another order there"
  const why = explained?.reason ?? (hasFinished ? ONLY_START_OFFSET : order)
  const text = hasFinished
    ? `Let it finish its remaining records on "${flow.source}" first`
    : isTwoWay
    ? `To avoid that, pause the producers of one cluster, and let the group catch up on "${flow.source}" first`
    : `If the group lags, let it catch up on "${flow.source}" first`
  return [makeFinding(
    "group-rereads",
    aboutGroup(group),
    `group ${group} ${what} of ${listPartitions(early)} again on "${flow.target}": ${why}`,
    { records, remedies: [{ text }] }
  )]
}

/** A group keeps its offsets on the old primary, and after a forced failover those are later than the last synced ones. */
const mayPrecedeFailover = (records: ControlRecords, { partition, targetCurrent, topic }: AssessedOffset): boolean =>
  (targetCurrent ?? Infinity) <=
  (readHistory(records).topic(topic).direction?.partitions[partition]?.targetOffset ?? -1)

const findAhead: OffsetRule = ({ file, flow, records: stored }, group, offsets) => {
  const skipping = offsets.filter(({ ahead }) => ahead?.writer === "unknown")
  if (skipping.length === 0) return []
  const records = sum(skipping.map(({ ahead }) => ahead?.records ?? 0))
  const skipped = `${pluralize(records, "record")} of ${listPartitions(skipping)}`
  const ifLocal = skipping.some(({ obstacle }) => obstacle === "local") ? [EXCLUDE_SECOND_INSTANCE] : []
  const report = (message: string, ...remedies: ReadonlyArray<Remedy>) => [
    makeFinding("group-ahead", aboutGroup(group), `group ${group} ${message}`, {
      records,
      remedies: [...remedies, ...ifLocal]
    })
  ]
  const recordMove = adviseOnUnannouncedMove(file, flow, group)
  if (skipping.some(({ state }) => state === "active")) {
    const message = `runs on "${flow.target}", where it has passed ${skipped} that it has not read on "${flow.source}"`
    return report(message, recordMove, { text: `If its members on "${flow.target}" are a test, stop them` })
  }
  const command = makeRewindCommand(file, flow, group)
  const rewind = { text: `To rewind it while it has no members on "${flow.target}"`, command }
  const message = `has later offsets on "${flow.target}" than on "${flow.source}", and would skip ${skipped}`
  if (skipping.every((offset) => mayPrecedeFailover(stored, offset))) {
    const doubt =
      `Unless it was reset, it has probably read them on "${flow.target}" before the failover, and would repeat them after a rewind`
    return report(`${message}. ${doubt}`, rewind)
  }
  if (!skipping.some(({ ahead }) => ahead?.hasRunThere)) return report(message, rewind)
  return report(
    `has run on "${flow.target}", and has later offsets there. Unless its application has read them there, it would skip ${skipped}`,
    { ...rewind, text: "If that was a test, or the group was reset, to rewind it" },
    recordMove
  )
}

const findUnverified: OffsetRule = ({ flow }, group, offsets) => {
  const unverified = offsets.filter(({ isUnverified }) => isUnverified)
  if (unverified.length === 0) return []
  const message =
    `group ${group} keeps its offsets in ${listPartitions(unverified)} on "${flow.target}", which onceover has not ` +
    "committed. Whether they skip records could not be determined, because the offset map has no exact offsets there"
  const remedies = [{ text: `Let the group catch up on "${flow.source}" first` }]
  return [makeFinding("group-unverified", aboutGroup(group), message, { remedies })]
}

const adviseOnPassing = (file: string, flow: ResolvedFlow, group: string): Remedy => ({
  text: "Then, to let group sync move the group past them",
  command: makeCommand("offsets translate", file, { flow: flow.name, group, commit: true })
})

const findUnmirrored: OffsetRule = ({ file, flow }, group, offsets) => {
  const passing = offsets.filter(({ firstLost, unmirroredRecords }) => unmirroredRecords > 0 && firstLost === undefined)
  if (passing.length === 0) return []
  const records = sum(passing.map(({ unmirroredRecords }) => unmirroredRecords))
  const skipped = `${pluralize(records, "unread record")} of ${listPartitions(passing)}`
  return [makeFinding(
    "unread-before-start",
    aboutGroup(group),
    `moving group ${group} makes it skip ${skipped} that only "${flow.target}" has, from before mirroring began`,
    {
      records,
      remedies: inOrder(
        { text: `If the application needs them, let it read them on "${flow.target}" first` },
        adviseOnPassing(file, flow, group)
      )
    }
  )]
}

/** The first remedy needs no failover: after an unclean election the source is healthy, and the group has probably read them. */
const findLost: OffsetRule = ({ file, flow, targetAddress }, group, offsets) => {
  const passing = offsets.flatMap(({ firstLost, ...offset }) =>
    firstLost === undefined ? [] : [{ ...offset, firstLost }]
  )
  if (passing.length === 0) return []
  const records = sum(passing.map(({ unmirroredRecords }) => unmirroredRecords))
  const skipped = `${pluralize(records, "record")} of ${listPartitions(passing)}`
  const message = `moving group ${group} makes it skip ${skipped} that "${flow.source}" has lost. ` +
    "Whether it has read them could not be determined"
  const ranges = passing.map(({ firstLost, targetPartition, targetTopic, unmirroredRecords }) =>
    `${unmirroredRecords} in ${partitionName(targetTopic, targetPartition)} from offset ${firstLost}`
  )
  const goOn = inOrder(
    {
      text: `If its application lacks them, read them on "${flow.target}" with another group id: ${ranges.join(", ")}`
    },
    adviseOnPassing(file, flow, group)
  )
  const reset =
    `To let the group itself read them on "${flow.target}", promote with --allow unread-before-start, and before it starts`
  const resets = passing.map(({ firstLost, kind, targetPartition, targetTopic }) =>
    makeGroupCommand(kind, targetAddress, {
      "reset-offsets": true,
      group,
      topic: `${targetTopic}:${targetPartition}`,
      "to-offset": firstLost,
      execute: true
    })
  )
  const remedies = [...goOn, ...toSteps(reset, resets)]
  return [makeFinding("unread-before-start", aboutGroup(group), message, { records, remedies })]
}

const findUnsafeMetadata: OffsetRule = ({ flow }, group, offsets) => {
  const unsafe = offsets.filter(({ hasUnsafeMetadata }) => hasUnsafeMetadata)
  if (unsafe.length === 0) return []
  const where = listPartitions(unsafe)
  const effect = unsafe.every(({ metadata }) => metadata === "")
    ? "The metadata lists finished records and is not copied, so the application processes them again"
    : "If the metadata lists offsets, the application may skip records or process them again"
  return [makeFinding(
    "commit-metadata",
    aboutGroup(group),
    `group ${group} has commit metadata in ${where}, whose offsets differ on "${flow.target}". ${effect}`,
    { remedies: [{ text: `Let the application finish all its records on "${flow.source}" first` }] }
  )]
}

const RULES = [
  findStuck,
  findUnread,
  findExcused,
  findExpired,
  findRereads,
  findAhead,
  findUnverified,
  findUnmirrored,
  findLost,
  findUnsafeMetadata
]

export const assessOffsets: OffsetRule = (at, group, offsets) => RULES.flatMap((rule) => rule(at, group, offsets))
