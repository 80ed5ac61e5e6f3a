/**
 * Builds the lanes of a flow from its services, and runs them. A lane consists of a source, which is a member of the flow's group,
 * and a binding, which writes to the target. `runLane` (mirror/lane.ts) moves the records from one to the other.
 */
import { Effect } from "effect"
import { keyPartitionerOf } from "../config/partitioning.ts"
import { rereadSecrets, sourceSettings, targetSettings } from "../config/clients.ts"
import { adviseReload } from "../config/noFile.ts"
import { offsetModeOf } from "../config/offsetMode.ts"
import { makeCommand } from "../flow/findings/commandText.ts"
import { makeLimitReporter } from "../flow/status/brokerLimits.ts"
import type { GapError } from "../kafka/group/errors.ts"
import { type CallScheduler, makeCallScheduler } from "../mirror/callScheduler.ts"
import { runLane } from "../mirror/lane.ts"
import { chooseRedeliveryLevel, makeFetchErrorReporter, makeLaneReporter } from "../mirror/laneReporter.ts"
import { RateLimit } from "../mirror/rateLimit.ts"
import { readTopicConfigs } from "../mirror/rejectedRecord.ts"
import { raiseLimit } from "../sync/configs/raiseLimit.ts"
import { toRepairSource, withRepairEvents, withRepairs } from "../progress/repair/repairs.ts"
import type { Skips } from "../mirror/skips.ts"
import { type Assignments, makeAssignments } from "../mirror/sources/assignments.ts"
import type { Source } from "../mirror/sources/delivery.ts"
import { openSourceLog } from "../mirror/sources/fetchHole.ts"
import { FairScheduler, withFairQueuing } from "../mirror/fairQueuing.ts"
import type { MemoryShare } from "../util/memoryBudget.ts"
import {
  laneBufferBytes,
  makeTransactionLimits,
  openLaneMemory,
  type TransactionLimits
} from "../mirror/transactionSizer.ts"
import type { EqualLane } from "../integrity/equal/binding.ts"
import { resolveConsumerGap } from "../progress/gaps/sourceMonitor.ts"
import { withStartFilter } from "../progress/start/group/stored.ts"
import type { Binding, BoundLane } from "../txn/binding.ts"
import { withGenerationCheck } from "../txn/ledger/generations.ts"
import { parseProducerSettings } from "../txn/producer/producerSettings.ts"
import { MAX_IN_FLIGHT_PER_PARTITION } from "../txn/producer/sequences.ts"
import { LogOnChange } from "../util/logOnChange.ts"
import { sameList } from "../util/sameList.ts"
import { openEqualLane } from "./equalLane.ts"
import { makeGapBlocks } from "./gapCheck.ts"
import { planLaneMembers, withSessionFallback } from "./laneMembers.ts"
import { type LaneMember, type LaneSourceError, makeLaneSource } from "./laneSource.ts"
import { makeTargetResolver, type TargetResolverOptions } from "./laneTargets.ts"
import {
  Clusters,
  Control,
  Flow,
  FlowBinding,
  Ledger,
  Monitor,
  OffsetMapping,
  Topics,
  Truncations
} from "./services.ts"
import { watchShareReaders } from "./shareReaders.ts"
import type { ListTopics } from "./subscriptions.ts"

/** Ends once `stopping` is true and every lane has finished its transactions. */
export const runLanes = Effect.fnUntraced(function*(listTopics: ListTopics, stopping: () => boolean) {
  const shared = yield* openSharedParts(listTopics, stopping)
  const members = yield* planLaneMembers
  const lanes = members.map((planned, index) =>
    withSessionFallback(planned, (member) => runMemberLane(shared, member, index)).pipe(
      Effect.annotateLogs({ lane: index })
    )
  )
  yield* Effect.all([...lanes, runRepairLane(shared)], { concurrency: "unbounded", discard: true })
}, Effect.scoped)

