/**
 * Scripted faults, for interleavings that random faults rarely produce. The correct code survives each script, and at least one
 * deliberate bug of mutations.ts does not.
 */
import { appendBatch, appendMarker } from "../kit/embedded/model/partitionLog.ts"
import { splitBatches } from "../../src/kafka/wire/batch/recordBatch.ts"
import { rewriteForProduce } from "../../src/kafka/wire/batch/rewrite.ts"
import { ledgerBatches } from "../../src/txn/ledger/batches.ts"
import { ledgerTopicName } from "../../src/txn/ledger/ledgerTopic.ts"
import type { Fault, Passing } from "../kit/embedded/faults.ts"
import { endTxn } from "../../src/kafka/wire/messages/endTxn.ts"
import { fetch } from "../../src/kafka/wire/messages/fetch.ts"
import { produce } from "../../src/kafka/wire/messages/produce.ts"
import { initProducerId } from "../../src/kafka/wire/messages/initProducerId.ts"
import type { RequestOf } from "../../src/kafka/wire/protocol/schema.ts"
import { intercept } from "../kit/embedded/intercept.ts"
import type { Transaction } from "../kit/embedded/model/transaction.ts"
import { addParticipants, initProducer } from "../kit/embedded/model/transactions.ts"
import { Violation } from "./checker.ts"
import { crashFor, freezeFor } from "./faults.ts"
import { isCommitMarker, repeatMarkers } from "./repeatedMarkers.ts"
import type { World } from "./simulation.ts"
import { FLOW, TARGET_TOPIC, TOPIC } from "./worker.ts"

const LEDGER = ledgerTopicName(FLOW)

type Written = ReadonlyArray<{
  readonly name: string
  readonly topicId: string
  readonly partitionData: ReadonlyArray<{ readonly index: number }>
}>

/** The partitions of a topic that a request writes to. */
const writesTo = (world: World, passing: Passing, topic: string): ReadonlyArray<number> => {
  if (passing.apiKey !== produce.key) return []
  const { topicData } = passing.request as { readonly topicData: Written }
  const id = world.target.state.topics.get(topic)?.id
  const found = topicData.filter((written) =>
    written.name === topic || (written.topicId !== "" && written.topicId === id)
  )
  return found.flatMap((written) => written.partitionData.map(({ index }) => index))
}
const isEntry = (world: World, passing: Passing): boolean =>
  writesTo(world, passing, LEDGER).length > 0 && passing.purpose.startsWith("ledger-produce")
const isOutput = (world: World, passing: Passing): boolean => writesTo(world, passing, TARGET_TOPIC).length > 0

/** Intercepts every request to the target for the whole run. */
const onTarget = (world: World, see: (passing: Passing) => Fault | null): void => {
  const { faults } = world.target.driver.engine
  const decide = faults.decide.bind(faults)
  faults.decide = (passing) => see(passing) ?? decide(passing)
}

/** The partition log that an entry is written to. */
const logOf = (world: World, passing: Passing) => world.target.log(LEDGER, writesTo(world, passing, LEDGER)[0] ?? 0)

const GHOST_MS = 600

/**
 * Just before each entry of a lane, appends another producer's entry for the same records, and aborts it shortly after. A
 * lane that waits for the marker commits. One that aborts and retries (W10) meets the next such entry every time.
 */
export const ghosts = (world: World): void => {
  const { loop, plan, source, target } = world
  let producerId = 900_000
  onTarget(world, (passing) => {
    if (!isEntry(world, passing)) return null
    const topicId = source.state.topics.get(TOPIC)?.id ?? ""
    const version = plan.transactionVersion
    const slots = Array.from(
      { length: plan.partitions },
      (_, partition) => ({ clusterId: source.state.clusterId, topicId, partition })
    )
    const [batch] = ledgerBatches(slots.map((slot) => ({
      kind: "done" as const,
      slot,
      ranges: [{ first: 0, last: 1_000_000 }],
      transactionalId: "ghost",
      transactionVersion: version,
      targets: []
    })))
    const bytes = batch?.bytes ?? Buffer.alloc(0)
    const id = producerId++
    rewriteForProduce(splitBatches(bytes)[0]!, {
      producerId: id,
      producerEpoch: 0,
      baseSequence: 0,
      transactional: true
    })
    const log = logOf(world, passing)
    const options = { leaderEpoch: 0, nowMs: loop.nowMs, logAppendTime: false }
    appendBatch(log, bytes, options)
    const marker = { producerId: id, epoch: version === 2 ? 1 : 0, committed: false, transactionVersion: version }
    loop.after(GHOST_MS, () => {
      appendMarker(log, marker, { ...options, nowMs: loop.nowMs })
      target.wake()
    })
    return null
  })
}

const STALE_MARKERS = 4

