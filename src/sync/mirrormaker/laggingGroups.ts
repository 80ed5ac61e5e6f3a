/**
 * Finds where the groups that lag among MirrorMaker 2's copies resume on the target. The offset map knows only that those copies
 * precede the flow's, so without these anchors such a group would start its partition again.
 *
 * MirrorMaker writes a partition in order, so a group resumes at the copy of its next record. MirrorMaker's checkpoint shows where
 * to search for that copy. It is never taken unchecked, because old releases of MirrorMaker wrote checkpoints that skip records. If
 * a transform has changed the copy, the checkpoint counts up to the first record that has the original's timestamp.
 *
 * A group on the target that lags among the copies needs the opposite, to resume in the original topic after a failover of a two-way
 * mirror. Its next copy leads to the original, and that record gets an anchor too.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { fetchOffsetsOfGroups, NOT_STARTED } from "../../kafka/admin/groupOffsets.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { isDenied, orIfDenied } from "../../kafka/wire/denied.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName, partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { listOppositeFlows } from "../groups/originOffsets.ts"
import { groupFilter, listSourceGroups } from "../groups/selectGroups.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import {
  findOffsetSince,
  isCopy,
  openLogs,
  type PartitionLog,
  readFrom,
  scanLog,
  SEARCH_CONCURRENCY
} from "../../topics/copies.ts"
import { checkpointsTopic } from "../../topics/naming.ts"
import { listFirst } from "../../util/text.ts"
import type { Anchor } from "./anchors.ts"
import { type Checkpoint, parseCheckpoint } from "./formats.ts"

/** A source partition in which MirrorMaker has mirrored the records below `offset`. */
export interface CopiedPartition extends TopicPartition {
  readonly offset: number
  readonly target: string
  /** The end offset of the target partition. */
  readonly targetEnd: number
}

export type TakingOver = Pick<ConnectedFlow, "clusters" | "config" | "flow">

interface LaggingPosition {
  readonly at: CopiedPartition
  readonly position: number
  readonly groups: ReadonlyArray<string>
}

/** A single record is needed, and the link may be thin. */
const SINGLE_FETCH_BYTES = 16 * 1024
/** How many target offsets one scan reads. */
const MAX_SCANNED = 20_000
/** The flow does not mirror meanwhile, so the remaining groups then get no anchors. */
const SEARCH_TIMEOUT_MS = 60_000

interface ReadOffset {
  readonly group: string
  readonly at: CopiedPartition
  readonly position: number
}

/** The groups' offsets in these partitions of one cluster, which `byName` has under their names there. */
const listOffsets = Effect.fnUntraced(
  function*(cluster: Cluster, matches: (group: string) => boolean, byName: ReadonlyMap<string, CopiedPartition>) {
    const groups = yield* orIfDenied(listSourceGroups({ source: cluster, matches }), [])
    const offsets: Array<ReadOffset> = []
    for (const [group, positions] of yield* fetchOffsetsOfGroups(cluster, groups, false)) {
      if ("_tag" in positions) {
        if (isDenied(positions)) continue
        return yield* Effect.fail(positions)
      }
      for (const [name, { offset: position }] of positions) {
        const at = byName.get(name)
        if (at !== undefined && position !== NOT_STARTED) offsets.push({ group, at, position })
      }
    }
    return offsets
  }
)

/** Groups that have the same offset in a partition share an entry. */
const mergeOffsets = (offsets: ReadonlyArray<ReadOffset>): ReadonlyArray<LaggingPosition> =>
  [...Map.groupBy(offsets, ({ at, position }) => `${partitionNameOf(at)} ${position}`).values()].flatMap((same) =>
    same.slice(0, 1).map(({ at, position }) => ({ at, position, groups: same.map(({ group }) => group) }))
  )

const makeGroupFilter = (flows: ReadonlyArray<ResolvedFlow>) => {
  const own = new Set(flows.map(({ groupId }) => groupId))
  const filters = flows.map(({ offsets }) => groupFilter(offsets.groups, offsets.groupsExclude, () => own))
  return (group: string): boolean => filters.some((matches) => matches(group))
}

const nameCopy = ({ partition, target }: CopiedPartition): string => partitionName(target, partition)

