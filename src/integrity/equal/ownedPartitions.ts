/**
 * The partitions that the group has assigned to one lane: what their target logs hold, and whether they may be written.
 *
 * With `offsets: equal`, a record must land at its source offset, so a lane may append only if it knows where the target's log ends.
 * This class caches each log (`refresh`), and checks its end again before a write (`confirmEnds`). An empty log gets a
 * `firstOffset`, which is the source's log start offset, and is padded up to there.
 *
 * A log with a `problem` takes no records. It has "diverged" if it can never equal the source again, because a batch landed at
 * another offset or the source has lost records (`compareWithSource`).
 */
import { Clock, Effect, Option } from "effect"
import { describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import {
  listReachableHighWatermarks,
  listReachableStartOffsets,
  type TopicLogs
} from "../../kafka/admin/listOffsets.ts"
import type { GapError } from "../../kafka/group/errors.ts"
import type { Log } from "../../util/log.ts"
import { skipAvoidedBrokers } from "../../kafka/wire/avoidedBrokers.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import {
  describeLateStart,
  describeOvertaken,
  describeTruncatedSource,
  describeUnknownEnd,
  findStartProblem
} from "./messages.ts"
import { type FindLostOffset, makeLostOffsetSearch } from "./sourceHistory.ts"
import {
  type EqualPartition,
  isUnbegun,
  type LogReading,
  findStoredProducerId,
  readTargetLogs,
  type TargetLog,
  toSequence,
  toUnreadable
} from "./targetLogs.ts"
import { type LeaderRequest, queryPartitions } from "../../txn/ledger/leaderRequests.ts"
import { describeProducers } from "../../kafka/wire/messages/describeProducers.ts"
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"
import type { ResponseOf } from "../../kafka/wire/protocol/schema.ts"
import { planDivergence, planEqualStart, readEqualLogs } from "../../flow/state/equalLogs.ts"

// Reads what a leader remembers of the flow's producer, which outlasts the deletion of its records.

type Described = ResponseOf<typeof describeProducers>["topics"][number]["partitions"][number]

const ACTIVE_PRODUCERS: LeaderRequest<Described, Described["activeProducers"]> = {
  api: describeProducers.name,
  send: (cluster, leader, led, options) => {
    const topics = Array.from(led, ([name, partitionIndexes]) => ({ name, partitionIndexes }))
    return cluster.request(leader, describeProducers, { topics }, options)
  },
  read: ({ activeProducers }) => activeProducers
}

/** Whether the flow's producer wrote the target partition up to this end offset. False if that could not be determined. */
const hasWrittenUpTo = (
  cluster: Cluster,
  { partition, target: topic }: EqualPartition,
  producerId: ProducerId | null,
  end: number
): Effect.Effect<boolean> =>
  Effect.map(
    queryPartitions({ cluster, purpose: "equal-offsets" }, ACTIVE_PRODUCERS, [{ topic, partition }]),
    ({ found }) =>
      found.flatMap(([, producers]) => producers)
        .some((one) => one.producerId === producerId && one.lastSequence === toSequence(end - 1))
  )

/** An end offset that was seen longer ago than this may be outdated: the process was idle or frozen. */
export const FRESH_MS = 1_000
const COMPARISONS_AT_ONCE = 250

export interface OwnedPartition extends EqualPartition {
  /** Null until it is read, and after a failed write. */
  log: TargetLog | null
  /** Why the log could not be read, and how many times in a row. */
  error: string | null
  failedReads: number
  /** When the request that last showed the log's end was sent. Monotonic. */
  checkedAtMs: number
  /** Whether the broker has acknowledged a batch since the log was last read in full. */
  isConfirmed: boolean
  /** A read of the log that began before this version is discarded. Infinity during a write. */
  version: number
  /** The source offsets below this one may not be delivered to the lane again. */
  position: number
  /** The gap at which the consumer has stopped. */
  gap: GapError | null
  /** The interruption after which the source was found to have the log's records (`Cluster.findInterruption`). Null before that. */
  comparedAfterMs: number | null
}

export interface OwnedPartitionsOptions {
  readonly source: Cluster
  readonly target: Cluster
  readonly controlLog: Pick<ControlLog, "read" | "write">
  readonly maxPadding: number
  readonly log: Log
  /** Why the configuration forbids writing this partition, or null. `isNew`: its target has no record yet. */
  readonly findConflict: (at: EqualPartition, isNew: boolean) => string | null
  /** Creates a target topic that was deleted, or adds the partition to it. */
  readonly recreate: (at: EqualPartition) => Effect.Effect<unknown, WireError>
  /** Restarts the flow, because a consumer finds its position only when it is assigned a partition. */
  readonly restart: (reason: string) => void
}

