/**
 * Resumes where MirrorMaker 2 stopped: before a flow starts, each partition in which MirrorMaker got further than the flow
 * takes MirrorMaker's offset. Without that, the flow would mirror the records into the same target topics again.
 *
 * For each partition, resumption.ts finds where MirrorMaker stopped, and partitionImport.ts decides where the flow starts.
 * An import that is interrupted is completed by the next one. MirrorMaker's topics are only read, so it can be restarted.
 */
import { Effect } from "effect"
import { writeCommitMetadata } from "../../kafka/admin/commitMetadata.ts"
import { type GroupPosition, NOT_STARTED, readGroupOffsets } from "../../kafka/admin/groupOffsets.ts"
import { alterGroupOffsets, isGroupActiveError } from "../../kafka/admin/groups.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { findTopicStart, startOf } from "../../config/flowStart.ts"
import type { OffsetStore } from "../../config/mm2/offsetStores.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { listTopics } from "../../util/plural.ts"
import { listFirst } from "../../util/text.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { partitionIndexes, partitionName, partitionNameOf, partitionNames } from "../../kafka/wire/partitionName.ts"
import { OperationFailed, type WireError } from "../../kafka/wire/errors.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import { findReplay } from "../../flow/state/replays.ts"
import { connectFlow, type FlowClusters } from "../../flow/connect.ts"
import { FlowStopped, type OpenError } from "../../flow/errors.ts"
import { findOffsetSince, openLogs, type PartitionLog, SEARCH_CONCURRENCY } from "../../topics/copies.ts"
import { listsAllMirrored, mirroredEndOffset, NO_LEDGER, readFlowLedger } from "../../txn/ledger/readLedger.ts"
import { confirmPositions } from "../groups/sharePositions.ts"
import { readTopicMapping } from "../../topics/readMapping.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { NO_OFFSETS, readStoredOffsets, type StoredOffsets } from "./storedOffsets.ts"
import { canAdvanceTo, decideImport, type OwnPosition, type PartitionImport } from "./partitionImport.ts"
import type { Mm2State } from "./connectorStates.ts"
import { findHeartbeatTopics } from "../../topics/heartbeatContents.ts"
import { recordInLedger, recordInMap, type ResumedPartition } from "./recordCopies.ts"
import { findFirstOriginal, findResumption, hasRecords } from "./resumption.ts"
import { makeControlLog } from "../../flow/control/controlLog.ts"
import { describeConsent, OWNED, planClaim } from "../../flow/state/ownership.ts"
import { readIdentities } from "../../flow/state/identities.ts"
import type { TargetRef } from "../../flow/state/topicRecords.ts"

export interface ImportedFlow {
  readonly flow: string
  readonly offsetsTopic: string
  /** How many partitions resume from MirrorMaker's offsets. */
  readonly partitions: number
  /** Why none does; null otherwise. */
  readonly reason: string | null
}

/** A flow whose import must be retried, such as when a cluster is unreachable. It must not start until then. */
export interface DeferredFlow {
  readonly flow: string
  readonly error: OpenError
}

export interface OffsetImport {
  readonly imported: ReadonlyArray<ImportedFlow>
  readonly deferred: ReadonlyArray<DeferredFlow>
}

interface PlannedPartition {
  readonly topic: MirroredTopic
  readonly partition: number
  readonly decision: PartitionImport
  /** Its records were compared with the target's. */
  readonly isCompared: boolean
  readonly targetEnd: number
}

const listNames = (partitions: ReadonlyArray<PlannedPartition>): string =>
  listFirst(partitions.map(({ partition, topic }) => partitionName(topic.source, partition)))

const refuse = ({ name }: ResolvedFlow, why: string) => new FlowStopped({ what: `flow ${name}: ${why}` })

