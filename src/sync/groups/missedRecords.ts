/** Judges the unread records that a group would miss on the target (integrity/differences/judge.ts). */
import { Effect } from "effect"
import { readCommands } from "../../flow/state/flowCommands.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { type ExpiryQuery, readExpiry } from "../../integrity/differences/expiry.ts"
import { judgeDifference } from "../../integrity/differences/judge.ts"
import { measureInSnapshot } from "../../integrity/differences/measure.ts"
import { type JudgedFlow, judgePairs } from "../../integrity/differences/observe.ts"
import { readSeenRetention } from "../../integrity/differences/raises.ts"
import { readRetentions, type Retention, UNLIMITED } from "../../integrity/differences/retention.ts"
import type { ResumeRequest } from "../../offsets/bounds.ts"
import { toSourcePartition, type TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { Translator } from "../../offsets/translator.ts"
import { EMPTY, endOf, intersect, type RangeSet, subtract, union } from "../../util/offsetRanges.ts"
import { findAbandonment, type GroupPast } from "./abandonedOffsets.ts"
import { listUncomparedChanges } from "../configs/changedCopies.ts"

export interface MissedOffsets extends GroupPast {
  readonly request: ResumeRequest
  readonly offsets: RangeSet
  /** The group reads the target, so its position on the source is out of date. */
  readonly hasMoved: boolean
}

/**
 * - deletedAsPrimary: the target had deleted the records while it was the primary.
 * - overtaken, unused: the group is abandoned (abandonedOffsets.ts), and the topic's own judgment excuses their deletion.
 */
const GROUP_EXCUSES = ["deletedAsPrimary", "overtaken", "unused"] as const

export type GroupExcuse = typeof GROUP_EXCUSES[number]

/** Each count is null if the records could not be counted. */
export interface MissedRecords {
  /** The source has records after the group's offset that the group will not read on the target. */
  readonly missesRecords: boolean
  readonly missedRecords: number | null
  /** How many more it misses that are only worth a warning, for each reason that applies. */
  readonly excused?: ReadonlyArray<{ readonly excuse: GroupExcuse; readonly records: number | null }>
  /** It also misses offsets that the source's retention has given up on. */
  readonly missesExpired?: boolean
}

export const NONE_MISSED: MissedRecords = { missesRecords: false, missedRecords: 0 }

const CONCURRENCY = 8
/** A sample proves nothing about a group's records, so this much is read where markers hide their age. */
const SCAN_BYTES = 64 * 1024 * 1024

type FindRetention = (topic: string) => Retention | null

/**
 * For each abandoned group: the missed offsets that the topic's own judgment excuses. The flow's start excuses none, because
 * retention also overtakes a group that only lags, and the target has never had those records.
 */
const judgeAbandoned = Effect.fnUntraced(function*(
  flow: JudgedFlow,
  translator: Translator,
  snapshot: TranslationSnapshot,
  all: ReadonlyArray<MissedOffsets>,
  findOnSource: FindRetention,
  findOnTarget: FindRetention
) {
  const changed = new Set(listUncomparedChanges(flow.records).map(({ topic }) => topic))
  const measure = Effect.fnUntraced(function*(missed: MissedOffsets) {
    const { hasMoved, offsets, request } = missed
    const { target, topic } = request
    const excuse = hasMoved ? null : yield* findAbandonment(flow.source, translator, snapshot, missed)
    const pair = excuse === null ? null : measureInSnapshot(snapshot, request, target)
    if (excuse === null || pair === null) return []
    return [{
      ...pair,
      excuse,
      request,
      measured: { ...pair.measured, onlyOnSource: offsets, onlyOnCopy: EMPTY },
      sourceRetention: findOnSource(topic.source) ?? UNLIMITED,
      copyRetention: changed.has(topic.source) ? UNLIMITED : findOnTarget(target.topic) ?? UNLIMITED
    }]
  })
  const pairs = (yield* Effect.forEach(all, measure, { concurrency: CONCURRENCY })).flat()
  return new Map((yield* judgePairs(flow, pairs)).map(({ excuse, judged, measured, request }) => [
    request,
    { [excuse]: subtract(measured.onlyOnSource, union(judged.onlyOnSource.lost, judged.onlyOnSource.beforeStart)) }
  ]))
})

/**
 * Fewer excuses apply than for a topic. A retention is often raised for the very group that lags, and a standby that is meant to keep
 * less is no reason for a group to skip records.
 */
export const judgeMissed = Effect.fnUntraced(function*(
  flow: JudgedFlow,
  translator: Translator,
  snapshot: TranslationSnapshot,
  all: ReadonlyArray<MissedOffsets>
): Effect.fn.Return<ReadonlyMap<ResumeRequest, MissedRecords>, WireError> {
  if (all.length === 0) return new Map()
  const { isSynced, records, source, target } = flow
  const findOnSource = yield* readRetentions(source, all.map(({ request }) => request.topic.source))
  const findOnTarget = yield* readRetentions(target, all.map(({ request }) => request.target.topic))
  const retentionOf = ({ topic }: ResumeRequest) => findOnSource(topic.source) ?? UNLIMITED
  const toQuery = ({ offsets, request }: MissedOffsets): ExpiryQuery => ({
    at: toSourcePartition(request),
    limit: { retentionMs: retentionOf(request).ms },
    end: endOf(offsets),
    scanBytes: SCAN_BYTES
  })
  const findExpiry = yield* readExpiry(source, all.map(toQuery))
  const abandoned = yield* judgeAbandoned(flow, translator, snapshot, all, findOnSource, findOnTarget)
  const { may } = readCommands(records)
  const keepsAsMuch = (request: ResumeRequest): boolean => {
    const onTarget = findOnTarget(request.target.topic)
    // The copy gets a raised retention only at the next sync, which leaves out a paused topic.
    const awaitsSync = isSynced && may("configs", request.topic.source)
    const atLastSync = awaitsSync
      ? readSeenRetention(records, { target: request.target.topic, sourceId: request.topic.sourceId })
      : null
    return onTarget !== null && [retentionOf(request), atLastSync ?? UNLIMITED]
      .some(({ bytes, ms }) => onTarget.ms >= ms && onTarget.bytes >= bytes)
  }
  const judge = Effect.fnUntraced(function*(missed: MissedOffsets) {
    const { offsets, request } = missed
    const deletedEarlier = keepsAsMuch(request) ? yield* translator.listDeletedAsPrimary(snapshot, request) : []
    const onSource = findExpiry(toQuery(missed))
    const { beforeReversal, expired } =
      judgeDifference({ onlyOnSource: offsets }, { onSource, deletedEarlier }).onlyOnSource
    const covered: Readonly<Record<GroupExcuse, RangeSet>> = {
      deletedAsPrimary: beforeReversal,
      overtaken: EMPTY,
      unused: EMPTY,
      ...abandoned.get(request)
    }
    let rest = subtract(offsets, expired)
    const excused = []
    for (const excuse of GROUP_EXCUSES) {
      const records = yield* translator.countOnSource(request, intersect(rest, covered[excuse]))
      if (records !== 0) excused.push({ excuse, records })
      rest = subtract(rest, covered[excuse])
    }
    const missedRecords = yield* translator.countOnSource(request, rest)
    const judged: MissedRecords = {
      missesRecords: missedRecords !== 0,
      missedRecords,
      excused,
      missesExpired: expired.length > 0
    }
    return [request, judged] as const
  })
  return new Map(yield* Effect.forEach(all, judge, { concurrency: CONCURRENCY }))
})
