/** Decides which partitions of a flow are compared, and between which offsets. */
import { Effect, Random, type Scope } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { isSameCluster } from "../../config/sameCluster.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { OperationFailed, type WireError } from "../../kafka/wire/errors.ts"
import { between, contains, firstUncovered, intersect, type RangeSet, size, union } from "../../util/offsetRanges.ts"
import { isCutIn, listResumedCuts } from "../../flow/state/cuts.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { type ConfigValues, describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import { listEndOffsets, listOffsetsAtTime, listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { findDeletedOrigins } from "../../guards/deletedOrigin.ts"
import { listUncomparedChanges } from "../../sync/changedCopies.ts"
import { countTurns } from "../../sync/configHistory.ts"
import { makeConfigRules } from "../../topics/configs.ts"
import { findManagedTargets } from "../../topics/managedTargets.ts"
import { deletesMore, TOPIC_LIMITS } from "../../topics/topicLimits.ts"
import { needsProvenance } from "../../topics/provenance.ts"
import { OriginReader } from "../../topics/provenanceHeader.ts"
import { partitionIndexes, partitionName } from "../../kafka/wire/partitionName.ts"
import { type IsSharedTarget, watchOtherWriters } from "../../topics/sharedTargets.ts"
import { toTargetRanges } from "../../offsets/run.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { listFlowsFeeding, loopsBack } from "../../topics/topology.ts"
import { EMPTY_CHAIN } from "../../mirror/transforms/chain.ts"
import { nameBeforeRouting, predictTargetTopic } from "../../mirror/transforms/routed.ts"
import { awaitSourceBounds, awaitStableEnds, type SourceBounds } from "./bounds.ts"
import type { Bound, VerifyOptions } from "./options.ts"
import type { Comparison, MergedSources, ComparedRange, TargetRange } from "./ranges.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { mayReroute } from "../../config/transforms.ts"
import type { FlowSession } from "../session/flowSession.ts"
import type { MapIds } from "../../schemas/idCheck.ts"
import { toRetention } from "../../differences/retention.ts"
import { comparesContents, listRepeatable } from "./repeatable.ts"
import type { makeRunsFinder } from "../session/read/openRuns.ts"
import { readHistory, type StoredHistory } from "../../flow/state/topicHistory.ts"

type Offsets = ReadonlyMap<string, number>

export interface PlanRequest extends ConnectedFlow {
  readonly session: FlowSession
  readonly controlRecords: ControlRecords
  /** The selected topics. */
  readonly topics: ReadonlyArray<MirroredTopic>
  /** All of the flow's topics, including those that `--topics` leaves out. */
  readonly allTopics: ReadonlyArray<MirroredTopic>
  readonly mapIds?: MapIds | undefined
  readonly findRuns: ReturnType<typeof makeRunsFinder>
  readonly options: VerifyOptions
  readonly onWait: (what: string | null) => void
}

const isRouted = (flow: ResolvedFlow): boolean => listRepeatable(flow).some(mayReroute)

const copiesVerbatim = ({ isolationLevel, schemas, transforms }: ResolvedFlow): boolean =>
  transforms.length === 0 && schemas === null && isolationLevel === "read_committed"

/** Resolves `--from` or `--to` to an offset for each partition name. */
const resolveBound = (
  source: Cluster,
  topics: ReadonlyArray<MirroredTopic>,
  bound: Bound | null
): Effect.Effect<(name: string) => number | null, WireError> => {
  if (bound === null) return Effect.succeed(() => null)
  if ("offset" in bound) return Effect.succeed(() => bound.offset)
  return Effect.map(listOffsetsAtTime(source, topics, bound.timeMs), (found) => (name) => {
    const offset = found.get(name)
    // The broker returns -1 if every record is older.
    return offset === undefined ? null : offset < 0 ? Infinity : offset
  })
}

const samplePartitions = (count: number, sample: number | null): Effect.Effect<ReadonlyArray<number>> => {
  const all = partitionIndexes(count)
  if (sample === null || sample >= count) return Effect.succeed(all)
  return Effect.map(Random.shuffle(all), (shuffled) => shuffled.slice(0, sample).toSorted((a, b) => a - b))
}

