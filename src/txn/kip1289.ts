/**
 * The KIP-1289 binding: share group acknowledgements are part of the transaction that holds the output. Source and target must be
 * one cluster, because a transaction cannot span two. No released broker implements it (see src/kafka/wire/protocol/kip1289.ts).
 *
 * A transaction produces its output, sends TxnShareAcknowledge to each share partition's leader ("staging"), then EndTxn. The
 * broker owns staged records: a commit acknowledges them and an abort releases them. Nothing is acknowledged outside a
 * transaction. The lane keeps the locks of records that the broker did not stage (`left`): releasing them would use up a
 * delivery attempt. Records that the group archives at the delivery limit are mirrored by kip1289Repair.ts.
 *
 * A leader's success does not prove that it has staged the records, so `confirmOnce` checks that before the commit.
 */
import { Effect, type Scope } from "effect"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { BrokerError, type WireError } from "../kafka/wire/errors.ts"
import {
  ACKNOWLEDGE_TYPES,
  SHARE_FEATURE,
  SHARE_VERSION,
  TRANSACTION_FEATURE,
  TRANSACTION_VERSION,
  txnShareAcknowledge
} from "../kafka/wire/protocol/kip1289.ts"
import { backoffCeilingMs, nowMs } from "../kafka/wire/retry.ts"
import {
  type Binding,
  type BindingCandidate,
  type BoundLane,
  BindingStopped,
  type BoundTransaction,
  type SelfAcknowledgingTransaction,
  type Outcome,
  findFatalRejection,
  type ShareMember,
  type StagedRange,
  type Support,
  unsupported,
  unsupportedAfter
} from "./binding.ts"
import { isUnsent, probeBrokers } from "./kip1289Probe.ts"
import { toRepairBinding } from "./kip1289Repair.ts"
import { HeldBack } from "./producer/produceErrors.ts"
import type { ProducerOptions } from "./producer/producer.ts"
import { defaultProducerSettings } from "./producer/producerSettings.ts"
import type { Outgoing, ProduceOutcome } from "./producer/produceState.ts"
import type { ProducerIdentity } from "./producer/sequences.ts"
import { makeTransactionalProducer, type TransactionalProducer } from "./producer/transactionalProducer.ts"
import { partitionNameOf, type SourcePartition } from "../kafka/wire/partitionName.ts"
import {
  INVALID_PRODUCER_EPOCH,
  INVALID_PRODUCER_ID_MAPPING,
  INVALID_RECORD_STATE,
  INVALID_REQUEST,
  INVALID_TXN_STATE,
  PRODUCER_FENCED,
  TRANSACTION_ABORTABLE
} from "../kafka/wire/protocol/errorCodes.ts"

export interface Kip1289Options extends Pick<ProducerOptions, "settings" | "onStall" | "onRecover"> {
  readonly source: Cluster
  readonly target: Cluster
  readonly groupProtocol: "share" | "consumer"
  readonly transactionalId: (lane: string) => string
  /** The same in every process of the flow. */
  readonly repairTransactionalId: string
  /** offset.map.enabled. Only the map shows which archived records are mirrored. */
  readonly hasOffsetMap: boolean
  /** True if the flow needs partition order and the ledger can provide it. This binding cannot. */
  readonly prefersLedger?: Effect.Effect<boolean, WireError>
  /** Whether the source's login, which sends the acknowledgements, may WRITE the flow's transactional ids. */
  readonly maySourceWrite: Effect.Effect<boolean, WireError>
  /** See ProducerOptions. */
  readonly onWaiting?: (transactionalId: string, reason: string | null) => void
}

const stopped = (what: string): BindingStopped => new BindingStopped({ binding: "kip-1289", what })