/** How far the flow itself has got. */
const readOwnProgress = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, clusters: FlowClusters) {
    const { source, sourceId, target } = clusters
    const { claims, controlLog, onTarget, topics: writable, unstarted } = yield* readTopicMapping(
      config,
      flow,
      clusters
    )
    const foreign = [...claims.appended, ...claims.leftOut]
    // A target topic that is not the flow's own may be MirrorMaker's: one that only has readers, or has records of no known flow.
    const idle = foreign.filter(({ ownership }) => ownership.use === "group")
    const unexplained = foreign.filter(({ ownership: { by, use } }) =>
      by === undefined && (use === "copies" || use === "records")
    )
    const topics = [...writable, ...unexplained.filter((one) => claims.leftOut.includes(one)).map(({ topic }) => topic)]
    const fetched = yield* readGroupOffsets(source, flow.groupId, flow.groupProtocol.value)
    const positions = [...yield* confirmPositions(source, flow.groupId, fetched)]
    const committed = new Map(positions.filter(([, { offset }]) => offset !== NOT_STARTED))
    const isLedgerUsed = flow.deliveryGuarantee === "exactly-once" &&
      (yield* orIfDenied(findTopic(target, ledgerTopicName(flow.name)), undefined)) !== undefined
    const reading = isLedgerUsed ? yield* readFlowLedger(target, flow.name) : NO_LEDGER
    if (reading.kind === "unreadable") {
      return yield* new OperationFailed("unreadable", `could not read ${ledgerTopicName(flow.name)}`)
    }
    const ledger = reading.kind === "read" && listsAllMirrored(reading.state) ? reading.state : null
    const known = readIdentities(controlLog.cached())
    const isNew = ({ source: name }: MirroredTopic): boolean => !known.has(name)
    const positionOf = (topic: MirroredTopic, partition: number): OwnPosition => {
      const at = { topic: topic.source, topicId: topic.sourceId, partition }
      if (findReplay(controlLog.cached(), at) !== null) return { kind: "fixed" }
      const offset = committed.get(partitionNameOf(at))?.offset ?? null
      const mirrored = ledger === null ? 0 : mirroredEndOffset(ledger, sourceId, at)
      if (mirrored > 0) return { kind: "reached", offset: mirrored }
      if (offset === null) return { kind: "none" }
      return isNew(topic) ? { kind: "reached", offset } : { kind: "fixed" }
    }
    const isFirstStart = known.size === 0 && ledger === null
    const hasOffsets = committed.size > 0
    const hasLedger = ledger !== null
    // on.already.mirrored: continue accepts duplicates, but is no reason to write those that can be avoided.
    const withCopies = new Set([...unexplained, ...claims.duplicated].map(({ topic }) => topic.source))
    const undecided = claims.undecided.filter(({ topic }) => !known.has(topic))
    return {
      onTarget,
      idle,
      unexplained,
      withCopies,
      undecided,
      unstarted: unstarted.map(({ topic }) => topic),
      topics,
      isNew,
      positionOf,
      isFirstStart,
      hasOffsets,
      hasLedger
    }
  }
)
type OwnProgress = Effect.Success<ReturnType<typeof readOwnProgress>>

/**
 * The partitions in which MirrorMaker may have got further than the flow. `isSpeculative`: only the records on the target can show
 * that, because MirrorMaker may have stopped before it stored any offset of the topic.
 */
const listCandidates = (flow: ResolvedFlow, own: OwnProgress, { offsets, state }: StoredOffsets) =>
  own.topics.flatMap((topic) => {
    const names = partitionNames(topic.source, topic.partitions)
    const hasTopicOffsets = names.some((name) => offsets.has(name))
    const startsAtLatest = own.isFirstStart && flow.autoOffsetReset === "latest" &&
      findTopicStart(flow, topic.source) === undefined
    const isMirrored = hasTopicOffsets || (startsAtLatest && offsets.size > 0)
    // Unless its workers are known, the copies may be those of a MirrorMaker that still runs.
    const isSpeculative = !isMirrored && state.kind !== "not-found" &&
      (startsAtLatest || (own.withCopies.has(topic.source) && startOf(flow, topic.source) === "earliest"))
    const takesAll = own.isNew(topic) && (isMirrored || isSpeculative)
    return names.flatMap((name, partition) => {
      const stored = offsets.get(name)
      const position = own.positionOf(topic, partition)
      const isCandidate = stored === undefined ? takesAll && position.kind === "none" : canAdvanceTo(position, stored)
      return isCandidate ? [{ topic, partition, stored, position, hasTopicOffsets, isSpeculative, startsAtLatest }] : []
    })
  })
