/** Gathers the observations about some measured differences, and has them judged (judge.ts). It sends no request for equal logs. */
import { Effect } from "effect"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { endOf, size } from "../../util/offsetRanges.ts"
import { type AgeLimit, type ExpiryQuery, type FindExpiry, readExpiry } from "./expiry.ts"
import { type Expiry, judgeDifference, type Judgment } from "./judge.ts"
import type { LogPair, Measurement } from "./measure.ts"
import { listNewRaises, mayExplain, type NewRaise } from "./raises.ts"
import { measureReadableBytes } from "./readableBytes.ts"
import { compareWithLimit, type Retention } from "./retention.ts"
import { type CopySizes, readCopySizes } from "./sizes.ts"
import { readRetentions } from "../../flow/state/retentions.ts"

export interface MeasuredPair extends LogPair {
  readonly measured: Partial<Measurement>
  readonly sourceRetention: Retention
  /** The retention that the copy is meant to have. One that someone else has set, or that the sync will revert, explains nothing. */
  readonly copyRetention: Retention
}

interface PairRaise {
  readonly sourceEnd: number
  readonly copyStart: number
  /** Null if the records' age does not matter. */
  readonly limit: AgeLimit | null
  /** Absent once a sync has stored the raise, because that has compared the copy with the old size limit. */
  readonly pending?: NewRaise
}

/** The partitions whose copies lack records share this for their scans. A larger range keeps its sample, and so its warning. */
const SCAN_BYTES = 64 * 1024 * 1024
/** After a failover, this may be read of every partition. */
const MIN_SCAN_BYTES = 1024 * 1024
const CONCURRENCY = 4

const ALL_EXPIRED: Expiry = { end: Number.MAX_SAFE_INTEGER, rest: "kept" }

const listRaises = (records: ControlRecords, pair: MeasuredPair, isSynced: boolean): ReadonlyArray<PairRaise> => {
  const { copy, source: { partition, topicId }, sourceRetention } = pair
  const key = { target: copy.topic, sourceId: topicId }
  const stored = readRetentions(records, key).raises.filter(({ copyId }) => copyId === copy.topicId)
  // Only a sync bounds a new raise, so without one it would cover every later deletion.
  const unstored = isSynced ? listNewRaises(records, key, sourceRetention) : []
  return [
    ...stored.map(({ copyStarts, ends, olderThanMs }) => ({
      sourceEnd: ends[partition] ?? 0,
      copyStart: copyStarts[partition] ?? 0,
      limit: olderThanMs === null ? null : { olderThanMs }
    })),
    ...unstored.map((pending) => ({
      sourceEnd: pending.ends[partition] ?? 0,
      copyStart: copy.start,
      limit: pending.retentionMs === null ? null : { retentionMs: pending.retentionMs },
      pending
    }))
  ]
}

/** The lookups that one pair needs, and how their answers and the copy's size in bytes become its judgment. */
const planJudgment = (records: ControlRecords, pair: MeasuredPair, isSynced: boolean, scanBytes: number) => {
  const { copy, copyRetention, measured, source, sourceRetention } = pair
  const ask = (limit: AgeLimit): ExpiryQuery => ({ at: source, limit, end: endOf(measured.onlyOnSource), scanBytes })
  const present = { retentionMs: sourceRetention.ms }
  const onCopy = { at: copy, limit: present, end: endOf(measured.onlyOnCopy) }
  const shorter = copyRetention.ms < sourceRetention.ms ? { retentionMs: copyRetention.ms } : null
  const raises = endOf(measured.onlyOnSource) === 0 ? [] : listRaises(records, pair, isSynced)
  const limits = [present, shorter, ...raises.map(({ limit }) => limit)].filter((limit) => limit !== null)
  const judge = (findOnSource: FindExpiry, findOnCopy: FindExpiry, bytes: number | null): Judgment => {
    const extent = { offsets: copy.end - copy.start, bytes }
    return judgeDifference(measured, {
      onSource: findOnSource(ask(present)),
      onCopy: findOnCopy(onCopy),
      copyStart: copy.start,
      raises: raises.filter(({ pending }) => pending === undefined || mayExplain(pending, extent))
        .map(({ copyStart, limit, sourceEnd }) => ({
          copyStart,
          sourceEnd,
          expiry: limit === null ? ALL_EXPIRED : findOnSource(ask(limit))
        })),
      ...shorter && { byCopyRetention: findOnSource(ask(shorter)) },
      copyFill: compareWithLimit(extent, copyRetention),
      flowStart: measured.flowStart ?? 0,
      deletedEarlier: measured.deletedEarlier ?? []
    })
  }
  return { onSource: limits.map(ask), onCopy, judge }
}

export interface JudgedFlow extends Pick<FlowClusters, "source" | "target"> {
  readonly records: ControlRecords
  /** The flow syncs topic configs. */
  readonly isSynced: boolean
  /** Default: `readCopySizes`. */
  readonly readSizes?: (copies: ReadonlyArray<TopicPartition>) => Effect.Effect<CopySizes, WireError>
}

export type Judged<Pair> = Pair & { readonly judged: Judgment }

export const judgePairs = Effect.fnUntraced(function*<Pair extends MeasuredPair>(
  { isSynced, records, source, target, readSizes = (copies) => readCopySizes(target, copies) }: JudgedFlow,
  pairs: ReadonlyArray<Pair>
): Effect.fn.Return<ReadonlyArray<Judged<Pair>>, WireError> {
  const lacking = pairs.filter(({ measured }) => endOf(measured.onlyOnSource) > 0)
  // A share that is a power of two rarely changes, so earlier answers stay valid.
  const scanBytes = Math.max(MIN_SCAN_BYTES, SCAN_BYTES / 2 ** Math.ceil(Math.log2(Math.max(1, lacking.length))))
  const plans = pairs.map((pair) => ({ pair, ...planJudgment(records, pair, isSynced, scanBytes) }))
  const findOnSource = yield* readExpiry(source, plans.flatMap(({ onSource }) => onSource))
  const findOnCopy = yield* readExpiry(target, plans.map(({ onCopy }) => onCopy))
  type Plan = typeof plans[number]
  const judgeWith = ({ judge }: Plan, bytes: number | null) => judge(findOnSource, findOnCopy, bytes)
  const isExcusedBy = (plan: Plan, bytes: number): boolean =>
    size(judgeWith(plan, 0).onlyOnSource.lost) > size(judgeWith(plan, bytes).onlyOnSource.lost)
  // Only a copy whose size decides whether records are lost is measured.
  const sized = plans.filter((plan) => isExcusedBy(plan, Number.MAX_SAFE_INTEGER))
  const sizes = sized.length === 0 ? null : yield* readSizes(sized.map(({ pair }) => pair.copy))
  const measure = (plan: Plan): Effect.Effect<number | null, WireError> => {
    const { copy } = plan.pair
    const onDisk = sizes?.get(partitionNameOf(copy))
    if (onDisk === null) return Effect.succeed(null)
    if (onDisk === undefined || !isExcusedBy(plan, onDisk)) return Effect.succeed(0)
    return orIfDenied(measureReadableBytes(target, copy, onDisk), null)
  }
  const judge = (plan: Plan) => Effect.map(measure(plan), (bytes) => ({ ...plan.pair, judged: judgeWith(plan, bytes) }))
  return yield* Effect.forEach(plans, judge, { concurrency: CONCURRENCY })
})
