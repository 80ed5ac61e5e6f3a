/**
 * Deletes the control records that nothing needs any more: those of abandoned commands, which have one for each process that has
 * run since, and those of deleted topics. A topic's records go together, and only if all of these hold:
 *
 * - Both clusters report the topic and each of its target topics as unknown. The source is the cluster that had it.
 * - The offset map no longer has it. Without the records, its copies would seem to be in a later target topic of the same name.
 * - No record of another kind names it, such as a pause, a cut, a direction, a gap or a copied ACL.
 * - A new topic of its name starts at its first record, as a recreated one does.
 */
import { Clock, Effect } from "effect"
import { startOf } from "../config/flowStart.ts"
import type { ResolvedFlow } from "../config/types.ts"
import { findUnknownTopics } from "../kafka/admin/unknownTopics.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import type { FlowClusters } from "../flow/connect.ts"
import { UnmappedEndRecord, UnorderedEndRecord } from "../offsets/ledger/controlRecords.ts"
import { SyncedOffsetsRecord } from "../offsets/map/controlRecords.ts"
import type { OffsetMap } from "../offsets/map/offsetMap.ts"
import { RedeliveredRecord, UnreadOffsetsRecord } from "../mirror/repair/controlRecords.ts"
import { readCommands } from "../flow/commands/flowCommands.ts"
import { listFinishedCommands } from "../flow/commands/sender.ts"
import type { ControlLog } from "../flow/control/controlLog.ts"
import { SourceTopicRecord } from "../flow/control/controlRecords.ts"
import type { ControlRecords, RecordKind } from "../flow/control/recordKind.ts"
import { SourceEndRecord } from "../offsets/progress/controlRecords.ts"
import { GapBaselineRecord } from "../offsets/gaps/storedGaps.ts"
import { SourceEpochRecord } from "../offsets/truncation/knownLogs.ts"
import * as Topics from "../topics/controlRecords.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { listStoredRoutes } from "../topics/targetIds.ts"
import { AheadGroupRecord, ChangedCopyRecord, ComparedCopyRecord, TombstoneCheckRecord } from "./controlRecords.ts"

/** A record must be unneeded at every check for this long, because a broker's metadata can be out of date. */
const EXPIRY_MS = 3_600_000
const TIMEOUT_MS = 10_000

export interface ExpiryOptions {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly controlLog: ControlLog
  readonly topics: () => ReadonlyArray<MirroredTopic>
}

/** All source topics that have had one name. */
interface FormerTopic {
  readonly source: string
  readonly ids: ReadonlyArray<string>
  readonly targets: ReadonlyArray<string>
}

/** The stored topics that the flow no longer mirrors, and that it could forget if they were deleted. */
const listFormerTopics = (
  { clusters, flow, topics }: ExpiryOptions,
  records: ControlRecords,
  map: OffsetMap
): ReadonlyArray<FormerTopic> => {
  const mirrored = new Set(topics().map(({ source }) => source))
  // Deletion sync has removed the first kind.
  const stored = [SourceTopicRecord, Topics.TargetNamesRecord, Topics.LogStartsRecord]
    .flatMap((kind) => kind.list(records).map(([key]) => key))
    .filter(([source]) => !mirrored.has(source))
  if (stored.length === 0) return []
  const { may } = readCommands(records)
  const routes = Map.groupBy(listStoredRoutes(records, ["target", "routed"]), ({ sourceId }) => sourceId)
  const mapped = new Set([...map.sources, ...map.superseded].map(({ topicId }) => topicId))
  const isNeeded = ([source, id]: readonly [string, string]): boolean => {
    const identity = SourceTopicRecord.get(records, [source, id])
    return !isTopicId(id) || mapped.has(id) || (identity !== undefined && identity.cluster !== clusters.sourceId)
  }
  const listTargets = ([source, id]: readonly [string, string]) =>
    [...Topics.TargetNamesRecord.get(records, [source, id]) ?? [], ...routes.get(id) ?? []].map(({ target }) => target)
  return [...Map.groupBy(stored, ([source]) => source)].flatMap(([source, keys]) => {
    if (!may("deletion", source) || startOf(flow, source) !== "earliest" || keys.some(isNeeded)) return []
    const targets = keys.flatMap(listTargets)
    return targets.length === 0 ? [] : [{ source, ids: keys.map(([, id]) => id), targets }]
  })
}

