/** Applies a transform's `max.retries`. A lane retries a record from its retry queue, and a command waits and calls again. */
import { pluralize } from "../../../util/plural.ts"
import { backoffCeilingMs } from "../../../kafka/wire/retry.ts"
import { watchCall } from "./calls.ts"
import { isRetriable } from "./chain.ts"
import type { ApplyStep, MirrorRecord } from "./transform.ts"

/** The record itself may be sound, so errors.tolerance does not let the flow skip it. */
export class RetriesExhausted extends Error {
  override readonly name = "RetriesExhausted"

  constructor(cause: Error, retries: number) {
    super(`${cause.message}, also after ${pluralize(retries, "retry", "retries")} (max.retries)`, { cause })
  }
}

/** Bounds the counts of records that another process has taken over. A forgotten count only allows more retries. */
const MAX_COUNTS = 100_000

/** The timestamp tells apart the records of source topics that share a target topic. */
const identify = ({ offset, partition, timestamp, topic }: MirrorRecord): string =>
  `${topic}/${partition}/${offset}/${timestamp}`

/** Counts each record's retriable failures, and makes the one past the limit permanent. */
export const limitRetries = (apply: ApplyStep, maxRetries: number | null): ApplyStep => {
  if (maxRetries === null) return apply
  const counts = new Map<string, number>()
  return (record) => {
    const key = identify(record)
    return watchCall(() => apply(record), () => counts.delete(key), (thrown) => {
      const retries = counts.get(key) ?? 0
      counts.delete(key)
      if (!isRetriable(thrown)) return thrown
      if (retries >= maxRetries) return new RetriesExhausted(thrown, retries)
      if (counts.size >= MAX_COUNTS) counts.clear()
      counts.set(key, retries + 1)
      return thrown
    })
  }
}

/** A command has to end, so it has a limit even if the flow has none. */
const COMMAND_RETRIES = 6
const BACKOFF_MS = 100
const MAX_BACKOFF_MS = 2_000

/** For commands. Without `max.retries`, the first record that keeps failing also fails all later ones, without a call. */
export const retryInPlace = (
  apply: ApplyStep,
  maxRetries: number | null,
  sleep: (ms: number) => Promise<void>
): ApplyStep => {
  let outage: Error | null = null
  return async (record) => {
    for (let retries = 0; outage === null; retries++) {
      try {
        return await apply(record)
      } catch (thrown) {
        if (!isRetriable(thrown)) throw thrown
        if (retries === maxRetries) throw new RetriesExhausted(thrown, retries)
        if (maxRetries === null && retries === COMMAND_RETRIES) outage = thrown
        else await sleep(backoffCeilingMs(retries, BACKOFF_MS, MAX_BACKOFF_MS))
      }
    }
    throw outage
  }
}
