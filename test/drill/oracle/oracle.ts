/**
 * What the drill knows about one mirrored topic: what applications wrote and read, and what commands printed. The other files of
 * this folder judge by it. None of them reads onceover's own topics or groups.
 */
import type { Invocation } from "../invocation.ts"
import type { Route, Settings } from "../setup.ts"
import { type Entry, type Log, type Move, toValues, type View } from "../view.ts"
import { Reader } from "./reader.ts"
import type { TopicState } from "./topicState.ts"
import { listValues, type Violation } from "./violation.ts"

/** A record that an application wrote. Its value is unique. */
export interface Written {
  readonly value: string
  readonly log: Log
  readonly offset: number
  /** The direction at the time. */
  readonly route: Route
  /** The target rejects it. */
  readonly isPoison: boolean
  readonly mayPrecedeStart: boolean
  /** How often it has appeared on the target, and how often it must. */
  copies: number
  owed: number
  /** The commands that may have requested another copy of it. */
  readonly replays: Set<Invocation>
  /** `maybe`: a `skip` or `--pass-over` covered it, but its outcome is unknown. */
  skipped: "no" | "maybe" | "yes"
}

/** Something unusual that happened to a topic. Each check names the incidents that can explain its result. */
export type Incident =
  | "poison"
  | "late-start"
  | "skip"
  | "replay"
  | "late-copies"
  | "unmapped-copies"
  | "source-gap"
  | "source-deleted"
  | "source-restored"
  | "target-deleted"
  | "target-expired"
  | "target-grown"
  | "both-sides-written"

export class Oracle {
  /** The current direction. */
  route: Route
  /** More than one while a command runs, or if its outcome is unknown. */
  states: ReadonlyArray<TopicState> = ["mirroring"]
  /** The states before the commands that run now. */
  statesBefore: ReadonlyArray<TopicState> = this.states
  /** The commands that overlap now, with each record's copies at their start. */
  readonly commands = new Map<Invocation, ReadonlyMap<Written, number>>()
  /** The target had no such topic when the latest command began. */
  lackedTarget = false
  /** Nothing has happened on the source, or to a topic, since a planned promotion. */
  isSettled = false
  /** A replay may be stored, and no command has shown that it has started. */
  mayAwaitRequestedReplay = false
  /** The ids of deleted target topics, until a copy in their successor or a caught-up job shows that the refill has started. */
  readonly unrefilledIds = new Set<string>()
  /** A `pause` has covered the topic since the last `resume`. */
  wasPaused = false
  /** A `reverse` is running, or has ended without a known outcome. */
  isReversing = false
  /** The values of `--stranded` in the present reversal. */
  readonly strandedChoices = new Set<string | undefined>()
  /** The end offset of each target log when `reverse` made it one. */
  endsAtReversal: ReadonlyMap<Log, number> = new Map()
  /** The ids of target topics that existed at a promotion. */
  readonly promotedIds = new Set<string>()
  /** The partition count to which the operator has grown the target topic. */
  grownTo = 0
  readonly incidents = new Set<Incident>()
  /** Compaction is no incident. It only explains why the copy has more records. */
  wasSourceCompacted = false

  /** By value. */
  readonly written = new Map<string, Written>()
  /** The first offset of each source log that was mirrored. */
  readonly firstCopied = new Map<Log, number>()
  /** The partitions in which the source has deleted offsets that the flow may not have passed. */
  readonly gaps = new Set<number>()
  /** The records that each restore has lost. */
  readonly lostLogs = new Set<Log>()
  /** The values that a cluster no longer had while it was the primary. */
  readonly purged = new Set<string>()
  /** The records that were deleted before they were mirrored, until a message reports that. */
  readonly unreportedLosses = new Set<Written>()
  /** No reader sees a copy whose transaction commits after the operator has deleted the target topic. */
  readonly #mayHaveDeletedCopy = new Set<Written>()
  /** The ids of the topics whose retention.ms is 1. A recreated topic does not inherit that. */
  readonly shortRetentionIds = new Set<string>()
  /** The operator has allowed dead-letter records. */
  mayDeadLetter = false
  /** The manual or the report says that a frozen process may still write. */
  mayLeak = false

