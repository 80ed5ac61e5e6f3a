/**
 * Runs one `produce` call: sends the requests that produceState.ts builds and passes the responses back to it. A single fiber
 * owns the state; requests, metadata refreshes and timers report to that fiber through a queue.
 *
 * However the call ends (success, failure, interruption), its fibers stop and the partitions are ready for the next call.
 */
import { Cause, Clock, Effect, Exit, Queue, Random, Result } from "effect"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { BrokerError, isClosedInFlight, type WireError } from "../../kafka/wire/errors.ts"
import { explainDenial } from "../../kafka/wire/denied.ts"
import { initProducerId } from "../../kafka/wire/messages/initProducerId.ts"
import { produce } from "../../kafka/wire/messages/produce.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { kafkaError } from "../../kafka/wire/protocol/kafkaErrors.ts"
import type { ResponseOf } from "../../kafka/wire/protocol/schema.ts"
import type { BeforeWrite } from "./partitionGate.ts"
import { isProducerError, type ProducerError, ProducerRefused, TransactionMustAbort } from "./produceErrors.ts"
import {
  ENVELOPE_BYTES,
  EMPTY_RESPONSE,
  makeRequest,
  type OutgoingRequest,
  findOversized,
  produceBody,
  requestBytes,
  soleRequestBytes,
  type Withheld,
  withRejections
} from "./produceRequest.ts"
import { type Outgoing, type ProduceContext, type ProduceOutcome, ProduceState } from "./produceState.ts"
import type { ProducerIdentity } from "./sequences.ts"
import { requestConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import type { ConfirmedLimit } from "../../kafka/wire/client/requestSize.ts"
import { formatBytes } from "../../util/byteSize.ts"

// Determines whether a request's size is the reason why a broker closes the connection. A network fault looks the same, and must
// never make the producer reject a record.

const CONFIG = "socket.request.max.bytes"
const TRIALS = 3
const MAX_STRING_BYTES = 32_767

/** A broker ignores unknown config names, so they pad the request. It responds even if an ACL denies the request. */
const requestPadded = (cluster: Cluster, id: number, paddingBytes: number) => {
  const keys = [CONFIG]
  for (let left = paddingBytes; left > 0; left -= MAX_STRING_BYTES) {
    keys.push("x".repeat(Math.min(left, MAX_STRING_BYTES)))
  }
  const resource = { kind: "broker", name: String(id), keys } as const
  return requestConfigs(cluster, { kind: "broker", id }, resource, { purpose: "size-trial" })
}

/** Returns null if the broker reads a request of this size, and fails if that could not be determined. */
const findLimit = Effect.fnUntraced(function*(
  cluster: Cluster,
  broker: number,
  bytes: number
): Effect.fn.Return<ConfirmedLimit | null, WireError> {
  const configs = yield* requestPadded(cluster, broker, 0)
  const maxBytes = Number((Result.isSuccess(configs) ? valuesOf(configs.success).get(CONFIG) : null) ?? Infinity)
  if (bytes > maxBytes) return { maxBytes, evidence: `broker ${broker} has ${CONFIG}=${maxBytes}` }
  // An ACL may hide the config, and a proxy may have a lower limit.
  for (let trial = 0; trial < TRIALS; trial++) {
    const large = yield* Effect.result(requestPadded(cluster, broker, bytes))
    if (Result.isSuccess(large)) return null
    if (!isClosedInFlight(large.failure)) return yield* large.failure
    yield* requestPadded(cluster, broker, 0)
  }
  const evidence = `broker ${broker} responds to small requests but closes the connection on each one of ` +
    `${formatBytes(bytes)}, which exceeds a proxy's limit or ${CONFIG}`
  return { maxBytes: bytes - 1, evidence }
})

/** Stores the result in `cluster.requestSize`. Without a result, the producer keeps retrying. */
export const confirmRequestLimit = (cluster: Cluster, broker: number, bytes: number): Effect.Effect<void> =>
  Effect.suspend(() => {
    const { requestSize } = cluster
    // Concurrent trials would close each other's connection.
    if (requestSize.brokersOnTrial.has(broker)) return Effect.void
    requestSize.brokersOnTrial.add(broker)
    return Effect.zipWith(findLimit(cluster, broker, bytes), nowMs, (limit, now) => {
      if (limit !== null) requestSize.confirm(broker, limit, now)
    }).pipe(Effect.ignore, Effect.ensuring(Effect.sync(() => requestSize.brokersOnTrial.delete(broker))))
  })

type Event =
  | {
    readonly kind: "response"
    readonly request: OutgoingRequest
    readonly exit: Exit.Exit<ResponseOf<typeof produce>, WireError | ProducerError>
  }
  | { readonly kind: "metadata"; readonly exit: Exit.Exit<ReadonlyArray<MetadataResult>> }
  | { readonly kind: "identity"; readonly exit: Exit.Exit<ProducerIdentity, WireError> }
  | { readonly kind: "tick"; readonly at: number }
  | { readonly kind: "deadline" }

/** The producer state that one `produce` call uses. */
export interface SenderContext extends Omit<ProduceContext, "onLeader"> {
  readonly cluster: Cluster
  readonly purpose: string
  /** The sender stores the result of InitProducerId here. */
  readonly identity: { current: ProducerIdentity | null }
  /** The allowed Produce versions: at most 11 under transaction version 1, at least 12 under version 2. */
  readonly versions: { readonly min?: number; readonly max?: number }
  readonly beforeWrite?: BeforeWrite | undefined
  readonly mayWriteTo?: ((topic: TopicMetadata) => boolean) | undefined
}

/** True if every pending batch is in flight, so the call only has to wait for responses. */
const isAllInFlight = (run: ProduceState, now: number): boolean => {
  if (run.needsIdentity || run.failed !== null) return false
  for (const { notBefore, sequences: { slots } } of run.active) {
    if (slots.length > 0 && (notBefore > now || slots.some(({ state }) => state !== "inFlight"))) return false
  }
  return true
}

type LeaderHints = Array<Parameters<Cluster["learnLeader"]>>

const applyLeaderHints = ({ cluster }: SenderContext, leaders: LeaderHints): Effect.Effect<void> =>
  leaders.length === 0
    ? Effect.void
    : Effect.forEach(leaders.splice(0), (leader) => cluster.learnLeader(...leader), { discard: true })

/**
 * The fast path: a call that fits into one request needs no queue and no other fiber. Sends that request and returns an empty
 * list; otherwise returns the requests unsent. The event loop handles whatever is still pending afterwards.
 */
const tryFastPath = Effect.fnUntraced(function*(
  engine: SenderContext,
  run: ProduceState,
  leaders: LeaderHints
): Effect.fn.Return<ReadonlyArray<OutgoingRequest>> {
  const now = yield* nowMs
  const requests = buildRequests(engine, run, now)
  const [request] = requests
  if (request === undefined || requests.length > 1 || !isAllInFlight(run, now)) return requests
  const event = yield* send(engine, request, now)
  run.jitter = 0.8 + 0.4 * (yield* Random.next)
  yield* handle(engine, run, newPendingWork(), event, yield* nowMs)
  yield* applyLeaderHints(engine, leaders)
  return []
})

const runToCompletion = Effect.fnUntraced(function*(engine: SenderContext, run: ProduceState, leaders: LeaderHints) {
  const startedMs = yield* nowMs
  const requests = run.done ? [] : yield* tryFastPath(engine, run, leaders)
  if (run.failed !== null) return yield* run.failed
  if (!run.done) yield* Effect.scoped(runEventLoop(engine, run, leaders, requests, startedMs))
  return run.outcomes
})

/**
 * Before version 13, Produce names a topic, so a recreated one accepts the batch although the cached id is out of date. Its first
 * batch gets offset 0, which is rare enough to check the id again while the transaction can still abort.
 */
const confirmTopics = (
  { cluster, mayWriteTo, routes, transactionalId }: SenderContext,
  batches: ReadonlyArray<Outgoing>,
  outcomes: ReadonlyArray<ProduceOutcome>
): Effect.Effect<void, TransactionMustAbort> => {
  if (mayWriteTo === undefined || transactionalId === null) return Effect.void
  const isFirst = (outcome: ProduceOutcome | undefined): boolean => outcome?.ok === true && outcome.baseOffset === 0
  const names = [...new Set(batches.filter((_, n) => isFirst(outcomes[n])).map(({ topic }) => topic))]
  if (names.length === 0) return Effect.void
  return Effect.flatMap(Effect.result(cluster.topics(names)), (found) => {
    const doubted = Result.isFailure(found)
      ? names
      : [...found.success.values()].filter((topic) => !mayWriteTo(topic)).map(({ name }) => name)
    for (const name of doubted) routes.markStale(name)
    const what = `topic ${doubted.join(", ")} may have been recreated`
    return doubted.length === 0 ? Effect.void : Effect.fail(new TransactionMustAbort({ what }))
  })
}

export const sendBatches = (
  engine: SenderContext,
  batches: ReadonlyArray<Outgoing>
): Effect.Effect<ReadonlyArray<ProduceOutcome>, ProducerError> =>
  Effect.suspend(() => {
    const leaders: LeaderHints = []
    const run = new ProduceState({ ...engine, onLeader: (...leader) => leaders.push(leader) }, batches)
    return runToCompletion(engine, run, leaders).pipe(
      Effect.ensuring(Effect.sync(() => run.abandon(null))),
      Effect.tap((outcomes) => confirmTopics(engine, batches, outcomes))
    )
  })

const runEventLoop = Effect.fnUntraced(function*(
  engine: SenderContext,
  run: ProduceState,
  leaders: LeaderHints,
  requests: ReadonlyArray<OutgoingRequest>,
  startedMs: number
) {
  const scope = yield* Effect.scope
  const events = yield* Queue.unbounded<Event>()
  const fork = <E extends Event>(effect: Effect.Effect<E>) =>
    Effect.forkIn(Effect.flatMap(effect, (event) => Queue.offer(events, event)), scope, { startImmediately: true })
  const after = (ms: number, event: Event) => fork(Effect.as(Effect.sleep(Math.max(0, ms)), event))

  const { deliveryTimeoutMs } = engine.settings
  if (Number.isFinite(deliveryTimeoutMs)) {
    yield* after(startedMs + deliveryTimeoutMs - (yield* nowMs), { kind: "deadline" })
  }
  const pending = newPendingWork()
  for (const request of requests) yield* fork(send(engine, request, startedMs))
  while (!run.done) {
    yield* startDueWork(engine, run, pending, fork, after)
    if (run.failed !== null) return yield* run.failed
    if (run.done) break
    const event = yield* Queue.take(events)
    run.jitter = 0.8 + 0.4 * (yield* Random.next)
    yield* handle(engine, run, pending, event, yield* nowMs)
    yield* applyLeaderHints(engine, leaders)
  }
})

interface PendingWork {
  metadata: boolean
  identity: boolean
  /** The monotonic times for which a timer is running. */
  readonly ticks: Set<number>
}
const newPendingWork = (): PendingWork => ({ metadata: false, identity: false, ticks: new Set() })
type Fork = <E extends Event>(effect: Effect.Effect<E>) => Effect.Effect<unknown>

/** Builds all requests that can be sent now. */
const buildRequests = ({ cluster }: SenderContext, run: ProduceState, now: number): ReadonlyArray<OutgoingRequest> => {
  const requests: Array<OutgoingRequest> = []
  run.needsIdentity = false
  const next = () => run.nextRequest(now, cluster.requestSize.limit(now)?.maxBytes)
  for (let request = next(); request !== null; request = next()) requests.push(request)
  return requests
}

/** Starts every request and timer that is due. */
const startDueWork = Effect.fnUntraced(function*(
  engine: SenderContext,
  run: ProduceState,
  pending: PendingWork,
  fork: Fork,
  after: (ms: number, event: Event) => Effect.Effect<unknown>
) {
  const now = yield* nowMs
  for (const request of buildRequests(engine, run, now)) yield* fork(send(engine, request, now))
  const stale = run.staleTopics(now)
  if (stale.length > 0 && !pending.metadata) {
    pending.metadata = true
    yield* fork(
      Effect.map(Effect.exit(fetchMetadata(engine, stale)), (exit) => ({ kind: "metadata" as const, exit }))
    )
  }
  if (run.needsIdentity && !pending.identity) {
    pending.identity = true
    yield* fork(Effect.map(Effect.exit(requestProducerId(engine)), (exit) => ({ kind: "identity" as const, exit })))
  }
  for (const p of run.active) {
    if (p.notBefore <= now || pending.ticks.has(p.notBefore)) continue
    pending.ticks.add(p.notBefore)
    yield* after(p.notBefore - now, { kind: "tick", at: p.notBefore })
  }
})

/** The topics of one Metadata request, and its result. */
interface MetadataResult {
  readonly topics: ReadonlyArray<string>
  readonly result: Result.Result<ReadonlyMap<string, TopicMetadata>, WireError>
}

/**
 * Fetches metadata in one request. If the broker rejects it, retries per topic, so that one bad topic does not block the rest.
 * New topics come from the cluster's cache: a backlog of many topics would otherwise cost a round trip in each transaction.
 */
const fetchMetadata = (
  { cluster, routes }: SenderContext,
  topics: ReadonlyArray<string>
): Effect.Effect<ReadonlyArray<MetadataResult>> =>
  Effect.gen(function*() {
    const areNew = topics.every((topic) => routes.isNew(topic))
    const result = yield* Effect.result(areNew ? cluster.leaders(topics) : cluster.topics(topics))
    if (Result.isSuccess(result) || result.failure._tag !== "BrokerError" || topics.length === 1) {
      return [{ topics, result }]
    }
    return yield* Effect.forEach(
      topics,
      (topic) => Effect.map(Effect.result(cluster.topics([topic])), (one) => ({ topics: [topic], result: one }))
    )
  })

/** Makes requests smaller if they keep failing. Once a request is down to one record, checks whether its size is the cause. */
const learnFromFailure = Effect.fnUntraced(function*(
  { cluster, transactionalId }: SenderContext,
  { broker, parts: [part, ...others] }: OutgoingRequest,
  error: WireError,
  sentAtMs: number
) {
  const now = yield* nowMs
  cluster.requestSize.failed(error, sentAtMs, now)
  if (cluster.requestSize.limit(now) === null || others.length > 0 || part?.slot.item.view.recordCount !== 1) return
  if (error._tag !== "ConnectionError" || error.kind !== "closed") return
  const bytes = soleRequestBytes(part.slot.item, transactionalId)
  const wasLargestInFlight = bytes + ENVELOPE_BYTES >= (error.requestBytes ?? Infinity)
  if (wasLargestInFlight) yield* confirmRequestLimit(cluster, broker, bytes)
})

const sendRequest = (engine: SenderContext, request: OutgoingRequest, sentAtMs: number) => {
  const { cluster, purpose, settings: { requestTimeoutMs }, transactionalId, versions } = engine
  const highest = Math.min(versions.max ?? Infinity, request.allHaveIds ? Infinity : 12)
  const sent = cluster.request(
    { kind: "broker", id: request.broker },
    produce,
    produceBody(request, transactionalId, requestTimeoutMs),
    {
      purpose,
      timeoutMs: requestTimeoutMs,
      waitsForQuota: true,
      ...(versions.min === undefined ? {} : { minVersion: versions.min }),
      ...(Number.isFinite(highest) ? { maxVersion: highest } : {})
    }
  )
  const bytes = requestBytes(request)
  return sent.pipe(
    Effect.tap(({ throttleTimeMs }) =>
      Effect.map(Clock.currentTimeMillis, (now) => {
        cluster.requestSize.accepted(bytes + ENVELOPE_BYTES)
        cluster.quotas.produced(request.broker, bytes, throttleTimeMs, now)
      })
    ),
    Effect.tapError((error) => learnFromFailure(engine, request, error, sentAtMs))
  )
}

const NONE_WITHHELD: ReadonlyMap<string, Withheld> = new Map()

const sendAdmitted = (
  engine: SenderContext,
  request: OutgoingRequest,
  gated: ReadonlyMap<string, Withheld>,
  now: number
) => {
  const { cluster: { requestSize }, transactionalId } = engine
  const limit = requestSize.limit(now)
  const confirmed = requestSize.findConfirmed(request.broker, now)
  const withheld = limit === null
    ? gated
    : new Map([...findOversized(request, transactionalId, limit, confirmed), ...gated])
  if (withheld.size === 0) return sendRequest(engine, request, now)
  const rest = request.parts.filter(({ slot }) => !withheld.has(partitionNameOf(slot.item)))
  const sent = rest.length === 0
    ? Effect.succeed(EMPTY_RESPONSE)
    : sendRequest(engine, makeRequest(request.broker, rest), now)
  return Effect.map(sent, (response) => withRejections(response, request, withheld))
}

const send = (engine: SenderContext, request: OutgoingRequest, now: number) => {
  const { beforeWrite } = engine
  const sent: Effect.Effect<ResponseOf<typeof produce>, WireError | ProducerError> = beforeWrite === undefined ?
    sendAdmitted(engine, request, NONE_WITHHELD, now) :
    Effect.flatMap(
      beforeWrite(request.parts.map(({ slot }) => slot.item), request.broker),
      (withheld) => sendAdmitted(engine, request, withheld, now)
    )
  return Effect.map(Effect.exit(sent), (exit) => ({ kind: "response" as const, request, exit }))
}

/** Requests a new producer id from any broker. The broker ignores the timeout if there is no transactional id. */
const requestProducerId = (engine: SenderContext): Effect.Effect<ProducerIdentity, WireError> =>
  engine.cluster.request(
    { kind: "any" },
    initProducerId,
    { transactionalId: null, transactionTimeoutMs: 0x7fff_ffff },
    {
      purpose: engine.purpose,
      timeoutMs: engine.settings.requestTimeoutMs,
      waitsForQuota: true
    }
  ).pipe(
    Effect.flatMap((response) =>
      response.errorCode === 0
        ? Effect.succeed({ producerId: response.producerId, epoch: response.producerEpoch })
        : Effect.fail(
          explainDenial(
            engine.cluster,
            new BrokerError({
              api: "InitProducerId",
              code: response.errorCode,
              subject: "",
              detail: kafkaError(response.errorCode).class === "authorization"
                ? "grant the principal IDEMPOTENT_WRITE on the cluster (with MSK IAM, WriteDataIdempotently)"
                : null
            })
          )
        )
    )
  )

/** Returns a request's typed error. A defect or an interruption ends the call. */
const failureOf = <E>(cause: Cause.Cause<E>): Effect.Effect<E> => {
  const reason = cause.reasons.find(Cause.isFailReason)
  return reason === undefined ? Effect.failCause(cause as Cause.Cause<never>) : Effect.succeed(reason.error)
}

const applyMetadata = (
  { mayWriteTo, routes }: SenderContext,
  run: ProduceState,
  topics: ReadonlyArray<string>,
  found: ReadonlyMap<string, TopicMetadata>
): void => {
  routes.apply(topics, found)
  for (const name of topics) {
    const topic = found.get(name)
    if (topic !== undefined && mayWriteTo?.(topic) === false) run.topicRefused(name)
  }
}

const handle = Effect.fnUntraced(
  function*(
    engine: SenderContext,
    run: ProduceState,
    pending: PendingWork,
    event: Event,
    now: number
  ): Effect.fn.Return<void> {
    switch (event.kind) {
      case "tick":
        // The timer is removed by its scheduled time, not the current time: one that fires slightly early must be set again.
        pending.ticks.delete(event.at)
        return
      case "deadline":
        return run.abandon(engine.settings.deliveryTimeoutMs)
      case "response": {
        if (Exit.isSuccess(event.exit)) return run.responseReceived(event.request, event.exit.value, now)
        const error = yield* failureOf(event.exit.cause)
        if (!isProducerError(error)) return run.requestFailed(event.request, error, now)
        run.failed ??= error
        return
      }
      case "metadata":
        pending.metadata = false
        for (
          const { topics, result } of Exit.isSuccess(event.exit)
            ? event.exit.value
            : yield* Effect.failCause(event.exit.cause)
        ) {
          if (Result.isSuccess(result)) applyMetadata(engine, run, topics, result.success)
          else run.metadataFailed(topics, result.failure, now)
        }
        return
      case "identity": {
        pending.identity = false
        if (Exit.isSuccess(event.exit)) {
          engine.identity.current = event.exit.value
          return
        }
        const error = yield* failureOf(event.exit.cause)
        if (error._tag === "UnsupportedError" || (error._tag === "BrokerError" && error.class === "authorization")) {
          run.failed = new ProducerRefused({ what: `the target did not assign a producer id: ${error.message}` })
        } else run.identityFailed(error.message, now)
      }
    }
  }
)
