/** Accounts for every group of the source: it moves exactly, the file leaves it out, or it is a finding. Pure. */
import { mapsTargetOffsets } from "../../config/partitioning.ts"
import { listFirst } from "../../util/text.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutFlow, aboutGroup, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { BY_DEFAULT, type GroupInventory, type ListedGroup, listTopicsOf, makeExclusion } from "./groupInventory.ts"
import { assessGroupDifferences } from "./groupDifferences.ts"
import { assessGroupMoves } from "./groupMoves.ts"
import { assessOffsets, isStuck } from "./offsetFindings.ts"
import { assessOriginMove } from "./originFindings.ts"
import { isInScope } from "./scope.ts"
import type { FailoverSnapshot, TopicSnapshot } from "./snapshot.ts"
import { isPromoted, omitHeartbeats, type OtherTopic, toNames } from "./topicInventory.ts"
import { readMovedGroups } from "../../flow/state/flowCommands.ts"

/** No application resumes these: the ids that a console consumer draws at random, and the default ids of other mirrors. */
const DISPOSABLE = /^(console-consumer-\d+|onceover-.*)$/

/** The groups that are named, or have offsets in a topic that moves. */
export const listAffectedGroups = (
  { pending, scope }: TopicSnapshot,
  groups: ReadonlyArray<ListedGroup>
): ReadonlyArray<ListedGroup> => {
  const topics = new Set(toNames(pending))
  return groups.filter(({ id, positions }) => scope.groups.has(id) || positions?.some(({ topic }) => topics.has(topic)))
}

/** The affected groups that do not move, each with the reason. */
export const listLeftBehind = (snapshot: TopicSnapshot, { groups, offsets }: GroupInventory) => {
  const excluded = listAffectedGroups(snapshot, groups)
    .flatMap(({ exclusion, id }) => exclusion === null ? [] : [[id, exclusion] as const])
  const stuck = offsets.filter(isStuck).map(({ group, reason, state }) => [group, reason ?? state] as const)
  return [...new Map([...excluded, ...stuck])].map(([id, reason]) => ({ id, reason }))
}

const findExcluded = ({ exclusion, id }: ListedGroup): ReadonlyArray<Finding> => {
  if (exclusion !== BY_DEFAULT || DISPOSABLE.test(id)) return []
  return [makeFinding("groups-left-behind", aboutGroup(id), `the default of groups.exclude leaves group ${id} behind`, {
    remedies: [{ text: "Set groups.exclude to the groups that are not to move" }]
  })]
}

const findHidden = (
  { flow, pending }: TopicSnapshot,
  { groups, isComplete }: GroupInventory
): ReadonlyArray<Finding> => {
  if (pending.length === 0 || !mapsTargetOffsets(flow)) return []
  const denied = groups.filter(({ exclusion, positions }) => exclusion === null && positions === null).map(({ id }) =>
    makeFinding(
      "group-hidden",
      aboutGroup(id),
      `group ${id} is not moved, because the principal may not DESCRIBE it on "${flow.source}"`,
      { remedies: [{ text: "Grant that ACL and remove any DENY of it, or add the group to groups.exclude" }] }
    )
  )
  if (isComplete) return denied
  const unlisted = makeFinding(
    "group-hidden",
    aboutFlow(flow.name),
    `"${flow.source}" lists only the groups that the principal may DESCRIBE, so others may be left behind unnoticed`,
    { remedies: [{ text: "Grant the principal DESCRIBE on the cluster, and remove any DENY of it" }] }
  )
  return [...denied, unlisted]
}

/** Why the group's offsets in a topic outside this flow do not move. Null if they do, or if that topic's flow reports it. */
const whyUnmoved = (
  { flow, scope }: TopicSnapshot,
  group: string,
  { kind, name, offsets, reason }: OtherTopic
): string | null => {
  if (kind === "opposite") return null
  if (kind !== "other-flow" || !scope.hasOtherFlows) return reason
  if (isInScope(flow, scope, name)) return null
  if (!scope.groups.has(group)) return reason
  const exclusion = offsets === undefined ? null : makeExclusion(offsets)(group)
  return exclusion === null ? null : `${reason}, but leaves the group out (${exclusion})`
}

/** The leftover copies of topics that the target deleted while it was the primary. No client has written to them since. */
const listDeletedOnTarget = ({ inventory: { withheld = [] } }: TopicSnapshot): ReadonlySet<string> =>
  new Set(
    withheld.filter(({ reason }) => reason.kind === "partner deleted" && !reason.isWritten).map(({ topic }) => topic)
  )

const findLeftoverOffsets = (snapshot: TopicSnapshot, moving: ReadonlyArray<ListedGroup>): ReadonlyArray<Finding> => {
  const deleted = listDeletedOnTarget(snapshot)
  return moving.flatMap((group) => {
    const topics = [...listTopicsOf(group).intersection(deleted)].sort()
    const message = `group ${group.id} also has offsets in ${
      listFirst(topics)
    }, which "${snapshot.flow.target}" has deleted. They do not move`
    return topics.length === 0 ? [] : [makeFinding("deleted-topic-kept", aboutGroup(group.id), message)]
  })
}