const listLagging = Effect.fnUntraced(
  function*({ clusters, config, flow }: TakingOver, copied: ReadonlyArray<CopiedPartition>) {
    const opposite = listOppositeFlows(config, flow)
    const index = (toName: (at: CopiedPartition) => string) => new Map(copied.map((at) => [toName(at), at]))
    const onSource = yield* listOffsets(clusters.source, makeGroupFilter([flow]), index(partitionNameOf))
    const onTarget = yield* listOffsets(clusters.target, makeGroupFilter([flow, ...opposite]), index(nameCopy))
    // In a one-way mirror, such a group has its target offset from MirrorMaker's group sync.
    const toKey = ({ at, group }: ReadOffset): string => `${partitionNameOf(at)} ${group}`
    const synced = new Set(opposite.length === 0 ? onSource.map(toKey) : [])
    return {
      onSource: mergeOffsets(onSource.filter(({ at, position }) => position < at.offset)),
      onTarget: mergeOffsets(onTarget.filter((one) => one.position < one.at.targetEnd && !synced.has(toKey(one))))
    }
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
  const [original] = yield* readFrom(source, position, { maxBytes: SINGLE_FETCH_BYTES })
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

/**
 * For a group at a target offset. The anchor is at the original's first copy: a later one may be from a MirrorMaker that was
 * restarted, and that never wrote the following records again.
 */
const searchOriginal = Effect.fnUntraced(function*(
  lagging: LaggingPosition,
  source: PartitionLog,
  target: PartitionLog
): Effect.fn.Return<Anchor | null, WireError> {
  const { at, position } = lagging
  // The target has deleted copies that the group has not read, and the source may still have their originals.
  if (position < target.start) return null
  const [copy] = yield* readFrom(target, position, { maxBytes: SINGLE_FETCH_BYTES })
  if (copy === undefined || copy.offset >= at.targetEnd) {
    // Only markers follow the group's offset, unless an open transaction hides records.
    const isCaughtUp = target.stable >= at.targetEnd
    return isCaughtUp ? { kind: "early", source: at.offset, target: position, earlierEnd: position } : null
  }
  const from = yield* findOffsetSince(source, copy.timestamp)
  const originals: Array<Rec> = []
  yield* scanLog({ ...source, stable: Math.min(source.stable, from + MAX_SCANNED) }, from, (records) => {
    originals.push(...records.filter((record) => isCopy(record, copy, true)))
    return originals.length === 0
  }, { maxBytes: SINGLE_FETCH_BYTES })
  if (originals[0] === undefined) return null
  const anchor = yield* searchAnchor({ ...lagging, position: originals[0].offset }, source, target, null)
  return anchor && { ...anchor, earlierEnd: Math.min(anchor.target, position) }
})

/** The groups lag on the cluster `from`, in these partitions. */
const warnOfUnanchored = (flow: string, from: string, to: string, partitions: ReadonlySet<string>) =>
  partitions.size === 0 ? Effect.void : Effect.logWarning(
    `flow ${flow}: could not find where the groups that lag in ${listFirst([...partitions])} resume on "${to}". ` +
      "They keep the offsets that they have there, or else start early, which may be at the first record. " +
      `To get exact offsets, let them catch up on "${from}" before they move`
  )

type AnchorSearch = typeof searchOriginal

/** Returns the anchors by source partition name. Sends no Fetch request unless a group lags. */
export const findAnchors = Effect.fnUntraced(function*(takingOver: TakingOver, copied: ReadonlyArray<CopiedPartition>) {
  const { clusters, flow } = takingOver
  const anchors = new Map<string, ReadonlyArray<Anchor>>()
  const { onSource, onTarget } = yield* listLagging(takingOver, copied)
  const lagging = [...onSource, ...onTarget]
  if (lagging.length === 0) return anchors
  const findCheckpoint = onSource.length === 0 ? () => null : yield* readCheckpoints(flow, clusters)
  const sources = yield* openLogs(clusters.source, lagging.map(({ at }) => at.topic))
  const targets = yield* orIfDenied(openLogs(clusters.target, lagging.map(({ at }) => at.target)), null)
  const deadlineMs = (yield* nowMs) + SEARCH_TIMEOUT_MS
  /** Returns the partitions in which a position has got no anchor. */
  const addAnchors = Effect.fnUntraced(function*(positions: ReadonlyArray<LaggingPosition>, search: AnchorSearch) {
    const unanchored: Array<CopiedPartition> = []
    const addAnchor = Effect.fnUntraced(function*(one: LaggingPosition) {
      const { at } = one
      const source = sources.get(at.topic)?.[at.partition]
      const target = targets?.get(at.target)?.[at.partition]
      const anchor = source !== undefined && target !== undefined && (yield* nowMs) < deadlineMs
        ? yield* orIfDenied(search(one, source, target), null)
        : null
      const name = partitionNameOf(at)
      if (anchor === null) unanchored.push(at)
      else anchors.set(name, [...anchors.get(name) ?? [], anchor])
    })
    yield* Effect.forEach(positions, addAnchor, { concurrency: SEARCH_CONCURRENCY, discard: true })
    return unanchored
  })
  const forward = yield* addAnchors(onSource, (one, ...logs) => searchAnchor(one, ...logs, findCheckpoint(one)))
  yield* warnOfUnanchored(flow.name, flow.source, flow.target, new Set(forward.map(partitionNameOf)))
  const backward = yield* addAnchors(onTarget, searchOriginal)
  // Without an opposite flow, the target's groups are not expected to move.
  if (listOppositeFlows(takingOver.config, flow).length > 0) {
    yield* warnOfUnanchored(flow.name, flow.target, flow.source, new Set(backward.map(nameCopy)))
  }
  return anchors
})