/** What the flow's lanes in this process have in common. */
interface SharedParts extends TargetResolverOptions {
  readonly listTopics: ListTopics
  readonly stopping: () => boolean
  /** False under at-least-once, and with `offsets: equal`, which is exactly-once without transactions. */
  readonly isTransactional: boolean
  readonly limits: Required<TransactionLimits>
  /** Shares max.bytes.per.second between the topics. Null without that setting. */
  readonly scheduler: FairScheduler | null
  readonly assignments: Assignments
  /** The applications' share groups, which need small batches and transactions. */
  readonly shareGroups: Effect.Success<typeof watchShareReaders>
}

const openSharedParts = Effect.fnUntraced(function*(listTopics: ListTopics, stopping: () => boolean) {
  const { config, flow, log, metrics, state } = yield* Flow
  const { target } = yield* Clusters
  const { candidate } = yield* FlowBinding
  const shareGroups = yield* watchShareReaders
  const rateLimit = flow.maxBytesPerSecond === null
    ? undefined
    : new RateLimit(flow.maxBytesPerSecond, flow.tasksMax, yield* makeLimitReporter({ state, metrics }))
  const settings = targetSettings(config, flow)
  const { maxInFlight } = yield* parseProducerSettings(settings)
  const isTransactional = candidate.guarantee === "exactly-once" && offsetModeOf(flow).isTransactional
  return {
    listTopics,
    stopping,
    isTransactional,
    limits: yield* makeTransactionLimits(flow, settings, target, rateLimit),
    scheduler: rateLimit === undefined ? null : new FairScheduler(rateLimit),
    assignments: makeAssignments(metrics.partitionCount),
    shareGroups,
    // Outside a transaction, a producer never has more requests in flight than a broker remembers (sequences.ts).
    hasManyInFlight: isTransactional && maxInFlight > MAX_IN_FLIGHT_PER_PARTITION,
    provenanceWarnings: new LogOnChange(log)
  } satisfies SharedParts
})

/** What one lane has, beside its source and its binding. */
interface LaneParts extends SharedParts {
  readonly name: string
  readonly index: number
  /** Runs the users' transforms in the background, if the flow has any. */
  readonly calls: CallScheduler | undefined
  /** Only with `offsets: equal`. */
  readonly equal: EqualLane | undefined
  readonly memory: MemoryShare
}

type LaneInput = Source<LaneSourceError>

/**
 * The lane's parts close in the reverse order of these steps. The binding must open after the consumer, so that its transaction
 * has ended before the consumer leaves the group and releases the records.
 */
const runMemberLane = Effect.fnUntraced(function*(shared: SharedParts, member: LaneMember, index: number) {
  const { flow } = yield* Flow
  const equal = yield* openEqualLane(member.name, index)
  const memory = yield* openLaneMemory(flow)
  const calls = yield* makeCallScheduler(flow, memory)
  const lane: LaneParts = { ...shared, name: member.name, index, calls, equal, memory }
  const consumer = yield* joinGroup(lane, member)
  const binding = yield* openBinding(lane, consumer)
  const source = yield* wrapConsumer(lane, consumer)
  yield* runPipeline(lane, source, binding)
}, Effect.scoped)

/** Under KIP-1289 a member mirrors only records that it has locked, so archived records need a lane outside the group. */
const runRepairLane = Effect.fnUntraced(function*(shared: SharedParts) {
  const { flow } = yield* Flow
  const { candidate } = yield* FlowBinding
  const { repairs, backlog } = yield* Ledger
  if (repairs === null || backlog === null || candidate.makeForRepair === undefined) return
  const name = `${flow.name}-repair`
  const binding = yield* candidate.makeForRepair({ ...yield* makeWriteChecks, name }, backlog.awaitWhole)
  const memory = yield* openLaneMemory(flow)
  const calls = yield* makeCallScheduler(flow, memory)
  yield* runPipeline({ ...shared, name, index: 0, calls, equal: undefined, memory }, toRepairSource(repairs), binding)
}, Effect.scoped)

