/**
 * Counts the records that a stalled flow has not mirrored. The group's lag cannot answer that: it includes transaction
 * markers and filtered records, and a broker reports a share group's start offset one batch late.
 */
import { Effect } from "effect"
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import { IncompleteKeyMask } from "../../mirror/transforms/fields/unreadable.ts"
import { RetriesExhausted } from "../../mirror/transforms/retries.ts"
import { contains, endOf } from "../../util/offsetRanges.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { digestParts, fingerprint, MAX_FINGERPRINTS, RecordHasher } from "./digest.ts"
import { type ExpectedVisitor, readActual, readExpected } from "./expected.ts"
import type { Comparison, RangePair, ComparedRange } from "./ranges.ts"

/** Visits the records of a source partition's backlog. */
export const readBacklog = (
  comparison: Comparison,
  source: ComparedRange,
  { keep, skip }: ExpectedVisitor
): Effect.Effect<void, WireError> => {
  const { backlog } = source
  const range = { ...source, from: backlog[0]?.first ?? 0, to: endOf(backlog) }
  comparison.onMore(lengthOf([range]))
  return readExpected(comparison.source, range, {
    keep: (topic, record, loopedBack) => {
      if (!loopedBack && contains(backlog, record.offset)) keep(topic, record, false)
    },
    skip: (record, outcome) => {
      if (contains(backlog, record.offset)) skip?.(record, outcome)
    }
  })
}

export const countBacklog = Effect.fnUntraced(function*(
  comparison: Comparison,
  { sources, target, wholeTarget }: RangePair
): Effect.fn.Return<number, WireError> {
  const hasher = new RecordHasher(target.hashing)
  const fingerprintOf = (record: Rec): number => fingerprint(hasher.hash(record))
  const backlog = new Map<number, number>()
  let missing = 0
  for (const source of sources) {
    if (source.backlog.length === 0) continue
    const deadLetters = yield* comparison.deadLetters
    const isDeadLettered = (record: Rec): boolean =>
      deadLetters.size > 0 && deadLetters.claim({ ...source, offset: record.offset }, digestParts(record, true))
    yield* readBacklog(comparison, source, {
      keep: (topic, record) => {
        if (topic !== target.topic || isDeadLettered(record)) return
        const name = fingerprintOf(record)
        if (backlog.size < MAX_FINGERPRINTS) backlog.set(name, (backlog.get(name) ?? 0) + 1)
        else missing++
      },
      skip: (record, outcome) => {
        if (outcome.kind !== "failed") return
        const isNeverSkipped = outcome.error instanceof RetriesExhausted || outcome.error instanceof IncompleteKeyMask
        const isUnaccounted = isNeverSkipped && !isDeadLettered(record)
        if (outcome.retriable || !comparison.toleratesFailures || isUnaccounted) missing++
      }
    })
  }
  if (backlog.size === 0) return missing
  // A copy on the target may belong to an earlier record with the same content, so both sides are counted.
  const copies = new Map<number, number>()
  const count = (record: Rec, by: number): void => {
    const name = fingerprintOf(record)
    if (backlog.has(name)) copies.set(name, (copies.get(name) ?? 0) + by)
  }
  comparison.onMore(lengthOf([wholeTarget]))
  yield* readActual(comparison.target, wholeTarget, (record) => count(record, 1))
  for (const source of copies.size === 0 ? [] : sources) {
    comparison.onMore(lengthOf([source]))
    yield* readExpected(comparison.source, source, {
      keep: (topic, record) => {
        if (topic === target.topic && !contains(source.backlog, record.offset)) count(record, -1)
      }
    })
  }
  for (const [name, wanted] of backlog) missing += Math.max(0, wanted - Math.max(0, copies.get(name) ?? 0))
  return missing
})
