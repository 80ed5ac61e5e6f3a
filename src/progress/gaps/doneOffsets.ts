/**
 * The done offsets of a flow in share mode that has no ledger. Its group's start offset is stale, and a process knows only its own
 * acknowledgements. Without this evidence, a deletion of what an earlier or another process has mirrored would count as a gap.
 */
import { Effect } from "effect"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { EMPTY, type RangeSet, union } from "../../util/offsetRanges.ts"
import { applyReplays } from "../../offsets/generations.ts"
import { type OffsetMapReader, offsetsTopicName, openOffsetsTopic } from "../../offsets/offsetsTopic.ts"
import { readStoredAsDone } from "../repair/storedAsDone.ts"
import type { GapMonitor } from "./sourceMonitor.ts"

export type ListDone = (at: SourcePartition) => RangeSet

/** An outage of the target is a common cause of a gap, and must not hold up its report. */
const REFRESH_TIMEOUT_MS = 5_000

const toLookup = (records: ControlRecords, groupId: string, reader: OffsetMapReader | null): ListDone => {
  if (reader !== null) applyReplays(reader.map, records)
  const listStored = readStoredAsDone(records, groupId)
  return (at) => union(listStored(at), reader?.map.sourcePartition(at.topicId, at.partition)?.done ?? EMPTY)
}

/** For a running flow. If the target does not respond, the evidence that was read earlier counts. */
export const refreshDone = Effect.fnUntraced(
  function*({ groupId, store }: GapMonitor, reader: OffsetMapReader | null) {
    yield* Effect.ignore(Effect.timeout(Effect.andThen(store.read, reader?.read ?? Effect.void), REFRESH_TIMEOUT_MS))
    return toLookup(store.cached(), groupId, reader)
  }
)

/** For a start or a command, which has not opened the offset map. A map that cannot be read covers nothing. */
export const loadDone = Effect.fnUntraced(
  function*({ groupId, store }: GapMonitor, { clusters, flow }: Pick<ConnectedFlow, "clusters" | "flow">) {
    const readMap = Effect.gen(function*() {
      if ((yield* findTopic(clusters.target, offsetsTopicName(flow.name))) === undefined) return null
      const topic = yield* openOffsetsTopic(clusters.target, flow.name, clusters.sourceId)
      return yield* Effect.as(topic.read, topic)
    })
    return toLookup(store.cached(), groupId, yield* Effect.orElseSucceed(readMap, () => null))
  },
  Effect.scoped
)
