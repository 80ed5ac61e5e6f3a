/**
 * Returns unused memory to the operating system. Idle fetch buffers are freed, and when no record was mirrored for an
 * interval, one full garbage collection runs. It takes about 100 ms and frees about a quarter of resident memory.
 *
 * Under constant load V8 never shrinks its heap, and each late collection adds a few megabytes. So a full collection
 * also runs under load, rarely, when the process has grown noticeably.
 */
import { Effect } from "effect"
import { bufferPool } from "../util/bufferPool.ts"

const CHECK_INTERVAL_MS = 5_000
/** Fewer records leave little garbage, and with a trickle of records a collection would delay the next one. */
const MIN_RECORDS = 1_000

/** The start of hundreds of flows leaves much garbage, and mirrors few records. It is collected after a minute without any. */
const LONG_QUIET_CHECKS = 12
const LONG_QUIET_GROWTH = 1.25

/** Checks after a collection until memory has reached the level that the load needs. */
const WARM_UP_CHECKS = 12
/** The fewest checks between two collections under load: ten minutes. */
const CHECKS_UNDER_LOAD = 120
/** The growth that justifies a 100 ms pause. */
const GROWN_BYTES = 16 * 1024 * 1024

/** Does nothing unless Node runs with --expose-gc, as it does under bin/onceover. */
const collectHeap = (): void => void globalThis.gc?.({ type: "major", execution: "sync", flavor: "last-resort" })

export interface MemorySource {
  /** The number of records that the current flows have mirrored. */
  readonly mirrored: () => number
  /** Resident memory, bytes. */
  readonly resident?: () => number
  readonly collect?: () => void
}

/** Runs for the life of the service. */
export const releaseIdleMemory = Effect.fnUntraced(function*(
  { collect = collectHeap, mirrored, resident = () => process.memoryUsage.rss() }: MemorySource
): Effect.fn.Return<never> {
  // The counts of mirrored records at the previous check, and at the last collection.
  let before: number | null = null
  let collectedAt = Number.NEGATIVE_INFINITY
  let [checks, quietChecks] = [0, 0]
  let collectedBytes = resident()
  let baselineBytes = Number.POSITIVE_INFINITY
  while (true) {
    yield* Effect.sleep(CHECK_INTERVAL_MS)
    bufferPool.sweep()
    const now = mirrored()
    if (++checks === WARM_UP_CHECKS) baselineBytes = resident()
    // The count falls when a reload stops a flow, which leaves garbage too.
    if (now < (before ?? 0)) collectedAt = Number.NEGATIVE_INFINITY
    quietChecks = now === before ? quietChecks + 1 : 0
    const isQuiet = (quietChecks > 0 && now - collectedAt >= MIN_RECORDS) ||
      (quietChecks === LONG_QUIET_CHECKS && resident() > LONG_QUIET_GROWTH * collectedBytes)
    const hasGrown = (): boolean => checks >= CHECKS_UNDER_LOAD && resident() >= baselineBytes + GROWN_BYTES
    if (isQuiet || hasGrown()) {
      collect()
      collectedAt = now
      collectedBytes = resident()
      checks = 0
      baselineBytes = Number.POSITIVE_INFINITY
    }
    before = now
  }
})
