/**
 * Makes a process give up its lanes and the lead while it cannot reach a broker that another process can. The clients' broker
 * health says what this process reaches, and the metadata of the leader election group carries that to the others.
 *
 * 1. A process announces the brokers that it has not reached for five seconds.
 * 2. Another process that lacks none probes every broker of both clusters and, if all respond, confirms the announcement.
 * 3. The first process probes again, so that it does not take the end of an outage for a fault of its own. If it still lacks a
 *    broker, it steps aside. The leader then takes over from it (takeOver.ts).
 * 4. A process that has lost the group's coordinator can announce nothing, and the leader takes over from it as from a dead one.
 *    It steps aside as soon as it may have lanes in the flow's group that the leader does not know of, and so cannot remove.
 * 5. It returns once it has reached every broker for a while, and waits longer each time. It returns at once if no working
 *    process is as well off.
 *
 * In an outage of a whole cluster no process confirms or removes another, so none steps aside. A wrong decision costs only time:
 * the lanes end as they do in a crash, and the ledger and the election's lease do not depend on it.
 */
import { type Clock, Effect, Schedule } from "effect"
import { monotonicMs } from "../kafka/wire/retry.ts"
import type { Log } from "../util/log.ts"
import { Signal } from "../util/signal.ts"
import type { FlowClusters } from "../flow/connect.ts"
import type { Election } from "../flow/control/leader.ts"
import { type AnnouncedReach, type FlowProcess, listProcesses } from "../flow/control/otherProcesses.ts"
import { type FlowReach, UNKNOWN_REACH, type UnreachedBroker } from "../flow/status/reach.ts"
import { restIfAlone } from "../util/pace.ts"

const ENDS = ["source", "target"] as const

const TICK_MS = 500
const PROBE_INTERVAL_MS = 3_000
const LIST_RETRY_MS = 2_000
/** How long a process must reach every broker before it returns. It doubles between these bounds. */
const MIN_PROBATION_MS = 10_000
const MAX_PROBATION_MS = 600_000
/** After this long at work, the probation starts over. */
const RELAPSE_MS = 3_600_000
/** The coordinator stores the metadata of all members in one record. */
const MAX_ANNOUNCED = 8

export interface StepAsideOptions {
  readonly flow: string
  readonly processId: string
  readonly instance: string
  readonly clusters: Pick<FlowClusters, "source" | "target">
  readonly election: Election
  readonly log: Log
  /** Whether the leader may not know this process's lanes, given the monotonic time at which their group last removed one. */
  readonly mayBeUnregistered: (laneRemovedAtMs: number) => boolean
  /** Receives what the election group's metadata must carry from now on. */
  readonly onAnnouncement: (reach: AnnouncedReach) => void
  readonly onChange: (reach: FlowReach) => void
}

export const makeFirstAnnouncement = (instance: string): AnnouncedReach => ({
  instance,
  unreached: [],
  version: 0,
  confirmed: [],
  isAside: false
})

const nameAnnouncement = (processId: string | null, { version }: AnnouncedReach): string => `${processId} ${version}`

const listAddresses = (brokers: ReadonlyArray<UnreachedBroker>): string => brokers.map(({ address }) => address).join()

const isSound = (reach: AnnouncedReach | null): boolean => reach?.isAside === false && reach.unreached.length === 0

export class StepAside {
  readonly #options: StepAsideOptions
  readonly #clock: Clock.Clock
  readonly #changed = new Signal()
  #own: AnnouncedReach
  /** The other members of the election group, as of its last rebalance. */
  #others: ReadonlyArray<FlowProcess> = []
  #areOthersKnown = false
  /** The election group has rebalanced since its members were last listed. */
  #isListOutdated = false
  #hasEndedLanes = false
  #probationMs = 0
  /** These times are monotonic. */
  #returnedAtMs = -Infinity
  #probedAtMs = -Infinity
  #laneRemovedAtMs = -Infinity
  /** Infinity until a probe has reached every broker. */
  #reachesAllSinceMs = Infinity
  #reported = ""

  constructor(options: StepAsideOptions, clock: Clock.Clock) {
    this.#options = options
    this.#clock = clock
    this.#own = makeFirstAnnouncement(options.instance)
  }

  get #nowMs(): number {
    return monotonicMs(this.#clock)
  }

