/**
 * Connects the watch for truncated source logs to a flow's ledger, group and offset map.
 *
 * The watch replays a partition whose log has lost its end (src/integrity/truncation). It needs to know how far the flow has processed
 * each partition, which the ledger shows, or else the group. Group sync, through `unchecked`, moves no group in a log that the watch
 * has not confirmed.
 */
import { Effect } from "effect"
import { offsetModeOf } from "../config/offsetMode.ts"
import { readGroupProgress } from "../kafka/admin/groupProgress.ts"
import { listReachableHighWatermarks } from "../kafka/admin/listOffsets.ts"
import { type MirroredPartition, toSourcePartition } from "../offsets/snapshot.ts"
import { nameOf, toRequestedLogs } from "../integrity/truncation/logEnds.ts"
import { readCurrentMap } from "../integrity/truncation/compareCopies.ts"
import { TruncationWatch } from "../integrity/truncation/truncationWatch.ts"
import { doneEnd } from "../txn/ledger/positions.ts"
import { endOf } from "../util/offsetRanges.ts"
import { Clusters, Control, Flow, Ledger, Monitor, OffsetMapping, Topics } from "./services.ts"

/** Null with `offsets: equal`, where a lane compares the logs itself and blocks the partition. */
export const openTruncationWatch = Effect.gen(function*() {
  const { config, flow, state } = yield* Flow
  const { mapReader, unchecked } = yield* OffsetMapping
  if (offsetModeOf(flow).resumesFromTarget) {
    // Each offset maps to itself only up to where a lane has found the logs to diverge, so group sync needs no further check.
    unchecked?.checkWith(() => true)
    return null
  }
  const clusters = yield* Clusters
  const { controlLog, follower } = yield* Control
  const { recordsAtStart, topics } = yield* Topics
  const { ledger } = yield* Ledger
  const mode = flow.groupProtocol.value

  /** By partition name: how far the flow's group has processed. */
  const readGroupEnds = Effect.fnUntraced(function*(partitions: ReadonlyArray<MirroredPartition>) {
    const logs = toRequestedLogs(partitions)
    // The end offsets are read first, so that records which arrive meanwhile do not count as processed.
    const ends = mode === "share" ? (yield* listReachableHighWatermarks(clusters.source, logs)).found : null
    const progress = yield* readGroupProgress(mode, clusters.source, flow.groupId, logs)
    return new Map([...progress].map(([name, { lag, position }]) => {
      // A share group's position, its start offset, trails its progress. Its lag does not.
      const endByLag = (ends?.get(name) ?? 0) - (lag ?? Infinity)
      const acknowledgedEnd = endOf(state.acknowledgedIn(name))
      return [name, Math.max(position, endByLag, acknowledgedEnd)]
    }))
  })

  const readProcessed = Effect.fnUntraced(function*(partitions: ReadonlyArray<MirroredPartition>) {
    if (ledger === null) return yield* readGroupEnds(partitions)
    yield* ledger.reader.toEnd
    return new Map(partitions.map((at) => [nameOf(at), doneEnd(ledger, toSourcePartition(at))]))
  })

  const readMap = Effect.suspend(() =>
    mapReader === null
      ? Effect.succeed(null)
      : readCurrentMap(clusters.target, mapReader, controlLog.cached, topics.list)
  )

  const watch = new TruncationWatch({
    config,
    flow,
    state,
    clusters,
    controlLog,
    follower,
    recordsAtStart,
    topics,
    readProcessed,
    progressIn: ledger === null ? mode : "ledger",
    hasOffsetMap: mapReader !== null,
    readMap,
    onGaps: (yield* Monitor).onGaps
  })
  unchecked?.checkWith(watch.confirmIntact)
  yield* watch.start
  return watch
})
