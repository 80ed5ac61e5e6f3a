/**
 * Repair: mirrors the records that the share group has archived, and so never delivers again (ledger rule R12).
 *
 * A check reads the offsets that the group has passed, and then the evidence of which offsets are done. It fetches the holes
 * (holes.ts) by offset, and queues them as deliveries, which a lane takes before it polls (`withRepairs`).
 *
 * Every check finds a hole again until it is done, so a restart loses none. If several processes find the same hole, the ledger lets
 * only one commit it. Without a ledger, only the leader checks.
 */
import { Clock, Deferred, Effect, type Scope } from "effect"
import type { BindingStopped } from "../../txn/binding.ts"
import type { LedgerView } from "../../txn/ledger/positions.ts"
import { isPurgedByStreams } from "../../kafka/admin/streamsPurges.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { pluralize } from "../../util/plural.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName, partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { backoffCeilingMs, nowMs } from "../../kafka/wire/retry.ts"
import { LogOnChange } from "../../util/logOnChange.ts"
import { Signal } from "../../util/signal.ts"
import { between, format, rangeSet, type RangeSet, size, subtract } from "../../util/offsetRanges.ts"
import { FORGET_MS } from "../../kafka/wire/client/throttle.ts"
import { FetchSizeOnTimeout } from "../../kafka/wire/client/fetchSize.ts"
import { findReplay, mirroredBefore } from "../../flow/state/replays.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { CopyUnit } from "../../mirror/copy/copyUnit.ts"
import type { Delivery, Ordering, AckSummary, OffsetAck, Source } from "../../mirror/sources/delivery.ts"
import type { LaneEvents } from "../../mirror/laneEvents.ts"
import { fetchHole, isOverdue, isRepair } from "../../mirror/sources/fetchHole.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import type { PeriodicCheck } from "../../flow/status/periodicCheck.ts"
import { findHoles } from "./holes.ts"
import type { Log } from "../../util/log.ts"
import { findReportedEnd, planReportedEnd } from "../../flow/state/repair.ts"
import { aboutFlow, makeFindings } from "../../flow/findings/finding.ts"

/** The current state of a source partition in the share group and in the log. */
export interface RepairPartitionState extends SourcePartition {
  /** The offsets that the group has acknowledged or archived, or a subset. */
  readonly passed: RangeSet
  /** Null while the partition's leader is unavailable. */
  readonly logStart: number | null
}

export interface RepairOptions {
  readonly cluster: Cluster
  /** Names the broker connections that repair fetches use, so that they do not share one with other requests. */
  readonly purpose: string
  readonly readCommitted: boolean
  /** The flow's start offset in a partition; null if unknown. */
  readonly firstOffset: (at: SourcePartition) => number | null
  readonly maxBytes: number
  readonly intervalMs: number
  /** The number of partitions that a check covers. */
  readonly partitions: () => number
  /** Fetches each partition's passed offsets and log start offset, at every check. */
  readonly partitionStates: Effect.Effect<ReadonlyArray<RepairPartitionState>, WireError | BindingStopped>
  /**
   * Reads which offsets are done or undecided, from the ledger or what replaces it. Read it after `partitionStates`: an offset
   * that becomes done and is passed between the two would otherwise look like a hole. So would the records of a process that begins
   * a bypass period then (ledger rule R13).
   */
  readonly readEvidence: Effect.Effect<LedgerView, WireError | BindingStopped>
  /** While this is false, another process checks, and this one only does for `awaitNoHoles`. Default: always true. */
  readonly isResponsible?: () => boolean
  /** Replaces the warning about missing offsets that the source has deleted. */
  readonly reportGone?: Ordering["reportDeleted"]
  /** Present if the flow keeps partition order. */
  readonly ordering?: Ordering | undefined
  readonly controlLog: Pick<ControlLog, "cached" | "write">
  readonly onRepaired: (records: number) => void
  readonly log: Log
}