const toLogs = (partitions: ReadonlyArray<EqualPartition>, side: "topic" | "target"): ReadonlyArray<TopicLogs> =>
  partitions.map((at) => ({ source: at[side], partitions: at.partition + 1 }))

export const listCompacted = (cluster: Cluster, topics: ReadonlyArray<string>) =>
  Effect.map(
    describeTopicConfigs(cluster, [...new Set(topics)], ["cleanup.policy"]),
    (found) =>
      new Set(
        [...found].flatMap(([topic, configs]) =>
          configs.ok && valuesOf(configs.settings).get("cleanup.policy")?.includes("compact") === true ? [topic] : []
        )
      )
  )

/** The first source offset that the target still needs. */
export const nextOffsetOf = ({ end, firstOffset }: TargetLog): number => Math.max(end, firstOffset ?? 0)

/** Where a deleted predecessor of the target partition began. The consumer's position may be lost along with it. */
const findEarlierStart = (records: ControlRecords, at: EqualPartition, { targetId }: TargetLog): number | null => {
  const starts = readEqualLogs(records).listStarts().flatMap((start) =>
    start.targetId !== targetId && start.topicId === at.topicId && start.partition === at.partition
      ? [start.offset]
      : []
  )
  return starts.length === 0 ? null : Math.max(...starts)
}

/** Whether a log has no mirrored record to show where it continues: it is new, or its records are deleted and the group is behind. */
const needsStart = (log: TargetLog, position: number): boolean => {
  const isEmptied = log.start === log.end && log.end > Math.max(log.firstOffset ?? 0, position)
  return log.problem === null && (isUnbegun(log) || isEmptied)
}

export type StartDecision =
  | { readonly kind: "keep" }
  | { readonly kind: "begin"; readonly firstOffset: number }
  | { readonly kind: "refuse"; readonly problem: string }
  /** Continuing at the log's end would skip source records, unless the flow's own producer has written up to there. */
  | { readonly kind: "confirm-writer" }

/** Decides where a log without a mirrored record continues. */
export const decideStart = (
  log: TargetLog,
  source: { readonly logStart: number; readonly isCompacted: boolean },
  maxPadding: number
): StartDecision => {
  if (!isUnbegun(log)) return { kind: log.end <= source.logStart ? "keep" : "confirm-writer" }
  if (log.firstOffset !== null && source.logStart <= log.firstOffset) return { kind: "keep" }
  const problem = findStartProblem(source.isCompacted, source.logStart, maxPadding)
  return problem === null ? { kind: "begin", firstOffset: source.logStart } : { kind: "refuse", problem }
}

export class OwnedPartitions {
  readonly #options: OwnedPartitionsOptions
  readonly #onChange: (at: OwnedPartition) => Effect.Effect<void>
  readonly byName = new Map<string, OwnedPartition>()
  /** The DivergedRecords that are not stored yet. */
  readonly #diverged = new Map<string, string>()
  readonly #findLostOffset: FindLostOffset
  #version = 0

  constructor(options: OwnedPartitionsOptions, onChange: (at: OwnedPartition) => Effect.Effect<void>) {
    this.#options = options
    this.#onChange = onChange
    this.#findLostOffset = makeLostOffsetSearch(options.source, options.target)
  }

  filter(test: (at: OwnedPartition) => boolean): ReadonlyArray<OwnedPartition> {
    return [...this.byName.values()].filter(test)
  }

  has(at: OwnedPartition): boolean {
    return this.byName.get(partitionNameOf(at)) === at
  }

  add(at: EqualPartition, position: number): OwnedPartition {
    const unread = { log: null, error: null, failedReads: 0, checkedAtMs: -Infinity, isConfirmed: false, version: 0 }
    const owned = { ...at, ...unread, position, gap: null, comparedAfterMs: null }
    this.byName.set(partitionNameOf(at), owned)
    return owned
  }

  /** Call after changing the log. */
  setLog(at: OwnedPartition, log: TargetLog | null): void {
    at.log = log
    at.version = ++this.#version
  }

