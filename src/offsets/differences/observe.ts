/** Gathers the observations about some measured differences, and has them judged (judge.ts). It sends no request for equal logs. */
import { Effect } from "effect"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { endOf } from "../../util/offsetRanges.ts"
import { RaisedRetentionRecord } from "./controlRecords.ts"
import { type AgeLimit, type ExpiryQuery, type FindExpiry, readExpiry } from "./expiry.ts"
import { type Expiry, judgeDifference, type Judgment, type Observations } from "./judge.ts"
import type { LogPair, Measurement } from "./measure.ts"
import { listNewRaises } from "./raises.ts"
import type { Retention } from "./retention.ts"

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
}

const ALL_EXPIRED: Expiry = { end: Number.MAX_SAFE_INTEGER, rest: "kept" }

const listRaises = (records: ControlRecords, pair: MeasuredPair, isSynced: boolean): ReadonlyArray<PairRaise> => {
  const { copy, source: { partition, topicId }, sourceRetention } = pair
  const key = [copy.topic, topicId] as const
  const stored = (RaisedRetentionRecord.get(records, key) ?? []).filter(({ copyId }) => copyId === copy.topicId)
  // Only a sync bounds a new raise, so without one it would cover every later deletion.
  const pending = isSynced ? listNewRaises(records, key, sourceRetention) : []
  return [
    ...stored.map(({ copyStarts, ends, olderThanMs }) => ({
      sourceEnd: ends[partition] ?? 0,
      copyStart: copyStarts[partition] ?? 0,
      limit: olderThanMs === null ? null : { olderThanMs }
    })),
    ...pending.filter(({ minOffsets }) => copy.end - copy.start >= minOffsets).map(({ ends, retentionMs }) => ({
      sourceEnd: ends[partition] ?? 0,
      copyStart: copy.start,
      limit: retentionMs === null ? null : { retentionMs }
    }))
  ]
}

/** The lookups that one pair needs, and how their answers become its observations. */
const planObservations = (records: ControlRecords, pair: MeasuredPair, isSynced: boolean) => {
  const { copy, copyRetention, measured, source, sourceRetention } = pair
  const ask = (limit: AgeLimit): ExpiryQuery => ({ at: source, limit, end: endOf(measured.onlyOnSource) })
  const present = { retentionMs: sourceRetention.ms }
  const onCopy = { at: copy, limit: present, end: endOf(measured.onlyOnCopy) }
  const shorter = copyRetention.ms < sourceRetention.ms ? { retentionMs: copyRetention.ms } : null
  const raises = endOf(measured.onlyOnSource) === 0 ? [] : listRaises(records, pair, isSynced)
  const limits = [present, shorter, ...raises.map(({ limit }) => limit)].filter((limit) => limit !== null)
  const observe = (findOnSource: FindExpiry, findOnCopy: FindExpiry): Observations => ({
    onSource: findOnSource(ask(present)),
    onCopy: findOnCopy(onCopy),
    copyStart: copy.start,
    raises: raises.map(({ limit, ...bounds }) => ({
      ...bounds,
      expiry: limit === null ? ALL_EXPIRED : findOnSource(ask(limit))
    })),
    ...shorter && { byCopyRetention: findOnSource(ask(shorter)) },
    isCopyFull: copy.end - copy.start >= copyRetention.minOffsets,
    flowStart: measured.flowStart ?? 0,
    deletedEarlier: measured.deletedEarlier ?? []
  })
  return { onSource: limits.map(ask), onCopy, observe }
}

export interface JudgedFlow extends Pick<FlowClusters, "source" | "target"> {
  readonly records: ControlRecords
  /** The flow syncs topic configs. */
  readonly isSynced: boolean
}

export type Judged<Pair> = Pair & { readonly judged: Judgment }

export const judgePairs = Effect.fnUntraced(function*<Pair extends MeasuredPair>(
  { isSynced, records, source, target }: JudgedFlow,
  pairs: ReadonlyArray<Pair>
): Effect.fn.Return<ReadonlyArray<Judged<Pair>>, WireError> {
  const plans = pairs.map((pair) => ({ pair, ...planObservations(records, pair, isSynced) }))
  const findOnSource = yield* readExpiry(source, plans.flatMap(({ onSource }) => onSource))
  const findOnCopy = yield* readExpiry(target, plans.map(({ onCopy }) => onCopy))
  return plans.map(({ observe, pair }) => ({
    ...pair,
    judged: judgeDifference(pair.measured, observe(findOnSource, findOnCopy))
  }))
})
