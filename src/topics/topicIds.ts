/** Maps source topics to target topics by topic id, so that a recreated topic counts as a different topic. Pure. */
import type { ControlSettings } from "../config/controlSettings.ts"
import { ZERO_UUID } from "../kafka/wire/protocol/schema.ts"
import type { ControlRecord } from "../flow/control/recordKind.ts"
import { type Identities, planIdentity } from "../flow/state/identities.ts"

export interface SourceTopicRef {
  readonly topic: string
  readonly id: string
  /** The target topic's name without a generation suffix. */
  readonly base: string
}

export type TargetResolution =
  /** The id is already stored (`record` updates its cluster id), or the brokers have no topic ids. */
  | { readonly kind: "known"; readonly target: string; readonly record?: ControlRecord }
  | { readonly kind: "new"; readonly target: string; readonly record: ControlRecord }
  | { readonly kind: "recreated"; readonly target: string; readonly record: ControlRecord; readonly message: string }
  | { readonly kind: "paused"; readonly reason: string }

export interface ResolutionContext {
  /** The source cluster's id. */
  readonly cluster: string
  readonly policy: ControlSettings["onTopicRecreated"]
  readonly identities: Identities
  /** Whether the target has a topic of this name. */
  readonly onTarget: (target: string) => boolean
  /** Whether another source topic of the flow is mirrored to this name. */
  readonly taken: (target: string) => boolean
}

const findFreeSuffix = (base: string, generations: number, { onTarget, taken }: ResolutionContext): string => {
  for (let n = generations + 1;; n++) {
    const suffix = `.${n}`
    if (!onTarget(base + suffix) && !taken(base + suffix)) return suffix
  }
}

/** Classifies a source topic as known, new or recreated, and applies on.topic.recreated. */
export const resolveTargetTopic = (
  { base, id, topic }: SourceTopicRef,
  context: ResolutionContext
): TargetResolution => {
  const { cluster, identities, onTarget, policy } = context
  const ids = identities.get(topic)
  const storeAs = (suffix: string) => ({
    target: base + suffix,
    record: planIdentity({ source: topic, sourceId: id }, suffix, cluster)
  })
  if (id === ZERO_UUID) return { kind: "known", target: base }
  const known = ids?.get(id)
  if (known?.cluster === cluster) return { kind: "known", target: base + known.suffix }
  if (known !== undefined) return { kind: "known", ...storeAs(known.suffix) }
  if (ids === undefined || ids.size === 0) return { kind: "new", ...storeAs("") }

  const what = `topic ${topic} was deleted and recreated on the source`
  const recreated = (suffix: string, effect: string): TargetResolution => ({
    kind: "recreated",
    ...storeAs(suffix),
    message: `${what}; ${effect}`
  })
  const last = [...ids.values()].at(-1)?.suffix ?? ""
  const previous = base + last
  if (!onTarget(previous)) {
    return recreated(
      last,
      `${previous} does not exist on the target, so the new topic is mirrored there from its beginning`
    )
  }
  switch (policy) {
    case "pause": {
      const remedy = "To mirror the new topic, set on.topic.recreated to restart or new-topic"
      return { kind: "paused", reason: `${what} and on.topic.recreated is pause. ${remedy}` }
    }
    case "new-topic": {
      const fresh = findFreeSuffix(base, ids.size, context)
      return recreated(fresh, `the new topic is mirrored to ${base + fresh}`)
    }
    case "restart":
      return recreated(last, `the new topic is mirrored from its beginning to ${previous}, after the existing records`)
  }
}
