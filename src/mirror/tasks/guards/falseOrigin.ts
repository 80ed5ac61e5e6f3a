/**
 * Reports a running flow that drops records as having come from the target, although they came from another cluster with its
 * id. The guards at the start miss that if the other cluster's flow is in another file and has not written a record yet.
 */
import { Effect } from "effect"
import { SET_CLUSTER_ID } from "../../../kafka/admin/clusterIdentity.ts"
import { listTopics } from "../../../util/plural.ts"
import { listFlowsWritingTo } from "../../guarantees/ledgerLifecycle/otherFlows.ts"
import { aboutFlow, makeFinding } from "../../state/findings/finding.ts"
import { needsProvenance } from "../../state/topics/provenance.ts"
import { OriginReader, PROVENANCE_HEADER } from "../../state/topics/provenanceHeader.ts"
import { findCopy, openLogs, type PartitionLog, readFrom, SEARCH_CONCURRENCY } from "./copies.ts"
import type { Facts } from "./facts.ts"
import { ADVISORY, type Guard, NO_FINDINGS } from "./guard.ts"

/** A shared id affects every topic of that cluster, so a sample is enough. */
const SAMPLED_TOPICS = 32
const SAMPLED_OFFSETS = 100

interface LogPair {
  readonly source: PartitionLog
  readonly target: PartitionLog
}

/** One partition of each topic that does not seem to get its records from the target. */
const listSuspects = Effect.fnUntraced(function*({ clusters }: Facts, names: ReadonlyArray<string>) {
  // The source comes first, so that the target's end offsets include the original of every sampled record.
  const sources = yield* openLogs(clusters.source, names, { sampling: true })
  const targets = yield* openLogs(clusters.target, names, { sampling: true })
  const routes = (yield* listFlowsWritingTo(clusters.source)).flatMap((other) => other.routes)
  const inbound = Map.groupBy(routes, ({ target }) => target)
  const onTarget = routes.length === 0 ? [] : yield* clusters.target.retrying(clusters.target.allTopics)
  const targetIds = new Set(onTarget.map(({ id }) => id))
  return names.flatMap((name): ReadonlyArray<LogPair> => {
    const source = sources.get(name)?.find(({ stable, start }) => stable > start)
    const target = source && targets.get(name)?.[source.partition]
    if (source === undefined || target === undefined) return []
    // The principal may not be allowed to see the other flow.
    const isSuspect = inbound.get(name)?.every(({ sourceId }) => !targetIds.has(sourceId)) ?? target.end === 0
    return isSuspect ? [{ source, target }] : []
  })
})

const lacksOriginal = Effect.fnUntraced(function*({ clusters }: Facts, { source, target }: LogPair) {
  const origins = new OriginReader(clusters.sourceId, source.topic)
  const dropped = (yield* readFrom(source, source.stable - SAMPLED_OFFSETS)).findLast((record) => {
    const { kind, path } = origins.read(record)
    return kind === "sealed" && path.at(-1) === clusters.targetId
  })
  if (dropped === undefined) return false
  const original = yield* findCopy(target, dropped)
  return original === "none" || original === "older"
})

export const falseOrigin: Guard = {
  ...ADVISORY,
  task: "origins",
  subject: "whether the records that the flow leaves out came from the target",
  logLevel: "error",
  run: Effect.fnUntraced(function*(facts) {
    const { clusters, config, flow, topics } = facts
    const filtered = topics.filter(({ source, target }) =>
      source === target && needsProvenance(config, flow, clusters, source)
    )
    if (filtered.length === 0 || flow.onTargetRecreated === "continue") return NO_FINDINGS
    const suspects = yield* listSuspects(facts, filtered.map(({ source }) => source))
    // A target partition whose records are dropped stays short.
    const sample = suspects.toSorted((a, b) => a.target.end - b.target.end).slice(0, SAMPLED_TOPICS)
    const found = yield* Effect.filter(sample, (pair) => lacksOriginal(facts, pair), {
      concurrency: SEARCH_CONCURRENCY
    })
    if (found.length === 0) return NO_FINDINGS
    const names = listTopics(found.map(({ source }) => source.topic).toSorted())
    const message =
      `this flow drops records of ${names} that "${flow.target}" does not have, because their ${PROVENANCE_HEADER} header ` +
      `has its id (${clusters.targetId}). Unless the topic was deleted there, another cluster has the same id`
    const remedies = [
      { text: SET_CLUSTER_ID },
      {
        text:
          `If no flow mirrors these topics from "${flow.target}", set provenance.header.enabled: false on this flow. onceover replay then mirrors the dropped records, but duplicates any others in its range`
      }
    ]
    return { findings: [makeFinding("cluster-id-shared", aboutFlow(flow.name), message, { remedies })] }
  }, Effect.scoped)
}
