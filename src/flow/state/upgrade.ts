/**
 * What the control records of earlier releases mean, where they lack something that this release stores, and the kinds that only
 * those releases wrote. Nothing is rewritten, so these rules apply to every read. Pure.
 */
import { Schema } from "effect"
import type { PartitionById } from "../../kafka/wire/partitionName.ts"
import { ZERO_UUID } from "../../kafka/wire/protocol/schema.ts"
import { between, EMPTY, endOf, intersect, type RangeSet, subtract, union } from "../../util/offsetRanges.ts"
import { json, Offsets, Ranges, TwoParts } from "../control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, withTopic } from "../control/recordKind.ts"
import { findVersion } from "../control/orderedRecords.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { type Opening, PauseRecord, type StoredRequest, type UnsharedEnds } from "./commandRecords.ts"
import { readChecked } from "./repair.ts"
import type { Replay } from "./replays.ts"
import { indexRoutes, listStoredRoutes, listTargetPeriods } from "./routes.ts"
import {
  CreatedTopicRecord,
  OwnershipRecord,
  OwnTopicsRecord,
  SourceClusterRecord,
  type SourceRef,
  SourceTopicRecord,
  TargetNamesRecord,
  type TargetPeriods,
  type TargetRef
} from "./topicRecords.ts"

/** Returns a test for topics that an earlier release has paused. Its `promote` stored nothing else, so they may be promoted. */
export const findEarlierPauses = (records: ControlRecords): (topic: string) => boolean => {
  const ordered = new Set(findVersion(records).records.map(([key]) => key))
  return (topic) => {
    const key = PauseRecord.get(records, [topic]) === undefined ? [] as const : [topic] as const
    return PauseRecord.get(records, key) === true && !ordered.has(PauseRecord.tombstone(key)[0])
  }
}

/** A replay and those before it. Earlier releases stored only the latest. */
export const listReplayHistory = (latest: StoredRequest | null): NonNullable<StoredRequest["earlier"]> => {
  if (latest === null) return []
  const { earlier, from, generation } = latest
  return [...earlier ?? (generation > 1 ? [{ generation: generation - 1, from: null }] : []), { generation, from }]
}

/** Earlier releases did not keep the replay that a request replaced, so a cancellation cannot return to it. */
export const lacksReplacedReplay = ({ generation, replaced }: Replay): boolean =>
  replaced === undefined && generation > 1

/** Releases up to 0.8.0 did not store these, so every record from before the opening may exist only once. */
export const findUnsharedEnds = ({ done, targetOffset, unshared }: Opening): UnsharedEnds =>
  unshared ?? { source: endOf(done), target: targetOffset }

/** Releases up to 0.7.0 went on with any cluster, so a flow may have stored several. */
export const listSourceClusters = (records: ControlRecords): ReadonlySet<string> =>
  new Set([
    ...SourceTopicRecord.list(records).flatMap(([, { cluster }]) => cluster ?? []),
    ...SourceClusterRecord.list(records).map(([, id]) => id)
  ])

/** True if the ledger has been used with this group. A ledger of an older release has no stored group, and accepts any. */
export const acceptsGroup = (known: ReadonlyArray<string>, groupId: string): boolean =>
  known.length === 0 || known.includes(groupId)

/**
 * Returns a function that gives the target topics which a source topic has had, or null if the control records do not mention it. An
 * earlier release has stored only the route.
 */
export const indexTargetPeriods = (
  records: ControlRecords
): (topic: SourceRef & { readonly target: string }) => TargetPeriods | null => {
  const writers = Map.groupBy(listStoredRoutes(records), ({ sourceId }) => sourceId)
  return (topic) => {
    const stored = TargetNamesRecord.get(records, [topic.source, topic.sourceId])
    if (stored !== undefined) return stored
    const targets = topic.sourceId === ZERO_UUID ? [] : writers.get(topic.sourceId) ?? []
    const last = targets.find(({ target }) => target === topic.target) ?? targets.at(-1)
    return last === undefined ? null : [{ target: last.target, from: [] }]
  }
}

/**
 * Returns a test for the target topics that a release without ownership records has mirrored to. This release stores the ownership
 * before the route, so a route alone is from an earlier one. Use it only for a topic whose id has no ownership.
 */
export const makeEarlierCopyFilter = (records: ControlRecords): (target: TargetRef) => boolean => {
  // Most topics have a record of their own, and need neither of these.
  const listRoutes = indexRoutes(records)
  let named: ReadonlySet<string | undefined> | undefined
  return ({ id, name }) => {
    const written = listRoutes(name)
    if (written.length > 0) return written.some(({ targetId }) => !wasRecreated(targetId, id))
    // On a target without topic ids, an earlier release has stored only the name.
    if ((OwnershipRecord.get(records, [name]) ?? CreatedTopicRecord.get(records, [name])) !== undefined) return false
    named ??= new Set(listTargetPeriods(records).map(({ periods }) => periods.at(-1)?.target))
    return named.has(name)
  }
}

/**
 * The topics that the target had before the failover, and that the flow had never written. Null if an earlier release has promoted the
 * flow without storing them, so that any topic may be one.
 */
export const findPreexistingTopics = (records: ControlRecords): ReadonlySet<string> | null => {
  const names = OwnTopicsRecord.get(records, [])
  return names === undefined ? null : new Set(names)
}

/** [target topic, source topic id]: release 0.9.0 took the copies below these source offsets for expired, and stored no bounds. */
export const ExpiredEndsRecord = defineKind("expired-ends", TwoParts, json(Offsets), withTopic("source topic id", 1))

/**
 * [source topic id, writer id]: the unchecked done offsets of a process in share mode that had neither the ledger nor the offset map.
 * Releases up to 0.11.0 ran that way.
 */
export const ProcessedRecord = defineKind(
  "processed",
  TwoParts,
  json(Schema.Array(Schema.Struct({ partition: Schema.Number, generation: Schema.Number, ranges: Ranges }))),
  withTopic("source topic id", 0)
)

type FindStartedReplay = (topicId: string, partition: number) => {
  readonly replay?: { readonly generation: number; readonly keptBelow: number } | undefined
}

const keyOf = ({ partition, topicId }: PartitionById): string => `${topicId}/${partition}`

/** What all such processes have stored, without the offsets that a later replay mirrors again. */
export const readProcessed = (
  records: ControlRecords,
  findStarted: FindStartedReplay
): (at: PartitionById) => RangeSet => {
  const stored = new Map<string, RangeSet>()
  for (const [[topicId], entries] of ProcessedRecord.list(records)) {
    for (const { generation, partition, ranges } of entries) {
      const { replay } = findStarted(topicId, partition)
      const isSuperseded = replay !== undefined && replay.generation > generation
      const key = keyOf({ topicId, partition })
      const valid = isSuperseded ? intersect(ranges, between(0, replay.keptBelow)) : ranges
      stored.set(key, union(stored.get(key) ?? [], valid))
    }
  }
  return (at) => stored.get(keyOf(at)) ?? EMPTY
}

/** Deletes the offsets of such processes that repair has checked. */
export const planEvidenceRemovals = (records: ControlRecords, groupId: string): ReadonlyArray<ControlRecord> => {
  const listChecked = readChecked(records, groupId)
  return ProcessedRecord.list(records)
    .filter(([[topicId], entries]) =>
      entries.every(({ generation, partition, ranges }) =>
        subtract(ranges, listChecked({ topicId, partition }, generation)).length === 0
      )
    )
    .map(([key]) => ProcessedRecord.tombstone(key))
}
