/** Predicts which of a flow's transforms apply to a topic, without reading any record. The user's code is assumed to keep the topic. Pure. */
import { changesKey, findMaskEntries } from "../../config/maskTable.ts"
import { isMask, isRouter } from "../../config/transforms.ts"
import type { MaskEntry, ResolvedFlow, TransformSpec } from "../../config/types.ts"
import { isHeartbeatCopy } from "../../flow/heartbeatTopics.ts"
import { makeBuiltin } from "./builtin.ts"
import { makePredicate } from "./predicates.ts"
import type { Envelope } from "./transform.ts"

export interface TopicTransform {
  readonly spec: TransformSpec
  /** The names that the topic has at this transform. None if an earlier one drops all its records. */
  readonly names: ReadonlyArray<string>
  /** The records that its predicate selects. With "some", that depends on each record. */
  readonly selects: "all" | "some" | "none"
}

interface NameRules {
  /** Null unless the predicate depends on the topic's name alone. */
  readonly selectsName: ((name: string) => boolean) | null
  readonly rename: (name: string) => string
}

export const hasTopicPredicate = ({ predicate }: TransformSpec): boolean => predicate?.type === "TopicNameMatches"

const toEnvelope = (topic: string): Envelope => ({ topic, headers: [], value: true })

const makeNameRules = (spec: TransformSpec): NameRules => {
  const { negate, predicate } = spec
  const route = isRouter(spec) ? makeBuiltin(spec).route : undefined
  const rename = (topic: string): string => route?.(toEnvelope(topic))?.topic ?? topic
  if (predicate === null) return { selectsName: () => true, rename }
  if (!hasTopicPredicate(spec)) return { selectsName: null, rename }
  const matches = makePredicate(predicate)
  return { selectsName: (name) => matches(toEnvelope(name)) !== negate, rename }
}

const nameRules = new WeakMap<TransformSpec, NameRules>()

/** True if the transform's predicate selects every record that it sees under this name. */
export const selectsName = (spec: TransformSpec, name: string): boolean =>
  nameRules.getOrInsertComputed(spec, makeNameRules).selectsName?.(name) === true

/** Returns every transform of the flow, in order. `topic` is the target topic before transforms. */
export const traceTransforms = (
  { transforms }: Pick<ResolvedFlow, "transforms">,
  topic: string
): ReadonlyArray<TopicTransform> => {
  let next: ReadonlyArray<string> = [topic]
  return transforms.map((spec) => {
    const { rename, selectsName: selects } = nameRules.getOrInsertComputed(spec, makeNameRules)
    const names = next
    const selected = selects === null ? names : names.filter(selects)
    const passed = selects === null ? names : names.filter((name) => !selected.includes(name))
    next = [...new Set([...passed, ...spec.type === "Filter" ? [] : selected.map(rename)])]
    return { spec, names, selects: selected.length === 0 ? "none" : passed.length === 0 ? "all" : "some" }
  })
}

/** An entry of a mask that applies to some or all records of a topic. */
export interface TopicMask extends TopicTransform, MaskEntry {}

/** In the order of the transforms. `topic` is the target topic before transforms. */
export const listTopicMasks = (
  flow: Pick<ResolvedFlow, "transforms">,
  sourceTopic: string,
  topic: string
): ReadonlyArray<TopicMask> =>
  traceTransforms(flow, topic).filter(({ selects, spec }) => isMask(spec) && selects !== "none").flatMap((traced) =>
    findMaskEntries(traced.spec, sourceTopic).map(({ params, pattern }) => ({ ...traced, params, pattern }))
  )

/** The masks that select only some records of a topic, and change their keys. */
export const listPartialKeyMasks = (masks: ReadonlyArray<TopicMask>): ReadonlyArray<TopicMask> =>
  masks.filter(({ params, selects }) => selects === "some" && changesKey(params))

/** The names of the transforms that may change or drop some records of the topic. */
export const listTopicTransforms = (flow: ResolvedFlow, sourceTopic: string, topic: string): ReadonlyArray<string> => {
  const isUsed = ({ selects, spec }: TopicTransform): boolean =>
    selects !== "none" && findMaskEntries(spec, sourceTopic).some(({ params }) => params !== "public")
  return isHeartbeatCopy(flow, topic) ? [] : traceTransforms(flow, topic).filter(isUsed).map(({ spec }) => spec.name)
}