/**
 * Appends a delayed duplicate of the previous marker, as older coordinators can send, after an entry whose worker is killed
 * before it commits. A lane that applies this marker to the entry (W5) acknowledges records that were never mirrored.
 */
export const staleMarkers = (world: World): void => {
  const { history, loop, plan, target, workers } = world
  let left = STALE_MARKERS
  onTarget(world, (passing) => {
    const worker = workers.find(({ client }) => client === passing.client)
    if (left === 0 || worker === undefined || !isEntry(world, passing)) return null
    left--
    const log = logOf(world, passing)
    const before = log.batches.length
    loop.after(2 * plan.requests.latencyMs, () => {
      const entry = log.batches.slice(before).find(({ view }) => view.isTransactional && !view.isControl)
      crashFor(world, worker, 20)
      if (entry === undefined) return
      const { producerEpoch, producerId } = entry.view
      const marker = { producerId, epoch: producerEpoch, committed: true, transactionVersion: 1 as const }
      history.add("world", `a late duplicate of the marker before, behind the entry at ${entry.base}`)
      appendMarker(log, marker, { leaderEpoch: 0, nowMs: loop.nowMs, logAppendTime: false })
      target.wake()
    })
    // The worker is killed before it can send this transaction's EndTxn.
    return { kind: "delay", requestMs: 1, responseMs: 4 * plan.requests.latencyMs }
  })
}

const REPEATS = 6

/**
 * Repeats markers just before a transaction ends, in the partitions that `isRepeated` selects. A commit is lost with its worker,
 * so that the transaction aborts. Unless it has its own epoch (W21), a repeated commit marker has ended it by then.
 */
const repeatBeforeAbort = (isRepeated: (topic: string) => boolean) => (world: World): void => {
  let left = REPEATS
  onTarget(world, (passing) => {
    const worker = world.workers.find(({ client }) => client === passing.client)
    if (left === 0 || worker === undefined || !isAfterOwnMarker(world, passing)) return null
    left--
    repeatMarkers(world, isRepeated)
    world.loop.after(0, () => crashFor(world, worker, 20))
    return { kind: "loseRequest", then: "silence" }
  })
}

/** Whether the request ends an open transaction of a producer that has ended another since its worker started. */
const isAfterOwnMarker = ({ target }: World, passing: Passing): boolean => {
  if (passing.apiKey !== endTxn.key) return false
  const { producerEpoch, transactionalId } = passing.request as RequestOf<typeof endTxn>
  const transaction = target.state.transactions.get(transactionalId)
  if (transaction?.phase !== "Ongoing") return false
  return target.log(LEDGER, 0).batches.some(({ view }) =>
    view.isControl && view.producerId === transaction.producerId && view.producerEpoch >= producerEpoch - 1 &&
    isCommitMarker(view)
  )
}

/** The outputs of an aborted transaction become visible, and are mirrored again. */
export const repeatedOutputMarkers = repeatBeforeAbort((topic) => topic === TARGET_TOPIC)

/** The entry of an aborted transaction counts as committed, and its records are never mirrored. */
export const repeatedLedgerMarkers = repeatBeforeAbort((topic) => topic === LEDGER)

const ZOMBIE_MS = 3_000

/**
 * A worker freezes while its commit is confirmed, and a successor with the same transactional id opens a transaction. When the
 * worker wakes up, it must learn that it is fenced. Its renewal must not abort the successor's transaction (W24).
 */
export const zombie = (world: World): void => {
  const { history, loop, target, workers: [worker] } = world
  let successor: Transaction | undefined
  const takeOver = (transactionalId: string): void => {
    const request = { transactionalId, timeoutMs: 2 * ZOMBIE_MS, producerId: -1, epoch: -1 }
    const claim = { transactionalId, ...initProducer(target.state, request, loop.nowMs) }
    addParticipants(target.state, claim, [{ kind: "group", groupId: "successor" }], loop.nowMs)
    successor = target.state.transactions.get(transactionalId)
    history.add("world", `a successor opens a transaction with ${transactionalId}`)
  }
  let isFrozen = false
  intercept(target, endTxn, (call, handle) => {
    if (!isFrozen && worker !== undefined) {
      isFrozen = true
      freezeFor(world, worker, ZOMBIE_MS)
      loop.after(ZOMBIE_MS / 2, () => takeOver(call.request.transactionalId))
    }
    return handle(call)
  })
  intercept(target, initProducerId, (call, handle) => {
    const { producerId, transactionalId } = call.request
    // A recovery names no producer id. It follows a transaction that was reported as fenced (R9).
    if (transactionalId === successor?.id && producerId < 0) successor = undefined
    if (transactionalId === successor?.id && successor.phase === "Ongoing") {
      world.defect ??= new Violation("a fenced producer's renewal aborts the transaction of its successor")
    }
    return handle(call)
  })
}

