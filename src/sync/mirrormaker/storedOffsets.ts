/**
 * Reads MirrorMaker 2's source offsets from Connect's offsets topic, and whether MirrorMaker still runs.
 *
 * Format (Kafka 4.3): the key is `["MirrorSourceConnector",{"cluster":"east","partition":0,"topic":"orders"}]`. The value is
 * `{"offset":41}` for the last record sent, or a tombstone if the offset was reset. The last record of a key wins.
 */
import { Effect } from "effect"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import type { OffsetStore } from "../../config/mm2/offsetStores.ts"
import { isObject, parseJson } from "../../util/json.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { openLogs, scanLog } from "../../topics/copies.ts"
import { judgeMm2State, type Mm2State, NOT_FOUND, readWorkerFacts } from "./connectorStates.ts"

/** null: not a key of MirrorMaker's source connector for this cluster alias. */
export const parseOffsetKey = (key: Buffer | null, sourceAlias: string): TopicPartition | null => {
  const parsed = parseJson(String(key))
  const fields: unknown = Array.isArray(parsed) ? parsed[1] : undefined
  if (!isObject(fields)) return null
  const { cluster, partition, topic } = fields
  return cluster === sourceAlias && typeof topic === "string" && typeof partition === "number"
    ? { topic, partition }
    : null
}

/** The next offset that MirrorMaker would read; null if it has no offset for the partition. */
export const parseNextOffset = (value: Buffer | null): number | null => {
  const parsed = parseJson(String(value))
  const offset = isObject(parsed) ? parsed["offset"] : undefined
  return typeof offset === "number" && Number.isSafeInteger(offset) ? offset + 1 : null
}

const parseConnectorName = (key: Buffer | null): string => {
  const parsed = parseJson(String(key))
  return Array.isArray(parsed) ? String(parsed[0]) : ""
}

export interface StoredOffsets {
  /** The next offset that MirrorMaker would read, by partition name. */
  readonly offsets: ReadonlyMap<string, number>
  /** The topics of those partitions. */
  readonly topics: ReadonlySet<string>
  /** The connectors that have stored offsets of the flow's topics. */
  readonly writers: ReadonlySet<string>
  /** When MirrorMaker last stored one of them. */
  readonly flushedAtMs: number | undefined
  readonly state: Mm2State
}

export const NO_OFFSETS: StoredOffsets = {
  offsets: new Map(),
  topics: new Set(),
  writers: new Set(),
  flushedAtMs: undefined,
  state: NOT_FOUND
}

/** The flow's source, as MirrorMaker's offsets name it. */
interface MirroredSource {
  readonly alias: string
  readonly topics: ReadonlySet<string>
}

interface StoredOffset extends TopicPartition {
  readonly connector: string
  readonly offset: number
  readonly atMs: number
}

const readFromCluster = Effect.fnUntraced(function*(cluster: Cluster, store: OffsetStore, source: MirroredSource) {
  // As in Connect, the connector's own topic overrides the worker's.
  const names = [store.offsetsTopic, store.connectorOffsetsTopic].filter((name) => name !== undefined)
  if ((yield* findTopics(cluster, names)).size === 0) return NO_OFFSETS
  // Read first, because offsets that MirrorMaker flushes during the read would be missed.
  const workers = yield* readWorkerFacts(cluster, store)
  const logs = yield* openLogs(cluster, names)
  const byKey = new Map<string, StoredOffset>()
  for (const log of names.flatMap((name) => logs.get(name) ?? [])) {
    yield* scanLog(log, 0, (records) => {
      for (const { key, timestamp, value } of records) {
        const at = parseOffsetKey(key, source.alias)
        if (at === null) continue
        const offset = parseNextOffset(value)
        byKey.delete(String(key))
        if (offset === null) continue
        byKey.set(String(key), { ...at, connector: parseConnectorName(key), offset, atMs: Number(timestamp) })
      }
      return true
    })
  }
  // If several connectors have mirrored a partition, the latest one counts.
  const all = [...byKey.values()].toSorted((a, b) => a.atMs - b.atMs)
  const writers = new Set(all.filter(({ topic }) => source.topics.has(topic)).map(({ connector }) => connector))
  return {
    offsets: new Map(all.map((one) => [partitionNameOf(one), one.offset])),
    topics: new Set(all.map(({ topic }) => topic)),
    writers,
    flushedAtMs: all.at(-1)?.atMs,
    state: judgeMm2State(workers, store, writers)
  } satisfies StoredOffsets
})

/** A connector that runs on the source may have its own offsets topic on the target. */
const checkWritersOnSource = Effect.fnUntraced(function*(source: Cluster, store: OffsetStore, onTarget: StoredOffsets) {
  const facts = yield* readWorkerFacts(source, store)
  const state = judgeMm2State(facts, store, onTarget.writers)
  const hasWorkers = facts.statuses !== null || facts.workers === "up"
  return hasWorkers && state.kind !== "not-found" ? { ...onTarget, state } : onTarget
})

/** Before its first flush, only a connector's status shows where it runs. Workers without one may not be MirrorMaker's. */
const chooseUnflushedState = (onTarget: Mm2State, onSource: Mm2State): Mm2State => {
  if (onTarget.kind !== "not-found") return onTarget
  if (onSource.kind === "running" || onSource.kind === "stopped") return onSource
  const doubt = onSource.kind === "not-found" ? onSource.warning : onSource.why
  return { kind: "not-found", warning: onTarget.warning ?? doubt }
}

/** The offsets are on the cluster of Connect's workers. That is the target, unless a connector runs on the source. */
export const readStoredOffsets = Effect.fnUntraced(
  function*({ source, target }: FlowClusters, store: OffsetStore, mirrored: MirroredSource) {
    const onTarget: StoredOffsets = yield* readFromCluster(target, store, mirrored)
    if (store.mayBeOnSource !== true) return onTarget
    if (onTarget.offsets.size > 0) {
      if (onTarget.state.kind !== "not-found") return onTarget
      return yield* orIfDenied(checkWritersOnSource(source, store, onTarget), onTarget)
    }
    const onSource: StoredOffsets = yield* orIfDenied(readFromCluster(source, store, mirrored), NO_OFFSETS)
    if (onSource.offsets.size === 0) return { ...onTarget, state: chooseUnflushedState(onTarget.state, onSource.state) }
    return onTarget.state.kind === "running" ? { ...onSource, state: onTarget.state } : onSource
  }
)