/** Groups that also read topics in which their offsets do not move. */
const findSplitGroups = (
  snapshot: TopicSnapshot,
  moving: ReadonlyArray<ListedGroup>,
  { originMoves }: GroupInventory
): ReadonlyArray<Finding> => {
  const { file, flow, inventory, scope } = snapshot
  const staying = new Set(
    toNames(inventory.topics.filter((topic) => !isPromoted(topic) && scope.topics?.has(topic.source) === false))
  )
  const deleted = listDeletedOnTarget(snapshot)
  const others = new Map(inventory.others.filter(({ name }) => !deleted.has(name)).map((other) => [other.name, other]))
  const copiesRead = new Map(
    originMoves.map((
      { group, offsets, untranslated }
    ) => [group, new Set([...offsets, ...untranslated].map(({ copy }) => copy))])
  )
  return moving.flatMap((group) => {
    const { id } = group
    const isNamed = scope.groups.has(id)
    const read = omitHeartbeats(inventory, [...listTopicsOf(group).difference(copiesRead.get(id) ?? new Set())].sort())
    const absent = read.flatMap((topic) => others.get(topic) ?? [])
      .map((other) => ({ name: other.name, reason: whyUnmoved(snapshot, id, other) }))
      .filter(({ reason }) => reason !== null)
    const findings = absent.map(({ name, reason }) =>
      makeFinding(
        "group-split",
        aboutGroup(id),
        `group ${id} also reads ${name}, which does not move to "${flow.target}": ${reason}`,
        {
          remedies: [{ text: "If the application still needs that topic, mirror it too, and move it with the group" }],
          cause: { topic: name }
        }
      )
    )
    const unmoved = isNamed ? [] : read.filter((topic) => staying.has(topic))
    if (unmoved.length === 0) return findings
    const command = makeCommand("promote", file, { flow: flow.name, group: id, to: flow.target })
    const partial = makeFinding(
      "group-split",
      aboutGroup(id),
      `group ${id} also reads ${listFirst(unmoved, 10)}, in which this command does not move its offsets`,
      { remedies: [{ text: "To move the offsets in all topics", command }] }
    )
    return [...findings, partial]
  })
}

/** A planned failover moves groups even if background sync is off. It needs the offset map, though. */
export const findUnsyncedGroups = ({ flow, pending, sourceOutage }: FailoverSnapshot): ReadonlyArray<Finding> => {
  const { map, syncGroups } = flow.offsets
  if (pending.length === 0 || (map && (syncGroups || sourceOutage === null))) return []
  const what = map
    ? "the flow does not sync group offsets"
    : "no group is checked or moved: offset.map.enabled is false"
  const message = `${what}. A group without offsets on "${flow.target}" starts at its auto.offset.reset`
  return [makeFinding("groups-not-synced", aboutFlow(flow.name), message)]
}

/** Before an outage: the groups to which a forced failover could not give their offsets. */
export const findGroupsWithoutSync = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => {
  const { flow, groups, records } = snapshot
  if (flow.offsets.syncGroups || !mapsTargetOffsets(flow)) return []
  const moved = readMovedGroups(records)
  const { groups: listed = [], offsets = [] } = knownOr(groups, null) ?? {}
  const byGroup = Map.groupBy(offsets, ({ group }) => group)
  // Group sync would not help a group that reads only two-way or shared topics. `group-not-movable` has its remedy.
  const cannotSync = (id: string) => byGroup.get(id)?.every(({ obstacle }) => obstacle === "other-writer") === true
  const ids = listAffectedGroups(snapshot, listed)
    .filter(({ exclusion, id }) => exclusion === null && !moved.has(id) && !cannotSync(id)).map(({ id }) => id)
  if (ids.length === 0) return []
  const message = `the flow does not sync group offsets, so after an outage of "${flow.source}", ${
    ids.length === 1 ? "group" : "the groups"
  } ${listFirst(ids)} would start on "${flow.target}" at auto.offset.reset or at old offsets`
  const remedies = [
    { text: "Set sync.group.offsets.enabled: true" },
    { text: "Or add the groups that will never move to groups.exclude" }
  ]
  return [makeFinding("groups-not-synced", aboutFlow(flow.name), message, { remedies })]
}

export const assessGroups = (snapshot: TopicSnapshot, inventory: GroupInventory): ReadonlyArray<Finding> => {
  const affected = listAffectedGroups(snapshot, inventory.groups)
  const offsets = Map.groupBy(inventory.offsets, ({ group }) => group)
  const moving = affected.filter(({ id }) => offsets.has(id))
  return [
    ...affected.flatMap(findExcluded),
    ...assessGroupMoves(snapshot, inventory),
    ...findHidden(snapshot, inventory),
    ...findSplitGroups(snapshot, moving, inventory),
    ...inventory.originMoves.flatMap((move) => assessOriginMove(snapshot.flow, move, inventory.targetAddress)),
    ...findLeftoverOffsets(snapshot, moving),
    ...assessGroupDifferences(snapshot, inventory.targetAddress, inventory.differences),
    ...[...offsets].flatMap(([group, ofGroup]) =>
      assessOffsets(
        { ...snapshot, targetAddress: inventory.targetAddress, hasOppositeFlow: inventory.hasOppositeFlow },
        group,
        ofGroup
      )
    )
  ]
}
