/**
 * Elects the process that runs a flow's control tasks. It is the leader of a small group on the target (classic protocol,
 * no topics), as in Kafka Connect and Schema Registry.
 *
 * Guarantees
 * 1. At most one process leads at a time, provided that clocks run at the same rate. The leader's lease starts when it
 *    sent the last successful request, and ends before the session timeout. The coordinator's timer starts later, on
 *    receipt, and a rebalance waits just as long for a silent member.
 * 2. A leader that stops leaves the group at once. One that crashes is replaced within the session timeout.
 * 3. If the lease ends but the session survives, no rebalance follows. The next successful heartbeat restores leadership.
 * 4. A process that has stepped aside (service/stepAside.ts) stays a member, but does not lead.
 *
 * Notes
 * - A former leader's request may arrive after the new leader's. Control tasks must tolerate that: each reads the current
 *   state and writes only the differences.
 * - Members exchange metadata through the group, which the coordinator stores in one record. If that record gets too
 *   large, they stop sending metadata, because the election matters more.
 * - Without READ on the group, every process leads and logs a warning. Control tasks stay correct but cost more.
 */
import { Clock, Effect, Option, type Scope } from "effect"
import { LogOnChange } from "../../util/logOnChange.ts"
import { Signal } from "../../util/signal.ts"
import type { Cluster, Destination } from "../../kafka/wire/cluster.ts"
import {
  ILLEGAL_GENERATION,
  INVALID_SESSION_TIMEOUT,
  MEMBER_ID_REQUIRED,
  NONE,
  REBALANCE_IN_PROGRESS,
  UNKNOWN_MEMBER_ID,
  UNKNOWN_SERVER_ERROR
} from "../../kafka/wire/protocol/errorCodes.ts"
import { brokerError, type WireError } from "../../kafka/wire/errors.ts"
import { explainDenial } from "../../kafka/wire/denied.ts"
import { heartbeat } from "../../kafka/wire/messages/heartbeat.ts"
import { joinGroup } from "../../kafka/wire/messages/joinGroup.ts"
import { leaveGroup } from "../../kafka/wire/messages/leaveGroup.ts"
import { syncGroup } from "../../kafka/wire/messages/syncGroup.ts"
import { monotonicMs, nowMs } from "../../kafka/wire/retry.ts"
import type { Log } from "../../util/log.ts"
import { CurrentPace } from "../../util/pace.ts"

