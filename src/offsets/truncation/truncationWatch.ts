/**
 * Replays a source partition whose log was truncated, as after an unclean leader election. Its new records reuse offsets that the
 * ledger and the group count as done, and would otherwise be skipped.
 *
 * A lane holds the records of a new leader epoch until the log has been checked (checkLogs.ts) and the epoch stored (knownLogs.ts).
 * So it mirrors none of them before the replay does, and they arrive once and in order.
 */
import { Effect, type Scope } from "effect"
import type { FlowCommands } from "../../flow/commands/flowCommands.ts"
import { findReplay } from "../../flow/commands/replays.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import { formatProblem } from "../../flow/status/problems.ts"
import type { EndOffsets } from "../../kafka/admin/endOffsets.ts"
import type { GapError } from "../../kafka/group/errors.ts"
import { skipAvoidedBrokers } from "../../kafka/wire/avoidedBrokers.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionIndexes, partitionName } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { WaitReason } from "../../mirror/queueItem.ts"
import { type Delivery, lastOffsetOf } from "../../mirror/sources/delivery.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { Signal } from "../../util/signal.ts"
import type { FoundGap } from "../gaps/sourceGaps.ts"
import { type MirroredPartition, toSourcePartition } from "../map/snapshot.ts"
import { orderReplays } from "../replay/orderReplays.ts"
import { type CheckedFlow, type CheckedPartition, checkLogs, nameOf, type Truncation } from "./checkLogs.ts"
import { compareEpochs, type KnownLog, KnownLogs } from "./knownLogs.ts"
import { toDoubtfulGap, toTruncationGap, toTruncationProblem, TRUNCATIONS } from "./reports.ts"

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
  /** The progress is a consumer group's offsets. Its members validate those themselves, and an operator may have reset them. */
  readonly isProgressCommitted: boolean
  readonly onGaps: (gaps: ReadonlyArray<FoundGap>) => Effect.Effect<void, WireError>
}

/** What this run of the flow has found out about a partition. */
interface PartitionWatch {
  isChecked: boolean
  isChecking: boolean
  wasShort: boolean
  /** What the lag polls have shown as processed. The lag of a log that has shrunk no longer does. */
  polledEnd: number
  /** The latest epoch that a lane has held, and the latest that was held before a successful check. */
  heldEpoch: number
  passedEpoch: number
  /** It stays until the flow restarts for the replay. */
  found: { readonly truncation: Truncation; isReported: boolean; refusal: string | null } | null
}

const CHECKING: WaitReason = {
  reason: "the partition has a new leader on the source, and its log could not yet be checked for a truncation",
  cause: { cluster: "source" },
  quietMs: 15_000,
  maxBackoffMs: 200
}
/** An unavailable control topic must not keep the flow from its topics. */
const CONTROL_TIMEOUT_MS = 2_000
/** One election moves many partitions, and one check serves them all. */
const GATHER_MS = 10
const RETRY_MS = 500

const keyOf = ({ source, sourceId }: MirroredTopic): string => `${source} ${sourceId}`

export class TruncationWatch {
  readonly #flow: WatchedFlow
  readonly #logs: KnownLogs
  /** By topic name and id, and then by partition. */
  readonly #watches = new Map<string, Array<PartitionWatch>>()
  readonly #due = new Map<string, MirroredPartition>()
  readonly #hasWork = new Signal()

  constructor(flow: WatchedFlow) {
    this.#flow = flow
    this.#logs = new KnownLogs(flow.controlLog.cached)
    flow.state.problems.report(TRUNCATIONS, [])
  }

