/**
 * Finds where the groups that lag among MirrorMaker 2's copies resume on the target. The offset map knows only that those copies
 * precede the flow's, so without these anchors such a group would start its partition again.
 *
 * MirrorMaker writes a partition in order, so a group resumes at the copy of its next record. MirrorMaker's checkpoint shows where
 * to search for that copy. It is taken unchecked only if the copy cannot be recognised, as after a transform, because it is usually
 * early, and old releases of MirrorMaker wrote checkpoints that skip records.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../config/types.ts"
import type { FlowClusters } from "../flow/connect.ts"
import { fetchOffsetsOfGroups, NOT_STARTED } from "../kafka/admin/groupOffsets.ts"
import type { Rec } from "../kafka/wire/batch/records.ts"
import { isDenied, orIfDenied } from "../kafka/wire/denied.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionName, partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { groupFilter, listSourceGroups } from "../sync/selectGroups.ts"
import {
  findOffsetSince,
  isCopy,
  openLogs,
  type PartitionLog,
  readFrom,
  scanLog,
  SEARCH_CONCURRENCY
} from "../topics/copies.ts"
import { checkpointsTopic } from "../topics/naming.ts"
import type { Anchor } from "./anchors.ts"
import { type Checkpoint, parseCheckpoint } from "./formats.ts"

/** A source partition in which MirrorMaker has mirrored the records below `offset`. */
export interface CopiedPartition extends TopicPartition {
  readonly offset: number
  readonly target: string
}

interface LaggingPosition {
  readonly at: CopiedPartition
  readonly position: number
  readonly groups: ReadonlyArray<string>
}

/** A single source record is needed, and the link may be thin. */
const SOURCE_FETCH_BYTES = 16 * 1024
/** How many target offsets one scan reads. */
const MAX_SCANNED = 20_000
/** The flow does not mirror meanwhile, so the remaining groups then get their checkpoints. */
const SEARCH_TIMEOUT_MS = 60_000

/** Groups that have the same offset in a partition share an entry. */
const listLagging = Effect.fnUntraced(
  function*({ groupId, offsets }: ResolvedFlow, { source }: FlowClusters, copied: ReadonlyArray<CopiedPartition>) {
    const matches = groupFilter(offsets.groups, offsets.groupsExclude, () => new Set([groupId]))
    const groups = yield* orIfDenied(listSourceGroups({ source, matches }), [])
    const byName = new Map(copied.map((at) => [partitionNameOf(at), at]))
    const lagging = new Map<string, LaggingPosition>()
    for (const [group, positions] of yield* fetchOffsetsOfGroups(source, groups, false)) {
      if ("_tag" in positions) {
        if (isDenied(positions)) continue
        return yield* Effect.fail(positions)
      }
      for (const [name, { offset: position }] of positions) {
        const at = byName.get(name)
        if (at === undefined || position === NOT_STARTED || position >= at.offset) continue
        const key = `${name} ${position}`
        lagging.set(key, { at, position, groups: [...lagging.get(key)?.groups ?? [], group] })
      }
    }
    return [...lagging.values()]
  }
)

/** Returns a function that gives the latest checkpoint of the position's groups, unless they were reset after it. */
const readCheckpoints = Effect.fnUntraced(function*({ offsets, sourceAlias }: ResolvedFlow, { target }: FlowClusters) {
  const topic = checkpointsTopic(sourceAlias, offsets.internalSeparator)
  const latest = new Map<string, Pick<Checkpoint, "downstream" | "upstream">>()
  const toKey = (group: string, name: string) => JSON.stringify([group, name])
  const read = Effect.gen(function*() {
    for (const log of (yield* openLogs(target, [topic])).get(topic) ?? []) {
      yield* scanLog(log, 0, (records) => {
        for (const { key, value } of records) {
          const checkpoint = parseCheckpoint(key, value)
          if (checkpoint !== null) latest.set(toKey(checkpoint.group, partitionNameOf(checkpoint)), checkpoint)
        }
        return true
      })
    }
  })
  yield* orIfDenied(read, undefined)
  return ({ at, groups, position }: LaggingPosition): number | null => {
    const usable = groups.flatMap((group) => latest.get(toKey(group, partitionName(at.target, at.partition))) ?? [])
      .filter(({ downstream, upstream }) => upstream <= position && downstream >= 0)
    return usable.length === 0 ? null : usable.reduce((max, { downstream }) => Math.max(max, downstream), 0)
  }
})

