/**
 * Finds out how far the records at some offsets are older than a retention.
 *
 * A lookup by timestamp usually answers that. But the broker also answers with a transaction marker, and a backlog's copies lie
 * between markers that are much newer than they are. So if the answer falls among the offsets in question, this fetches the batches
 * there, in the middle and at the end. If those are all older, it reads the batches in between, as far as the query allows.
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
/** Records that are kept now may expire, but that only ends a finding, so it may be noticed late. */
const RECHECK_MS = 600_000
/** An answer that no check has needed for this long is forgotten. */
const UNUSED_MS = 600_000
const FETCH_BYTES = 16 * 1024
const SCAN_FETCH_BYTES = 1024 * 1024
const CONCURRENCY = 8

/** The broker's answer if every record is older, or has no timestamp. */
const NOT_FOUND = -1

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
  /** The first offset with any timestamp, and the first with a newer one. Either may be a marker's, or `NOT_FOUND`. */
  readonly firstTimed: number
  readonly firstNewer: number
}

/** Examines the offsets from `first` on, which has a newer timestamp. Returns the verdict, and the batches that it covers. */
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
  let [next, budget] = [head.next, query.scanBytes ?? 0]
  while (next < query.end && budget > 0) {
    const read = yield* fetchBatches(cluster, query, next, SCAN_FETCH_BYTES)
    seen.push(...read.batches.filter(isAgeless).slice(0, 1))
    const newer = read.batches.find(isNewer)
    if (newer !== undefined) return keepFrom(Math.max(next, newer.baseOffset), seen)
    if (read.next <= next) break
    next = read.next
    budget -= read.bytes
  }
  return next >= query.end ? keepFrom(query.end, seen) : { expiry: { end: next, rest: "sampled" }, seen }
})

/**
 * A lookup passes over records without timestamps, and finds nothing at all once it meets a recent segment of them. Where the lookups
 * leave room for either, this fetches the first or the last of the batches that they have passed over. To do so for every log would
 * download a batch for each partition of a healthy site, whenever a leader starts.
 */
const hasPassedOverAgeless = Effect.fnUntraced(function*(
  cluster: Cluster,
  passed: ExpiryQuery,
  { firstNewer, firstTimed, start }: Lookups,
  cutoffMs: number
) {
  if (start >= passed.end) return false
  if (firstTimed > start && (yield* fetchFrom(cluster, passed, start)).some(isAgeless)) return true
  if (firstNewer !== NOT_FOUND) return false
  return (yield* fetchLast(cluster, passed, start)).some((batch) => isAgeless(batch) || batch.maxTimestamp >= cutoffMs)
})

const examine = Effect.fnUntraced(function*(
  cluster: Cluster,
  query: ExpiryQuery,
  lookups: Lookups,
  cutoffMs: number
): Effect.fn.Return<Expiry, WireError> {
  const { firstNewer, firstTimed } = lookups
  if (firstTimed === NOT_FOUND) return { end: 0, rest: "ageless" }
  const passed = { ...query, end: firstNewer === NOT_FOUND ? query.end : Math.min(firstNewer, query.end) }
  const { expiry, seen } = passed.end === query.end
    ? { expiry: { end: query.end, rest: "kept" } as const, seen: [] }
    : yield* examineRest(cluster, query, firstNewer, cutoffMs)
  if (!seen.some(isAgeless) && !(yield* hasPassedOverAgeless(cluster, passed, lookups, cutoffMs))) return expiry
  return { end: 0, rest: "ageless", ...expiry.rest === "kept" && { keptFrom: expiry.end } }
})

const readAlike = Effect.fnUntraced(function*(cluster: Cluster, queries: ReadonlyArray<ExpiryQuery>, cutoffMs: number) {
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
})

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

/** By cluster alias. */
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

/** Returns the function that answers these queries. It fails if one cannot be answered, because unknown must not pass for either. */
export const readExpiry = Effect.fnUntraced(function*(
  cluster: Cluster,
  queries: ReadonlyArray<ExpiryQuery>
): Effect.fn.Return<FindExpiry, WireError> {
  const nowMs = yield* Clock.currentTimeMillis
  const answers = recallAnswers(cluster, yield* commandAnswers.current, nowMs)
  const limited = queries.filter(({ end, limit }) => end > 0 && toCutoffMs(limit, nowMs) > 0)
  const distinct = new Map(limited.map((query) => [keyOf(query), query]))
  const open = [...distinct].filter(([key]) => (answers.get(key)?.validUntilMs ?? 0) <= nowMs).map(([, query]) => query)
  const found = new Map([...distinct.keys()].map((key) => [key, answers.get(key)]))
  for (const answer of found.values()) if (answer !== undefined) answer.usedAtMs = nowMs
  for (const [cutoffMs, alike] of Map.groupBy(open, ({ limit }) => toCutoffMs(limit, nowMs))) {
    // A broker may delete the offsets, or lose the lead, between the lookup and the fetch.
    for (const { expiry, query } of yield* Effect.retry(readAlike(cluster, alike, cutoffMs), { times: 2 })) {
      const mayChange = findKeptStart(expiry) < query.end
      const answer = { expiry, validUntilMs: mayChange ? nowMs + RECHECK_MS : Infinity, usedAtMs: nowMs }
      answers.set(keyOf(query), answer)
      found.set(keyOf(query), answer)
    }
  }
  return (query) => query.end === 0 ? NO_EXPIRY : found.get(keyOf(query))?.expiry ?? NO_EXPIRY
})