  /** A promoted topic is not replayed. `reverse` reports its truncation. */
  #isWatched({ source }: MirroredTopic): boolean {
    return this.#flow.follower.commands.may("replays", source)
  }

  #listTopics(): ReadonlyArray<MirroredTopic> {
    return this.#flow.topics.list.filter((topic) => this.#isWatched(topic))
  }

  #listPartitions(): ReadonlyArray<MirroredPartition> {
    return this.#listTopics().flatMap((topic) =>
      partitionIndexes(topic.partitions).map((partition) => ({ topic, partition }))
    )
  }

  #watchOf({ partition, topic }: MirroredPartition): PartitionWatch {
    const key = keyOf(topic)
    const watches = this.#watches.get(key) ?? []
    this.#watches.set(key, watches)
    return watches[partition] ??= {
      isChecked: false,
      isChecking: false,
      wasShort: false,
      polledEnd: 0,
      heldEpoch: -1,
      passedEpoch: -1,
      found: null
    }
  }

  #request(at: MirroredPartition): void {
    if (this.#watchOf(at).isChecking) return
    this.#due.set(nameOf(at), at)
    this.#hasWork.notify()
  }

  #markTruncated(at: MirroredPartition, range: Omit<Truncation, "foundIn">): void {
    const foundIn = findReplay(this.#flow.recordsAtStart, toSourcePartition(at))?.generation ?? 0
    this.#watchOf(at).found ??= { truncation: { ...range, foundIn }, isReported: false, refusal: null }
  }

  /** Returns why a lane must not mirror or acknowledge the delivery yet, or null if it may. */
  readonly admit = ({ batches, partition, topic: name, topicId }: Delivery): WaitReason | null => {
    const [topic, last] = [this.#flow.topics.find(name), batches.at(-1)]
    if (topic === undefined || wasRecreated(topic.sourceId, topicId) || !this.#isWatched(topic)) return null
    const at = { topic, partition }
    const watch = this.#watchOf(at)
    if (watch.found !== null) {
      const { refusal, truncation } = watch.found
      if (refusal === null) return CHECKING
      return {
        reason: `the source's log was truncated to offset ${truncation.from}, and the flow cannot replay it: ${refusal}`
      }
    }
    const logs = this.#logs.of(topic)
    const known = logs[partition]
    if (known === undefined) this.#request(at)
    if (known === undefined || last === undefined || known.epoch < 0) return null
    const [epoch, end] = [last.view.partitionLeaderEpoch, lastOffsetOf(last) + 1]
    if (epoch === known.epoch && end > known.end) logs[partition] = { ...known, end }
    if (epoch === known.earlier?.epoch && end > known.earlier.end) {
      // The lane has fetched these records before the election, and the new leader lacks them.
      this.#markTruncated(at, { from: known.earlier.end, to: end })
    } else if (epoch <= Math.max(known.epoch, watch.passedEpoch)) return null
    watch.heldEpoch = Math.max(watch.heldEpoch, epoch)
    this.#request(at)
    return CHECKING
  }

  /** Takes the end offsets of each lag poll, so that a log without new records is checked too. */
  observe({ epochs, high }: EndOffsets): void {
    const { list } = this.#flow.topics
    this.#logs.retain(list)
    const current = new Set(list.map(keyOf))
    for (const key of this.#watches.keys()) if (!current.has(key)) this.#watches.delete(key)
    for (const topic of this.#listTopics()) {
      const [logs, watches] = [this.#logs.of(topic), this.#watches.get(keyOf(topic))]
      for (const partition of partitionIndexes(topic.partitions)) {
        const name = partitionName(topic.source, partition)
        const [end, known, watch] = [high.get(name), logs[partition], watches?.[partition]]
        if (end === undefined) continue
        const { end: lastEnd = 0, lag = null } = this.#flow.state.partitions.get(name) ?? {}
        if (watch !== undefined && lag !== null) watch.polledEnd = Math.max(watch.polledEnd, lastEnd - lag)
        const isUnchanged = known !== undefined && known.epoch === (epochs.get(name) ?? -1) && end >= known.end
        if (!isUnchanged || watch?.isChecked !== true || watch.found !== null) this.#request({ topic, partition })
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
    if (gap.kind === "truncated") this.#markTruncated(at, { from: gap.to, to: gap.from })
    else yield* this.#check([at])
    this.#request(at)
    return this.#watchOf(at).found !== null
  })

  #listProblems() {
    return this.#listTopics().flatMap((topic) =>
      (this.#watches.get(keyOf(topic)) ?? []).flatMap(({ found }, partition) =>
        found === null ? [] : [toTruncationProblem({ topic, partition }, found.truncation, found.refusal)]
      )
    )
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
        const proves = !isOutdated && !this.#flow.isProgressCommitted
        const { wasShort } = this.#watchOf(at)
        return {
          ...at,
          known,
          wasShort,
          processed: proves ? processed.get(nameOf(at)) ?? 0 : 0,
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
        const known = logs[partition]
        const isSameEpoch = known !== undefined && compareEpochs(known, log) === 0
        // A lane may have admitted more records of the earlier epoch during the check.
        if (known !== undefined && known.epoch === log.earlier?.epoch && known.end > log.earlier.end) {
          this.#markTruncated({ topic, partition }, { from: log.earlier.end, to: known.end })
        } else logs[partition] = isSameEpoch && known.end > log.end ? known : log
      }
    }
  )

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
      yield* this.#flow.onGaps(
        unreported.map(({ at, found }) =>
          toTruncationGap(at, found.truncation, Math.max(processed.get(nameOf(at)) ?? 0, this.#watchOf(at).polledEnd))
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

  /** A partition that could not be checked stays held, and is requested again by its lane or by the next poll. */
  readonly #check = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, partitions: ReadonlyArray<MirroredPartition>) {
      const { config, controlLog, flow, onGaps, readProcessed } = this.#flow
      const held = new Map(partitions.map((at) => [nameOf(at), this.#watchOf(at).heldEpoch]))
      // In this order, because a process stores an epoch before its progress enters it.
      const processed = yield* readProcessed(partitions)
      yield* Effect.ignore(Effect.timeout(controlLog.read, CONTROL_TIMEOUT_MS))
      const open = this.#listChecked(partitions.filter((at) => this.#watchOf(at).found === null), processed)
      const verdicts = open.length === 0 ? [] : yield* checkLogs(this.#flow, open)
      const later = new Map(open.map((at) => [nameOf(at), at.later]))
      const intact = verdicts.flatMap(([at, verdict]) => {
        const watch = this.#watchOf(at)
        watch.wasShort = verdict.kind === "short"
        watch.isChecked = false
        if (verdict.kind === "truncated") {
          watch.found ??= { truncation: verdict.truncation, isReported: false, refusal: null }
        }
        return verdict.kind === "intact" ? [{ ...at, ...verdict, log: later.get(nameOf(at)) ?? verdict.log }] : []
      })
      yield* onGaps(
        intact.flatMap(({ doubt, ...at }) =>
          doubt === undefined ? [] : [toDoubtfulGap(config.path, flow.name, at, doubt)]
        )
      )
      yield* this.#accept(intact)
      for (const at of intact.filter((one) => later.get(nameOf(one)) === undefined)) {
        // Some brokers report a lower epoch than their batches have.
        Object.assign(this.#watchOf(at), { isChecked: true, passedEpoch: held.get(nameOf(at)) })
      }
      yield* this.#replay(partitions, processed)
    },
    Effect.catch(({ message }) => Effect.logDebug(`could not check the source for a truncation: ${message}`)),
    skipAvoidedBrokers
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
      if (partitions.length > 0) yield* this.#check(partitions)
      if (partitions.some((at) => this.#watchOf(at).wasShort)) yield* Effect.delay(this.#check(partitions), RETRY_MS)
      const willRestart = partitions.some((at) => this.#watchOf(at).found?.refusal === null)
      return willRestart ? yield* Effect.never : this.#listProblems().map(formatProblem)
    })
  }

  /** Checks the topics' logs now, and returns the topics whose logs are all intact. */
  readonly selectIntact = Effect.fnUntraced(
    { self: this },
    function*(this: TruncationWatch, topics: ReadonlyArray<MirroredTopic>) {
      const partitions = topics.filter((topic) => this.#isWatched(topic))
        .flatMap((topic) => partitionIndexes(topic.partitions).map((partition) => ({ topic, partition })))
      for (const at of partitions) this.#watchOf(at).isChecked = false
      if (partitions.length > 0) yield* this.#check(partitions)
      const doubtful = partitions.filter((at) => !this.#watchOf(at).isChecked || this.#watchOf(at).found !== null)
      return [...new Set(topics).difference(new Set(doubtful.map(({ topic }) => topic)))]
    }
  )

  /** Stores how far each log has reached, so that the next start needs no comparison of records to find a truncation. */
  get storeEnds(): Effect.Effect<void, WireError> {
    return Effect.suspend(() =>
      this.#flow.controlLog.write(
        this.#listTopics().flatMap((topic) => this.#logs.planRecords(topic, this.#logs.of(topic), true))
      )
    )
  }
}
