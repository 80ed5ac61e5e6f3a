/**
 * A flow may take over an application's group, to copy only what the application has not read. It then begins at the group's offsets,
 * whatever auto.offset.reset is.
 *
 * The group of a flow whose target was rebuilt looks the same, and that target has lost records. So the offsets count as the flow's
 * start only if the operator has accepted that the earlier records are missing (checks/guards/emptyTarget.ts).
 */
import { Effect } from "effect"
import { offsetModeOf } from "../config/offsetMode.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { fetchStartedOffsets, type Positions } from "../kafka/admin/groupOffsets.ts"
import { checkHasHadRecords } from "../kafka/admin/hasHadRecords.ts"
import { orIfDenied } from "../kafka/wire/denied.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionNames } from "../kafka/wire/partitionName.ts"
import { listTargetNames } from "../mirror/transforms/routed.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import type { MirroredTopic } from "./selectTopics.ts"

/** By source topic id: the group's offsets, for those of the new topics that it has read and whose target topics have had no record. */
export const readInheritedStarts = Effect.fnUntraced(function*(
  { clusters: { source, target }, controlLog, flow }: Pick<ConnectedFlow, "clusters" | "controlLog" | "flow">,
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<ReadonlyMap<string, Positions>, WireError> {
  if (flow.onTargetRecreated !== "continue" || offsetModeOf(flow).resumesFromTarget || topics.length === 0) {
    return new Map()
  }
  const offsets = yield* fetchStartedOffsets(source, flow.groupId, flow.groupProtocol.value)
  const begun = topics.filter((topic) =>
    partitionNames(topic.source, topic.partitions).some((name) => (offsets.get(name)?.offset ?? 0) > 0)
  )
  if (begun.length === 0) return new Map()
  const existing = yield* orIfDenied(findTopics(target, begun.flatMap(listTargetNames)), null)
  if (existing === null) return new Map()
  const hasHadRecords = yield* checkHasHadRecords(target, [...existing.keys()])
  const isEmpty = (name: string): boolean => !existing.has(name) || hasHadRecords(name) === "never"
  // Another process may just have begun a topic, and it has stored the start before that.
  yield* controlLog.read
  return new Map(
    begun.filter((topic) => listTargetNames(topic).every(isEmpty)).map(({ sourceId }) => [sourceId, offsets])
  )
})
