/**
 * Replays a source partition whose log was truncated, by an unclean leader election or a restore from a backup. Its new records
 * reuse offsets that the ledger and the group count as done, and would otherwise be skipped.
 *
 * A lane holds a partition's records after a start, a lost connection or an election, until the log has been checked (checkLogs.ts)
 * and its epoch stored (knownLogs.ts). So it mirrors no new record before the replay does, and they arrive once and in order.
 * logState.ts decides what each event means for a partition. This class feeds it the events, and stores the results.
 *
 * - Events come from the lanes (`admit`), the lag poll (`observe`), a consumer (`takeGap`) and group sync (`confirmIntact`).
 * - They queue the partition for `#check`, which reads the logs, stores the verdicts, and orders the replay of a truncated log.
 * - The rest serves the next start: `storeEnds` and `#storeRecentBatches` store the fingerprint of each log's last batch.
 *
 * A log's state determines what happens to its records:
 *
 * - They are mirrored if it is "new" (nothing is stored to check it against), or if it has passed a check (`isIntact`).
 * - They wait for a check if it is "unchecked" (after a start or an interruption), "elected" (it has a later leader epoch) or
 *   "suspect" (a consumer has `reported` a loss, or the log `wasShort` in one check, which a second must confirm).
 * - They wait for a replay (`awaitsReplay`) if it is "truncated" or "doubtful". A doubtful log may have lost records at an offset
 *   that the check could not find, so an operator must request its replay.
 *
 * An "interruption" is a lost connection to a partition's leader, after which that broker may have been restored. A "generation"
 * counts a partition's replays, and a "turn" a topic's reversals. What the flow knows of a log holds for one of each.
 */
import { Effect, Fiber, Option, type Scope, Semaphore } from "effect"
import { type FlowCommands, planSkipRemovals } from "../../flow/state/flowCommands.ts"
import { findLastGeneration } from "../../flow/state/replays.ts"
import type { ControlRecord } from "../../flow/control/recordKind.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import type { EndOffsets } from "../../kafka/admin/endOffsets.ts"
import type { GapError } from "../../kafka/group/errors.ts"
import { skipAvoidedBrokers } from "../../kafka/wire/avoidedBrokers.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { WaitReason } from "../../mirror/queueItem.ts"
import { type Delivery, lastOffsetOf } from "../../mirror/sources/delivery.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import type { FoundGap } from "../../progress/gaps/sourceGaps.ts"
import { chooseLater, endOfBatch, fingerprintLastBatch } from "../../offsets/batchFingerprint.ts"
import type { BatchFingerprint } from "../../offsets/record.ts"
import { type MirroredPartition, toSourcePartition } from "../../offsets/snapshot.ts"
import { orderReplays } from "../replay/orderReplays.ts"
import { BatchBudget, STORE_INTERVAL_MS } from "./batchBudget.ts"
import { type CheckedFlow, checkLogs, findGeneration } from "./checkLogs.ts"
import { CheckQueue, RETRY_MS } from "./checkQueue.ts"
import type { LostLookups } from "./compareFingerprints.ts"
import { type FindIntactLogs, listLogs, type QueriedLog } from "./intactLogs.ts"
import type { LogVerdict } from "./judgeLog.ts"
import { compareEpochs, findStoredLog, type KnownLog, planEpochRecord, planProgressRecord } from "./knownLogs.ts"
import { type CheckedPartition, nameOf } from "./logEnds.ts"
import type { Urgency } from "./logSampler.ts"
import {
  applyLogEvent,
  awaitsReplay,
  type CheckScope,
  getLastBatch,
  isIntact,
  type LogEvent,
  type LogState,
  toInitialState,
  trustsLastBatch
} from "./logState.ts"
import {
  describeDoubt,
  type DoubtContext,
  toDoubtfulGap,
  toDoubtProblem,
  toTruncationGap,
  toTruncationProblem,
  TRUNCATIONS
} from "./reports.ts"
import { RestoreEvidence } from "./restoreEvidence.ts"
import { rest } from "../../util/pace.ts"
import { planGapRemoval, planGapResets } from "./reusedOffsets.ts"
import { getTurn } from "../../flow/state/directions.ts"
import type { ReusedOffsets } from "../../flow/state/commandRecords.ts"
import { describeFinding } from "../../flow/findings/finding.ts"