  /** Blocks the partition permanently. That is stored, because retention will delete the evidence. */
  diverge(
    at: OwnedPartition,
    log: TargetLog,
    offset: number,
    problem: string,
    truncatedAtMs?: number
  ): Effect.Effect<void> {
    const value = { offset, problem, ...truncatedAtMs !== undefined && { truncatedAtMs } }
    this.#diverged.set(...planDivergence({ targetId: log.targetId, partition: at.partition }, value))
    this.setLog(at, { ...log, problem })
    return Effect.andThen(this.#onChange(at), Effect.ignore(this.#storeDiverged()))
  }

  #divergeFromTruncated(at: OwnedPartition, log: TargetLog, offset: number): Effect.Effect<void> {
    return Effect.flatMap(
      Clock.currentTimeMillis,
      (wallMs) => this.diverge(at, log, offset, describeTruncatedSource(at), wallMs)
    )
  }

  #storeDiverged(): Effect.Effect<void, WireError> {
    const records = [...this.#diverged]
    return Effect.map(this.#options.controlLog.write(records), () => {
      for (const [key] of records) this.#diverged.delete(key)
    })
  }

  /** Reads the logs, and recreates the target topics that are missing. */
  readonly #read = Effect.fnUntraced(
    { self: this },
    function*(this: OwnedPartitions, partitions: ReadonlyArray<OwnedPartition>) {
      const { controlLog, findConflict, recreate, target } = this.#options
      yield* this.#storeDiverged()
      const readings = new Map(yield* readTargetLogs(target, controlLog.read, partitions, ({ log }) => log))
      const missing = partitions.filter((at) => readings.get(at)?.kind === "missing")
      for (const at of missing) yield* recreate(at)
      for (const [at, reading] of yield* readTargetLogs(target, controlLog.read, missing)) readings.set(at, reading)
      for (const [at, reading] of readings) {
        if (reading.kind !== "read") continue
        const problem = reading.log.problem ?? findConflict(at, isUnbegun(reading.log))
        readings.set(at, { kind: "read", log: { ...reading.log, problem } })
      }
      const empty = [...readings].flatMap(([at, one]) =>
        one.kind === "read" && needsStart(one.log, at.position) ? [at] : []
      )
      return empty.length === 0 ? readings : new Map([...readings, ...yield* this.#startEmptyLogs(empty)])
    }
  )

  /** Until a log has a record, its first offset follows the source's log start offset, and is stored. */
  readonly #startEmptyLogs = Effect.fnUntraced(
    { self: this },
    function*(this: OwnedPartitions, empty: ReadonlyArray<OwnedPartition>) {
      const { controlLog, maxPadding, source, target } = this.#options
      const starts = (yield* listReachableStartOffsets(source, toLogs(empty, "topic"))).found
      const compacted = yield* listCompacted(source, empty.map(({ topic }) => topic))
      const stored = yield* controlLog.read
      const records: Array<readonly [string, string]> = []
      // The logs are read again, or a process that was frozen would declare another's records to be padding.
      const readings = new Map<OwnedPartition, LogReading>(yield* readTargetLogs(target, controlLog.read, empty))
      for (const [at, reading] of readings) {
        if (reading.kind !== "read" || !needsStart(reading.log, at.position)) continue
        const { log } = reading
        const logStart = starts.get(partitionNameOf(at))
        if (logStart === undefined) {
          readings.set(at, toUnreadable("the source's log start offset is unknown"))
          continue
        }
        const amend = (change: Partial<TargetLog>) => readings.set(at, { kind: "read", log: { ...log, ...change } })
        const decision = decideStart(log, { logStart, isCompacted: compacted.has(at.topic) }, maxPadding)
        if (decision.kind === "refuse") {
          amend({ problem: decision.problem })
        } else if (decision.kind === "confirm-writer") {
          // A process may have been killed between its last write and its offset commit.
          const isOwn = yield* hasWrittenUpTo(target, at, findStoredProducerId(yield* controlLog.read), log.end)
          if (!isOwn) amend({ problem: describeUnknownEnd(at, log.end) })
        } else if (decision.kind === "begin") {
          const { firstOffset } = decision
          amend({ firstOffset })
          records.push(planEqualStart({ ...at, targetId: log.targetId, offset: firstOffset }))
          this.#warnOfLateStart(stored, at, log, firstOffset)
        }
      }
      yield* controlLog.write(records)
      return readings
    }
  )

  #warnOfLateStart(stored: ControlRecords, at: OwnedPartition, log: TargetLog, firstOffset: number): void {
    const firstUnread = Math.max(findEarlierStart(stored, at, log) ?? at.position, log.firstOffset ?? 0)
    const event = { kind: "a partition started after deleted records", subject: partitionNameOf(at) }
    if (firstOffset > firstUnread) this.#options.log("warn", describeLateStart(at, firstUnread, firstOffset), event)
  }

  /**
   * Compares the consumer's position with the offset that the target needs next. A gap's `to` is where the consumer could resume:
   * the log start if the gap is "expired", and otherwise where the source was truncated.
   */
  #checkPosition(at: OwnedPartition, log: TargetLog): Effect.Effect<void> {
    const { gap, position } = at
    const next = nextOffsetOf(log)
    if (gap !== null && gap.kind !== "expired" && gap.to < next) {
      return this.#divergeFromTruncated(at, log, gap.to)
    }
    // The consumer has stopped at a gap, but the source still has what the target needs.
    const isGapHarmless = gap !== null && (gap.kind !== "expired" || gap.to <= next)
    if (position > next || isGapHarmless) {
      this.#options.restart(`restarting the flow, because the target needs ${partitionNameOf(at)} from offset ${next}`)
    } else if (gap !== null && gap.from <= next) at.log = { ...log, problem: describeOvertaken(at, next, gap.to) }
    return Effect.void
  }

  /** Reads the logs of these partitions. `isStarting`: their consumer will start where the target needs it. */
  refresh(partitions: ReadonlyArray<OwnedPartition>, isStarting = false): Effect.Effect<void> {
    return partitions.length === 0 ? Effect.void : Effect.gen({ self: this }, function*() {
      const version = ++this.#version
      const checkedAtMs = yield* nowMs
      const readings = yield* Effect.catch(
        this.#read(partitions),
        ({ message }) => Effect.succeed(partitions.map((at) => [at, toUnreadable(message)] as const))
      )
      for (const [at, reading] of readings) {
        if (version < at.version || !this.has(at)) continue
        if (reading.kind !== "read") {
          const error = `could not read ${partitionName(at.target, at.partition)} on the target: ${reading.reason}`
          Object.assign(at, { version, checkedAtMs, log: null, error, failedReads: at.failedReads + 1 })
        } else {
          const { log } = reading
          at.isConfirmed &&= log.end === at.log?.end && log.start < log.end
          Object.assign(at, { version, checkedAtMs, log, error: null, failedReads: 0 })
          if (log.problem === null && isStarting) at.position = nextOffsetOf(log)
          if (log.problem === null) yield* this.#checkPosition(at, log)
        }
        yield* this.#onChange(at)
      }
    })
  }

  /** Whether the source may have been restored since the log was last compared with it. */
  needsComparison({ comparedAfterMs, log, partition, topic }: OwnedPartition): boolean {
    return log?.problem === null && comparedAfterMs !== this.#options.source.findInterruption(topic, partition)
  }

  /** Blocks the partitions whose records the source has lost. One that cannot be compared now still needs its comparison. */
  compareWithSource(partitions: ReadonlyArray<OwnedPartition>): Effect.Effect<void> {
    const compare = Effect.fnUntraced({ self: this }, function*(this: OwnedPartitions, at: OwnedPartition) {
      const { log } = at
      if (log === null || !this.needsComparison(at)) return
      const interruptedAtMs = this.#options.source.findInterruption(at.topic, at.partition)
      const lost = yield* this.#findLostOffset(at, log)
      if (lost === null) at.comparedAfterMs = interruptedAtMs
      else if (at.log?.targetId === log.targetId) yield* this.#divergeFromTruncated(at, at.log, lost)
    })
    return Effect.forEach(partitions, (at) => Effect.ignore(skipAvoidedBrokers(compare(at))), {
      concurrency: COMPARISONS_AT_ONCE,
      discard: true
    })
  }

  /** Call before a write. Finds what other writers have appended while the lane was idle or frozen. */
  confirmEnds(partitions: ReadonlyArray<OwnedPartition>): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      // The process may also freeze during the first attempt. The second counts however long it takes.
      for (let attempt = 0; attempt < 2; attempt++) {
        const now = yield* nowMs
        const stale = partitions.filter((at) => now - at.checkedAtMs > FRESH_MS && at.log !== null)
        if (stale.length === 0) return
        const ends = Option.getOrNull(
          yield* Effect.option(listReachableHighWatermarks(this.#options.target, toLogs(stale, "target")))
        )
        const changed: Array<OwnedPartition> = []
        for (const at of stale) {
          const end = ends?.found.get(partitionName(at.target, at.partition))
          // An empty log ends at the same offset after its topic was recreated.
          if (end !== at.log?.end || end === 0) changed.push(at)
          else at.checkedAtMs = now
        }
        yield* this.refresh(changed)
      }
    })
  }
}
