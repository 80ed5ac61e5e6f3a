/**
 * Wires up a flow's offset translation. Every lane writes map records. The leader also compacts the map, syncs group
 * offsets to the target, and emits the records that MirrorMaker 2's clients read.
 *
 * If the target rejects the offset-map topic at the start, the flow runs without a map, and its status has that problem. Lanes wait
 * while the topic is only unavailable. If it starts to reject records, the flow restarts (binding.ts) and checks it here again.
 */
import { Effect, type Scope } from "effect"
import { findTopics } from "../../admin/findTopics.ts"
import type { ResolvedConfig } from "../../config/types.ts"
import type { WireError } from "../../wire/errors.ts"
import { groupFilter, type GroupSnapshot, makeGroupRefresh, mayRunOnBoth } from "../sync/selectGroups.ts"
import { type GroupOffset, type GroupSyncOptions, syncGroups } from "../sync/groupSync.ts"
import { formatCommand } from "../commands/commandText.ts"
import { selectPermitted } from "../commands/flowCommands.ts"
import type { CommandFollower } from "../commands/follower.ts"
import type { Leadership } from "../control/leader.ts"
import type { ControlRecords } from "../control/records.ts"
import { readGenerations } from "../offsets/generations.ts"
import { toPartitionCounts, endOffsets, toTopicLogs, reachableStarts } from "../../admin/listOffsets.ts"
import { readGroupProgress } from "../../admin/groupProgress.ts"
import { listFirst } from "../../util/text.ts"
import { findUnwritableTopics } from "../../admin/authorizedOperations.ts"
import type { ControlTask, TaskReport } from "../control/tasks.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import type { Log } from "../../util/log.ts"
import { findTwoWayTopics } from "../topics/twoWayTopics.ts"
import { watchOtherWriters } from "../topics/sharedTargets.ts"
import type { FloorRule } from "../offsets/lowerBounds.ts"
import type { MapRecordBuilder } from "../lane/laneContext.ts"
import { makeMapRecordBuilder, topicIdOf } from "../offsets/laneRecords.ts"
import { makeCompaction } from "../offsets/compaction.ts"
import { mm2Tasks } from "../mm2/tasks.ts"
import type { SourceEntry } from "../offsets/record.ts"
import { watchMirrors } from "../sync/internalGroups.ts"
import { ensureOffsetsTopic, type OffsetsTopic, openOffsetsTopic } from "../offsets/offsetsTopic.ts"
import { looseRun } from "../offsets/run.ts"
import { Translator } from "../offsets/translator.ts"
import { beginUnmappedPeriod, endUnmappedPeriod } from "../offsets/unmappedPeriods.ts"
import { partitionIndexes, partitionName, partitionNames } from "../../wire/partitionName.ts"
import { nowMs } from "../../wire/retry.ts"
import { OtherDirection } from "../offsets/otherDirection.ts"
import { openIdentityMap } from "../equal/equalFlow.ts"

export interface FlowOffsetsOptions extends Pick<ConnectedFlow, "flow" | "clusters" | "controlLog"> {
  /** The effective guarantee. */
  readonly guarantee: "exactly-once" | "at-least-once"
  readonly topics: () => ReadonlyArray<MirroredTopic>
  /** Needed because its other flows may write to the same topics. */
  readonly config: ResolvedConfig
  /** onceover's own groups on the source. */
  readonly ownGroups: () => ReadonlySet<string>
  readonly follower: Pick<CommandFollower, "commands" | "withCommands">
  /** Their replays determine the generation of the map records that this run writes. */
  readonly recordsAtStart: ControlRecords
  readonly log: Log
  /** Called after each group sync. */
  readonly onGroups: (rows: ReadonlyArray<GroupOffset>) => void
}

export interface FlowOffsets {
  /** Call once per lane. Returns null if the flow has no offset map. */
  readonly newMapRecordBuilder: () => MapRecordBuilder | null
  /** Run by the leader. */
  readonly tasks: ReadonlyArray<ControlTask>
  /** Syncs groups one last time before `--until-caught-up` exits, if this process is the leader. */
  readonly finalSync: (leadership: Leadership) => Effect.Effect<void>
}

