/**
 * Takes over from a process that was killed, is frozen, is lost with its machine, or has stepped aside (stepAside.ts). Kafka would
 * keep its partitions for the session timeout (45 seconds by default), and its transactions open until they time out.
 *
 * 1. While its lanes run, a process keeps their member ids and transactional ids in the control topic.
 * 2. The leader takes over from a process that has such a record, but is no longer in the leader election group, or has
 *    stepped aside. A process that starts its lanes takes over from earlier ones with the same instance id, without waiting for that group.
 * 3. A take-over aborts the open transactions, removes the members from the flow's group, and deletes the record. If it cannot
 *    reach a broker, the record stays, and the leader tries again.
 * 4. When the records change, every lane sends heartbeats at once, which bring its new assignment.
 *
 * A take-over does only what Kafka's timeouts would do later, so with the ledger it is safe even if the process is alive. Such a
 * process finds its record deleted, and writes it again with a longer grace period. Without the ledger, a wrong take-over would
 * duplicate records, so such a process writes no record and takes over from none.
 */
import { Effect, Schedule, Schema, type Scope } from "effect"
import { removeMember } from "../kafka/admin/removeMember.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { abortOpenTransaction } from "../txn/ledger/fencing.ts"
import type { ProducerRefused } from "../txn/producer/produceErrors.ts"
import type { Log } from "../util/log.ts"
import { LogOnChange } from "../util/logOnChange.ts"
import { Signal } from "../util/signal.ts"
import type { FlowClusters } from "../flow/connect.ts"
import type { PolledControlLog } from "../flow/control/controlLog.ts"
import { json, OnePart, Text } from "../flow/control/fields.ts"
import type { Election } from "../flow/control/leader.ts"
import { listProcesses } from "../flow/control/otherProcesses.ts"
import { type ControlRecords, defineKind, untilDeleted } from "../flow/control/recordKind.ts"
import { formatMs } from "../util/text.ts"

const RunningLanes = Schema.Struct({
  instance: Text,
  members: Schema.Array(
    Schema.Struct({ protocol: Schema.Literals(["share", "consumer", "classic"]), groupId: Text, memberId: Text })
  ),
  transactionalIds: Schema.Array(Text),
  /** How long the leader waits after the process has left the leader election group. */
  graceMs: Schema.Number
})
type RunningLanes = typeof RunningLanes.Type

/** [process id]: the lanes that the process runs. */
export const RunningLanesRecord = defineKind("lanes", OnePart, json(RunningLanes), untilDeleted("process"))

export const listRunningLanes = (records: ControlRecords): ReadonlyArray<RunningLanes> =>
  RunningLanesRecord.list(records).map(([, lanes]) => lanes)

/** The grace period of a process that was only slow doubles between these bounds. At the maximum, Kafka's timeouts come first. */
const MIN_SLOW_GRACE_MS = 6_000
const MAX_SLOW_GRACE_MS = 48_000
/** After this long without a take-over, the process no longer counts as slow. */
const SLOW_FOR_MS = 3_600_000
/** Outlasts the move of a coordinator that was lost together with the process. */
const TAKE_OVER_TIMEOUT_MS = 20_000
/** The longest that a take-over may delay a start, and that the deletion of a record may delay a shutdown. */
const START_TIMEOUT_MS = 5_000
const DELETE_TIMEOUT_MS = 1_000
const RETRY_MS = 2_000
/** The lanes of a process may start before it has joined the leader election group. */
const JOIN_TIMEOUT_MS = 6_000

export interface EvictionFailure {
  readonly message: string
  /** False if a broker has rejected the request. */
  readonly isRetriable: boolean
}