  readonly isAside = (): boolean => this.#own.isAside

  /** Null until this process has joined the election group, and listed its members. */
  readonly listOthers = (): ReadonlyArray<FlowProcess> | null => this.#areOthersKnown ? this.#others : null

  /** Whether the election group may have members that `listOthers` lacks, because it has yet to be described. */
  readonly mayHaveUnlisted = (): boolean => this.#isListOutdated && !this.#options.election.isAlone()

  /** A lane calls this when the flow's group has removed it. Rejoining would take back partitions that it cannot mirror. */
  readonly mayRejoin = (): boolean => {
    this.#laneRemovedAtMs = this.#nowMs
    this.#readHealth()
    this.#stepAsideIfCutOff()
    return !this.isAside()
  }

  /**
   * Step 4. A lane may rejoin before its process has noticed the loss of the target, as after a freeze, so every tick checks this
   * too.
   */
  #stepAsideIfCutOff(): void {
    const { election, mayBeUnregistered } = this.#options
    if (this.isAside() || !this.#lacks("target") || !election.isOutOfTouch()) return
    if (mayBeUnregistered(this.#laneRemovedAtMs)) this.#stepAside()
  }

  /** Interrupts the lanes when this process steps aside, and does not start them while it has. */
  untilAside<E, R>(lanes: Effect.Effect<void, E, R>): Effect.Effect<void, E, R> {
    const awaitAside = Effect.gen({ self: this }, function*() {
      while (!this.#hasEndedLanes) yield* this.#changed.next
      // The call may come from a lane, which must not be interrupted from within.
      yield* Effect.yieldNow
    })
    return Effect.suspend(() => {
      this.#hasEndedLanes = this.isAside()
      return this.#hasEndedLanes ? Effect.void : Effect.raceFirst(awaitAside, lanes)
    })
  }

  /** Whether this process has stepped aside since its lanes last started. It may have returned while they were closing. */
  hasEndedLanes(): boolean {
    return this.#hasEndedLanes
  }

  /** Lanes that cannot join their group would restart the flow, and then no leader would report the outage. */
  mayResumeLanes(): boolean {
    const { source } = this.#options.clusters
    return !this.isAside() && source.listUnreached().length < source.countBrokers()
  }

  #lacks(end: UnreachedBroker["end"]): boolean {
    return this.#own.unreached.some((broker) => broker.end === end)
  }

  #announce(change: Partial<AnnouncedReach>): void {
    this.#own = { ...this.#own, ...change }
    this.#options.onAnnouncement(this.#own)
  }

  #readHealth(): void {
    const { clusters } = this.#options
    const unreached = ENDS.flatMap((end) =>
      clusters[end].listUnreached().slice(0, MAX_ANNOUNCED).map((broker) => ({ ...broker, end }))
    )
    // A confirmation holds only for the brokers that were announced before its probe.
    if (listAddresses(unreached) !== listAddresses(this.#own.unreached)) {
      this.#announce({ unreached, version: this.#own.version + 1 })
    }
    if (unreached.length > 0) this.#reachesAllSinceMs = Infinity
  }

  get #probe(): Effect.Effect<boolean> {
    const { source, target } = this.#options.clusters
    return Effect.zipWith(source.probeBrokers, target.probeBrokers, (a, b) => a && b, { concurrent: true }).pipe(
      Effect.tap(() => Effect.sync(() => this.#readHealth()))
    )
  }

  #stepAside(): void {
    const isRelapse = this.#nowMs - this.#returnedAtMs < RELAPSE_MS
    this.#probationMs = isRelapse ? Math.min(2 * this.#probationMs, MAX_PROBATION_MS) : MIN_PROBATION_MS
    this.#hasEndedLanes = true
    this.#announce({ isAside: true })
    this.#options.election.setEligible(false)
    this.#changed.notify()
  }

  #return(reason: string): void {
    this.#returnedAtMs = this.#nowMs
    this.#options.log("info", `this process returns to work, because ${reason}`)
    this.#announce({ isAside: false })
    this.#options.election.setEligible(true)
    // Also if no other process reads it: a command would not wait for a process that the group still lists as aside.
    this.#options.election.announce()
  }

