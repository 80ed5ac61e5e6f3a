/**
 * Whose a target topic is. A flow changes only its own copies, and it owns a target topic only by stored proof that is bound to
 * the topic's id. Missing state means "not ours". Pure.
 *
 * The proof is one of these:
 * - The flow created the topic.
 * - The flow examined the topic when it first saw it, and found it unused or a copy that it may continue (examineTargets.ts).
 * - A take-over from MirrorMaker or `reverse` has checked it.
 * - The operator has named it with `resume --pass-over`, or has accepted its copies with on.already.mirrored.
 * - A release without these rules has mirrored to it.
 *
 * The proof ends when the topic gets a new id, or when another flow promotes it (laterPromotions.ts).
 *
 * The topic refresh applies this to every topic (claimTargets.ts). The lanes and the syncs get only the topics that the flow may
 * write, each with its `use`. permission.ts says what they may do.
 */
import { mayBeSameCluster } from "../config/sameCluster.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { DirectionRecord, PassedOverRecord, PromotedRecord } from "../flow/commands/controlRecords.ts"
import type { TargetUse } from "../flow/commands/topicStates.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { isTopicId, wasRecreated } from "../kafka/wire/topicId.ts"
import { CreatedTopicRecord, OwnershipRecord, TargetNamesRecord } from "./controlRecords.ts"
import { listEverStoredTopics, type StoredTopic } from "./storedTopics.ts"
import { findTargetId, listStoredRoutes } from "./targetIds.ts"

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
  /** The target topic had records when it was examined, and the source topic had never had any. */
  readonly wasSourceUnused?: boolean
  /** Other producers' records follow the copies. */
  readonly hasLaterRecords?: boolean
  /** The earlier mirror has put the copies of a key into another partition than its originals have. */
  readonly hasMovedKeys?: boolean
  /** The flow owned the topic until `by` promoted it at these target offsets (laterPromotions.ts). */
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

export interface TargetRef {
  readonly name: string
  readonly id: string
}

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
  // Most topics have a record of their own, and need none of these.
  let routes: ReadonlyMap<string, ReturnType<typeof listStoredRoutes>> | undefined
  let opened: ReadonlySet<string> | undefined
  let named: ReadonlySet<string | undefined> | undefined
  const listRoutes = (name: string) =>
    (routes ??= Map.groupBy(listStoredRoutes(records, ["target", "routed"]), ({ target }) => target)).get(name) ?? []
  const isOpened = (id: string): boolean => {
    opened ??= new Set(DirectionRecord.list(records).flatMap(([, { isOpen, targetId }]) => isOpen ? [targetId] : []))
    return isTopicId(id) && opened.has(id)
  }
  /** On a target without topic ids, an earlier release has stored only the name. */
  const isMirroredByName = (name: string): boolean => {
    if (listRoutes(name).length > 0 || CreatedTopicRecord.get(records, [name]) !== undefined) return false
    named ??= new Set(TargetNamesRecord.list(records).map(([, names]) => names.at(-1)?.target))
    return named.has(name)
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
    if (examined !== null && examined.use !== "shared") return examined
    const isMirrored = listRoutes(name).some(({ targetId }) => !wasRecreated(targetId, id))
    if (examined !== null) return isMirrored ? { ...examined, hasJoined: true } : examined
    // This release stores the ownership before the route, so a route alone is from an earlier one.
    return isMirrored || (stored === undefined && isMirroredByName(name)) ? OWNED : null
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