/** Opens the lane's consumer, and lists it among the flow's members, whose subscriptions follow the topics. */
const joinGroup = Effect.fnUntraced(function*(lane: LaneParts, member: LaneMember) {
  const { config, flow, log, members, metrics, state } = yield* Flow
  const { deliveryLimit, topics } = yield* Topics
  const { ledger, startAt: ledgerStartAt } = yield* Ledger
  const startAt = lane.equal?.startAt ?? ledgerStartAt
  const subscribed = lane.listTopics()
  const consumer = yield* makeLaneSource({
    cluster: (yield* Clusters).source,
    // librdkafka keeps its secrets, so a failed login restarts the flow, and the new member needs the current ones.
    settings: yield* rereadSecrets(config, flow, sourceSettings),
    flow,
    member,
    topics: subscribed,
    deliveryLimit,
    metrics,
    budget: lane.limits.budget,
    memory: lane.memory,
    recordLimit: lane.calls?.recordLimit,
    assignments: lane.assignments,
    log,
    redeliveryLevel: () => chooseRedeliveryLevel(state),
    onStall: makeFetchErrorReporter(state, (topic) => topics.targetOf(topic)),
    listener: lane.equal,
    ...(startAt === null ? {} : { startAt }),
    withoutLedger: ledger === null && !offsetModeOf(flow).resumesFromTarget,
    resolveGap: yield* makeGapResolver
  })
  yield* Effect.acquireRelease(
    Effect.sync(() => members.add(consumer)),
    () => Effect.sync(() => members.delete(consumer))
  )
  // Joining can take a minute, and a topic refresh during that time did not see this member.
  if (!sameList(subscribed, lane.listTopics())) yield* consumer.subscribe(lane.listTopics())
  return consumer
})

/** A consumer's position is outside the log either because the log was truncated, or because of a source gap. */
const makeGapResolver = Effect.gen(function*() {
  const { topics } = yield* Topics
  const monitor = yield* Monitor
  const truncations = yield* Truncations
  return Effect.fnUntraced(function*(gap: GapError) {
    if (truncations !== null && (yield* truncations.takeGap(gap))) return null
    return yield* resolveConsumerGap(monitor, topics.find(gap.topic)?.sourceId ?? "", gap)
  })
})

const openBinding = Effect.fnUntraced(function*({ equal, name }: LaneParts, consumer: LaneInput) {
  const { candidate } = yield* FlowBinding
  return yield* candidate.make({
    ...yield* makeWriteChecks,
    name,
    member: () => consumer.member?.() ?? null,
    ownBinding: equal?.binding
  })
})

/** These keep a producer from writing after a pause that its process has missed, and from writing to a recreated topic. */
const makeWriteChecks = Effect.gen(function*() {
  const { follower, leadership } = yield* Control
  const { refillGate, topics } = yield* Topics
  const { ledger } = yield* Ledger
  return {
    afterInit: follower.afterInitProducerId,
    expectsFencing: () => ledger !== null && leadership.wasAbsent(),
    beforeUnfencedWrite: follower.afterFreeze,
    mayWriteTo: (topic) => topics.targets.mayWriteTo(topic) && refillGate.mayWriteTo(topic)
  } satisfies Partial<BoundLane>
})

/** Adds to the consumer, from the inside out: fetches by offset, the start filter or equal offsets, the rate limit, and repair. */
const wrapConsumer = Effect.fnUntraced(function*({ equal, limits, name, scheduler }: LaneParts, consumer: LaneInput) {
  const { flow } = yield* Flow
  const { source: cluster } = yield* Clusters
  const { controlLog } = yield* Control
  const { topics } = yield* Topics
  const purpose = `refetch:${name}`
  yield* Effect.addFinalizer(() => cluster.release(purpose))
  const readCommitted = flow.isolationLevel === "read_committed"
  let source: LaneInput = { ...consumer, log: openSourceLog({ cluster, purpose, readCommitted }) }
  if (source.mode === "share") source = withStartFilter(source, controlLog, flow.groupId, yield* Effect.scope)
  else if (equal !== undefined) source = equal.wrap(source)
  if (scheduler !== null) {
    source = yield* withFairQueuing(source, {
      scheduler,
      budget: limits.budget,
      maxBytes: laneBufferBytes(flow),
      topicCount: () => topics.list.length,
      partitionCount: (topic) => topics.find(topic)?.partitions ?? 0
    })
  }
  return yield* addRepairs(source)
})