export interface Leadership {
  /**
   * Whether this process leads now, for /status. Leader-only tasks must use `whileLeading`, which stops them when
   * leadership is lost.
   */
  readonly leads: () => boolean
  /**
   * Runs `work` while this process leads. Interrupts it when leadership is lost, and restarts it when leadership returns.
   * Completes when `work` does.
   */
  readonly whileLeading: <A, E, R>(work: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>
}

/** The group is also the flow's failure detector (service/takeOver.ts). */
export interface Election extends Leadership {
  /** Notified after each rebalance. */
  readonly rebalanced: Signal
  /** Whether this process has lately been out of touch for so long that the others may have taken it for dead. */
  readonly wasAbsent: () => boolean
  /**
   * When the other processes should be in the group, on the monotonic clock. After an outage of the target they all lack a
   * session, so they get a session timeout longer than this process needed.
   */
  readonly othersDueAtMs: () => number
  /** Whether this process leads, and is the group's only member. */
  readonly isAlone: () => boolean
  /** Whether this process may join the group, but has no lease now. */
  readonly isOutOfTouch: () => boolean
  /** Starts a rebalance if the exchange's metadata has changed, so that the other members see it. */
  readonly announce: () => void
  /** A process that is not eligible stops leading at once. No other process leads until it calls `resign`. */
  readonly setEligible: (isEligible: boolean) => void
  /** If the coordinator has elected this process, it leaves the group and joins as a new member, so that another is elected. */
  readonly resign: () => void
}

/** Metadata that the members exchange at every rebalance. */
export interface MemberExchange {
  /** This process's JoinGroup metadata. It is read again for each rebalance. */
  readonly metadata: Buffer
  /** Runs in the leader: combines all members' metadata into the assignment that each member receives. */
  readonly combine: (all: ReadonlyArray<Buffer>) => Buffer
  readonly onAssignment: (assignment: Buffer) => Effect.Effect<void>
}

export interface LeadershipOptions {
  /** The group's cluster: the flow's target. */
  readonly cluster: Cluster
  readonly flow: string
  readonly log: Log
  /** Default: the brokers' default minimum. Doubled while the coordinator rejects it. */
  readonly sessionTimeoutMs?: number
  readonly exchange?: MemberExchange
  /** Delays joining until this completes. */
  readonly after?: Effect.Effect<void>
}

/** The id of the group that elects a flow's leader. Group sync excludes it. */
export const leaderGroupId = (flow: string): string => `__onceover_control_${flow}`

const SESSION_TIMEOUT_MS = 6_000
const MAX_SESSION_TIMEOUT_MS = 300_000
const PROTOCOL_TYPE = "onceover"
const PROTOCOL = "control"
/**
 * Fractions of the session timeout: the heartbeat interval, and how much earlier than the session the lease ends. A rebalance
 * puts the members' heartbeats in step, so the fifth after a member's last one comes just after its session has expired.
 */
const HEARTBEAT_FRACTION = 0.21
/** The longest interval of an idle flow's only member. A slow link shortens it. */
const IDLE_HEARTBEAT_FRACTION = 0.45
const MARGIN_FRACTION = 1 / 6
const RETRY_MS = 500
/** The retry interval after a non-retriable error, such as a missing ACL. */
const SLOW_RETRY_MS = 30_000
const LEAVE_MS = 2_000
/** Added to the request timeout: JoinGroup waits for all members, up to the rebalance timeout. */
const JOIN_SLACK_MS = 5_000

const EMPTY = Buffer.alloc(0)

type NextStep = "heartbeat" | "join" | "wait" | "alone"

class Member implements Election {
  readonly rebalanced = new Signal()
  readonly #clock: Clock.Clock
  readonly #options: LeadershipOptions
  readonly #to: Destination
  readonly #groupId: string
  readonly #purpose: string
  readonly #changed = new Signal()
  readonly #rejoinRequested = new Signal()
  #sessionMs: number
  #memberId = ""
  #generation = -1
  /** The coordinator has made this member the leader of `#generation`. It leads only while it also has a lease. */
  #isElected = false
  /** Only the leader learns it. */
  #memberCount = 0
  #isEligible = true
  #leads = false
  #mustRejoin = false
  #mustResign = false
  #sentMetadata: Buffer = EMPTY
  #electionFailed = false
  /** When the lease ends, on the monotonic clock. */
  #leaseEndMs = 0
  /** Of the request that last renewed the lease. */
  #roundTripMs = 0
  /** When this member was last without a lease, and when it last was because its lease had expired. */
  #withoutLeaseAtMs = -Infinity
  #expiredAtMs = -Infinity
  readonly #warnings: LogOnChange
  /** Null if there is no metadata to exchange, or the coordinator rejected it. */
  #exchange: MemberExchange | null

  constructor(options: LeadershipOptions, clock: Clock.Clock) {
    this.#clock = clock
    this.#options = options
    this.#warnings = new LogOnChange(options.log)
    this.#exchange = options.exchange ?? null
    this.#groupId = leaderGroupId(options.flow)
    this.#to = { kind: "group", key: this.#groupId }
    this.#purpose = `control-${options.flow}`
    this.#sessionMs = options.sessionTimeoutMs ?? SESSION_TIMEOUT_MS
  }

  readonly leads = (): boolean => this.#leads

  readonly isAlone = (): boolean => this.#leads && !this.#electionFailed && this.#memberCount === 1

  readonly wasAbsent = (): boolean => {
    this.#checkLease()
    return !this.#electionFailed && monotonicMs(this.#clock) < this.#expiredAtMs + this.#sessionMs
  }

