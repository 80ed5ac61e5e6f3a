/**
 * Retries InitProducerId for a transactional id until it succeeds. That fences the id's previous producer and all of its late
 * requests, and aborts its open transaction.
 *
 * The coordinator returns CONCURRENT_TRANSACTIONS until that transaction has ended and its markers are written. So after success,
 * an unknown outcome can be read from the target's log.
 */
import { Duration, Effect, Random, Schedule } from "effect"
import type { Cluster, Destination } from "../../kafka/wire/cluster.ts"
import { CONCURRENT_TRANSACTIONS } from "../../kafka/wire/protocol/errorCodes.ts"
import { BrokerError, type WireError } from "../../kafka/wire/errors.ts"
import { explainDenial } from "../../kafka/wire/denied.ts"
import { initProducerId } from "../../kafka/wire/messages/initProducerId.ts"
import { backoffCeilingMs, isRetriable } from "../../kafka/wire/retry.ts"
import { ProducerRefused } from "./produceErrors.ts"
import type { ProducerIdentity } from "./sequences.ts"

export interface InitProducerIdOptions {
  readonly cluster: Cluster
  readonly transactionalId: string
  /** transaction.timeout.ms for the producer's transactions. */
  readonly transactionTimeoutMs: number
  readonly purpose: string
  readonly requestTimeoutMs: number
  readonly retryBackoffMs: number
  readonly retryBackoffMaxMs: number
  /** Called with the reason before each retry. */
  readonly onWait?: (reason: string) => Effect.Effect<void>
}

/** A "fenced" error is retriable here: it can only come from a race with the abort that this call started. */
const shouldRetry = (error: WireError): boolean =>
  error._tag === "ConnectionError" || isRetriable(error) ||
  (error._tag === "BrokerError" && error.class === "fenced")

const isConcurrent = (error: WireError): boolean =>
  error._tag === "BrokerError" && error.code === CONCURRENT_TRANSACTIONS

type BackoffSettings = Pick<InitProducerIdOptions, "retryBackoffMs" | "retryBackoffMaxMs">

/** Sleeps for retryBackoffMs, doubled with each attempt up to retryBackoffMaxMs, with 20% jitter. */
export const backOff = (attempt: number, { retryBackoffMaxMs, retryBackoffMs }: BackoffSettings): Effect.Effect<void> =>
  Effect.flatMap(
    Random.next,
    (random) => Effect.sleep(backoffCeilingMs(attempt, retryBackoffMs, retryBackoffMaxMs) * (0.8 + 0.4 * random))
  )

/** An abort takes only milliseconds, so the backoff stays short while the coordinator completes one. */
const retrySchedule = ({ retryBackoffMaxMs, retryBackoffMs }: BackoffSettings) =>
  Schedule.forever.pipe(
    Schedule.setInputType<WireError>(),
    Schedule.modifyDelay(({ input, output: retries }) => {
      const exponent = isConcurrent(input) ? Math.min(retries, 1) : retries
      return Effect.succeed(Duration.millis(backoffCeilingMs(exponent, retryBackoffMs, retryBackoffMaxMs)))
    }),
    Schedule.jittered
  )

export const coordinatorOf = (transactionalId: string): Destination => ({ kind: "transaction", key: transactionalId })

/** Retries without limit and can be interrupted. Fails only with a fatal error. */
export const acquireProducerId = (options: InitProducerIdOptions): Effect.Effect<ProducerIdentity, ProducerRefused> => {
  const { cluster, onWait = () => Effect.void, purpose, requestTimeoutMs, transactionalId, transactionTimeoutMs } =
    options
  const coordinator = coordinatorOf(transactionalId)
  const attempt = Effect.gen(function*() {
    const { errorCode: code, producerEpoch, producerId } = yield* cluster.request(
      coordinator,
      initProducerId,
      { transactionalId, transactionTimeoutMs },
      { purpose, timeoutMs: requestTimeoutMs, waitsForQuota: true }
    )
    if (code === 0) return { producerId, epoch: producerEpoch }
    const subject = `transactional id ${transactionalId}`
    return yield* explainDenial(cluster, new BrokerError({ api: initProducerId.name, code, subject, detail: null }))
  })
  const beforeRetry = (error: WireError) =>
    Effect.andThen(
      onWait(error.message),
      isConcurrent(error) ? Effect.void : cluster.invalidateCoordinator(coordinator)
    )
  return attempt.pipe(
    Effect.tapError((error) => shouldRetry(error) ? beforeRetry(error) : Effect.void),
    Effect.retry({ while: shouldRetry, schedule: retrySchedule(options) }),
    Effect.mapError(({ message }) => new ProducerRefused({ what: message }))
  )
}
