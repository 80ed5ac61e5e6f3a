/** Determines what a `promote` command covers in one flow. */
import { Effect } from "effect"
import type { FlowReader } from "../../mirror/failover/reader.ts"
import { WHOLE_FLOW } from "../../mirror/failover/scope.ts"
import { applyScope, readTopicSnapshot, type TopicSnapshot } from "../../mirror/failover/snapshot.ts"
import { toNames } from "../../mirror/failover/topicInventory.ts"
import { listStoredTopics } from "../../mirror/topics/storedTopics.ts"
import { findEarlierPauses, readMirroredTopics } from "../operate/mirroredTopics.ts"
import type { PromoteRequest } from "./report.ts"

/** An earlier release stored only a pause. A topic that has its own records on the target since then was promoted. */
const findPromoted = Effect.fnUntraced(function*({ flow, target }: FlowReader, snapshot: TopicSnapshot) {
  const { pending, records } = snapshot
  const promoted = new Set(toNames(snapshot.promoted))
  const paused = new Set(toNames(pending).filter(findEarlierPauses(records)))
  if (paused.size === 0) return promoted
  const candidates = listStoredTopics(flow, records).filter(({ source }) => paused.has(source))
  const { cutsOf, hasOwnRecords } = yield* readMirroredTopics(target, flow, candidates, records)
  for (const cut of candidates.flatMap((topic) => cutsOf(topic, 0))) {
    if (yield* hasOwnRecords(cut)) promoted.add(cut.topic)
  }
  return promoted
})

export const resolveScope = Effect.fnUntraced(function*(reader: FlowReader, request: PromoteRequest) {
  const { flow, force, topics } = request
  const scope = { ...WHOLE_FLOW, topics: topics === null ? null : new Set(topics), hasOtherFlows: flow === null }
  const snapshot = yield* readTopicSnapshot(reader, scope)
  // A repeated --force reports on all its topics again.
  const promoted = force ? new Set<string>() : yield* findPromoted(reader, snapshot)
  return applyScope(snapshot, { ...scope, promoted })
})