export const floorRule = (mode: "share" | "consumer", guarantee: FlowOffsetsOptions["guarantee"]): FloorRule =>
  mode === "consumer" ? "order" : guarantee === "exactly-once" ? "transactions" : "samples"

/** Timeout of the final group sync. */
const FINAL_SYNC_MS = 10_000

/**
 * Builds the first map record for a flow that mirrored before it had a map. Its loose runs say that records below the
 * source's current end offsets may be anywhere on the target.
 */
const buildInitialEntries = Effect.fnUntraced(function*(
  { clusters, flow, recordsAtStart, topics }: FlowOffsetsOptions
): Effect.fn.Return<ReadonlyArray<SourceEntry>, WireError> {
  const list = topics()
  const { source, target } = clusters
  const progress = yield* readGroupProgress(flow.groupProtocol.value, source, flow.groupId, list)
  const begun = list.filter((topic) =>
    partitionNames(topic.source, topic.partitions).some((at) => (progress.get(at)?.position ?? 0) > 0)
  )
  if (begun.length === 0) return []
  const existing = yield* findTopics(target, begun.map((topic) => topic.target))
  const targetEnds = yield* endOffsets(target, toTopicLogs(toPartitionCounts(existing)), false)
  // Fetched after the target's end offsets, so that later source records land after those.
  const ends = yield* endOffsets(source, begun, false)
  const generationOf = readGenerations(recordsAtStart)
  return begun.flatMap((topic) =>
    partitionIndexes(topic.partitions).flatMap((partition): ReadonlyArray<SourceEntry> => {
      const name = partitionName(topic.source, partition)
      const position = progress.get(name)?.position ?? 0
      const end = Math.max(position, ends.get(name) ?? 0)
      const targetEnd = targetEnds.get(partitionName(topic.target, partition)) ?? 0
      // An empty target means that the mirrored records are gone, or that a transform routed them elsewhere.
      if (position === 0 || targetEnd === 0) return []
      const topicId = topicIdOf(topic.source, topic.sourceId)
      const covered = [{ first: 0, last: position - 1 }]
      const targets = [{ topic: topic.target, partition, runs: [looseRun(0, end, 0, targetEnd - 1)] }]
      return [{ topicId, partition, ...generationOf(topicId, partition), covered, targets }]
    })
  )
})

