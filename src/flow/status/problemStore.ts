/**
 * The one store of a flow's findings in this process. An owner reports by replacing its own list. The store dates each finding,
 * applies the grace period, sets the metric, and has each cause logged when it starts and ends. /status is a projection of it.
 */
import { type Clock, Effect } from "effect"
import { isAccepted } from "../../config/acceptedFindings.ts"
import type { Log } from "../../util/log.ts"
import type { ConditionLevel } from "../../util/logOnChange.ts"
import { monotonicMs } from "../../kafka/wire/retry.ts"
import { findDefinition } from "../../catalog/catalog.ts"
import { type Finding, nameSubject } from "../findings/finding.ts"
import { CauseLog, type DatedFinding, EventLog } from "./problemLog.ts"
import { isNote, needsAttention, type ProblemOwner } from "./problems.ts"
import { repeatAfterRest } from "../../util/pace.ts"

export interface ProblemOutputs {
  readonly clock: Clock.Clock
  readonly log: Log
  readonly setCount: (task: string, problems: number) => void
}

/** A task that has a row in /status. */
export interface ListedTask {
  readonly name: string
  readonly problems: ReadonlyArray<DatedFinding>
  /** When it last reported. Null once it is withdrawn. */
  readonly atMs: number | null
  readonly isElsewhere: boolean
}

interface OwnerEntry {
  owner: ProblemOwner
  readonly parts: Map<string, ReadonlyArray<DatedFinding>>
  readonly log: CauseLog
  atMs: number | null
  isListed: boolean
  /** What its findings block, as of the last one. */
  blocks?: "flow" | "partition" | undefined
  /** Its problems have changed since they were last published, or one of them waits for a period to end. */
  isDue: boolean
}

const TICK_MS = 1_000

/** A problem keeps its onset when only its message or its cause changes. */
const identify = (problem: Finding): string =>
  [problem.code, isNote(problem), nameSubject(problem), problem.id, problem.cause?.process].join()

/** The failover check makes an accepted finding a note, and so must a task that reports the same one. */
const noteAccepted = (accepted: ReadonlyArray<string>, finding: Finding): Finding =>
  isAccepted(accepted, finding.code, finding.subject) ? { ...finding, severity: "note" } : finding

export class ProblemStore {
  readonly #entries = new Map<string, OwnerEntry>()
  readonly #events = new EventLog()
  /** Null in a preview, which has no log and no metrics. */
  #outputs: ProblemOutputs | null = null
  #accepted: ReadonlyArray<string> = []
  #wasBlocked = false
  /** When the first finding that blocks the flow or a partition began, or the last one ended. */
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
    const entry: OwnerEntry = this.#entries.get(owner.name) ??
      { owner, parts: new Map(), log: new CauseLog(), atMs: null, isListed: false, isDue: false }
    this.#entries.set(owner.name, entry)
    entry.owner = owner
    entry.isListed ||= owner.isAlwaysListed === true
    return entry
  }

  /** Replaces the owner's problems. An owner that learns of them one by one, such as per partition, replaces only one `part`. */
  report(owner: ProblemOwner, problems: ReadonlyArray<Finding>, part = ""): void {
    const entry = this.#open(owner)
    const before = new Map(entry.parts.get(part)?.map((one) => [identify(one), one]))
    const now = { sinceMs: this.#wallMs, monotonicSinceMs: this.#monotonicMs }
    const dated = problems.map((found) => {
      const problem = owner.isTask === true ? noteAccepted(this.#accepted, found) : found
      const { monotonicSinceMs, sinceMs } = before.get(identify(problem)) ?? now
      return { ...problem, owner, sinceMs, monotonicSinceMs }
    })
    if (dated[0] === undefined) entry.parts.delete(part)
    else {
      entry.parts.set(part, dated)
      entry.blocks = findDefinition(dated[0].code)?.blocks
    }
    entry.atMs = now.sinceMs
    entry.isDue = true
    if (entry.blocks !== undefined) this.#dateBlockage()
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

  /** Withdraws whatever blocks the flow or a partition. */
  withdrawBlockages(): void {
    for (const { blocks, owner } of this.#entries.values()) if (blocks !== undefined) this.withdraw(owner)
  }

  /** Logs something that happened to one subject, and has no end. Of many events of one `kind`, most are only counted. */
  announce(kind: string, level: ConditionLevel, subject: string, message: string): void {
    if (this.#outputs === null) return
    this.#events.add({ kind, level, subject, message }, this.#monotonicMs, this.#outputs.log)
  }

  #dateBlockage(): void {
    const isBlocked = this.#entries.values().some(({ blocks, parts }) => blocks !== undefined && parts.size > 0)
    if (isBlocked !== this.#wasBlocked) this.blockageChangedAtMs = this.#wallMs
    this.#wasBlocked = isBlocked
  }

  #listShown({ owner, parts }: OwnerEntry): ReadonlyArray<DatedFinding> {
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
    // The other findings in /status have metrics of their own, such as onceover_blocked_partitions.
    const isCounted = owner.isTask === true || entry.blocks === "flow"
    if (isCounted && entry.isListed) setCount(owner.name, shown.filter(needsAttention).length)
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
  listOf(owner: ProblemOwner, part?: string): ReadonlyArray<DatedFinding> {
    const entry = this.#entries.get(owner.name)
    if (entry === undefined) return []
    return part === undefined ? this.#listShown(entry) : entry.parts.get(part) ?? []
  }

  /** What /status shows, apart from the blocked partitions, of which there may be thousands. */
  list(): ReadonlyArray<DatedFinding> {
    return [...this.#entries.values()].flatMap((entry) =>
      entry.owner.isHidden === true || entry.blocks === "partition" ? [] : this.#listShown(entry)
    )
  }

  listTasks(): ReadonlyArray<ListedTask> {
    return [...this.#entries.values()].filter(({ isListed, owner }) => owner.isTask === true && isListed)
      .map((entry) => ({
        name: entry.owner.name,
        problems: this.#listShown(entry),
        atMs: entry.atMs,
        isElsewhere: entry.atMs === null && entry.owner.isAlwaysListed === true
      }))
  }
}
