/**
 * Tracks unmapped periods, in which a flow runs without its offset map because the map is disabled or not writable. The
 * control topic records the start of a period before any record is mirrored in it, and the source's end offsets when it
 * ends. In share mode the records mirrored in such a period may be anywhere on the target. In consumer mode each
 * follows its predecessor (lowerBounds.ts), which is enough to translate as long as the flow stays in that mode.
 *
 * A period ends when no process runs without the map. Each such process rewrites a control record as a heartbeat, and
 * deletes it when it stops.
 */
import { randomUUID } from "node:crypto"
import { Effect, type Scope } from "effect"
import type { GroupProtocol } from "../config/flowSettings.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionNames } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import type { ControlLog } from "../flow/control/controlLog.ts"
import { listReachableHighWatermarks } from "../kafka/admin/listOffsets.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import {
  findUnmappedMode,
  listUnmappedProcesses,
  planUnmappedEnd,
  planUnmappedHeartbeat,
  planUnmappedLeave
} from "../flow/state/periods.ts"

const HEARTBEAT_MS = 60_000
/** A process without a heartbeat for this long is presumed dead. */
const EXPIRE_MS = 200_000
/** How long a stopping process tries to delete its heartbeat from the control topic. */
const LEAVE_MS = 2_000

/**
 * Records in the control topic that this process mirrors without the offset map. Call it before the first record, or
 * group offsets could be translated past unmapped records. Sends heartbeats until the scope closes.
 */
export const beginUnmappedPeriod = Effect.fnUntraced(function*(
  controlLog: ControlLog,
  mode: GroupProtocol
): Effect.fn.Return<void, WireError, Scope.Scope> {
  const id = randomUUID()
  let count = 0
  const heartbeat = Effect.flatMap(
    controlLog.read,
    (known) => controlLog.write(planUnmappedHeartbeat(known, { id, mode, count: count++ }))
  )
  const leave = Effect.timeoutOption(Effect.interruptible(controlLog.write([planUnmappedLeave(id)])), LEAVE_MS)
  yield* Effect.addFinalizer(() => Effect.ignore(leave))
  yield* heartbeat
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(Effect.sleep(HEARTBEAT_MS), Effect.ignore(heartbeat))))
})

/**
 * Ends the current unmapped period if no process runs without the map any more. A process that has the map calls this
 * before it mirrors its first record and then periodically.
 */
export const endUnmappedPeriod = (
  controlLog: ControlLog,
  source: Cluster,
  topics: () => ReadonlyArray<MirroredTopic>
): Effect.Effect<void, WireError> => {
  /** Each process's last heartbeat, timed by the local clock because hosts' clocks may differ. */
  let lastSeen: ReadonlyMap<string, { readonly value: number; readonly sinceMs: number }> = new Map()
  return Effect.gen(function*() {
    const known = yield* controlLog.read
    const mode = findUnmappedMode(known)
    if (mode === null) return
    const now = yield* nowMs
    lastSeen = new Map(
      listUnmappedProcesses(known).entries().map(([key, value]) => {
        const before = lastSeen.get(key)
        return [key, before?.value === value ? before : { value, sinceMs: now }]
      })
    )
    if (lastSeen.values().some(({ sinceMs }) => now - sinceMs < EXPIRE_MS)) return
    const list = topics()
    const { found, missing } = yield* listReachableHighWatermarks(source, list)
    // The period continues until every end offset is known.
    if (missing.size > 0) return
    const ended = list.map((topic) => {
      const ends = partitionNames(topic.source, topic.partitions).map((at) => found.get(at) ?? null)
      return { ...topic, ends }
    })
    yield* controlLog.write([...planUnmappedEnd(mode, ended), ...lastSeen.keys().map(planUnmappedLeave)])
  })
}
