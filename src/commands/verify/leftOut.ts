/** Reads a source partition's required records, and accounts for those that the flow leaves out on purpose. */
import { Effect } from "effect"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { IncompleteKeyMask } from "../../mirror/transforms/fields/unreadable.ts"
import { RetriesExhausted } from "../../mirror/transforms/retries.ts"
import { summarizeError } from "../../mirror/transforms/userErrors.ts"
import { contains } from "../../util/offsetRanges.ts"
import { sumBy } from "../../util/sum.ts"
import type { SourcePosition } from "./deadLetterIndex.ts"
import { digestParts, type RecordParts } from "./digest.ts"
import { isOptional, isUnprocessed, readExpected } from "./expected.ts"
import type { ComparedRange, Comparison } from "./ranges.ts"
import { type DeadLetteredRecord, LISTED } from "./report.ts"

/** The records of one source partition that transforms did not pass on, or that an operator skipped. */
export interface Skipped {
  filtered: number
  failed: number
  /** The first failed records, up to the memory limit. */
  readonly failures: Array<SourcePosition & { readonly parts: RecordParts }>
  /** The first transform failure that would block the flow instead of being skipped or dead-lettered. */
  fatal: { readonly problem: string; readonly note: string } | null
  /** The offset of the last record that was read, passed on or not. */
  last: number
}

/** Gets each record that the transforms pass on. The target need not have one that `isOptional`. */
type OnKept = (
  topic: string,
  record: Rec,
  facts: { readonly isOptional: boolean; readonly loopedBack: boolean }
) => void

/** Reads [from, to) of one of `sourceCount` partitions that share the memory limit. */
export const scanSource = Effect.fnUntraced(function*(
  comparison: Comparison,
  source: ComparedRange,
  sourceCount: number,
  onKept: OnKept
): Effect.fn.Return<Skipped, WireError> {
  const { partition, topic } = source
  const deadLetters = comparison.limitsRetries === true ? yield* comparison.deadLetters : null
  const skipped: Skipped = { filtered: 0, failed: 0, failures: [], fatal: null, last: -1 }
  const countSkipped = (record: Rec): void => {
    if (++skipped.failed > comparison.maxCandidates / sourceCount) return
    skipped.failures.push({ topic, partition, offset: record.offset, parts: digestParts(record, true) })
  }
  /** Counts a record that the target need not have. If the flow has processed it, an operator has skipped it. */
  const countOptional = (record: Rec): void => {
    if (!isUnprocessed(source, record.offset) && !contains(source.copies ?? [], record.offset)) countSkipped(record)
  }
  /** The flow never skips a record that has used up its retries, or whose key the mask does not cover. */
  const isUnaccounted = (record: Rec, error: Error): boolean =>
    (error instanceof RetriesExhausted || error instanceof IncompleteKeyMask) &&
    deadLetters?.has({ topic, partition, offset: record.offset }, digestParts(record, true)) !== true
  yield* readExpected(comparison.source, source, {
    keep: (targetTopic, record, loopedBack) => {
      skipped.last = record.offset
      const facts = { isOptional: isOptional(source, record.offset), loopedBack }
      if (facts.isOptional) countOptional(record)
      onKept(targetTopic, record, facts)
    },
    skip: (record, outcome) => {
      const offset = skipped.last = record.offset
      if (isOptional(source, offset)) return countOptional(record)
      if (outcome.kind === "drop") skipped.filtered++
      else if (outcome.retriable || !comparison.toleratesFailures || isUnaccounted(record, outcome.error)) {
        const failed = `transform "${outcome.transform}" failed on offset ${offset} of ${topic}`
        skipped.fatal ??= {
          // `promote` stores the problem on the target, and the error's message may quote the record.
          problem: `${failed}, so that record cannot be compared: ${summarizeError(outcome.error)}`,
          note: `the error on offset ${offset} was: ${outcome.error.message}`
        }
      } else countSkipped(record)
    }
  })
  return skipped
})

/** Splits the failed records into dead-lettered and skipped ones, and adds those that the target rejected. */
export const countLeftOut = Effect.fnUntraced(function*(
  comparison: Comparison,
  skipped: ReadonlyArray<Skipped>,
  rejected: ReadonlyArray<SourcePosition>
) {
  const toListed = (kind: DeadLetteredRecord["kind"], at: SourcePosition): DeadLetteredRecord => ({
    kind,
    sourceTopic: at.topic,
    ...comparison.placement !== undefined && { sourcePartition: at.partition },
    sourceOffset: at.offset
  })
  const all = rejected.map((at) => toListed("deadLettered", at))
  for (const { failures } of skipped) {
    if (failures.length === 0) continue
    const index = yield* comparison.deadLetters
    for (const one of failures) all.push(toListed(index.claim(one, one.parts) ? "deadLettered" : "skipped", one))
  }
  const byKind = Map.groupBy(all.toSorted((a, b) => a.sourceOffset - b.sourceOffset), ({ kind }) => kind)
  const deadLettered = byKind.get("deadLettered")?.length ?? 0
  return {
    counts: {
      filtered: sumBy(skipped, ({ filtered }) => filtered),
      deadLettered,
      skipped: sumBy(skipped, ({ failed }) => failed) + rejected.length - deadLettered
    },
    listed: [...byKind.values()].flatMap((records) => records.slice(0, LISTED))
  }
})
