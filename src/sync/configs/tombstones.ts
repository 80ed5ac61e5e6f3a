/**
 * Tracks whether the target of a compacted topic has received all tombstones. The log cleaner keeps a tombstone for at least
 * delete.retention.ms. If the flow lags by more, the tombstone may vanish unseen, and its key then stays alive on the target.
 *
 * The control topic keeps a "check" for each such topic: a time, and the source's end offsets at that time, up to which the
 * flow has missed no tombstone. The leader samples the end offsets, and makes a sample the new check once the flow has mirrored
 * up to it. A check expires if it becomes older than delete.retention.ms while the source has later records. Each `reverse` of
 * the topic begins a new "turn", and a check holds only in its own.
 */
import { Clock, Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import { listReachableLastStableOffsets, listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import { partitionNames } from "../../kafka/wire/partitionName.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import type { PeriodicCheck } from "../../flow/status/periodicCheck.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { CLEANUP_POLICY } from "../../topics/topicLimits.ts"
import { type KeyRelation, makeKeyRelation, mayDeriveKeys } from "./keyRelation.ts"
import { findTargetId } from "../../flow/state/routes.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { countTurns, findEarlierRecords } from "./configHistory.ts"
import { findTombstoneCheck, planTombstoneCheck, type TombstoneCheck } from "../../flow/state/comparisons.ts"

interface TrackedTopic extends MirroredTopic {
  readonly keys: KeyRelation
}

export interface CompactedTopic extends TrackedTopic {
  /** delete.retention.ms. */
  readonly tombstoneMs: number
  /** How long the source keeps a key that is not deleted. */
  readonly retentionMs: number
  /** The source's end offsets at `readAtMs`; -1 without a leader. */
  readonly ends: ReadonlyArray<number>
  /** Its log start offsets, likewise. */
  readonly starts: ReadonlyArray<number>
  readonly readAtMs: number
  readonly check: TombstoneCheck
  /** For remedies. */
  readonly targetAddress: ClusterAddress
}

export type KeyedFlow = Pick<ConnectedFlow, "config" | "flow" | "clusters">

const WATCH_INTERVAL_MS = 30_000
/** Every start reads the whole control topic, so a check is renewed only a few times per delete.retention.ms. */
const RENEWALS = 10
const MIN_RENEWAL_MS = 60_000

/** Raising delete.retention.ms does not bring back a tombstone, so the lowest value since the check applies. */
export const findTombstoneLifetime = ({ check, tombstoneMs }: CompactedTopic): number =>
  Math.min(tombstoneMs, check.tombstoneMs ?? Infinity)

/** Whether a tombstone that was written after the check may be gone by `wallMs`. */
export const isCheckExpired = (topic: CompactedTopic, wallMs: number): boolean =>
  wallMs - topic.check.atMs >= findTombstoneLifetime(topic) &&
  topic.ends.some((end, partition) => end !== (topic.check.ends[partition] ?? 0))

/** Whether the keys were compared after the source last deleted the start of a log. */
export const hasComparedStarts = ({ check, starts }: CompactedTopic): boolean =>
  starts.every((start, partition) => start === (check.starts?.[partition] ?? 0))

const selectCompacted = Effect.fnUntraced(function*(source: Cluster, topics: ReadonlyArray<TrackedTopic>) {
  const keys = [CLEANUP_POLICY, "delete.retention.ms", "retention.ms"]
  const described = yield* describeTopicConfigs(source, topics.map((topic) => topic.source), keys)
  return topics.flatMap((topic) => {
    const found = described.get(topic.source)
    const values = valuesOf(found?.ok === true ? found.settings : [])
    const policy = values.get(CLEANUP_POLICY) ?? ""
    const tombstoneMs = Number(values.get("delete.retention.ms") ?? 0)
    const retentionMs = Number(values.get("retention.ms") ?? -1)
    if (!policy.includes("compact")) return []
    const expires = policy.includes("delete") && retentionMs >= 0
    return [{ ...topic, tombstoneMs, retentionMs: expires ? retentionMs : Infinity }]
  })
})

/** The compacted ones among `mirrored`, each with its latest check. */
export const readCompactedTopics = Effect.fnUntraced(function*(
  { clusters: { source, target }, config, flow }: KeyedFlow,
  records: ControlRecords,
  mirrored: ReadonlyArray<MirroredTopic>
) {
  const relateKeys = makeKeyRelation(config, flow, records)
  const tracked = mirrored.flatMap((topic) => {
    const keys = relateKeys(topic)
    return keys === null ? [] : [{ ...topic, keys }]
  })
  const topics = yield* selectCompacted(source, tracked)
  if (topics.length === 0) return []
  const readAtMs = yield* Clock.currentTimeMillis
  const { found } = yield* listReachableLastStableOffsets(source, topics)
  const starts = (yield* listReachableStartOffsets(source, topics)).found
  const newlyReversed = topics.filter((topic) => {
    const turn = countTurns(flow, records, topic.source)
    return turn > 0 && findTombstoneCheck(records, topic.source, turn) === undefined
  })
  const inheriting = yield* findEarlierRecords(target, records, newlyReversed, ({ targetOffset }) => targetOffset)
  const findCheck = (topic: typeof topics[number]): TombstoneCheck => {
    const turn = countTurns(flow, records, topic.source)
    const own = findTombstoneCheck(records, topic.source, turn)
    if (own !== undefined) return own
    // No flow has watched the new primary's delete.retention.ms since the promotion, so any of its tombstones may be gone. The
    // same holds for a derived copy that was written without a check, as releases up to 0.13.0 did.
    const isUnwatched = topic.keys !== "same" && findTargetId(records, topic.target, topic.sourceId) !== undefined
    const since = inheriting.has(topic) || isUnwatched
      ? { atMs: 0, tombstoneMs: 0 }
      : { atMs: readAtMs, tombstoneMs: topic.tombstoneMs }
    return { turn, ends: [], deletedKeys: 0, ...since }
  }
  return topics.map((topic): CompactedTopic => ({
    ...topic,
    readAtMs,
    ends: partitionNames(topic.source, topic.partitions).map((name) => found.get(name) ?? -1),
    starts: partitionNames(topic.source, topic.partitions).map((name) => starts.get(name) ?? -1),
    check: findCheck(topic),
    targetAddress: target.address
  }))
})

/**
 * A new copy has missed no tombstone. The topic refresh stores that for a derived one, because `run --until-caught-up` may end before
 * the watch has begun, and because a replacement is the only remedy for some of them.
 */
export const planFirstChecks = (
  flow: ResolvedFlow,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>,
  onTarget: ReadonlyMap<string, TopicMetadata>,
  wallMs: number
): ReadonlyArray<ControlRecord> => {
  const isNew = ({ source, sourceId, target }: MirroredTopic): boolean => {
    const [storedId, id] = [findTargetId(records, target, sourceId), onTarget.get(target)?.id]
    if (storedId === undefined) return findTombstoneCheck(records, source, 0) === undefined
    return id === undefined || wasRecreated(storedId, id)
  }
  return topics.filter((topic) => mayDeriveKeys(flow, topic) && isNew(topic))
    .map(({ source }) => planTombstoneCheck(source, { turn: 0, atMs: wallMs, ends: [], deletedKeys: 0 }))
}

/** The check to store once the flow has mirrored up to the `sample`'s end offsets, or null. An expired one stays expired. */
export const renewCheck = (topic: CompactedTopic, sample: CompactedTopic): TombstoneCheck | null => {
  const { check, readAtMs } = topic
  const isDue = sample.readAtMs - check.atMs >= Math.max(MIN_RENEWAL_MS, findTombstoneLifetime(topic) / RENEWALS)
  if (!isDue || sample.check.turn !== check.turn || isCheckExpired({ ...sample, check }, readAtMs)) return null
  return {
    ...check,
    atMs: sample.readAtMs,
    ends: sample.ends,
    tombstoneMs: Math.min(sample.tombstoneMs, topic.tombstoneMs)
  }
}

export const isMirrored = (state: FlowState, { ends, partitions, source }: CompactedTopic): boolean =>
  partitionNames(source, partitions).every((name, n) => (state.partitions.get(name)?.position ?? 0) >= (ends[n] ?? 0))

/** Renews the checks while the flow keeps up. Only the leader runs this. */
export const makeTombstoneWatch = (
  parts: KeyedFlow & Pick<ConnectedFlow, "controlLog"> & { readonly state: FlowState },
  listTopics: () => ReadonlyArray<MirroredTopic>
): PeriodicCheck => {
  const { controlLog, state } = parts
  /** By topic: the end offsets that the flow must pass next. */
  const samples = new Map<string, CompactedTopic>()
  /** Returns the check to store, if any: a turn's first one, one with a lowered delete.retention.ms, or a renewed one. */
  const advance = (topic: CompactedTopic): TombstoneCheck | null => {
    if (findTombstoneCheck(controlLog.cached(), topic.source, topic.check.turn) === undefined) return topic.check
    const tombstoneMs = findTombstoneLifetime(topic)
    if (tombstoneMs !== topic.check.tombstoneMs) return { ...topic.check, tombstoneMs }
    if (topic.ends.includes(-1)) return null
    const earlier = samples.get(topic.source)
    const sample = earlier?.sourceId === topic.sourceId ? earlier : topic
    const isPassed = isMirrored(state, sample)
    samples.set(topic.source, isPassed ? topic : sample)
    return isPassed ? renewCheck(topic, sample) : null
  }
  const check = Effect.gen(function*() {
    const { stateOf } = readCommands(controlLog.cached())
    const mirroring = listTopics().filter(({ source }) => stateOf(source) === "mirroring")
    const topics = yield* readCompactedTopics(parts, controlLog.cached(), mirroring)
    yield* controlLog.write(topics.flatMap((topic) => {
      const next = advance(topic)
      return next === null ? [] : [planTombstoneCheck(topic.source, next)]
    }))
  })
  return { owner: "tombstones", purpose: "track the tombstones", check, wait: WATCH_INTERVAL_MS }
}