type ImportCandidate = ReturnType<typeof listCandidates>[number]

interface CandidateLogs extends ImportCandidate {
  readonly source: PartitionLog
  readonly target: PartitionLog | undefined
}

/**
 * To MirrorMaker, `latest` meant its own start, and the records that arrived after it stopped are still to be mirrored. Returns a
 * function that finds a partition's first offset after MirrorMaker's last flush. If there was none, the first copies show its start.
 */
const locateLatest = Effect.fnUntraced(function*(all: ReadonlyArray<CandidateLogs>, flushedAtMs: number | undefined) {
  const firstOriginals = new Map<CandidateLogs, Rec>()
  const findFirst = Effect.fnUntraced(function*(one: CandidateLogs) {
    if (!one.startsAtLatest || one.target === undefined) return
    const original = yield* orIfDenied(findFirstOriginal(one.source, one.target), null)
    if (original !== null) firstOriginals.set(one, original)
  })
  if (flushedAtMs === undefined) yield* Effect.forEach(all, findFirst, { concurrency: SEARCH_CONCURRENCY })
  const [startedAtMs] = [...firstOriginals.values()].map(({ timestamp }) => Number(timestamp)).sort((a, b) => a - b)
  const sinceMs = flushedAtMs ?? startedAtMs
  return (one: CandidateLogs): Effect.Effect<number | null, WireError> => {
    if (one.stored !== undefined || !one.startsAtLatest || sinceMs === undefined) return Effect.succeed(null)
    const first = firstOriginals.get(one)
    return first === undefined ? findOffsetSince(one.source, sinceMs) : Effect.succeed(first.offset)
  }
})

/**
 * Reads the facts of each candidate, and decides it. `withoutStart`: the topics that may have copies, but would start at their end
 * because MirrorMaker's start is unknown.
 */
const planPartitions = Effect.fnUntraced(
  function*(flow: ResolvedFlow, clusters: FlowClusters, own: OwnProgress, storedOffsets: StoredOffsets) {
    const { flushedAtMs } = storedOffsets
    const candidates = listCandidates(flow, own, storedOffsets)
    if (candidates.length === 0) return { plan: [], withoutStart: [] }
    const sources = yield* openLogs(clusters.source, candidates.map(({ topic }) => topic.source))
    const targets = yield* orIfDenied(openLogs(clusters.target, candidates.map(({ topic }) => topic.target)), null)
    const canCompare = targets !== null
    const isTransformed = flow.transforms.length > 0
    const withLogs = candidates.flatMap((candidate): ReadonlyArray<CandidateLogs> => {
      const { partition, topic } = candidate
      const source = sources.get(topic.source)?.[partition]
      return source === undefined ? [] : [{ ...candidate, source, target: targets?.get(topic.target)?.[partition] }]
    })
    const findOffsetSinceFlush = yield* locateLatest(withLogs, flushedAtMs)

    const planPartition = Effect.fnUntraced(function*(candidate: CandidateLogs) {
      const { hasTopicOffsets, isSpeculative, partition, position, source, stored, target, topic } = candidate
      const hasStoredOffset = stored !== undefined
      const offsetSinceFlush = yield* findOffsetSinceFlush(candidate)
      const mayHaveCopies = target === undefined ? !canCompare : hasRecords(target)
      const logFacts = { source, offsetSinceFlush, mayHaveCopies }
      const search = { ...logFacts, target, stored, hasTopicOffsets, flushedAtMs, canCompare, isTransformed }
      const { isCompared, resumption } = yield* findResumption(search)
      const isNewTopic = own.isNew(topic)
      const decision = decideImport({ ...logFacts, isNewTopic, position, hasStoredOffset, resumption })
      // An application on the target may have written the same key and value, but hardly in the same millisecond.
      const hasCopy = resumption.kind === "copied" && resumption.keepsTimestamps
      // MirrorMaker's start applies to every topic, whichever has shown it.
      const provesTopic = !isSpeculative || hasCopy || offsetSinceFlush !== null
      const maySkipRecords = candidate.startsAtLatest && mayHaveCopies && hasRecords(source)
      return { topic, partition, decision, isCompared, provesTopic, maySkipRecords, targetEnd: target?.end ?? 0 }
    })
    const planned = yield* Effect.forEach(withLogs, planPartition, { concurrency: SEARCH_CONCURRENCY })
    const proven = new Set(planned.filter(({ provesTopic }) => provesTopic).map(({ topic }) => topic))
    const plan: ReadonlyArray<PlannedPartition> = planned.filter(({ topic }) => proven.has(topic))
    const atRisk = new Set(planned.filter(({ maySkipRecords }) => maySkipRecords).map(({ topic }) => topic))
    return { plan, withoutStart: [...atRisk.difference(proven)] }
  }
)

