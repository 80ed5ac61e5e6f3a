/**
 * The one store of a flow's problems in this process. An owner reports by replacing its own list. The store dates each problem,
 * applies the grace period, sets the metric, and has each cause logged when it starts and ends. /status is a projection of it.
 */
import { type Clock, Effect } from "effect"
import { isAccepted } from "../../config/acceptedFindings.ts"
import type { Log } from "../../util/log.ts"
import type { ConditionLevel } from "../../util/logOnChange.ts"
import { monotonicMs } from "../../kafka/wire/retry.ts"
import { CauseLog, EventLog } from "./problemLog.ts"
import {
  type DatedProblem,
  type FlowProblem,
  isNote,
  nameSubject,
  needsAttention,
  type ProblemOwner
} from "./problems.ts"
import { repeatAfterRest } from "../../util/pace.ts"

export interface ProblemOutputs {
  readonly clock: Clock.Clock
  readonly log: Log
  readonly setCount: (task: string, problems: number) => void
}

/** A task that has a row in /status. */
export interface ListedTask {
  readonly name: string
  readonly problems: ReadonlyArray<DatedProblem>
  /** When it last reported. Null once it is withdrawn. */
  readonly atMs: number | null
  readonly isElsewhere: boolean
}

interface OwnerEntry {
  owner: ProblemOwner
  readonly parts: Map<string, ReadonlyArray<DatedProblem>>
  readonly log: CauseLog
  atMs: number | null
  isListed: boolean
  /** Its problems have changed since they were last published, or one of them waits for a period to end. */
  isDue: boolean
}

const TICK_MS = 1_000

const keyOf = ({ name, shownAs }: ProblemOwner): string => `${shownAs} ${name}`

/** A problem keeps its onset when only its message or its cause changes. */
const identify = (problem: FlowProblem): string =>
  [problem.code, isNote(problem), nameSubject(problem), problem.id, problem.cause?.process].join()

const isBlocking = ({ shownAs }: ProblemOwner): boolean => shownAs === "stall" || shownAs === "partition"

/** The other problems in /status have metrics of their own, such as onceover_blocked_partitions. */
const isCounted = ({ shownAs }: ProblemOwner): boolean => shownAs === "task" || shownAs === "stall"

/** The failover check makes an accepted finding a note, and so must a task that reports the same one. */
const noteAccepted = (accepted: ReadonlyArray<string>, problem: FlowProblem): FlowProblem => {
  const { code = "", subject } = problem
  return subject !== undefined && isAccepted(accepted, code, subject) ? { ...problem, severity: "note" } : problem
}

export class ProblemStore {
  readonly #entries = new Map<string, OwnerEntry>()
  readonly #events = new EventLog()
  /** Null in a preview, which has no log and no metrics. */
  #outputs: ProblemOutputs | null = null
  #accepted: ReadonlyArray<string> = []
  #wasBlocked = false
  /** When the first stall or blocked partition began, or the last one ended. */
  blockageChangedAtMs = -Infinity

  /** Call before the first report. `accepted` has the entries of `failover.accept`. */
  attach(outputs: ProblemOutputs, accepted: ReadonlyArray<string>): void {
    this.#outputs = outputs
    this.#accepted = accepted
  }

