/**
 * The lane's write path, for new records, retries and dead letters alike. It writes in rounds. Each round sends the next batches
 * of all partitions together, and replaces those that the target rejects (recordErrors.ts). Usually one round is enough.
 *
 * Invariant: every offset of the work is either completed in the transaction or put back into the queue. Written records are
 * always completed, because a crash would duplicate them otherwise.
 */
import { Effect } from "effect"
import type { BindingStopped } from "../txn/binding.ts"
import type { ProduceFailure, ProducerError } from "../txn/producer/produceErrors.ts"
import { fromOffsets, intersect, rangeSet, subtract } from "../util/offsetRanges.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { type CopyUnit, failedOffsetsOf, makeUnitWithoutOutput, type Output, sourceOffsetsOf } from "./copy/copyUnit.ts"
import { deliveryWithin } from "./sources/delivery.ts"
import { listCoveredRanges } from "./acknowledgements.ts"
import type { LaneContext } from "./laneContext.ts"
import type { DivertedRecord, LaneTransaction } from "./laneTransaction.ts"
import type { Work } from "./prepare.ts"
import { narrowItem, postponeItem, type WaitReason, type QueueItem } from "./queueItem.ts"
import { divertFailures, handleRejection, isProblem } from "./recordErrors.ts"
import { makeLetterAllowance } from "./shareLimits.ts"

/** Once a write has made progress, it starts no round after this time, so that its transaction does not time out. */
const MAX_WRITE_MS = 2_000

/**
 * After the target rejects a batch, the ledger entry is sent in its own request for this long. More rejections are
 * likely, and one in the same request as the entry aborts the transaction.
 */
const SEPARATE_ENTRY_MS = 30_000

const DELIVERED_TWICE: WaitReason = {
  reason: "the source delivered these records twice, and the other delivery is being written",
  quietMs: 1_000
}
const HELD_BACK: WaitReason = { reason: "the target rejected an earlier batch of the partition", quietMs: 1_000 }

/** The progress of one `CopyUnit`, or of the records of a delivery that transforms failed on. */
interface Part {
  readonly work: Work
  readonly unit: CopyUnit
  readonly isFailures: boolean
  /** The batches that are still to be written. */
  batches: ReadonlyArray<Output>
  readonly diverted: Array<DivertedRecord>
  isPartlyWritten: boolean
  problem: WaitReason | null
}

/** The parts of one source partition, in order. */
interface PartitionWrite {
  readonly parts: ReadonlyArray<Part>
  /** The most batches in its next round. After a rejection, the producer would hold the later ones back in any case. */
  window: number
}

interface SelectedBatch {
  readonly partition: PartitionWrite
  readonly part: Part
  readonly batch: Output
}

export const outputsOf = (work: ReadonlyArray<Work>): ReadonlyArray<Output> =>
  work.flatMap(({ copied }) => copied.units.flatMap((unit) => unit.outputs))

const makePart = (work: Work, unit: CopyUnit, problem: WaitReason | null): Part => ({
  work,
  unit,
  isFailures: false,
  batches: unit.outputs,
  diverted: [],
  isPartlyWritten: false,
  problem
})

/**
 * A delivery's dead letters are written before its outputs. If they cannot be, the retry runs the transform again, and a record
 * that succeeded then would follow later ones.
 */
const makeFailuresPart = Effect.fnUntraced(function*<E>(lane: LaneContext<E>, work: Work, problem: WaitReason | null) {
  const { copied: { failures }, delivery } = work
  const part: Part = { ...makePart(work, makeUnitWithoutOutput(failedOffsetsOf(failures)), problem), isFailures: true }
  const letters = problem ?? (yield* divertFailures(lane, delivery, failures))
  if (isProblem(letters)) part.problem = letters
  else if (letters.length > 0) part.batches = letters
  else for (const { error, original: { offset } } of failures) part.diverted.push({ offset, error })
  return part
})

const isDeadLetters = ({ letters }: Output): boolean => letters !== undefined

/** A partition's batches for the next round: either dead letters or outputs, because the producer orders only one topic's. */
const selectBatches = (
  partition: PartitionWrite,
  isOrdered: boolean,
  admit: (batch: Output) => boolean
): ReadonlyArray<SelectedBatch> => {
  const selected: Array<SelectedBatch> = []
  for (const part of partition.parts) {
    if (part.problem !== null && isOrdered) break
    for (const batch of part.problem === null ? part.batches : []) {
      const isSameKind = isDeadLetters(batch) === isDeadLetters(selected[0]?.batch ?? batch)
      if (selected.length >= partition.window || !isSameKind || !admit(batch)) return selected
      selected.push({ partition, part, batch })
    }
  }
  return selected
}

