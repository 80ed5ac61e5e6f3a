/**
 * Hanging transactions (KIP-664): over for their coordinator, open in a partition whose marker never came.
 *
 * Kafka 4.1 to 4.4 make them (KAFKA-20734): a coordinator takes a partition that has no leader now (its only replica is
 * killed, or all of them) for one that was deleted, and leaves its marker out. Readers of the partition then wait for
 * ever; and the next transaction of the same producer there decides the old records with its own end, so that outputs
 * that were aborted come twice, and committed ones are lost. So a lane looks before it goes on where that may be, and
 * writes the marker itself.
 *
 * Nothing here fails but for what the caller has to know: a partition that cannot be asked now is told as such.
 */
import { Effect, Result } from "effect"
import type { Cluster } from "../../wire/cluster.ts"
import { BrokerError, type WireError } from "../../wire/errors.ts"
import { describeProducers } from "../../wire/messages/describeProducers.ts"
import { describeTransactions } from "../../wire/messages/describeTransactions.ts"
import { writeTxnMarkers } from "../../wire/messages/writeTxnMarkers.ts"
import { nameOfPlace, partitionName } from "../../wire/partitionName.ts"
import { coordinatorOf } from "../takeOver.ts"
import type { TopicPartition } from "../coordinator.ts"

export interface Asked extends TopicPartition {
  /** Null: whoever has one open there. */
  readonly producerId: number | null
}

/** A transaction that a partition's leader has open. */
export interface OpenThere extends TopicPartition {
  readonly producerId: number
  readonly leader: number
  /** Under which its records are. */
  readonly epoch: number
  readonly coordinatorEpoch: number
  /** Its first offset. */
  readonly start: number
}

export interface Looked {
  readonly open: ReadonlyArray<OpenThere>
  /** Their leaders did not answer, or there is none now: to be asked again. */
  readonly later: ReadonlyArray<Asked>
  /** Why, where a broker has not answered at all. */
  readonly silence?: string | undefined
}

/** Of a question; whoever does not answer in it is asked again later. */
const TIMEOUT_MS = 3_000

const byTopic = (partitions: ReadonlyArray<TopicPartition>) =>
  [...Map.groupBy(partitions, ({ topic }) => topic)].map(([name, list]) => ({
    name,
    partitionIndexes: list.map(({ partition }) => partition)
  }))

/** In words, where it is no broker's answer. */
const silenceOf = (error: WireError): string | undefined => error._tag === "ConnectionError" ? error.message : undefined

/** Of one leader. A partition that it may not or does not tell of (no right, an older broker) is taken for clean. */
const askLeader = (
  cluster: Cluster,
  purpose: string,
  leader: number,
  asked: ReadonlyArray<Asked>,
  timeoutMs: number
): Effect.Effect<Looked> =>
  Effect.gen(function*() {
    const answer = yield* Effect.result(
      cluster.request({ kind: "broker", id: leader }, describeProducers, { topics: byTopic(asked) }, {
        purpose,
        timeoutMs
      })
    )
    if (Result.isFailure(answer)) {
      const silence = silenceOf(answer.failure)
      return { open: [], later: silence === undefined ? [] : asked, silence }
    }
    const open: Array<OpenThere> = []
    const later: Array<Asked> = []
    const byName = Map.groupBy(asked, nameOfPlace)
    for (const { name, partitions } of answer.success.topics) {
      for (const { activeProducers, errorCode, partitionIndex } of partitions) {
        const one = byName.get(partitionName(name, partitionIndex))?.[0]
        if (one === undefined) continue
        if (errorCode !== 0) {
          const error = new BrokerError({ api: describeProducers.name, code: errorCode, subject: name, detail: null })
          if (error.class !== "retriable" && error.class !== "refresh") continue
          yield* cluster.invalidate(name)
          later.push(one)
          continue
        }
        for (const { coordinatorEpoch, currentTxnStartOffset: start, producerEpoch, producerId } of activeProducers) {
          if (start < 0 || (one.producerId !== null && one.producerId !== producerId)) continue
          open.push({
            topic: one.topic,
            partition: one.partition,
            producerId,
            leader,
            epoch: producerEpoch,
            coordinatorEpoch: Math.max(0, coordinatorEpoch),
            start
          })
        }
      }
    }
    return { open, later }
  })

/** Which of these have a transaction of that producer open. One try, of `timeoutMs` at most. */
export const openTransactions = (
  cluster: Cluster,
  purpose: string,
  asked: ReadonlyArray<Asked>,
  timeoutMs = TIMEOUT_MS
): Effect.Effect<Looked> =>
  asked.length === 0 ?
    Effect.succeed({ open: [], later: [] }) :
    Effect.timeoutOrElse(look(cluster, purpose, asked, timeoutMs), {
      duration: timeoutMs,
      orElse: () => Effect.succeed({ open: [], later: asked, silence: `no answer within ${timeoutMs} ms` })
    })

