/**
 * Recognises a local group: one that has a life of its own on the target, such as the second instance of an application that runs
 * at both sites. If group sync moved it while it is stopped, it would skip the records that the other instance has read meanwhile.
 *
 * A group is local if it has an offset among the flow's copies that onceover has not committed. The control topic keeps that
 * verdict, because group sync would overwrite the evidence of a consumer that assigns its own partitions. The verdict ends when the
 * offset is deleted, when an operator commits the group's offsets by its name, and after a failover or a move of the group.
 *
 * An offset from an application's stay on the target is no evidence. It precedes the copies that the flow has written since
 * (`findFirstCopy`). Nor is one that an earlier mirror may have synced.
 */
import { Effect } from "effect"
import { type Cut, listPastCuts } from "../../flow/state/cuts.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { type GroupPosition, NOT_STARTED, type Positions } from "../../kafka/admin/groupOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { findRuns, type ResumeRequest } from "../../offsets/bounds.ts"
import { findSourceStart, toTargetPartition, type TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { PassContext } from "./compareOffsets.ts"
import type { GroupOffset } from "./groupOffset.ts"
import type { PendingGroup } from "./groupPositions.ts"
import type { SyncedOffsets } from "./syncedOffsets.ts"
import type { PlannedOffset } from "./translateGroup.ts"
import { readEarlierMirror } from "../../flow/state/earlierMirror.ts"
import { planLocalVerdict, readStoredGroups } from "../../flow/state/groups.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

export interface ComparedGroup extends PendingGroup {
  /** The group's offsets on the target, in all topics. */
  readonly targetPositions: Positions
}

export interface LocalGroupContext {
  readonly synced: SyncedOffsets
  readonly snapshot: TranslationSnapshot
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

/** Returns the functions that judge groups by one state of the control topic. */
const makeJudge = ({ isCommitting, snapshot, synced }: LocalGroupContext, records: ControlRecords) => {
  const { hasMoved, may } = readCommands(records)
  // The cut of a topic that is still promoted does not count, so that a verdict also holds during the promotion.
  const lastCuts = new Map(listPastCuts(records).map((cut) => [cut.target, cut]))
  const isSynced = (group: string, at: GroupPosition): boolean =>
    !isByConsumer(snapshot, at) && synced.findSource(group, at, at.offset) !== null

  const isEvidence = ({ group, listed }: ComparedGroup, request: ResumeRequest, at: GroupPosition): boolean => {
    const { source } = request.topic
    if (at.offset === NOT_STARTED || isSynced(group.id, at)) return false
    if (!may("groups", source) || hasMoved(group.id, source) || snapshot.isTwoWay(source) !== false) return false
    if (readStoredGroups(records).isAccepted(group.id, at)) return false
    if (findProgress(snapshot, at) <= findFirstCopy(snapshot, request, lastCuts.get(at.topic))) return false
    if (isByConsumer(snapshot, at)) return true
    const isExplained = isAmongEarlierCopies(snapshot, at) || passesOnlyDeleted(snapshot, request, at)
    if (isExplained && listed?.empty !== false) return false
    const origin = synced.commits.findOrigin(group.id, at, { isCommitting, wasSynced: synced.has(group.id, at) })
    // A consumer group that has only had offsets committed for it has no protocol type.
    return origin === "changed" || (origin === "earlier" && (group.kind === "share" || listed?.protocolType !== ""))
  }

  return {
    /** Whether the group's stored verdict still holds. */
    isKnown: ({ group: { id }, targetPositions }: ComparedGroup): boolean => {
      const stored = readStoredGroups(records).findLocalVerdict(id)
      if (stored === undefined || stored.cut !== (lastCuts.get(stored.topic)?.version ?? 0)) return false
      const at = targetPositions.get(partitionName(stored.topic, stored.partition))
      return at !== undefined && at.offset !== NOT_STARTED && !isSynced(id, at)
    },
    /** The record of a new verdict, or null. */
    findVerdict: (one: ComparedGroup): ControlRecord | null => {
      const found = one.offsets.find(({ request }) => {
        const at = one.targetPositions.get(partitionNameOf(request.target))
        return at !== undefined && isEvidence(one, request, at)
      })
      if (found === undefined) return null
      const { partition, topic } = found.request.target
      return planLocalVerdict(one.group.id, { topic, partition, cut: lastCuts.get(topic)?.version ?? 0 })
    }
  }
}

/** Returns a function that gives the ids of the local groups among some groups of the pass. */
export const makeLocalGroupCheck = (context: LocalGroupContext) => {
  const { isCommitting, snapshot, synced } = context
  const first = makeJudge(context, snapshot.records)
  return Effect.fnUntraced(function*(
    groups: ReadonlyArray<ComparedGroup>
  ): Effect.fn.Return<ReadonlySet<string>, WireError> {
    const known = groups.filter(first.isKnown)
    const others = groups.filter((one) => !known.includes(one))
    const suspects = others.filter((one) => first.findVerdict(one) !== null)
    // A command may have committed the offset, or moved the group, since the pass began.
    const latest = suspects.length === 0 ? first : makeJudge(context, yield* synced.controlLog.read)
    const verdicts = new Map(suspects.flatMap((one) => {
      const verdict = latest.findVerdict(one)
      return verdict === null ? [] : [[one.group.id, verdict] as const]
    }))
    const ended = others.map(({ group }) => group.id)
      .filter((id) => !verdicts.has(id) && readStoredGroups(snapshot.records).findLocalVerdict(id) !== undefined)
    if (isCommitting) {
      yield* synced.write([
        ...verdicts.values(),
        ...ended.map((id) => planLocalVerdict(id, null))
      ])
    }
    return new Set([...known.map(({ group }) => group.id), ...verdicts.keys()])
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