const checkSupport = (
  {
    groupProtocol,
    hasOffsetMap,
    maySourceWrite,
    prefersLedger = Effect.succeed(false),
    source,
    target
  }: Kip1289Options
): Effect.Effect<Support, WireError> =>
  Effect.gen(function*() {
    const isPermanent = (reason: string) => unsupported(reason, { isPermanent: true })
    if (groupProtocol !== "share") {
      return isPermanent("it needs a share group, and this flow reads through a consumer group")
    }
    const [from, to] = [yield* source.retrying(source.clusterId), yield* target.retrying(target.clusterId)]
    if (from !== to) {
      return isPermanent(
        `source (${from}) and target (${to}) are two clusters, and a Kafka transaction cannot span clusters`
      )
    }
    const features = yield* target.retrying(target.features)
    for (
      const [feature, needed] of [[SHARE_FEATURE, SHARE_VERSION], [TRANSACTION_FEATURE, TRANSACTION_VERSION]] as const
    ) {
      const level = features.get(feature) ?? 0
      if (level < needed) {
        return isPermanent(`the cluster's ${feature} is ${level}; acknowledgements in transactions need ${needed}`)
      }
    }
    if (!hasOffsetMap) {
      return isPermanent(
        "without the offset map, it could lose the records that the share group archives. To use it, set offset.map.enabled: true"
      )
    }
    if (yield* prefersLedger) {
      return isPermanent(
        "it cannot keep partition order. To use it, set ordering: none or exactly.once.bindings: [kip-1289]"
      )
    }
    const probed = yield* probeBrokers(target)
    // The probe accepts a denial, because no ACL covers its ids.
    if (!probed.supported || (yield* maySourceWrite)) return probed
    return unsupported(
      `${source.principal} sends the acknowledgements to "${source.name}", and needs WRITE on the transactional ids with the prefix onceover. there`,
      { isDenied: true }
    )
  }).pipe(Effect.catch(unsupportedAfter))

interface SharePartitionRanges extends SourcePartition {
  readonly ranges: ReadonlyArray<StagedRange>
}

const keyOf = ({ partition, topicId }: Pick<SharePartitionRanges, "partition" | "topicId">): string =>
  `${topicId}/${partition}`

/** Groups ranges by share partition, in offset order. */
export const groupByPartition = (ranges: ReadonlyArray<StagedRange>): ReadonlyArray<SharePartitionRanges> => {
  const sharePartitions = new Map<string, SharePartitionRanges & { readonly ranges: Array<StagedRange> }>()
  for (const range of ranges) {
    const key = keyOf(range)
    const known = sharePartitions.get(key)
    if (known === undefined) {
      sharePartitions.set(key, {
        topic: range.topic,
        topicId: range.topicId,
        partition: range.partition,
        ranges: [range]
      })
    } else known.ranges.push(range)
  }
  return [...sharePartitions.values()].map((sharePartition) => ({
    ...sharePartition,
    ranges: sharePartition.ranges.toSorted((a, b) => a.first - b.first)
  }))
}

interface LeaderRequest {
  readonly broker: number
  readonly sharePartitions: ReadonlyArray<SharePartitionRanges>
}

interface StagingContext {
  readonly cluster: Cluster
  readonly purpose: string
  readonly transactionalId: string
  readonly identity: ProducerIdentity
  /** Read on each attempt: a fenced member rejoins with another epoch. */
  readonly member: () => ShareMember | null
  /** How long retriable errors are retried. */
  readonly retryTimeoutMs: number
  /** Keys of the share partitions whose last acknowledgement was rejected. `stageOnce` sends them first. */
  readonly rejected: Set<string>
  /** Ranges that the lane must not release or retry: the broker has or may have staged them, or this member lost their locks. */
  readonly handedOver: Set<StagedRange>
  /** The requests whose partitions a leader has reported as staged. */
  readonly unconfirmed: Set<LeaderRequest>
}

/** Returns each partition's error code, and the top-level one under "". */
const acknowledge = (
  { cluster, identity, purpose, transactionalId }: StagingContext,
  member: ShareMember,
  { broker, sharePartitions }: LeaderRequest
): Effect.Effect<ReadonlyMap<string, number>, WireError> => {
  const topics = Array.from(Map.groupBy(sharePartitions, ({ topicId }) => topicId), ([topicId, partitions]) => ({
    topicId,
    partitions: partitions.map(({ partition, ranges }) => ({
      partitionIndex: partition,
      acknowledgementBatches: ranges.map(({ first, last, type = "accept" }) => ({
        firstOffset: first,
        lastOffset: last,
        acknowledgeTypes: [ACKNOWLEDGE_TYPES[type]]
      }))
    }))
  }))
  const request = { transactionalId, producerId: identity.producerId, producerEpoch: identity.epoch, ...member, topics }
  return Effect.map(
    cluster.request({ kind: "broker", id: broker }, txnShareAcknowledge, request, { purpose }),
    ({ errorCode, responses }) =>
      new Map([
        ["", errorCode],
        ...responses.flatMap(({ partitions, topicId }) =>
          partitions.map((one) => [keyOf({ topicId, partition: one.partitionIndex }), one.errorCode] as const)
        )
      ])
  )
}

interface Rejection {
  readonly reason: string
  /** A retry in the same transaction may succeed. */
  readonly isRetriable: boolean
}