  readonly othersDueAtMs = (): number => {
    this.#checkLease()
    return this.#withoutLeaseAtMs + this.#sessionMs
  }

  readonly isOutOfTouch = (): boolean => !this.#electionFailed && monotonicMs(this.#clock) >= this.#leaseEndMs

  readonly announce = (): void => {
    if (this.#exchange?.metadata.equals(this.#sentMetadata) === false) this.#requestRejoin()
  }

  readonly setEligible = (isEligible: boolean): void => {
    this.#isEligible = isEligible
    this.#setLeading(this.#electionFailed || (this.#isElected && !this.isOutOfTouch()))
  }

  readonly resign = (): void => {
    if (!this.#isElected) return
    this.#stepDown()
    this.#mustResign = true
    this.#requestRejoin()
  }

  #requestRejoin(): void {
    this.#mustRejoin = true
    this.#rejoinRequested.notify()
  }

  #checkLease(): void {
    const now = monotonicMs(this.#clock)
    if (now < this.#leaseEndMs) return
    this.#withoutLeaseAtMs = now
    if (this.#leaseEndMs > 0) this.#expiredAtMs = now
  }

  readonly whileLeading = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.gen({ self: this }, function*() {
      while (true) {
        yield* this.#await(true)
        const lost = Effect.as(this.#await(false), Option.none<A>())
        const ended = yield* Effect.raceFirst(Effect.map(work, Option.some), lost)
        if (Option.isSome(ended)) return ended.value
      }
    })

  #await(leads: boolean): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      while (true) {
        const { next } = this.#changed
        if (this.#leads === leads) return
        yield* next
      }
    })
  }

  #setLeading(mayLead: boolean): void {
    const leads = mayLead && this.#isEligible
    if (this.#leads === leads) return
    this.#leads = leads
    this.#options.log(
      "info",
      leads ? "this process runs the control tasks" : "this process no longer runs the control tasks"
    )
    this.#changed.notify()
  }

  #stepDown(): void {
    this.#isElected = false
    this.#setLeading(false)
  }