/** The keys of the records that go with these topics. */
const listTopicKeys = (records: ControlRecords, topics: ReadonlyArray<FormerTopic>): ReadonlyArray<string> => {
  const sources = new Set(topics.map(({ source }) => source))
  const ids = new Set(topics.flatMap((topic) => topic.ids))
  const targets = new Set(topics.flatMap((topic) => topic.targets))
  const select = <Key extends ReadonlyArray<string>, Value>(
    kind: RecordKind<Key, Value>,
    part: number,
    wanted: ReadonlySet<string>
  ) => kind.list(records).flatMap(([key]) => wanted.has(key[part] ?? "") ? [kind.tombstone(key)[0]] : [])
  return [
    ...select(SourceTopicRecord, 1, ids),
    ...select(SourceEndRecord, 0, sources),
    ...select(GapBaselineRecord, 1, ids),
    ...select(SourceEpochRecord, 1, ids),
    ...select(TombstoneCheckRecord, 0, sources),
    ...select(ChangedCopyRecord, 0, sources),
    ...select(ComparedCopyRecord, 0, sources),
    ...select(AheadGroupRecord, 1, sources),
    ...select(SyncedOffsetsRecord, 1, targets),
    ...select(UnmappedEndRecord, 0, ids),
    ...select(UnorderedEndRecord, 1, ids),
    ...select(UnreadOffsetsRecord, 0, ids),
    ...select(RedeliveredRecord, 0, ids),
    ...select(Topics.ConfigBaselineRecord, 0, targets),
    ...select(Topics.OnlyCopyRecord, 0, targets),
    ...select(Topics.CreatedTopicRecord, 0, targets),
    ...select(Topics.TopicOriginsRecord, 0, targets),
    ...select(Topics.StartPositionRecord, 0, ids),
    ...select(Topics.LogStartsRecord, 1, ids),
    ...select(Topics.SkipToStartRecord, 1, ids),
    ...select(Topics.TargetIdRecord, 1, ids),
    ...select(Topics.RoutedTargetIdRecord, 1, ids),
    ...select(Topics.TargetRecreatedRecord, 1, ids),
    ...select(Topics.TargetNamesRecord, 1, ids)
  ]
}

/** Goes by the words of a key after its kind, so that it also covers ACLs and the kinds of a later release. */
const omitNamedElsewhere = (records: ControlRecords, topics: ReadonlyArray<FormerTopic>) => {
  const others = new Set(records.keys()).difference(new Set(listTopicKeys(records, topics)))
  const named = new Set(others.values().flatMap((key) => key.match(/[\w.-]+/g)?.slice(1) ?? []))
  return topics.filter(({ ids, source, targets }) => ![source, ...ids, ...targets].some((word) => named.has(word)))
}

const findUnneededKeys = Effect.fnUntraced(function*(
  options: ExpiryOptions,
  records: ControlRecords,
  map: OffsetMap
): Effect.fn.Return<ReadonlyArray<string>, WireError> {
  const { source, sourceId, target, targetId } = options.clusters
  const ofCommands = listFinishedCommands(records, null, yield* Clock.currentTimeMillis).map(([key]) => key)
  const former = listFormerTopics(options, records, map)
  const goneTargets = yield* findUnknownTopics(target, targetId, former.flatMap(({ targets }) => targets))
  const uncopied = former.filter(({ targets }) => targets.every((name) => goneTargets.has(name)))
  const goneSources = yield* findUnknownTopics(source, sourceId, uncopied.map((topic) => topic.source))
  const deleted = uncopied.filter((topic) => goneSources.has(topic.source))
  return [...ofCommands, ...deleted.length === 0 ? [] : listTopicKeys(records, omitNamedElsewhere(records, deleted))]
})

/** Returns the function that checks once. `map` must have all that the offset-map topic has. A failure only postpones. */
export const makeRecordExpiry = (options: ExpiryOptions): (map: OffsetMap) => Effect.Effect<void> => {
  const { controlLog } = options
  let unneededSince: ReadonlyMap<string, number> = new Map()
  const expire = Effect.fnUntraced(function*(map: OffsetMap) {
    const before = unneededSince
    unneededSince = new Map()
    const keys = yield* findUnneededKeys(options, new Map(yield* controlLog.read), map)
    const now = yield* nowMs
    unneededSince = new Map(keys.map((key) => [key, before.get(key) ?? now]))
    const expired = keys.filter((key) => now - (before.get(key) ?? now) >= EXPIRY_MS)
    yield* controlLog.write(expired.map((key) => [key, null]))
  })
  return (map) =>
    Effect.catch(
      Effect.timeout(expire(map), TIMEOUT_MS),
      ({ message }) => Effect.logDebug(`could not delete expired control records: ${message}`)
    )
}
