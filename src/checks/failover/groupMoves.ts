/** The findings about groups that move ahead of their topics (`promote --group`). Pure. */
import type { GroupPosition } from "../../kafka/admin/groupOffsets.ts"
import { listFirst } from "../../util/text.ts"
import { partitionName, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { aboutGroup, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import type { AssessedOffset } from "../../sync/groups/groupPass.ts"
import { isSplit } from "../../topics/namedRoutes.ts"
import type { GroupInventory, ListedGroup } from "./groupInventory.ts"
import { reportOvertaken } from "./offsetFindings.ts"
import { listMovingOffsets, type TopicSnapshot } from "./snapshot.ts"
import { isPromoted, toNames } from "./topicInventory.ts"
import { readStoredGroups } from "../../flow/state/groups.ts"
import { findStoredHome } from "../../flow/state/homes.ts"
import { hasMoveEnded, type LastOffsets, readMovedGroups } from "../../flow/state/flowCommands.ts"

const STREAMS_INTERNAL = /-(changelog|repartition|subscription-(registration|response)(-\d+)?-topic)$/i

/**
 * By group id: the internal topics of Kafka Streams, whose names start with the application's id. Of the groups "tally" and
 * "tally-eu", the longer id owns "tally-eu-sums-changelog".
 */
export const indexStreamsTopics = (
  topics: ReadonlyArray<string>,
  groups: ReadonlyArray<{ readonly id: string }>
): ReadonlyMap<string | undefined, ReadonlyArray<string>> => {
  const ids = groups.map(({ id }) => id).sort((a, b) => b.length - a.length)
  return Map.groupBy(
    topics.filter((topic) => STREAMS_INTERNAL.test(topic)),
    (topic) => ids.find((id) => topic.startsWith(`${id}-`))
  )
}

const findStateLeftBehind = (snapshot: TopicSnapshot, groups: ReadonlyArray<ListedGroup>): ReadonlyArray<Finding> => {
  const { file, flow, inventory, pending, scope } = snapshot
  if (scope.groups.size === 0) return []
  const moving = new Set(toNames(pending))
  const leftOut = new Set(inventory.others.filter(({ kind }) => kind === "left-out").map(({ name }) => name))
  const staying = toNames(inventory.topics.filter((topic) => !isPromoted(topic) && !moving.has(topic.source)))
  const owned = indexStreamsTopics([...staying, ...leftOut], groups)
  return [...scope.groups].flatMap((group) => {
    const internal = owned.get(group) ?? []
    if (internal.length === 0) return []
    const options = { flow: flow.name, group: [...scope.groups], topic: [...moving, ...internal], to: flow.target }
    const remedy = internal.some((topic) => leftOut.has(topic))
      ? { text: "Add them to the file's topics, and name them with --topic" }
      : { text: "To move them too", command: makeCommand("promote", file, options) }
    const message =
      `group ${group} is a Kafka Streams application, and its internal topics would stay on "${flow.source}": ${
        listFirst(internal)
      }`
    return [makeFinding("streams-state-left", aboutGroup(group), message, { remedies: [remedy] })]
  })
}

/** The group's offsets in these topics that it has committed on the source since it was moved. */
export const listLateCommits = (
  { positions }: ListedGroup,
  atMove: ReadonlyMap<string, LastOffsets>,
  topics: ReadonlySet<string>
): ReadonlyArray<GroupPosition> =>
  (positions ?? []).filter(({ offset, partition, topic }) =>
    topics.has(topic) && offset >= 0 && offset !== atMove.get(topic)?.[partition]
  )

const findLateCommits = (snapshot: TopicSnapshot, groups: ReadonlyArray<ListedGroup>): ReadonlyArray<Finding> => {
  const { file, flow, records, scope } = snapshot
  const moved = readMovedGroups(records)
  const { groupTopics, topics } = listMovingOffsets(snapshot)
  return groups.flatMap((group) => {
    const { id } = group
    const atMove = moved.get(id)
    const late = atMove === undefined
      ? []
      : listLateCommits(group, atMove, scope.movedGroups?.has(id) ? groupTopics : topics)
        .filter(({ topic }) => !hasMoveEnded(records, id, topic))
        // In a two-way topic, the other flow writes the offsets on the source, and finds the group's own commits there.
        .filter(({ topic }) => findStoredHome(records, id, topic) === undefined)
    if (late.length === 0) return []
    const where = listFirst(late.map(partitionNameOf))
    const command = makeCommand("promote", file, { flow: flow.name, group: id, to: flow.source })
    return [makeFinding(
      "group-on-both-sides",
      aboutGroup(id),
      `group ${id} was moved to "${flow.target}", but has committed on "${flow.source}" since (${where}), so it may process records twice. Stop its consumers on one of the clusters`,
      { remedies: [{ text: `To move back to "${flow.source}"`, command }] }
    )]
  })
}

/** Nothing syncs a moved group, so its offsets on the target expire if it is not started there. */
const findLostOffsets = (
  { file, flow, pending, records }: TopicSnapshot,
  { movedOffsets }: GroupInventory
): ReadonlyArray<Finding> =>
  [...readMovedGroups(records)].flatMap(([group, atMove]) => {
    const onTarget = movedOffsets.get(group)
    if (onTarget === undefined) return []
    // The offsets of a split topic may all be in topics with other names.
    const isExpected = (topic: typeof pending[number]) => onTarget.size === 0 || !isSplit(flow, records, topic)
    const lost = pending.filter(({ source, target }) =>
      atMove.get(source)?.some((offset, partition) =>
        (offset ?? -1) >= 0 && !onTarget.has(partitionName(target, partition))
      )
    ).filter(isExpected)
    if (lost.length === 0) return []
    const message = `group ${group} was moved to "${flow.target}", but its offsets in ${
      listFirst(toNames(lost))
    } are gone there`
    const command = makeCommand("offsets translate", file, { flow: flow.name, group, commit: true })
    const remedies = [{ text: "To commit the offsets of its move again", command }]
    return [makeFinding("moved-offsets-gone", aboutGroup(group), message, { remedies })]
  })

const findOvertaken = (snapshot: TopicSnapshot, { overtakenOffsets }: GroupInventory): ReadonlyArray<Finding> =>
  [...Map.groupBy(overtakenOffsets, ({ group }) => group)].map(([group, offsets]) =>
    reportOvertaken(snapshot, group, offsets)
  )

/** The group has not read on since onceover committed its offset on the target. So it is behind there because it was reset. */
const wasSynced = (
  records: ControlRecords,
  { group, position, targetPartition, targetTopic }: AssessedOffset
): boolean =>
  readStoredGroups(records).findSynced(group, targetTopic)
    ?.some(({ partition, sourceOffset }) => partition === targetPartition && sourceOffset === position) === true

/** For a group whose offsets in promoted topics are too early. `why` completes the message. */
export const reportStaleOffsets = (
  { file, flow }: TopicSnapshot,
  group: string,
  stale: ReadonlyArray<AssessedOffset>,
  why: string
): Finding => {
  const where = stale.some(({ topic }) => topic === "") ? "" : ` of ${listFirst(stale.map(partitionNameOf))}`
  const message = `group ${group} may read some records${where} again on "${flow.target}": ${why}`
  const command = makeCommand("offsets translate", file, { flow: flow.name, group, commit: true })
  const text =
    `To move it forward in all its topics while it has no members on "${flow.target}", which also undoes any reset there`
  return makeFinding("group-rereads", aboutGroup(group), message, { remedies: [{ text, command }] })
}

/** No command moves a group in a promoted topic unasked, because it may have been reset on the target since. */
const findStaleOffsets = (snapshot: TopicSnapshot, { staleOffsets }: GroupInventory): ReadonlyArray<Finding> => {
  const unsynced = staleOffsets.filter((offset) => !wasSynced(snapshot.records, offset))
  const why = `it has later offsets on "${snapshot.flow.source}", and this command does not change a promoted topic`
  return [...Map.groupBy(unsynced, ({ group }) => group)].map(([id, stale]) =>
    reportStaleOffsets(snapshot, id, stale, why)
  )
}

/** A group that starts on the target before the mirror has reached its offsets would read those records again. */
const findAheadOfMirror = (snapshot: TopicSnapshot, { offsets }: GroupInventory): ReadonlyArray<Finding> => {
  const { file, flow, inventory, scope } = snapshot
  const paused = new Set(toNames(inventory.topics.filter(({ state }) => state === "paused")))
  const waiting = offsets.filter(({ group, isMirrored }) => scope.groups.has(group) && !isMirrored)
  return [...Map.groupBy(waiting, ({ group }) => group)].map(([group, ofGroup]) => {
    const stopped = [...new Set(ofGroup.map(({ topic }) => topic)).intersection(paused)]
    const remedy = stopped.length === 0
      ? { text: "Run the flow, and fix what its status reports" }
      : { text: "To mirror them", command: makeCommand("resume", file, { flow: flow.name, topic: stopped }) }
    const message = `group ${group} has read records of ${
      listFirst(ofGroup.map(partitionNameOf))
    } that are not on "${flow.target}" yet`
    return makeFinding("group-ahead-of-mirror", aboutGroup(group), message, { remedies: [remedy] })
  })
}

export const assessGroupMoves = (snapshot: TopicSnapshot, inventory: GroupInventory): ReadonlyArray<Finding> => [
  ...findStateLeftBehind(snapshot, inventory.groups),
  ...findLateCommits(snapshot, inventory.groups),
  ...findLostOffsets(snapshot, inventory),
  ...findOvertaken(snapshot, inventory),
  ...findStaleOffsets(snapshot, inventory),
  ...findAheadOfMirror(snapshot, inventory)
]