const look = Effect.fnUntraced(
  function*(
    cluster: Cluster,
    purpose: string,
    asked: ReadonlyArray<Asked>,
    timeoutMs: number
  ): Effect.fn.Return<Looked> {
    const topics = yield* Effect.result(cluster.leaders([...new Set(asked.map(({ topic }) => topic))]))
    if (Result.isFailure(topics)) return { open: [], later: asked, silence: silenceOf(topics.failure) }
    const leaderOf = (at: Asked) =>
      topics.success.get(at.topic)?.partitions.find((p) => p.partition === at.partition)?.leader ?? -1
    const byLeader = Map.groupBy(asked, (at) => Math.max(-1, leaderOf(at)))
    const later = byLeader.get(-1) ?? []
    byLeader.delete(-1)
    const looked = yield* Effect.forEach(
      byLeader,
      ([leader, list]) => askLeader(cluster, purpose, leader, list, timeoutMs),
      {
        concurrency: "unbounded"
      }
    )
    return {
      open: looked.flatMap(({ open }) => open),
      later: [...later, ...looked.flatMap((one) => one.later)],
      silence: looked.find((one) => one.silence !== undefined)?.silence
    }
  }
)

export const hangingWords = (cluster: Cluster, at: OpenThere, transactionalId: string): string =>
  `${
    nameOfPlace(at)
  } on "${cluster.name}" has a hanging transaction of ${transactionalId} from offset ${at.start} on: the broker never wrote its end there (KAFKA-20734)`

/** `version`: of the transaction; under 2 its marker carries the next epoch. */
const markerEpoch = ({ epoch }: OpenThere, version: 1 | 2): number => version === 2 ? epoch + 1 : epoch

/**
 * What somebody can do who may. Given --start-offset the tool would write the epoch of the records: the broker takes that,
 * but under version 2 it decides no entry of the ledger (R1), and the next transaction of the producer would.
 */
const abortCommand = (at: OpenThere, version: 1 | 2): string =>
  `exactly so, not by --start-offset: kafka-transactions.sh --bootstrap-server HOST:PORT abort --topic ${at.topic} --partition ${at.partition} --producer-id ${at.producerId} --producer-epoch ${
    markerEpoch(at, version)
  } --coordinator-epoch ${at.coordinatorEpoch}`

/** Behind `hangingWords`, where nobody knows what became of it. */
export const untold = (at: OpenThere, version: 1 | 2): string =>
  `and whether it was committed cannot be told any more. It can be aborted, and readers never get its records then; ${
    abortCommand(at, version)
  }`

/** The same where that is known, and the marker is refused. */
export const unwritten = (at: OpenThere, version: 1 | 2, fate: Decision["fate"], reason: string): string =>
  `it was ${fate}, and that cannot be written: ${reason}${
    fate === "aborted" ? `. It can be aborted by hand; ${abortCommand(at, version)}` : ""
  }`

/** Writes the marker that a partition lacks. */
export const writeMarker = (
  cluster: Cluster,
  purpose: string,
  at: OpenThere,
  committed: boolean,
  version: 1 | 2
): Effect.Effect<void, WireError> =>
  Effect.gen(function*() {
    const answer = yield* cluster.request({ kind: "broker", id: at.leader }, writeTxnMarkers, {
      markers: [{
        producerId: at.producerId,
        producerEpoch: markerEpoch(at, version),
        transactionResult: committed,
        topics: [{ name: at.topic, partitionIndexes: [at.partition] }],
        coordinatorEpoch: at.coordinatorEpoch,
        transactionVersion: version
      }]
    }, { purpose, timeoutMs: 2 * TIMEOUT_MS })
    const code = answer.markers.flatMap(({ topics }) => topics.flatMap(({ partitions }) => partitions))[0]?.errorCode ??
      0
    // INVALID_PRODUCER_EPOCH: the marker has come in the meantime.
    if (code === 0 || code === 47) return
    const subject = `${at.topic}-${at.partition}`
    return yield* new BrokerError({ api: writeTxnMarkers.name, code, subject, detail: null })
  })

/** What a coordinator has decided last under a transactional id. */
export interface Decision {
  readonly producerId: number
  /** Of the producer now: under version 2 the one after the transaction's. */
  readonly epoch: number
  readonly fate: "committed" | "aborted"
}

/** A transactional id as its coordinator has it; null: it does not say. */
export const standingOf = (cluster: Cluster, purpose: string, transactionalId: string) =>
  Effect.gen(function*() {
    const to = coordinatorOf(transactionalId)
    const ask = cluster.request(to, describeTransactions, { transactionalIds: [transactionalId] }, {
      purpose,
      timeoutMs: TIMEOUT_MS
    }).pipe(Effect.flatMap(({ transactionStates: [state] }) => {
      const code = state?.errorCode ?? 0
      return code === 0
        ? Effect.succeed(state ?? null)
        : Effect.fail(
          new BrokerError({ api: describeTransactions.name, code, subject: transactionalId, detail: null })
        )
    }))
    return yield* Effect.catch(cluster.retrying(ask, { destination: to }), () => Effect.succeed(null))
  })

/** Null: nothing, or it does not say. To be asked before InitProducerId, which forgets it. */
export const decisionOf = (
  cluster: Cluster,
  purpose: string,
  transactionalId: string
): Effect.Effect<Decision | null> =>
  Effect.map(standingOf(cluster, purpose, transactionalId), (state) => {
    if (state === null) return null
    const { producerEpoch: epoch, producerId, transactionState } = state
    if (transactionState.endsWith("Commit")) return { producerId, epoch, fate: "committed" }
    return transactionState.endsWith("Abort") ? { producerId, epoch, fate: "aborted" } : null
  })
