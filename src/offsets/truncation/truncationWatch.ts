/**
 * Replays a source partition whose log was truncated, by an unclean leader election or a restore from a backup. Its new records
 * reuse offsets that the ledger and the group count as done, and would otherwise be skipped.
 *
 * A lane holds a partition's records after a start, a lost connection or an election, until the log has been checked (checkLogs.ts)
 * and its epoch stored (knownLogs.ts). So it mirrors no new record before the replay does, and they arrive once and in order.
 */
import { Effect, Fiber, Option, type Scope } from "effect"
import type { FlowCommands } from "../../flow/commands/flowCommands.ts"
import { findLastGeneration, findReplay } from "../../flow/commands/replays.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import { formatProblem } from "../../flow/status/problems.ts"
import type { EndOffsets } from "../../kafka/admin/endOffsets.ts"
import type { GapError } from "../../kafka/group/errors.ts"
import { skipAvoidedBrokers } from "../../kafka/wire/avoidedBrokers.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionIndexes, partitionName } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { WaitReason } from "../../mirror/queueItem.ts"
import { type DeliveredBatch, type Delivery, lastOffsetOf } from "../../mirror/sources/delivery.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { Signal } from "../../util/signal.ts"
import type { FoundGap } from "../gaps/sourceGaps.ts"
import { type MirroredPartition, toSourcePartition } from "../map/snapshot.ts"
import { orderReplays } from "../replay/orderReplays.ts"
import { BatchBudget, STORE_INTERVAL_MS, type StoredBatchState } from "./batchBudget.ts"
import {
  type CheckedFlow,
  type CheckedLog,
  type CheckedPartition,
  checkLogs,
  nameOf,
  type Truncation
} from "./checkLogs.ts"
import {
  type BatchPrint,
  compareEpochs,
  type KnownLog,
  KnownLogs,
  type LogDoubt,
  type LostOffsets,
  mergeProgress
} from "./knownLogs.ts"
import {
  describeDoubt,
  type DoubtContext,
  toDoubtfulGap,
  toDoubtProblem,
  toTruncationGap,
  toTruncationProblem,
  TRUNCATIONS
} from "./reports.ts"
import { planGapResets, planSkipRemovals, type ReusedOffsets } from "./reusedOffsets.ts"

export interface WatchedFlow
  extends
    Pick<ConnectedFlow, "clusters" | "config" | "controlLog" | "flow">,
    Pick<CheckedFlow, "readCopies" | "recordsAtStart">
{
  readonly state: Pick<FlowState, "partitions" | "problems">
  readonly topics: {
    readonly list: ReadonlyArray<MirroredTopic>
    readonly find: (name: string) => MirroredTopic | undefined
  }
  readonly follower: { readonly commands: Pick<FlowCommands, "may"> }
  /** By partition name: the offset after the last one that any process has processed. */
  readonly readProcessed: (
    partitions: ReadonlyArray<MirroredPartition>
  ) => Effect.Effect<ReadonlyMap<string, number>, Error>
  /** A consumer group's members validate its offsets themselves, and an operator may have reset them. A restore resets either group. */
  readonly progressIn: "ledger" | "share" | "consumer"
  readonly hasOffsetMap: boolean
  /** Whether a record of the topic may have no copy to compare it with. Only a stored batch then reveals a restore after a kill. */
  readonly mayLackCopies: (topic: MirroredTopic) => boolean
  readonly onGaps: (gaps: ReadonlyArray<FoundGap>) => Effect.Effect<void, WireError>
}

