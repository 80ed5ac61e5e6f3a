/**
 * Finds the offset up to which a partition's records have expired, that is, are older than a retention. If only one cluster has some
 * records, that shows whether the other one was right to delete them (judge.ts). `readExpiry` is the entry point.
 *
 * A query is about the offsets below its `end`, and its answer is an `Expiry`. For example, with a retention of 7 days:
 *
 *     { end: 100, rest: "kept" }      the records below 100 are older, and no later one counts as expired
 *     { end: 100, rest: "sampled" }   the records below 100 are older, and so is a sample of the later ones
 *     { end: 0, rest: "ageless" }     a record has no timestamp, so the age is unknown
 *
 * A *lookup*, which is a ListOffsets request by timestamp, usually finds the first newer record. But it may find a transaction marker
 * instead, and the copies of a backlog lie between markers that are much newer than they are. So if the offset that it finds is below
 * `end`, `examineRest` fetches the batches there to see their own timestamps.
 */
import { Clock, Effect } from "effect"
import { listReachableOffsetsAtTime } from "../../kafka/admin/listOffsets.ts"
import { fetchAt, type IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { OperationFailed, type WireError } from "../../kafka/wire/errors.ts"
import { EARLIEST } from "../../kafka/wire/messages/listOffsets.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { type Expiry, findKeptStart, NO_EXPIRY } from "./judge.ts"
import { defineSharedMap } from "../../util/sharedMap.ts"

/** A retention, or the fixed time that one had reached. */
export type AgeLimit = { readonly retentionMs: number } | { readonly olderThanMs: number }

export interface ExpiryQuery {
  readonly at: IdentifiedPartition
  readonly limit: AgeLimit
  /** The offset after the last record in question. */
  readonly end: number
  /** How many bytes may be read to replace a sample by a proof. Default: none. */
  readonly scanBytes?: number
}

/** How far a broker's clock may be ahead of this process's. */
const CLOCK_SKEW_MS = 60_000
/** How long an answer with unexpired records is reused. Their expiry only ends a finding, so it may be noticed late. */
const RECHECK_MS = 600_000
/** An answer that no check has needed for this long is forgotten. */
const UNUSED_MS = 600_000
const FETCH_BYTES = 16 * 1024
const SCAN_FETCH_BYTES = 1024 * 1024
const CONCURRENCY = 8

/** The broker's answer if every record is older, or has no timestamp. */
const NOT_FOUND = -1

/** A record with an earlier timestamp has expired. */
const toCutoffMs = (limit: AgeLimit, nowMs: number): number =>
  ("retentionMs" in limit ? nowMs - limit.retentionMs : limit.olderThanMs) + CLOCK_SKEW_MS

const keyOf = ({ at, end, limit, scanBytes }: ExpiryQuery): string =>
  JSON.stringify([at.topicId, partitionNameOf(at), end, limit, scanBytes])

/** Sends one request to each leader. */
const lookUp = Effect.fnUntraced(function*(cluster: Cluster, queries: ReadonlyArray<ExpiryQuery>, timeMs: number) {
  const logs = [...Map.groupBy(queries, ({ at }) => at.topic)].map(([topic, ofTopic]) => {
    const only = [...new Set(ofTopic.map(({ at }) => at.partition))]
    return { source: topic, partitions: Math.max(...only) + 1, only }
  })
  return (yield* listReachableOffsetsAtTime(cluster, logs, timeMs)).found
})

/** The committed batches from `offset` on, without markers, and the offset up to which they were read. */
const fetchBatches = Effect.fnUntraced(
  function*(cluster: Cluster, { at, end }: ExpiryQuery, offset: number, maxBytes = FETCH_BYTES) {
    const { leader } = yield* cluster.leader(at.topic, at.partition)
    const reading = { cluster, purpose: "own-records", readCommitted: true, maxBytes, maxWaitMs: 0 }
    const { batches, bytes, next } = yield* fetchAt(reading, leader, at, offset)
    return { batches: batches.filter(({ baseOffset }) => baseOffset < end), bytes, next }
  }
)

/** Like `fetchBatches`, but goes on past a response that has only a marker. */
const fetchFrom = Effect.fnUntraced(function*(cluster: Cluster, query: ExpiryQuery, offset: number) {
  const { batches, next } = yield* fetchBatches(cluster, query, offset)
  return batches.length > 0 || next >= query.end ? batches : (yield* fetchBatches(cluster, query, next)).batches
})

/** Some of the last batches. Markers or compaction may have left no record at the last offsets, so it steps back as far as `from`. */
const fetchLast = Effect.fnUntraced(function*(cluster: Cluster, query: ExpiryQuery, from: number) {
  for (let span = 2;; span *= 16) {
    const offset = Math.max(from, query.end - span)
    const batches = yield* fetchFrom(cluster, query, offset)
    if (batches.length > 0 || offset === from) return batches
  }
})

type Batches = Effect.Success<ReturnType<typeof fetchFrom>>

const isAgeless = ({ maxTimestamp }: Batches[number]): boolean => maxTimestamp < 0

/** What the lookups have shown of a log. */
interface Lookups {
  readonly start: number
  /** The first offset with any timestamp, and the first whose timestamp has not expired. Either may be a marker's, or `NOT_FOUND`. */
  readonly firstTimed: number
  readonly firstNewer: number
}

/**
 * Searches for an unexpired record from `first` on, the offset that the lookup has found. It fetches the batches there, then samples
 * the middle and the end, and then scans the rest as far as `scanBytes` allows. `seen` has the batches to check for missing timestamps.
 */
const examineRest = Effect.fnUntraced(function*(
  cluster: Cluster,
  query: ExpiryQuery,
  first: number,
  cutoffMs: number
): Effect.fn.Return<{ readonly expiry: Expiry; readonly seen: Batches }, WireError> {
  const keepFrom = (end: number, batches: Batches) =>
    ({ expiry: { end, rest: "kept" }, seen: batches.filter(({ baseOffset }) => baseOffset < end) }) as const
  const isNewer = ({ maxTimestamp }: Batches[number]): boolean => maxTimestamp >= cutoffMs
  const head = yield* fetchBatches(cluster, query, first)
  const kept = head.batches.find(isNewer)
  if (kept !== undefined) return keepFrom(Math.max(first, kept.baseOffset), head.batches)
  if (head.next >= query.end) return keepFrom(query.end, head.batches)
  const middle = Math.floor((head.next + query.end) / 2)
  const samples = [...yield* fetchFrom(cluster, query, middle), ...yield* fetchLast(cluster, query, head.next)]
  if (samples.length === 0 || samples.some(isNewer)) return keepFrom(head.next, head.batches)
  const seen = [...head.batches, ...samples]
  let next = head.next
  let bytesLeft = query.scanBytes ?? 0
  while (next < query.end && bytesLeft > 0) {
    const read = yield* fetchBatches(cluster, query, next, SCAN_FETCH_BYTES)
    seen.push(...read.batches.filter(isAgeless).slice(0, 1))
    const newer = read.batches.find(isNewer)
    if (newer !== undefined) return keepFrom(Math.max(next, newer.baseOffset), seen)
    if (read.next <= next) break
    next = read.next
    bytesLeft -= read.bytes
  }
  return next >= query.end ? keepFrom(query.end, seen) : { expiry: { end: next, rest: "sampled" }, seen }
})

/**
 * Whether the lookups have skipped records of unknown age. A lookup skips records without timestamps, and finds nothing at all once
 * it meets a recent segment of them. So this fetches the first batches if the first timestamp is past the log's start, and the last
 * ones if no unexpired offset was found. Fetching them always would cost a batch per partition whenever a leader starts.
 */
const hasSkippedAgeless = Effect.fnUntraced(function*(
  cluster: Cluster,
  skipped: ExpiryQuery,
  { firstNewer, firstTimed, start }: Lookups,
  cutoffMs: number
) {
  if (start >= skipped.end) return false
  if (firstTimed > start && (yield* fetchFrom(cluster, skipped, start)).some(isAgeless)) return true
  if (firstNewer !== NOT_FOUND) return false
  return (yield* fetchLast(cluster, skipped, start)).some((batch) => isAgeless(batch) || batch.maxTimestamp >= cutoffMs)
})

/** Answers one query from its lookups. An "ageless" answer has `keptFrom` if the age is unknown only below that offset. */
const examine = Effect.fnUntraced(function*(
  cluster: Cluster,
  query: ExpiryQuery,
  lookups: Lookups,
  cutoffMs: number
): Effect.fn.Return<Expiry, WireError> {
  const { firstNewer, firstTimed } = lookups
  if (firstTimed === NOT_FOUND) return { end: 0, rest: "ageless" }
  // The offsets that the lookup has skipped as expired.
  const skipped = { ...query, end: firstNewer === NOT_FOUND ? query.end : Math.min(firstNewer, query.end) }
  const { expiry, seen } = skipped.end === query.end
    ? { expiry: { end: query.end, rest: "kept" } as const, seen: [] }
    : yield* examineRest(cluster, query, firstNewer, cutoffMs)
  if (!seen.some(isAgeless) && !(yield* hasSkippedAgeless(cluster, skipped, lookups, cutoffMs))) return expiry
  return { end: 0, rest: "ageless", ...expiry.rest === "kept" && { keptFrom: expiry.end } }
})

/** Answers queries that have the same cutoff, so that they share their lookups. */
const readWithCutoff = Effect.fnUntraced(
  function*(cluster: Cluster, queries: ReadonlyArray<ExpiryQuery>, cutoffMs: number) {
    const newer = yield* lookUp(cluster, queries, cutoffMs)
    const timed = yield* lookUp(cluster, queries, 0)
    const starts = yield* lookUp(cluster, queries, EARLIEST)
    const find = (query: ExpiryQuery): Effect.Effect<Expiry, WireError> => {
      const name = partitionNameOf(query.at)
      const [firstNewer, firstTimed, start] = [newer.get(name), timed.get(name), starts.get(name)]
      return firstNewer === undefined || firstTimed === undefined || start === undefined
        ? Effect.fail(new OperationFailed("no-leader", `${name} has no leader`))
        : examine(cluster, query, { firstNewer, firstTimed, start }, cutoffMs)
    }
    const answer = (query: ExpiryQuery) => Effect.map(find(query), (expiry) => ({ expiry, query }))
    return yield* Effect.forEach(queries, answer, { concurrency: CONCURRENCY })
  }
)

interface Answer {
  readonly expiry: Expiry
  readonly validUntilMs: number
  usedAtMs: number
}

interface KeptAnswers {
  readonly answers: Map<string, Answer>
  prunedAtMs: number
}

/** A query stays the same until a broker deletes more, so most checks send no request. */
const answersByClient = new WeakMap<Cluster, KeptAnswers>()

/** The same answers by cluster alias, for a command that connects more than once. */
const commandAnswers = defineSharedMap<KeptAnswers>("CommandAnswers")

/** Within `work`, the answers outlast their connections. So `promote --wait` need not ask again once the clients have stopped. */
export const keepExpiryAnswers = commandAnswers.share

const recallAnswers = (
  cluster: Cluster,
  ofCommand: Map<string, KeptAnswers> | null,
  nowMs: number
): Map<string, Answer> => {
  const kept = ofCommand?.get(cluster.name) ?? answersByClient.get(cluster) ?? { answers: new Map(), prunedAtMs: nowMs }
  ofCommand?.set(cluster.name, kept)
  answersByClient.set(cluster, kept)
  if (nowMs - kept.prunedAtMs < UNUSED_MS) return kept.answers
  kept.prunedAtMs = nowMs
  for (const [key, { usedAtMs }] of kept.answers) if (nowMs - usedAtMs >= UNUSED_MS) kept.answers.delete(key)
  return kept.answers
}

export type FindExpiry = (query: ExpiryQuery) => Expiry

/** Returns the function that answers these queries. Fails if one has no answer, which must count neither as expired nor as kept. */
export const readExpiry = Effect.fnUntraced(function*(
  cluster: Cluster,
  queries: ReadonlyArray<ExpiryQuery>
): Effect.fn.Return<FindExpiry, WireError> {
  const nowMs = yield* Clock.currentTimeMillis
  const answers = recallAnswers(cluster, yield* commandAnswers.current, nowMs)
  const mayHaveExpired = queries.filter(({ end, limit }) => end > 0 && toCutoffMs(limit, nowMs) > 0)
  const byKey = new Map(mayHaveExpired.map((query) => [keyOf(query), query]))
  const needsRead = (query: ExpiryQuery): boolean => (answers.get(keyOf(query))?.validUntilMs ?? 0) <= nowMs
  const unanswered = [...byKey.values()].filter(needsRead)
  // The result keeps its own answers, because a later call may replace or prune the shared ones.
  const found = new Map([...byKey.keys()].map((key) => [key, answers.get(key)]))
  for (const answer of found.values()) if (answer !== undefined) answer.usedAtMs = nowMs
  for (const [cutoffMs, alike] of Map.groupBy(unanswered, ({ limit }) => toCutoffMs(limit, nowMs))) {
    // A broker may delete the offsets, or lose the lead, between the lookup and the fetch.
    for (const { expiry, query } of yield* Effect.retry(readWithCutoff(cluster, alike, cutoffMs), { times: 2 })) {
      const mayChange = findKeptStart(expiry) < query.end
      const answer = { expiry, validUntilMs: mayChange ? nowMs + RECHECK_MS : Infinity, usedAtMs: nowMs }
      answers.set(keyOf(query), answer)
      found.set(keyOf(query), answer)
    }
  }
  return (query) => query.end === 0 ? NO_EXPIRY : found.get(keyOf(query))?.expiry ?? NO_EXPIRY
})
