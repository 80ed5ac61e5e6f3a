/** Fetches dead-lettered records from the source, transforms them outside any transaction, and passes them to the writer. */
import { Effect, Result } from "effect"
import { keyPartitionerOf } from "../../../config/partitioning.ts"
import { choosePartition } from "../../../mirror/copy/placement.ts"
import type { MirrorRecord } from "../../../mirror/transforms/transform.ts"
import { splitIntoChunks } from "../../../kafka/admin/chunkRequests.ts"
import { tryDecode } from "../../../kafka/admin/internalTopic.ts"
import { logStartOffset } from "../../../kafka/admin/listOffsets.ts"
import { fetchPartition } from "../../../kafka/group/fetch/fetchPartition.ts"
import type { BatchView } from "../../../kafka/wire/batch/recordBatch.ts"
import { iterateRecords, type Rec } from "../../../kafka/wire/batch/records.ts"
import { FetchSizeOnTimeout } from "../../../kafka/wire/client/fetchSize.ts"
import { isOutOfRange } from "../../../kafka/wire/errors.ts"
import { isTopicId } from "../../../kafka/wire/topicId.ts"
import { between, contains, overlaps, type RangeSet, subtract } from "../../../util/offsetRanges.ts"
import { openFlowChain } from "../openChain.ts"
import { EMPTY_CHAIN } from "../../../mirror/transforms/chain.ts"
import type { DeadLetteredOffsets } from "../../../progress/lag/deadLetteredOffsets.ts"
import { needsProvenance, withProvenance } from "../../../topics/provenance.ts"
import { nameBeforeRouting } from "../../../mirror/transforms/routed.ts"
import { readTopicMapping } from "../../../topics/readMapping.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { SHARE_MERGE_RECORDS } from "../../../mirror/shareLimits.ts"
import { ShareReaders } from "../../../sync/groups/shareReaders.ts"
import type { CommandFailure } from "../errors.ts"
import { type DeadLetterReplay, inspectTarget } from "./refusals.ts"
import { type LateCopy, openWriter } from "./writer.ts"

/** Gets one call for each record that the source still has. */
export interface OutcomeListener {
  readonly onMirrored: (offset: number) => void
  readonly onFiltered: (offset: number) => void
  readonly onFailed: (offset: number, reason: string) => void
}

type SourceRecord = Rec & Pick<LateCopy, "codec">

const FETCH_BYTES = 256 * 1024
/** A transaction is one batch, which should fit the default max.message.bytes. */
const TRANSACTION_BYTES = 512 * 1024
const TRANSACTION_RECORDS = 2_000
/** A record keeps its whole response in memory. */
const TRANSACTION_FETCHES = 64

/** Appends the wanted records until a transaction is full. Returns the offset of the first one that does not fit, or null. */
const collect = (
  batches: ReadonlyArray<BatchView>,
  wanted: RangeSet,
  into: { records: Array<SourceRecord>; bytes: number }
) => {
  for (const batch of batches) {
    if (!overlaps(wanted, { first: batch.baseOffset, last: batch.lastOffset })) continue
    for (const record of iterateRecords(batch)) {
      if (!contains(wanted, record.offset)) continue
      if (into.records.length >= TRANSACTION_RECORDS || into.bytes >= TRANSACTION_BYTES) return record.offset
      into.records.push({ ...record, codec: batch.codec })
      into.bytes += (record.key?.length ?? 0) + (record.value?.length ?? 0)
    }
  }
  return null
}

/** Returns the records of one transaction, and the offsets after them. */
const fetchSome = Effect.fnUntraced(
  function*({ clusters: { source }, flow }: DeadLetterReplay, at: DeadLetteredOffsets, offsets: RangeSet) {
    const options = {
      cluster: source,
      purpose: "dead-letters",
      readCommitted: flow.isolationLevel === "read_committed",
      maxBytes: FETCH_BYTES,
      line: new FetchSizeOnTimeout()
    }
    const found = { records: [] as Array<SourceRecord>, bytes: 0 }
    let rest = offsets
    for (let fetches = 0; fetches < TRANSACTION_FETCHES && rest[0] !== undefined; fetches++) {
      const { first } = rest[0]
      const fetch = Effect.catchIf(fetchPartition(options, at, first), isOutOfRange, () => Effect.succeed(null))
      const fetched = yield* source.retrying(fetch, { topic: at.topic })
      const stoppedAt = yield* tryDecode(() => collect(fetched?.batches ?? [], rest, found))
      const next = fetched?.next ?? (yield* logStartOffset(source, at.topic, at.partition))
      rest = subtract(rest, between(0, stoppedAt ?? Math.max(next, first + 1)))
      if (stoppedAt !== null) break
    }
    return { records: found.records, rest }
  }
)

