/**
 * Recognises a local group: one that has a life of its own on the target, such as the second instance of an application that runs
 * at both sites. If group sync moved it while it is stopped, it would skip the records that the other instance has read meanwhile.
 *
 * Kafka does not record who has committed, so this rule errs in one way: it leaves a group alone. A group is local if it has an offset
 * among the flow's copies that onceover has not committed. The control topic keeps that verdict, which ends only when the offset is
 * deleted, or by an operator's command: one that commits the group's translated offsets in this flow, or promotes it to either cluster.
 *
 * An offset from an application's stay on the target is no evidence. It precedes the copies that the flow has written since
 * (`findFirstCopy`), or a promotion has handed the group back from it (handOvers.ts). Nor is one that an earlier mirror may have synced.
 */
import { Effect } from "effect"
import { hasHomes } from "../../topics/twoWayPairs.ts"
import { type Cut, listPastCuts } from "../../flow/state/cuts.ts"
import { type FlowCommands, readCommands } from "../../flow/state/flowCommands.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { type GroupPosition, NOT_STARTED, type Positions } from "../../kafka/admin/groupOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { findRuns, type ResumeRequest } from "../../offsets/bounds.ts"
import { findSourceStart, toTargetPartition, type TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { PassContext } from "./compareOffsets.ts"
import type { GroupOffset } from "./groupOffset.ts"
import type { PendingGroup } from "./groupPositions.ts"
import type { SyncedOffsets } from "./syncedOffsets.ts"
import type { PlannedOffset } from "./translateGroup.ts"
import { readEarlierMirror } from "../../flow/state/earlierMirror.ts"
import { planAcceptance, planLocalVerdict, planSeenHandOvers, readStoredGroups } from "../../flow/state/groups.ts"
import { planFoundHome } from "../../flow/state/homes.ts"
import { findHome, findSyncTurn } from "./homes.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

export interface ComparedGroup extends PendingGroup {
  /** The group's offsets on the target, in all topics. */
  readonly targetPositions: Positions
}

interface OtherHandOver {
  /** Differs from that of every other hand-over of the group. */
  readonly id: string
  /** The promotion has left the group alone, because it runs on both clusters. */
  readonly isLocal: boolean
}

/** The last hand-over of a group by each flow in the other direction. */
type ListHandOvers = (group: string) => ReadonlyArray<OtherHandOver>

/** Takes this flow's commands. */
export type ReadHandOvers = (commands: FlowCommands) => Effect.Effect<ListHandOvers, WireError>

export interface LocalGroupContext {
  readonly synced: SyncedOffsets
  readonly snapshot: TranslationSnapshot
  readonly listHandOvers: ListHandOvers
  /** The pass commits offsets, and so may store its verdicts. */
  readonly isCommitting: boolean
}

/** A share group's start offset trails the records that it has finished. The end offset precedes its lag, so this is a lower bound. */
const findProgress = ({ target }: TranslationSnapshot, at: GroupPosition): number => {
  const end = target.ends.get(partitionNameOf(at))
  return at.share === undefined || at.share.lag < 0 || end === undefined
    ? at.offset
    : Math.max(at.offset, end - at.share.lag)
}

/** Only a consumer commits a leader epoch, or finishes a share group's records. */
const isByConsumer = (snapshot: TranslationSnapshot, at: GroupPosition): boolean =>
  at.leaderEpoch !== undefined || findProgress(snapshot, at) > at.offset

/** The target offset from which the flow has written the partition since it began, or was last promoted. */
const findFirstCopy = (snapshot: TranslationSnapshot, request: ResumeRequest, cut: Cut | undefined): number => {
  const { records } = snapshot
  const { partition, topicId } = toTargetPartition(snapshot, request.target)
  const from = cut?.topicId === request.topic.sourceId ? cut.sourceOffsets[request.partition] ?? 0 : 0
  const opening = readHistory(records).topic(request.topic.source).direction
  const ifCurrent = (id = "", offset = 0): number => wasRecreated(id, topicId) ? 0 : offset
  return Math.max(
    findRuns(snapshot, request)?.from(from)?.offset ?? Infinity,
    ifCurrent(cut?.targetId, cut?.targetOffsets[partition]),
    ifCurrent(opening?.targetId, opening?.partitions[partition]?.targetOffset)
  )
}

const isAmongEarlierCopies = (snapshot: TranslationSnapshot, at: GroupPosition): boolean => {
  const earlier = readEarlierMirror(snapshot.records).findCopies(at)
  return earlier !== undefined && at.offset <= earlier.end &&
    !wasRecreated(earlier.targetId, toTargetPartition(snapshot, at).topicId)
}

/** The remedy of group-reads-deleted resets a group past the records that the source has deleted. */
const passesOnlyDeleted = (snapshot: TranslationSnapshot, request: ResumeRequest, at: GroupPosition): boolean => {
  const start = findSourceStart(snapshot, request) ?? 0
  return start > 0 && at.offset <= (findRuns(snapshot, request)?.from(start)?.offset ?? Infinity)
}

/**
 * Whether the partner has promoted the group before the topic became two-way, and the group has not stayed on the target. That is a
 * failback without `reverse`, in which the group's offsets on the target are from before the failover.
 */
const wasHandedHere = ({ pairs, records }: TranslationSnapshot, one: ComparedGroup, topic: string): boolean => {
  const { group: { id }, positions } = one
  const pair = pairs.get(topic)
  if (pair === undefined) return false
  const { findHandOver, findLocalVerdict } = readStoredGroups(pair.records)
  if (findHandOver(id)?.isLocal !== false) return false
  const hasRunHere = findLocalVerdict(id) !== undefined || positions.values().some((at) => at.leaderEpoch !== undefined)
  return pair.isPromoted || (hasRunHere && readStoredGroups(records).findHandOver(id) === undefined)
}

interface Judgement {
  readonly isLocal: boolean
  /** The records that store it. */
  readonly changes: ReadonlyArray<ControlRecord>
}

/** Returns a function that judges a group by one state of the control topic. */
const makeJudge = ({ isCommitting, listHandOvers, snapshot, synced }: LocalGroupContext, records: ControlRecords) => {
  const { hasMoved, may } = readCommands(records)
  const { findLocalVerdict, isAccepted, listSeenHandOvers } = readStoredGroups(records)
  const lastCuts = new Map(listPastCuts(records).map((cut) => [cut.target, cut]))
  const isSynced = (group: string, at: GroupPosition): boolean =>
    !isByConsumer(snapshot, at) && synced.findSource(group, at, at.offset) !== null

  const isEvidence = ({ group, listed }: ComparedGroup, request: ResumeRequest, at: GroupPosition): boolean => {
    const { source } = request.topic
    if (at.offset === NOT_STARTED || isSynced(group.id, at)) return false
    if (!may("groups", source) || hasMoved(group.id, source) || isAccepted(group.id, at)) return false
    // In a two-way topic, an application has the target's own records to read wherever the copies begin.
    if (!hasHomes(snapshot.pairs, source)) {
      if (snapshot.isTwoWay(source) !== false) return false
      if (findProgress(snapshot, at) <= findFirstCopy(snapshot, request, lastCuts.get(at.topic))) return false
    }
    if (isByConsumer(snapshot, at)) return true
    const isExplained = isAmongEarlierCopies(snapshot, at) || passesOnlyDeleted(snapshot, request, at)
    if (isExplained && listed?.empty !== false) return false
    const mayHaveCommitted = synced.mayHaveCommitted(group.id, at)
    const origin = synced.commits.findOrigin(group.id, at, { isCommitting, mayHaveCommitted })
    // A consumer group that has only had offsets committed for it has no protocol type.
    return origin === "other" || (origin === "earlier" && (group.kind === "share" || listed?.protocolType !== ""))
  }

  /** The other direction has handed the group to this flow's source, or has found it on both clusters. Null if that is no news. */
  const applyHandOvers = ({ group: { id }, targetPositions }: ComparedGroup): Judgement | null => {
    const handOvers = listHandOvers(id)
    const news = handOvers.filter((handOver) => !listSeenHandOvers(id).includes(handOver.id))
    if (news.length === 0) return null
    const positions = [...targetPositions.values()].filter(({ offset }) => offset !== NOT_STARTED)
    const own = news.some(({ isLocal }) => isLocal) ? positions.find((at) => !isSynced(id, at)) : undefined
    const changes = own === undefined ? planAcceptance(id, positions) : [planLocalVerdict(id, own)]
    return { isLocal: own !== undefined, changes: [...changes, planSeenHandOvers(id, handOvers.map((one) => one.id))] }
  }

  /** Whether the group's stored verdict still holds. */
  const isKnown = ({ group: { id }, targetPositions }: ComparedGroup): boolean => {
    const stored = findLocalVerdict(id)
    const at = stored && targetPositions.get(partitionNameOf(stored))
    if (stored === undefined || at === undefined) return false
    return at.offset !== NOT_STARTED && !isSynced(id, at)
  }

  const applyEvidence = (one: ComparedGroup): Judgement => {
    const { group: { id }, offsets, targetPositions } = one
    if (isKnown(one)) return { isLocal: true, changes: [] }
    for (const { request } of offsets) {
      const at = targetPositions.get(partitionNameOf(request.target))
      if (at !== undefined && isEvidence(one, request, at)) {
        return { isLocal: true, changes: [planLocalVerdict(id, at)] }
      }
    }
    return { isLocal: false, changes: findLocalVerdict(id) === undefined ? [] : [planLocalVerdict(id, null)] }
  }

  /** Whether the offset is known to be the flow's to change. A group gets no home on the strength of a doubt. */
  const isOwn = (group: string, at: GroupPosition): boolean =>
    isSynced(group, at) || isAccepted(group, at) || (!isByConsumer(snapshot, at) &&
      synced.commits.findOrigin(group, at, { isCommitting, mayHaveCommitted: true }) === "onceover")

  /** In its two-way topics, the group has come to the source, or has no home yet. Null if neither applies. */
  const applyHomes = (one: ComparedGroup): Judgement | null => {
    const { group: { id }, targetPositions } = one
    const positions = [...targetPositions.values()].filter(({ offset }) => offset !== NOT_STARTED)
    const arrivals: Array<ControlRecord> = []
    for (const topic of new Set(one.offsets.flatMap(({ row }) => row.hasHome === true ? [row.topic] : []))) {
      const home = findHome(snapshot, id, topic)
      if (home === null || (home.at === "source" && !home.isNews)) continue
      const own = positions.filter((at) => at.topic === topic).find((at) => {
        if (home.at === "tied") return !isAccepted(id, at)
        return home.at === "unknown" && !isOwn(id, at) && !wasHandedHere(snapshot, one, topic)
      })
      if (own !== undefined) return { isLocal: true, changes: isKnown(one) ? [] : [planLocalVerdict(id, own)] }
      if (home.at !== "source" && one.listed?.empty === false) continue
      arrivals.push(planFoundHome(id, topic, { turn: findSyncTurn(home), at: "source" }))
    }
    return arrivals.length === 0 ? null : { isLocal: false, changes: [...planAcceptance(id, positions), ...arrivals] }
  }

  return (one: ComparedGroup): Judgement => applyHomes(one) ?? applyHandOvers(one) ?? applyEvidence(one)
}

/** Returns a function that gives the ids of the local groups among some groups of the pass. */
export const makeLocalGroupCheck = (context: LocalGroupContext) => {
  const { isCommitting, snapshot, synced } = context
  const judgeFirst = makeJudge(context, snapshot.records)
  return Effect.fnUntraced(function*(
    groups: ReadonlyArray<ComparedGroup>
  ): Effect.fn.Return<ReadonlySet<string>, WireError> {
    let judgements = groups.map(judgeFirst)
    // A command may have committed the offset, or moved the group, since the pass began.
    if (judgements.some(({ changes }) => changes.length > 0)) {
      judgements = groups.map(makeJudge(context, yield* synced.controlLog.read))
    }
    if (isCommitting) yield* synced.write(judgements.flatMap(({ changes }) => changes))
    return new Set(groups.filter((_, n) => judgements[n]?.isLocal).map(({ group }) => group.id))
  })
}

/** A local group's row. The service reports the group as long as it is local. A command only minds a move past records. */
export const markLocal = Effect.fnUntraced(function*(
  { policy, snapshot, translator }: PassContext,
  { name }: Cluster,
  { commit, request, row }: PlannedOffset
): Effect.fn.Return<GroupOffset, WireError> {
  const { exact, state, targetCurrent } = row
  const reason = `the group has committed offsets of its own on "${name}"`
  const leftAlone = { ...row, state: "active", reason, obstacle: "local", ahead: null } as const
  if (policy === "background" && (state === "synced" || state === "behind")) return leftAlone
  if (state !== "behind") {
    return commit !== null && commit.offset !== targetCurrent
      ? leftAlone
      : { ...row, obstacle: "local" }
  }
  const passesOnlyMarkers = exact && targetCurrent !== null &&
    (yield* translator.countRereads(snapshot, request, targetCurrent)) === 0
  return passesOnlyMarkers ? { ...row, state: "synced" } : leftAlone
})