const listResumed = (
  plan: ReadonlyArray<PlannedPartition>,
  { onTarget }: OwnProgress
): ReadonlyArray<ResumedPartition> =>
  plan.flatMap(({ decision, partition, targetEnd, topic: { source, sourceId, target } }) => {
    if (decision.kind !== "resume") return []
    const targetId = onTarget.get(target)?.id ?? ""
    return [{ topic: source, topicId: sourceId, partition, offset: decision.offset, target, targetId, targetEnd }]
  })

const listGroupOffsets = (plan: ReadonlyArray<PlannedPartition>): ReadonlyArray<GroupPosition> =>
  plan.flatMap(({ decision, partition, topic }) => {
    if (!("offset" in decision) || decision.offset === null) return []
    // The librdkafka add-on drops the last byte when it reads the metadata.
    const metadata = `${writeCommitMetadata({ topicId: topic.sourceId, partitions: null, withoutLedger: false })}\0`
    return [{ topic: topic.source, partition, offset: decision.offset, metadata }]
  })

const COMPARISON_NEEDS =
  "The comparison needs READ on the target topics, and copies that no transform has changed or dropped"
const START_ANYWAY =
  "As a last resort, to mirror those records from the beginning, which duplicates every one that the target already has"

/** Null if it is known for every new topic where MirrorMaker stopped. */
const describeUnclear = (
  { target, transforms }: ResolvedFlow,
  plan: ReadonlyArray<PlannedPartition>
): string | null => {
  const unclear = plan.filter(({ decision }) => decision.kind === "start-unclear")
  if (unclear.length === 0) return null
  const names = listNames(unclear)
  const denied = unclear.filter(({ isCompared }) => !isCompared)
  const topics = listTopics([...new Set(denied.map(({ topic }) => topic.target))])
  return denied.length === 0 || transforms.length > 0
    ? `MirrorMaker 2's offsets do not match the records on "${target}" for ${names}, so it is unknown where it stopped`
    : `MirrorMaker 2 has no usable offsets for ${names}, but "${target}" may have copies of their records. To let the flow find where it stopped, grant READ on ${topics} on "${target}"`
}

const describeUnknownStart = (
  { target }: ResolvedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  consent: string
): string =>
  `it is unknown where MirrorMaker 2 started and stopped in ${listTopics(topics.map(({ source }) => source))}, ` +
  `because it has stored no offsets, and the flow has recognized no copy among the records on "${target}". ` +
  "With auto.offset.reset=latest, the flow would skip the records that have arrived since MirrorMaker stopped. " +
  `If the flow lacks READ on the target topics, grant it. If the records on "${target}" are not MirrorMaker's, ` +
  "set topic.start to latest for those topics. Otherwise, set topic.start to the time at which MirrorMaker started, " +
  `which duplicates its copies, and set ${consent}`

