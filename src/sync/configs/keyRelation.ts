/**
 * Determines how the keys of a compacted copy follow from those of its source topic. Pure. `makeKeyRelation` is the entry point.
 *
 * If the flow misses a tombstone, the copy keeps a key that the source has deleted. The relation decides whether comparing the two
 * topics can find that key. For example, with default settings and no other writer:
 *
 *     no transforms                        "same"
 *     a Mask that hashes the keys          "derived"
 *     that Mask, and a user's module       "untraceable"
 *     only the module                      null: the tombstones are not tracked
 */
import { offsetModeOf } from "../../config/offsetMode.ts"
import { isPlacedByKey } from "../../config/partitioning.ts"
import { isSameCluster } from "../../config/sameCluster.ts"
import { isUserCode, masksKey, mayReroute } from "../../config/transforms.ts"
import type { ResolvedConfig, ResolvedFlow, TransformSpec } from "../../config/types.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type Identities, readIdentities } from "../../flow/state/identities.ts"
import { indexRoutes } from "../../flow/state/routes.ts"
import { nameBeforeRouting } from "../../mirror/transforms/routed.ts"
import { type TopicTransform, traceTransforms } from "../../mirror/transforms/topicTransforms.ts"
import { listKeyMasks, takeKeyFingerprint } from "../../topics/keyImages.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { loopsBack, mayWriteTo } from "../../topics/topology.ts"

/**
 * - same: the copy should have exactly the source's keys, in the same partitions.
 * - derived: each of its keys is the image of one of the source's, in any partition. A filter may have left others out.
 * - untraceable: it is masked, and a module, a split among several target topics or another writer hides the source key of each key.
 */
export type KeyRelation = "same" | "derived" | "untraceable"

/** The transforms that let every record and tombstone pass. Of these, only Mask can change a key. */
const PASSING_TYPES: ReadonlyArray<string> = ["InsertHeader", "DropHeaders", "RenameHeader", "MaskJson", "Mask"]

const keepsKeys = (spec: TransformSpec): boolean => PASSING_TYPES.includes(spec.type) && !masksKey(spec)

const hasMask = ({ transforms }: ResolvedFlow): boolean => transforms.some(({ type }) => type === "Mask")

/**
 * A masked copy that is no standby. It never counts as "same", even if it has the source's keys, because `keys --delete` would then
 * write tombstones to the source, which such a flow should only read.
 */
const isMaskedExport = (flow: ResolvedFlow): boolean => hasMask(flow) && !flow.isFailoverEnabled

/** Whether the flow writes every key of the topic, unchanged and to the same partition. Other writers are not considered. */
const passesKeys = (flow: ResolvedFlow, { source, target }: MirroredTopic): boolean => {
  // A router or a module counts for every topic of the flow, because it may add another topic's keys to this one's copy.
  if (flow.transforms.some(mayReroute) || isPlacedByKey(flow) || isMaskedExport(flow)) return false
  const applied = traceTransforms(flow, target).filter(({ selects }) => selects !== "none")
  const translatesIdsOfRenamedTopic = flow.schemas?.mode === "translate-ids" && source !== target
  return applied.every(({ spec }) => keepsKeys(spec)) && !translatesIdsOfRenamedTopic
}

/** Whether the topic is mirrored in a loop, or another configured flow may write to its copy. */
const hasOtherFlow = (config: ResolvedConfig, flow: ResolvedFlow, topic: MirroredTopic): boolean =>
  loopsBack(config, flow, topic.source) ||
  config.flows.some((one) =>
    one.name !== flow.name && isSameCluster(config, one.target, flow.target) && mayWriteTo(config, one, topic.target)
  )

export const hasSameKeys = (config: ResolvedConfig, flow: ResolvedFlow, topic: MirroredTopic): boolean =>
  passesKeys(flow, topic) && !hasOtherFlow(config, flow, topic)

/** With such a filter, the user wants the copy to keep deleted keys, so there is nothing to track. */
const dropsTombstones = ({ spec: { negate, predicate, type } }: TopicTransform): boolean =>
  type === "Filter" && predicate?.type === "RecordIsTombstone" && !negate

/** Whether the flow's settings allow the relation "derived" or "untraceable". `makeKeyRelation` also considers other writers. */
export const mayDeriveKeys = (flow: ResolvedFlow, topic: MirroredTopic): boolean =>
  (isPlacedByKey(flow) || hasMask(flow)) && !passesKeys(flow, topic) &&
  !traceTransforms(flow, nameBeforeRouting(topic)).some(dropsTombstones)

/**
 * Whether `keys --delete` may write tombstones directly to the copy. They would take up offsets without being mirrored records. A
 * copy that keeps the source's partitions does not allow that if groups may move to it, or if its offsets must equal the source's.
 */
export const mayDeleteInCopy = (flow: ResolvedFlow): boolean =>
  isPlacedByKey(flow) || (!flow.isFailoverEnabled && !offsetModeOf(flow).resumesFromTarget)

/** The function returns null for a topic whose tombstones are not tracked. */
export const makeKeyRelation = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  records: ControlRecords
): (topic: MirroredTopic) => KeyRelation | null => {
  const listRoutes = indexRoutes(records)
  let identities: Identities | undefined
  /** Whether the flow has a route to the copy from another source topic. An earlier topic of the same name does not count. */
  const isMerged = ({ source, sourceId, target }: MirroredTopic): boolean =>
    listRoutes(target).some(({ sourceId: id }) =>
      id !== sourceId && (identities ??= readIdentities(records)).get(source)?.has(id) !== true
    )
  return (topic) => {
    if (hasSameKeys(config, flow, topic)) return "same"
    if (!mayDeriveKeys(flow, topic)) return null
    const mayBeSplit = flow.transforms.some(isUserCode) || topic.otherTargets !== undefined
    const ownsCopy = topic.use === undefined
    const isOnlyWriter = ownsCopy && !isMerged(topic) && !hasOtherFlow(config, flow, topic)
    if (!mayBeSplit && isOnlyWriter) return "derived"
    // The keys cannot be compared. A masked copy is tracked all the same, to warn once a tombstone may have expired.
    const isMasked = isMaskedExport(flow) || listKeyMasks(takeKeyFingerprint(flow, topic)).length > 0
    return isMasked ? "untraceable" : null
  }
}
