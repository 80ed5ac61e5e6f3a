/** Reads the LSO and the high watermark of partitions, and determines whether a share group has reached the LSO. */
import { Effect } from "effect"
import type { Cluster } from "../wire/cluster.ts"
import type { WireError } from "../wire/errors.ts"
import { reachableEnds, type TopicLogs } from "./listOffsets.ts"

/** Keyed by `partitionName`; only partitions with a leader. Records between the two offsets cannot be mirrored yet. */
export interface EndOffsets {
  /** Last stable offsets; high watermarks where the source is not read under read_committed. */
  readonly stable: ReadonlyMap<string, number>
  /** High watermarks. */
  readonly high: ReadonlyMap<string, number>
  /** Leader epochs; -1 if the broker does not report them. */
  readonly epochs: ReadonlyMap<string, number>
}

/** `committed`: the source is read under read_committed. */
export const readEndOffsets = Effect.fnUntraced(function*(
  source: Cluster,
  topics: ReadonlyArray<TopicLogs>,
  committed: boolean
): Effect.fn.Return<EndOffsets, WireError> {
  const stable = yield* reachableEnds(source, topics, committed)
  const high = committed ? yield* reachableEnds(source, topics, false) : stable
  return { stable: stable.found, high: high.found, epochs: high.epochs }
})

/**
 * Whether a share group has processed every record below a partition's LSO, judged by the lag that the broker reports
 * (`left`, KIP-1226; null if unsupported). The broker archives aborted records without moving a visible offset, and
 * counts records of open transactions as lag. If the LSO is the same `before` and `after` the lag was read, then lag =
 * unprocessed records below the LSO + records above it, and the latter can only have grown since `before`.
 */
export const hasReachedLso = (name: string, left: number | null, before: EndOffsets, after: EndOffsets): boolean => {
  const stable = before.stable.get(name)
  const high = before.high.get(name)
  return left !== null && stable !== undefined && high !== undefined && after.stable.get(name) === stable &&
    left <= Math.max(0, high - stable)
}