type ConfigsByTopic = ReadonlyMap<string, ConfigValues>

/** Topics whose configs cannot be read are added to `unreadable`. */
const readConfigs = (cluster: Cluster, topics: ReadonlyArray<string>, unreadable: Set<string>) =>
  Effect.map(describeTopicConfigs(cluster, topics), (all): ConfigsByTopic => {
    for (const topic of topics) if (all.get(topic)?.ok !== true) unreadable.add(topic)
    return new Map([...all].flatMap(([topic, found]) => found.ok ? [[topic, valuesOf(found.settings)]] : []))
  })

/** What a topic's configs mean for a comparison. */
const interpretConfigs = (values: ConfigValues | undefined) => {
  const value = (key: string) => values?.get(key)
  const compacted = (value("cleanup.policy") ?? "").includes("compact")
  return {
    compacted,
    tombstoneMs: compacted ? Number(value("delete.retention.ms") ?? 0) : undefined,
    retention: values === undefined ? undefined : toRetention(value),
    hashing: { timestamps: value("message.timestamp.type") !== "LogAppendTime" }
  }
}

/**
 * Finds the configs with which a target topic deletes more than its sources, and that the flow would revert. They explain no
 * missing record, so the comparison uses the source's values, which this returns. A reversed topic may keep such a difference.
 */
const findRevertedConfigs = Effect.fnUntraced(
  function*(request: PlanRequest, onSource: ConfigsByTopic, onTarget: ConfigsByTopic) {
    const { allTopics, controlRecords, flow } = request
    const reverted = new Map<string, ConfigValues>()
    if (!flow.control.syncSettings || controlRecords.size === 0) return reverted
    const { copies } = makeConfigRules(flow.control)
    const routes = Map.groupBy(allTopics, ({ target }) => target)
    for (const [target, values] of onTarget) {
      const sources = routes.get(target) ?? []
      if (sources.length === 0 || sources.some(({ source }) => countTurns(flow, controlRecords, source) > 0)) continue
      const kept = [...TOPIC_LIMITS.keys()].flatMap((name) => {
        const ofSources = sources.map(({ source }) => onSource.get(source)?.get(name) ?? null)
        const isReverted = ofSources.every((one) => deletesMore(name, values.get(name) ?? null, one))
        return isReverted && copies(target, name) ? [[name, ofSources[0] as string] as const] : []
      })
      if (kept.length === 0) continue
      const managed = yield* findManagedTargets(request, sources)
      if (managed.topics.length + managed.routed.length > 0) reverted.set(target, new Map(kept))
    }
    return reverted
  }
)

interface SourceFacts {
  readonly bounds: SourceBounds
  readonly starts: Offsets
  /** The source's end offsets, read again after the target's. Records below them may be on the target. */
  readonly laterEnds: Offsets
  readonly from: (name: string) => number | null
  readonly to: (name: string) => number | null
  readonly configs: ConfigsByTopic
  readonly metadata: ReadonlyMap<string, TopicMetadata>
  readonly history: StoredHistory
  /** Topics whose records came from the target, which has lost them. All are required, whatever their provenance header. */
  readonly deletedOrigins: ReadonlySet<MirroredTopic>
}