/** Returns why a partition ("orders-0") need not be waited for any longer, or null if it must be. */
export type AbandonReason = (name: string, nowMs: number) => string | null

/** Returns the missing holes below the group's position. */
export type ListArchived = (
  at: SourcePartition,
  offsets: { readonly position: number; readonly logStart: number }
) => RangeSet

interface Waiter {
  readonly abandonReason: AbandonReason
  /** Completes with the reasons for the partitions that were abandoned. */
  readonly result: Deferred.Deferred<ReadonlyArray<string>>
}

const keyOf = ({ partition, topicId }: SourcePartition): string => `${topicId}-${partition}`

/** The name of the check in /status and in the metrics. */
export const REPAIR_TASK = "repair"

/** The first interval between checks, and the interval while a repair is in progress. */
const FIRST_WAIT_MS = 500
/** Scales the idle interval, because a check may send the share coordinator one request per partition. */
const WAIT_MS_PER_PARTITION = 20
/** Partitions are checked concurrently, because one without a leader blocks for default.api.timeout.ms. */
const CONCURRENCY = 8
const REPORT_INTERVAL_MS = 5_000
/** The longest interval after a check has failed, because the flow is not ready until one succeeds. */
const RETRY_MS = 5_000
const PAUSED_BY_BYPASS =
  "archived records are not mirrored while a process of the flow runs without the ledger. Give every process the same file"

export class Repairs {
  readonly #fetchSize = new FetchSizeOnTimeout()
  readonly #options: RepairOptions
  readonly #ready: Array<Delivery> = []
  /** Logs a failed check once, not at every interval. */
  readonly #failures = new LogOnChange((_, message) => this.#options.log("info", message))
  /** The number of offsets that lanes are repairing, by partition. A partition is not checked while it has a repair in flight. */
  readonly #inFlight = new Map<string, number>()
  /** Triggers an immediate check for a caller of `awaitNoHoles`. */
  readonly #checkNow = new Signal()
  /** What the last check could not do. */
  #problems: ReadonlyArray<string> = []
  #waiting: ReadonlyArray<Waiter> = []
  /** When `readArchived` last found an offset, on the wall clock. */
  #archivedAtMs = 0
  #isPaused: (topic: string) => boolean = () => false