const SLOW_COMMIT_MS = 400
/** Long enough for a fenced lane to restart, so that it is there to take the records again. */
const LATE_ENTRY_MS = 1_200

/**
 * A lane loses its locks as soon as it writes its entry, and its commit is slow, so other lanes always hold the records that
 * it is about to commit. If they wait, the commit succeeds. If they fence immediately (W12), the lanes fence each other
 * forever.
 */
export const thieves = (world: World): void => {
  const { loop, plan, source, workers } = world
  onTarget(world, (passing) => {
    if (!workers.some(({ client }) => client === passing.client)) return null
    if (isEntry(world, passing)) {
      loop.after(LATE_ENTRY_MS + 2 * plan.requests.latencyMs, () => source.disconnect(passing.client))
      return { kind: "delay", requestMs: LATE_ENTRY_MS, responseMs: 1 }
    }
    return passing.apiKey === endTxn.key ? { kind: "delay", requestMs: SLOW_COMMIT_MS, responseMs: 1 } : null
  })
}

const TURN_MS = 600

/**
 * A lane loses its locks after writing its outputs, so another lane mirrors the same records. Entries are appended at one
 * instant and read at another, so each lane sees both entries undecided. The later lane must wait for the earlier (with W1,
 * W2 or W8 both commit), and the earlier must not wait for the later (with W11 they deadlock).
 */
export const bothAtOnce = (world: World): void => {
  const { loop, plan, source, workers } = world
  const until = (phaseMs: number): Fault => ({
    kind: "delay",
    requestMs: (phaseMs - loop.nowMs % TURN_MS + TURN_MS) % TURN_MS,
    responseMs: 1
  })
  onTarget(world, (passing) => {
    if (!workers.some(({ client }) => client === passing.client)) return null
    if (isOutput(world, passing)) loop.after(plan.requests.latencyMs, () => source.disconnect(passing.client))
    if (isEntry(world, passing)) return until(TURN_MS / 2)
    return passing.apiKey === fetch.key ? until(0) : null
  })
}

const SLOW_READ_MS = 4_000
const SLOW_ENTRY_MS = 300
const SLOW_SNAPSHOT_MS = 600

/**
 * The first worker reads the ledger slowly, and loses its locks after writing its outputs. The second mirrors the same
 * records, and its snapshot lands after the first worker's entry. If the ledger is pruned right then (W7), nothing before
 * the first worker's entry shows that the records were already mirrored.
 */
export const slowReader = (world: World): void => {
  const { loop, plan, source, workers } = world
  const slow = workers[0]
  onTarget(world, (passing) => {
    if (passing.purpose.startsWith("ledger-snapshot")) {
      return { kind: "delay", requestMs: SLOW_SNAPSHOT_MS, responseMs: 1 }
    }
    if (slow === undefined || passing.client !== slow.client) return null
    if (passing.apiKey === fetch.key) return { kind: "delay", requestMs: SLOW_READ_MS, responseMs: 1 }
    if (isOutput(world, passing)) loop.after(plan.requests.latencyMs, () => source.disconnect(passing.client))
    return isEntry(world, passing) ? { kind: "delay", requestMs: SLOW_ENTRY_MS, responseMs: 1 } : null
  })
}

const STALL_MS = 12_000

/**
 * A worker's outputs stay on their way for longer than the others wait, and the source deletes those records meanwhile. The
 * others continue after them. If the worker still commits (W19), its records follow newer ones.
 */
export const expiredWhileStalled = (world: World): void => {
  const { checker, loop, plan, source } = world
  let stalled: string | null = null
  onTarget(world, (passing) => {
    if (stalled !== null || checker.committed === 0 || !isOutput(world, passing)) return null
    stalled = passing.client
    const end = source.log(TOPIC, 0).endOffset
    loop.after(plan.requests.latencyMs, () => {
      for (let offset = checker.firstUnmirrored(0); offset < end; offset++) checker.forgive(0, offset)
      source.deleteRecords(TOPIC, 0, end)
      source.disconnect(passing.client)
    })
    return { kind: "delay", requestMs: STALL_MS, responseMs: 1 }
  })
}

/**
 * KIP-1289: each worker's first acknowledgements get no response, and arrive while its next transaction is open. Unless that
 * transaction has another epoch, they are committed with unrelated outputs.
 */
export const lateAcknowledgements = (world: World): void => {
  const { workers } = world
  const left = new Map(workers.map(({ name }) => [name, 3]))
  onTarget(world, (passing) => {
    const worker = workers.find(({ client }) => client === passing.client)
    const more = worker === undefined ? 0 : left.get(worker.name) ?? 0
    if (worker === undefined || more === 0 || passing.apiName !== "TxnShareAcknowledge") return null
    left.set(worker.name, more - 1)
    return { kind: "late", byMs: 150 }
  })
}
