/** Predicts the target topics that a flow's transforms route to, without reading any record. */
import type { TransformChain } from "./chain.ts"

const NO_VALUE = Buffer.alloc(0)
/** A header whose key matches any HasHeaderKey predicate. */
const ANY_HEADER = { key: Object.assign(Buffer.alloc(0), { equals: () => true }), value: null }

/** Synthetic records: with and without a header, with a value and as a tombstone. The first is an ordinary record. */
const PROBES = [[], [ANY_HEADER]].flatMap((headers) => [NO_VALUE, null].map((value) => ({ headers, value })))

/** Returns each probe's target topic, or null if the probe is dropped or the chain needs the whole record. */
const probeTargets = (chain: TransformChain, topic: string): ReadonlyArray<string | null> =>
  PROBES.map((probe) => chain.route?.({ topic, ...probe })?.topic ?? null)

/** `topic` is the target topic before transforms. Returns null if the result depends on the record, or an ordinary record is dropped. */
export const predictTargetTopic = (chain: TransformChain | null, topic: string): string | null => {
  if (chain === null) return topic
  const [first = null, ...others] = probeTargets(chain, topic)
  return others.every((name) => name === null || name === first) ? first : null
}

/** True if the transforms route all records of a topic away from its default target topic. */
export const isRerouted = (chain: TransformChain | null, { target }: { readonly target: string }): boolean =>
  ![null, target].includes(predictTargetTopic(chain, target))

/** Lists the additional target topics that the transforms route some or all records to. */
export const listReroutedTopics = <T extends { readonly target: string }>(
  chain: TransformChain | null,
  topics: ReadonlyArray<T>
): ReadonlyArray<T> =>
  chain === null ?
    [] :
    topics.flatMap((topic) =>
      [...new Set(probeTargets(chain, topic.target))].flatMap((target) =>
        target === null || target === topic.target ? [] : [{ ...topic, target }]
      )
    )

/** True if the transforms drop every record of a topic. False if the chain needs the whole record to decide. */
export const dropsAll = (chain: TransformChain | null, topic: string): boolean =>
  chain?.route !== undefined && probeTargets(chain, topic).every((name) => name === null)
