/**
 * Checks the records that the flow leaves out because their provenance header names the target. The header is not believed
 * here: each such record needs an original of its own on the target.
 */
import { Effect } from "effect"
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import { checksumContent, isProvenance, PROVENANCE_HEADER } from "../../topics/provenanceHeader.ts"
import { pluralize } from "../../util/plural.ts"
import { MAX_FINGERPRINTS } from "./digest.ts"
import { isOptional, readActual } from "./expected.ts"
import type { Comparison, RangePair, ComparedRange, TargetRange } from "./ranges.ts"
import type { VerifiedPartition } from "./report.ts"

/** What a number has left beside a 32-bit checksum. */
const TIME_BITS = 21

/** Ignores the headers, which the opposite flow's transforms often change. Each record still needs an original of its own. */
const identify = (record: Rec, withTime: boolean): number =>
  checksumContent({ ...record, headers: [] }) * 2 ** TIME_BITS +
  (withTime ? Number(BigInt.asUintN(TIME_BITS, record.timestamp)) : 0)

const identifyCopy = (record: Rec): number => identify(record, record.hasAppendTime !== true)

const readLeftOut = (comparison: Comparison, source: ComparedRange, onRecord: (record: Rec) => void) => {
  comparison.onMore(lengthOf([source]))
  return readActual(comparison.source, source, (record) => {
    const path = source.origins?.read(record).path ?? []
    if (path.some((id) => id === source.targetClusterId) && !isOptional(source, record.offset)) onRecord(record)
  })
}

/** Returns false if there is none to take. */
const takeOne = (counts: Map<number, number>, id: number): boolean => {
  const count = counts.get(id)
  if (count === undefined) return false
  if (count === 1) counts.delete(id)
  else counts.set(id, count - 1)
  return true
}

/**
 * Examines as many records as fit in memory. `next` is the offset of the first one that did not fit. `undecided` counts the
 * unmatched records for which it cannot be determined whether the target has deleted their originals.
 */
const findUnmatched = Effect.fnUntraced(function*(comparison: Comparison, source: ComparedRange, target: TargetRange) {
  const unmatched = new Map<number, number>()
  const found = { count: 0, undecided: 0, first: Infinity, next: source.to }
  yield* readLeftOut(comparison, source, (record) => {
    const id = identifyCopy(record)
    if (unmatched.size < MAX_FINGERPRINTS) unmatched.set(id, (unmatched.get(id) ?? 0) + 1)
    else found.next = Math.min(found.next, record.offset)
  })
  if (unmatched.size === 0) return found

  let oldestOwnMs = Infinity
  comparison.onMore(lengthOf([target]))
  yield* readActual(comparison.target, target, (record) => {
    const isOriginal = takeOne(unmatched, identify(record, true)) || takeOne(unmatched, identify(record, false))
    if (isOriginal || !record.headers.some(isProvenance)) oldestOwnMs = Math.min(oldestOwnMs, Number(record.timestamp))
  })
  if (unmatched.size === 0) return found

  const hasOwn = oldestOwnMs < Infinity
  let beforeFirstMatch: number | undefined
  yield* readLeftOut(comparison, { ...source, to: found.next }, (record) => {
    if (!takeOne(unmatched, identifyCopy(record))) {
      beforeFirstMatch ??= found.count
      return
    }
    const hasExpired = target.from > 0 && hasOwn && record.timestamp <= oldestOwnMs
    if (hasExpired) return
    found.count++
    found.first = Math.min(found.first, record.offset)
  })
  // Timestamps need not ascend, so a deleted original can be newer than the first one that is left.
  if (target.from > 0) found.undecided = hasOwn ? beforeFirstMatch ?? 0 : found.count
  return found
})

/** A harmless reason why the target could lack an original, or null if there is none. */
const findHarmlessCause = (source: ComparedRange, target: TargetRange, mayBeDeleted: boolean): string | null => {
  if (target.compacted) return "compaction has removed the originals"
  if (mayBeDeleted || source.acceptsMissingStart) return "the originals were deleted"
  const isUnchanged = source.arrivesUnchanged === true && source.topic === target.topic
  return isUnchanged ? null : "another flow has changed them or their topic"
}

/** Adds the records without an original to the report. They fail it unless they may have a harmless cause. */
export const addAmbiguous = Effect.fnUntraced(
  function*(comparison: Comparison, { sources, wholeTarget }: RangePair, given: VerifiedPartition) {
    let report = given
    for (const source of sources.filter(({ targetTopic }) => targetTopic === wholeTarget.topic)) {
      const { count, first, next, undecided } = yield* findUnmatched(comparison, source, wholeTarget)
      if (next < source.to) {
        const note = `too many records came from the target to find all their originals: continue with --from ${next}`
        report = { ...report, notes: [...report.notes, note] }
      }
      if (count === 0) continue
      const message = `${source.topic} has ${pluralize(count, "ambiguous record")}, from offset ${first} on: ` +
        `the flow leaves them out because their ${PROVENANCE_HEADER} header names the target, but the target lacks them. ` +
        "If an application has passed that header on, produce its records to the target too"
      const cause = findHarmlessCause(source, wholeTarget, undecided === count)
      const verdict = cause === null
        ? report.problem === null && { equal: false, problem: message, isDamaged: true as const }
        : { notes: [...report.notes, `${message}. If ${cause}, no action is needed`] }
      report = { ...report, ...verdict, ambiguous: (report.ambiguous ?? 0) + count }
    }
    return report
  }
)
