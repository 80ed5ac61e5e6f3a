/**
 * The live state of a flow, for /status, the health checks and the log. Each flow has one mutable instance, which its lanes update
 * and the HTTP server reads. A flow or partition that is not running has a readable reason.
 */
import type { FailoverStatus } from "../../metrics/failoverStatus.ts"
import type { TopicState } from "../../metrics/status.ts"
import { type RangeSet, union } from "../../util/offsetRanges.ts"
import { PAUSE_MS, type ThrottlePeriod } from "../../kafka/wire/client/throttle.ts"
import { partitionName, partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { aboutTopic, describeFinding, type Finding, makeFinding, nameSubject } from "../findings/finding.ts"
import type { DatedFinding } from "./problemLog.ts"
import { NOT_LOGGED, type ProblemOwner } from "./problems.ts"
import { type FlowReach, UNKNOWN_REACH } from "./reach.ts"
import { ClusterContacts } from "./contacts.ts"
import { GroupRates } from "./groupRates.ts"
import { LeftOutPeriods } from "./leftOut.ts"
import { type FlowPeers, hasPeers, UNKNOWN_PEERS } from "./peers.ts"
import { RecentRate } from "./recentRate.ts"
import { TaskAges } from "./taskAges.ts"
import { Signal } from "../../util/signal.ts"
import { ThreadLoad } from "../../util/threadLoad.ts"
import { hidesTopic, findDefinition, type FindingCode, isAboutService } from "../../catalog/catalog.ts"
import { TransformCalls } from "./transformCalls.ts"
import { ProblemStore } from "./problemStore.ts"

export type FlowStateName = "starting" | "running" | "blocked" | "retrying" | "failed" | "stopping" | "stopped"

export interface GuaranteeState {
  readonly wanted: string
  readonly effective: string
  /** "ledger", "kip-1289" or "at-least-once". */
  readonly binding: string
  /** Why each rejected binding is unavailable. */
  readonly reasons: ReadonlyArray<string>
}

export interface PartitionState extends TopicPartition {
  /** The name before routing, which metrics use. */
  targetTopic: string
  /** The next source offset that is not known to be mirrored and acknowledged; null until known. */
  position: number | null
  /** How many offsets below `end` the flow has yet to process. */
  lag: number | null
  /** The source's last stable offset when `lag` was computed. */
  end: number
  /** How many offsets from `end` on wait behind an open transaction. An operator sees them as lag too. */
  held: number
  /** The age of the oldest record that is not mirrored yet; null until known. */
  lagSeconds: number | null
  /** When `lag` was computed or, before that, when the flow began to poll it. */
  polledAtMs: number | null
  /** When the flow's group last advanced in the partition, or had nothing to mirror there. */
  advancedAtMs: number | null
  /** The partition had lag at this process's first poll and has not advanced since, so it may have been stalled for any time. */
  isLagUntimed: boolean
  mirrored: number
  /** Null until a record is mirrored. */
  rate: RecentRate | null
  /** The newest timestamp in the last mirrored batch; 0 before the first. */
  mirroredTimestampMs: number
  /** For the last mirrored batch: the time from its oldest record's timestamp to the target's acknowledgement. */
  latencySeconds: number | null
  /** The source offsets of the records that blocked the partition because a transform or the target rejected them, until the group has passed them. */
  rejectedOffsets?: RangeSet
  /** When this process learned of the latest `skip` or `resume` that lets the partition continue. */
  continuedAtMs?: number
}

/** A record of a partition on which a transform has failed. */
export interface FailedRecord {
  readonly offset: number
  readonly transform: string
  readonly error: Error
}

/** An open transaction on the source, at which a read_committed flow waits. */
export interface HeldTransaction {
  /** "orders-0" */
  readonly partition: string
  /** Its first record. */
  readonly offset: number
  /** The number of offsets from there to the high watermark. */
  readonly behind: number
  /** Its transactional id or producer id, as a phrase. Null if that is unknown. */
  readonly owner: string | null
}

/** A partition's lag, and when the source reported it. */
export interface LagReading {
  readonly topic: string
  readonly lag: number
  readonly atMs: number
}

/** Why the flow is not running. The supervisor logs that itself, with what it does next. */
export const FLOW_STATE: ProblemOwner = { name: "state", chooseLevel: NOT_LOGGED }

/** Partitions with one cause are blocked one by one, so the log waits for the others. */
export const GATHER_MS = 500

const BLOCKED_PARTITIONS: ProblemOwner = {
  name: "partitions",
  quietMs: GATHER_MS,
  describeStart: (problem) => `${nameSubject(problem)} is blocked: ${problem.message}`,
  describeEnd: (subjects, count) => `${subjects} ${count === 1 ? "is" : "are"} no longer blocked`
}

/** What can block a partition: a source gap, a lane's queue, the comparison of equal offsets, and the fetch. The first is shown. */
const BLOCKERS = ["gap", "lane", "equal", "fetch"] as const
type Blocker = (typeof BLOCKERS)[number]

interface BlockDetails extends Partial<Pick<Finding, "cause" | "remedies">> {
  readonly blocker?: Blocker
  readonly failedRecord?: FailedRecord | undefined
}

/** The lanes already log why a cluster does not respond. */
export const FAILOVER_CHECK: ProblemOwner = {
  name: "failover",
  chooseLevel: (finding) =>
    "outcome" in finding && finding.outcome === "stops" && findDefinition(finding.code)?.kind !== "failure"
      ? "warn"
      : null
}

/** A growing count of records does not make a finding another cause. */
export const toFailoverProblem = (finding: FailoverStatus["findings"][number]): Finding => {
  const { cause, code, subject } = finding
  return {
    ...finding,
    // A leader that runs a later release may have stored another code, so the store uses `findDefinition`.
    code: code as FindingCode,
    ...cause === undefined && { id: isAboutService(code) ? code : subject.name }
  }
}

/** After this time without a poll of the lag, the source may have any number of new records. */
const STALE_LAG_MS = 20_000

/** Whether the last poll of the partition's position and lag is too old to describe the present. */
export const isLagStale = ({ polledAtMs }: PartitionState, wallMs: number): boolean =>
  polledAtMs !== null && Math.abs(wallMs - polledAtMs) > STALE_LAG_MS

/**
 * A command takes this long to show in the group's offsets, and in the reports of other processes. The first failover check after
 * it comes no sooner, so the flow is not ready meanwhile.
 */
const COMMAND_DELAY_MS = 10_000

/** Whether what was known of the partition at this time may still be from before its `skip` or `resume`. */
export const isContinuing = ({ continuedAtMs = -Infinity }: PartitionState, knownAtMs: number): boolean =>
  knownAtMs < continuedAtMs + COMMAND_DELAY_MS

export class FlowState {
  readonly name: string
  readonly source: string
  readonly target: string
  readonly mode: "share" | "consumer"
  readonly lanes: number
  state: FlowStateName = "starting"
  readonly problems = new ProblemStore()
  readonly createdAtMs: number
  sinceMs: number
  guarantee: GuaranteeState
  mirrored = 0
  deadLettered = 0
  skipped = 0
  /** By source topic. */
  topicStates: ReadonlyMap<string, TopicState> = new Map()
  /** A command has paused the whole flow, which includes the topics that appear later. */
  isPausedByDefault = false
  /** The opposite direction runs in this process, and has a promoted topic. */
  hasPromotedOpposite = false
  /** Whether to advise `resume` without `--topic`. Only that ends a pause of the whole flow, but it also calls off any promotion. */
  get needsFullResume(): boolean {
    return this.isPausedByDefault && !this.hasPromotedTopic && !this.hasPromotedOpposite
  }
  get hasPromotedTopic(): boolean {
    return this.topicStates.values().some((state) => state === "promoted")
  }
  /** Includes promoted topics. */
  get pausedTopics(): ReadonlyArray<string> {
    return [...this.topicStates].flatMap(([topic, state]) => state === "mirroring" ? [] : [topic])
  }
  /** Every topic is promoted, so the flow needs nothing from its source. */
  get isPromoted(): boolean {
    return this.topicStates.size > 0 && this.topicStates.values().every((state) => state === "promoted")
  }
  readonly partitions = new Map<string, PartitionState>()
  /** The partitions that a transform's failure blocks in this process. */
  readonly failedRecords = new Map<PartitionState, FailedRecord>()
  readonly #refused = new WeakSet<PartitionState>()
  readonly #topicIds = new Map<string, string>()
  readonly #acknowledged = new Map<string, RangeSet>()
  readonly taskAges = new TaskAges()
  readonly threadLoad = new ThreadLoad()
  /** When the source last throttled the flow. */
  sourceThrottle: () => ThrottlePeriod = () => ({ sinceMs: 0, untilMs: 0 })
  /** When the target last throttled the flow. Each run of the flow replaces this function. */
  targetThrottle: () => ThrottlePeriod = () => ({ sinceMs: 0, untilMs: 0 })
  /** By alias, for each cluster that has throttled the flow; see ThrottlingStatus. */
  readonly throttling = new Map<string, { readonly seconds: number; readonly quota: string | null }>()
  #failover: FailoverStatus | null = null
  /** How many brokers each cluster has. */
  readonly brokerCounts = { source: 0, target: 0 }
  reach: FlowReach = UNKNOWN_REACH
  readonly contacts = new ClusterContacts()
  /** For a flow with a site: when it was last seen to run unblocked, or to wait for that site. */
  settledAtMs = -Infinity
  /** When its latest start got a slot (service/startSlots.ts). Null while it waits for one. */
  startSlotAtMs: number | null = -Infinity
  readonly beganRunning = new Signal()
  peers: FlowPeers = UNKNOWN_PEERS
  /** This process leads, and the control topic lacks its report about some groups. */
  hasUnreportedGroups = false
  /** This process's status page, if it serves one. */
  url: string | null = null
  readonly leftOut = new LeftOutPeriods()
  readonly transformCalls = new TransformCalls()
  readonly #groupRates = new GroupRates()
  /** While the flow waits for a cluster: the last lags that its control topic has. */
  storedLags: ReadonlyArray<LagReading> = []
  /** Whether the age of the transaction that holds a partition back is unknown. Each run of the flow replaces this function. */
  isTransactionUntimed: (partition: string) => boolean = () => false
  /** By partition name, as the source last reported them. */
  heldTransactions: ReadonlyMap<string, HeldTransaction> = new Map()
  /** When the last wait for max.bytes.per.second ends. */
  rateLimitedUntilMs = -Infinity
  /** Turns a partition's `targetTopic` into the topic that its records are routed to. */
  routeName = (name: string): string => name
  /** When records were last mirrored. */
  #lastMirroredMs = 0
  /** The requests awaiting a response from the target, oldest first. */
  readonly #pending = new Set<{ readonly sinceMs: number }>()

  constructor(
    options: Pick<FlowState, "name" | "source" | "target" | "mode" | "lanes"> & { wanted: string; wallMs: number }
  ) {
    this.name = options.name
    this.source = options.source
    this.target = options.target
    this.mode = options.mode
    this.lanes = options.lanes
    this.createdAtMs = options.wallMs
    this.sinceMs = options.wallMs
    this.guarantee = { wanted: options.wanted, effective: "unknown", binding: "none", reasons: [] }
  }

  setState(state: FlowStateName, reason: Finding | null, wallMs: number): void {
    if (this.state !== state) this.sinceMs = wallMs
    this.state = state
    this.problems.report(FLOW_STATE, reason === null ? [] : [reason])
    if (state === "running") this.beganRunning.notify()
  }

  /** Why the flow is not running. */
  get reason(): string | null {
    const [problem] = this.problems.listOf(FLOW_STATE)
    return problem === undefined ? null : describeFinding(problem)
  }

  /** When the state that /status shows began. A flow is blocked and unblocked without a change of `state`. */
  get visibleSinceMs(): number {
    return this.state === "running" ? Math.max(this.sinceMs, this.problems.blockageChangedAtMs) : this.sinceMs
  }

  /** Starts a new run of the flow. Stalls of the previous run are cleared, and are detected again if they persist. */
  beginRun(): void {
    this.problems.withdrawBlockages()
    this.failedRecords.clear()
    for (const at of this.partitions.values()) this.#refused.delete(at)
  }

  /** Whether the flow could fail over; null while that is unknown. */
  get failover(): FailoverStatus | null {
    return this.#failover
  }

  /** Findings do not end while the flow waits for its next check. */
  setFailover(status: FailoverStatus | null): void {
    this.#failover = status
    if (status !== null) this.problems.report(FAILOVER_CHECK, status.findings.map(toFailoverProblem))
  }

  /** Tracks a request to the target. Call the returned function when the response arrives. */
  trackRequest(sinceMs: number): () => void {
    const request = { sinceMs }
    this.#pending.add(request)
    return () => void this.#pending.delete(request)
  }

  /** When the wait for the oldest pending request began, excluding throttle time. null if no request is pending. */
  get waitingSinceMs(): number | null {
    const [oldest] = this.#pending
    return oldest === undefined ? null : Math.max(oldest.sinceMs, this.targetThrottle().untilMs)
  }

  /** Since when the flow has lag, is throttled and has mirrored nothing; null if it has no lag or is not throttled. */
  throttledSinceMs(wallMs: number, { sinceMs, untilMs }: ThrottlePeriod): number | null {
    if (wallMs > untilMs + PAUSE_MS || ![...this.partitions.values()].some(({ lag }) => lag !== null && lag > 0)) {
      return null
    }
    return Math.max(sinceMs, this.#lastMirroredMs)
  }

  /** The partitions whose lag the source has not reported lately. */
  listStale(wallMs: number): ReadonlyArray<PartitionState> {
    return this.partitions.values().filter((at) => isLagStale(at, wallMs)).toArray()
  }

  /** The flow has failed over, and its source does not respond. */
  isUnprotected(wallMs: number): boolean {
    return this.isPromoted && this.listStale(wallMs).length > 0
  }

  /** The seconds of records that an outage of the source would lose. Null if unknown, or if every topic is promoted. */
  secondsAtRisk(wallMs: number): number | null {
    if (this.failover?.findings.some(hidesTopic) === true) return null
    let most: number | null = null
    for (const at of this.partitions.values()) {
      if (this.topicStates.get(at.topic) === "promoted") continue
      if (at.lagSeconds === null || isLagStale(at, wallMs)) return null
      most = Math.max(most ?? 0, at.lagSeconds)
    }
    return most
  }

  partition(topic: string, partition: number, targetTopic: string): PartitionState {
    const key = partitionName(topic, partition)
    let known = this.partitions.get(key)
    if (known === undefined) {
      known = {
        topic,
        partition,
        targetTopic,
        position: null,
        lag: null,
        end: 0,
        held: 0,
        lagSeconds: null,
        polledAtMs: null,
        advancedAtMs: null,
        isLagUntimed: false,
        mirrored: 0,
        rate: null,
        mirroredTimestampMs: 0,
        latencySeconds: null
      }
      this.partitions.set(key, known)
    }
    return known
  }

  /** Share mode: records the offsets whose acknowledgement the source has confirmed. */
  acknowledged(topic: string, partition: number, ranges: RangeSet): void {
    const key = partitionName(topic, partition)
    this.#acknowledged.set(key, union(this.#acknowledged.get(key) ?? [], ranges))
  }

  /** Returns the confirmed offsets still tracked for a partition name. */
  acknowledgedIn(key: string): RangeSet {
    return this.#acknowledged.get(key) ?? []
  }

  /** Returns the first offset at or after `start` that is not acknowledged. */
  acknowledgedFrom(key: string, start: number): number {
    const first = this.acknowledgedIn(key).find((range) => range.last >= start)
    return first !== undefined && first.first <= start ? first.last + 1 : start
  }

  /** Discards the ranges below `start`, which are no longer needed. */
  forgetAcknowledged(key: string, start: number): void {
    const at = this.partitions.get(key)
    if (at?.rejectedOffsets !== undefined) at.rejectedOffsets = at.rejectedOffsets.filter(({ last }) => last >= start)
    const above = this.acknowledgedIn(key).filter((range) => range.last >= start)
    if (above.length > 0) this.#acknowledged.set(key, above)
    else this.#acknowledged.delete(key)
  }

  /** Records the current topic ids, and discards the state of any topic that was recreated since the last refresh. */
  updateTopicIds(topics: ReadonlyArray<{ readonly source: string; readonly sourceId: string }>): void {
    for (const { source, sourceId } of topics) {
      if (wasRecreated(this.#topicIds.get(source) ?? sourceId, sourceId)) this.forgetTopic(source)
      this.#topicIds.set(source, sourceId)
    }
  }

  listSourceTopics(): ReadonlyArray<string> {
    return [...this.#topicIds.keys()]
  }

  /** Discards the state of a deleted or recreated topic. */
  forgetTopic(topic: string): void {
    this.#topicIds.delete(topic)
    for (const at of this.partitions.values()) if (at.topic === topic) this.forgetPartition(at)
  }

  forgetPartition(at: PartitionState): void {
    const key = partitionName(at.topic, at.partition)
    this.partitions.delete(key)
    for (const blocker of BLOCKERS) this.unblock(at, blocker)
    this.#acknowledged.delete(key)
  }

  block(at: PartitionState, message: string, { blocker = "lane", failedRecord, ...details }: BlockDetails = {}): void {
    if (failedRecord !== undefined) this.failedRecords.set(at, failedRecord)
    else if (blocker === "lane") this.failedRecords.delete(at)
    const finding = makeFinding("partition-blocked", aboutTopic(at.topic), message, {
      ...details,
      partition: at.partition
    })
    this.problems.report(BLOCKED_PARTITIONS, [finding], `${blocker} ${partitionNameOf(at)}`)
  }

  /** A `skip` or a `resume` has ended the partition's wait. */
  markContinued(where: TopicPartition, wallMs: number): void {
    const at = this.partitions.get(partitionNameOf(where))
    if (at === undefined) return
    at.continuedAtMs = wallMs
    at.isLagUntimed = false
  }

  /** Marks a partition as blocked by a non-retriable error. */
  markNonRetriable(at: PartitionState): void {
    this.#refused.add(at)
  }

  /** Counts mirrored records and clears the non-retriable mark. If the error persists, the next attempt sets it again. */
  recordMirrored(at: PartitionState, records: number, wallMs: number): void {
    this.#lastMirroredMs = wallMs
    at.mirrored += records
    this.leftOut.addMirrored(at.topic, records)
    at.rate ??= new RecentRate()
    at.rate.add(records, wallMs)
    this.#refused.delete(at)
  }

  isNonRetriable(at: PartitionState): boolean {
    return this.#refused.has(at)
  }

  /** Whether the problem is a partition that is blocked by a non-retriable error. */
  isRejection(problem: DatedFinding): boolean {
    const at = problem.owner === BLOCKED_PARTITIONS ? this.partitions.get(nameSubject(problem) ?? "") : undefined
    return at !== undefined && this.isNonRetriable(at)
  }

  /** The partitions that a non-retriable error blocks, in any process, each with its message. */
  mapRejections(): ReadonlyMap<string | null, string> {
    const own = this.blocks.filter((one) => this.isRejection(one))
    const all = [...this.peers.problems.filter(({ isRejected }) => isRejected), ...own]
    return new Map(all.map((one) => [nameSubject(one), one.message]))
  }

  /** The partition's records per second, in all processes. */
  measureRate(at: PartitionState, wallMs: number): number {
    if (!hasPeers(this.peers)) return at.rate?.perSecond(wallMs, this.createdAtMs) ?? 0
    return isLagStale(at, wallMs) ? 0 : this.#groupRates.measure(at)
  }

  unblock(at: PartitionState, blocker: Blocker = "lane"): void {
    this.problems.report(BLOCKED_PARTITIONS, [], `${blocker} ${partitionNameOf(at)}`)
    if (blocker !== "fetch") this.#refused.delete(at)
    if (blocker === "lane") this.failedRecords.delete(at)
  }

  /** Why the partition is blocked, if it is. */
  findBlock(at: TopicPartition): DatedFinding | undefined {
    const name = partitionNameOf(at)
    return BLOCKERS.flatMap((blocker) => this.problems.listOf(BLOCKED_PARTITIONS, `${blocker} ${name}`))[0]
  }

  /** One problem for each blocked partition. */
  get blocks(): ReadonlyArray<DatedFinding> {
    return this.problems.listOf(BLOCKED_PARTITIONS).filter((one) =>
      one === this.findBlock({ topic: one.subject.name, partition: one.partition ?? 0 })
    )
  }

  get blockedCount(): number {
    return this.blocks.length
  }
}