export interface WatchedFlow
  extends
    Pick<ConnectedFlow, "clusters" | "config" | "controlLog" | "flow">,
    Pick<CheckedFlow, "readMap" | "recordsAtStart">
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
  /**
   * Where `readProcessed` reads. Only the ledger outlasts a restore, which resets a group together with the log. A consumer group's
   * offsets prove nothing, because an operator may have reset them, and its members validate them anyway.
   */
  readonly progressIn: "ledger" | "share" | "consumer"
  readonly hasOffsetMap: boolean
  readonly onGaps: (gaps: ReadonlyArray<FoundGap>) => Effect.Effect<void, WireError>
}

interface PartitionWatch {
  readonly at: MirroredPartition
  /** Only `applyLogEvent` changes it. */
  state: LogState
  /** The epochs for which lanes and group sync have requested the next check. */
  requested: Partial<Omit<CheckScope, "afterMs">>
  /** For the report of a loss: how far the flow had come. The lag of a log that has shrunk no longer shows that. */
  processedEnd: number
}

interface TopicWatch {
  readonly topicId: string
  readonly turn: number
  readonly partitions: Array<PartitionWatch>
}

interface StartedCheck {
  readonly watch: PartitionWatch
  /** The state in which the check began. The lanes and other checks may change it meanwhile. */
  readonly before: LogState
  readonly scope: CheckScope
  readonly partition: CheckedPartition
  /** What another process had stored, if that is later than what this one knew. */
  readonly later: KnownLog | undefined
}

type FinishedCheck = StartedCheck & { readonly verdict: LogVerdict }

const CHECKING: WaitReason = {
  reason: "the source's log could not yet be checked for a truncation",
  cause: { cluster: "source" },
  quietMs: 15_000,
  maxBackoffMs: 200
}
/** An unavailable control topic must not keep the flow from its topics. */
const CONTROL_TIMEOUT_MS = 2_000
/** How long a partition that has its verdict waits for the others of its check. */
const VERDICT_WAIT_MS = 1_000
/** A log that is too short takes two checks, and a broker that has just started may fail some. */
const MAX_CHECKS = 4

export class TruncationWatch {
  readonly #flow: WatchedFlow
  /** By source topic. */
  readonly #topics = new Map<string, TopicWatch>()
  /** A partition with waiting records gets a check of its own, so that it never waits for those of idle ones. */
  readonly #queues = { waiting: new CheckQueue<PartitionWatch>(), idle: new CheckQueue<PartitionWatch>() }
  /** Without an offset map, the last batches go to the control topic. Every start reads all of that, so this rations them. */
  readonly #budget = new BatchBudget<PartitionWatch>()
  /** Without an offset map, a log's first verdict may depend on those of the others. */
  readonly #restore: RestoreEvidence<PartitionWatch>
  /** Overlapping checks must store a gap only once. */
  readonly #ordering = Semaphore.makeUnsafe(1)
  readonly #lostLookups: LostLookups = new Map()

  constructor(flow: WatchedFlow) {
    this.#flow = flow
    this.#reportProblems()
    const stored = this.#listWatches().filter(({ state }) => state.kind !== "new")
    this.#restore = new RestoreEvidence(flow.progressIn === "ledger" && !flow.hasOffsetMap ? stored : [])
    // The check then overlaps the time in which the lanes join their group.
    for (const watch of stored) this.#requestIdle(watch)
  }

