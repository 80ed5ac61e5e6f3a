/** Gives each of a flow's lanes its group member, its binding and its reporting, and runs them. */
import { Effect } from "effect"
import { compressionOf, rereadSecrets, sourceSettings, targetSettings } from "../config/clients.ts"
import { parseProducerSettings } from "../txn/producer/producerSettings.ts"
import { MAX_IN_FLIGHT_PER_PARTITION } from "../txn/producer/sequences.ts"
import type { Binding, BoundLane } from "../txn/binding.ts"
import { withGenerationCheck } from "../txn/ledger/generations.ts"
import { LogOnChange } from "../util/logOnChange.ts"
import { sameList } from "../util/sameList.ts"
import type { GapError } from "../kafka/group/errors.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { ZERO_UUID } from "../kafka/wire/protocol/schema.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import { makeSkips } from "./laneSkips.ts"
import { runLane } from "../mirror/lane.ts"
import type { TargetLookup } from "../mirror/laneContext.ts"
import { RateLimit } from "../mirror/rateLimit.ts"
import { readTopicConfigs } from "../mirror/rejectedRecord.ts"
import { laneBufferBytes, makeTransactionLimits } from "../mirror/transactionSizer.ts"
import { type CallScheduler, makeCallScheduler } from "../mirror/callScheduler.ts"
import { withStartFilter } from "../offsets/ledger/start/stored.ts"
import { toRepairSource, withRepairEvents, withRepairs } from "../mirror/repair/repairs.ts"
import { makeAssignments } from "../mirror/sources/assignments.ts"
import { openSourceLog } from "../mirror/sources/fetchHole.ts"
import { resolveConsumerGap } from "../offsets/gaps/sourceMonitor.ts"
import { planLaneMembers, withSessionFallback } from "./laneMembers.ts"
import { type LaneMember, type LaneSourceError, makeLaneSource } from "./laneSource.ts"
import type { Source } from "../mirror/sources/delivery.ts"
import { TopicTurns, withTurns } from "../mirror/topicTurns.ts"
import { makeLimitReporter } from "../flow/status/brokerLimits.ts"
import { chooseRedeliveryLevel, makeLaneReporter, makeFetchErrorReporter } from "../mirror/laneReporter.ts"
import {
  describeProvenanceDoubt,
  mayBeRecreated,
  needsProvenance,
  type TopicIdentities,
  withProvenance
} from "../topics/provenance.ts"
import { nameBeforeRouting } from "../mirror/transforms/routed.ts"
import {
  Clusters,
  Control,
  Flow,
  FlowBinding,
  Ledger,
  Monitor,
  OffsetMapping,
  Routing,
  Schemas,
  Topics,
  Truncations
} from "./services.ts"
import { watchShareReaders } from "./shareReaders.ts"
import { openEqualLane } from "./equalLane.ts"
import { offsetModeOf } from "../config/offsetMode.ts"

interface Pipeline {
  /** The lane's number. */
  readonly n: number
  readonly source: Source<LaneSourceError>
  readonly binding: Binding
  readonly calls: CallScheduler | undefined
  readonly equal?: Effect.Success<ReturnType<typeof openEqualLane>>
}

/** A lane triages its records after it has fetched them, and before it writes them. */
const beforeTriage = (binding: Binding, check: Effect.Effect<void>): Binding => ({
  ...binding,
  triage: (ranges) => Effect.flatMap(check, () => binding.triage(ranges))
})