const planSource = (
  request: PlanRequest,
  topic: MirroredTopic,
  partition: number,
  facts: SourceFacts
): ComparedRange => {
  const { chain, clusters, config, flow } = request
  const name = partitionName(topic.source, partition)
  const history = facts.history.source(topic)
  const { otherCopies: copies, replay, skipped } = history.partition(partition)
  const logStart = facts.starts.get(name) ?? 0
  const start = firstUncovered(copies, logStart)
  const required = facts.bounds.required.get(name) ?? { flowStart: 0, to: start, unprocessed: [], backlog: [] }
  const requiredTo = Math.max(start, required.to)
  const [selectedFrom, selectedTo] = [Math.max(start, facts.from(name) ?? start), facts.to(name) ?? Infinity]
  const from = Math.min(selectedFrom, requiredTo)
  const to = Math.max(from, Math.min(requiredTo, selectedTo))
  const setsProvenance = needsProvenance(config, flow, clusters, topic.source) && !facts.deletedOrigins.has(topic)
  const recreated = history.followsDeletedTopic
  return {
    topic: topic.source,
    topicId: topic.sourceId,
    partition,
    from,
    to,
    optionalTo: Math.max(to, facts.laterEnds.get(name) ?? start),
    unprocessed: intersect(required.unprocessed, between(from, to)),
    copies,
    skipped: union(copies, skipped),
    backlog: intersect(required.backlog, between(selectedFrom, selectedTo)),
    logStart: start,
    flowStart: required.flowStart,
    startOffset: logStart,
    acceptsMissingStart: !facts.bounds.isProgressUnknown &&
      (flow.onTargetRecreated === "continue" || flow.onTargetRenamed === "continue"),
    isProgressUnknown: facts.bounds.isProgressUnknown,
    recreated,
    replay,
    ...interpretConfigs(facts.configs.get(topic.source)),
    leaderEpoch: facts.metadata.get(topic.source)?.partitions[partition]?.leaderEpoch,
    isVerbatim: chain === null && request.mapIds === undefined && comparesContents(flow),
    targetTopic: nameBeforeRouting(topic),
    usualTopic: topic.target,
    chain: setsProvenance ? chain ?? EMPTY_CHAIN : chain,
    mapIds: request.mapIds,
    targetClusterId: setsProvenance ? clusters.targetId : null,
    origins: setsProvenance ? new OriginReader(clusters.sourceId, topic.source) : undefined,
    arrivesUnchanged: setsProvenance && loopsBack(config, flow, topic.source) &&
      listFlowsFeeding(config, flow, topic.source, (other) => other.transforms.some(mayReroute)).every(copiesVerbatim),
    notes: [
      ...(start > logStart
        ? [`compared from offset ${start}, where this direction began`]
        : start > 0
        ? [`the source's log starts at offset ${start}: deleted records are not compared`]
        : []),
      ...(recreated ? [`${topic.source} was recreated on the source: records of the old topic are not compared`] : [])
    ]
  }
}

const groupSources = (sources: ReadonlyArray<ComparedRange>, routed: boolean): ReadonlyArray<MergedSources> =>
  routed
    ? [...Map.groupBy(sources, (one) => one.partition)].map(([partition, sources]) => ({ sources, partition, routed }))
    : sources.map((source) => ({ sources: [source], partition: source.partition, routed }))

/** Records after an open transaction are invisible to read_committed consumers, so nothing can be concluded. */
const failOpenTransaction = (name: string) =>
  Effect.fail(
    new OperationFailed(
      "open-transaction",
      `a transaction in ${name} on the target is still open and hides later records, so the partition is not ` +
        "compared; run verify again after it has ended"
    )
  )

/** Reads the start and end offsets of these target topics. An open transaction fails only its own partition. */
const planTargets = Effect.fnUntraced(function*(
  request: PlanRequest,
  names: ReadonlyArray<string>,
  sourceConfigs: ConfigsByTopic,
  unreadable: Set<string>
) {
  const { clusters: { target }, controlRecords, flow, onWait, options, topics: mirrored } = request
  const metadata = yield* findTopics(target, names)
  const topics = [...metadata.values()].map(({ id, name, partitions }): MirroredTopic => (
    { source: name, sourceId: id, target: name, partitions: partitions.length }
  ))
  const { ends, open } = yield* awaitStableEnds(target, topics, onWait)
  const starts = yield* listStartOffsets(target, topics)
  const targetConfigs = yield* readConfigs(target, topics.map(({ source }) => source), unreadable)
  const revertedConfigs = yield* findRevertedConfigs(request, sourceConfigs, targetConfigs)
  const sources = new Map(mirrored.map((topic) => [topic.target, topic]))
  const history = readHistory(controlRecords)
  const changes = Map.groupBy(listUncomparedChanges(controlRecords), ({ topic }) => topic)
  const ranges = new Map<string, Effect.Effect<TargetRange, WireError>>()
  for (const { partitions, source: topic, sourceId: topicId } of topics) {
    const source = sources.get(topic)
    const copy = history.target({ name: topic, id: topicId })
    const { cut, passedOver } = copy
    const openings = source === undefined ? [] : copy.listOpeningOffsets(source)
    const [values, reverted] = [targetConfigs.get(topic), cut === undefined ? revertedConfigs.get(topic) : undefined]
    const causes = new Set(cut === undefined ? changes.get(source?.source ?? "")?.map(({ cause }) => cause) : [])
    const configs = interpretConfigs(values && new Map([...values, ...reverted ?? []]))
    for (const partition of partitionIndexes(partitions)) {
      const name = partitionName(topic, partition)
      const opening = openings[partition] ?? 0
      const from = Math.max(starts.get(name) ?? 0, opening)
      // The records after a promoted topic's cut, and their open transactions, are the clients'.
      const end = cut === undefined ? Infinity : cut.targetOffsets[partition] ?? 0
      const range = {
        topic,
        topicId,
        partition,
        from,
        to: Math.max(from, Math.min(ends.get(name) ?? 0, end)),
        leaderEpoch: metadata.get(topic)?.partitions[partition]?.leaderEpoch,
        passedOver: passedOver[partition],
        deletedOffsets: from - opening,
        ...configs,
        isDeleting: reverted !== undefined,
        wasDeleting: causes.has("config"),
        hasClientKeys: causes.has("records"),
        startOffset: starts.get(name) ?? 0,
        isPromoted: cut !== undefined,
        hashing: {
          ...configs.hashing,
          ...offsetModeOf(flow).keepsOffsets && { offsets: true as const },
          ...(!comparesContents(flow) || options.ignoresContents === true) && { ignoresContents: true as const }
        }
      }
      ranges.set(name, open.has(name) && range.to < end ? failOpenTransaction(name) : Effect.succeed(range))
    }
  }
  return { metadata, ranges }
})

