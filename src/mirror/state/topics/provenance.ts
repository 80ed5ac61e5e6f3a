/**
 * Records in a header which clusters a record came through, for topics whose name does not show it: those with the same name
 * on both clusters (identity policy, or mapped to their own name), and those that loop back under another name (topology.ts).
 * A record that came through the target is not sent there again, so two-way pairs and rings do not loop. If it came from
 * a namesake, which is a topic with the target topic's name and another id, the target lacks it. It then blocks its partition.
 *
 * provenanceHeader.ts defines the header. Its cost is that batches of these topics are decoded and re-encoded.
 */
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import { SET_CLUSTER_ID } from "../../../kafka/admin/clusterIdentity.ts"
import { loopsBack } from "./topology.ts"
import { type TransformChain, EMPTY_CHAIN, LOOPING, RecordBlocked } from "../../records/transforms/chain.ts"
import type { Header, TransformOutcome } from "../../records/transforms/transform.ts"
import {
  checksumContent,
  checksumEncoded,
  isProvenance,
  makeNamesakeTest,
  OriginReader,
  PROVENANCE_HEADER,
  ProvenanceWriter,
  removeProvenance
} from "./provenanceHeader.ts"

export interface ClusterIds {
  /** Cluster ids. */
  readonly sourceId: string
  readonly targetId: string
}

export interface TopicIdentities {
  readonly sourceTopicId: string
  /** Null if the cluster id alone decides whether a record came from the target. */
  readonly target: { readonly name: string; readonly id: string } | null
  /** If set, the chain calls this for a record from a namesake, and drops the record instead of blocking its partition. */
  readonly onLeftOut?: () => void
}

const WITHOUT_IDS: TopicIdentities = { sourceTopicId: "", target: null }

const SHARED_ID_ADVICE =
  `Unless that topic was recreated, another cluster has the same id, and the target needs a new one. ${SET_CLUSTER_ID}`

const FROM_NAMESAKE: TransformOutcome = {
  kind: "failed",
  transform: PROVENANCE_HEADER,
  retriable: true,
  error: new RecordBlocked([
    `its ${PROVENANCE_HEADER} header has the target's cluster id, but it did not come from the target's topic`,
    SHARED_ID_ADVICE,
    "To leave out the former records of a recreated topic, set on.target.recreated: continue",
    "If none of this flow's topics is ever mirrored from the target, set provenance.header.enabled: false to mirror every record"
  ].join(". "))
}

export const describeLeftOut = (flow: ResolvedFlow, topic: string): string =>
  `the flow leaves out records of ${topic}, because it has on.target.recreated: continue. ` +
  `Their ${PROVENANCE_HEADER} header has the cluster id of "${flow.target}", but they did not come from the target's topic. ` +
  SHARED_ID_ADVICE

/**
 * Wraps the chain of a source topic: drops looping records and inherited headers before it, and adds the header after it. Like
 * the chain, it never throws.
 */
export const withProvenance = (
  given: TransformChain | null,
  ids: ClusterIds,
  sourceTopic: string,
  topics: TopicIdentities = WITHOUT_IDS
): TransformChain => {
  const { sourceId, targetId } = ids
  const chain = given ?? EMPTY_CHAIN
  const origins = new OriginReader(sourceId, sourceTopic)
  const isFromNamesake = topics.target && makeNamesakeTest(targetId, topics.target.name, topics.target.id)
  const blocksOnReturn = (headers: ReadonlyArray<Header>): boolean => {
    if (isFromNamesake?.(headers) !== true) return false
    topics.onLeftOut?.()
    return topics.onLeftOut === undefined
  }
  let writer: ProvenanceWriter | null = null
  const getWriter = (topic: string): ProvenanceWriter => {
    if (writer?.topic !== topic) {
      writer = new ProvenanceWriter(sourceId, targetId, topic, topic === sourceTopic ? topics.sourceTopicId : "")
    }
    return writer
  }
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
      if (path.includes(targetId)) return blocksOnReturn(record.headers) ? FROM_NAMESAKE : LOOPING
      const input = kind === "inherited" ? { ...record, headers: removeProvenance(record.headers) } : record
      const outcome = chain.apply(input)
      return outcome instanceof Promise ? outcome.then(stamp) : stamp(outcome)
    },
    loopCheck: {
      admit: (records) => {
        if (records.headers.length === 0) return records.headers
        const { kind, path } = origins.readEncoded(records)
        if (path.includes(targetId)) return blocksOnReturn(records.headers) ? "blocked" : null
        return kind === "inherited" ? removeProvenance(records.headers) : records.headers
      },
      stamp: (records, { headers, topic }) =>
        getWriter(topic).stamp(headers, checksumEncoded(records, headers), records.time, false),
      needsOriginal: ({ headers }) => headers.some(isProvenance),
      mapInner: (change) => withProvenance(change(chain), ids, sourceTopic, topics)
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