/** Null unless the flow's first start finds records on the target for a source topic that is not `positioned`. */
const describeUnexplained = (
  flow: ResolvedFlow,
  own: OwnProgress,
  positioned: ReadonlySet<string>,
  { offsetsTopic, state }: { readonly offsetsTopic: string; readonly state: Mm2State }
): string | null => {
  if (!own.isFirstStart) return null
  // Without a control topic, every start looks like the first. Only the flow's group shows that it has mirrored a topic.
  const hasOwnOffset = (topic: MirroredTopic): boolean =>
    partitionIndexes(topic.partitions).some((partition) => own.positionOf(topic, partition).kind !== "none")
  const unexplained = own.unexplained.filter(({ ownership, topic }) =>
    !positioned.has(topic.source) && !hasOwnOffset(topic) && ownership.wasSourceUnused !== true &&
    startOf(flow, topic.source) !== "latest"
  )
  if (unexplained.length === 0) return null
  const topics = listTopics(unexplained.map(({ target }) => target))
  const what =
    `there are already records in ${topics} on "${flow.target}", but ${offsetsTopic} has no MirrorMaker 2 offsets for those topics`
  const otherWorkers =
    `If the workers use another topic, set offset.storage.topic (with Strimzi: mirrormaker2-cluster-offsets); if they use a third cluster, commit the connector's offsets plus one for group ${flow.groupId} on "${flow.source}"`
  return state.kind === "not-found"
    ? `${what}. ${otherWorkers}`
    : `${what}, and the flow has found no copy of the source's first records there. It needs READ on those topics for that. If an application on "${flow.target}" writes them, add them to topics.exclude. ${otherWorkers}`
}

const listWarnings = ({ target }: ResolvedFlow, plan: ReadonlyArray<PlannedPartition>): ReadonlyArray<string> => {
  const stale = plan.filter(({ decision }) => decision.kind === "start-over")
  const uncompared = plan.filter(({ decision }) => decision.kind === "resume" && decision.mayDuplicate)
  const unclear = plan.filter(({ decision }) => decision.kind === "start-unclear" || decision.kind === "keep-unproven")
  const whyUnclear = unclear.every(({ isCompared }) => isCompared)
    ? ""
    : `, because it could not compare them. ${COMPARISON_NEEDS}`
  const warn = (partitions: ReadonlyArray<PlannedPartition>, describe: (names: string) => string) =>
    partitions.length === 0 ? [] : [describe(listNames(partitions))]
  return [
    ...warn(
      stale,
      (names) =>
        `MirrorMaker 2 has offsets for ${names}, but "${target}" lacks the records: the source or target topic was recreated. The flow starts at the first record there`
    ),
    ...warn(
      uncompared,
      (names) =>
        `the flow continues at MirrorMaker 2's stored offsets in ${names}, because it could not compare the records with those on "${target}". If MirrorMaker was killed, the records that it wrote after it last stored its offsets are duplicated. ${COMPARISON_NEEDS}`
    ),
    ...warn(
      unclear,
      (names) =>
        `it is unknown where MirrorMaker 2 stopped in ${names}. The flow may duplicate records that MirrorMaker wrote to "${target}"${whyUnclear}`
    )
  ]
}

const explainNoImport = (flow: ResolvedFlow, own: OwnProgress, stored: StoredOffsets, offsetsTopic: string): string => {
  if (own.hasOffsets) return `group ${flow.groupId} already has committed offsets`
  return stored.offsets.size === 0
    ? `${offsetsTopic} on "${flow.target}" has no MirrorMaker 2 offsets for "${flow.sourceAlias}"`
    : "none of MirrorMaker 2's offsets applies to a topic that the flow mirrors"
}

/**
 * The target topics that become the flow's own: those whose records are MirrorMaker's copies and, at the first start, the empty
 * ones in which consumers wait for its copies.
 */