/** Aborts the lanes' transactions and removes their members. Returns why any of that failed. */
export const evictLanes = Effect.fnUntraced(function*(
  { source, target }: Pick<FlowClusters, "source" | "target">,
  { members, transactionalIds }: Pick<RunningLanes, "members" | "transactionalIds">,
  timeoutMs: number
): Effect.fn.Return<ReadonlyArray<EvictionFailure>> {
  const purpose = `take-over-${transactionalIds[0]}`
  const attempt = (subject: string, step: Effect.Effect<void, WireError | ProducerRefused>) =>
    step.pipe(
      Effect.match({
        onSuccess: () => [],
        onFailure: ({ _tag, message }) => [{ message, isRetriable: _tag === "ConnectionError" }]
      }),
      Effect.timeoutOrElse({
        duration: timeoutMs,
        orElse: () =>
          Effect.succeed([{
            message: `the coordinator of ${subject} did not respond within ${formatMs(timeoutMs)}`,
            isRetriable: true
          }])
      })
    )
  const failures = yield* Effect.all([
    ...transactionalIds.map((id) => attempt(`transactional id ${id}`, abortOpenTransaction(target, purpose, id))),
    ...members.map((member) => attempt(`group ${member.groupId}`, removeMember(source, member)))
  ], { concurrency: "unbounded" }).pipe(Effect.ensuring(target.release(purpose)))
  return failures.flat()
})

export interface TakeOverOptions {
  readonly flow: string
  readonly processId: string
  readonly instance: string
  readonly clusters: Pick<FlowClusters, "source" | "target">
  readonly controlLog: PolledControlLog
  /** Notified after new control records were read. */
  readonly recordsChanged: Signal
  readonly election: Election
  /** This process has stepped aside. Its lanes may be unable to leave their group, so their record stays for the leader. */
  readonly isAside: () => boolean
  readonly log: Log
}

/** How the log names the other process, by the cause of the take-over. */
const TAKEN_OVER = {
  predecessor: (instance: string) => `an earlier run of instance ${instance}`,
  unresponsive: (instance: string) => `the unresponsive instance ${instance}`,
  aside: (instance: string) => `instance ${instance}, which has stepped aside`
}

interface DepartedLanes extends RunningLanes {
  readonly cause: keyof typeof TAKEN_OVER
}

/** The maps are by process id. */
export interface ProcessCensus {
  /** The leader's own instance id. */
  readonly instance: string
  /** The members of the leader election group, with what they have announced. */
  readonly present: ReadonlyMap<string | null, { readonly isAside: boolean } | null>
  /** The other processes' records, from before and from after the request for those members. */
  readonly before: ReadonlyMap<string, RunningLanes>
  readonly after: ReadonlyMap<string, RunningLanes>
}

export const selectDeparted = (
  { after, before, instance, present }: ProcessCensus
): ReadonlyMap<string, DepartedLanes> => {
  const isDeparted = (id: string): boolean => before.has(id) && (!present.has(id) || present.get(id)?.isAside === true)
  const running = new Set([instance, ...[...after].flatMap(([id, lanes]) => isDeparted(id) ? [] : [lanes.instance])])
  const departed = new Map<string, DepartedLanes>()
  for (const [id, lanes] of after) {
    if (!isDeparted(id)) continue
    departed.set(id, {
      ...lanes,
      ...present.has(id) ? { cause: "aside", graceMs: 0 } : { cause: "unresponsive" },
      // An instance that has restarted uses the same transactional ids.
      ...running.has(lanes.instance) && { transactionalIds: [] }
    })
  }
  return departed
}

export class TakeOvers {
  readonly #options: TakeOverOptions
  /** Notified when members may have joined or left the flow's group. */
  readonly groupChanged = new Signal()
  readonly #warnings: LogOnChange
  #slowGraceMs = 0
  #isRegistering = false

  constructor(options: TakeOverOptions) {
    this.#options = options
    this.#warnings = new LogOnChange(options.log)
  }

  /** Whether this process's record may be missing. A take-over removes the lanes first, and deletes the record only at its end. */
  mayBeUnregistered(laneRemovedAtMs: number): boolean {
    return this.#isRegistering || this.#options.controlLog.readAtMs() < laneRemovedAtMs + TAKE_OVER_TIMEOUT_MS
  }

