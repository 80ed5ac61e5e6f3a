/** How the keys of a copy follow from those of its source topic, which decides how a missed tombstone can be found. Pure. */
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
 * - untraceable: it is masked, and a module, a split or another writer hides which source key each belongs to.
 */
export type KeyRelation = "same" | "derived" | "untraceable"

/** The transforms that let every record and tombstone pass. Of these, only Mask can change a key. */
const PASSING_TYPES: ReadonlyArray<string> = ["InsertHeader", "DropHeaders", "RenameHeader", "MaskJson", "Mask"]

const keepsKeys = (spec: TransformSpec): boolean => PASSING_TYPES.includes(spec.type) && !masksKey(spec)

const hasMask = ({ transforms }: ResolvedFlow): boolean => transforms.some(({ type }) => type === "Mask")

/** Such a flow only reads its source, so its copies count as derived even if they have the source's keys. */
const isMaskedExport = (flow: ResolvedFlow): boolean => hasMask(flow) && !flow.isFailoverEnabled

/** A router or a module counts for every topic of the flow, because it may add another topic's keys to this one's copy. */
const passesKeys = (flow: ResolvedFlow, { source, target }: MirroredTopic): boolean =>
  !flow.transforms.some(mayReroute) && !isPlacedByKey(flow) && !isMaskedExport(flow) &&
  traceTransforms(flow, target).every(({ selects, spec }) => selects === "none" || keepsKeys(spec)) &&
  (flow.schemas?.mode !== "translate-ids" || source === target)

const hasOtherFlow = (config: ResolvedConfig, flow: ResolvedFlow, topic: MirroredTopic): boolean =>
  loopsBack(config, flow, topic.source) ||
  config.flows.some((one) =>
    one.name !== flow.name && isSameCluster(config, one.target, flow.target) && mayWriteTo(config, one, topic.target)
  )

export const hasSameKeys = (config: ResolvedConfig, flow: ResolvedFlow, topic: MirroredTopic): boolean =>
  passesKeys(flow, topic) && !hasOtherFlow(config, flow, topic)

/** The file then means the copy to keep deleted keys. */
const dropsTombstones = ({ spec: { negate, predicate, type } }: TopicTransform): boolean =>
  type === "Filter" && predicate?.type === "RecordIsTombstone" && !negate

/** True for the topics of a flow that has a `Mask` or places by key, unless their keys pass as they are to a standby. */
export const mayDeriveKeys = (flow: ResolvedFlow, topic: MirroredTopic): boolean =>
  (isPlacedByKey(flow) || hasMask(flow)) && !passesKeys(flow, topic) &&
  !traceTransforms(flow, nameBeforeRouting(topic)).some(dropsTombstones)

/** The offsets of a copy to which groups may move must all hold mirrored records. */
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
  const isMerged = ({ source, sourceId, target }: MirroredTopic): boolean =>
    listRoutes(target).some(({ sourceId: id }) =>
      id !== sourceId && (identities ??= readIdentities(records)).get(source)?.has(id) !== true
    )
  return (topic) => {
    if (hasSameKeys(config, flow, topic)) return "same"
    if (!mayDeriveKeys(flow, topic)) return null
    const isSplit = flow.transforms.some(isUserCode) || topic.otherTargets !== undefined
    const isShared = topic.use !== undefined || isMerged(topic) || hasOtherFlow(config, flow, topic)
    if (!isSplit && !isShared) return "derived"
    return isMaskedExport(flow) || listKeyMasks(takeKeyFingerprint(flow, topic)).length > 0 ? "untraceable" : null
  }
}