  readonly ordering: Ordering | undefined
  /** Returns the deliveries that are ready for a lane. Does not wait. */
  readonly take: Effect.Effect<ReadonlyArray<Delivery>> = Effect.sync(() => this.#ready.splice(0))

  constructor(options: RepairOptions) {
    this.#options = options
    this.ordering = options.ordering
  }

  /**
   * Call while no lane runs. Forgets the deliveries that earlier lanes took. From then on, topics for which `isPaused`
   * is true are not repaired.
   */
  readonly reset = (isPaused: (topic: string) => boolean): Effect.Effect<void> =>
    Effect.map(this.take, () => {
      this.#isPaused = isPaused
      this.#inFlight.clear()
    })

  /**
   * Waits until a check that started after this call finds no hole, except in partitions for
   * which `abandonReason` returns a reason to stop waiting. Returns those reasons.
   */
  readonly awaitNoHoles = (abandonReason: AbandonReason): Effect.Effect<ReadonlyArray<string>> =>
    Effect.suspend(() => {
      const result = Deferred.makeUnsafe<ReadonlyArray<string>>()
      this.#waiting = [...this.#waiting, { abandonReason, result }]
      this.#checkNow.notify()
      return Deferred.await(result)
    })

  /**
   * Lists the missing holes, which the lag that the group reports leaves out. That matters under a quota of the source, which makes the
   * group archive many records and delays their repair. Null unless a quota applies or recently did. Read the group's progress first.
   */
  readonly readArchived: Effect.Effect<ListArchived | null, WireError> = Effect.gen({ self: this }, function*() {
    const { cluster, firstOffset, readEvidence } = this.#options
    const now = yield* Clock.currentTimeMillis
    const { untilMs } = cluster.quotas.period
    if (untilMs === 0 || now - Math.max(untilMs, this.#archivedAtMs) > FORGET_MS) return null
    const evidence = yield* Effect.catchTag(readEvidence, "BindingStopped", () => Effect.succeed(null))
    if (evidence === null || evidence.isBypassed()) return null
    return (at, { logStart, position }) => {
      const { missing } = findHoles({
        firstOffset: firstOffset(at),
        passed: between(0, position),
        logStart,
        ...evidence.of(at)
      })
      if (missing.length > 0) this.#archivedAtMs = now
      return missing
    }
  })

  /** Reports what the last check could not do. A promoted topic is not repaired, and its source may stay down. */
  makeReport(state: Pick<FlowState, "isPromoted" | "name">): PeriodicCheck {
    const check = Effect.sync(() =>
      makeFindings("task-failed", aboutFlow(state.name), state.isPromoted ? [] : this.#problems)
    )
    return { owner: REPAIR_TASK, check, wait: REPORT_INTERVAL_MS, waitsFirst: true }
  }

  /** Records the result of a delivery. Its partition is checked again once all its offsets have a result. */
  readonly acknowledge = (delivery: Delivery, acks: ReadonlyArray<OffsetAck>): AckSummary => {
    const key = keyOf(delivery)
    const count = size(acks)
    // The sequencer fetches an overdue delivery itself, so no check has counted its offsets.
    const left = (this.#inFlight.get(key) ?? 0) - (isOverdue(delivery) ? 0 : count)
    if (left > 0) this.#inFlight.set(key, left)
    else this.#inFlight.delete(key)
    return { confirmed: count, refused: 0, reason: null }
  }

  /** Logs and counts a committed repair, once a lane has mirrored it. Ignores other deliveries. */
  readonly mirrored = (delivery: Delivery, unit: CopyUnit): void => {
    if (!isRepair(delivery) || unit.records === 0) return
    this.#options.onRepaired(unit.records)
    const cause = isOverdue(delivery)
      ? "that later records waited for longer than ledger.patience.ms"
      : "that the share group archived"
    const where = partitionName(delivery.topic, delivery.partition)
    this.#options.log(
      "warn",
      `${where}: fetched by offset and mirrored ${pluralize(unit.records, "record")} ${cause}: ${
        format(rangeSet(unit.accept))
      }`,
      { kind: "records were fetched by offset", subject: where }
    )
  }

  /** Checks one partition, which has at most one delivery in flight. Returns true if all its passed offsets are done. */
  #check(state: RepairPartitionState, evidence: LedgerView): Effect.Effect<boolean, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { passed, logStart, ...at } = state
      const firstOffset = this.#options.firstOffset(at)
      if (passed.length === 0 || evidence.isBypassed()) return true
      const { done, undecided } = evidence.of(at)
      /** Includes the undecided offsets, whose transactions may still abort. */
      const countNotDone = (from: number): number =>
        size(findHoles({ firstOffset, passed, logStart: from, done, undecided: [] }).missing)
      // Nothing can be fetched without a leader.
      if (logStart === null) return countNotDone(0) === 0
      const { missing, gone } = findHoles({ firstOffset, passed, logStart, done, undecided })
      const doneBeforeReplay = mirroredBefore(findReplay(this.#options.controlLog.cached(), at))
      yield* this.#reportGone(at, logStart, subtract(gone, doneBeforeReplay))
      if (missing.length > 0 && this.#isPaused(at.topic)) return false
      const delivery = yield* this.#fetch(at, missing)
      if (delivery !== null) {
        // The topic may have been paused during the fetch.
        if (this.#isPaused(at.topic)) return false
        this.#inFlight.set(keyOf(at), size(delivery.ranges))
        this.#ready.push(delivery)
        return false
      }
      // The holes have no readable record, so only undecided offsets are left to wait for.
      return countNotDone(logStart) === size(missing)
    })
  }

  /**
   * Warns about the holes that the source has deleted, only once even across restarts. They do not become done:
   * that would hide a real loss from on.source.gap and from verify.
   */
  #reportGone(at: SourcePartition, logStart: number, gone: RangeSet): Effect.Effect<void, WireError> {
    const { cluster, controlLog, log, reportGone } = this.#options
    const unreported = subtract(gone, between(0, findReportedEnd(controlLog.cached(), at)))
    const last = unreported.at(-1)?.last
    if (last === undefined) return Effect.void
    const store = controlLog.write([planReportedEnd(at, last + 1)])
    if (reportGone !== undefined) return Effect.andThen(reportGone(at, { missing: unreported, logStart }), store)
    const warn = () =>
      log(
        "warn",
        `${partitionName(at.topic, at.partition)}: the share group skipped ${pluralize(size(unreported), "offset")} (${
          format(unreported)
        }) that the source has since deleted. Whether they held records could not be determined: the group also skips aborted and compacted ones`,
        { kind: "the share group skipped offsets that are now deleted", subject: partitionName(at.topic, at.partition) }
      )
    return isPurgedByStreams(cluster, { ...at, to: last + 1 }).pipe(
      Effect.map((isPurged) => isPurged ? undefined : warn()),
      Effect.andThen(store)
    )
  }

  /** Fetches the first readable ranges of `missing`, up to the size of one fetch. Returns null if none can be read now. */
  #fetch(at: SourcePartition, missing: RangeSet): Effect.Effect<Delivery | null, WireError> {
    return Effect.gen({ self: this }, function*() {
      for (const n of missing.keys()) {
        const delivery = yield* fetchHole({ ...this.#options, line: this.#fetchSize }, at, missing.slice(n))
        if (delivery !== null) return delivery
      }
      return null
    })
  }

  /** A partition that cannot be read, because it has no leader or was deleted, must not block the repair of the others. */
  #checkOrLog(state: RepairPartitionState, evidence: LedgerView, problems: Array<string>): Effect.Effect<boolean> {
    const name = partitionName(state.topic, state.partition)
    return Effect.match(this.#check(state, evidence), {
      onSuccess: (isAllDone) => {
        this.#failures.clear(name)
        return isAllDone
      },
      onFailure: ({ message }) => {
        const problem = `${name}: could not check for archived records: ${message}`
        this.#failures.report(name, "info", problem)
        problems.push(problem)
        return false
      }
    })
  }

  /** Checks every partition. Returns true if all passed offsets are done. */
  get #checkAll(): Effect.Effect<boolean, WireError | BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const waiting = this.#waiting
      if (waiting.length === 0 && this.#options.isResponsible?.() === false) {
        this.#problems = []
        // A lane of this process still holds a repair. It needs fresh evidence to notice if the new leader mirrors that.
        if (this.#inFlight.size > 0) yield* this.#options.readEvidence
        return true
      }
      const all = yield* this.#options.partitionStates
      // Taken before the evidence, which may lack a repair that commits while it is being read.
      const repairing = new Set(this.#inFlight.keys())
      const evidence = yield* this.#options.readEvidence
      const problems = evidence.isBypassed() ? [PAUSED_BY_BYPASS] : []
      const check = (one: RepairPartitionState) =>
        repairing.has(keyOf(one)) ? Effect.succeed(false) : this.#checkOrLog(one, evidence, problems)
      const results = yield* Effect.forEach(all, check, { concurrency: CONCURRENCY })
      this.#problems = problems
      const unfinished = all.filter((_, n) => !results[n]).map(partitionNameOf)
      const now = yield* nowMs
      for (const one of waiting) {
        const reasons = unfinished.flatMap((name) => one.abandonReason(name, now) ?? [])
        if (reasons.length < unfinished.length) continue
        this.#waiting = this.#waiting.filter((other) => other !== one)
        Deferred.doneUnsafe(one.result, Effect.succeed(reasons))
      }
      return unfinished.length === 0
    })
  }

  /** Checks for archived records periodically, until it is interrupted or the ledger stops. */
  get run(): Effect.Effect<never, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const { intervalMs, partitions } = this.#options
      // The interval starts short, because the first checks may run before the group reports any offsets.
      for (let waitMs = FIRST_WAIT_MS;; waitMs = backoffCeilingMs(1, waitMs, intervalMs)) {
        const triggered = this.#checkNow.next
        const result = yield* Effect.result(this.#checkAll)
        if (result._tag === "Success") this.#failures.clear("group")
        else if (result.failure._tag === "BindingStopped") return yield* result.failure
        else {
          const message = `Could not check the share group for archived records: ${result.failure.message}`
          this.#failures.report("group", "info", message)
          this.#problems = [message]
        }
        if (this.#inFlight.size > 0 || this.#waiting.length > 0) waitMs = FIRST_WAIT_MS
        else if (result._tag === "Failure") waitMs = Math.min(waitMs, RETRY_MS)
        else if (result.success) {
          waitMs = Math.max(waitMs, Math.min(intervalMs, partitions() * WAIT_MS_PER_PARTITION))
        }
        yield* Effect.timeoutOption(triggered, waitMs)
      }
    })
  }
}

export const makeRepairs = (options: RepairOptions): Effect.Effect<Repairs, never, Scope.Scope> =>
  Effect.as(Effect.addFinalizer(() => options.cluster.release(options.purpose)), new Repairs(options))

/** Forwards a lane's events to the repairs too. */
export const withRepairEvents = (events: LaneEvents, repairs: Repairs): LaneEvents => ({
  ...events,
  mirrored: (delivery, unit, wallMs) => {
    events.mirrored(delivery, unit, wallMs)
    repairs.mirrored(delivery, unit)
  }
})

const takeRepairsOrPoll = <E>({ take }: Repairs, poll: Source<E>["poll"]): Source<E>["poll"] =>
  Effect.flatMap(take, (found) => found.length > 0 ? Effect.succeed(found) : poll)

/** Adds repairs to a lane's deliveries, and adds the flow's ordering. */
export const withRepairs = <E>({ pollWithin, ...source }: Source<E>, repairs: Repairs): Source<E> => ({
  ...source,
  ...(repairs.ordering === undefined ? {} : { ordering: repairs.ordering }),
  poll: takeRepairsOrPoll(repairs, source.poll),
  // A lane polls with a zero timeout to add records to an open transaction. Repairs wait for the next transaction.
  ...(pollWithin === undefined
    ? {}
    : { pollWithin: (waitMs) => waitMs > 0 ? takeRepairsOrPoll(repairs, pollWithin(waitMs)) : pollWithin(0) }),
  acknowledge: (delivery, acks) =>
    isRepair(delivery)
      ? Effect.sync(() => repairs.acknowledge(delivery, acks))
      : source.acknowledge(delivery, acks),
  // Repaired records are not in pooled buffers, so the garbage collector frees them.
  releaseBytes: (delivery, ranges) => {
    if (!isRepair(delivery)) source.releaseBytes(delivery, ranges)
  },
  owns: (delivery) => isRepair(delivery) || source.owns(delivery)
})

/** How long a lane without a consumer waits before it takes repairs again. */
const IDLE_POLL_MS = 500

/** The source of a lane that mirrors nothing but repairs. */
export const toRepairSource = (repairs: Repairs): Source<never> =>
  withRepairs({
    mode: "share",
    poll: Effect.as(Effect.sleep(IDLE_POLL_MS), []),
    acknowledge: (delivery, acks) => Effect.sync(() => repairs.acknowledge(delivery, acks)),
    releaseBytes: () => {},
    pause: () => Effect.void,
    resume: () => Effect.void,
    subscribe: () => Effect.void,
    owns: () => true,
    pollsWhileHolding: true,
    deliveryLimit: 0
  }, repairs)
