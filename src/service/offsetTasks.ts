/**
 * Wires up a flow's offset translation. Every lane writes map records. The leader also compacts the map, syncs group
 * offsets to the target, and emits the records that MirrorMaker 2's clients read.
 *
 * If the target rejects the offset-map topic at the start, the flow runs without a map until the target accepts it, except in
 * share mode without the ledger. Lanes wait while the topic is only unavailable. If it starts to reject records, the flow restarts (binding.ts) and checks
 * it here again.
 */
import { Effect, type Scope } from "effect"
import { mapsTargetOffsets } from "../config/partitioning.ts"
import { offsetModeOf } from "../config/offsetMode.ts"
import { OperationFailed, type WireError } from "../kafka/wire/errors.ts"
import { makeRecordExpiry } from "../sync/configs/expiredRecords.ts"
import type { GroupOffset } from "../sync/groups/groupOffset.ts"
import type { RunGroupPass } from "../sync/groups/groupPass.ts"
import { makeOriginTasks } from "../sync/groups/originOffsets.ts"
import { SyncedOffsets } from "../sync/groups/syncedOffsets.ts"
import { UncheckedLogs } from "../sync/groups/uncheckedLogs.ts"
import { type GroupTaskOptions, makeGroupTask } from "./groupTask.ts"
import { makeFlowTranslator, type TranslatedFlow } from "./flowTranslator.ts"
import { repairsFromMap } from "./refusals.ts"
import { RestartRequested, Unavailable } from "../flow/errors.ts"
import type { Leadership } from "../flow/control/leader.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { readGenerations } from "../offsets/generations.ts"
import { listReachableStartOffsets, toPartitionCounts, toTopicLogs } from "../kafka/admin/listOffsets.ts"
import { readGroupProgress } from "../kafka/admin/groupProgress.ts"
import { findUnwritableTopics } from "../kafka/admin/authorizedOperations.ts"
import type { ControlTask } from "../flow/control/tasks.ts"
import type { Log } from "../util/log.ts"
import type { MapRecordBuilder } from "../mirror/laneTransaction.ts"
import { type FindLastBatch, makeMapRecordBuilder } from "../offsets/laneRecords.ts"
import { makeCompaction } from "../offsets/compaction.ts"
import { makeBlockWriter } from "../offsets/historyTopic.ts"
import { indexPositions } from "../offsets/keptPositions.ts"
import { mm2Tasks } from "../sync/mirrormaker/tasks.ts"
import type { SourceEntry } from "../offsets/record.ts"
import {
  ensureOffsetsTopic,
  type OffsetMapReader,
  type OffsetsTopic,
  openOffsetsTopic
} from "../offsets/offsetsTopic.ts"
import type { Translator } from "../offsets/translator.ts"
import { beginUnmappedPeriod, endUnmappedPeriod } from "../offsets/unmappedPeriods.ts"
import { partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { readAwaitingRepair } from "../progress/start/newMap.ts"
import { type BindingName, BindingStopped } from "../txn/binding.ts"
import { subtract } from "../util/offsetRanges.ts"
import { openIdentityMap } from "../integrity/equal/equalFlow.ts"
import { readEarlierCopies } from "../offsets/earlierCopies.ts"
import { GROUPS_TASK } from "../flow/status/taskAges.ts"
import { planEndOfHandOver } from "../flow/state/earlierMirror.ts"

export interface FlowOffsetsOptions
  extends TranslatedFlow, Pick<GroupTaskOptions, "follower" | "onGroups" | "ownGroups">
{
  readonly binding: BindingName
  /** Their replays determine the generation of the map records that this run writes. */
  readonly recordsAtStart: ControlRecords
  readonly log: Log
}

export interface FlowOffsets {
  /** Call once per lane. Returns null if the flow has no offset map. */
  readonly newMapRecordBuilder: (findLastBatch: FindLastBatch) => MapRecordBuilder | null
  /** Null unless the lanes write an offset map. */
  readonly offsetsTopic: OffsetsTopic | null
  /** Null if the flow has no offset map. It may be used while the tasks run, as may the next two. */
  readonly mapReader: OffsetMapReader | null
  /** These two are also null if the map has no target offsets. */
  readonly translator: Translator | null
  readonly passGroups: RunGroupPass | null
  /** Null if the flow has no offset map. */
  readonly unchecked: UncheckedLogs | null
  /** Completes if the flow started without its map, and a restart would open it. */
  readonly awaitRestart: Effect.Effect<RestartRequested>
  /** Run by the leader. */
  readonly tasks: ReadonlyArray<ControlTask>
  /** Syncs groups one last time before `--until-caught-up` exits, if this process is the leader. */
  readonly finalSync: (leadership: Leadership) => Effect.Effect<void>
}

/** Timeout of the final group sync. */
const FINAL_SYNC_MS = 10_000

/** Call after the flow's first topic refresh. */
export const openFlowOffsets = Effect.fnUntraced(function*(
  options: FlowOffsetsOptions
): Effect.fn.Return<FlowOffsets, WireError | BindingStopped, Scope.Scope> {
  const { binding, clusters, controlLog, flow, topics } = options
  const endUnmapped = endUnmappedPeriod(controlLog, clusters.source, topics)
  if (!offsetModeOf(flow).storesMap) {
    const topic = openIdentityMap(clusters.target, clusters.sourceId, controlLog.read)
    return yield* startWithMap(options, { topic, stored: null }, endUnmapped)
  }
  if (!flow.offsets.map) return yield* startWithoutMap(options, null)
  const open = openMap(options, endUnmapped)
  const map = yield* open
  if (map.kind === "open") return yield* startWithMap(options, { topic: map.topic, stored: map.topic }, endUnmapped)
  if (repairsFromMap(flow, binding)) return yield* refuseWithoutMap(binding, map.reason)
  return { ...yield* startWithoutMap(options, map.reason), awaitRestart: awaitUsableMap(open) }
})

/** Builds the first map record for a flow that mirrored before it had a map. */
const buildInitialEntries = Effect.fnUntraced(function*(
  { clusters, controlLog, flow, recordsAtStart, topics }: FlowOffsetsOptions
): Effect.fn.Return<ReadonlyArray<SourceEntry>, WireError> {
  const list = topics()
  const progress = yield* readGroupProgress(flow.groupProtocol.value, clusters.source, flow.groupId, list)
  const positionOf = (at: TopicPartition) => progress.get(partitionNameOf(at))?.position ?? 0
  const copies = yield* readEarlierCopies(clusters, list, positionOf, recordsAtStart)
  if (copies.length === 0) return []
  const generationOf = readGenerations(recordsAtStart)
  const selectAwaitingRepair = yield* readAwaitingRepair(clusters, flow, yield* controlLog.read)
  return copies.map(({ at, entry }) => ({
    ...entry,
    ...generationOf(entry.topicId, entry.partition),
    done: subtract(entry.done, selectAwaitingRepair(at, entry.done))
  }))
})

type StoredMap =
  | { readonly kind: "open"; readonly topic: OffsetsTopic }
  | { readonly kind: "rejected"; readonly reason: string }

const toRejected = (reason: string): StoredMap => ({ kind: "rejected", reason })

const openMap = (
  options: FlowOffsetsOptions,
  endUnmapped: Effect.Effect<void, WireError>
): Effect.Effect<StoredMap, WireError, Scope.Scope> =>
  Effect.gen(function*() {
    const { clusters, flow, log } = options
    const problem = yield* ensureOffsetsTopic(clusters.targetAdmin, flow.name)
    if (problem !== null) return toRejected(problem)
    const topic = yield* openOffsetsTopic(clusters.target, flow.name, clusters.sourceId)
    // A rejected map record would abort its transaction, so check the ACL first.
    if ((yield* findUnwritableTopics(clusters.target, [topic.name])).length > 0) {
      return toRejected(`the principal may not WRITE ${topic.name}`)
    }
    if (yield* topic.isNew) {
      const sources = yield* buildInitialEntries(options)
      if (sources.length > 0) {
        log(
          "info",
          "started a new offset map: offsets of records that were mirrored earlier translate only approximately"
        )
      }
      yield* topic.append([{ clusterId: clusters.sourceId, sources }])
    } else if (options.guarantee === "at-least-once") {
      // A test write. If only a lane learned that the map rejects records, it would write its copies again at every restart.
      yield* topic.append([{ clusterId: clusters.sourceId, sources: [] }])
    }
    const handedOver = planEndOfHandOver(options.recordsAtStart)
    if (handedOver.length > 0) yield* options.controlLog.write(handedOver)
    yield* endUnmapped
    return { kind: "open", topic } as const
  }).pipe(Effect.catchIf(isMapUnusable, (error) => Effect.succeed(toRejected(error.message))))

/** Whether the map is denied, rejects records or is corrupt. After any other failure, the flow tries to start again. */
export const isMapUnusable = (error: WireError): boolean => {
  if (error instanceof OperationFailed) return error.reason === "rejected"
  if (error._tag === "BrokerError") return error.class === "authorization" || error.class === "fatal"
  return error._tag === "ProtocolError"
}

const syncsGroups = ({ flow: { offsets } }: FlowOffsetsOptions): boolean =>
  offsets.syncGroups || offsets.checkpoints || offsets.offsetSyncs

/** How often a process checks whether the target still rejects the offset map. */
const MAP_RETRY_MS = 60_000

/** Logs the problem in this process, and returns a failing task that keeps it in the leader's status and readiness. */
const reportMissingMap = (options: FlowOffsetsOptions, reason: string): ControlTask => {
  const { flow, log } = options
  log("warn", `running without an offset map: ${reason}`)
  const message =
    `group offsets are not synced to "${flow.target}", because the flow runs without an offset map: ${reason}. Once you correct that, the flow restarts by itself`
  return {
    name: syncsGroups(options) ? GROUPS_TASK : "offset-map",
    intervalMs: flow.offsets.syncGroupsIntervalMs,
    pass: Effect.fail(new Unavailable({ what: message }))
  }
}

const describeRestoreRisk = ({ flow: { source } }: FlowOffsetsOptions): string =>
  `without an offset map, a flow that was killed can miss that "${source}" is restored from a backup, and then skips new records. ` +
  `After a restore, let the flow reach "${source}" before the producers do, or run verify`

/** The flow keeps trying to start. */
const refuseWithoutMap = (binding: BindingName, reason: string): BindingStopped =>
  new BindingStopped({
    binding,
    what:
      `the flow could lose the records that its share group archives, because it cannot use its offset map: ${reason}. Correct that, and the flow continues by itself`
  })

const awaitUsableMap = (open: ReturnType<typeof openMap>): Effect.Effect<RestartRequested> =>
  Effect.scoped(open).pipe(
    Effect.match({ onSuccess: ({ kind }) => kind === "open", onFailure: () => false }),
    Effect.delay(MAP_RETRY_MS),
    Effect.repeat({ until: (isUsable) => isUsable }),
    Effect.as(new RestartRequested({ what: "restarting the flow, because the target now accepts its offset map" }))
  )

/** How often the leader checks whether compaction is due. */
const COMPACTION_CHECK_MS = 60_000

/** Runs even if group sync is off, because lanes write map records whenever there is a map. */
const makeCompactionTask = (
  options: FlowOffsetsOptions,
  topic: OffsetsTopic,
  translator: Translator,
  rows: () => ReadonlyArray<GroupOffset>,
  endUnmapped: Effect.Effect<void, WireError>
): ControlTask => {
  const { clusters: { source, target, targetAdmin }, controlLog, flow, topics } = options
  const starts = Effect.gen(function*() {
    const existing = toPartitionCounts(yield* translator.targets)
    return {
      source: (yield* listReachableStartOffsets(source, topics())).found,
      target: (yield* listReachableStartOffsets(target, toTopicLogs(existing))).found
    }
  })
  const compact = makeCompaction({
    flow: flow.name,
    source,
    topics,
    topic,
    starts,
    history: makeBlockWriter(target, targetAdmin, flow.name),
    indexPositions: () => indexPositions(topics(), rows(), controlLog.cached())
  })
  const expireRecords = makeRecordExpiry(options)
  const pass = Effect.gen(function*() {
    // Repair without the ledger waits for the end of an unmapped period. Group sync may be off.
    if (!syncsGroups(options)) yield* endUnmapped
    const isComplete = yield* topic.read
    const problems = yield* compact
    // After a failed compaction, the topic may have entries that the map in memory has dropped.
    if (isComplete && problems.length === 0) yield* expireRecords(topic.map)
    return { changed: 0, findings: problems }
  })
  return { name: "offset-map", intervalMs: COMPACTION_CHECK_MS, pass }
}

const WITHOUT_MAP: FlowOffsets = {
  newMapRecordBuilder: () => null,
  offsetsTopic: null,
  mapReader: null,
  translator: null,
  passGroups: null,
  unchecked: null,
  awaitRestart: Effect.never,
  tasks: [],
  finalSync: () => Effect.void
}

/** The control topic gets the period without a map, so that no later translation skips the copies from that time. */
const startWithoutMap = Effect.fnUntraced(function*(options: FlowOffsetsOptions, rejection: string | null) {
  yield* beginUnmappedPeriod(options.controlLog, options.flow.groupProtocol.value)
  options.log(rejection === null ? "info" : "warn", describeRestoreRisk(options))
  const reports = rejection === null ? [] : [reportMissingMap(options, rejection)]
  return { ...WITHOUT_MAP, tasks: [...reports, ...yield* mm2Tasks(options, null)] }
})

/** `stored` is null if the lanes write no map, because `topic` derives it from equal offsets. */
const startWithMap = Effect.fnUntraced(function*(
  options: FlowOffsetsOptions,
  { stored, topic }: { readonly topic: OffsetMapReader; readonly stored: OffsetsTopic | null },
  endUnmapped: Effect.Effect<void, WireError>
): Effect.fn.Return<FlowOffsets, WireError, Scope.Scope> {
  const { clusters, flow, topics } = options
  const translator = yield* makeFlowTranslator(options, topic)
  const synced = new SyncedOffsets(options.controlLog)
  yield* Effect.addFinalizer(() => synced.close())
  let rows: ReadonlyArray<GroupOffset> = []
  const unchecked = new UncheckedLogs()
  const { findIntact } = unchecked
  const onGroups = (found: ReadonlyArray<GroupOffset>): void => {
    rows = found
    options.onGroups(found)
  }
  const groups = makeGroupTask({
    ...options,
    translator,
    synced,
    findIntact,
    endUnmapped,
    onGroups
  })
  const others = [
    ...yield* mm2Tasks(options, { topic, translator, rows: () => rows }),
    ...makeOriginTasks(options.config, flow, () => ({ flow, clusters, translator, findIntact, topics: topics() }))
  ]
  const wanted = syncsGroups(options)
  const last = Effect.gen(function*() {
    yield* groups.pass
    for (const task of others) yield* task.pass
  })
  return {
    offsetsTopic: stored,
    mapReader: topic,
    ...mapsTargetOffsets(flow) ? { translator, passGroups: groups.passGroups } : { translator: null, passGroups: null },
    unchecked,
    awaitRestart: Effect.never,
    newMapRecordBuilder: (findLastBatch) =>
      stored &&
      makeMapRecordBuilder(stored.name, clusters.sourceId, readGenerations(options.recordsAtStart), findLastBatch),
    tasks: [
      ...stored === null ? [] : [makeCompactionTask(options, stored, translator, () => rows, endUnmapped)],
      ...(wanted ? [groups] : []),
      ...others
    ],
    finalSync: (leadership) =>
      wanted ? Effect.ignore(Effect.timeoutOption(leadership.whileLeading(last), FINAL_SYNC_MS)) : Effect.void
  }
})
