/**
 * Whose a target topic is. A flow changes only its own copies, and it owns a target topic only by stored proof that is bound to
 * the topic's id. Missing state means "not ours". Pure.
 *
 * The proof is one of these:
 * - The flow created the topic.
 * - The flow examined the topic when it first saw it, and found it unused or a copy that it may continue (topics/examineTargets.ts).
 * - A take-over from MirrorMaker or `reverse` has checked it.
 * - The operator has named it with `resume --pass-over`, or has accepted its copies with on.already.mirrored.
 * - A release without these rules has mirrored to it.
 *
 * The proof ends when the topic gets a new id, or when another flow promotes it (topics/laterPromotions.ts).
 *
 * The topic refresh applies this to every topic (topics/claimTargets.ts). The lanes and the syncs get only the topics that the flow may
 * write, each with its `use`. topics/permission.ts says what they may do.
 */
import { mayBeSameCluster } from "../../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { DirectionRecord, PassedOverRecord, PromotedRecord } from "./commandRecords.ts"
import type { TargetUse } from "./topicStates.ts"
import type { ControlRecord, ControlRecords } from "../control/recordKind.ts"
import { isTopicId, wasRecreated } from "../../kafka/wire/topicId.ts"
import {
  CreatedTopicRecord,
  MergedTopicRecord,
  OnlyCopyRecord,
  OwnershipRecord,
  OwnTopicsRecord,
  type StoredOwnership,
  type TargetRef
} from "./topicRecords.ts"
import { findTargetId, indexRoutes, listStoredRoutes } from "./routes.ts"
import { listEverStoredTopics, type StoredTopic } from "./identities.ts"
import { makeEarlierCopyFilter } from "./upgrade.ts"

/** The cause in an OnlyCopyRecord that a flow has taken over from its predecessor, whose control records had the real ones. */
export const INHERITED_CAUSE = "inherited"

export interface Ownership {
  /**
   * Who uses the topic, if it is not "owned":
   * - two-way, shared: another flow, which mirrors it back or also writes it.
   * - records, group: an application, which has written it or reads it.
   * - copies, originals: it already has the source topic's records.
   * - promoted, forgotten: applications have moved to it, or may have.
   */
  readonly use: TargetUse
  /** The other flow, or the group, that uses the topic. */
  readonly by?: string
  /** The group.id of that flow. */
  readonly groupId?: string
  /** The flow owns the topic because it had never had a record, and had no readers but those that wait for the copies. */
  readonly wasUnused?: boolean
  /** The target topic had records when it was examined, and the source topic had never had any. */
  readonly wasSourceUnused?: boolean
  /** Other producers' records follow the copies. */
  readonly hasLaterRecords?: boolean
  /** The earlier mirror has put the copies of a key into another partition than its originals have. */
  readonly hasMovedKeys?: boolean
  /** The flow owned the topic until `by` promoted it at these target offsets (topics/laterPromotions.ts). */
  readonly cut?: ReadonlyArray<number>
  /** The flow owns the topic because it has created it. */
  readonly isCreated?: true
  /** The flow has begun to write the shared topic, so it goes on if `by` leaves the file. */
  readonly hasJoined?: true
  /** The topic was deleted after `by` promoted it. */
  readonly isMissing?: true
}

export const OWNED: Ownership = { use: "owned" }
const CREATED: Ownership = { ...OWNED, isCreated: true }

/** Whether another flow's cut is past the offsets at which an operator last gave the topic to this flow, if one has. */
export const isLaterPromotion = (records: ControlRecords, target: TargetRef, cut: ReadonlyArray<number>): boolean => {
  const opened = DirectionRecord.get(records, [target.name])
  const given = [
    PassedOverRecord.get(records, [target.name, target.id]),
    opened?.isOpen === true && opened.targetId === target.id
      ? opened.partitions.map((one) => one.targetOffset)
      : undefined
  ]
  return given.every((ends) => ends === undefined || cut.some((offset, partition) => offset > (ends[partition] ?? 0)))
}

/** Returns a function that gives a target topic's ownership, or null if nothing is stored about the topic. */
export const indexOwnership = (records: ControlRecords): (target: TargetRef) => Ownership | null => {
  const listRoutes = indexRoutes(records)
  const isEarlierCopy = makeEarlierCopyFilter(records)
  // Most topics have a record of their own, and do not need this.
  let opened: ReadonlySet<string> | undefined
  const isOpened = (id: string): boolean => {
    opened ??= new Set(DirectionRecord.list(records).flatMap(([, { isOpen, targetId }]) => isOpen ? [targetId] : []))
    return isTopicId(id) && opened.has(id)
  }
  return (target) => {
    const { id, name } = target
    const stored = OwnershipRecord.get(records, [name])
    const examined = stored !== undefined && !wasRecreated(stored.id, id) ? stored : null
    if (examined?.cut !== undefined && isLaterPromotion(records, target, examined.cut)) return examined
    const createdId = CreatedTopicRecord.get(records, [name])
    if (createdId !== undefined && !wasRecreated(createdId, id)) return CREATED
    // `resume --pass-over` or `reverse` has given the topic to the flow.
    if (PassedOverRecord.get(records, [name, id]) !== undefined || isOpened(id)) return OWNED
    if (examined === null) return isEarlierCopy(target) ? OWNED : null
    const hasJoined = examined.use === "shared" && listRoutes(name).some(({ targetId }) => !wasRecreated(targetId, id))
    return hasJoined ? { ...examined, hasJoined } : examined
  }
}

/**
 * Returns a test for a source topic that is new to a target topic which the flow has promoted for another source topic. The state
 * of a topic goes by its source name, so it does not cover that one.
 */
