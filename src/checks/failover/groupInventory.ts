/** Lists every group of a flow's source, and translates the offsets of those that a failover moves. */
import { Effect } from "effect"
import { mapsTargetOffsets } from "../../config/partitioning.ts"
import { mayDescribeCluster } from "../../kafka/admin/authorizedOperations.ts"
import { parseCommitMetadata } from "../../kafka/admin/commitMetadata.ts"
import { fetchOffsetsOfGroups, type GroupPosition, type Positions } from "../../kafka/admin/groupOffsets.ts"
import type { Group } from "../../kafka/admin/groups.ts"
import type { OffsetSettings } from "../../config/offsetSettings.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isDenied } from "../../kafka/wire/denied.ts"
import type { DeletedTopicCopy } from "../../offsets/deletedTopics.ts"
import type { CommitMode } from "../../sync/groups/groupCommit.ts"
import type { AssessedOffset } from "../../sync/groups/groupPass.ts"
import { listGroupsReading, ownGroups } from "../../sync/groups/internalGroups.ts"
import { listOppositeFlows, runsOnTarget } from "../../sync/groups/originOffsets.ts"
import { groupFilter, listSourceGroups } from "../../sync/groups/selectGroups.ts"
import { type GroupDifferences, readGroupDifferences } from "./groupDifferences.ts"
import { commitOriginMoves, type OriginMove, readOriginMoves } from "./originMoves.ts"
import type { FlowReader } from "./reader.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import { readMovedGroups } from "../../flow/state/flowCommands.ts"

export const BY_DEFAULT = "in the default of groups.exclude"

export interface ListedGroup extends Group {
  /** Its offsets in all topics. Null if the principal may not describe the group. */
  readonly positions: ReadonlyArray<GroupPosition> | null
  /** Why the file leaves it out, or null if the file selects it. */
  readonly exclusion: string | null
}

export interface GroupInventory {
  /** Without the groups of mirrors. */
  readonly groups: ReadonlyArray<ListedGroup>
  /** False if the broker omits the groups that the principal may not describe. */
  readonly isComplete: boolean
  /** The offsets that the failover moves. */
  readonly offsets: ReadonlyArray<AssessedOffset>
  /** By id, for the groups that were moved earlier: their offsets on the target, if those could be read. */
  readonly movedOffsets: ReadonlyMap<string, Positions>
  /** Those groups' offsets in the topics that move now, where the target has deleted unread records. */
  readonly overtakenOffsets: ReadonlyArray<AssessedOffset>
  /** The named groups' offsets in the topics that were promoted earlier, where the target's offset is earlier. */
  readonly staleOffsets: ReadonlyArray<AssessedOffset>
  /** For the groups that read the copies of the target's topics. */
  readonly originMoves: ReadonlyArray<OriginMove>
  /** The applications' groups on the target. Empty if no offsets move. */
  readonly targetGroups: ReadonlyArray<ListedGroup>
  /** The ids of those whose applications run there, in a two-way mirror. */
  readonly targetApplications: ReadonlySet<string>
  readonly targetAddress: ClusterAddress
  /** The file has a flow from the target to the source. */
  readonly hasOppositeFlow: boolean
  readonly deletedTopicCopies: ReadonlyArray<DeletedTopicCopy>
  readonly differences: GroupDifferences
}

/** Which offsets a failover moves. */
export interface MovingOffsets {
  /** Those of all selected groups in these topics. */
  readonly topics: ReadonlySet<string>
  /** And those of these groups in `groupTopics`. */
  readonly groups: ReadonlySet<string>
  readonly groupTopics: ReadonlySet<string>
  /** The groups that read only the copies of the target's topics move too. */
  readonly isWholeFlow: boolean
  /** The named groups and the promoted topics. Those offsets are only compared. */
  readonly compared: { readonly groups: ReadonlySet<string>; readonly topics: ReadonlySet<string> }
}

const NO_GROUPS: ReadonlySet<string> = new Set()

/** Returns a function that gives the reason why a flow leaves a group out, or null. */
export const makeExclusion = ({ groups, groupsExclude, isGroupsExcludeSet, map }: OffsetSettings) => {
  const isListed = groupFilter(groups, [], () => NO_GROUPS)
  const isSelected = groupFilter(groups, groupsExclude, () => NO_GROUPS)
  return (id: string): string | null => {
    if (!map) return "offset.map.enabled is false"
    if (isSelected(id)) return null
    if (!isListed(id)) return "not in groups"
    return isGroupsExcludeSet ? "in groups.exclude" : BY_DEFAULT
  }
}

