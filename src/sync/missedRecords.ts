/** Judges the unread records that a group would miss on the target (offsets/differences/judge.ts). */
import { Effect } from "effect"
import { readCommands } from "../flow/commands/flowCommands.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { type ExpiryQuery, readExpiry } from "../offsets/differences/expiry.ts"
import { judgeDifference } from "../offsets/differences/judge.ts"
import type { JudgedFlow } from "../offsets/differences/observe.ts"
import { readSeenRetention } from "../offsets/differences/raises.ts"
import { readRetentions, UNLIMITED } from "../offsets/differences/retention.ts"
import type { ResumeRequest } from "../offsets/map/bounds.ts"
import { toSourcePartition, type TranslationSnapshot } from "../offsets/map/snapshot.ts"
import type { Translator } from "../offsets/map/translator.ts"
import { endOf, type RangeSet, subtract } from "../util/offsetRanges.ts"

export interface MissedOffsets {
  readonly request: ResumeRequest
  readonly offsets: RangeSet
}

/** Each count is null if the records could not be counted. */
export interface MissedRecords {
  /** The source has records after the group's offset that the group will not read on the target. */
  readonly missesRecords: boolean
  readonly missedRecords: number | null
  /** How many more it misses that the target had deleted while it was the primary. */
  readonly missedDeleted?: number | null
  /** It also misses offsets that the source's retention has given up on. */
  readonly missesExpired?: boolean
}

export const NONE_MISSED: MissedRecords = { missesRecords: false, missedRecords: 0 }

const CONCURRENCY = 8

/**
 * Fewer excuses apply than for a topic. A retention is often raised for the very group that lags, and a standby that is meant to keep
 * less is no reason for a group to skip records.
 */
export const judgeMissed = Effect.fnUntraced(function*(
  { isSynced, records, source, target }: JudgedFlow,
  translator: Translator,
  snapshot: TranslationSnapshot,
  all: ReadonlyArray<MissedOffsets>
): Effect.fn.Return<ReadonlyMap<ResumeRequest, MissedRecords>, WireError> {
  if (all.length === 0) return new Map()
  const findOnSource = yield* readRetentions(source, all.map(({ request }) => request.topic.source))
  const findOnTarget = yield* readRetentions(target, all.map(({ request }) => request.target.topic))
  const retentionOf = ({ topic }: ResumeRequest) => findOnSource(topic.source) ?? UNLIMITED
  const toQuery = ({ offsets, request }: MissedOffsets): ExpiryQuery => ({
    at: toSourcePartition(request),
    limit: { retentionMs: retentionOf(request).ms },
    end: endOf(offsets)
  })
  const findExpiry = yield* readExpiry(source, all.map(toQuery))
  const { may } = readCommands(records)
  const keepsAsMuch = (request: ResumeRequest): boolean => {
    const onTarget = findOnTarget(request.target.topic)
    // The copy gets a raised retention only at the next sync, which leaves out a paused topic.
    const awaitsSync = isSynced && may("configs", request.topic.source)
    const atLastSync = awaitsSync ? readSeenRetention(records, [request.target.topic, request.topic.sourceId]) : null
    return onTarget !== null && [retentionOf(request), atLastSync ?? UNLIMITED]
      .some(({ minOffsets, ms }) => onTarget.ms >= ms && onTarget.minOffsets >= minOffsets)
  }
  const judge = Effect.fnUntraced(function*(missed: MissedOffsets) {
    const { offsets, request } = missed
    const deletedEarlier = keepsAsMuch(request) ? yield* translator.listDeletedAsPrimary(snapshot, request) : []
    const { beforeReversal, expired } =
      judgeDifference({ onlyOnSource: offsets }, { onSource: findExpiry(toQuery(missed)), deletedEarlier }).onlyOnSource
    const missedRecords = yield* translator.countOnSource(request, subtract(subtract(offsets, expired), beforeReversal))
    const judged: MissedRecords = {
      missesRecords: missedRecords !== 0,
      missedRecords,
      missedDeleted: yield* translator.countOnSource(request, beforeReversal),
      missesExpired: expired.length > 0
    }
    return [request, judged] as const
  })
  return new Map(yield* Effect.forEach(all, judge, { concurrency: CONCURRENCY }))
})