  /** Whether another process has reached every broker since this one announced what it lacks. */
  #isConfirmed(): boolean {
    const name = nameAnnouncement(this.#options.processId, this.#own)
    return !this.#options.election.isOutOfTouch() &&
      this.#others.some(({ reach }) => isSound(reach) && reach?.confirmed.includes(name))
  }

  get #stepAsideIfConfirmed(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      if (!this.#isConfirmed()) return
      yield* this.#probe
      if (this.#isConfirmed() && !this.isAside()) this.#stepAside()
    })
  }

  get #confirmOthers(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      const names = this.#others.flatMap(({ id, reach }) =>
        reach?.isAside === false && reach.unreached.length > 0 ? [nameAnnouncement(id, reach)] : []
      )
      if (names.every((name) => this.#own.confirmed.includes(name))) return
      if (yield* this.#probe) this.#announce({ confirmed: names })
    })
  }

  get #returnIfDue(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      const { election } = this.#options
      // A member that announces nothing is taken to work.
      const isAsWellOff = ({ reach }: FlowProcess): boolean =>
        reach === null || (!reach.isAside && reach.unreached.length <= this.#own.unreached.length)
      if (!election.isOutOfTouch() && !this.#others.some(isAsWellOff)) {
        return this.#return("no other process is better off")
      }
      election.resign()
      if (this.#own.unreached.length > 0 || this.#nowMs - this.#probedAtMs < PROBE_INTERVAL_MS) return
      this.#probedAtMs = this.#nowMs
      this.#reachesAllSinceMs = (yield* this.#probe) ? Math.min(this.#reachesAllSinceMs, this.#probedAtMs) : Infinity
      if (this.#nowMs - this.#reachesAllSinceMs < this.#probationMs) return
      this.#return(`it has reached every broker for ${this.#probationMs / 1000} s`)
    })
  }

  #report(): void {
    // A take-over shows only that another process worked then. Relying on it would hide a later outage of the target.
    const others = this.#options.election.isOutOfTouch() ? [] : this.#others.flatMap(({ reach }) => reach ?? [])
    const reach: FlowReach = {
      isReachedElsewhere: this.isAside() && others.some(isSound),
      sidelined: [this.#own, ...others].filter(({ isAside }) => isAside)
        .map((one) => ({ instance: one.instance, isSelf: one === this.#own, unreached: one.unreached }))
    }
    const text = JSON.stringify(reach)
    if (text !== this.#reported) this.#options.onChange(reach)
    this.#reported = text
  }

  get #watchOthers(): Effect.Effect<never> {
    const { clusters, election, flow, processId } = this.#options
    const list = Effect.ignore(Effect.retry(
      Effect.map(listProcesses(clusters.target, flow), (all) => {
        this.#others = all?.filter(({ id }) => id !== processId) ?? []
        this.#areOthersKnown = all !== null
        this.#isListOutdated = false
        this.#changed.notify()
      }),
      Schedule.spaced(LIST_RETRY_MS)
    ))
    // Each rebalance replaces a request that is still waiting for a broker.
    const listUntilRebalance = Effect.suspend(() => {
      this.#isListOutdated = true
      return Effect.raceFirst(election.rebalanced.next, Effect.andThen(list, Effect.never))
    })
    return Effect.andThen(election.rebalanced.next, Effect.forever(listUntilRebalance))
  }

  /** Sends no request while every process reaches every broker, except one after each rebalance. */
  get run(): Effect.Effect<never> {
    const { election } = this.#options
    const publish = (): void => {
      // A process that is alone needs no rebalance: the next one to join starts one.
      if (this.#others.some(({ reach }) => reach !== null)) election.announce()
      this.#report()
    }
    const decide = Effect.gen({ self: this }, function*() {
      const changed = this.#changed.next
      this.#readHealth()
      this.#stepAsideIfCutOff()
      if (!this.isAside()) yield* this.#own.unreached.length > 0 ? this.#stepAsideIfConfirmed : this.#confirmOthers
      if (this.isAside()) yield* this.#returnIfDue
      publish()
      yield* Effect.raceFirst(changed, restIfAlone(TICK_MS))
    })
    return Effect.raceFirst(Effect.forever(decide), this.#watchOthers).pipe(
      Effect.ensuring(Effect.sync(() => this.#options.onChange(UNKNOWN_REACH)))
    )
  }
}