  /**
   * Extends the lease after a successful request, also a lease that has expired. It counts from `sentAt`, so that it ends
   * before the coordinator's session timer does.
   */
  #renewLease(sentAt: number, receivedAt: number): void {
    this.#leaseEndMs = sentAt + this.#sessionMs * (1 - MARGIN_FRACTION)
    this.#roundTripMs = receivedAt - sentAt
    this.#setLeading(this.#isElected && receivedAt < this.#leaseEndMs)
  }

  /** The lease must cover the last round trip, the interval, and the next round trip, which may take twice as long. */
  #chooseHeartbeatIntervalMs(isIdle: boolean): number {
    const usualMs = this.#sessionMs * HEARTBEAT_FRACTION
    if (!isIdle) return usualMs
    const spareMs = this.#sessionMs * (1 - MARGIN_FRACTION) - 3 * this.#roundTripMs
    return Math.max(usualMs, Math.min(spareMs, this.#sessionMs * IDLE_HEARTBEAT_FRACTION))
  }

  /** Suspends leadership when the lease expires. */
  get watch(): Effect.Effect<never> {
    return Effect.gen({ self: this }, function*() {
      while (true) {
        const { next } = this.#changed
        if (!this.#leads || this.#electionFailed) {
          yield* next
          continue
        }
        const left = this.#leaseEndMs - (yield* nowMs)
        if (left <= 0) this.#setLeading(false)
        else yield* Effect.sleep(Math.ceil(left))
      }
    })
  }

  get run(): Effect.Effect<never> {
    return Effect.gen({ self: this }, function*() {
      let next: NextStep = "join"
      while (true) {
        if (next === "wait") yield* Effect.sleep(RETRY_MS)
        else if (next === "alone") yield* Effect.sleep(SLOW_RETRY_MS)
        else if (next === "heartbeat" && !this.#mustRejoin) {
          const intervalMs = this.#chooseHeartbeatIntervalMs((yield* CurrentPace).isIdleAlone)
          yield* Effect.timeoutOption(this.#rejoinRequested.next, intervalMs)
        }
        if (this.#mustResign) yield* this.#leaveGroup
        const isJoined: boolean = next === "heartbeat" && !this.#mustRejoin
        const step: Effect.Effect<NextStep, WireError> = isJoined ? this.#heartbeat : this.#join
        next = yield* Effect.catch(step, (error) => this.#onFailure(error))
      }
    })
  }

  get #join(): Effect.Effect<NextStep, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { cluster } = this.#options
      // Not after the response: a rebalance that waits for a dead member can outlast the lease.
      this.#checkLease()
      this.#mustRejoin = this.#mustResign
      this.#sentMetadata = this.#exchange?.metadata ?? EMPTY
      const response = yield* cluster.request(
        this.#to,
        joinGroup,
        {
          groupId: this.#groupId,
          sessionTimeoutMs: this.#sessionMs,
          rebalanceTimeoutMs: this.#sessionMs,
          memberId: this.#memberId,
          protocolType: PROTOCOL_TYPE,
          protocols: [{ name: PROTOCOL, metadata: this.#sentMetadata }]
        },
        { purpose: this.#purpose, timeoutMs: this.#sessionMs + JOIN_SLACK_MS }
      )
      if (response.errorCode === MEMBER_ID_REQUIRED) {
        this.#memberId = response.memberId
        return "join"
      }
      if (response.errorCode !== NONE) return yield* this.#onErrorCode("JoinGroup", response.errorCode)
      this.#memberId = response.memberId
      this.#generation = response.generationId
      const leads = response.leader === response.memberId
      if (!leads) this.#stepDown()
      return yield* this.#sync(leads, response.members)
    })
  }

  /** There are no partitions to assign, but only SyncGroup completes the rebalance. */
  #sync(
    leads: boolean,
    members: ReadonlyArray<{ readonly memberId: string; readonly metadata: Buffer }>
  ): Effect.Effect<NextStep, WireError> {
    return Effect.gen({ self: this }, function*() {
      const exchange = this.#exchange
      const assignment = leads && exchange !== null ? exchange.combine(members.map(({ metadata }) => metadata)) : EMPTY
      const sentAt = yield* nowMs
      const response = yield* this.#options.cluster.request(
        this.#to,
        syncGroup,
        {
          groupId: this.#groupId,
          generationId: this.#generation,
          memberId: this.#memberId,
          protocolType: PROTOCOL_TYPE,
          protocolName: PROTOCOL,
          assignments: leads ? members.map(({ memberId }) => ({ memberId, assignment })) : []
        },
        { purpose: this.#purpose, timeoutMs: this.#sessionMs + JOIN_SLACK_MS }
      )
      if (response.errorCode !== NONE) return yield* this.#onErrorCode("SyncGroup", response.errorCode)
      this.#electionFailed = false
      this.#warnings.clear("election")
      this.#isElected = leads
      this.#memberCount = members.length
      this.#renewLease(sentAt, yield* nowMs)
      // After a failed election this process leads already, and `watch` has yet to learn of the lease.
      this.#changed.notify()
      this.rebalanced.notify()
      if (exchange !== null) yield* exchange.onAssignment(response.assignment)
      return "heartbeat"
    })
  }

  get #heartbeat(): Effect.Effect<NextStep, WireError> {
    return Effect.gen({ self: this }, function*() {
      const sentAt = yield* nowMs
      const response = yield* this.#options.cluster.request(
        this.#to,
        heartbeat,
        { groupId: this.#groupId, generationId: this.#generation, memberId: this.#memberId },
        { purpose: this.#purpose, timeoutMs: this.#sessionMs }
      )
      if (response.errorCode !== NONE) return yield* this.#onErrorCode("Heartbeat", response.errorCode)
      this.#checkLease()
      this.#renewLease(sentAt, yield* nowMs)
      return "heartbeat"
    })
  }

  #onErrorCode(api: string, code: number): Effect.Effect<NextStep, WireError> {
    switch (code) {
      // The leader keeps its lease: no other member can lead until this one has rejoined or been evicted.
      case REBALANCE_IN_PROGRESS:
        return Effect.succeed("join")
      case UNKNOWN_MEMBER_ID:
        this.#memberId = ""
        this.#stepDown()
        return Effect.succeed("join")
      case ILLEGAL_GENERATION:
        this.#stepDown()
        return Effect.succeed("join")
      // The coordinator also returns this when the group's record is too large to store.
      case UNKNOWN_SERVER_ERROR:
        if (this.#exchange !== null) {
          this.#exchange = null
          this.#options.log(
            "info",
            "this flow's processes no longer compare their settings: the target's coordinator rejected the group metadata, possibly because there are too many processes"
          )
          return Effect.succeed("join")
        }
        break
      case INVALID_SESSION_TIMEOUT:
        if (this.#sessionMs < MAX_SESSION_TIMEOUT_MS) {
          this.#sessionMs = Math.min(2 * this.#sessionMs, MAX_SESSION_TIMEOUT_MS)
          return Effect.succeed("join")
        }
    }
    return Effect.fail(
      explainDenial(this.#options.cluster, brokerError(api, code, `group ${this.#groupId}`))
    )
  }

  /** A retriable error is retried while the lease runs down. After any other error, every process runs the tasks. */
  #onFailure(error: WireError): Effect.Effect<NextStep> {
    return Effect.gen({ self: this }, function*() {
      yield* this.#options.cluster.invalidateCoordinator(this.#to)
      const isPermanent = error._tag === "UnsupportedError" || error._tag === "ProtocolError" ||
        (error._tag === "BrokerError" && (error.class === "authorization" || error.class === "fatal"))
      if (!isPermanent) return this.#electionFailed ? "alone" : "wait"
      this.#warnings.report(
        "election",
        "warn",
        `leader election failed, so every process runs the control tasks: ${error.message}`
      )
      this.#electionFailed = true
      this.#setLeading(true)
      return "alone"
    })
  }

  /**
   * If `work` throws unexpectedly, gives up leadership, logs the error and restarts `work`. Without the restart, the
   * flow could be left with no process that runs its control tasks.
   */
  restartOnDefect(work: Effect.Effect<never>): Effect.Effect<never> {
    return work.pipe(
      Effect.catchDefect((defect) => {
        this.#setLeading(false)
        const what = defect instanceof Error ? `${defect.name}: ${defect.message}` : String(defect)
        this.#options.log("error", `unexpected error in leader election: ${what}`)
        return Effect.sleep(SLOW_RETRY_MS)
      }),
      Effect.forever
    )
  }

  /** If the request fails, the member's session expires. */
  get #leaveGroup(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      const memberId = this.#memberId
      this.#stepDown()
      this.#mustResign = false
      if (memberId === "") return
      yield* Effect.ignore(this.#options.cluster.request(
        this.#to,
        leaveGroup,
        (version) => ({ groupId: this.#groupId, ...(version < 3 ? { memberId } : { members: [{ memberId }] }) }),
        { purpose: this.#purpose, timeoutMs: LEAVE_MS }
      ))
      this.#memberId = ""
    })
  }

  get leave(): Effect.Effect<void> {
    return Effect.andThen(this.#leaveGroup, this.#options.cluster.release(this.#purpose))
  }
}

/** Joins the group until the scope closes. Never fails: errors are retried, and logged if they are not transient. */
export const makeLeadership = (options: LeadershipOptions): Effect.Effect<Election, never, Scope.Scope> =>
  Effect.gen(function*() {
    const member = new Member(options, yield* Clock.Clock)
    yield* Effect.addFinalizer(() => member.leave)
    yield* Effect.forkScoped(Effect.andThen(options.after ?? Effect.void, member.restartOnDefect(member.run)))
    yield* Effect.forkScoped(member.restartOnDefect(member.watch))
    return member
  })