interface ScanResult {
  /** The first copy. It is not `isUnique` if an identical record follows, which may be the real copy. */
  readonly copy: { readonly offset: number; readonly isUnique: boolean } | null
  /** The offsets of the records that have the original's timestamp, as a transformed copy would. */
  readonly sameTime: ReadonlyArray<number>
}

const scanForCopy = Effect.fnUntraced(
  function*(log: PartitionLog, original: Rec, from: number): Effect.fn.Return<ScanResult, WireError> {
    const copies: Array<number> = []
    const sameTime: Array<number> = []
    yield* scanLog({ ...log, stable: Math.min(log.stable, from + MAX_SCANNED) }, from, (records) => {
      for (const record of records) {
        if (record.timestamp === original.timestamp) sameTime.push(record.offset)
        if (isCopy(original, record, true)) copies.push(record.offset)
      }
      return copies.length === 0
    })
    const [offset, second] = copies
    return { copy: offset === undefined ? null : { offset, isUnique: second !== offset + 1 }, sameTime }
  }
)

const trustCheckpoint = (position: number, target: PartitionLog, checkpoint: number | null): Anchor | null =>
  checkpoint === null || checkpoint > target.end ? null : { kind: "checkpoint", source: position, target: checkpoint }

const searchAnchor = Effect.fnUntraced(function*(
  { at, position }: LaggingPosition,
  source: PartitionLog,
  target: PartitionLog,
  checkpoint: number | null
): Effect.fn.Return<Anchor | null, WireError> {
  const [original] = yield* readFrom(source, position, { maxBytes: SOURCE_FETCH_BYTES })
  if (original === undefined || original.offset >= at.offset) return trustCheckpoint(position, target, checkpoint)
  const since = yield* findOffsetSince(target, original.timestamp)
  const sameTime: Array<number> = []
  // A killed MirrorMaker has written some records twice, and its checkpoint may be among the second copies.
  for (const from of new Set([Math.max(since, checkpoint ?? 0), since])) {
    const found = yield* scanForCopy(target, original, from)
    if (found.copy !== null) {
      const anchor = { source: Math.max(position, source.start), target: found.copy.offset }
      return found.copy.isUnique ? { ...anchor, kind: "exact", record: original.offset } : { ...anchor, kind: "early" }
    }
    sameTime.push(...found.sameTime)
  }
  const [first] = sameTime
  const skipsRecords = first !== undefined && checkpoint !== null && sameTime.every((offset) => offset < checkpoint)
  return skipsRecords
    ? { kind: "early", source: position, target: first }
    : trustCheckpoint(position, target, checkpoint)
})

/** Returns the anchors by source partition name. Sends no Fetch request unless a group lags. */
export const findAnchors = Effect.fnUntraced(
  function*(flow: ResolvedFlow, clusters: FlowClusters, copied: ReadonlyArray<CopiedPartition>) {
    const anchors = new Map<string, ReadonlyArray<Anchor>>()
    const lagging = yield* listLagging(flow, clusters, copied)
    if (lagging.length === 0) return anchors
    const findCheckpoint = yield* readCheckpoints(flow, clusters)
    const sources = yield* openLogs(clusters.source, lagging.map(({ at }) => at.topic))
    const targets = yield* orIfDenied(openLogs(clusters.target, lagging.map(({ at }) => at.target)), null)
    const deadlineMs = (yield* nowMs) + SEARCH_TIMEOUT_MS
    const addAnchor = Effect.fnUntraced(function*(one: LaggingPosition) {
      const { at, position } = one
      const source = sources.get(at.topic)?.[at.partition]
      const target = targets?.get(at.target)?.[at.partition]
      if (source === undefined || target === undefined) return
      const checkpoint = findCheckpoint(one)
      const unchecked = trustCheckpoint(position, target, checkpoint)
      const anchor = (yield* nowMs) < deadlineMs
        ? yield* orIfDenied(searchAnchor(one, source, target, checkpoint), unchecked)
        : unchecked
      const name = partitionNameOf(at)
      if (anchor !== null) anchors.set(name, [...anchors.get(name) ?? [], anchor])
    })
    yield* Effect.forEach(lagging, addAnchor, { concurrency: SEARCH_CONCURRENCY, discard: true })
    return anchors
  }
)