  get #wallMs(): number {
    return this.#outputs?.clock.currentTimeMillisUnsafe() ?? 0
  }

  get #monotonicMs(): number {
    return this.#outputs === null ? 0 : monotonicMs(this.#outputs.clock)
  }

  #open(owner: ProblemOwner): OwnerEntry {
    const entry: OwnerEntry = this.#entries.get(keyOf(owner)) ??
      { owner, parts: new Map(), log: new CauseLog(), atMs: null, isListed: false, isDue: false }
    this.#entries.set(keyOf(owner), entry)
    entry.owner = owner
    entry.isListed ||= owner.isAlwaysListed === true
    return entry
  }

  /** Replaces the owner's problems. An owner that learns of them one by one, such as per partition, replaces only one `part`. */
  report(owner: ProblemOwner, problems: ReadonlyArray<FlowProblem>, part = ""): void {
    const entry = this.#open(owner)
    const before = new Map(entry.parts.get(part)?.map((one) => [identify(one), one]))
    const now = { sinceMs: this.#wallMs, monotonicSinceMs: this.#monotonicMs }
    const dated = problems.map((found) => {
      const problem = owner.shownAs === "task" ? noteAccepted(this.#accepted, found) : found
      const { monotonicSinceMs, sinceMs } = before.get(identify(problem)) ?? now
      return { ...problem, owner, sinceMs, monotonicSinceMs }
    })
    if (dated.length === 0) entry.parts.delete(part)
    else entry.parts.set(part, dated)
    entry.atMs = now.sinceMs
    entry.isDue = true
    if (isBlocking(owner)) this.#dateBlockage()
    // Publishing reads all parts, which would be quadratic if each did it.
    if (part === "") this.#publish(entry)
  }

  /** The owner no longer checks, so it is unknown whether its problems have ended. */
  withdraw(owner: ProblemOwner): void {
    const entry = this.#open(owner)
    entry.parts.clear()
    entry.log.forget()
    entry.atMs = null
    this.#dateBlockage()
    this.#publish(entry)
  }

  /** Withdraws every stall and blocked partition. */
  withdrawBlockages(): void {
    for (const { owner } of this.#entries.values()) if (isBlocking(owner)) this.withdraw(owner)
  }

  /** Logs something that happened to one subject, and has no end. Of many events of one `kind`, most are only counted. */
  announce(kind: string, level: ConditionLevel, subject: string, message: string): void {
    if (this.#outputs === null) return
    this.#events.add({ kind, level, subject, message }, this.#monotonicMs, this.#outputs.log)
  }

  #dateBlockage(): void {
    const isBlocked = this.#entries.values().some(({ owner, parts }) => isBlocking(owner) && parts.size > 0)
    if (isBlocked !== this.#wasBlocked) this.blockageChangedAtMs = this.#wallMs
    this.#wasBlocked = isBlocked
  }

  #listShown({ owner, parts }: OwnerEntry): ReadonlyArray<DatedProblem> {
    // Nearly all owners have no problem, and many loops list them all.
    if (parts.size === 0) return []
    const nowMs = this.#monotonicMs
    return [...parts.values()].flat()
      .filter(({ graceMs = owner.graceMs ?? 0, monotonicSinceMs }) => nowMs - monotonicSinceMs >= graceMs)
  }

  #publish(entry: OwnerEntry): void {
    const { owner, parts } = entry
    const shown = this.#listShown(entry)
    entry.isListed ||= shown.length > 0
    if (this.#outputs === null) return
    const { log, setCount } = this.#outputs
    if (isCounted(owner) && entry.isListed) setCount(owner.name, shown.filter(needsAttention).length)
    const isWaiting = entry.log.update(owner, shown, this.#monotonicMs, log)
    entry.isDue = isWaiting || shown.length < [...parts.values()].flat().length
  }

  /** Runs for as long as the flow has a supervisor. */
  get run(): Effect.Effect<never> {
    const flush = (nowMs: () => number) =>
      Effect.sync(() => {
        for (const entry of this.#entries.values()) if (entry.isDue) this.#publish(entry)
        if (this.#outputs !== null) this.#events.flush(nowMs(), this.#outputs.log)
      })
    return Effect.ensuring(repeatAfterRest(flush(() => this.#monotonicMs), TICK_MS), flush(() => Infinity))
  }

  /** The problems of one owner, or of one of its parts. */
  listOf(owner: ProblemOwner, part?: string): ReadonlyArray<DatedProblem> {
    const entry = this.#entries.get(keyOf(owner))
    if (entry === undefined) return []
    return part === undefined ? this.#listShown(entry) : entry.parts.get(part) ?? []
  }

  list(...shownAs: ReadonlyArray<ProblemOwner["shownAs"]>): ReadonlyArray<DatedProblem> {
    return [...this.#entries.values()].flatMap((entry) =>
      shownAs.includes(entry.owner.shownAs) ? this.#listShown(entry) : []
    )
  }

  listTasks(): ReadonlyArray<ListedTask> {
    return [...this.#entries.values()].filter(({ isListed, owner }) => owner.shownAs === "task" && isListed)
      .map((entry) => ({
        name: entry.owner.name,
        problems: this.#listShown(entry),
        atMs: entry.atMs,
        isElsewhere: entry.atMs === null && entry.owner.isAlwaysListed === true
      }))
  }
}