/**
 * By target partition name: the offsets with copies of source topics that the flow no longer has, such as a deleted one that was
 * merged with others. Null if no offset map shows them.
 */
const readFormerCopies = Effect.fnUntraced(
  function*({ allTopics, controlRecords, findRuns, flow }: PlanRequest, targets: ReadonlyMap<string, TopicMetadata>) {
    const current = new Set(allTopics.map(({ source }) => source))
    const found = new Map<string, RangeSet | null>()
    for (const { source: topic, sourceId, target, targetId } of readHistory(controlRecords).listFormerRoutes(current)) {
      const copy = targets.get(target)
      if (copy === undefined || wasRecreated(targetId, copy.id)) continue
      for (const { partition } of copy.partitions) {
        const name = partitionName(target, partition)
        const at = { topic: target, topicId: copy.id, partition, from: 0 }
        const mapped = yield* findRuns({ topic, topicId: sourceId, partition, from: 0 }, at)
        const offsets = toTargetRanges(mapped === null ? [] : [...mapped.runs.all, ...mapped.late])
        found.set(name, flow.offsets.map ? union(found.get(name) ?? [], offsets) : null)
      }
    }
    return found
  }
)

/** Finds what else writes to a target partition. `isShared`: another flow in the config file writes to the target topic. */
const findOtherWriters = (
  { allTopics, chain, clusters, config, controlRecords, flow }: PlanRequest,
  selected: ReadonlyArray<ComparedRange>,
  isShared: IsSharedTarget,
  formerCopies: ReadonlyMap<string, RangeSet | null>
): Comparison["otherWriters"] => {
  const names = new Set(selected.map(({ partition, topic }) => partitionName(topic, partition)))
  const hasInboundFlow = config.flows.some(({ enabled, target }) =>
    enabled && isSameCluster(config, target, flow.source)
  )
  const cuts = listResumedCuts(controlRecords)
  return (
    { partition, topic: targetTopic, topicId: id },
    sources,
    { ignoresCuts = false, ignoresUnselected = false } = {}
  ) => {
    // The target's own records may lie between the flow's.
    if (!ignoresCuts && cuts.some((cut) => isCutIn(cut, { name: targetTopic, id }))) return "unmarked"
    // --topics or --sample left out a source partition that transforms may route here.
    const isMerged = !ignoresUnselected && isRouted(flow) &&
      allTopics.some((topic) =>
        partition < topic.partitions && !names.has(partitionName(topic.source, partition)) &&
        [null, targetTopic].includes(predictTargetTopic(chain, nameBeforeRouting(topic)))
      )
    const former = formerCopies.get(partitionName(targetTopic, partition))
    if (isMerged || former === null) return "unmarked"
    const isFormer = former?.length ? ({ offset }: Rec) => contains(former, offset) : null
    const isHub = sources.some(({ topicId }) => isShared(targetTopic, topicId) === true)
    if (sources.some(({ targetClusterId }) => targetClusterId === null)) return isHub ? "unmarked" : isFormer
    const isTwoWay = hasInboundFlow && sources.some(({ topic }) => loopsBack(config, flow, topic))
    const origins = new OriginReader(clusters.targetId, targetTopic)
    if (!isHub && !isTwoWay) return isFormer
    return (record) => isFormer?.(record) === true || origins.read(record).path.at(-1) !== clusters.sourceId
  }
}

