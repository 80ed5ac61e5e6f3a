/** The control tasks that emit heartbeats, checkpoints and offset syncs for MirrorMaker 2's clients (formats.ts). */
import { Clock, Effect, type Scope } from "effect"
import { makeProducer, type Producer, produceWithin } from "../../txn/producer/producer.ts"
import { readEmittedConfigs } from "../../topics/emittedTopics.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { GroupOffset } from "../groups/groupOffset.ts"
import { checkpointRecord, heartbeatRecord, type EmittedRecord, type OffsetSync, offsetSyncRecord } from "./formats.ts"
import {
  type ControlTask,
  mergeReports,
  NOTHING_TO_REPORT,
  reportFailure,
  type TaskReport
} from "../../flow/control/tasks.ts"
import { checkpointsTopic, offsetSyncsTopic } from "../../topics/naming.ts"
import { HEARTBEATS } from "../../flow/heartbeatTopics.ts"
import { partitionIndexes, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { findLowestUnmapped } from "../../offsets/bounds.ts"
import { topicIdOf } from "../../offsets/laneRecords.ts"
import { targetMapOf } from "../../offsets/offsetMap.ts"
import type { OffsetMapReader } from "../../offsets/offsetsTopic.ts"
import type { Translator } from "../../offsets/translator.ts"
import { encodeBatch } from "../../kafka/wire/batch/records.ts"
import { OperationFailed, type WireError } from "../../kafka/wire/errors.ts"
import type { Runs } from "../../offsets/runs.ts"
import { findTopic, tryEnsureInternalTopic } from "../../kafka/admin/internalTopic.ts"
import { makeTaskFailure } from "../../flow/findings/finding.ts"

// Produces the records that MirrorMaker 2's clients read (formats.ts) to a compacted topic, skipping unchanged ones.
//
// It never writes a tombstone, because Kafka's checkpoint reader fails on a record without a value.

export interface EmitterOptions {
  readonly cluster: Cluster
  /** Creates the topic. */
  readonly admin: Cluster
  readonly producer: Producer
  readonly topic: string
  /** -1: the cluster's default. */
  readonly replicas: number
  readonly flow: string
}

export type Emit = (records: ReadonlyArray<EmittedRecord>) => Effect.Effect<TaskReport, WireError>

const PRODUCE_TIMEOUT_MS = 30_000
const BATCH_RECORDS = 1_000

/** `always`: also produce records that have not changed, as heartbeats need. */
export const makeEmitter = (options: EmitterOptions, always = false): Emit => {
  const { admin, producer, replicas, topic } = options
  const reportRejection = (changed: number, what: string, reason: string): TaskReport => ({
    changed,
    findings: [makeTaskFailure(options.flow, `could not ${what} ${topic} on "${options.cluster.name}": ${reason}`)]
  })
  const sent = new Map<string, string>()
  let topicId: string | undefined
  return Effect.fnUntraced(function*(records) {
    // A topic that was deleted, or recreated, lacks what was sent.
    if (topicId !== undefined && (yield* findTopic(admin, topic))?.id !== topicId) {
      topicId = undefined
      sent.clear()
    }
    const changed = always
      ? records
      : records.filter(({ key, value }) => sent.get(key.toString("latin1")) !== value.toString("latin1"))
    // Forget the keys of deleted groups, so that the map does not grow.
    const keys = new Set(records.map(({ key }) => key.toString("latin1")))
    for (const key of sent.keys()) if (!keys.has(key)) sent.delete(key)
    if (changed.length === 0) return NOTHING_TO_REPORT
    if (topicId === undefined) {
      const configs = yield* readEmittedConfigs(admin, topic)
      const rejection = yield* tryEnsureInternalTopic(admin, topic, replicas, configs, "emitted")
      if (rejection !== null) return reportRejection(0, "create", rejection)
      topicId = (yield* findTopic(admin, topic))?.id
    }
    const timestamp = BigInt(yield* Clock.currentTimeMillis)
    for (let at = 0; at < changed.length; at += BATCH_RECORDS) {
      const part = changed.slice(at, at + BATCH_RECORDS)
      const bytes = encodeBatch(
        part.map(({ key, value }, offset) => ({ offset, timestamp, key, value, headers: [] })),
        { codec: "none" }
      )
      const outcomes = yield* produceWithin(producer, [{ topic, partition: 0, bytes }], PRODUCE_TIMEOUT_MS).pipe(
        Effect.mapError((error) =>
          new OperationFailed("unacknowledged", `could not produce to ${topic}: ${error.message}`)
        )
      )
      const outcome = outcomes[0]
      if (outcome?.ok === false) return reportRejection(at, "produce to", outcome.error.message)
      for (const { key, value } of part) sent.set(key.toString("latin1"), value.toString("latin1"))
    }
    return { changed: always ? 0 : changed.length, findings: [] }
  })
}

/** Checkpoints for the consumer groups whose translated offset is exact. */
const toCheckpoints = (rows: ReadonlyArray<GroupOffset>): ReadonlyArray<EmittedRecord> =>
  rows.flatMap((row) =>
    row.kind === "share" || row.position === null || row.targetPosition === null || !row.exact ?
      [] :
      [checkpointRecord({
        group: row.group,
        topic: row.targetTopic,
        partition: row.targetPartition,
        upstream: row.position,
        downstream: row.targetPosition,
        metadata: row.metadata
      })]
  )

/**
 * Finds the latest offset sync that is safe for MirrorMaker's clients. They assume that every record after the source offset
 * is also after the target offset, which is false for records mirrored out of order. `floor`: see offsets/lowerBounds.ts.
 */
export const findLatestOffsetSync = (
  runs: Runs,
  floor: number,
  at: TopicPartition
): OffsetSync | null => {
  for (const run of runs.slice(Math.max(0, runs.size - 64), runs.size).toReversed()) {
    if (run.loose) continue
    const upstream = run.source + run.count - 1
    const downstream = run.high
    const next = runs.from(upstream + 1)
    if (floor > downstream && (next === null || next.offset > downstream)) return { ...at, upstream, downstream }
  }
  return null
}

interface EmitterFlow {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly topics: () => ReadonlyArray<MirroredTopic>
}

/** The input of checkpoints and offset syncs. */
export interface OffsetTranslation {
  readonly topic: OffsetMapReader
  readonly translator: Translator
  readonly rows: () => ReadonlyArray<GroupOffset>
}

type Clients = Pick<EmitterOptions, "cluster" | "admin" | "flow" | "producer">

/** A heartbeat that is written to the source stands for the reverse flow, so its source and target aliases are swapped. */
const makeHeartbeatTask = ({ flow }: EmitterFlow, target: Clients, source: Clients): ControlTask => {
  const { heartbeatsAt: at, heartbeatsIntervalMs: intervalMs, heartbeatsReplicas: replicas } = flow.offsets
  const emitter = (clients: Clients): Emit => makeEmitter({ ...clients, topic: HEARTBEATS, replicas }, true)
  const directions = [
    ...(at === "source" ? [] : [{ from: flow.sourceAlias, to: flow.targetAlias, emit: emitter(target) }]),
    ...(at === "target" ? [] : [{ from: flow.targetAlias, to: flow.sourceAlias, emit: emitter(source) }])
  ]
  const pass = Effect.gen(function*() {
    const now = yield* Clock.currentTimeMillis
    // An unreachable cluster must not prevent the other cluster's heartbeat.
    const beats = directions.map(({ emit, from, to }) =>
      reportFailure(flow.name, emit([heartbeatRecord(from, to, now)]))
    )
    return mergeReports(...yield* Effect.all(beats, { concurrency: 2 }))
  })
  return { name: "heartbeats", intervalMs, pass }
}

const makeCheckpointTask = (
  { flow }: EmitterFlow,
  clients: Clients,
  { rows }: OffsetTranslation
): ControlTask => {
  const { checkpointsIntervalMs: intervalMs, checkpointsReplicas: replicas, internalSeparator } = flow.offsets
  const emit = makeEmitter({ ...clients, topic: checkpointsTopic(flow.sourceAlias, internalSeparator), replicas })
  return { name: "checkpoints", intervalMs, pass: Effect.suspend(() => emit(toCheckpoints(rows()))) }
}

const makeOffsetSyncTask = (
  { flow, topics }: EmitterFlow,
  clients: Clients,
  { topic, translator }: OffsetTranslation
): ControlTask => {
  const { internalSeparator, offsetSyncsAt, offsetSyncsReplicas: replicas, syncGroupsIntervalMs } = flow.offsets
  const other = offsetSyncsAt === "source" ? flow.targetAlias : flow.sourceAlias
  const emit = makeEmitter({ ...clients, topic: offsetSyncsTopic(other, internalSeparator), replicas })
  const listSyncs = () =>
    topics().flatMap((one) =>
      partitionIndexes(one.partitions).map((partition) => {
        const slot = topic.map.sourcePartition(topicIdOf(one.source, one.sourceId), partition)
        const found = targetMapOf(slot, one.target, partition)
        const snapshot = translator.latest
        if (found === null || snapshot === null) return null
        const at = { topic: one.source, partition }
        return findLatestOffsetSync(found.runs, findLowestUnmapped(snapshot, { topic: one, partition }), at)
      }).filter((sync) => sync !== null).map(offsetSyncRecord)
    )
  return { name: "offset-syncs", intervalMs: syncGroupsIntervalMs, pass: Effect.suspend(() => emit(listSyncs())) }
}

/** `translation` is null if the flow has no offset map. It can then emit only heartbeats. */
export const mm2Tasks = Effect.fnUntraced(function*(
  options: EmitterFlow,
  translation: OffsetTranslation | null
): Effect.fn.Return<ReadonlyArray<ControlTask>, never, Scope.Scope> {
  const { clusters, flow } = options
  const settings = flow.offsets
  const purpose = `mm2-${flow.name}`
  const connect = (cluster: Cluster, admin: Cluster) =>
    Effect.map(makeProducer({ cluster, purpose }), (producer): Clients => ({
      cluster,
      admin,
      flow: flow.name,
      producer
    }))
  const target = yield* connect(clusters.target, clusters.targetAdmin)
  // Nothing is produced to the source unless a setting asks for it.
  const source = yield* connect(clusters.source, clusters.source)
  const tasks: Array<ControlTask> = []
  if (settings.heartbeats) tasks.push(makeHeartbeatTask(options, target, source))
  if (settings.checkpoints && translation !== null) tasks.push(makeCheckpointTask(options, target, translation))
  if (settings.offsetSyncs && translation !== null) {
    tasks.push(makeOffsetSyncTask(options, settings.offsetSyncsAt === "source" ? source : target, translation))
  }
  return tasks
})