/** As a partition's error, these mean that this member has lost some of the record locks. */
const NOT_HELD: ReadonlySet<number> = new Set([INVALID_REQUEST, INVALID_RECORD_STATE])
const TRANSACTION_FAILED: ReadonlySet<number> = new Set([
  INVALID_PRODUCER_EPOCH,
  INVALID_TXN_STATE,
  INVALID_PRODUCER_ID_MAPPING,
  PRODUCER_FENCED,
  TRANSACTION_ABORTABLE
])

const describeError = (sharePartition: SharePartitionRanges, code: number | undefined): string => {
  const subject = partitionNameOf(sharePartition)
  return code === undefined
    ? `the TxnShareAcknowledge response does not include ${subject}`
    : new BrokerError({ api: txnShareAcknowledge.name, code, subject, detail: null }).message
}

const reject = (
  context: StagingContext,
  sharePartition: SharePartitionRanges,
  reason: string,
  isRetriable: boolean
): Rejection => {
  context.rejected.add(keyOf(sharePartition))
  return { reason, isRetriable }
}

/** Interprets the response for one share partition. Null: its ranges are staged. */
const checkPartition = (
  context: StagingContext,
  sharePartition: SharePartitionRanges,
  codes: ReadonlyMap<string, number>
): Rejection | null => {
  const topLevel = codes.get("") ?? 0
  const code = topLevel === 0 ? codes.get(keyOf(sharePartition)) : topLevel
  if (code === undefined || code === 0 || (topLevel === 0 && NOT_HELD.has(code))) {
    for (const range of sharePartition.ranges) context.handedOver.add(range)
  }
  if (code === 0) {
    context.rejected.delete(keyOf(sharePartition))
    return null
  }
  const isRetriable = code !== undefined && !TRANSACTION_FAILED.has(code) && !(topLevel === 0 && NOT_HELD.has(code))
  return reject(context, sharePartition, describeError(sharePartition, code), isRetriable)
}

/** One request per leader. Partitions that were rejected last time come first, in requests of their own. */
const planRequests = (context: StagingContext, sharePartitions: ReadonlyArray<SharePartitionRanges>) =>
  Effect.gen(function*() {
    const requests = new Map<
      string,
      { readonly broker: number; readonly sharePartitions: Array<SharePartitionRanges> }
    >()
    for (
      const sharePartition of sharePartitions.toSorted((x, y) =>
        Number(context.rejected.has(keyOf(y))) - Number(context.rejected.has(keyOf(x)))
      )
    ) {
      const { leader } = yield* context.cluster.leader(sharePartition.topic, sharePartition.partition)
      const key = `${leader} ${context.rejected.has(keyOf(sharePartition))}`
      const known = requests.get(key)
      if (known === undefined) requests.set(key, { broker: leader, sharePartitions: [sharePartition] })
      else known.sharePartitions.push(sharePartition)
    }
    return [...requests.values()]
  })

/** True if the broker certainly did not execute the request. */
const isUnexecuted = (error: WireError): boolean => error._tag === "BrokerError" || isUnsent(error)

/**
 * Sends the remaining acknowledgements until a leader rejects some. Returns null if all are staged. After a rejection, the
 * abort releases the ranges staged so far and uses up one of their delivery attempts, so partitions that were rejected last
 * time go first.
 */
const stageOnce = Effect.fnUntraced(function*(
  context: StagingContext,
  member: ShareMember,
  ranges: ReadonlyArray<StagedRange>
): Effect.fn.Return<Rejection | null, WireError> {
  const requests = yield* Effect.result(
    planRequests(context, groupByPartition(ranges.filter((range) => !context.handedOver.has(range))))
  )
  if (requests._tag === "Failure") return { reason: requests.failure.message, isRetriable: true }
  for (const { broker, sharePartitions } of requests.success) {
    const response = yield* Effect.result(acknowledge(context, member, { broker, sharePartitions }))
    if (response._tag === "Failure" && !isUnexecuted(response.failure)) {
      for (const sharePartition of sharePartitions) {
        for (const range of sharePartition.ranges) context.handedOver.add(range)
      }
      return yield* response.failure
    }
    const rejections = sharePartitions.flatMap((sharePartition) =>
      response._tag === "Failure"
        ? reject(context, sharePartition, response.failure.message, true)
        : checkPartition(context, sharePartition, response.success) ?? []
    )
    const staged = sharePartitions.filter((sharePartition) => !context.rejected.has(keyOf(sharePartition)))
    if (staged.length > 0) context.unconfirmed.add({ broker, sharePartitions: staged })
    if (rejections.length === 0) continue
    for (const sharePartition of sharePartitions) yield* context.cluster.invalidate(sharePartition.topic)
    return rejections.find(({ isRetriable }) => !isRetriable) ?? rejections[0] ?? null
  }
  return null
})

