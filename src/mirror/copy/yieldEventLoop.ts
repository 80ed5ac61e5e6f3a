/** Yields the event loop during decoding, so that connections, heartbeats and the previous transaction make progress. */
import { setImmediate as nextIteration } from "node:timers/promises"

/** The stored bytes to decode between yields, which take a few milliseconds. */
const YIELD_BYTES = 256 * 1024

let bytesSinceYield = 0

/** Call this after each decoded batch. Returns undefined unless it is time to yield. */
export const yieldIfDue = (bytes: number): Promise<void> | undefined => {
  bytesSinceYield += bytes
  if (bytesSinceYield < YIELD_BYTES) return undefined
  bytesSinceYield = 0
  return nextIteration()
}
