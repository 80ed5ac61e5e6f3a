/** Compares the keys of compacted topics. Unlike `verify`, it reads both logs whole, whichever direction wrote them. */
import { Effect } from "effect"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import { logEndOffset, logStartOffset } from "../../../kafka/admin/listOffsets.ts"
import { oppositeOf } from "../../../config/reverseFlow.ts"
import type { IdentifiedPartition } from "../../../kafka/group/fetch/fetchPartition.ts"
import { type OnRecords, readRange } from "../../../kafka/group/fetch/rangeReader.ts"
import { listCuts } from "../../../flow/state/cuts.ts"
import { findOpenings } from "../../../flow/state/directions.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { needsKeyComparison, reportDeletedKeys } from "../../../checks/failover/keyFindings.ts"
import { aboutTopic, makeFinding } from "../../../flow/findings/finding.ts"
import { findWriter, readOppositeRecords, readOtherFlows } from "../../../topics/otherFlows.ts"
import { type CompactedTopic, type KeyedFlow, readCompactedTopics } from "../../../sync/configs/tombstones.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import type { Rec } from "../../../kafka/wire/batch/records.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { partitionIndexes } from "../../../kafka/wire/partitionName.ts"
import { CommandError } from "../../../flow/commands/sender.ts"
import { knownOr, type Observed, requireKnown, toKnown } from "../../../flow/findings/observed.ts"
import { listUsedTopics, type TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { isComparable } from "../../../checks/failover/topicInventory.ts"
import type { ReadContext } from "../context.ts"
import { digestKey, type KeyTable, MAX_KEYS, NO_ROW, scanSlices } from "../../../util/keyTable.ts"
import type { WireError } from "../../../kafka/wire/errors.ts"
import { ZERO_UUID } from "../../../kafka/wire/protocol/schema.ts"
import { planTombstoneCheck } from "../../../flow/state/comparisons.ts"
import { findStartOffsets } from "../../../flow/state/starts.ts"

// Finds the keys of a compacted partition that have a value on the target, but are deleted on the source.

/** Passes a partition's records to `visit` in order. */
export type ReadLog = (visit: (records: ReadonlyArray<Rec>) => void) => Effect.Effect<void, WireError>

export interface PartitionLogs {
  readonly readSource: ReadLog
  readonly readTarget: ReadLog
  /** Whether the source may lack this target record although no application has deleted it. */
  readonly isTargetOnly: (record: Rec) => boolean
  /** The most keys that are held in memory. */
  readonly maxKeys: number
}

export interface KeyDifferences {
  /** The keys of which the source has no record. */
  readonly deleted: ReadonlyArray<Buffer>
  /** The timestamp of the oldest tombstone that the source still has and the target lacks, or Infinity. */
  readonly pendingSinceMs: number
}

const makeColumns = (rows: number) => ({
  /** The key has a value on the target. */
  isLive: new Uint8Array(rows),
  isOnSource: new Uint8Array(rows),
  /** The key's last source record is a tombstone. */
  isTombstone: new Uint8Array(rows),
  sourceTimestamp: new Float64Array(rows)
})

type Keys = KeyTable<keyof ReturnType<typeof makeColumns>>

const readKeyed = (read: ReadLog, visit: (record: Rec, key: Buffer) => void) =>
  read((records) => {
    for (const record of records) if (record.key !== null) visit(record, record.key)
  })

/** The target is read first, so that the source had each of its keys before the source is read. */
const compareSlice = Effect.fnUntraced(function*({ isTargetOnly, readSource, readTarget }: PartitionLogs, keys: Keys) {
  yield* readKeyed(readTarget, (record, key) => {
    if (record.value !== null && isTargetOnly(record)) return
    const row = keys.add(digestKey(key))
    if (row !== NO_ROW) keys.columns.isLive[row] = Number(record.value !== null)
  })
  const { isLive, isOnSource, isTombstone, sourceTimestamp } = keys.columns
  if (!isLive.includes(1)) return { deleted: [], pendingSinceMs: Infinity }
  yield* readKeyed(readSource, ({ timestamp, value }, key) => {
    const row = keys.find(digestKey(key))
    if (row === NO_ROW) return
    isOnSource[row] = 1
    isTombstone[row] = Number(value === null)
    sourceTimestamp[row] = Number(timestamp)
  })
  const absent = new Set<number>()
  let pendingSinceMs = Infinity
  for (let row = 0; row < keys.size; row++) {
    if (isLive[row] === 0) continue
    if (isOnSource[row] === 0) absent.add(row)
    else if (isTombstone[row] === 1) pendingSinceMs = Math.min(pendingSinceMs, sourceTimestamp[row] as number)
  }
  // The table has only the keys' digests, so their bytes take another read.
  const deleted: Array<Buffer> = []
  if (absent.size > 0) {
    yield* readKeyed(readTarget, (_, key) => {
      if (absent.delete(keys.find(digestKey(key)))) deleted.push(Buffer.from(key))
    })
  }
  return { deleted, pendingSinceMs }
})

/** If the keys do not fit in memory, both logs are read once for each slice of them. */
export const comparePartition = Effect.fnUntraced(function*(logs: PartitionLogs) {
  const found = yield* scanSlices(makeColumns, logs.maxKeys, (keys) => compareSlice(logs, keys))
  return {
    deleted: found.flatMap(({ deleted }) => deleted),
    pendingSinceMs: Math.min(...found.map(({ pendingSinceMs }) => pendingSinceMs))
  } satisfies KeyDifferences
})

const FETCH_BYTES = 4 * 1024 * 1024
const CONCURRENCY = 4
const READ_ROUNDS = 3

/** What the comparisons of one flow's topics share. */
interface KeyContext extends KeyedFlow {
  readonly records: ControlRecords
  /** The opposite direction's control records. */
  readonly opposite: Observed<ControlRecords>
  readonly otherFlows: ReturnType<typeof readOtherFlows>
}

export const readKeyContext = Effect.fnUntraced(
  function*(parts: KeyedFlow, records: ControlRecords, topics: ReadonlyArray<CompactedTopic>) {
    const { clusters: { source, target }, flow } = parts
    const context: KeyContext = {
      ...parts,
      records,
      opposite: topics.some(({ check }) => check.turn > 0)
        ? yield* readOppositeRecords(flow, source)
        : toKnown(new Map()),
      otherFlows: yield* Effect.cached(readOtherFlows(target, { except: [flow.name], countsHidden: true }))
    }
    return context
  }
)

/** Also reads the records that arrive meanwhile, because they let the log cleaner remove their keys' earlier ones. */
const readWholeLog = Effect.fnUntraced(
  function*(
    cluster: Cluster,
    at: IdentifiedPartition,
    committed: boolean,
    visit: (records: ReadonlyArray<Rec>) => void | Promise<void>
  ) {
    const reading = { cluster, committed, purpose: "keys", maxBytes: FETCH_BYTES, onProgress: () => {} }
    let from = yield* logStartOffset(cluster, at.topic, at.partition)
    const visitAll: OnRecords = (records) => {
      const done = visit(records)
      return done instanceof Promise ? done.then(() => true) : true
    }
    for (let round = 0; round < READ_ROUNDS; round++) {
      const to = yield* logEndOffset(cluster, at.topic, at.partition, { readCommitted: committed })
      if (to <= from) return
      yield* readRange(reading, { ...at, from, to }, visitAll)
      from = to
    }
  }
)

/** With translate-ids, a key has other bytes on the target. `mapIds` gives it the source's. */
const openKeyMapping = Effect.fnUntraced(function*({ config, flow }: KeyedFlow, topic: MirroredTopic) {
  if (flow.schemas?.mode !== "translate-ids") return null
  const { openSchemaCheck } = yield* Effect.promise(() => import("../../../sync/schemas/idCheck.ts"))
  const topics = [topic]
  return yield* openSchemaCheck(config, oppositeOf(flow), { topics: () => topics })
})

/** The target's records that have expired on the source, or never reached it: from before the flow's start, or stranded. */
const findTargetOnly = (context: KeyContext, topic: CompactedTopic, targetId: string) => {
  const opposite = knownOr(context.opposite, new Map<string, string>())
  const starts = findStartOffsets(opposite, targetId)
  const cut = listCuts(opposite).findLast(({ topicId }) => topicId === targetId)
  const openings = findOpenings(context.records, topic)
  return (partition: number) => {
    const flowStart = starts[partition] ?? 0
    const strandedFrom = cut === undefined ? Infinity : cut.sourceOffsets[partition] ?? 0
    const strandedTo = openings === null ? Infinity : openings[partition]?.targetOffset ?? 0
    return ({ offset, timestamp }: Rec): boolean =>
      offset < flowStart || (offset >= strandedFrom && offset < strandedTo) ||
      topic.readAtMs - Number(timestamp) > topic.retentionMs
  }
}

const comparePartitions = Effect.fnUntraced(
  function*(parts: KeyContext, topic: CompactedTopic) {
    const { clusters: { source, target }, flow } = parts
    const copy = yield* findTopic(target, topic.target)
    if (copy === undefined) return []
    const isTargetOnlyIn = findTargetOnly(parts, topic, copy.id)
    const mapping = yield* openKeyMapping(parts, topic)
    const compare = (partition: number) => {
      const onSource = { topic: topic.source, topicId: topic.sourceId, partition }
      const onTarget = { topic: copy.name, topicId: copy.id, partition }
      return comparePartition({
        maxKeys: MAX_KEYS,
        isTargetOnly: isTargetOnlyIn(partition),
        readSource: (visit) => readWholeLog(source, onSource, flow.isolationLevel === "read_committed", visit),
        readTarget: (visit) =>
          readWholeLog(
            target,
            onTarget,
            true,
            (found) =>
              mapping?.mapIds(copy.name, found, () => false).then((mapped) => visit(mapped.records)) ?? visit(found)
          )
      })
    }
    const partitions = partitionIndexes(Math.min(topic.partitions, copy.partitions.length))
    const compareAll = Effect.forEach(partitions, compare, { concurrency: CONCURRENCY })
    return yield* Effect.raceFirst(compareAll, mapping?.awaitFailure ?? Effect.never)
  },
  Effect.scoped
)

/**
 * Another flow's keys are not on this flow's source, and would be taken for deleted ones. So would the stranded keys that only the
 * opposite direction's records show. Returns why one of the two cannot be ruled out, or null.
 */
const checkOtherKeys = Effect.fnUntraced(function*({ opposite, otherFlows }: KeyContext, { target }: MirroredTopic) {
  // Without an id, every route to the name counts.
  const writer = findWriter(yield* otherFlows, { name: target, id: ZERO_UUID })
  if (!writer.isKnown) return writer.reason
  if (writer.value !== null) {
    return yield* new CommandError({ what: `flow ${writer.value.flow} also writes to ${target}` })
  }
  return opposite.isKnown ? null : opposite.reason
})

/** `deleted`: by partition. `check`: the result, to be stored. `whyUncertain`: the keys may only be reported, and not deleted. */
export const compareKeys = Effect.fnUntraced(
  function*(parts: KeyContext, topic: CompactedTopic) {
    const found = yield* comparePartitions(parts, topic)
    const deletedKeys = found.reduce((sum, { deleted }) => sum + deleted.length, 0)
    const whyUncertain = deletedKeys > 0 ? yield* checkOtherKeys(parts, topic) : null
    // A tombstone that still waits for the flow may yet be cleaned.
    const pendingSinceMs = Math.min(...found.map((one) => one.pendingSinceMs))
    const atMs = Math.min(topic.readAtMs, pendingSinceMs)
    const ends = pendingSinceMs === Infinity ? topic.ends : []
    const starts = topic.starts.some((start) => start > 0) && { starts: topic.starts }
    const check = { turn: topic.check.turn, atMs, ends, deletedKeys, tombstoneMs: topic.tombstoneMs, ...starts }
    return { deleted: found.map(({ deleted }) => deleted), check, whyUncertain }
  }
)

/** Compares those topics in use that may have missed a tombstone. The caller stores `checks`, unless it is a dry run. */
export const compareDoubtfulKeys = Effect.fnUntraced(function*(
  { config, onStep, reader }: ReadContext,
  snapshot: TopicSnapshot,
  records: ControlRecords
) {
  const parts = { config, flow: snapshot.flow, clusters: yield* requireKnown(reader.clusters) }
  const topics = listUsedTopics(snapshot).filter(isComparable)
  const doubtful = (yield* readCompactedTopics(parts, records, topics)).filter(needsKeyComparison)
  if (doubtful.length > 0) onStep("comparing the keys of compacted topics")
  const context = yield* readKeyContext(parts, records, doubtful)
  const results = yield* Effect.forEach(doubtful, (topic) =>
    Effect.match(compareKeys(context, topic), {
      onSuccess: ({ check }) => ({
        checks: [planTombstoneCheck(topic.source, check)],
        findings: check.deletedKeys === 0
          ? []
          : [reportDeletedKeys(parts.config.path, parts.flow, topic.source, check.deletedKeys)]
      }),
      onFailure: ({ message: reason }) => {
        const message = `${topic.source} may have missed tombstones, and its keys could not be compared: ${reason}`
        return { checks: [], findings: [makeFinding("keys-not-compared", aboutTopic(topic.source), message)] }
      }
    }))
  return { checks: results.flatMap(({ checks }) => checks), findings: results.flatMap(({ findings }) => findings) }
})