  /** By group name. */
  readonly readers: ReadonlyMap<string, Reader>
  /** Moves that end after an open transaction. They are judged once its outcome is known. */
  pendingMoves: ReadonlyArray<Move> = []
  /** The offsets moved since a process was frozen as it sent an OffsetCommit, which Kafka cannot fence. Each may move once. */
  movedSinceFreeze: Set<string> | null = null

  readonly settings: Settings
  readonly fail: (invariant: Violation["invariant"], rule: string, detail: string) => void
  readonly #view: View

  constructor(
    route: Route,
    view: View,
    settings: Settings,
    groups: ReadonlyArray<string>,
    onViolation: (violation: Violation) => void
  ) {
    this.route = route
    this.#view = view
    this.settings = settings
    this.readers = new Map(groups.map((group) => [group, new Reader()]))
    this.fail = (invariant, rule, detail) => onViolation({ invariant, rule, detail })
  }

  get sources(): ReadonlyArray<Log> {
    return this.#view.logs(this.route.source, this.route.topic)
  }
  get targets(): ReadonlyArray<Log> {
    return this.#view.logs(this.route.target, this.route.targetTopic)
  }
  /** Every record of the present source topic is past its retention. */
  get hasShortRetention(): boolean {
    return this.sources.some(({ topicId }) => this.shortRetentionIds.has(topicId))
  }
  /** The flow has mirrored a record of the present source topic. */
  get isStarted(): boolean {
    return this.route.turns > 0 || this.sources.some((log) => this.firstCopied.has(log))
  }
  /** Whether an application has produced to the present target topic, even a record that was aborted or deleted since. */
  get isTargetWritten(): boolean {
    return this.written.values().some(({ log }) => this.targets.includes(log))
  }
  get mayAwaitReplay(): boolean {
    return this.mayAwaitRequestedReplay || this.unrefilledIds.size > 0
  }
  /** The topic has a problem of its own, which may need the operator. */
  get hasTrouble(): boolean {
    return this.had("poison", "source-gap", "source-deleted", "target-deleted")
  }

