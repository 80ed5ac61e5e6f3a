/** Predicts the target topics that a flow's transforms route to, without reading any record. Pure. */
import { isHeartbeatCopy } from "../../flow/heartbeatTopics.ts"
import { isRouter, isUserCode } from "../../config/transforms.ts"
import type { ResolvedFlow, TransformSpec } from "../../config/types.ts"
import { makeBuiltin } from "./builtin.ts"
import { makeChain, type TransformChain } from "./chain.ts"
import { addPredicate } from "./predicates.ts"
import type { TransformStep } from "./transform.ts"

export interface RoutedTopic {
  /** The topic that receives the records, and that clients use on the target. */
  readonly target: string
  /** The name that the transforms see. Present only if they route every record from it to `target`. */
  readonly beforeRouting?: string
  /** Further topics that receive records. Present only if a predicate on the record decides the route. */
  readonly otherTargets?: ReadonlyArray<string>
}

const NO_VALUE = Buffer.alloc(0)
/** A header whose key matches any HasHeaderKey predicate. */
const ANY_HEADER = { key: Object.assign(Buffer.alloc(0), { equals: () => true }), value: null }

/** Synthetic records: with and without a header, with a value and as a tombstone. The first is an ordinary record. */
const PROBES = [[], [ANY_HEADER]].flatMap((headers) => [NO_VALUE, null].map((value) => ({ headers, value })))

/**
 * Returns each probe's target topic, or null if the probe is dropped or the chain needs the whole record. The first probes match no
 * predicate on the content. They are repeated for each transform with such a predicate, as records that only it selects.
 */
const probeTargets = (chain: TransformChain, topic: string): ReadonlyArray<string | null> => {
  const selecting = new Set<string | null>([null])
  // The iterator also visits the transforms that are added meanwhile.
  return selecting.values().flatMap((chosen) => {
    const isSelectedBy = (transform: string): boolean => {
      selecting.add(transform)
      return transform === chosen
    }
    return PROBES.map((probe) => chain.route?.({ topic, ...probe, isSelectedBy })?.topic ?? null)
  }).toArray()
}

const toStep = (spec: TransformSpec): TransformStep => addPredicate(makeBuiltin(spec), spec)

/** Null if no built-in transform routes or drops records. */
const buildRouter = (specs: ReadonlyArray<TransformSpec>): TransformChain | null => {
  if (!specs.some((spec) => isRouter(spec) || spec.type === "Filter")) return null
  return makeChain(specs.filter((spec) => !isUserCode(spec)).map(toStep))
}

const routers = new WeakMap<ReadonlyArray<TransformSpec>, TransformChain | null>()

const getRouter = (specs: ReadonlyArray<TransformSpec>) => routers.getOrInsertComputed(specs, () => buildRouter(specs))

/**
 * Gives a topic the names that its records are written to. `topic.target` is the name before transforms. The user's code is assumed
 * to keep a record's topic, which reports must point out (`listUnpredictable`).
 */
export const applyRouting = <T extends { readonly target: string }>(
  flow: ResolvedFlow,
  topic: T
): T & RoutedTopic => {
  const router = getRouter(flow.transforms)
  if (router === null || isHeartbeatCopy(flow, topic.target)) return topic
  const names = new Set(probeTargets(router, topic.target).filter((name) => name !== null))
  if (names.size > 1) return { ...topic, otherTargets: [...names].filter((name) => name !== topic.target) }
  const [target = topic.target] = names
  return target === topic.target ? topic : { ...topic, target, beforeRouting: topic.target }
}

export const routeName = (flow: ResolvedFlow, name: string): string => applyRouting(flow, { target: name }).target

/** The names of the transforms that may write to any topic, because they run the user's code. */
export const listUnpredictable = ({ transforms }: Pick<ResolvedFlow, "transforms">): ReadonlyArray<string> =>
  transforms.filter(isUserCode).map(({ name }) => name)

export const nameBeforeRouting = ({ beforeRouting, target }: RoutedTopic): string => beforeRouting ?? target

export const isRerouted = ({ beforeRouting }: RoutedTopic): boolean => beforeRouting !== undefined

export const listTargetNames = ({ otherTargets = [], target }: RoutedTopic): ReadonlyArray<string> => [
  target,
  ...otherTargets
]

/** Lists each topic once for each of its `otherTargets`, with that as its `target`. */
export const listOtherRoutes = <T extends RoutedTopic>(topics: ReadonlyArray<T>): ReadonlyArray<T> =>
  topics.flatMap((topic) => topic.otherTargets?.map((target) => ({ ...topic, target })) ?? [])

/** `topic` is the target topic before transforms. Returns null if the result depends on the record, or an ordinary record is dropped. */
export const predictTargetTopic = (chain: TransformChain | null, topic: string): string | null => {
  if (chain === null) return topic
  const [first = null, ...others] = probeTargets(chain, topic)
  return others.every((name) => name === null || name === first) ? first : null
}

/** True if the transforms drop every record of a topic, whatever it contains. The user's code could change what a filter sees. */
export const dropsAll = ({ transforms }: Pick<ResolvedFlow, "transforms">, topic: RoutedTopic): boolean => {
  const router = transforms.some(isUserCode) ? null : getRouter(transforms)
  return router?.route !== undefined && probeTargets(router, nameBeforeRouting(topic)).every((name) => name === null)
}