/** Returns the reason instead if the target rejects the topic. */
const openMap = (
  options: FlowOffsetsOptions,
  endUnmapped: Effect.Effect<void, WireError>
): Effect.Effect<OffsetsTopic | string, WireError, Scope.Scope> =>
  Effect.gen(function*() {
    const { clusters, flow, log } = options
    const problem = yield* ensureOffsetsTopic(clusters.targetAdmin, flow.name)
    if (problem !== null) return problem
    const topic = yield* openOffsetsTopic(clusters.target, flow.name, clusters.sourceId)
    // A rejected map record would abort its transaction, so check the ACL first.
    if ((yield* findUnwritableTopics(clusters.target, [topic.name])).length > 0) {
      return `the principal may not WRITE ${topic.name}`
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
    yield* endUnmapped
    return topic
  }).pipe(Effect.catchIf(isRejection, (error) => Effect.succeed(error.message)))

const isRejection = (error: WireError): boolean =>
  error._tag === "ProtocolError" ||
  (error._tag === "BrokerError" && (error.class === "authorization" || error.class === "fatal"))

/** Logs the problem in this process, and returns a task that keeps it in the leader's status and metrics. */
const reportMissingMap = ({ flow, log }: FlowOffsetsOptions, reason: string): ControlTask => {
  log("warn", `running without an offset map: ${reason}`)
  const problem =
    `group offsets are not synced to "${flow.target}", because the flow runs without an offset map: ${reason}. Correct that and restart the service`
  const pass = Effect.succeed({ changed: 0, problems: [problem], notes: [] })
  return { name: "offset-map", intervalMs: COMPACTION_CHECK_MS, pass }
}

const STATE_TEXT: Readonly<Record<string, string>> = {
  active: "is left unchanged on the target",
  unmapped: "has no translated offset",
  unbegun: "has no translated offset yet",
  failed: "cannot be synced to the target"
}

/** A rejected commit names the target partition, since a transform may have chosen it. */
const partitionToReport = (row: GroupOffset): string =>
  row.state === "failed"
    ? partitionName(row.targetTopic, row.targetPartition)
    : partitionName(row.topic, row.partition)

/** One message per group and reason. */
export const describeGroupStates = (
  rows: ReadonlyArray<GroupOffset>,
  states: ReadonlySet<string>
): ReadonlyArray<string> => {
  const found = Map.groupBy(
    rows.filter((row) => states.has(row.state)),
    (row) => `group ${row.group} ${STATE_TEXT[row.state] ?? row.state}: ${row.reason ?? ""}`
  )
  return [...found].map(([message, of]) => {
    const [first] = of
    return first === undefined || first.topic === ""
      ? message
      : `${message} (${of.length === 1 ? partitionToReport(first) : `${of.length} partitions`})`
  })
}

/** One message for all groups: a principal with DESCRIBE on the cluster can list every group. */
const describeDeniedGroups = (alias: string, rows: ReadonlyArray<GroupOffset>): ReadonlyArray<string> => {
  if (rows.length === 0) return []
  const groups = listFirst(rows.map(({ group }) => group))
  return [`groups are not synced because the principal may not DESCRIBE them on "${alias}": ${groups}`]
}

const describeHeldGroups = (
  { config, flow }: FlowOffsetsOptions,
  rows: ReadonlyArray<GroupOffset>
): ReadonlyArray<string> =>
  [...Map.groupBy(rows.filter(({ isHeld, state }) => isHeld === true && state !== "active"), ({ topic }) => topic)]
    .map(([topic, held]) =>
      `groups are not moved past the records that were produced to ${topic} on "${flow.target}", which they have not read: ${
        listFirst([...new Set(held.map(({ group }) => group))])
      }. After a failover they would read the later records again. To let them skip those produced on "${flow.target}" instead, run: ${
        formatCommand("resume", config.path, { flow: flow.name, topic })
      } --pass-over`
    )

const PROBLEM_STATES = new Set(["failed", "unmapped"])
const INFO_STATES = new Set(["active", "unbegun"])

const groupTask = (
  options: FlowOffsetsOptions,
  translator: Translator,
  endUnmapped: Effect.Effect<void, WireError>,
  onRows: (rows: ReadonlyArray<GroupOffset>) => void
): ControlTask => {
  const { clusters, flow, follower, topics } = options
  const settings = flow.offsets
  const mirrors = watchMirrors(clusters.target, topics)
  let others: ReadonlySet<string> = new Set()
  /** Computed once per refresh, not per group: there may be thousands of groups and of control records. */
  let own: ReadonlySet<string> = new Set()
  const sync: GroupSyncOptions = {
    ...clusters,
    translator,
    topics: () => selectPermitted(follower.commands, "groups", topics()),
    withCommands: follower.withCommands,
    // After a `reverse`, the members on the target were this application's own.
    isIndependent: (group) => follower.commands.turns === "" && mayRunOnBoth(settings, group),
    matches: groupFilter(settings.groups, settings.groupsExclude, () => own)
  }
  const refreshGroups = makeGroupRefresh(sync)
  let snapshot: GroupSnapshot | null = null
  let refreshedAtMs = -Infinity
  const pass = Effect.gen(function*() {
    if (sync.topics().length === 0) {
      onRows([])
      return { changed: 0, problems: [], notes: [] }
    }
    const now = yield* nowMs
    if (snapshot === null || now - refreshedAtMs >= settings.refreshGroupsIntervalMs) {
      own = others.union(options.ownGroups())
      const found = yield* refreshGroups
      others = yield* mirrors(found.groups)
      snapshot = { ...found, groups: found.groups.filter(({ id }) => !others.has(id)) }
      refreshedAtMs = now
    }
    yield* endUnmapped
    const all = yield* syncGroups(sync, snapshot, settings.syncGroups)
    const readable = all.filter(({ closed }) => closed !== true)
    onRows(readable)
    return {
      changed: readable.filter((row) => row.state === "synced" && row.targetCurrent !== row.targetPosition).length,
      problems: [...describeGroupStates(readable, PROBLEM_STATES), ...describeHeldGroups(options, readable)],
      notes: [
        ...describeGroupStates(readable, INFO_STATES),
        ...describeDeniedGroups(flow.source, all.filter(({ closed }) => closed))
      ]
    } satisfies TaskReport
  })
  return { name: "groups", intervalMs: settings.syncGroupsIntervalMs, pass }
}

/** How often the leader checks whether compaction is due. */
const COMPACTION_CHECK_MS = 60_000

/** Runs even if group sync is off, because lanes write map records whenever there is a map. */
const compactionTask = (
  { clusters: { source, target }, topics }: FlowOffsetsOptions,
  topic: OffsetsTopic,
  translator: Translator
): ControlTask => {
  const starts = Effect.gen(function*() {
    const existing = toPartitionCounts(yield* translator.targets)
    return {
      source: (yield* reachableStarts(source, topics())).found,
      target: (yield* reachableStarts(target, toTopicLogs(existing))).found
    }
  })
  const compact = makeCompaction({ source, topics, topic, starts })
  const pass = Effect.map(Effect.andThen(topic.read, compact), (problems) => ({ changed: 0, problems, notes: [] }))
  return { name: "offset-map", intervalMs: COMPACTION_CHECK_MS, pass }
}

const withoutMap: FlowOffsets = { newMapRecordBuilder: () => null, tasks: [], finalSync: () => Effect.void }

/** Call after the flow's first topic refresh. */
export const openFlowOffsets = (options: FlowOffsetsOptions): Effect.Effect<FlowOffsets, WireError, Scope.Scope> =>
  Effect.gen(function*() {
    const { clusters, config, flow, guarantee, topics } = options
    const endUnmapped = endUnmappedPeriod(options.controlLog, clusters.source, topics)
    const isStored = flow.equalOffsets === undefined
    const opened = flow.offsets.map && isStored ? yield* openMap(options, endUnmapped) : null
    const stored = typeof opened === "string" ? null : opened
    const topic = isStored ? stored : openIdentityMap(clusters.target, clusters.sourceId, options.controlLog.read)
    if (topic === null) {
      yield* beginUnmappedPeriod(options.controlLog, flow.groupProtocol.value)
      const reports = typeof opened === "string" ? [reportMissingMap(options, opened)] : []
      return { ...withoutMap, tasks: [...reports, ...yield* mm2Tasks(options, null)] }
    }
    const translator = new Translator({
      ...clusters,
      offsets: topic,
      other: new OtherDirection(clusters.source, yield* Effect.scope),
      controlLog: options.controlLog,
      rule: floorRule(flow.groupProtocol.value, guarantee),
      transactional: guarantee === "exactly-once",
      groupId: flow.groupId,
      topics,
      findTwoWay: (mirrored) => findTwoWayTopics(config, flow, clusters, mirrored),
      findSharedTargets: yield* watchOtherWriters(config, flow, clusters.target)
    })
    let rows: ReadonlyArray<GroupOffset> = []
    const groups = groupTask(options, translator, endUnmapped, (found) => {
      rows = found
      options.onGroups(found)
    })
    const others = yield* mm2Tasks(options, { topic, translator, rows: () => rows })
    const wanted = flow.offsets.syncGroups || flow.offsets.checkpoints || flow.offsets.offsetSyncs
    const last = Effect.gen(function*() {
      yield* groups.pass
      for (const task of others) yield* task.pass
    })
    return {
      newMapRecordBuilder: () =>
        stored && makeMapRecordBuilder(stored.name, clusters.sourceId, readGenerations(options.recordsAtStart)),
      tasks: [
        ...stored === null ? [] : [compactionTask(options, stored, translator)],
        ...(wanted ? [groups] : []),
        ...others
      ],
      finalSync: (leadership) =>
        wanted ? Effect.ignore(Effect.timeoutOption(leadership.whileLeading(last), FINAL_SYNC_MS)) : Effect.void
    }
  })