const replaceBatch = ({ batch, part }: SelectedBatch, by: ReadonlyArray<Output>): void => {
  part.batches = part.batches.toSpliced(part.batches.indexOf(batch), 1, ...by)
}

const markWritten = (selected: SelectedBatch): void => {
  const { batch: { letters = [] }, part } = selected
  replaceBatch(selected, [])
  part.isPartlyWritten = true
  for (const { error, record: { offset } } of letters) part.diverted.push({ offset, error })
}

const markRejected = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, selected: SelectedBatch, error: ProduceFailure) {
    const { batch, part, partition } = selected
    if (part.problem !== null) return
    const replacement = yield* handleRejection(lane, part.work.delivery, batch, error)
    if (isProblem(replacement)) part.problem = replacement
    else {
      replaceBatch(selected, replacement)
      partition.window = replacement.length
    }
  }
)

const writeInRounds = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  txn: LaneTransaction,
  partitions: ReadonlyArray<PartitionWrite>
): Effect.fn.Return<void, ProducerError | BindingStopped> {
  const untilMs = (yield* nowMs) + MAX_WRITE_MS
  /** The target partitions that accept no batch, for example because of an ACL. This write does not try them again. */
  const closed = new Map<string, ProduceFailure>()
  let hasProgressed = false
  while (!txn.mustAbort && !(hasProgressed && (yield* nowMs) >= untilMs)) {
    const admit = makeLetterAllowance(lane.options.shareLimits, txn.written)
    const selected = partitions.flatMap((partition) => selectBatches(partition, lane.queue.isOrdered, admit))
    if (selected.length === 0) return
    const doomed = closed.size === 0 ? [] : selected.filter(({ batch }) => closed.has(partitionNameOf(batch)))
    for (const one of doomed) {
      yield* markRejected(lane, one, closed.get(partitionNameOf(one.batch)) as ProduceFailure)
    }
    if (doomed.length > 0) continue
    for (const partition of partitions) partition.window *= 2
    const results = yield* txn.write(selected.map(({ batch }) => batch))
    const isStuck = !txn.mustAbort && results.every((error) => error?._tag === "HeldBack")
    for (const [n, one] of selected.entries()) {
      const error = results[n] ?? null
      if (error === null) markWritten(one)
      else if (isStuck) one.part.problem = HELD_BACK
      else if (error._tag !== "HeldBack") {
        if (error._tag !== "RecordRefused") closed.set(partitionNameOf(one.batch), error)
        yield* markRejected(lane, one, error)
      }
      hasProgressed ||= error === null
    }
  }
})

const sumOf = (outputs: ReadonlyArray<Output>): Pick<CopyUnit, "records" | "bytes"> => ({
  records: outputs.reduce((sum, output) => sum + output.recordCount, 0),
  bytes: outputs.reduce((sum, output) => sum + output.bytes.length, 0)
})

/** Adds the written and diverted records of a part to the transaction. Returns the others, or null if there are none. */
const completePart = (
  txn: LaneTransaction,
  { batches: outputs, diverted, isFailures, unit, work }: Part
): CopyUnit | null => {
  if (outputs.length === 0 && diverted.length === 0) {
    txn.complete(work.delivery, unit)
    return null
  }
  const unwritten = intersect(rangeSet(unit.accept), rangeSet(outputs.flatMap(sourceOffsetsOf)))
  const rejected = fromOffsets(diverted.map(({ offset }) => offset))
  const rest = sumOf(outputs)
  const written: CopyUnit = {
    ...unit,
    accept: subtract(subtract(rangeSet(unit.accept), unwritten), rejected),
    outputs: unit.outputs.filter((output) => !outputs.includes(output)),
    records: unit.records - rest.records - diverted.length,
    bytes: Math.max(0, unit.bytes - rest.bytes)
  }
  txn.complete(work.delivery, isFailures ? null : written, diverted)
  return outputs.length === 0
    ? null
    : { ...unit, ...rest, accept: unwritten, gaps: [], outputs, filtered: 0, looping: 0 }
}

interface Leftover {
  readonly part: Part
  readonly unit: CopyUnit
}

