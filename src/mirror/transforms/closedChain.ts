/**
 * Lets nothing leave a flow that masks unless the file has named it. These rules hold for every record, and no setting lifts them:
 *
 * 1. A mask has handled the record, or the file has exempted it: as `public`, or by a negated predicate on every mask.
 * 2. Where a mask changes the keys of some of a topic's records, each record's key is changed once. A tombstone that two masks
 *    select, or none, would otherwise miss the key that it deletes.
 *
 * A record that breaks one is a failure of the transform. topics/unmaskedTopics.ts leaves out a topic all of whose records would.
 */
import { findMaskEntries } from "../../config/maskTable.ts"
import { isMask } from "../../config/transforms.ts"
import type { TransformSpec } from "../../config/types.ts"
import type { TransformChain } from "./chain.ts"
import { IncompleteKeyMask } from "./fields/unreadable.ts"
import { listPartialKeyMasks, listTopicMasks } from "./topicTransforms.ts"
import type { ApplyStep, MaskTrail, MirrorRecord, TransformOutcome } from "./transform.ts"

/** Makes a mask write the trail of the records that its predicate selects. */
export const leaveTrail = (apply: ApplyStep, spec: TransformSpec): ApplyStep => {
  const listed = new Map<string, boolean>()
  const isListed = (sourceTopic: string): boolean => findMaskEntries(spec, sourceTopic).length > 0
  return (record) => {
    const { sourceTopic, trail } = record
    if (trail === undefined) return apply(record)
    if (listed.getOrInsertComputed(sourceTopic, isListed)) trail.state = "handled"
    else if (trail.state === "unselected") trail.state = "unlisted"
    if (!trail.keyMasks.includes(spec.name)) return apply(record)
    if (!trail.hasMaskedKey) {
      trail.hasMaskedKey = true
      return apply(record)
    }
    const key = record.key && Buffer.from(record.key)
    const restoreKey = (next: MirrorRecord | null) => next && { ...next, key }
    const result = apply(record)
    return result instanceof Promise ? result.then(restoreKey) : restoreKey(result)
  }
}

const UNSELECTED = "no mask selects the record, and the file does not exempt it. Correct the mask's predicate, " +
  "add a mask for such records, or drop them with a Filter"

const REAL_KEY = "would stay real, because the mask changes the keys in this topic, but does not select the record. " +
  "Correct or remove the mask's predicate, or drop such records with a Filter"

interface TopicPlan {
  /** The target topic before transforms. It changes if the source topic is recreated. */
  readonly topic: string
  readonly keyMasks: ReadonlyArray<string>
  /** The mask that a failure is reported for. */
  readonly transform: string
}

/** `chain` consists of the transforms `specs`, whose masks call `leaveTrail`. */
export const closeChain = (chain: TransformChain, specs: ReadonlyArray<TransformSpec>): TransformChain => {
  const masks = specs.filter(isMask)
  const open = masks.find(({ predicate, table }) => predicate !== null || table !== undefined)
  if (open === undefined) return chain
  const exemptsUnselected = masks.every(({ negate }) => negate)
  const plans = new Map<string, TopicPlan>()

  const findPlan = ({ sourceTopic, topic }: MirrorRecord): TopicPlan => {
    const known = plans.get(sourceTopic)
    if (known?.topic === topic) return known
    const ofTopic = listTopicMasks({ transforms: specs }, sourceTopic, topic)
    const keyMasks = listPartialKeyMasks(ofTopic).map(({ spec }) => spec.name)
    const plan = { topic, keyMasks, transform: keyMasks[0] ?? (ofTopic[0]?.spec ?? open).name }
    plans.set(sourceTopic, plan)
    return plan
  }

  const findBreach = ({ hasMaskedKey, keyMasks, state }: MaskTrail): Error | null => {
    if (keyMasks.length > 0 && !hasMaskedKey) return new IncompleteKeyMask(REAL_KEY)
    const isNamed = state === "handled" || (state === "unselected" && exemptsUnselected)
    return isNamed ? null : new Error(UNSELECTED)
  }

  const judge = (outcome: TransformOutcome, trail: MaskTrail, transform: string): TransformOutcome => {
    const breach = outcome.kind === "keep" ? findBreach(trail) : null
    return breach === null ? outcome : { kind: "failed", transform, retriable: false, error: breach }
  }

  return {
    ...chain,
    apply: (record) => {
      const { keyMasks, transform } = findPlan(record)
      const trail: MaskTrail = { keyMasks, state: "unselected", hasMaskedKey: false }
      const outcome = chain.apply({ ...record, trail })
      return outcome instanceof Promise
        ? outcome.then((known) => judge(known, trail, transform))
        : judge(outcome, trail, transform)
    }
  }
}
