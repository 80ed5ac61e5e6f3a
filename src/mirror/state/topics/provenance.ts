/**
 * Records in a header which clusters a record came through, for topics whose name does not show it: those with the same name
 * on both clusters (identity policy, or mapped to their own name), and those that loop back under another name (topology.ts).
 * A record that came through the target is not sent there again, so two-way pairs and rings do not loop.
 *
 * provenanceHeader.ts defines the header. Its cost is that batches of these topics are decoded and re-encoded.
 */
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import { loopsBack } from "./topology.ts"
import { type TransformChain, EMPTY_CHAIN, LOOPING } from "../../records/transforms/chain.ts"
import type { TransformOutcome } from "../../records/transforms/transform.ts"
import {
  checksumContent,
  checksumEncoded,
  isProvenance,
  OriginReader,
  ProvenanceWriter,
  removeProvenance
} from "./provenanceHeader.ts"

export interface ClusterIds {
  /** Cluster ids. */
  readonly sourceId: string
  readonly targetId: string
}

/**
 * Wraps the chain of a source topic: drops looping records and inherited headers before it, and adds the header after it. Like
 * the chain, it never throws.
 */
export const withProvenance = (given: TransformChain | null, ids: ClusterIds, sourceTopic: string): TransformChain => {
  const { sourceId, targetId } = ids
  const chain = given ?? EMPTY_CHAIN
  const origins = new OriginReader(sourceId, sourceTopic)
  let writer: ProvenanceWriter | null = null
  const getWriter = (topic: string): ProvenanceWriter =>
    writer?.topic === topic ? writer : writer = new ProvenanceWriter(sourceId, targetId, topic)
  const stamp = (outcome: TransformOutcome): TransformOutcome => {
    if (outcome.kind !== "keep") return outcome
    const { record } = outcome
    const headers = getWriter(record.topic).stamp(record.headers, checksumContent(record), record.timestamp, true)
    return { kind: "keep", record: { ...record, headers } }
  }
  return {
    ...chain,
    apply: (record) => {
      const { kind, path } = origins.read(record)
      if (path.includes(targetId)) return LOOPING
      const input = kind === "inherited" ? { ...record, headers: removeProvenance(record.headers) } : record
      const outcome = chain.apply(input)
      return outcome instanceof Promise ? outcome.then(stamp) : stamp(outcome)
    },
    loopCheck: {
      admit: (records) => {
        if (records.headers.length === 0) return records.headers
        const { kind, path } = origins.readEncoded(records)
        if (path.includes(targetId)) return null
        return kind === "inherited" ? removeProvenance(records.headers) : records.headers
      },
      stamp: (records, { headers, topic }) =>
        getWriter(topic).stamp(headers, checksumEncoded(records, headers), records.time, false),
      needsOriginal: ({ headers }) => headers.some(isProvenance),
      mapInner: (change) => withProvenance(change(chain), ids, sourceTopic)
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
