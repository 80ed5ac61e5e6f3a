/**
 * Without the ledger and the offset map, nothing shows which records a share group has archived unmirrored. So a lane stores the offsets that
 * have used up half of their deliveries, and removes them once they are processed. Repair mirrors those that are still stored
 * when the group has passed them. Concurrent writers can leave a processed offset stored, which only duplicates its record.
 */
import { Effect, FiberSet, Semaphore } from "effect"
import { type OffsetRange, overlaps, type RangeSet, rangeSet, subtract } from "../../util/offsetRanges.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { RedeliveredRecord } from "./controlRecords.ts"
import type { Delivery, OffsetAck, Source } from "../sources/delivery.ts"
import { isRepair } from "../sources/fetchHole.ts"

/** How long a closing lane waits for its control records, before it releases their offsets. */
const CLOSE_TIMEOUT_MS = 2_000

const keyOf = ({ partition, topicId }: SourcePartition, { first, last }: OffsetRange) =>
  [topicId, String(partition), String(first), String(last)] as const

export const toRedeliveredRecords = (at: SourcePartition, ranges: RangeSet): ReadonlyArray<ControlRecord> =>
  ranges.map((range) => RedeliveredRecord.make(keyOf(at, range), true))

/** The stored ranges of a partition. They may overlap. */
export const listRedelivered = (records: ControlRecords, at: SourcePartition): ReadonlyArray<OffsetRange> =>
  RedeliveredRecord.list(records).flatMap(([[topicId, partition, first, last]]) =>
    topicId === at.topicId && Number(partition) === at.partition ? [{ first: Number(first), last: Number(last) }] : []
  )

export const trackRedeliveries = Effect.fnUntraced(
  function*<E>(source: Source<E>, controlLog: ControlLog, deliveryLimit: number) {
    const inOrder = Semaphore.makeUnsafe(1)
    const writes = yield* FiberSet.make<void>()
    yield* Effect.addFinalizer(() =>
      Effect.timeoutOption(Effect.interruptible(FiberSet.awaitEmpty(writes)), CLOSE_TIMEOUT_MS)
    )
    const atRisk = ({ ranges }: Delivery): RangeSet =>
      rangeSet(ranges.filter(({ deliveryCount }) => deliveryCount > deliveryLimit / 2))
    const persist = (write: ReturnType<ControlLog["write"]>) =>
      inOrder.withPermit(Effect.eventually(Effect.tapError(write, () => Effect.sleep("1 second"))))

    const store = (deliveries: ReadonlyArray<Delivery>) => {
      const records = deliveries.flatMap((at) => toRedeliveredRecords(at, atRisk(at)))
      return records.length === 0 ? Effect.void : FiberSet.run(writes, persist(controlLog.write(records)))
    }
    const remove = (at: Delivery, acks: ReadonlyArray<OffsetAck>) =>
      persist(Effect.flatMap(controlLog.read, (records) => {
        const processed = rangeSet(acks.filter(({ type }) => type !== "release"))
        const stored = listRedelivered(records, at).filter((range) => overlaps(processed, range))
        return controlLog.write([
          ...toRedeliveredRecords(at, subtract(rangeSet(stored), processed)),
          ...stored.map((range) => RedeliveredRecord.tombstone(keyOf(at, range)))
        ])
      }))

    const { pollWithin } = source
    const tracked: Source<E> = {
      ...source,
      poll: Effect.tap(source.poll, store),
      ...(pollWithin === undefined ? {} : { pollWithin: (ms) => Effect.tap(pollWithin(ms), store) }),
      acknowledge: (delivery, acks) => {
        const acknowledge = source.acknowledge(delivery, acks)
        if (isRepair(delivery)) return Effect.andThen(remove(delivery, acks), acknowledge)
        // In implicit mode the acknowledgement must precede the next poll, so it cannot wait for the control topic.
        return atRisk(delivery).length === 0
          ? acknowledge
          : Effect.andThen(FiberSet.run(writes, remove(delivery, acks)), acknowledge)
      },
      processedElsewhere: (delivery) =>
        isRepair(delivery)
          ? subtract(rangeSet(delivery.ranges), rangeSet(listRedelivered(controlLog.cached(), delivery)))
          : []
    }
    return tracked
  }
)