  /** The other processes' lanes, by process id. */
  #listOthers(): ReadonlyMap<string, RunningLanes> {
    const { controlLog, processId } = this.#options
    const others = RunningLanesRecord.list(controlLog.cached()).filter(([[id]]) => id !== processId)
    return new Map(others.map(([[id], lanes]) => [id, lanes]))
  }

  /** Drives `groupChanged`. Only a rebalance of the election reveals the processes that write no record. */
  get watchGroup(): Effect.Effect<never> {
    const { election, recordsChanged } = this.#options
    let before = ""
    const compareRecords = (): void => {
      const now = JSON.stringify([...this.#listOthers()])
      if (now !== before) this.groupChanged.notify()
      before = now
    }
    return Effect.raceFirst(
      recordsChanged.forEach(compareRecords),
      election.rebalanced.forEach(() => this.groupChanged.notify())
    )
  }

  /** Keeps this process's record until the scope closes. Call it before the lanes join their group. */
  register(lanes: Omit<RunningLanes, "instance">): Effect.Effect<void, never, Scope.Scope> {
    const { controlLog, instance, isAside, log, processId, recordsChanged } = this.#options
    const write = Effect.suspend(() => {
      this.#isRegistering = true
      const graceMs = lanes.graceMs + this.#slowGraceMs
      return controlLog.write([RunningLanesRecord.make([processId], { ...lanes, instance, graceMs })])
    }).pipe(
      Effect.retry(Schedule.spaced(RETRY_MS)),
      Effect.ignore,
      Effect.ensuring(Effect.sync(() => this.#isRegistering = false))
    )
    const awaitDeletion = Effect.gen(function*() {
      while (RunningLanesRecord.get(controlLog.cached(), [processId]) !== undefined) yield* recordsChanged.next
      if (isAside()) return yield* Effect.never
    })
    const onTakenOver = (): void => {
      this.#slowGraceMs = Math.min(Math.max(2 * this.#slowGraceMs, MIN_SLOW_GRACE_MS), MAX_SLOW_GRACE_MS)
      this.groupChanged.notify()
      log(
        "warn",
        `another process has taken over this process's partitions, and the lanes are joining again. If this repeats, check for a lack of CPU, a transform that blocks the event loop, an unreliable connection to the target, or a second process with instance.id ${instance}`
      )
    }
    const awaitNewGrace = Effect.timeoutOrElse(Effect.map(awaitDeletion, onTakenOver), {
      duration: SLOW_FOR_MS,
      orElse: () => Effect.sync(() => void (this.#slowGraceMs = 0))
    })
    return Effect.gen({ self: this }, function*() {
      yield* Effect.addFinalizer(() => isAside() ? Effect.void : this.#deleteRecord(processId))
      yield* Effect.forkScoped(Effect.forever(Effect.andThen(write, awaitNewGrace)), { startImmediately: true })
    })
  }

  /** If this fails, the leader deletes the record after a take-over that finds nothing to do. */
  #deleteRecord(processId: string): Effect.Effect<void> {
    const write = this.#options.controlLog.write([RunningLanesRecord.tombstone([processId])])
    return Effect.ignore(Effect.timeout(Effect.interruptible(write), DELETE_TIMEOUT_MS))
  }

  /** Returns whether it is over. Otherwise the record stays, so that the leader tries again. */
  #takeOver(processId: string, lanes: DepartedLanes): Effect.Effect<boolean> {
    const { clusters, log } = this.#options
    const isLeader = lanes.cause !== "predecessor"
    const whom = TAKEN_OVER[lanes.cause](lanes.instance)
    const timeoutMs = isLeader ? TAKE_OVER_TIMEOUT_MS : START_TIMEOUT_MS
    return Effect.flatMap(evictLanes(clusters, lanes, timeoutMs), (failures) => {
      const failure = failures.find(({ isRetriable }) => isRetriable) ?? failures[0]
      const isOver = failure === undefined || (isLeader && !failure.isRetriable)
      const outcome = isOver ? "its partitions wait for Kafka's timeouts" : "the leader will try again"
      const warning = failure && `could not take over from ${whom}, so ${outcome}: ${failure.message}`
      if (warning === undefined) log("info", `took over from ${whom}`)
      else this.#warnings.report(processId, "warn", warning)
      if (isOver) this.#warnings.clear(processId)
      this.groupChanged.notify()
      return isOver ? Effect.as(this.#deleteRecord(processId), true) : Effect.succeed(false)
    })
  }

  /** Must end before this process's lanes start, because they have the predecessor's transactional ids. */
  get takeOverFromPredecessors(): Effect.Effect<void> {
    const { controlLog, instance } = this.#options
    return Effect.suspend(() =>
      Effect.forEach(
        RunningLanesRecord.list(controlLog.cached()).filter(([, lanes]) => lanes.instance === instance),
        ([[id], lanes]) => this.#takeOver(id, { ...lanes, cause: "predecessor" }),
        { concurrency: "unbounded", discard: true }
      )
    )
  }

  /** The lanes of the processes that have stepped aside, or are certainly not in the leader election group, by process id. */
  get #findDeparted() {
    const { clusters, controlLog, flow, instance, processId } = this.#options
    return Effect.gen({ self: this }, function*() {
      const none: ReadonlyMap<string, DepartedLanes> = new Map()
      // The records are read before and after the group, so that a process that starts or stops in between is left alone.
      yield* controlLog.poll
      const before = this.#listOthers()
      if (before.size === 0) return none
      const present = new Map((yield* listProcesses(clusters.target, flow))?.map(({ id, reach }) => [id, reach]))
      // A member without an id may be any process.
      if (!present.has(processId) || present.has(null)) return none
      yield* controlLog.poll
      return selectDeparted({ instance, before, present, after: this.#listOthers() })
    })
  }

  /** A process that cannot reach the election's coordinator starts its lanes without causing a rebalance. */
  #makeNewLanesWatch(): Effect.Effect<void> {
    const seen = new Map<string, string | undefined>()
    const listMembers = () => [...this.#listOthers()].map(([id, { members }]) => [id, members[0]?.memberId] as const)
    return Effect.gen({ self: this }, function*() {
      while (listMembers().every(([id, member]) => seen.get(id) === member)) yield* this.#options.recordsChanged.next
      const members = listMembers()
      yield* Effect.sleep(JOIN_TIMEOUT_MS)
      for (const [id, member] of members) seen.set(id, member)
    })
  }

  /** The leader's task. `isBypassed`: some process mirrors without the ledger (R13). */
  takeOverFromDeparted(isBypassed: () => boolean): Effect.Effect<never> {
    const { election, log } = this.#options
    let dueAtMs: ReadonlyMap<string, number> = new Map()
    /** Returns the time until the next attempt is due, which is infinite if no process is left to take over from. */
    const takeOverDue = Effect.gen({ self: this }, function*() {
      const departed = [...yield* this.#findDeparted]
      const now = yield* nowMs
      dueAtMs = new Map(departed.map(([id, { graceMs }]) => [id, Math.min(dueAtMs.get(id) ?? Infinity, now + graceMs)]))
      const notBeforeMs = isBypassed() ? now + RETRY_MS : election.othersDueAtMs()
      const leftMs = (id: string): number => Math.max(dueAtMs.get(id) ?? now, notBeforeMs) - now
      const waitsMs = yield* Effect.forEach(
        departed,
        ([id, lanes]) =>
          leftMs(id) > 0
            ? Effect.succeed(leftMs(id))
            : Effect.map(this.#takeOver(id, lanes), (isOver) => isOver ? Infinity : RETRY_MS),
        { concurrency: "unbounded" }
      )
      return Math.min(...waitsMs)
    }).pipe(Effect.catch(({ message }) => {
      log("debug", `could not check for unresponsive processes: ${message}`)
      return Effect.succeed(RETRY_MS)
    }))
    return Effect.gen({ self: this }, function*() {
      dueAtMs = new Map()
      const awaitNewLanes = this.#makeNewLanesWatch()
      while (true) {
        const changed = Effect.raceFirst(election.rebalanced.next, awaitNewLanes)
        const waitMs = yield* takeOverDue
        yield* waitMs === Infinity ? changed : Effect.timeoutOption(changed, Math.ceil(waitMs))
      }
    })
  }
}
