/**
 * Writes the records of `replay --dead-letters` to their target topics. It uses the ledger binding, like one more lane of the flow,
 * so a command that is repeated, or runs twice at once, writes each record only once.
 *
 * `promote` stores a topic's state, and then fences the flow's transactional ids. The writer reads that state after its
 * InitProducerId, so it either stops or is fenced.
 *
 * Its transactional ids start with `onceover.FLOW-0.dead-letters-`. The generation in its slots is the one in which the record was
 * dead-lettered.
 */
import { Effect } from "effect"
import { targetSettings } from "../../../config/clients.ts"
import type { Codec } from "../../../kafka/wire/batch/recordBatch.ts"
import { encodeBatch } from "../../../kafka/wire/batch/records.ts"
import { partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { poll } from "../../../kafka/wire/poll.ts"
import { wasRecreated } from "../../../kafka/wire/topicId.ts"
import { findTargetId } from "../../../flow/state/routes.ts"
import type { BoundTransaction } from "../../../txn/binding.ts"
import { transactionalIdOf } from "../../../txn/ledger/knownTransactions.ts"
import { ledger } from "../../../txn/ledger/ledgerBinding.ts"
import { isPermanentRejection, RecordRefused } from "../../../txn/producer/produceErrors.ts"
import { parseProducerSettings } from "../../../txn/producer/producerSettings.ts"
import { contains, fromOffsets } from "../../../util/offsetRanges.ts"
import { readGenerations } from "../../../offsets/generations.ts"
import { buildMapRecord, encodeMapBatches } from "../../../offsets/laneRecords.ts"
import { markAsLate } from "../../../offsets/lateCopies.ts"
import { offsetsTopicName } from "../../../offsets/offsetsTopic.ts"
import type { Output } from "../../../mirror/copy/copyUnit.ts"
import type { MirrorRecord } from "../../../mirror/transforms/transform.ts"
import { CommandError, makeRandomId } from "../../../flow/commands/sender.ts"
import { makeAdvisedError } from "../../../flow/findings/remedy.ts"
import { type DeadLetteredOffsets, toDeadLetterSlot } from "../../../progress/lag/deadLetteredOffsets.ts"
import { fence, listProducers } from "../send/fence.ts"
import { type DeadLetterReplay, findStateObstacle } from "./refusals.ts"

/** Its `partition` is the target's. */
type PlacedRecord = MirrorRecord & Pick<Output, "placedAmong">

export interface LateCopy {
  /** The source offset. */
  readonly offset: number
  /** The codec of the source batch. Uncompressed, the record might be too large for the target topic. */
  readonly codec: Codec
  /** Null if a transform has dropped the record. */
  readonly record: PlacedRecord | null
}

const INSTANCE_PREFIX = "dead-letters-"
const MAX_ATTEMPTS = 8
const POLL_MS = 50
const DECISION_TIMEOUT_MS = 90_000

const encodeOutputs = (source: DeadLetteredOffsets, copies: ReadonlyArray<LateCopy>): ReadonlyArray<Output> =>
  Array.from(Map.groupBy(copies.flatMap(({ record }) => record ?? []), partitionNameOf).values(), (records) => {
    const { partition, placedAmong, topic } = records[0] as PlacedRecord
    return {
      topic,
      partition,
      ...placedAmong !== undefined && { placedAmong },
      source,
      bytes: encodeBatch(records, { codec: copies[0]?.codec ?? "none" }),
      recordCount: records.length,
      offsets: records.map(({ offset }) => offset)
    }
  })

const openBinding = Effect.fnUntraced(function*({ clusters, config, flow, mirrored, records }: DeadLetterReplay) {
  const name = `${flow.name}-0`
  const prefix = transactionalIdOf(INSTANCE_PREFIX, name)
  // The open transaction of a killed command would hide the new copies until it times out. A live command retries its own.
  const { open } = yield* listProducers(flow, clusters.target)
  for (const id of open.filter((one) => one.startsWith(prefix))) yield* fence(clusters.target, id)
  const run = yield* makeRandomId
  const binding = yield* ledger({
    ...clusters,
    flow: flow.name,
    settings: yield* parseProducerSettings(targetSettings(config, flow)),
    patienceMs: flow.ledgerPatienceMs,
    transactionalId: () => prefix + run,
    log: () => {}
  }).make({
    name,
    // The writer reads the topic's state in each transaction.
    afterInit: Effect.void,
    beforeUnfencedWrite: Effect.void,
    // A target topic may be recreated after the command has inspected it (refusals.ts).
    mayWriteTo: (topic) => !wasRecreated(findTargetId(records, topic.name, mirrored.sourceId) ?? topic.id, topic.id)
  })
  yield* binding.start
  return binding
})

export const openWriter = Effect.fnUntraced(function*(replay: DeadLetterReplay) {
  const { clusters, flow, records, sender } = replay
  const binding = yield* openBinding(replay)
  const generationOf = readGenerations(records)

  const assertPermitted = Effect.flatMap(sender.read, (now) => {
    const obstacle = findStateObstacle(replay, now)
    return obstacle === null ? Effect.void : Effect.fail(makeAdvisedError(CommandError, obstacle))
  })

  const toClaims = (at: DeadLetteredOffsets, copies: ReadonlyArray<LateCopy>) =>
    fromOffsets(copies.map(({ offset }) => offset)).map((range) => ({ ...toDeadLetterSlot(at), ...range }))

  /** Waits for the transactions that hold any of the copies, and omits those that are committed. */
  const selectUnwritten = Effect.fnUntraced(function*(at: DeadLetteredOffsets, copies: ReadonlyArray<LateCopy>) {
    const { ours, wait } = yield* poll(Effect.suspend(() => binding.triage(toClaims(at, copies))), {
      intervalMs: POLL_MS,
      timeoutMs: DECISION_TIMEOUT_MS,
      until: (triage) => triage.wait.length === 0
    })
    if (wait.length === 0) return copies.filter(({ offset }) => contains(ours, offset))
    return yield* new CommandError({
      what: `a transaction with these records is still open after ${DECISION_TIMEOUT_MS / 1000} s`
    })
  })

  /** Adds the copies to the transaction, with their ledger claims and offset-map record. Returns the error of a failed batch, or null. */
  const fill = Effect.fnUntraced(
    function*(transaction: BoundTransaction, at: DeadLetteredOffsets, copies: ReadonlyArray<LateCopy>) {
      const outputs = encodeOutputs(at, copies)
      const outcomes = outputs.length === 0 ? [] : yield* transaction.produce(outputs)
      const written = []
      for (const [n, outcome] of outcomes.entries()) {
        if (!outcome.ok) return outcome.error
        written.push({ output: outputs[n] as Output, baseOffset: outcome.baseOffset })
      }
      const mapped = buildMapRecord(clusters.sourceId, [], written, new Map(), generationOf)
      const mapBatches = mapped === null ? [] : encodeMapBatches(offsetsTopicName(flow.name), markAsLate(mapped))
      yield* transaction.stage(toClaims(at, copies), [], mapBatches)
      return null
    }
  )

  /** Writes the copies in one transaction, unless they are committed already. Returns the error if the target rejects a record. */
  return Effect.fnUntraced(function*(at: DeadLetteredOffsets, copies: ReadonlyArray<LateCopy>) {
    let reason = ""
    for (let attempts = 0;; attempts++) {
      const unwritten = yield* selectUnwritten(at, copies)
      if (unwritten.length === 0) return null
      if (attempts === MAX_ATTEMPTS) return yield* new CommandError({ what: `could not commit the copies: ${reason}` })
      const transaction = yield* binding.begin
      yield* assertPermitted
      const error = yield* fill(transaction, at, unwritten)
      // Unlike `promote`, `pause` fences no producer. Closing the binding aborts the transaction.
      if (error === null) yield* assertPermitted
      const outcome = yield* error === null ? transaction.commit : transaction.abort
      // After a commit, wait until the ledger shows its outcome.
      if (outcome.kind === "committed") return yield* Effect.as(selectUnwritten(at, unwritten), null)
      if (error instanceof RecordRefused) return error
      if (error !== null && isPermanentRejection(error)) return yield* new CommandError({ what: error.message })
      reason = error?.message ?? outcome.reason
      yield* binding.start
    }
  })
})