/** The item for what is left of a delivery. It keeps its batches, so that a retry does not call the transforms again. */
const makeLeftoverItem = (work: Work, leftovers: ReadonlyArray<Leftover>, now: number): QueueItem => {
  const units = leftovers.map(({ unit }) => unit)
  const rest = deliveryWithin(work.delivery, rangeSet(units.flatMap(({ accept, gaps }) => [...accept, ...gaps])))
  const hasLetters = leftovers.some(({ part }) => part.isFailures || part.batches.some(isDeadLetters))
  const item = { ...narrowItem(work, rest), copied: hasLetters ? null : { units, failures: [], stoppedAt: null } }
  const problem = leftovers.find(({ part }) => part.problem !== null)?.part.problem ?? null
  return problem === null ? item : postponeItem(item, problem, now)
}

/** Completes what was written, and returns the items for the rest. */
const completePartition = (
  txn: LaneTransaction,
  { parts }: PartitionWrite,
  isOrdered: boolean,
  now: number
): ReadonlyArray<QueueItem> => {
  const leftovers: Array<Leftover> = []
  for (const part of parts) {
    const { batches, isPartlyWritten, problem } = part
    const isUnfinished = batches.length > 0 || problem !== null
    const wouldOvertake = isOrdered && leftovers.length > 0
    const isLeftWhole = !isPartlyWritten && (isUnfinished || wouldOvertake)
    const unit = isLeftWhole ? { ...part.unit, outputs: batches } : completePart(txn, part)
    if (unit !== null) leftovers.push({ part, unit })
    if (problem !== null && problem !== DELIVERED_TWICE) txn.rejectedPartitions.add(partitionNameOf(part.work.delivery))
  }
  if (leftovers.length === 0) return []
  return Array.from(Map.groupBy(leftovers, ({ part }) => part.work), ([work, own]) => makeLeftoverItem(work, own, now))
}

/** True if the work can share a request with the ledger entry, because the target is unlikely to reject any of it. */
export const fitsWithEntry = <E>(
  lane: LaneContext<E>,
  txn: LaneTransaction,
  work: ReadonlyArray<Work>,
  now: number
): boolean =>
  !txn.mustAbort && now >= lane.separateEntryUntilMs &&
  work.every(({ copied, delivery, failure }) =>
    failure === null && copied.failures.length === 0 && !txn.isDuplicate(delivery)
  )

/**
 * Pipelined bindings only: writes the last outputs in the same request as the ledger entry, which lists the offsets that are
 * completed. The offset-map records follow while the binding checks the entry. If the target rejects an output, the
 * transaction can only be aborted.
 */
export const writeWithEntry = Effect.fnUntraced(function*<E>(
  lane: LaneContext<E>,
  txn: LaneTransaction,
  finish: NonNullable<LaneTransaction["bound"]["finish"]>,
  work: ReadonlyArray<Work>
): Effect.fn.Return<void, ProducerError | BindingStopped> {
  for (const { copied, delivery } of work) for (const unit of copied.units) txn.complete(delivery, unit)
  const ranges = listCoveredRanges(txn)
  const results = yield* txn.write(outputsOf(work), (outputs) => finish(outputs, ranges))
  if (results.every((error) => error === null)) {
    return yield* txn.bound.stage([], txn.outputOffsets, lane.options.offsetMapBatches?.(ranges, txn.written) ?? [])
  }
  txn.mustAbort = true
  lane.separateEntryUntilMs = (yield* nowMs) + SEPARATE_ENTRY_MS
})

/** Writes work that the transaction has claimed. */
export const writeWork = Effect.fnUntraced(
  function*<E>(lane: LaneContext<E>, txn: LaneTransaction, work: ReadonlyArray<Work>) {
    const partitions: Array<PartitionWrite> = []
    for (const own of Map.groupBy(work, ({ delivery }) => partitionNameOf(delivery)).values()) {
      const parts: Array<Part> = []
      for (const one of own) {
        const problem = txn.isDuplicate(one.delivery) ? DELIVERED_TWICE : null
        if (one.copied.failures.length > 0) parts.push(yield* makeFailuresPart(lane, one, problem))
        for (const unit of one.copied.units) parts.push(makePart(one, unit, problem))
      }
      const isRetry = own[0]?.failure !== null
      partitions.push({ parts, window: isRetry ? 1 : Infinity })
    }
    yield* writeInRounds(lane, txn, partitions)
    const now = yield* nowMs
    const leftovers = partitions.flatMap((partition) => completePartition(txn, partition, lane.queue.isOrdered, now))
    txn.hasLeftovers ||= leftovers.length > 0
    lane.queue.putBack(leftovers)
  }
)