  /** A promoted topic is not replayed. `reverse` reports its truncation. */
  #isWatched({ source }: MirroredTopic): boolean {
    return this.#flow.follower.commands.may("replays", source)
  }

  #findInterruption({ partition, topic }: MirroredPartition): number {
    return this.#flow.clusters.source.findInterruption(topic.source, partition)
  }

  #apply(watch: PartitionWatch, event: LogEvent): LogState {
    watch.state = applyLogEvent(watch.state, event)
    return watch.state
  }

  /** The client reports no lost connection, so each use of a state polls for one first. */
  #refresh(watch: PartitionWatch): LogState {
    return this.#apply(watch, { kind: "interruption", atMs: this.#findInterruption(watch.at) })
  }

  #watchOf(at: MirroredPartition): PartitionWatch {
    const { partition, topic } = at
    const records = this.#flow.controlLog.cached()
    const turn = getTurn(records, topic.source)
    let known = this.#topics.get(topic.source)
    if (known?.turn !== turn || known.topicId !== topic.sourceId) {
      known = { topicId: topic.sourceId, turn, partitions: [] }
      this.#topics.set(topic.source, known)
    }
    const watch = known.partitions[partition] ??= {
      at: { topic, partition },
      state: toInitialState(findStoredLog(records, at), findGeneration(this.#flow, at)),
      requested: {},
      processedEnd: 0
    }
    this.#refresh(watch)
    return watch
  }

  /** Undefined if the flow does not watch the topic with that id. */
  #findWatch({ partition, topic: name, topicId }: SourcePartition): PartitionWatch | undefined {
    const topic = this.#flow.topics.find(name)
    if (topic === undefined || wasRecreated(topic.sourceId, topicId) || !this.#isWatched(topic)) return undefined
    return this.#watchOf({ topic, partition })
  }

  #listWatches(): ReadonlyArray<PartitionWatch> {
    return listLogs(this.#flow.topics.list.filter((topic) => this.#isWatched(topic))).map((at) => this.#watchOf(at))
  }

  #requestIdle(watch: PartitionWatch): void {
    if (!this.#queues.waiting.has(watch)) this.#queues.idle.request(watch)
  }

  #describeFlow({ topic }: MirroredPartition): DoubtContext {
    const { config, controlLog, flow, hasOffsetMap, topics } = this.#flow
    const lastGeneration = findLastGeneration(
      controlLog.cached(),
      listSourcePartitions(topics.find(topic.source) ?? topic)
    )
    return { file: config.path, flow: flow.name, hasOffsetMap, lastGeneration }
  }

  #explainWait({ at, state }: PartitionWatch): WaitReason {
    if (state.kind === "doubtful") {
      const { remedies = [] } = toDoubtProblem(at, state.log.doubt, this.#describeFlow(at))
      return { reason: describeDoubt(state.log.doubt, this.#flow), remedies }
    }
    if (state.kind !== "truncated" || state.refusal === null) return CHECKING
    const { refusal, truncation } = state
    return {
      reason: `the source's log was truncated to offset ${truncation.from}, and the flow cannot replay it: ${refusal}`
    }
  }

  /** Returns why a lane must not mirror or acknowledge the delivery yet, or null if it may. */
  readonly admit = (delivery: Delivery): WaitReason | null => {
    const watch = this.#findWatch(delivery)
    if (watch === undefined) return null
    if (awaitsReplay(watch.state)) return this.#explainWait(watch)
    const { acquiredAtMs, batches } = delivery
    const last = batches.at(-1)
    const epoch = last?.view.partitionLeaderEpoch ?? -1
    const end = last === undefined ? 0 : lastOffsetOf(last) + 1
    const state = this.#apply(watch, {
      kind: "delivery",
      epoch,
      end,
      lastBatch: fingerprintLastBatch(batches),
      acquiredAtMs
    })
    if (state.kind === "elected") watch.requested = { ...watch.requested, batchEpoch: epoch }
    if (state.kind === "new") this.#requestIdle(watch)
    else if (!isIntact(state)) {
      this.#queues.waiting.request(watch)
      return CHECKING
    }
    if (!this.#flow.hasOffsetMap) this.#budget.add(watch)
    return null
  }

  /** For the offset map's record of a transaction, whose deliveries were admitted. */
  readonly findLastBatch = (at: SourcePartition): BatchFingerprint | undefined => {
    const watch = this.#findWatch(at)
    if (watch === undefined) return undefined
    const { log } = watch.state
    return log === undefined || log.generation === findGeneration(this.#flow, watch.at)
      ? getLastBatch(watch.state)
      : undefined
  }

  /** Takes the end offsets of each lag poll, so that a log without new records is checked too. */
  observe({ epochs, high }: EndOffsets): void {
    for (const name of this.#topics.keys()) if (this.#flow.topics.find(name) === undefined) this.#topics.delete(name)
    for (const watch of this.#listWatches()) {
      const name = nameOf(watch.at)
      const end = high.get(name)
      if (end === undefined) continue
      const { end: lastEnd = 0, lag = null } = this.#flow.state.partitions.get(name) ?? {}
      if (lag !== null) watch.processedEnd = Math.max(watch.processedEnd, lastEnd - lag)
      const epoch = epochs.get(name) ?? -1
      const state = this.#apply(watch, { kind: "lag-poll", epoch, end })
      const isUnchanged = state.kind === "intact" && state.log.epoch === epoch && state.log.end === end
      // A stored doubt gets one more check, in which the source may prove the log intact.
      const isUpheld = state.kind === "doubtful" && state.isReviewed
      if (!isUnchanged && !isUpheld) this.#requestIdle(watch)
    }
    this.#reportProblems()
  }

  /** Takes a position that a consumer cannot resume at. Returns true if a replay will move the consumer. */
  readonly takeGap = Effect.fnUntraced({ self: this }, function*(this: TruncationWatch, gap: GapError) {
    const topic = this.#flow.topics.find(gap.topic)
    if (topic === undefined || !this.#isWatched(topic) || gap.kind === "expired") return false
    const watch = this.#watchOf({ topic, partition: gap.partition })
    if (gap.kind === "truncated") this.#apply(watch, { kind: "consumer-report", lost: { from: gap.to, to: gap.from } })
    else yield* this.#checkRepeatedly([watch])
    this.#queues.waiting.request(watch)
    const { state } = watch
    return awaitsReplay(state) || (state.kind === "suspect" && state.reported !== null)
  })

  #listProblems() {
    return this.#listWatches().flatMap(({ at, state }) => {
      if (state.kind === "truncated") return [toTruncationProblem(at, state.truncation, state.refusal)]
      return state.kind === "doubtful" ? [toDoubtProblem(at, state.log.doubt, this.#describeFlow(at))] : []
    })
  }

  #reportProblems(): void {
    this.#flow.state.problems.report(TRUNCATIONS, this.#listProblems())
  }

  /** A topic refresh replaces the topic's object, and requests are grouped by that. */
  #locate({ at }: PartitionWatch): MirroredPartition {
    const topic = this.#flow.topics.find(at.topic.source)
    return topic?.sourceId === at.topic.sourceId ? { ...at, topic } : at
  }

  /** Gathers what this process and the control topic know about the log, to compare the source with it. */
  #startCheck(watch: PartitionWatch, processed: number): StartedCheck {
    const { controlLog, progressIn } = this.#flow
    const at = this.#locate(watch)
    const before = this.#refresh(watch)
    const passed = "passed" in before ? before.passed : { batchEpoch: -1, committedEpoch: -1 }
    const scope = { ...passed, ...watch.requested, afterMs: this.#findInterruption(at) }
    watch.requested = {}
    const stored = findStoredLog(controlLog.cached(), at)
    const known = before.log ?? stored
    // Another process may have checked a later epoch, and mirrored its records. The progress then proves nothing about this one.
    const isOutdated = known !== undefined && stored !== undefined && compareEpochs(stored, known) > 0
    const current = stored?.generation === findGeneration(this.#flow, at) ? stored : undefined
    const storedBatch = isOutdated ? undefined : current?.lastBatch
    // This process's batch is obsolete if the stored log is from before a replay.
    const ownBatch = current === undefined && before.kind !== "new" ? undefined : getLastBatch(before)
    // If the ledger shows no progress past a known batch, the check need not read the offset map for a later one.
    const hasLastBatch = progressIn === "ledger" && processed <= endOfBatch(chooseLater(ownBatch, storedBatch))
    const partition = {
      ...at,
      known,
      storedBatch,
      processed: isOutdated || progressIn === "consumer" ? 0 : processed,
      needsMap: !isOutdated && !hasLastBatch,
      followsRestore: !hasLastBatch && this.#restore.mayBeRestored(watch),
      wasInterrupted: !trustsLastBatch(before),
      wasShort: before.kind === "suspect" && before.wasShort,
      reported: before.kind === "suspect" ? before.reported : null
    }
    return { watch, before, scope, partition, later: isOutdated ? current : undefined }
  }

  #tryWrite(records: ReadonlyArray<ControlRecord>): Effect.Effect<boolean> {
    if (records.length === 0) return Effect.succeed(true)
    return Effect.isSuccess(Effect.timeout(this.#flow.controlLog.write(records), CONTROL_TIMEOUT_MS))
  }

  /** Stores the gaps, and first ends the skips and accepted gaps at the reused offsets, which were meant for other records. */
  #storeLosses(reused: ReadonlyArray<ReusedOffsets>, gaps: ReadonlyArray<FoundGap>): Effect.Effect<void, WireError> {
    if (gaps.length === 0) return Effect.void
    const { controlLog, onGaps } = this.#flow
    return controlLog.read.pipe(
      Effect.flatMap((records) =>
        controlLog.write([...planSkipRemovals(records, reused), ...planGapResets(records, reused)])
      ),
      Effect.flatMap(() => onGaps(gaps))
    )
  }

  /** Stores the verdicts, and only then lets the lanes mirror their epochs. */
  readonly #applyVerdicts = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, checks: ReadonlyArray<FinishedCheck>) {
      const doubts = checks.flatMap(({ partition: at, verdict, watch }) =>
        verdict.kind === "doubtful" && at.known?.doubt === undefined && !awaitsReplay(watch.state)
          ? [{ at, ...verdict }]
          : []
      )
      yield* this.#storeLosses(
        doubts.map(({ at, mayReuseFrom }) => ({ ...toSourcePartition(at), from: mayReuseFrom })),
        doubts.map(({ at, log }) => toDoubtfulGap(at, log, this.#describeFlow(at)))
      )
      const records = this.#flow.controlLog.cached()
      yield* this.#tryWrite(checks.flatMap(({ before, later, verdict, watch: { at, state } }) => {
        if (state.kind === "truncated") return []
        if (verdict.kind === "doubtful") return planEpochRecord(records, at, verdict.log)
        if (verdict.kind !== "intact" || later !== undefined) return []
        const removal = before.kind === "doubtful"
          ? planGapRemoval(records, toSourcePartition(at), before.log.doubt)
          : []
        return [...removal, ...planEpochRecord(records, at, verdict.log)]
      }))
      for (const { before, later, scope, verdict, watch } of checks) {
        if (verdict.kind === "truncated") watch.processedEnd = Math.max(watch.processedEnd, verdict.mappedEnd)
        if (verdict.kind === "intact" && later !== undefined) this.#apply(watch, { kind: "later-log", log: later })
        else this.#apply(watch, { kind: "verdict", verdict, before, scope })
        if (isIntact(watch.state) || awaitsReplay(watch.state)) this.#restore.remove(watch)
        if (verdict.kind !== "intact") continue
        this.#queues.waiting.release(watch)
        this.#queues.idle.release(watch)
      }
      if (checks.some(({ before, watch }) => awaitsReplay(before) || awaitsReplay(watch.state))) this.#reportProblems()
    }
  )

  /** Stores the gaps of the truncated logs among `watches`, and requests their replay, for which the flow restarts. */
  readonly #replay = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, watches: ReadonlyArray<PartitionWatch>, processed: ReadonlyMap<string, number>) {
      const truncated = watches.flatMap((watch) =>
        watch.state.kind === "truncated" ? [{ ...watch.state, watch, at: this.#locate(watch) }] : []
      )
      const unstored = truncated.filter(({ isGapStored }) => !isGapStored)
      yield* this.#storeLosses(
        unstored.map(({ at, truncation }) => ({ ...toSourcePartition(at), from: truncation.from })),
        unstored.map(({ at, truncation, watch }) =>
          toTruncationGap(at, truncation, Math.max(processed.get(nameOf(at)) ?? 0, watch.processedEnd))
        )
      )
      const orders = truncated.map(({ at, truncation }) => ({ ...at, ...truncation, isTruncated: true }))
      const refusal = yield* Effect.match(orderReplays(this.#flow, orders), {
        onSuccess: () => null,
        onFailure: ({ message }) => message
      })
      for (const { watch } of truncated) this.#apply(watch, { kind: "replay-order", refusal })
      this.#reportProblems()
    }
  )

  /** Requests the checks on which a postponed verdict depends. */
  #requestRestoreChecks(): void {
    for (const watch of this.#restore.listDue()) {
      if (this.#findWatch(toSourcePartition(watch.at)) === watch) this.#queues.waiting.request(watch)
      else this.#restore.remove(watch)
    }
  }

  /** Returns the partitions that have passed. One without a verdict is requested again by its lane or by the next lag poll. */
  readonly #check = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, watches: ReadonlyArray<PartitionWatch>, urgency: Urgency) {
      if (watches.length === 0) return []
      const { controlLog, readProcessed } = this.#flow
      // In this order, because a process stores an epoch before its progress enters it.
      const processed = yield* readProcessed(watches.map((watch) => this.#locate(watch)))
      yield* Effect.ignore(Effect.timeout(controlLog.read, CONTROL_TIMEOUT_MS))
      const started = watches.filter(({ state }) => state.kind !== "truncated")
        .map((watch) => this.#startCheck(watch, processed.get(nameOf(watch.at)) ?? 0))
      const byName = new Map(started.map((check) => [nameOf(check.partition), check]))
      const finished: Array<FinishedCheck> = []
      const postponed: Array<FinishedCheck> = []
      const mayPass = ({ partition, watch }: StartedCheck): boolean => this.#restore.mayPass(watch, partition)
      const onVerdict = (name: string, verdict: LogVerdict): void => {
        const check = byName.get(name)
        if (check === undefined) return
        this.#restore.addCheck(check.watch, check.partition, verdict)
        if (verdict.kind === "intact" && !mayPass(check)) postponed.push({ ...check, verdict })
        else finished.push({ ...check, verdict })
      }
      const partitions = [...byName.values()].map(({ partition }) => partition)
      const options = { urgency, onVerdict, lostLookups: this.#lostLookups }
      const checking = yield* Effect.forkScoped(checkLogs(this.#flow, partitions, options))
      // A slow leader must not delay the verdicts of the others.
      while (Option.isNone(yield* Effect.timeoutOption(Fiber.join(checking), VERDICT_WAIT_MS))) {
        yield* this.#applyVerdicts(finished.splice(0))
      }
      const verdicts = yield* Fiber.join(checking)
      for (const [name, { partition, watch }] of byName) {
        if (!verdicts.has(name)) this.#restore.addCheck(watch, partition, undefined)
      }
      yield* this.#applyVerdicts([...finished, ...postponed.filter(mayPass)])
      if (!postponed.every(mayPass)) this.#requestRestoreChecks()
      if (watches.some(({ state }) => state.kind === "truncated")) {
        yield* this.#ordering.withPermit(this.#replay(watches, processed))
      }
      return watches.filter((watch) =>
        verdicts.get(nameOf(watch.at))?.kind === "intact" && isIntact(this.#refresh(watch))
      )
    },
    Effect.scoped,
    Effect.tapError(({ message }) => Effect.logDebug(`could not check the source for a truncation: ${message}`)),
    Effect.orElseSucceed((): ReadonlyArray<PartitionWatch> => []),
    skipAvoidedBrokers
  )

  /** Checks the logs now, and repeats that a few times for those without a verdict. */
  readonly #checkRepeatedly = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, watches: ReadonlyArray<PartitionWatch>) {
      let open = watches
      for (let checks = 0; checks < MAX_CHECKS && open.length > 0; checks++) {
        if (checks > 0) yield* Effect.sleep(RETRY_MS)
        const passed = new Set(yield* this.#check(open, "waiting"))
        open = open.filter((watch) => !passed.has(watch) && !awaitsReplay(watch.state))
      }
    }
  )

  /** Checks the requested partitions in the background. */
  get start(): Effect.Effect<void, never, Scope.Scope> {
    return Effect.gen({ self: this }, function*() {
      yield* Effect.forkScoped(this.#queues.waiting.run((watches) => this.#check(watches, "waiting")))
      yield* Effect.forkScoped(this.#queues.idle.run((watches) => this.#check(watches, "idle")))
      if (!this.#flow.hasOffsetMap) yield* Effect.forkScoped(this.#storeRecentBatches)
    })
  }

  /** For `--until-caught-up`: checks every log. It does not return if the flow will restart for a replay. Returns what is missed. */
  get finish(): Effect.Effect<ReadonlyArray<string>> {
    return Effect.gen({ self: this }, function*() {
      const watches = this.#listWatches()
      yield* this.#checkRepeatedly(watches)
      const willRestart = watches.some(({ state }) => state.kind === "truncated" && state.refusal === null)
      return willRestart ? yield* Effect.never : this.#listProblems().map(describeFinding)
    })
  }

  /** Whether the last check has found the log intact, and still applies. Otherwise this requests another. */
  readonly confirmIntact = ({ committedEpoch = -1, ...at }: QueriedLog): boolean => {
    if (!this.#isWatched(at.topic)) return true
    const watch = this.#findWatch(toSourcePartition(at))
    if (watch === undefined) return false
    const { state } = watch
    // A group's later epoch suggests an election. One check for it is enough, because a client may commit an epoch that never existed.
    if (isIntact(state) && (committedEpoch <= state.log.epoch || committedEpoch === state.passed.committedEpoch)) {
      return true
    }
    watch.requested = { ...watch.requested, committedEpoch }
    if (!awaitsReplay(state)) this.#requestIdle(watch)
    return false
  }

  /** Checks the logs now. */
  readonly findIntact: FindIntactLogs = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, logs: ReadonlyArray<QueriedLog>) {
      const passed = yield* this.#check(logs.flatMap((at) => this.#findWatch(toSourcePartition(at)) ?? []), "idle")
      const unwatched = logs.filter(({ topic }) => !this.#isWatched(topic))
      return new Set([...unwatched, ...passed.map(({ at }) => at)].map(nameOf))
    }
  )

  #planProgress(watches: ReadonlyArray<PartitionWatch>): ReadonlyArray<ControlRecord> {
    const records = this.#flow.controlLog.cached()
    return watches.flatMap(({ at, state: { log } }) => log === undefined ? [] : planProgressRecord(records, at, log))
  }

  /** Keeps some stored batches recent, for a start after a kill. */
  get #storeRecentBatches(): Effect.Effect<never> {
    return Effect.gen({ self: this }, function*() {
      yield* rest(STORE_INTERVAL_MS)
      const selected = this.#budget.select(yield* nowMs).filter((watch) =>
        this.#findWatch(toSourcePartition(watch.at)) === watch
      )
      const isStored = yield* this.#tryWrite(this.#planProgress(selected))
      for (const watch of selected) if (!isStored || watch.state.kind === "new") this.#budget.add(watch)
    }).pipe(Effect.forever)
  }

  /** Stores each log's end and last batch, so that the next start can check it without the offset map. */
  get storeEnds(): Effect.Effect<void, WireError> {
    return Effect.suspend(() => this.#flow.controlLog.write(this.#planProgress(this.#listWatches())))
  }
}