/** What this run of the flow has found out about a partition. */
interface PartitionWatch extends StoredBatchState {
  /** The interruption after which the last check has passed (`Cluster.findInterruption`). Null before the first. */
  checkedAfterMs: number | null
  /** The last check has left nothing open. */
  isSettled: boolean
  /** Since that check, a lane has taken records that it had fetched before the interruption. */
  hasUncheckedRecords: boolean
  /** The last batch that a lane has taken before the log was known. */
  firstBatch: BatchPrint | null
  reported: LostOffsets | null
  isChecking: boolean
  wasShort: boolean
  /** What the lag polls or the offset map have shown as processed. The lag of a log that has shrunk no longer does. */
  processedEnd: number
  /** The latest epoch that a lane has held, and the latest that was held before a successful check. */
  heldEpoch: number
  passedEpoch: number
  /** The same for the epochs that groups have committed. */
  committedEpoch: number
  passedCommittedEpoch: number
  /** It stays until the flow restarts for the replay. */
  found: { readonly truncation: Truncation; isReported: boolean; refusal: string | null } | null
}

/** By partition name: what was true when a check began. */
interface StartedCheck {
  readonly before: ReadonlyMap<string, Pick<PartitionWatch, "checkedAfterMs" | "passedEpoch" | "passedCommittedEpoch">>
  /** What another process had stored, if that is later than what this one knew. */
  readonly later: ReadonlyMap<string, KnownLog | undefined>
}

const CHECKING: WaitReason = {
  reason: "the source's log could not yet be checked for a truncation",
  cause: { cluster: "source" },
  quietMs: 15_000,
  maxBackoffMs: 200
}
/** An unavailable control topic must not keep the flow from its topics. */
const CONTROL_TIMEOUT_MS = 2_000
/** One election moves many partitions, and one check serves them all. */
const GATHER_MS = 10
const RETRY_MS = 500
/** How long a partition that has its verdict waits for the others of its check. */
const VERDICT_WAIT_MS = 1_000
/** A log that is too short takes two checks, and a broker that has just started may fail some. */
const MAX_CHECKS = 4

const keyOf = ({ source, sourceId }: MirroredTopic): string => `${source} ${sourceId}`

