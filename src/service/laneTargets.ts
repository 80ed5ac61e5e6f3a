/** Determines for a lane where the records of a source partition go and how they are changed, or why they must wait. */
import { Effect } from "effect"
import { compressionOf } from "../config/clients.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { ZERO_UUID } from "../kafka/wire/protocol/schema.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import type { TargetLookup } from "../mirror/laneContext.ts"
import { withRouteGuard } from "../mirror/transforms/resultGuards.ts"
import { nameBeforeRouting } from "../mirror/transforms/routed.ts"
import { spareHeartbeats } from "../topics/heartbeatContents.ts"
import {
  describeProvenanceDoubt,
  mayBeRecreated,
  needsProvenance,
  type TopicIdentities,
  withProvenance
} from "../topics/provenance.ts"
import type { LogOnChange } from "../util/logOnChange.ts"
import { Clusters, Control, Flow, Routing, Topics } from "./services.ts"

export interface TargetResolverOptions {
  /** With few requests in flight, each batch of a partition costs a large part of a round trip. */
  readonly hasManyInFlight: boolean
  /** The lanes share it, so that each warning is logged once. */
  readonly provenanceWarnings: LogOnChange
}

/** Each lane needs its own resolver, because a transform's limit on concurrent calls applies to each lane. */
export const makeTargetResolver = Effect.fnUntraced(function*(options: TargetResolverOptions) {
  const { config, flow } = yield* Flow
  const clusters = yield* Clusters
  const { ensureOutput, outputs, schemas, topics } = yield* Topics
  const transforms = withRouteGuard(flow, (yield* Routing).makeLaneChain(), outputs.invalid)
  const identifyTopics = yield* makeTopicIdentifier(options.provenanceWarnings)
  const compression = compressionOf(config, flow)
  return Effect.fnUntraced(
    function*(topic: string, partition: number, topicId: string): Effect.fn.Return<TargetLookup, WireError> {
      const resolved = topics.resolveTarget(topic, topicId)
      if (!resolved.ok) return resolved
      const targetProblem = yield* ensureOutput(resolved.target, topic, partition)
      if (targetProblem !== null) return { ok: false, reason: `the target topic is not available: ${targetProblem}` }
      const schemaProblem = schemas?.whyBlocked(topic) ?? null
      if (schemaProblem !== null) return { ok: false, reason: schemaProblem }
      const targetTopic = nameBeforeRouting(resolved)
      const own = spareHeartbeats(flow, targetTopic, transforms)
      const chain = needsProvenance(config, flow, clusters, topic)
        ? withProvenance(own, clusters, topic, identifyTopics(topic, topicId, resolved.target))
        : own
      const isBatchCheap = options.hasManyInFlight && topics.targets.isUnreplicated(resolved.target)
      return { ok: true, rules: { targetTopic, chain, compression, isBatchCheap } }
    }
  )
})

/** Loop prevention compares these identities with a record's provenance header, to leave out what came from the target topic. */
const makeTopicIdentifier = Effect.fnUntraced(function*(warnings: LogOnChange) {
  const { config, flow } = yield* Flow
  const { controlLog } = yield* Control
  const { topics } = yield* Topics
  const leavesOutNamesakes = flow.onTargetRecreated === "continue"
  return (source: string, deliveredId: string, target: string): TopicIdentities => {
    const sourceId = isTopicId(deliveredId) ? deliveredId : topics.find(source)?.sourceId ?? ""
    const targetId = topics.targets.idOf(target)
    // An id that is not known yet matches no header, so such a record waits for the next topic refresh, unless it is left out.
    const isComparable = leavesOutNamesakes ? isTopicId(targetId) : targetId !== ZERO_UUID
    const identities: TopicIdentities = {
      sourceTopicId: sourceId,
      target: isComparable ? { name: target, id: targetId } : null,
      mayBeRecreated: mayBeRecreated({ config, controlLog, flow }, { source, sourceId, target }, targetId),
      leavesOutNamesakes,
      onDoubt: (doubt) =>
        warnings.report(`${source} ${doubt}`, "warn", describeProvenanceDoubt(flow, source, identities, doubt), {
          kind: `the origin of a topic's records was uncertain (${doubt})`,
          subject: source
        })
    }
    return identities
  }
})