  get hasEqualOffsets(): boolean {
    return this.settings["offsets"] === "equal"
  }
  get isExactlyOnce(): boolean {
    return this.settings["delivery.guarantee"] === undefined
  }
  get #startsAtLatest(): boolean {
    return this.settings["auto.offset.reset"] === "latest" ||
      ("topic.start" in this.settings && this.route.topic.endsWith("orders"))
  }

  is(state: TopicState): boolean {
    return this.states.every((one) => one === state)
  }

  had(...incidents: ReadonlyArray<Incident>): boolean {
    return incidents.some((incident) => this.incidents.has(incident))
  }

  toRecords(entries: ReadonlyArray<Entry>): ReadonlyArray<Written> {
    return entries.map(({ value }) => this.written.get(value)!)
  }

  isLeftOut({ isPoison, skipped }: Written): boolean {
    return skipped !== "no" || (isPoison && this.mayDeadLetter)
  }

  /** A restore has moved the record to a log of its own (standby/disks.ts), and the group has not read it. */
  isLostUnread(group: string, { log, value }: Written): boolean {
    return this.lostLogs.has(log) && !this.readers.get(group)!.read.has(value)
  }

  /** `replay --dead-letters` may have appended it, out of order and without the service's knowledge. */
  mayBeLate({ isPoison }: Written): boolean {
    return isPoison && this.had("late-copies")
  }

  isOwed(record: Written): boolean {
    const isAfterStart = record.offset >= (this.firstCopied.get(record.log) ?? Infinity)
    return !this.isLeftOut(record) && record.copies < Math.max(record.owed, isAfterStart ? 1 : 0)
  }

  /** The source's records that have yet to reach the target. */
  get missing(): ReadonlyArray<Written> {
    return this.sources.flatMap((log) => this.toRecords(log.slice())).filter((record) => this.isOwed(record))
  }

  /** The records that only the target has. */
  get targetOnly(): ReadonlyArray<Written> {
    return this.targets.flatMap((log) => this.toRecords(log.slice())).filter(({ log }) =>
      log.side === this.route.target
    )
  }

  describeMissing(): string {
    return `${this.route.targetTopic} on ${this.route.target} lacks ${listValues(this.missing)}`
  }

  // What applications and the operator did

  wrote(log: Log, offset: number, value: string, isPoison: boolean): void {
    const mayPrecedeStart = log.side === this.route.source && this.#startsAtLatest && !this.isStarted
    const owed = log.side === this.route.source && !mayPrecedeStart ? 1 : 0
    const replays = new Set(this.commands.keys().filter(({ name }) => name === "replay"))
    this.written.set(value, {
      value,
      log,
      offset,
      route: this.route,
      isPoison,
      mayPrecedeStart,
      copies: 0,
      owed,
      replays,
      skipped: "no"
    })
    if (log.side === this.route.source) this.isSettled = false
    if (mayPrecedeStart) this.incidents.add("late-start")
    if (isPoison) this.incidents.add("poison")
  }

  /** The group's own commit or, without `read`, an offset reset. */
  committed(group: string, log: Log, offset: number, read: ReadonlyArray<Entry> | null): void {
    const reader = this.readers.get(group)!
    if (read === null) reader.reset(log, offset)
    else reader.consume(read)
    log.committed.set(group, offset)
    reader.committedSinceMove.add(log.side)
    if (log.side !== this.route.source) return
    if (read === null) reader.forget(this.#listRewoundOnTarget(log, offset))
    reader.pass(log.entries.filter((entry) => entry.offset < offset))
    this.isSettled = false
  }

  /** A reset also rewinds the group over the stranded records that follow its new position on the old primary. */
  #listRewoundOnTarget(log: Log, offset: number): ReadonlyArray<Entry> {
    const entries = this.targets[log.partition]?.slice() ?? []
    const next = log.slice(offset)[0]?.value
    const index = entries.findLastIndex(({ value }) => value === next)
    return index < 0 ? [] : entries.slice(index).filter(({ value }) => this.written.get(value)!.skipped === "yes")
  }

  /** The operator has decided that no group needs these records. */
  abandon(records: ReadonlyArray<{ readonly value: string }>): void {
    for (const reader of this.readers.values()) reader.pass(records)
  }

  /** Retention or the operator is about to delete the records before `offset`. */
  deletingRecords(log: Log, offset: number): void {
    this.isSettled = false
    if (log.side !== this.route.source) return void this.incidents.add("target-expired")
    const copied = toValues(this.targets.flatMap((target) => target.slice()))
    const last = log.entries.findLast(({ value }) => copied.has(value))?.offset ?? -1
    const deleted = this.toRecords(log.slice(0, offset))
    if (!this.isExactlyOnce || offset > last + 1 || deleted.some(({ value }) => !copied.has(value))) {
      this.incidents.add("source-gap")
      this.gaps.add(log.partition)
    }
    if (!this.isStarted) return
    for (const record of deleted) {
      const isUnmirrored = record.copies === 0 && !this.#mayHaveDeletedCopy.has(record)
      if (isUnmirrored && this.isOwed(record)) this.unreportedLosses.add(record)
    }
  }

  /** The operator is about to delete the source topic or the target topic. */
  deletingTopic(side: Log["side"]): void {
    this.isSettled = false
    const records = this.sources.flatMap((log) => this.toRecords(log.entries))
    if (side === this.route.target) {
      this.incidents.add("target-deleted")
      // The flow refills a deleted copy with a replay of its own.
      if (this.settings["on.target.recreated"] !== "fail") {
        for (const { topicId } of this.targets) this.unrefilledIds.add(topicId)
      }
      for (const record of records) if (record.copies > 0) record.owed = record.copies + 1
      for (const [group, reader] of this.readers) {
        // The deletion takes the offsets along, so the group is back at those that it has on the source.
        for (const log of this.sources) reader.forget(log.slice(log.committed.get(group)))
      }
      for (const { end, next, partition } of this.targets) {
        const waiting = records.filter((record) => record.log.partition === partition && record.copies === 0)
        // An open transaction has at most one record for each offset past the last stable one.
        for (const record of waiting.slice(0, Math.max(0, end - next))) this.#mayHaveDeletedCopy.add(record)
      }
      return
    }
    this.incidents.add("source-deleted")
    for (const { partition } of this.sources) this.gaps.add(partition)
    this.unreportedLosses.clear()
    // Deleting a topic abandons what its groups have not read.
    this.abandon([...records, ...this.written.values().filter(({ log }) => this.sources.includes(log))])
  }
}