/** Ends once `stopping` is true and every lane has finished its transactions. */
export const runLanes = Effect.fnUntraced(
  function*(currentTopics: () => ReadonlyArray<string>, stopping: () => boolean) {
    const { config, flow, log, members, metrics, state } = yield* Flow
    const clusters = yield* Clusters
    const { makeLaneChain } = yield* Routing
    const { candidate } = yield* FlowBinding
    const { deliveryLimit, ensureOutput, outputs, recordsAtStart, refillGate, topics } = yield* Topics
    const offsetMap = yield* OffsetMapping
    const { ledger, processed, repairs, startAt: ledgerStartAt, unprocessed } = yield* Ledger
    const { controlLog, follower, leadership } = yield* Control
    const monitor = yield* Monitor
    const schemas = yield* Schemas
    const truncations = yield* Truncations
    const { awaitFirstResult, readers } = yield* watchShareReaders
    const rateLimit = flow.maxBytesPerSecond === null
      ? undefined
      : new RateLimit(flow.maxBytesPerSecond, flow.tasksMax, yield* makeLimitReporter({ state, metrics }))
    const turns = rateLimit === undefined ? null : new TopicTurns(rateLimit)
    const limits = yield* makeTransactionLimits(flow, targetSettings(config, flow), clusters.target, rateLimit)
    const { maxInFlight } = yield* parseProducerSettings(targetSettings(config, flow))
    // With few requests in flight, each batch of a partition costs a large part of a round trip. Outside a transaction, a
    // producer never has more than a broker remembers (sequences.ts).
    const isTransactional = candidate.guarantee === "exactly-once" && offsetModeOf(flow).isTransactional
    const hasManyInFlight = isTransactional && maxInFlight > MAX_IN_FLIGHT_PER_PARTITION
    const assignments = makeAssignments(metrics.partitionCount)
    const compression = compressionOf(config, flow)
    const skips = makeSkips(follower, config.path, flow.name)
    const targetOf = (topic: string): string => topics.targetOf(topic)
    const onStall = makeFetchErrorReporter(state, targetOf)

    const warnings = new LogOnChange(log)
    const identifyTopics = (topic: string, deliveredId: string, name: string): TopicIdentities => {
      const id = topics.targets.idOf(name)
      const sourceTopicId = isTopicId(deliveredId) ? deliveredId : topics.find(topic)?.sourceId ?? ""
      const leavesOutNamesakes = flow.onTargetRecreated === "continue"
      // An id that is not known yet matches no header, so such a record waits for the next topic refresh, unless it is left out.
      const isComparable = leavesOutNamesakes ? isTopicId(id) : id !== ZERO_UUID
      const route = { source: topic, sourceId: sourceTopicId, target: name }
      const identities: TopicIdentities = {
        sourceTopicId,
        target: isComparable ? { name, id } : null,
        mayBeRecreated: mayBeRecreated({ config, controlLog, flow }, route, id),
        leavesOutNamesakes,
        onDoubt: (doubt) =>
          warnings.report(`${topic} ${doubt}`, "warn", describeProvenanceDoubt(flow, topic, identities, doubt), {
            kind: `the origin of a topic's records was uncertain (${doubt})`,
            subject: topic
          })
      }
      return identities
    }

    const makeTargetResolver = () => {
      const chain = makeLaneChain()
      return Effect.fnUntraced(
        function*(topic: string, partition: number, topicId: string): Effect.fn.Return<TargetLookup, WireError> {
          const resolved = topics.resolveTarget(topic, topicId)
          if (!resolved.ok) return resolved
          const problem = yield* ensureOutput(resolved.target, topic, partition)
          if (problem !== null) return { ok: false, reason: `the target topic is not available: ${problem}` } as const
          const waiting = schemas?.whyBlocked(topic) ?? null
          if (waiting !== null) return { ok: false, reason: waiting } as const
          const steps = needsProvenance(config, flow, clusters, topic)
            ? withProvenance(chain, clusters, topic, identifyTopics(topic, topicId, resolved.target))
            : chain
          const isBatchCheap = hasManyInFlight && topics.targets.isUnreplicated(resolved.target)
          const rules = { targetTopic: nameBeforeRouting(resolved), chain: steps, compression, isBatchCheap }
          return { ok: true, rules } as const
        }
      )
    }

    /** Wraps a lane's consumer in what the flow adds to it, from the inside out. */
    const decorateSource = Effect.fnUntraced(
      function*(
        consumer: Source<LaneSourceError>,
        name: string,
        equal: Effect.Success<ReturnType<typeof openEqualLane>>
      ) {
        const purpose = `refetch:${name}`
        yield* Effect.addFinalizer(() => clusters.source.release(purpose))
        const readCommitted = flow.isolationLevel === "read_committed"
        const turnOptions = {
          budget: limits.budget,
          maxBytes: laneBufferBytes(flow),
          topicCount: () => topics.list.length,
          partitionCount: (topic: string) => topics.find(topic)?.partitions ?? 0
        }
        let source = consumer
        source = { ...source, log: openSourceLog({ cluster: clusters.source, purpose, readCommitted }) }
        if (source.mode === "share") source = withStartFilter(source, controlLog, flow.groupId, yield* Effect.scope)
        else if (equal) source = equal.wrap(source)
        if (turns !== null) source = yield* withTurns(source, { turns, ...turnOptions })
        if (repairs === null || candidate.makeForRepair !== undefined) return source
        source = withRepairs(source, repairs)
        if (unprocessed !== null) source = { ...source, processedElsewhere: unprocessed.findProcessedElsewhere }
        return processed?.track(source) ?? source
      }
    )

    const resolveGap = Effect.fnUntraced(function*(gap: GapError) {
      if (truncations !== null && (yield* truncations.takeGap(gap))) return null
      return yield* resolveConsumerGap(monitor, topics.find(gap.topic)?.sourceId ?? "", gap)
    })

    const writeChecks = {
      afterInit: follower.afterInitProducerId,
      expectsFencing: () => ledger !== null && leadership.wasAbsent(),
      beforeUnfencedWrite: follower.afterFreeze,
      mayWriteTo: (topic) => topics.targets.mayWriteTo(topic) && refillGate.mayWriteTo(topic)
    } satisfies Partial<BoundLane>

    const lane = Effect.fnUntraced(function*(member: LaneMember, n: number) {
      const { name } = member
      const equal = yield* openEqualLane(name, n)
      const startAt = equal?.startAt ?? ledgerStartAt
      const calls = yield* makeCallScheduler(flow)
      const subscribed = currentTopics()
      const source = yield* makeLaneSource({
        cluster: clusters.source,
        // librdkafka keeps its secrets, so a failed login restarts the flow, and the new member needs the current ones.
        settings: yield* rereadSecrets(config, flow, sourceSettings),
        flow,
        member,
        topics: subscribed,
        deliveryLimit,
        metrics,
        budget: limits.budget,
        recordLimit: calls?.recordLimit,
        assignments,
        log,
        redeliveryLevel: () => chooseRedeliveryLevel(state),
        onStall,
        listener: equal,
        ...(startAt === null ? {} : { startAt }),
        withoutLedger: ledger === null && !offsetModeOf(flow).resumesFromTarget,
        resolveGap
      })
      yield* Effect.acquireRelease(
        Effect.sync(() => members.add(source)),
        () => Effect.sync(() => members.delete(source))
      )
      // Joining can take a minute, and a topic refresh during that time did not see this member.
      if (!sameList(subscribed, currentTopics())) yield* source.subscribe(currentTopics())
      // Created after the source, so it closes first: a transaction must end before its records are released.
      const binding = yield* candidate.make({
        ...writeChecks,
        name,
        member: () => source.member?.() ?? null,
        ownBinding: equal?.binding
      })
      yield* runPipeline({ n, source: yield* decorateSource(source, name, equal), binding, calls, equal })
    })

    const repairLane = Effect.gen(function*() {
      if (repairs === null || unprocessed === null || candidate.makeForRepair === undefined) return
      const binding = yield* candidate.makeForRepair(
        { ...writeChecks, name: `${flow.name}-repair` },
        unprocessed.awaitWhole
      )
      yield* runPipeline({ n: 0, source: toRepairSource(repairs), binding, calls: yield* makeCallScheduler(flow) })
    })

    const runPipeline = Effect.fnUntraced(function*({ binding, calls, equal, n, source }: Pipeline) {
      const offsetMapBatches = offsetMap.newMapRecordBuilder()
      const events = makeLaneReporter(state, metrics, targetOf, log)
      const isTransactional = equal === undefined && binding.guarantee === "exactly-once"
      yield* awaitFirstResult
      yield* (equal?.runLane ?? runLane)({
        source,
        binding: beforeTriage(ledger === null ? binding : withGenerationCheck(binding, ledger), follower.afterFetch),
        limits,
        shareLimits: readers.toLimits(isTransactional),
        calls,
        resolveTarget: makeTargetResolver(),
        ensureOutput: (topic, sourceTopic, partition) => {
          readers.learnRoute(sourceTopic, topic)
          return ensureOutput(topic, sourceTopic, partition)
        },
        onTopicMissing: (topic) => outputs.onMissing(topic),
        deadLetter: outputs.deadLetterBuilder(n, recordsAtStart),
        ...(offsetMapBatches === null ? {} : { offsetMapBatches }),
        targetConfigs: (topic) => readTopicConfigs(clusters.targetAdmin, topic),
        skips,
        admit: truncations?.admit,
        interceptCopy: schemas?.translateIds,
        onRecordRefused: flow.onRecordRefused,
        errorsTolerance: flow.errorsTolerance,
        events: repairs === null ? events : withRepairEvents(events, repairs),
        stopping
      })
    })

    const lanes = (yield* planLaneMembers).map((planned, n) =>
      Effect.annotateLogs(withSessionFallback(planned, (member) => Effect.scoped(lane(member, n))), { lane: n })
    )
    yield* Effect.all([...lanes, Effect.scoped(repairLane)], { concurrency: "unbounded", discard: true })
  },
  Effect.scoped
)