export const makePromotedTargetFilter = (records: ControlRecords) => {
  const names = new Set(PromotedRecord.list(records).map(([[topic]]) => topic))
  const stored = names.size === 0 ? [] : listEverStoredTopics(records)
  const sourceIds = new Set(stored.filter(({ source }) => names.has(source)).map(({ sourceId }) => sourceId))
  const routes = sourceIds.size === 0 ? [] : listStoredRoutes(records, ["target", "routed"])
  const targetIds = new Set(routes.filter(({ sourceId }) => sourceIds.has(sourceId)).map(({ targetId }) => targetId))
  return ({ source, sourceId }: Pick<StoredTopic, "source" | "sourceId">, { id, name }: TargetRef): boolean =>
    targetIds.has(id) && !names.has(source) && findTargetId(records, name, sourceId) === undefined
}

/** Whether mirroring the topic could duplicate its records, or undo a promotion. on.target.in.use never allows that. */
export const holdsCopies = ({ use }: Ownership): boolean =>
  use === "copies" || use === "originals" || use === "forgotten" || use === "promoted"

/**
 * The ownership once on.already.mirrored is applied. That setting accepts duplicates. It does not give the flow a topic that
 * applications use, or that may have been promoted.
 */
export const applyConsent = (flow: ResolvedFlow, ownership: Ownership): Ownership => {
  if (flow.onAlreadyMirrored === "fail") return ownership
  if (ownership.use === "originals") return { ...ownership, use: "shared" }
  if (ownership.use !== "copies" || ownership.hasMovedKeys === true) return ownership
  return ownership.hasLaterRecords === true ? { use: "records" } : OWNED
}

/** The settings with which the flow mirrors to these topics, although that duplicates records. */
export const describeConsent = (flow: ResolvedFlow, ownerships: ReadonlyArray<Ownership>): string => {
  const consenting = { ...flow, onAlreadyMirrored: "continue" } as const
  const staysForeign = ownerships.some((ownership) => applyConsent(consenting, ownership).use !== OWNED.use)
  return staysForeign && flow.onTargetInUse === "fail"
    ? "on.already.mirrored: continue and on.target.in.use: continue"
    : "on.already.mirrored: continue"
}

/** Whether the flow writes records to the topic. If not, it leaves the topic out. */
export const isWritable = (config: ResolvedConfig, flow: ResolvedFlow, ownership: Ownership): boolean => {
  const { by, hasJoined = false, use } = ownership
  if (use === "owned") return true
  if (holdsCopies(ownership)) return false
  // A file that sends two sources to one topic, or mirrors a topic both ways, says what the operator wants.
  if (use === "two-way" && flow.control.provenance) return true
  const isFanIn = use === "shared" &&
    (hasJoined || config.flows.some(({ name, target }) => name === by && mayBeSameCluster(config, target, flow.target)))
  return isFanIn || flow.onTargetInUse === "continue"
}

/** What the flow found when it last examined each target topic. */
export const listExamined = (records: ControlRecords): ReadonlyArray<StoredOwnership & TargetRef> =>
  OwnershipRecord.list(records).map(([[name], ownership]) => ({ ...ownership, name }))

/** The target topics that had other producers' records when an operator gave them to the flow. */
export const listGivenTargets = (records: ControlRecords): ReadonlyArray<TargetRef> =>
  PassedOverRecord.list(records).map(([[name, id]]) => ({ name, id })).filter(({ id, name }) => {
    const examined = OwnershipRecord.get(records, [name])
    return examined?.id === id ? examined.use !== "owned" : CreatedTopicRecord.get(records, [name]) !== id
  })

/** Whether the stored use of a target topic must be replaced by this one. */
export const hasUseChanged = (records: ControlRecords, { id, name }: TargetRef, { use }: Ownership): boolean => {
  const earlier = OwnershipRecord.get(records, [name])
  // After `resume --pass-over`, the record still shows that others have used the topic (`listGivenTargets`).
  const isGiven = earlier?.id === id && PassedOverRecord.get(records, [name, id]) !== undefined
  return earlier !== undefined && earlier.use !== use && !isGiven
}

export const planClaim = ({ id, name }: TargetRef, ownership: Ownership) =>
  OwnershipRecord.make([name], { ...ownership, id })

/** Drops the planned claims of these target topics. */
export const omitClaims = (
  changes: ReadonlyArray<ControlRecord>,
  targets: ReadonlyArray<string>
): ReadonlyArray<ControlRecord> => {
  const keys = new Set(targets.map((target) => OwnershipRecord.tombstone([target])[0]))
  return changes.filter(([key]) => !keys.has(key))
}

/** The flow has created the topic. */
export const planCreatedTarget = ({ id, name }: TargetRef): ControlRecord => CreatedTopicRecord.make([name], id)

/** Several flows have written different source topics to the topic. */
export const planMergedTarget = ({ id, name }: TargetRef): ControlRecord => MergedTopicRecord.make([name], id)

/** The topic may have the only copy of its records below `ends`. */
export const planOnlyCopy = (
  { id, name }: TargetRef,
  causes: ReadonlyArray<string>,
  ends: ReadonlyArray<number>
): ControlRecord => OnlyCopyRecord.make([name], { id, causes, ends })

/** Lists the topics of the target that the flow has never written. */
export const planPreexistingTopics = (records: ControlRecords, onTarget: Iterable<TargetRef>): ControlRecord => {
  const written = new Set(listStoredRoutes(records).map(({ targetId }) => targetId))
  const own = [...onTarget].filter(({ id, name }) => !written.has(id) && !name.startsWith("__"))
  return OwnTopicsRecord.make([], own.map(({ name }) => name))
}
