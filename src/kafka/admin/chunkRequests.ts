/**
 * Splits work into requests that a broker accepts. A controller rejects a request that would write more than 10,000
 * metadata records (one per topic, partition, config or ACL). A group coordinator writes a commit as one batch, and
 * fails with UNKNOWN_SERVER_ERROR above a megabyte. Other brokers and proxies have lower limits, which `requestInParts` finds out.
 */
import { Effect, Exit, Option } from "effect"
import { isDenied } from "../wire/denied.ts"
import { brokerError, isClosedInFlight, type WireError } from "../wire/errors.ts"
import {
  NONE,
  REQUEST_TIMED_OUT,
  TOPIC_ALREADY_EXISTS,
  UNKNOWN_TOPIC_OR_PARTITION
} from "../wire/protocol/errorCodes.ts"
import { isRetriable } from "../wire/retry.ts"

/** Well below the limit: the controller writes nothing else while it writes a request. */
const MAX_RECORDS = 2_000
/** Offsets per commit. Each takes about 130 bytes, more with long names. */
export const OFFSETS_PER_COMMIT = 1_000

/** Keeps the order. An item that exceeds the limit by itself gets its own chunk. `recordsOf` must return at least 1. */
export const splitIntoChunks = <A>(
  items: ReadonlyArray<A>,
  recordsOf: (item: A) => number,
  limit = MAX_RECORDS
): ReadonlyArray<ReadonlyArray<A>> => {
  const chunks: Array<ReadonlyArray<A>> = []
  let chunk: Array<A> = []
  let size = 0
  for (const item of items) {
    const records = recordsOf(item)
    if (chunk.length > 0 && size + records > limit) {
      chunks.push(chunk)
      chunk = []
      size = 0
    }
    chunk.push(item)
    size += records
  }
  if (chunk.length > 0) chunks.push(chunk)
  return chunks
}

/** A response's entry for one item of the request. */
export interface ItemResult {
  readonly errorCode: number
  readonly errorMessage: string | null
}

/** These never concern the size of a request, and nor does a denial. */
const ITEM_CODES: ReadonlySet<number> = new Set([NONE, TOPIC_ALREADY_EXISTS, UNKNOWN_TOPIC_OR_PARTITION])

/** A quota also accepts some items and not others, so a retriable error counts only if the whole request has failed. */
const mayConcernSize = (result: ItemResult | undefined, hasAllFailed: boolean): boolean => {
  if (result === undefined) return true
  // Most items succeed. Building an error for each would capture thousands of stack traces.
  if (ITEM_CODES.has(result.errorCode)) return false
  const error = brokerError("", result.errorCode, "")
  return !isDenied(error) && (hasAllFailed || !isRetriable(error))
}

const isSameResult = (a: ItemResult | undefined, b: ItemResult | undefined): boolean =>
  a?.errorCode === b?.errorCode && a?.errorMessage === b?.errorMessage

const isAnswered = (exit: Exit.Exit<ReadonlyArray<ItemResult | undefined>, WireError>): boolean => {
  if (Exit.isSuccess(exit)) return exit.value.every((result) => result?.errorCode !== REQUEST_TIMED_OUT)
  const error = Option.getOrNull(Exit.findErrorOption(exit))
  return error !== null && (error._tag !== "ConnectionError" || error.outcome === "unsent")
}

/**
 * Sends the items in one request, or in several if the broker does not take that many. The protocol has no error code for such a
 * limit, so the test is whether an item that failed in company fares differently alone. `send` must be safe to repeat, and return
 * the result of each item, or undefined if the response lacks it. The results are in the order of the items.
 */
export const requestInParts = Effect.fnUntraced(function*<A, R extends ItemResult>(
  items: ReadonlyArray<A>,
  send: (part: ReadonlyArray<A>) => Effect.Effect<ReadonlyArray<R | undefined>, WireError>
): Effect.fn.Return<ReadonlyArray<R | undefined>, WireError> {
  const results: Array<R | undefined> = items.map(() => undefined)
  const sendAt = (indexes: ReadonlyArray<number>) =>
    Effect.map(send(indexes.map((n) => items[n] as A)), (found) => indexes.forEach((n, at) => results[n] = found[at]))
  let pending = [...items.keys()]
  let size = pending.length
  while (pending.length > 0) {
    const part = pending.slice(0, size)
    pending = pending.slice(size)
    if (part.length === 1) {
      yield* sendAt(part)
      continue
    }
    yield* Effect.catchIf(
      sendAt(part),
      isClosedInFlight,
      () => Effect.sync(() => part.forEach((n) => results[n] = undefined))
    )
    const hasAllFailed = part.every((n) => results[n]?.errorCode !== NONE)
    const failed = part.filter((n) => mayConcernSize(results[n], hasAllFailed))
    // The last, because a broker may serve the items up to its limit.
    const sample = failed.pop()
    if (sample === undefined) continue
    const inCompany = results[sample]
    yield* sendAt([sample])
    if (isSameResult(inCompany, results[sample])) continue
    pending = [...failed, ...pending]
    size = Math.ceil(part.length / 2)
  }
  return results
})

/** Calls `onUnanswered` if the cluster may still carry the request out. A broker's own request to the controller can time out too. */
export const watchResponse = <Results extends ReadonlyArray<ItemResult | undefined>>(
  request: Effect.Effect<Results, WireError>,
  onUnanswered: () => void
): Effect.Effect<Results, WireError> =>
  Effect.onExit(request, (exit) =>
    Effect.sync(() => {
      if (!isAnswered(exit)) onUnanswered()
    }))

/** Orders the entries of a response like the items of its request. */
export const matchByName = <R>(
  names: ReadonlyArray<string>,
  results: ReadonlyArray<R>,
  nameOf: (result: R) => string
): ReadonlyArray<R | undefined> => {
  const byName = new Map(results.map((result) => [nameOf(result), result]))
  return names.map((name) => byName.get(name))
}