export interface Plan
  extends
    Pick<Comparison, "findTarget" | "otherWriters" | "sourceEnd">,
    Pick<SourceBounds, "isLedgerUnread" | "isProgressUnknown">
{
  readonly groups: ReadonlyArray<MergedSources>
  /** Source offsets that are not compared because the flow has not processed them, and their topics. */
  readonly leftOut: number
  readonly leftOutTopics: ReadonlyArray<string>
  /** The highest end offset of the selected topics. */
  readonly highestEnd: number
  /** Topics whose configs could not be read. Grows as `findTarget` meets more topics. */
  readonly unreadableConfigs: ReadonlySet<string>
}

export const planComparison = (request: PlanRequest): Effect.Effect<Plan, WireError, Scope.Scope> =>
  Effect.gen(function*() {
    const { clusters: { source, target }, config, flow, options, topics } = request
    const committed = flow.isolationLevel === "read_committed"
    const unreadableConfigs = new Set<string>()
    const bounds = yield* awaitSourceBounds({ ...request, committed })
    const targetNames = new Set(topics.map((topic) => topic.target))
    const names = topics.map((topic) => topic.source)
    const configs = yield* readConfigs(source, names, unreadableConfigs)
    const targets = yield* planTargets(request, [...targetNames], configs, unreadableConfigs)
    const isShared = yield* watchOtherWriters(config, flow, target)(targets.metadata)
    const laterEnds = yield* listEndOffsets(source, topics, { readCommitted: committed })
    const starts = yield* listStartOffsets(source, topics)
    const facts: SourceFacts = {
      bounds,
      starts,
      laterEnds,
      from: yield* resolveBound(source, topics, options.from),
      to: yield* resolveBound(source, topics, options.to),
      configs,
      metadata: yield* findTopics(source, names),
      history: readHistory(request.controlRecords),
      deletedOrigins: new Set(yield* findDeletedOrigins(request))
    }
    const sources: Array<ComparedRange> = []
    for (const topic of topics) {
      for (const partition of yield* samplePartitions(topic.partitions, options.sample)) {
        sources.push(planSource(request, topic, partition, facts))
      }
    }
    const lagging = sources.filter(({ backlog }) => backlog.length > 0)
    return {
      groups: groupSources(sources, isRouted(flow)),
      leftOut: lagging.reduce((sum, { backlog }) => sum + size(backlog), 0),
      leftOutTopics: [...new Set(lagging.map(({ topic }) => topic))],
      highestEnd: laterEnds.values().reduce((highest, end) => Math.max(highest, end), 0),
      isProgressUnknown: bounds.isProgressUnknown,
      isLedgerUnread: bounds.isLedgerUnread,
      unreadableConfigs,
      otherWriters: findOtherWriters(request, sources, isShared, yield* readFormerCopies(request, targets.metadata)),
      findTarget: (topic, partition) => {
        const pick = ({ ranges }: typeof targets) => ranges.get(partitionName(topic, partition)) ?? Effect.succeed(null)
        return targetNames.has(topic)
          ? pick(targets)
          : Effect.flatMap(planTargets(request, [topic], configs, unreadableConfigs), pick)
      },
      sourceEnd: ({ optionalTo, partition, topic }) =>
        Effect.map(
          listEndOffsets(source, [{ source: topic, partitions: partition + 1 }], { readCommitted: committed }),
          (ends) => Math.max(optionalTo, ends.get(partitionName(topic, partition)) ?? 0)
        )
    }
  })
