/**
 * Finds where the groups that lag among MirrorMaker 2's copies resume on the target. The offset map knows only that those copies
 * precede the flow's, so without these anchors such a group would start its partition again.
 *
 * MirrorMaker writes a partition in order, so a group resumes at the copy of its next record. MirrorMaker's checkpoint shows where
 * to search for that copy. It is never taken unchecked, because old releases of MirrorMaker wrote checkpoints that skip records. If
 * a transform has changed the copy, the checkpoint counts up to the first record that has the original's timestamp.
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
import { listFirst } from "../util/text.ts"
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
/** The flow does not mirror meanwhile, so the remaining groups then get no anchors. */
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
  /** The offset of the first record that was produced with the original's timestamp, as a transformed copy would be. */
  readonly firstSameTime: number | null
}

const scanForCopy = Effect.fnUntraced(
  function*(log: PartitionLog, original: Rec, from: number): Effect.fn.Return<ScanResult, WireError> {
    const copies: Array<number> = []
    let firstSameTime: number | null = null
    yield* scanLog({ ...log, stable: Math.min(log.stable, from + MAX_SCANNED) }, from, (records) => {
      for (const record of records) {
        if (record.timestamp === original.timestamp && record.hasAppendTime !== true) firstSameTime ??= record.offset
        if (isCopy(original, record, true)) copies.push(record.offset)
      }
      return copies.length === 0
    })
    const [offset, second] = copies
    return { copy: offset === undefined ? null : { offset, isUnique: second !== offset + 1 }, firstSameTime }
  }
)

const searchAnchor = Effect.fnUntraced(function*(
  { at, position }: LaggingPosition,
  source: PartitionLog,
  target: PartitionLog,
  checkpoint: number | null
): Effect.fn.Return<Anchor | null, WireError> {
  const [original] = yield* readFrom(source, position, { maxBytes: SOURCE_FETCH_BYTES })
  if (original === undefined || original.offset >= at.offset) return null
  const since = yield* findOffsetSince(target, original.timestamp)
  const likely = Math.max(since, checkpoint ?? 0)
  const first = yield* scanForCopy(target, original, likely)
  // A killed MirrorMaker has written some records twice, and its checkpoint may be among the second copies.
  const { copy, firstSameTime } = first.copy !== null || likely === since
    ? first
    : yield* scanForCopy(target, original, since)
  if (copy !== null) {
    const anchor = { source: Math.max(position, source.start), target: copy.offset }
    return copy.isUnique ? { ...anchor, kind: "exact", record: original.offset } : { ...anchor, kind: "early" }
  }
  if (checkpoint === null || firstSameTime === null) return null
  return { kind: "early", source: position, target: Math.min(checkpoint, firstSameTime) }
})

const warnOfUnanchored = ({ name, source, target }: ResolvedFlow, partitions: ReadonlySet<string>) =>
  partitions.size === 0 ? Effect.void : Effect.logWarning(
    `flow ${name}: could not find where the groups that lag in ${listFirst([...partitions])} resume on "${target}". ` +
      "They keep the offsets that they have there, or else start early, which may be at the first record. " +
      `To get exact offsets, let them catch up on "${source}" before they move`
  )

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
    const unanchored = new Set<string>()
    const addAnchor = Effect.fnUntraced(function*(one: LaggingPosition) {
      const { at } = one
      const source = sources.get(at.topic)?.[at.partition]
      const target = targets?.get(at.target)?.[at.partition]
      const anchor = source !== undefined && target !== undefined && (yield* nowMs) < deadlineMs
        ? yield* orIfDenied(searchAnchor(one, source, target, findCheckpoint(one)), null)
        : null
      const name = partitionNameOf(at)
      if (anchor === null) unanchored.add(name)
      else anchors.set(name, [...anchors.get(name) ?? [], anchor])
    })
    yield* Effect.forEach(lagging, addAnchor, { concurrency: SEARCH_CONCURRENCY, discard: true })
    yield* warnOfUnanchored(flow, unanchored)
    return anchors
  }
)