/** The applications' groups on either cluster. A mirror's members put the topic id in their commit metadata. */
export const listApplicationGroups = Effect.fnUntraced(
  function*({ config, controlLog, flow, mirrorGroups, target }: FlowReader, cluster: Cluster, skipsUnreadable = false) {
    const own = ownGroups(config, flow, controlLog.cached())
      .union(yield* mirrorGroups ?? Effect.succeed(NO_GROUPS))
      .union(cluster === target ? listGroupsReading(config, flow.target) : NO_GROUPS)
    const groups = yield* listSourceGroups({ source: cluster, matches: (id) => !own.has(id) })
    const fetched = yield* fetchOffsetsOfGroups(cluster, groups, false)
    const exclusionOf = makeExclusion(flow.offsets)
    const listed: Array<ListedGroup> = []
    for (const group of groups) {
      const found = fetched.get(group.id) ?? new Map<string, GroupPosition>()
      if ("_tag" in found && !isDenied(found) && !skipsUnreadable) return yield* Effect.fail(found)
      const positions = "_tag" in found ? null : [...found.values()]
      if (positions?.some(({ metadata }) => parseCommitMetadata(metadata).topicId !== null)) continue
      listed.push({ ...group, positions, exclusion: exclusionOf(group.id) })
    }
    return listed
  }
)

export const listTopicsOf = ({ positions }: ListedGroup): ReadonlySet<string> =>
  new Set(positions?.map(({ topic }) => topic))

const readMovedOffsets = Effect.fnUntraced(
  function*({ controlLog, target }: FlowReader, groups: ReadonlyArray<ListedGroup>) {
    const moved = readMovedGroups(controlLog.cached())
    const wanted = groups.filter(({ id }) => moved.has(id)).map(({ id, kind }) => ({ id, kind, broker: null }))
    const fetched = yield* fetchOffsetsOfGroups(target, wanted, false)
    return new Map([...fetched].flatMap(([id, found]) => "_tag" in found ? [] : [[id, found] as const]))
  }
)

const readOvertakenOffsets = Effect.fnUntraced(function*(reader: FlowReader, topics: ReadonlySet<string>) {
  const moved = readMovedGroups(reader.controlLog.cached())
  const groups = new Set([...moved].filter(([, read]) => !topics.isDisjointFrom(read)).map(([id]) => id))
  if (groups.size === 0 || !mapsTargetOffsets(reader.flow)) return []
  const { offsets } = yield* reader.passGroups({ topics, groups, commit: false })
  return offsets.filter(({ group, missesRecords, targetCommitted, topic }) =>
    missesRecords && targetCommitted !== null && moved.get(group)?.has(topic)
  )
})

const readStaleOffsets = Effect.fnUntraced(
  function*(reader: FlowReader, { groups, topics }: MovingOffsets["compared"]) {
    if (groups.size === 0 || topics.size === 0 || !mapsTargetOffsets(reader.flow)) return []
    const { offsets } = yield* reader.passGroups({ topics, groups, commit: false, policy: "forward" })
    return offsets.filter(({ state }) => state === "behind")
  }
)

/** `commit` applies to the translated offsets that move. */
export const readGroupInventory = Effect.fnUntraced(
  function*(reader: FlowReader, source: Cluster, moving: MovingOffsets, commit: CommitMode) {
    const { compared, groupTopics, groups, topics } = moving
    const requests = [{ topics, groups: null }, { topics: groupTopics.difference(topics), groups }]
      .filter((request) => mapsTargetOffsets(reader.flow) && request.topics.size > 0 && request.groups?.size !== 0)
    const passes = yield* Effect.forEach(requests, (request) => reader.passGroups({ ...request, commit }))
    // The target is read first. Otherwise a first commit that is synced between the reads would seem to be only on the target.
    const targetGroups = passes.length === 0 ? [] : yield* listApplicationGroups(reader, reader.target)
    const listed = yield* listApplicationGroups(reader, source)
    const applications = listed.filter(({ id }) => !passes.some(({ own }) => own.has(id)))
    const isMoving = (group: ListedGroup): boolean =>
      group.exclusion === null &&
      (moving.isWholeFlow || groups.has(group.id) || !listTopicsOf(group).isDisjointFrom(topics))
    const originMoves = passes.length === 0 ? [] : yield* readOriginMoves(reader, {
      groups: applications.filter(isMoving),
      targetGroups,
      named: groups,
      mirrored: groupTopics.union(compared.topics)
    })
    const offsets = passes.flatMap((pass) => pass.offsets).filter(({ closed }) => closed !== true)
    const byId = new Map(listed.map((group) => [group.id, group]))
    const running = targetGroups.filter((group) => runsOnTarget(reader.config, reader.flow, group, byId.get(group.id)))
    const inventory: GroupInventory = {
      groups: applications,
      originMoves: yield* commitOriginMoves(reader, originMoves, commit),
      movedOffsets: yield* readMovedOffsets(reader, listed),
      overtakenOffsets: yield* readOvertakenOffsets(reader, topics),
      staleOffsets: yield* readStaleOffsets(reader, compared),
      targetGroups,
      targetApplications: new Set(running.map(({ id }) => id)),
      targetAddress: toClusterAddress(reader.config, reader.flow.target),
      hasOppositeFlow: listOppositeFlows(reader.config, reader.flow).length > 0,
      deletedTopicCopies: passes.flatMap(({ deletedTopicCopies }) => deletedTopicCopies),
      isComplete: yield* mayDescribeCluster(source),
      differences: yield* readGroupDifferences({ source, target: reader.target }, applications, offsets),
      offsets
    }
    return inventory
  }
)