/** Returns the steps that a lane would apply to some records: loop prevention, schema ids and the transforms. */
const openSteps = Effect.fnUntraced(function*(replay: DeadLetterReplay) {
  const { clusters, config, flow, mirrored: { source, sourceId, target } } = replay
  const chain = yield* openFlowChain(config, flow)
  const { id } = yield* inspectTarget(replay, target)
  const identities = { sourceTopicId: sourceId, target: isTopicId(id) ? { name: target, id } : null }
  const steps = needsProvenance(config, flow, clusters, source)
    ? withProvenance(chain, clusters, source, identities)
    : chain ?? EMPTY_CHAIN
  if (flow.schemas === null) return () => Effect.succeed(steps)
  const { topics } = yield* readTopicMapping(config, flow, clusters)
  const { openCommandTranslator } = yield* Effect.promise(() => import("../../../sync/schemas/commandTranslator.ts"))
  const translate = yield* openCommandTranslator(config, flow, { clusters, topics: () => topics }, source)
  return (records: ReadonlyArray<Rec>) => translate?.(steps, records) ?? Effect.succeed(steps)
})

/** The copies follow what any group has read, and a transform may choose any topic. So every share group counts. */
const chooseBatchRecords = Effect.fnUntraced(function*(replay: DeadLetterReplay) {
  const { mirrored, records } = replay
  const readers = new ShareReaders({
    ...replay,
    records: () => records,
    commands: () => readCommands(records),
    topics: () => [mirrored]
  })
  yield* readers.refreshAll
  return readers.mayHaveGroups ? SHARE_MERGE_RECORDS : TRANSACTION_RECORDS
})

export const openRecordMirror = Effect.fnUntraced(function*(replay: DeadLetterReplay) {
  const prepareSteps = yield* openSteps(replay)
  const write = yield* openWriter(replay)
  const batchRecords = yield* chooseBatchRecords(replay)
  const targets = new Map<string, Effect.Success<ReturnType<typeof inspectTarget>>>()

  /** Returns the record's target partition, or why it cannot be written. A transform may choose any topic. */
  const place = Effect.fnUntraced(function*({ key, partition: sourcePartition, topic }: MirrorRecord) {
    const found = targets.get(topic) ?? (yield* inspectTarget(replay, topic))
    targets.set(topic, found)
    if (found.obstacle !== null) return Result.fail(found.obstacle)
    const partitioner = keyPartitionerOf(replay.flow)
    const placed = partitioner === null ? { partition: sourcePartition } : {
      partition: choosePartition(partitioner, key, sourcePartition, Math.max(1, found.partitions)),
      placedAmong: found.partitions
    }
    if (placed.partition < found.partitions) return Result.succeed(placed)
    return Result.fail(`the target has no partition ${placed.partition} of ${topic}. Create it`)
  })

  const transform = Effect.fnUntraced(
    function*(partition: number, records: ReadonlyArray<SourceRecord>, { onFailed }: OutcomeListener) {
      const { apply } = yield* prepareSteps(records)
      const outcomes = yield* Effect.promise(() =>
        Promise.all(
          records.map((record) =>
            apply({
              ...record,
              topic: nameBeforeRouting(replay.mirrored),
              sourceTopic: replay.mirrored.source,
              partition
            })
          )
        )
      )
      const copies: Array<LateCopy> = []
      for (const [n, outcome] of outcomes.entries()) {
        const { codec, offset } = records[n] as SourceRecord
        if (outcome.kind === "failed") {
          onFailed(offset, `transform "${outcome.transform}" failed: ${outcome.error.message}`)
          continue
        }
        if (outcome.kind === "drop") {
          copies.push({ offset, codec, record: null })
          continue
        }
        const placed = yield* place(outcome.record)
        if (placed._tag === "Failure") onFailed(offset, placed.failure)
        else copies.push({ offset, codec, record: { ...outcome.record, ...placed.success } })
      }
      return copies
    }
  )

  /** Halves a rejected batch until it has found the records that the target rejects. */
  const writeAccepted: (
    at: DeadLetteredOffsets,
    copies: ReadonlyArray<LateCopy>,
    listener: OutcomeListener
  ) => Effect.Effect<void, CommandFailure> = Effect.fnUntraced(function*(at, copies, listener) {
    const rejection = yield* write(at, copies)
    if (rejection !== null && copies.length > 1) {
      const half = copies.length >> 1
      yield* writeAccepted(at, copies.slice(0, half), listener)
      return yield* writeAccepted(at, copies.slice(half), listener)
    }
    for (const { offset, record } of copies) {
      if (rejection !== null) listener.onFailed(offset, rejection.message)
      else if (record === null) listener.onFiltered(offset)
      else listener.onMirrored(offset)
    }
  })

  return Effect.fnUntraced(function*(at: DeadLetteredOffsets, listener: OutcomeListener) {
    for (let offsets = at.offsets; offsets.length > 0;) {
      const { records, rest } = yield* fetchSome(replay, at, offsets)
      const copies = yield* transform(at.partition, records, listener)
      for (const batch of splitIntoChunks(copies, () => 1, batchRecords)) yield* writeAccepted(at, batch, listener)
      offsets = rest
    }
  })
})