/** The partition's first offset, with another acknowledge type than it was staged with. */
const contradict = (sharePartition: SharePartitionRanges): SharePartitionRanges => ({
  ...sharePartition,
  ranges: sharePartition.ranges.slice(0, 1).map((range) => ({
    ...range,
    last: range.first,
    type: range.type === "gap" ? "reject" : "gap"
  }))
})

/**
 * A leader skips the offsets below the share partition's start offset, and reports success. So a member that has lost its locks
 * could commit records that another member has mirrored since. To rule that out, this contradicts each partition's first
 * acknowledgement, which changes nothing. The leader rejects that for a staged offset, and reports success again for a skipped one.
 * Only the same leader can confirm it, because a new one may begin with a lower start offset.
 */
const confirmOnce = Effect.fnUntraced(function*(
  context: StagingContext,
  member: ShareMember
): Effect.fn.Return<Rejection | null, WireError> {
  for (const request of context.unconfirmed) {
    const sharePartitions = request.sharePartitions.map(contradict)
    const response = yield* Effect.result(acknowledge(context, member, { ...request, sharePartitions }))
    if (response._tag === "Failure") {
      if (!isUnexecuted(response.failure)) return yield* response.failure
      return { reason: response.failure.message, isRetriable: false }
    }
    const topLevel = response.success.get("") ?? 0
    for (const sharePartition of sharePartitions) {
      if (topLevel !== 0) {
        return { reason: describeError(sharePartition, topLevel), isRetriable: !TRANSACTION_FAILED.has(topLevel) }
      }
      const code = response.success.get(keyOf(sharePartition))
      if (code === INVALID_RECORD_STATE) continue
      const reason = code === 0
        ? `the share group has already passed some of its records of ${partitionNameOf(sharePartition)}`
        : describeError(sharePartition, code)
      return { reason, isRetriable: false }
    }
    context.unconfirmed.delete(request)
  }
  return null
})

const NOT_A_MEMBER: Rejection = {
  reason: "this process is not currently a member of the share group",
  isRetriable: true
}

/** The first backoff is short: usually the previous transaction's markers are still being written. */
const STAGE_BACKOFF_MS = 5
const STAGE_BACKOFF_MAX_MS = 500

/** Stages the acknowledgements. Returns null, or why the transaction must be aborted. */
const stageAll = Effect.fnUntraced(function*(
  context: StagingContext,
  ranges: ReadonlyArray<StagedRange>
): Effect.fn.Return<string | null, WireError> {
  const until = (yield* nowMs) + context.retryTimeoutMs
  for (let attempt = 0;; attempt++) {
    const member = context.member()
    const rejected = member === null || member.memberEpoch <= 0
      ? NOT_A_MEMBER
      : (yield* stageOnce(context, member, ranges)) ?? (yield* confirmOnce(context, member))
    if (rejected === null) return null
    const waitMs = backoffCeilingMs(attempt, STAGE_BACKOFF_MS, STAGE_BACKOFF_MAX_MS)
    if (!rejected.isRetriable || (yield* nowMs) + waitMs > until) return rejected.reason
    yield* Effect.sleep(waitMs)
  }
})

const makeTransaction = (producer: TransactionalProducer, context: StagingContext): SelfAcknowledgingTransaction => {
  let abortReason: string | null = null
  const requested: Array<StagedRange> = []
  const heldBack = (batches: ReadonlyArray<Outgoing>): ReadonlyArray<ProduceOutcome> =>
    batches.map(({ partition, topic }) => ({
      ok: false,
      error: new HeldBack({ topic, partition, written: "unknown" })
    }))
  const abort = Effect.suspend(() =>
    Effect.map(
      producer.abort,
      (outcome) => outcome.kind === "aborted" ? { ...outcome, reason: abortReason ?? "abandoned by the lane" } : outcome
    )
  )
  const produce: BoundTransaction["produce"] = (batches) =>
    Effect.suspend(() => {
      if (abortReason !== null) return Effect.succeed(heldBack(batches))
      const markAbortOnly = (error: Error) =>
        Effect.sync(() => {
          abortReason = error.message
          return heldBack(batches)
        })
      return producer.produce(batches).pipe(
        Effect.catchTags({ TransactionMustAbort: markAbortOnly, ProducerFenced: markAbortOnly })
      )
    })
  return {
    produce,
    stage: (ranges, _outputs, offsetMapBatches = []) =>
      Effect.gen(function*() {
        for (const range of ranges) requested.push(range)
        const outcomes = offsetMapBatches.length === 0 ? [] : yield* produce(offsetMapBatches)
        const fatal = findFatalRejection("kip-1289", outcomes)
        if (fatal !== null) return yield* fatal
        const failed = outcomes.find((outcome) => !outcome.ok)
        if (failed?.ok === false) abortReason ??= `its offset-map record could not be written: ${failed.error.message}`
        if (abortReason !== null || ranges.length === 0) return
        // Set before staging, so that the transaction cannot commit if staging is interrupted.
        abortReason = "its acknowledgements were not all staged"
        const staged = producer.participate(stageAll(context, ranges))
        abortReason = yield* Effect.catch(staged, (error) => Effect.succeed(error.message))
      }),
    left: () => requested.filter((range) => !context.handedOver.has(range)),
    commit: Effect.suspend(() => abortReason === null ? producer.commit : abort),
    abort
  }
}

