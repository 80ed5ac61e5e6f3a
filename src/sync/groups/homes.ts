/**
 * Decides which of the two flows of a two-way topic syncs a group: the one that leads away from the group's home. The other one would
 * change the offsets where the application runs, and undo a reset there. Pure.
 *
 * A group's first home is the only cluster on which it has offsets of its own. After that, `promote` changes it. A group that has its
 * own offsets on both clusters has no home, and each flow treats it as a local group (localGroups.ts).
 *
 * Each flow stores a home with its turn (flow/state/homes.ts), and the higher turn counts. A flow copies its partner's later turn
 * before it commits, and then takes over the offsets that the application has left on its target.
 */
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import type { FlowCommands } from "../../flow/state/flowCommands.ts"
import { planVerdictEnd, readStoredGroups } from "../../flow/state/groups.ts"
import { findStoredHome, planFoundHome, planTwoWay } from "../../flow/state/homes.ts"
import type { Group } from "../../kafka/admin/groups.ts"
import { explainTwoWay } from "../../offsets/resume.ts"
import type { TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { TwoWayPair } from "../../topics/twoWayPairs.ts"

export interface GroupHome {
  /** "unknown": neither flow has stored one. "tied": they disagree in the same turn, as after a forced promotion on both clusters. */
  readonly at: "source" | "target" | "unknown" | "tied"
  /** -1 if it is unknown. */
  readonly turn: number
  /** Only the partner has stored this turn. */
  readonly isNews: boolean
}

/** `records` are this flow's. "source" and "target" are this flow's too. */
export const locateHome = (records: ControlRecords, pair: TwoWayPair, group: string, topic: string): GroupHome => {
  const own = findStoredHome(records, group, topic)
  const other = findStoredHome(pair.records, group, topic)
  if (other === undefined) {
    return own === undefined ? { at: "unknown", turn: -1, isNews: false } : { ...own, isNews: false }
  }
  if (own === undefined || other.turn > own.turn) {
    return { at: other.at === "source" ? "target" : "source", turn: other.turn, isNews: true }
  }
  // Each flow's source is the other's target, so the same value names two clusters.
  return { ...own, ...own.turn === other.turn && own.at === other.at && { at: "tied" }, isNews: false }
}

type HomeSnapshot = Pick<TranslationSnapshot, "pairs" | "records">

/** Null unless the topic's groups have homes. */
export const findHome = ({ pairs, records }: HomeSnapshot, group: string, topic: string): GroupHome | null => {
  const pair = pairs.get(topic)
  return pair?.hasHomes === true ? locateHome(records, pair, group, topic) : null
}

/** Whether a group whose home is the target has committed on the source since, as the partner has found. */
export const isContested = (pair: TwoWayPair, group: string): boolean =>
  readStoredGroups(pair.records).findLocalVerdict(group) !== undefined

/** The turn in which this flow syncs the group: the current one, or the next if it has to claim the group first. */
export const findSyncTurn = ({ at, turn }: GroupHome): number => at === "source" ? turn : turn + 1

/** A move that was stored since the pass read the homes has a later turn, so this fences the pass. */
export const maySync = (snapshot: HomeSnapshot, commands: FlowCommands, group: string, topic: string): boolean => {
  const home = findHome(snapshot, group, topic)
  if (home === null) return true
  const stored = commands.findHome(group, topic)
  return stored?.at === "source" && stored.turn === findSyncTurn(home)
}

export interface ListedOnBoth {
  readonly onSource: Group
  /** The target is known to have no group of that id. */
  readonly isGoneFromTarget: boolean
}

/**
 * What a pass does with a group's offsets in a topic. "skip" leaves them out, and "report" says why they do not move.
 *
 * A home that no longer has the group holds it only until it runs on the source, or an operator names it. Before that, its offsets
 * may have been deleted to reset it.
 */
export const chooseTreatment = (
  snapshot: HomeSnapshot,
  { isGoneFromTarget, onSource: { empty, id } }: ListedOnBoth,
  topic: string,
  { isBackground, isNamed }: { readonly isBackground: boolean; readonly isNamed: boolean }
): "sync" | "skip" | "report" => {
  const pair = snapshot.pairs.get(topic)
  if (pair === undefined || findHome(snapshot, id, topic)?.at !== "target") return "sync"
  if (isGoneFromTarget && (empty === false || isNamed)) return "sync"
  return isNamed || (!isBackground && isContested(pair, id)) ? "report" : "skip"
}

/** Copies the partner's turn for the groups whose home is the target. Their offsets there are no sign of a second instance. */
export const planDepartures = (snapshot: HomeSnapshot, group: string, topic: string): ReadonlyArray<ControlRecord> => {
  const home = findHome(snapshot, group, topic)
  if (home?.at !== "target") return []
  const hasVerdict = readStoredGroups(snapshot.records).findLocalVerdict(group)?.topic === topic
  return [
    ...home.isNews ? [planFoundHome(group, topic, { turn: home.turn, at: "target" })] : [],
    ...hasVerdict ? planVerdictEnd(snapshot.records, new Set([group])) : []
  ]
}

/** Stores which topics are two-way, and whether their groups are synced. */
export const planTwoWayTopics = (
  snapshot: TranslationSnapshot,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<ControlRecord> =>
  topics.flatMap(({ source }) => {
    const isTwoWay = snapshot.isTwoWay(source)
    if (isTwoWay === null) return []
    const partner = snapshot.pairs.get(source)?.partner ?? null
    const stored = { partner, obstacle: explainTwoWay(snapshot, source, 0) }
    return planTwoWay(snapshot.records, source, partner === null && stored.obstacle === null ? null : stored)
  })
