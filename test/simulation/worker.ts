/** One simulated onceover process, with its own lanes and connections. It can be killed, paused and restarted. */
import { Cause, Clock, Deferred, Effect, Exit, type Fiber, Logger, Random, Scheduler } from "effect"
import type { Embedded } from "../kit/embedded/embedded.ts"
import { runLane } from "../../src/mirror/lane.ts"
import type { Source } from "../../src/mirror/sources/delivery.ts"
import type { LaneOptions } from "../../src/mirror/laneContext.ts"
import type { LaneEvents } from "../../src/mirror/laneEvents.ts"
import { watchLedger } from "../../src/progress/start/ledgerWatch.ts"
import { makeLedgerStartAt } from "../../src/progress/start/group/startAt.ts"
import { prepareLedger } from "../../src/progress/start/prepare.ts"
import { makeRepairsWithLedger, makeRepairsWithoutLedger } from "../../src/progress/repair/flowRepairs.ts"
import { type Repairs, toRepairSource, withRepairEvents, withRepairs } from "../../src/progress/repair/repairs.ts"
import { openSourceLog } from "../../src/mirror/sources/fetchHole.ts"
import { makeGroupSource } from "../../src/mirror/sources/groupSource.ts"
import { makeShareSource } from "../../src/mirror/sources/shareSource.ts"
import type { MakeMembership } from "../../src/kafka/group/membership/membership.ts"
import { atLeastOnce } from "../../src/txn/atLeastOnce.ts"
import type { Binding, BindingCandidate } from "../../src/txn/binding.ts"
import { kip1289 } from "../../src/txn/kip1289.ts"
import { withGenerationCheck } from "../../src/txn/ledger/generations.ts"
import { ledger } from "../../src/txn/ledger/ledgerBinding.ts"
import { format, rangeSet } from "../../src/util/offsetRanges.ts"
import type { Cluster } from "../../src/kafka/wire/cluster.ts"
import type { Dice } from "./dice.ts"
import type { History } from "./history.ts"
import { Gate, type Loop } from "./loop.ts"
import { clientOf, type Network } from "./network.ts"
import { type Plan, repairsByMap } from "./plan.ts"
import { makeControlLog } from "../../src/flow/control/controlLog.ts"
import { makeMapRecordBuilder } from "../../src/offsets/laneRecords.ts"
import { ensureOffsetsTopic, offsetsTopicName, openOffsetsTopic } from "../../src/offsets/offsetsTopic.ts"
import { RepairBacklog } from "../../src/progress/repair/backlog.ts"
import { EqualLane } from "../../src/integrity/equal/binding.ts"
import { ensureProducerId, equalOffsets } from "../../src/integrity/equal/equalFlow.ts"
import { readExpirationMs } from "../../src/integrity/equal/append.ts"
import { FlowState } from "../../src/flow/status/flowState.ts"
import { defaultProducerSettings } from "../../src/txn/producer/producerSettings.ts"

/** These checks belong to the service, which the simulation does not run. */
const NO_WRITE_CHECKS = { afterInit: Effect.void, beforeUnfencedWrite: Effect.void, mayWriteTo: undefined }

export const TOPIC = "orders"
/** Differs from TOPIC, because with KIP-1289 both topics are in one cluster. */
export const TARGET_TOPIC = "copies"
export const GROUP = "mirror"
export const FLOW = "flow"

export interface WorkerParts {
  readonly name: string
  readonly lanes: number
  /** Share mode: `ordering: partition`. */
  readonly keepsOrder: boolean
  readonly plan: Plan
  readonly loop: Loop
  readonly dice: Dice
  readonly history: History
  readonly network: Network
  readonly source: Embedded
  readonly target: Embedded
  /** Consumer mode. */
  readonly membership: (member: string, gate: Gate) => MakeMembership
  /** What the control topic would show: a replay is requested and has not started. */
  readonly isReplayPending: () => boolean
  /** A lane with equal offsets reports that a partition differs from its source. */
  readonly onBlocked: (partition: number) => void
  /** Receives defects (bugs), not expected failures. */
  readonly onDefect: (defect: unknown) => void
}

const CLIENT_SETTINGS = { "request.timeout.ms": "4000", "metadata.max.age.ms": "30000" }
const RESTART_MS = 300
const POLL_WAIT_MS = 300
const REPAIR_MS = 2_000

interface LaneParts {
  readonly client: string
  readonly n: number
  readonly cluster: Cluster
  readonly target: Cluster
  readonly candidate: BindingCandidate
  readonly gate: Gate
  readonly repairs: Repairs | null
}