const listTakenOver = ({ idle, isFirstStart, unexplained }: OwnProgress, resumed: ReadonlyArray<ResumedPartition>) => {
  const sources = new Set(resumed.map(({ topic }) => topic))
  return [
    ...unexplained.filter(({ topic }) => sources.has(topic.source)),
    ...isFirstStart && sources.size > 0 ? idle : []
  ]
}

const storeOwnership = Effect.fnUntraced(
  function*(flow: ResolvedFlow, clusters: FlowClusters, proven: ReadonlyArray<TargetRef>) {
    if (proven.length === 0) return
    const controlLog = yield* makeControlLog({ ...clusters, flow: flow.name, log: () => {} })
    yield* controlLog.write(proven.map((target) => planClaim(target, OWNED)))
  }
)

const commitGroupOffsets = Effect.fnUntraced(
  function*(flow: ResolvedFlow, clusters: FlowClusters, offsets: ReadonlyArray<GroupPosition>, hasLedger: boolean) {
    const results = yield* alterGroupOffsets(clusters.source, flow.groupId, flow.groupProtocol.value, offsets)
    const error = results.values().find((result) => result !== null) ?? null
    // A group with members cannot be moved, but they pass the records that the ledger has.
    if (error !== null && !(hasLedger && isGroupActiveError(error))) {
      const what = `could not commit MirrorMaker 2's offsets for group ${flow.groupId}`
      return yield* isGroupActiveError(error)
        ? new OperationFailed(
          "group-has-members",
          `${what} while it has members. Stop all of the flow's processes, then start them again`
        )
        : refuse(flow, `${what}: ${error.message}`)
    }
  }
)

/** Checks one flow, and changes nothing until `commit` runs. `topics`: the source topics that the import positions. */
export const planImport = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow, store: OffsetStore) {
  const clusters = yield* connectFlow(config, flow)
  const own = yield* readOwnProgress(config, flow, clusters)
  const offsetsTopic = store.connectorOffsetsTopic ?? store.offsetsTopic
  const mirrored = { alias: flow.sourceAlias, topics: new Set(own.topics.map(({ source }) => source)) }
  const read = readStoredOffsets(clusters, store, mirrored)
  // The ACLs for MirrorMaker's topics may be revoked after the take-over.
  const stored = yield* own.isFirstStart && !own.hasOffsets ? read : orIfDenied(read, NO_OFFSETS)
  const mayBeUnflushed = own.isFirstStart && stored.state.kind !== "not-found"
  const waiting = own.undecided.find(({ topic }) => stored.topics.has(topic) || mayBeUnflushed)
  // The flow would later start such a topic without MirrorMaker's offsets.
  if (waiting !== undefined) {
    return yield* new OperationFailed("unreadable", `the take-over of ${waiting.topic} has to wait: ${waiting.reason}`)
  }
  const { plan, withoutStart } = yield* planPartitions(flow, clusters, own, stored)
  const resumed = listResumed(plan, own)
  const offsets = listGroupOffsets(plan)
  // In its first minute MirrorMaker has mirrored records but flushed no offsets.
  const takesOver = offsets.length > 0 || (own.isFirstStart && !own.hasOffsets)
  const { state } = stored
  if (takesOver && "why" in state) return yield* refuse(flow, state.why)
  // It does not matter where the flow starts in a heartbeat topic.
  const doubtful = new Set([...withoutStart, ...plan.map(({ topic }) => topic)])
  const heartbeats = yield* findHeartbeatTopics(flow, clusters, [...doubtful])
  const isNeeded = ({ source }: MirroredTopic): boolean => !heartbeats.has(source)
  const unstarted = withoutStart.filter(isNeeded)
  const takenOver = listTakenOver(own, resumed)
  const foreign = own.unexplained.filter((one) => !takenOver.includes(one))
  const consent = describeConsent(flow, foreign.map(({ ownership }) => ownership))
  if (takesOver && unstarted.length > 0) return yield* refuse(flow, describeUnknownStart(flow, unstarted, consent))
  const topics = new Set([...offsets.map(({ topic }) => topic), ...takenOver.map(({ topic }) => topic.source)])
  if (flow.onAlreadyMirrored === "fail") {
    const doubt = describeUnclear(flow, plan.filter(({ topic }) => isNeeded(topic))) ??
      describeUnexplained(flow, own, topics, { offsetsTopic, state })
    if (doubt !== null) return yield* refuse(flow, `${doubt}. ${START_ANYWAY}, set ${consent}`)
  }
  const doubtOfStop = takesOver && state.kind === "not-found" ? state.warning : null
  const warnings = [...doubtOfStop === null ? [] : [doubtOfStop], ...listWarnings(flow, plan)]
  const reason = resumed.length > 0 ? null : explainNoImport(flow, own, stored, offsetsTopic)
  const commit = Effect.gen(function*() {
    for (const warning of warnings) yield* Effect.logWarning(`flow ${flow.name}: ${warning}`)
    for (const change of resumed.length > 0 ? config.consumerChanges ?? [] : []) {
      yield* Effect.logWarning(`flow ${flow.name}: ${change}`)
    }
    yield* storeOwnership(flow, clusters, takenOver.flatMap(({ target }) => own.onTarget.get(target) ?? []))
    if (resumed.length > 0) yield* recordInMap({ clusters, config, flow }, resumed)
    if (resumed.length > 0 && own.hasLedger) yield* recordInLedger(flow, clusters, resumed)
    yield* commitGroupOffsets(flow, clusters, offsets, own.hasLedger)
    return { flow: flow.name, offsetsTopic, partitions: resumed.length, reason }
  })
  return { topics, unstarted: own.unstarted, partitions: resumed.length, offsetsTopic, warnings, commit }
})