const listPartitions = (topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<MirroredPartition> =>
  topics.flatMap((topic) => partitionIndexes(topic.partitions).map((partition) => ({ topic, partition })))

const toBatchPrint = (batch: DeliveredBatch): BatchPrint => ({
  lastOffset: lastOffsetOf(batch),
  maxTimestamp: Number(batch.view.maxTimestamp),
  crc: batch.view.crc
})

export class TruncationWatch {
  readonly #flow: WatchedFlow
  readonly #logs: KnownLogs
  /** By topic name and id, and then by partition. */
  readonly #watches = new Map<string, Array<PartitionWatch>>()
  readonly #due = new Map<string, MirroredPartition>()
  readonly #hasWork = new Signal()
  readonly #budget = new BatchBudget()
  #hasFoundRestore = false

  constructor(flow: WatchedFlow) {
    this.#flow = flow
    this.#logs = new KnownLogs(flow.controlLog.cached)
    this.#reportProblems()
    // The check then overlaps the time in which the lanes join their group.
    for (const at of this.#listPartitions()) if (this.#logs.of(at.topic)[at.partition] !== undefined) this.#request(at)
  }

  /** A promoted topic is not replayed. `reverse` reports its truncation. */
  #isWatched({ source }: MirroredTopic): boolean {
    return this.#flow.follower.commands.may("replays", source)
  }

  #listTopics(): ReadonlyArray<MirroredTopic> {
    return this.#flow.topics.list.filter((topic) => this.#isWatched(topic))
  }

  #listPartitions(): ReadonlyArray<MirroredPartition> {
    return listPartitions(this.#listTopics())
  }

  #watchOf({ partition, topic }: MirroredPartition): PartitionWatch {
    const key = keyOf(topic)
    const watches = this.#watches.get(key) ?? []
    this.#watches.set(key, watches)
    return watches[partition] ??= {
      checkedAfterMs: null,
      isSettled: false,
      hasUncheckedRecords: false,
      hasRecentBatch: false,
      batchStoredAtMs: 0,
      firstBatch: null,
      reported: null,
      isChecking: false,
      wasShort: false,
      processedEnd: 0,
      heldEpoch: -1,
      passedEpoch: -1,
      committedEpoch: -1,
      passedCommittedEpoch: -1,
      found: null
    }
  }

  #request(at: MirroredPartition): void {
    if (this.#watchOf(at).isChecking) return
    this.#due.set(nameOf(at), at)
    this.#hasWork.notify()
  }

  #findGeneration(at: MirroredPartition): number {
    return findReplay(this.#flow.recordsAtStart, toSourcePartition(at))?.generation ?? 0
  }

  #markTruncated(at: MirroredPartition, range: LostOffsets): void {
    const foundIn = this.#findGeneration(at)
    this.#watchOf(at).found ??= { truncation: { ...range, foundIn }, isReported: false, refusal: null }
  }

  #findInterruption({ partition, topic }: MirroredPartition): number {
    return this.#flow.clusters.source.findInterruption(topic.source, partition)
  }

  #wasInterrupted(at: MirroredPartition): boolean {
    return this.#watchOf(at).checkedAfterMs !== this.#findInterruption(at)
  }

  #findDoubt(at: MirroredPartition): LogDoubt | null {
    const known = this.#logs.of(at.topic)[at.partition]
    return known?.doubt !== undefined && known.generation >= this.#findGeneration(at) ? known.doubt : null
  }

  #describeFlow({ topic }: MirroredPartition): DoubtContext {
    const { config, controlLog, flow, hasOffsetMap } = this.#flow
    const lastGeneration = findLastGeneration(controlLog.cached(), listSourcePartitions(topic))
    return { file: config.path, flow: flow.name, hasOffsetMap, lastGeneration }
  }

  /** Why the partition waits for a replay, or null. */
  #explainReplay(at: MirroredPartition, { found }: PartitionWatch): WaitReason | null {
    if (found !== null) {
      const { refusal, truncation } = found
      if (refusal === null) return CHECKING
      return {
        reason: `the source's log was truncated to offset ${truncation.from}, and the flow cannot replay it: ${refusal}`
      }
    }
    const doubt = this.#findDoubt(at)
    if (doubt === null) return null
    const { remedies = [] } = toDoubtProblem(at, doubt, this.#describeFlow(at))
    return { reason: describeDoubt(doubt, this.#flow), remedies }
  }

  /** Returns why a lane must not mirror or acknowledge the delivery yet, or null if it may. */
  readonly admit = ({ acquiredAtMs, batches, partition, topic: name, topicId }: Delivery): WaitReason | null => {
    const [topic, last] = [this.#flow.topics.find(name), batches.at(-1)]
    if (topic === undefined || wasRecreated(topic.sourceId, topicId) || !this.#isWatched(topic)) return null
    const at = { topic, partition }
    const watch = this.#watchOf(at)
    const replay = this.#explainReplay(at, watch)
    if (replay !== null) return replay
    const logs = this.#logs.of(topic)
    const known = logs[partition]
    if (known === undefined) {
      if (last !== undefined && lastOffsetOf(last) > (watch.firstBatch?.lastOffset ?? -1)) {
        Object.assign(watch, { firstBatch: toBatchPrint(last), hasRecentBatch: true })
      }
      this.#request(at)
      return null
    }
    const isFromBefore = acquiredAtMs <= (watch.checkedAfterMs ?? 0)
    if (watch.hasUncheckedRecords && !isFromBefore) {
      Object.assign(watch, { checkedAfterMs: -1, hasUncheckedRecords: false })
    }
    if (this.#wasInterrupted(at)) {
      this.#request(at)
      return CHECKING
    }
    if (last === undefined) return null
    const [epoch, end] = [last.view.partitionLeaderEpoch, lastOffsetOf(last) + 1]
    if (known.epoch >= 0 && epoch === known.earlier?.epoch && end > known.earlier.end) {
      // The lane has fetched these records before the election, and the new leader lacks them.
      this.#markTruncated(at, { from: known.earlier.end, to: end })
    } else if (known.epoch < 0 || epoch <= Math.max(known.epoch, watch.passedEpoch)) {
      if (end <= (known.lastBatch?.lastOffset ?? -1) + 1) return null
      const lastBatch = toBatchPrint(last)
      logs[partition] = { ...known, end: epoch === known.epoch ? Math.max(end, known.end) : known.end, lastBatch }
      watch.hasUncheckedRecords ||= isFromBefore
      watch.hasRecentBatch = true
      return null
    }
    watch.heldEpoch = Math.max(watch.heldEpoch, epoch)
    this.#request(at)
    return CHECKING
  }

  /** Whether the last check has found the log intact, and still applies. */
  #isIntact(at: MirroredPartition): boolean {
    const { found, isSettled } = this.#watchOf(at)
    return isSettled && found === null && !this.#wasInterrupted(at)
  }

  /** Takes the end offsets of each lag poll, so that a log without new records is checked too. */
  observe({ epochs, high }: EndOffsets): void {
    const { list } = this.#flow.topics
    this.#logs.retain(list)
    const current = new Set(list.map(keyOf))
    for (const key of this.#watches.keys()) if (!current.has(key)) this.#watches.delete(key)
    for (const topic of this.#listTopics()) {
      const logs = this.#logs.of(topic)
      for (const partition of partitionIndexes(topic.partitions)) {
        const [at, name] = [{ topic, partition }, partitionName(topic.source, partition)]
        const [end, known, watch] = [high.get(name), logs[partition], this.#watchOf(at)]
        if (end === undefined || this.#findDoubt(at) !== null) continue
        const { end: lastEnd = 0, lag = null } = this.#flow.state.partitions.get(name) ?? {}
        if (lag !== null) watch.processedEnd = Math.max(watch.processedEnd, lastEnd - lag)
        const isUnchanged = known !== undefined && known.epoch === (epochs.get(name) ?? -1) && end >= known.end
        if (!isUnchanged || !this.#isIntact(at) || watch.hasUncheckedRecords) this.#request(at)
        else if (end > known.end) logs[partition] = { ...known, end }
      }
    }
    this.#reportProblems()
  }

  /** Takes a position that a consumer cannot resume at. Returns true if a replay will move the consumer. */
  readonly takeGap = Effect.fnUntraced({ self: this }, function*(this: TruncationWatch, gap: GapError) {
    const topic = this.#flow.topics.find(gap.topic)
    if (topic === undefined || !this.#isWatched(topic) || gap.kind === "expired") return false
    const at = { topic, partition: gap.partition }
    const watch = this.#watchOf(at)
    if (gap.kind === "truncated") watch.reported = { from: gap.to, to: gap.from }
    else yield* this.#settle([at])
    this.#request(at)
    return watch.reported !== null || this.#explainReplay(at, watch) !== null
  })

  #listProblems() {
    return this.#listPartitions().flatMap((at) => {
      const [{ found }, doubt] = [this.#watchOf(at), this.#findDoubt(at)]
      if (found !== null) return [toTruncationProblem(at, found.truncation, found.refusal)]
      return doubt === null ? [] : [toDoubtProblem(at, doubt, this.#describeFlow(at))]
    })
  }

  #reportProblems(): void {
    this.#flow.state.problems.report(TRUNCATIONS, this.#listProblems())
  }

  /** Another process may have checked a later epoch, and mirrored its records. The progress then proves nothing about this one. */
  #listChecked(partitions: ReadonlyArray<MirroredPartition>, processed: ReadonlyMap<string, number>) {
    return [...Map.groupBy(partitions, ({ topic }) => topic)].flatMap(([topic, own]) => {
      const [logs, stored] = [this.#logs.of(topic), this.#logs.readStored(topic)]
      return own.map((at): CheckedPartition & { readonly later: KnownLog | undefined } => {
        const other = stored[at.partition]
        const known = logs[at.partition] ?? other
        const isOutdated = known !== undefined && other !== undefined && compareEpochs(other, known) > 0
        const { progressIn } = this.#flow
        const { checkedAfterMs, hasUncheckedRecords, reported, wasShort } = this.#watchOf(at)
        return {
          ...at,
          known,
          wasShort,
          reported,
          followsRestore: this.#hasFoundRestore && checkedAfterMs === null,
          wasInterrupted: hasUncheckedRecords || this.#wasInterrupted(at),
          isProgressKnown: !isOutdated && (progressIn === "ledger" || checkedAfterMs !== null),
          processed: isOutdated || progressIn === "consumer" ? 0 : processed.get(nameOf(at)) ?? 0,
          later: isOutdated ? other : undefined
        }
      })
    })
  }

  /** Stores the logs, and only then lets the lanes mirror their epochs. */
  readonly #accept = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, accepted: ReadonlyArray<MirroredPartition & { readonly log: KnownLog }>) {
      const byTopic = [...Map.groupBy(accepted, ({ topic }) => topic)]
      const records = byTopic.flatMap(([topic, own]) => {
        const logs = [...this.#logs.of(topic)]
        for (const { log, partition } of own) logs[partition] = log
        return this.#logs.planRecords(topic, logs)
      })
      if (records.length > 0) {
        yield* Effect.ignore(Effect.timeout(this.#flow.controlLog.write(records), CONTROL_TIMEOUT_MS))
      }
      for (const { log, partition, topic } of accepted) {
        const logs = this.#logs.of(topic)
        const watch = this.#watchOf({ topic, partition })
        const known = logs[partition] ??
          (watch.firstBatch === null ? undefined : { ...log, lastBatch: watch.firstBatch })
        watch.firstBatch = null
        // A lane may have admitted more records of the earlier epoch during the check.
        if (
          !("doubt" in log) && known !== undefined && known.epoch === log.earlier?.epoch && known.end > log.earlier.end
        ) {
          this.#markTruncated({ topic, partition }, { from: log.earlier.end, to: known.end })
        } else logs[partition] = mergeProgress(log, known)
      }
    }
  )

  #forgetOffsets(reused: ReadonlyArray<ReusedOffsets>): Effect.Effect<void, WireError> {
    const { controlLog } = this.#flow
    const records = controlLog.cached()
    return controlLog.write([...planSkipRemovals(records, reused), ...planGapResets(records, reused)])
  }

  readonly #replay = Effect.fnUntraced(
    { self: this },
    function*(
      this: TruncationWatch,
      partitions: ReadonlyArray<MirroredPartition>,
      processed: ReadonlyMap<string, number>
    ) {
      const truncated = partitions.flatMap((at) => {
        const { found } = this.#watchOf(at)
        return found === null ? [] : [{ at, found }]
      })
      if (truncated.length === 0) return
      this.#reportProblems()
      const unreported = truncated.filter(({ found }) => !found.isReported)
      const reused = unreported.map(({ at, found }) => ({ ...toSourcePartition(at), from: found.truncation.from }))
      yield* this.#flow.controlLog.read
      yield* this.#forgetOffsets(reused)
      yield* this.#flow.onGaps(
        unreported.map(({ at, found }) =>
          toTruncationGap(
            at,
            found.truncation,
            Math.max(processed.get(nameOf(at)) ?? 0, this.#watchOf(at).processedEnd)
          )
        )
      )
      for (const { found } of unreported) found.isReported = true
      const orders = truncated.map(({ at, found }) => ({ ...at, ...found.truncation, isTruncated: true }))
      const refusal = yield* Effect.match(orderReplays(this.#flow, orders), {
        onSuccess: () => null,
        onFailure: ({ message }) => message
      })
      for (const { found } of truncated) found.refusal = refusal
      this.#reportProblems()
    }
  )

  /** The operator's replay will end these doubts, and the log's history with them. */
  readonly #storeDoubts = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, checked: ReadonlyArray<CheckedLog>) {
      const fresh = checked.flatMap(([at, verdict]) =>
        verdict.kind === "doubtful" && this.#findDoubt(at) === null ? [{ ...at, ...verdict }] : []
      )
      if (fresh.length === 0) return
      yield* this.#forgetOffsets(fresh.map((at) => ({ ...toSourcePartition(at), from: at.mayReuseFrom })))
      yield* this.#flow.onGaps(fresh.map((at) => toDoubtfulGap(at, at.log, this.#describeFlow(at))))
      yield* this.#accept(fresh)
      this.#reportProblems()
    }
  )

  readonly #applyVerdicts = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, checked: ReadonlyArray<CheckedLog>, { before, later }: StartedCheck) {
      this.#hasFoundRestore ||= checked.some(([, , showsRestore]) => showsRestore)
      const intact = checked.flatMap(([at, verdict]) => {
        const watch = this.#watchOf(at)
        watch.wasShort = verdict.kind === "short"
        if (verdict.kind === "truncated") {
          watch.found ??= { truncation: verdict.truncation, isReported: false, refusal: null }
          watch.processedEnd = Math.max(watch.processedEnd, verdict.mappedEnd)
        }
        return verdict.kind === "intact" ? [{ ...at, log: later.get(nameOf(at)) ?? verdict.log }] : []
      })
      yield* this.#accept(intact)
      for (const at of intact.filter((one) => later.get(nameOf(one)) === undefined)) {
        const watch = this.#watchOf(at)
        // Some brokers report a lower epoch than their batches have.
        Object.assign(watch, before.get(nameOf(at)), { isSettled: true })
        if (this.#logs.of(at.topic)[at.partition]?.lastBatch === at.known?.lastBatch) watch.hasUncheckedRecords = false
        if (at.log.restores !== at.known?.restores) Object.assign(watch, { heldEpoch: -1, passedEpoch: -1 })
      }
      yield* this.#storeDoubts(checked)
    }
  )

  /** A partition that could not be checked stays held, and is requested again by its lane or by the next poll. */
  readonly #check = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, partitions: ReadonlyArray<MirroredPartition>) {
      const { controlLog, readProcessed } = this.#flow
      const before = new Map(partitions.map((at) => [nameOf(at), {
        passedEpoch: this.#watchOf(at).heldEpoch,
        passedCommittedEpoch: this.#watchOf(at).committedEpoch,
        checkedAfterMs: this.#findInterruption(at)
      }]))
      for (const at of partitions) this.#watchOf(at).isSettled = false
      // In this order, because a process stores an epoch before its progress enters it.
      const processed = yield* readProcessed(partitions)
      yield* Effect.ignore(Effect.timeout(controlLog.read, CONTROL_TIMEOUT_MS))
      const open = this.#listChecked(partitions.filter((at) => this.#watchOf(at).found === null), processed)
      const started = { before, later: new Map(open.map((at) => [nameOf(at), at.later])) }
      const pending: Array<CheckedLog> = []
      const checking = yield* Effect.forkScoped(checkLogs(this.#flow, open, (log) => pending.push(log)))
      while (Option.isNone(yield* Effect.timeoutOption(Fiber.join(checking), VERDICT_WAIT_MS))) {
        const checked = pending.splice(0)
        yield* this.#applyVerdicts(checked, started)
        // These may need their next check before the slowest partition has its verdict.
        for (const [at, { kind }] of checked) if (kind === "intact") this.#watchOf(at).isChecking = false
      }
      yield* this.#applyVerdicts(pending, started)
      yield* this.#replay(partitions, processed)
    },
    Effect.scoped,
    Effect.catch(({ message }) => Effect.logDebug(`could not check the source for a truncation: ${message}`)),
    skipAvoidedBrokers
  )

  /** Checks the logs now, and repeats that a few times for those without a verdict. */
  readonly #settle = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, partitions: ReadonlyArray<MirroredPartition>) {
      let open = partitions
      for (let checks = 0; checks < MAX_CHECKS && open.length > 0; checks++) {
        if (checks > 0) yield* Effect.sleep(RETRY_MS)
        yield* this.#check(open)
        open = open.filter((at) => !this.#isIntact(at) && this.#explainReplay(at, this.#watchOf(at)) === null)
      }
    }
  )

  /** Checks the requested partitions. The checks overlap, so that a silent broker delays few of them. */
  get run(): Effect.Effect<never, never, Scope.Scope> {
    return Effect.gen({ self: this }, function*() {
      if (this.#due.size === 0) yield* this.#hasWork.next
      yield* Effect.sleep(GATHER_MS)
      const partitions = [...this.#due.values()]
      this.#due.clear()
      const watches = partitions.map((at) => this.#watchOf(at))
      for (const watch of watches) watch.isChecking = true
      const finish = Effect.sync(() => watches.forEach((watch) => watch.isChecking = false))
      yield* Effect.forkScoped(Effect.andThen(this.#check(partitions), Effect.delay(finish, RETRY_MS)))
    }).pipe(Effect.forever)
  }

  /** For `--until-caught-up`: checks every log. It does not return if the flow will restart for a replay. Returns what is missed. */
  get finish(): Effect.Effect<ReadonlyArray<string>> {
    return Effect.gen({ self: this }, function*() {
      const partitions = this.#listPartitions()
      yield* this.#settle(partitions)
      const willRestart = partitions.some((at) => this.#watchOf(at).found?.refusal === null)
      return willRestart ? yield* Effect.never : this.#listProblems().map(formatProblem)
    })
  }

  /**
   * Whether the log is known to be intact up to a leader epoch that a group has committed. Otherwise this requests its check.
   * A client may commit any epoch, so one check is enough for an epoch that the log does not have.
   */
  readonly confirmIntact = ({ epoch, ...at }: MirroredPartition & { readonly epoch: number }): boolean => {
    if (!this.#isWatched(at.topic)) return true
    const [watch, known] = [this.#watchOf(at), this.#logs.of(at.topic)[at.partition]]
    watch.committedEpoch = epoch
    if (this.#isIntact(at) && (epoch <= (known?.epoch ?? -1) || epoch === watch.passedCommittedEpoch)) return true
    if (watch.found === null && this.#findDoubt(at) === null) this.#request(at)
    return false
  }

  /** Checks the topics' logs now, and returns the topics whose logs are all intact. */
  readonly selectIntact = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, topics: ReadonlyArray<MirroredTopic>) {
      const partitions = listPartitions(topics.filter((topic) => this.#isWatched(topic)))
      if (partitions.length > 0) yield* this.#check(partitions)
      const doubtful = partitions.filter((at) => !this.#isIntact(at))
      return [...new Set(topics).difference(new Set(doubtful.map(({ topic }) => topic)))]
    }
  )

  /** Keeps some stored batches recent, for a start after a kill. */
  get storeRecentBatches(): Effect.Effect<never> {
    return Effect.gen({ self: this }, function*() {
      yield* Effect.sleep(STORE_INTERVAL_MS)
      const recent = listPartitions(this.#listTopics().filter(this.#flow.mayLackCopies))
        .filter((at) => this.#watchOf(at).hasRecentBatch && this.#isIntact(at))
        .map((at) => ({ ...at, watch: this.#watchOf(at) }))
      const selected = this.#budget.select(recent, yield* nowMs)
      const records = [...Map.groupBy(selected, ({ topic }) => topic)].flatMap(([topic, own]) => {
        const chosen = new Set(own.map(({ partition }) => partition))
        return this.#logs.planRecords(
          topic,
          this.#logs.of(topic).map((log, n) => chosen.has(n) ? log : undefined),
          true
        )
      })
      if (yield* Effect.isSuccess(Effect.timeout(this.#flow.controlLog.write(records), CONTROL_TIMEOUT_MS))) return
      for (const { watch } of selected) watch.hasRecentBatch = true
    }).pipe(Effect.forever)
  }

  /** Stores each log's end and last batch, so that the next start can check it without the offset map. */
  get storeEnds(): Effect.Effect<void, WireError> {
    return Effect.suspend(() =>
      this.#flow.controlLog.write(
        this.#listTopics().flatMap((topic) => this.#logs.planRecords(topic, this.#logs.of(topic), true))
      )
    )
  }
}
