/**
 * Records in a header which clusters a record came through, for topics whose name does not show it: those with the same name
 * on both clusters (identity policy, or mapped to their own name), and those that loop back under another name (topology.ts).
 * A record that came through the target is not sent there again, so two-way pairs and rings do not loop.
 *
 * Each record has one `onceover-provenance` header: cluster ids, oldest first, separated by commas. The cost is that batches
 * of these topics are decoded and re-encoded.
 */
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import { loopsBack } from "./topology.ts"
import { type TransformChain, DROP, EMPTY_CHAIN } from "../../records/transforms/chain.ts"
import type { Envelope, Header, TransformOutcome } from "../../records/transforms/transform.ts"

export const PROVENANCE_HEADER = "onceover-provenance"
const KEY = Buffer.from(PROVENANCE_HEADER)
const SEPARATOR = ","

export const isProvenance = (header: Header): boolean => header.key.length === KEY.length && header.key.equals(KEY)

/** Ids of the clusters that the record came through before it reached the source, oldest first. */
export const readProvenance = (headers: ReadonlyArray<Header>): ReadonlyArray<string> =>
  headers.filter(isProvenance).flatMap(({ value }) => value === null ? [] : value.toString("latin1").split(SEPARATOR))
    .filter((id) => id !== "")

type WithHeaders = Pick<Envelope, "headers">

const withPath = <R extends WithHeaders>(record: R, path: ReadonlyArray<string>): R => {
  const others = record.headers.filter((one) => !isProvenance(one))
  const header = { key: KEY, value: Buffer.from(path.join(SEPARATOR), "latin1") }
  return { ...record, headers: path.length === 0 ? others : [...others, header] }
}

/** Returns a function that appends the source's id to a record's provenance header. */
const makeStamp = (sourceId: string) => {
  const first: Header = { key: KEY, value: Buffer.from(sourceId, "latin1") }
  return <R extends Envelope>(record: R): R =>
    record.headers.some(isProvenance)
      ? withPath(record, [...readProvenance(record.headers), sourceId])
      : { ...record, headers: [...record.headers, first] }
}

/** Restores the provenance header that the record had on the given cluster. null: it did not come through that cluster. */
export const rewindProvenance = <R extends WithHeaders>(record: R, clusterId: string): R | null => {
  const path = readProvenance(record.headers)
  const at = path.indexOf(clusterId)
  return at < 0 ? null : withPath(record, path.slice(0, at))
}

export interface ClusterIds {
  /** Cluster ids. */
  readonly sourceId: string
  readonly targetId: string
}

/** Whether a record has already come through the target. */
export const isLooping = (headers: ReadonlyArray<Header>, targetId: string): boolean =>
  headers.some(isProvenance) && readProvenance(headers).includes(targetId)

/** Wraps the chain: drops looping records before it, and adds the header after it. Like the chain, it never throws. */
export const withProvenance = (given: TransformChain | null, { sourceId, targetId }: ClusterIds): TransformChain => {
  const chain = given ?? EMPTY_CHAIN
  const stamp = makeStamp(sourceId)
  const stampOutcome = (outcome: TransformOutcome): TransformOutcome =>
    outcome.kind === "keep" ? { kind: "keep", record: stamp(outcome.record) } : outcome
  const { onEnvelope } = chain
  return {
    ...chain,
    onEnvelope: onEnvelope && ((record) => {
      const outcome = isLooping(record.headers, targetId) ? null : onEnvelope(record)
      return outcome === null ? null : stamp(outcome)
    }),
    apply: (record) => {
      if (isLooping(record.headers, targetId)) return DROP
      const outcome = chain.apply(record)
      return outcome instanceof Promise ? outcome.then(stampOutcome) : stampOutcome(outcome)
    }
  }
}

/** True if the topic's name does not show where its records came from. */
export const needsProvenance = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  { sourceId, targetId }: ClusterIds,
  topic: string
): boolean =>
  flow.control.provenance && sourceId !== targetId &&
  (flow.replicationPolicy === "identity" || flow.topicMapping.get(topic) === topic || loopsBack(config, flow, topic))