/** Backoff before the next transaction. It doubles with each consecutive abort. */
const ABORT_BACKOFF_MS = 100
const ABORT_BACKOFF_MAX_MS = 5_000

const makeBinding = Effect.fnUntraced(function*(
  options: Kip1289Options,
  lane: BoundLane,
  transactionalId: string,
  expectsFencing?: () => boolean
): Effect.fn.Return<Binding, BindingStopped, Scope.Scope> {
  const purpose = `kip1289-${lane.name}`
  const { onRecover, onStall, settings } = options
  const producer = yield* makeTransactionalProducer({
    cluster: options.target,
    purpose,
    transactionalId,
    afterInit: lane.afterInit,
    expectsFencing,
    mayWriteTo: lane.mayWriteTo,
    onWaiting: (reason) => options.onWaiting?.(transactionalId, reason),
    ...(settings === undefined ? {} : { settings }),
    ...(onStall === undefined ? {} : { onStall }),
    ...(onRecover === undefined ? {} : { onRecover })
  })
  yield* Effect.addFinalizer(() =>
    Effect.andThen(Effect.timeoutOption(producer.abort, 5_000), options.source.release(purpose))
  )
  const { transactionTimeoutMs } = { ...defaultProducerSettings, ...settings }
  const rejectedLast = new Set<string>()
  /**
   * Consecutive aborts. Each makes the broker redeliver the records at once and uses up a delivery attempt, so the lane
   * backs off.
   */
  let aborts = 0
  const orStop = Effect.mapError((error: Error) => stopped(error.message))
  return {
    name: "kip-1289",
    guarantee: "exactly-once",
    kind: "self-acknowledging",
    start: producer.init.pipe(orStop),
    triage: (ranges) => Effect.succeed({ done: [], wait: [], ours: ranges }),
    begin: Effect.gen(function*() {
      if (aborts > 0) yield* Effect.sleep(backoffCeilingMs(aborts - 1, ABORT_BACKOFF_MS, ABORT_BACKOFF_MAX_MS))
      yield* producer.begin.pipe(orStop)
      const identity = yield* producer.identity
      if (identity === null) return yield* stopped("the producer has no producer id after InitProducerId")
      // The feature may have been downgraded since `checkSupport`.
      if ((yield* producer.version) < TRANSACTION_VERSION) {
        return yield* stopped(
          `the cluster does not use ${TRANSACTION_FEATURE} ${TRANSACTION_VERSION} for this producer`
        )
      }
      const transaction = makeTransaction(producer, {
        cluster: options.source,
        purpose,
        transactionalId,
        identity,
        member: lane.member ?? (() => null),
        retryTimeoutMs: transactionTimeoutMs / 3,
        rejected: rejectedLast,
        handedOver: new Set(),
        unconfirmed: new Set()
      })
      const countAborts = ({ kind }: Outcome) =>
        Effect.sync(() => void (aborts = kind === "committed" ? 0 : aborts + 1))
      return { ...transaction, commit: Effect.tap(transaction.commit, countAborts) }
    })
  }
})

export const kip1289 = (options: Kip1289Options): BindingCandidate => ({
  name: "kip-1289",
  guarantee: "exactly-once",
  support: checkSupport(options),
  make: (lane) => makeBinding(options, lane, options.transactionalId(lane.name)),
  makeForRepair: (lane, readBacklog) =>
    Effect.map(
      makeBinding(options, lane, options.repairTransactionalId, () => true),
      (shared) => toRepairBinding(shared, readBacklog)
    )
})