/** The generated YAML is an ordinary file, whose flow would start these topics. */
const describeUnstarted = (path: string, topics: ReadonlyArray<string>): string =>
  `MirrorMaker 2 has left out ${listTopics(topics)}, which the generated file would mirror. ` +
  `In ${path}, add each name to the flow's topics if you want it mirrored, and otherwise to its topics.exclude. ` +
  "Then remove the generated file, and repeat this command"

/**
 * Imports the offsets of every enabled flow that has an entry in `stores`. All flows are checked first: if resuming one would
 * duplicate or lose records, this fails before any commit, and the operator may restart MirrorMaker for all of them.
 * `isForYaml`: the flows will run from the file that `import-mm2` generates.
 */
export const importMm2Offsets = (
  config: ResolvedConfig,
  stores: ReadonlyArray<OffsetStore>,
  { isForYaml = false } = {}
): Effect.Effect<OffsetImport, FlowStopped> =>
  Effect.scoped(Effect.gen(function*() {
    const deferred: Array<DeferredFlow> = []
    // An unreachable cluster defers only its flow. An error that needs the operator fails all flows.
    const orDefer = <A, R>(flow: string, step: Effect.Effect<A, OpenError, R>) =>
      Effect.catch(Effect.map(step, (result) => [result]), (error) => {
        if (error instanceof FlowStopped) return Effect.fail(error)
        deferred.push({ flow, error })
        return Effect.succeed([])
      })
    const commits = []
    for (const flow of config.flows.filter(({ enabled }) => enabled)) {
      const store = stores.find(({ source, target }) => source === flow.source && target === flow.target)
      const plans = store === undefined ? [] : yield* orDefer(flow.name, planImport(config, flow, store))
      const unstarted = isForYaml ? plans.flatMap((plan) => plan.unstarted) : []
      if (unstarted.length > 0) return yield* refuse(flow, describeUnstarted(config.path, unstarted))
      commits.push(...plans.map(({ commit }) => orDefer(flow.name, commit)))
    }
    return { imported: (yield* Effect.all(commits)).flat(), deferred }
  }))