export const transactionalId = (worker: string, lane: string): string => `onceover-${FLOW}-${worker}-${lane}`

export class Worker {
  readonly name: string
  readonly #parts: WorkerParts
  #incarnation = 0
  #gate = new Gate()
  #fiber: Fiber.Fiber<unknown, unknown> | null = null
  #stopping = false
  lanesEnded = 0
  /** Share mode: the last member id of each lane. */
  readonly memberIds = new Map<number, string>()
  /** The lanes are running. */
  isMirroring = false

  constructor(parts: WorkerParts) {
    this.name = parts.name
    this.#parts = parts
  }

  get running(): boolean {
    return this.#fiber !== null
  }
  get frozen(): boolean {
    return this.#gate.closed
  }
  /** The client name of the current incarnation. */
  get client(): string {
    return `${this.name}.${this.#incarnation}`
  }
  get transactionalIds(): ReadonlyArray<string> {
    return Array.from({ length: this.#parts.lanes }, (_, n) => transactionalId(this.name, String(n)))
  }

  start(): void {
    const { dice, history, loop } = this.#parts
    this.#incarnation++
    this.#gate = new Gate()
    this.#stopping = false
    history.add(this.client, `starts with ${this.#parts.lanes} lane(s)`)
    const logger = Logger.make(({ message }) => void history.add(this.client, `log: ${String(message)}`))
    const program = this.#supervised(this.client, this.#gate).pipe(
      Effect.provideService(Clock.Clock, loop.clock(this.#gate)),
      Effect.provideService(Random.Random, dice.service),
      Effect.provideService(Scheduler.Scheduler, loop.scheduler),
      Effect.provideService(Logger.CurrentLoggers, new Set([logger]))
    )
    this.#fiber = Effect.runFork(program, { scheduler: loop.scheduler })
    this.#fiber.addObserver((exit) => {
      if (Exit.isFailure(exit) && Cause.hasDies(exit.cause)) this.#parts.onDefect(Cause.squash(exit.cause))
    })
  }

  /** Like SIGKILL: no further request leaves the process, but those already sent still arrive. */
  crash(): void {
    const { history, network, source, target } = this.#parts
    if (this.#fiber === null) return
    history.add(this.client, "is killed")
    this.isMirroring = false
    network.cut.add(this.client)
    // The brokers see closed connections.
    source.disconnect(this.client)
    target.disconnect(this.client)
    this.#gate.open()
    // Its finalizers run without effect and are not awaited.
    this.#fiber.interruptUnsafe()
    this.#fiber = null
  }

  freeze(): void {
    this.#parts.history.add(this.client, "is stopped (SIGSTOP)")
    this.#gate.close()
  }
  thaw(): void {
    if (!this.#gate.closed) return
    this.#parts.history.add(this.client, "goes on (SIGCONT)")
    this.#gate.open()
  }
  /** A clean shutdown: lanes finish their rounds and release their records. */
  stop(): void {
    this.#stopping = true
  }

  #supervised(client: string, gate: Gate): Effect.Effect<void> {
    const { history } = this.#parts
    return Effect.gen({ self: this }, function*() {
      while (!this.#stopping) {
        const exit = yield* Effect.exit(Effect.scoped(this.#run(client, gate)))
        if (client === this.client) this.isMirroring = false
        if (Exit.isSuccess(exit)) return
        if (Cause.hasInterruptsOnly(exit.cause)) return
        this.lanesEnded++
        const error = Cause.squash(exit.cause)
        if (Cause.hasDies(exit.cause)) throw error
        history.add(client, `ends, and begins again: ${error instanceof Error ? error.message : String(error)}`)
        yield* Effect.sleep(RESTART_MS)
      }
    })
  }

  #run(client: string, gate: Gate) {
    return Effect.gen({ self: this }, function*() {
      const { onDefect, source: from, target: to } = this.#parts
      const source = yield* clientOf(from, client, gate, CLIENT_SETTINGS, onDefect)
      const target = yield* clientOf(to, client, gate, CLIENT_SETTINGS, onDefect)
      const candidate = this.#candidate(client, source, target)
      if (this.#parts.plan.replays && candidate.ledger !== undefined) {
        // A flow checks the control topic after it has read the ledger, and restarts if it has missed a replay.
        const wasPending = this.#parts.isReplayPending()
        if (!wasPending) yield* (yield* candidate.ledger).reader.toEnd
        if (wasPending || this.#parts.isReplayPending()) return yield* Effect.fail(new Error("a replay is pending"))
      }
      this.isMirroring = true
      const byMap = repairsByMap(this.#parts.plan) ? yield* this.#mapRepairs(client, source, target, candidate) : null
      const repairs = this.#parts.plan.deliveryLimit === null && this.#parts.plan.ordering === "none"
        ? null
        : byMap?.repairs ?? (yield* this.#repairs(client, source, target, candidate))
      const lanes = Array.from({ length: this.#parts.lanes }, (_, n) =>
        this.#lane({
          client,
          n,
          cluster: source,
          target,
          candidate,
          gate,
          repairs
        }))
      // Where the group archives nothing, repair would only hide a sequencer that is stuck.
      const repairing = this.#parts.plan.deliveryLimit === null ? null : repairs?.run
      const mirroring = Effect.raceFirst(
        Effect.all([...lanes, ...byMap === null ? [] : [byMap.lane]], { concurrency: "unbounded", discard: true }),
        repairing ?? Effect.never
      )
      yield* this.#parts.plan.replays ? Effect.raceFirst(mirroring, watchLedger(candidate)) : mirroring
    })
  }

  #candidate(client: string, source: Cluster, target: Cluster): BindingCandidate {
    const { history, plan } = this.#parts
    const settings = {
      transactionTimeoutMs: plan.transactionTimeoutMs,
      requestTimeoutMs: 4_000,
      // A mirror gives up on an unreachable broker after this long. The simulation's clients do not avoid brokers.
      ...plan.late !== null && { deliveryTimeoutMs: plan.transactionTimeoutMs / 3 }
    }
    if (plan.binding === "at-least-once") return atLeastOnce({ cluster: target, settings })
    if (plan.binding === "equal-offsets") return equalOffsets({ source, target })
    if (plan.binding === "kip-1289") {
      return kip1289({
        hasOffsetMap: true,
        maySourceWrite: Effect.succeed(true),
        source,
        target,
        groupProtocol: "share",
        settings,
        repairTransactionalId: transactionalId("all", "repair"),
        transactionalId: (lane) => transactionalId(this.name, lane)
      })
    }
    return ledger({
      source,
      target,
      flow: FLOW,
      patienceMs: plan.patienceMs,
      snapshots: { entries: plan.snapshotEntries, bytes: Infinity },
      log: (level, message) => history.add(client, `${level}: ${message}`),
      settings,
      transactionalId: (lane) => transactionalId(this.name, lane)
    })
  }

  /** Sets up repair as a flow does. */
  #repairs(client: string, source: Cluster, target: Cluster, candidate: BindingCandidate) {
    const { history, keepsOrder, plan } = this.#parts
    return Effect.gen(function*() {
      if (candidate.ledger === undefined) return null
      const group = {
        mode: "share",
        source,
        target,
        ledger: yield* candidate.ledger,
        flow: FLOW,
        groupId: GROUP,
        readCommitted: true,
        offsetReset: "earliest",
        firstOffset: () => 0,
        ownMembers: () => [],
        onLedgerLost: "fail",
        controlLog: {
          cached: () => new Map(),
          read: Effect.succeed(new Map()),
          write: () => Effect.void,
          problem: () => null
        },
        intervalMs: REPAIR_MS,
        ...(keepsOrder ? { takeoverMs: plan.patienceMs } : {}),
        topics: () => [{ source: TOPIC, sourceId: "", target: TARGET_TOPIC, partitions: plan.partitions }],
        onRepaired: (records: number) => history.add(client, `has repaired ${records} record(s)`),
        log: (level: string, message: string) => history.add(client, `${level}: ${message}`)
      } as const
      const { checkAllUseLedger } = yield* prepareLedger(group)
      return yield* makeRepairsWithLedger({ ...group, checkAllUseLedger })
    })
  }

  /** Sets up repair without the ledger as a flow does. Every worker takes itself for the leader, as several may. */
  #mapRepairs(client: string, source: Cluster, target: Cluster, candidate: BindingCandidate) {
    const { history, plan } = this.#parts
    const log = (level: string, message: string) => void history.add(client, `${level}: ${message}`)
    return Effect.gen({ self: this }, function*() {
      const problem = yield* ensureOffsetsTopic(target, FLOW)
      if (problem !== null) return yield* Effect.fail(new Error(problem))
      const sourceId = this.#parts.source.state.topics.get(TOPIC)?.id ?? ""
      const group = {
        source,
        target,
        flow: FLOW,
        groupId: GROUP,
        mode: "share",
        readCommitted: true,
        offsetReset: "earliest",
        firstOffset: () => 0,
        controlLog: yield* makeControlLog({ target, flow: FLOW, log }),
        topics: () => [{ source: TOPIC, sourceId, target: TARGET_TOPIC, partitions: plan.partitions }],
        log
      } as const
      const map = yield* openOffsetsTopic(target, FLOW, this.#sourceClusterId)
      const backlog = new RepairBacklog(group, map)
      const repairs = yield* makeRepairsWithoutLedger({
        ...group,
        backlog,
        binding: candidate.name,
        isLeader: () => true,
        intervalMs: REPAIR_MS,
        onRepaired: (records) => history.add(client, `has repaired ${records} record(s)`)
      })
      const binding = yield* candidate.makeForRepair?.({ ...NO_WRITE_CHECKS, name: "repair" }, backlog.awaitWhole) ??
        Effect.succeed(null)
      const lane = binding === null
        ? Effect.void
        : Effect.scoped(runLane(this.#laneOptions(`${client}/repair`, toRepairSource(repairs), binding, repairs)))
      return { repairs, lane }
    })
  }

  get #sourceClusterId(): string {
    return this.#parts.source.state.clusterId
  }

  /** Sets up the binding as a flow does. `restart` fails if the flow must restart. */
  #equalLane(name: string, { cluster: source, target }: LaneParts) {
    const { history, onBlocked } = this.#parts
    const log = (level: string, message: string) => void history.add(name, `${level}: ${message}`)
    return Effect.gen(function*() {
      const controlLog = yield* makeControlLog({ target, flow: FLOW, log })
      const restart = yield* Deferred.make<never, Error>()
      const state = new FlowState({
        name: FLOW,
        source: "",
        target: "",
        mode: "consumer",
        lanes: 1,
        wanted: "",
        wallMs: 0
      })
      state.block = ({ partition }, reason) =>
        /is shifted|did not write/.test(reason) ? onBlocked(partition) : undefined
      const lane = new EqualLane({
        source,
        target,
        controlLog,
        state,
        log,
        purpose: name,
        task: "padding",
        maxPadding: Infinity,
        settings: { ...defaultProducerSettings, requestTimeoutMs: 4_000 },
        producerId: yield* ensureProducerId(target, controlLog),
        expirationMs: yield* readExpirationMs(target),
        beforeWrite: Effect.void,
        targetOf: () => TARGET_TOPIC,
        topicIdOf: () => undefined,
        findConflict: () => null,
        recreate: () => Effect.void,
        restart: (reason) => Deferred.doneUnsafe(restart, Effect.fail(new Error(reason)))
      })
      return { lane, restart: Deferred.await(restart) }
    })
  }

  #lane(of: LaneParts) {
    const { candidate, client, cluster, gate, n, repairs } = of
    const { plan } = this.#parts
    const name = `${client}/${n}`
    return Effect.scoped(Effect.gen({ self: this }, function*() {
      const equal = plan.equal === null ? undefined : yield* this.#equalLane(name, of)
      const source: Source<unknown> = {
        ...plan.mode === "consumer"
          ? yield* this.#groupSource(name, cluster, gate, candidate, equal?.lane)
          : yield* this.#shareSource(name, cluster),
        log: openSourceLog({ cluster, purpose: `refetch:${name}`, readCommitted: true })
      }
      const member = source.member?.()
      if (member) this.memberIds.set(n, member.memberId)
      // A flow uses the same order.
      const binding = yield* candidate.make({
        ...NO_WRITE_CHECKS,
        name: String(n),
        member: () => source.member?.() ?? null,
        ownBinding: equal?.lane.binding
      })
      const full = repairs === null || candidate.makeForRepair !== undefined
        ? equal?.lane.wrap(source) ?? source
        : withRepairs(source, repairs)
      const mutated = full.ordering === undefined ? undefined : plan.mutations.ordering?.(full.ordering)
      // The check sends requests, which would change what the seeds of the other canaries do.
      const checked = plan.replays && candidate.ledger !== undefined
        ? withGenerationCheck(binding, yield* candidate.ledger)
        : binding
      const mirror = (equal?.lane.runLane ?? runLane)(
        this.#laneOptions(name, mutated === undefined ? full : { ...full, ordering: mutated }, checked, repairs)
      )
      yield* equal === undefined ? mirror : Effect.raceFirst(mirror, equal.restart)
    }))
  }

  #laneOptions(name: string, source: Source<unknown>, binding: Binding, repairs: Repairs | null): LaneOptions<unknown> {
    const { plan } = this.#parts
    return {
      source,
      binding,
      ...(plan.gatherMs === 0 ? {} : { limits: { maxRecords: 40, maxBytes: 1_000_000, maxLatencyMs: plan.gatherMs } }),
      ...(repairsByMap(plan)
        ? { offsetMapBatches: makeMapRecordBuilder(offsetsTopicName(FLOW), this.#sourceClusterId) }
        : {}),
      resolveTarget: () => Effect.succeed({ ok: true, rules: { targetTopic: TARGET_TOPIC, chain: null } }),
      ensureOutput: () => Effect.succeed(null),
      onTopicMissing: () => {},
      admit: () => null,
      deadLetter: null,
      onRecordRefused: "block",
      errorsTolerance: "none",
      events: repairs === null ? this.#events(name) : withRepairEvents(this.#events(name), repairs),
      stopping: () => this.#stopping
    }
  }

  #shareSource(name: string, cluster: Cluster) {
    const { history } = this.#parts
    return makeShareSource({
      consumer: {
        cluster,
        groupId: GROUP,
        topics: [TOPIC],
        mode: "explicit",
        closeTimeoutMs: 2_000,
        requestTimeoutMs: 4_000
      },
      maxWaitMs: POLL_WAIT_MS,
      maxBytes: 1_000_000,
      maxRecords: 50,
      deliveryLimit: Infinity,
      onEvent: (event) => {
        if (event.kind === "fenced" || event.kind === "lost" || event.kind === "sessionLost") {
          history.add(name, `share: ${JSON.stringify(event)}`)
        }
      }
    })
  }

  #groupSource(name: string, cluster: Cluster, gate: Gate, { ledger }: BindingCandidate, equal?: EqualLane) {
    const { history, loop, membership, plan } = this.#parts
    const said = (level: string, message: string) => void history.add(name, `${level}: ${message}`)
    return Effect.flatMap(ledger ?? Effect.succeed(null), (known) =>
      makeGroupSource({
        consumer: {
          ...(known === null ? {} : { startAt: makeLedgerStartAt(known, () => 0, () => Effect.void, said) }),
          ...equal && { startAt: equal.startAt },
          cluster,
          settings: {
            "bootstrap.servers": "embedded:1",
            "auto.offset.reset": "earliest",
            "isolation.level": "read_committed"
          },
          groupId: GROUP,
          protocol: "classic",
          name,
          commitIntervalMs: 200,
          closeTimeoutMs: Math.min(2_000, plan.sessionTimeoutMs),
          membership: membership(name, gate)
        },
        topics: [TOPIC],
        maxWaitMs: POLL_WAIT_MS,
        maxBytes: 1_000_000,
        onForget: (partitions) => equal?.onForget(partitions),
        onStall: ({ partition }, reason) =>
          history.add(name, reason === null ? `${partition} goes on` : `${partition} stands: ${reason}`),
        wallMs: () => loop.nowMs
      }))
  }

  #events(name: string): LaneEvents {
    const { history } = this.#parts
    const ranges = (all: ReadonlyArray<{ readonly first: number; readonly last: number }>) => format(rangeSet(all))
    return {
      acquired: (delivery) => history.add(name, `has ${delivery.partition}: ${ranges(delivery.ranges)}`),
      alreadyDone: (delivery, done) => history.add(name, `finds ${delivery.partition}: ${format(done)} done`),
      overtaken: (delivery, late) => history.add(name, `drops ${delivery.partition}: ${format(late)}`),
      mirrored: (delivery, unit) => history.add(name, `mirrored ${delivery.partition}: ${ranges(unit.accept)}`),
      acknowledged: (delivery, acks, settled) => {
        const what = settled.refused === 0 ? "settled" : `not settled (${settled.reason})`
        history.add(name, `${what} ${delivery.partition}: ${ranges(acks)}`)
      },
      writeStarted: () => () => {},
      transaction: (outcome) => history.add(name, `transaction ${outcome}`),
      blocked: (delivery, reason) =>
        history.add(name, `holds ${delivery.partition}: ${ranges(delivery.ranges)}: ${reason}`),
      rejected: () => {},
      unblocked: () => {},
      deadLettered: () => {},
      skipped: () => {}
    }
  }
}