/** Lets the source deliver archived records too, unless the repair lane mirrors them. */
const addRepairs = Effect.fnUntraced(function*(inner: LaneInput) {
  const { candidate } = yield* FlowBinding
  const { backlog, repairs } = yield* Ledger
  if (repairs === null || candidate.makeForRepair !== undefined) return inner
  const source: LaneInput = withRepairs(inner, repairs)
  return backlog === null ? source : { ...source, doneElsewhere: backlog.findDoneElsewhere }
})

/** Hands the lane to mirror/lane.ts, which repeats `mirrorRound` until the lane stops. */
const runPipeline = Effect.fnUntraced(function*(lane: LaneParts, source: LaneInput, binding: Binding) {
  const { config, flow, log, metrics, state } = yield* Flow
  const clusters = yield* Clusters
  const { controlLog } = yield* Control
  const { ensureOutput, maskGate, outputs, recordsAtStart, schemas, topics } = yield* Topics
  const { repairs } = yield* Ledger
  const truncations = yield* Truncations
  const gaps = yield* makeGapBlocks
  const { awaitFirstResult, readers } = lane.shareGroups
  const offsetMapBatches = (yield* OffsetMapping).newMapRecordBuilder((at) => truncations?.findLastBatch(at))
  const events = makeLaneReporter(state, metrics, (topic) => topics.targetOf(topic), log)
  const partitioner = keyPartitionerOf(flow)
  const run = lane.equal?.runLane ?? runLane
  yield* awaitFirstResult
  yield* run({
    source,
    binding: yield* addTriageChecks(binding),
    limits: lane.limits,
    memory: lane.memory,
    shareLimits: readers.toLimits(lane.isTransactional),
    calls: lane.calls,
    placement: partitioner === null ? undefined : { partitioner, countPartitions: topics.targets.partitionsOf },
    resolveTarget: yield* makeTargetResolver(lane),
    ensureOutput: (topic, sourceTopic, partition) => {
      readers.learnRoute(sourceTopic, topic)
      return ensureOutput(topic, sourceTopic, partition)
    },
    onTopicMissing: (topic) => outputs.onMissing(topic),
    deadLetter: outputs.deadLetterBuilder(lane.index, recordsAtStart),
    ...(offsetMapBatches === null ? {} : { offsetMapBatches }),
    targetConfigs: (topic) => readTopicConfigs(clusters.targetAdmin, topic),
    raiseLimit: (rejection) => raiseLimit({ clusters, controlLog, flow, log, topics }, rejection),
    skips: yield* makeSkips,
    reloadAdvice: adviseReload(config.path),
    // With equal offsets there is no watch, because the lane compares the logs itself.
    admit: (delivery) => truncations?.admit(delivery) ?? gaps.admit(delivery) ?? maskGate.admit(delivery, topics),
    interceptCopy: schemas?.interceptCopy,
    onRecordRefused: flow.onRecordRefused,
    errorsTolerance: flow.errorsTolerance,
    events: repairs === null ? events : withRepairEvents(events, repairs),
    stopping: lane.stopping
  })
})

/** A lane triages its records between fetching and writing them, so that is where it must notice a pause or a replay. */
const addTriageChecks = Effect.fnUntraced(function*(inner: Binding) {
  const { afterFetch } = (yield* Control).follower
  const { ledger } = yield* Ledger
  const binding = ledger === null ? inner : withGenerationCheck(inner, ledger)
  return { ...binding, triage: (ranges) => Effect.flatMap(afterFetch, () => binding.triage(ranges)) } satisfies Binding
})

/** Gives a lane the records that an operator has skipped, and the command that skips another. */
const makeSkips = Effect.gen(function*() {
  const { config, flow } = yield* Flow
  const { follower } = yield* Control
  return {
    count: () => follower.commands.skipCount,
    of: (delivery) => follower.commands.skippedIn(delivery),
    advise: ({ partition, topic }, offset) => ({
      text: "To leave the record out",
      command: makeCommand("skip", config.path, { flow: flow.name, topic, partition, offset })
    })
  } satisfies Skips
})
