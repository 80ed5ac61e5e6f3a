/**
 * Maps source topics to target topics by topic id, so that a recreated topic counts as a different topic. Pure
 * functions over the control records (flow/control/controlLog.ts).
 *
 * Each id gets a control record when it is first seen. A name has several ids once its topic was recreated. An id's target topic is
 * the name from naming.ts plus the record's suffix ("" or ".2"). The record also holds the source cluster's id: if the
 * alias later points to another cluster, topics that are absent there must not count as deleted.
 */
import type { ControlSettings } from "../config/controlSettings.ts"
import { ZERO_UUID } from "../kafka/wire/protocol/schema.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import { findReplay } from "../flow/state/replays.ts"
import type { ControlRecords, ControlRecord, RecordKind } from "../flow/control/recordKind.ts"
import {
  RoutedTargetIdRecord,
  StartPositionRecord,
  TargetIdRecord,
  TargetNamesRecord,
  TargetRecreatedRecord
} from "../flow/state/topicRecords.ts"
import { SourceTopicRecord } from "../flow/control/controlRecords.ts"
import type { MirroredTopic } from "./selectTopics.ts"

/**
 * The first offset of a partition that the flow must mirror, if the log still has it. Null if unknown. `offsetReset`
 * applies if no start offset is stored: an older release first saw the topic, or the brokers have no topic ids. A replay
 * replaces both.
 */
export const firstOffsetToMirror = (
  records: ControlRecords,
  offsetReset: string,
  { partition, topic = "", topicId }: { readonly topic?: string; readonly topicId: string; readonly partition: number }
): number | null => {
  const replay = findReplay(records, { topic, topicId, partition })
  if (replay !== null && replay.start !== null) return replay.from
  const start = StartPositionRecord.get(records, [topicId]) ?? offsetReset
  if (typeof start === "string") return start === "earliest" ? 0 : null
  // A partition that was added later starts at its first record.
  return partition < start.length ? start[partition] ?? null : 0
}

export interface TopicIdentity {
  readonly suffix: string
  /** The source cluster's id. Null in records of older releases. */
  readonly cluster: string | null
}

/** Source topic name -> topic id -> stored identity. */
export type Identities = ReadonlyMap<string, ReadonlyMap<string, TopicIdentity>>

/** After a source upgrade gives topics an id, moves their records from the zero id to the new one. */
export const migrateZeroIdRecords = (
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<ControlRecord> => {
  const old = new Map([...records].filter(([key]) => key.includes(ZERO_UUID)))
  if (old.size === 0) return []
  const withIds = topics.filter(({ sourceId }) => isTopicId(sourceId))
  const migrate = <Value>(kind: RecordKind<readonly [string, string], Value>, keyedBy: "source" | "target") => {
    const byName = Map.groupBy(withIds, (topic) => topic[keyedBy])
    return kind.list(old).flatMap(([[name, id], value]): ReadonlyArray<ControlRecord> => {
      const matching = id === ZERO_UUID ? byName.get(name) : undefined
      if (matching === undefined) return []
      const moved = matching.map(({ sourceId }) => kind.make([name, sourceId], value))
      return [...moved.filter(([key]) => !records.has(key)), kind.tombstone([name, id])]
    })
  }
  return [
    ...migrate(TargetIdRecord, "target"),
    ...migrate(RoutedTargetIdRecord, "target"),
    ...migrate(TargetRecreatedRecord, "target"),
    ...migrate(TargetNamesRecord, "source")
  ]
}

const indexIdentities = (stored: ReturnType<typeof SourceTopicRecord.list>): Identities => {
  const found = new Map<string, Map<string, TopicIdentity>>()
  for (const [[topic, id], { cluster = null, suffix }] of stored) {
    found.set(topic, (found.get(topic) ?? new Map<string, TopicIdentity>()).set(id, { suffix, cluster }))
  }
  return found
}

export const readIdentities = (records: ControlRecords): Identities => indexIdentities(SourceTopicRecord.list(records))

/** Leaves out the deleted topics whose copies the flow has decided to keep (sync/deletions.ts). */
export const readUndecided = (records: ControlRecords): Identities =>
  indexIdentities(SourceTopicRecord.list(records).filter(([, { isKept }]) => isKept !== true))

export interface SourceTopicRef {
  readonly topic: string
  readonly id: string
  /** The target topic's name without a generation suffix. */
  readonly base: string
}

export type TargetResolution =
  /** The id is already stored (`record` updates its cluster id), or the brokers have no topic ids. */
  | { readonly kind: "known"; readonly target: string; readonly record?: ControlRecord }
  | { readonly kind: "new"; readonly target: string; readonly record: ControlRecord }
  | { readonly kind: "recreated"; readonly target: string; readonly record: ControlRecord; readonly message: string }
  | { readonly kind: "paused"; readonly reason: string }

export interface ResolutionContext {
  /** The source cluster's id. */
  readonly cluster: string
  readonly policy: ControlSettings["onTopicRecreated"]
  readonly identities: Identities
  /** Whether the target has a topic of this name. */
  readonly onTarget: (target: string) => boolean
  /** Whether another source topic of the flow is mirrored to this name. */
  readonly taken: (target: string) => boolean
}

const findFreeSuffix = (base: string, generations: number, { onTarget, taken }: ResolutionContext): string => {
  for (let n = generations + 1;; n++) {
    const suffix = `.${n}`
    if (!onTarget(base + suffix) && !taken(base + suffix)) return suffix
  }
}

/** Classifies a source topic as known, new or recreated, and applies on.topic.recreated. */
export const resolveTargetTopic = (
  { base, id, topic }: SourceTopicRef,
  context: ResolutionContext
): TargetResolution => {
  const { cluster, identities, onTarget, policy } = context
  const ids = identities.get(topic)
  const storeAs = (suffix: string) => ({
    target: base + suffix,
    record: SourceTopicRecord.make([topic, id], { suffix, cluster })
  })
  if (id === ZERO_UUID) return { kind: "known", target: base }
  const known = ids?.get(id)
  if (known?.cluster === cluster) return { kind: "known", target: base + known.suffix }
  if (known !== undefined) return { kind: "known", ...storeAs(known.suffix) }
  if (ids === undefined || ids.size === 0) return { kind: "new", ...storeAs("") }

  const what = `topic ${topic} was deleted and recreated on the source`
  const recreated = (suffix: string, effect: string): TargetResolution => ({
    kind: "recreated",
    ...storeAs(suffix),
    message: `${what}; ${effect}`
  })
  const last = [...ids.values()].at(-1)?.suffix ?? ""
  const previous = base + last
  if (!onTarget(previous)) {
    return recreated(
      last,
      `${previous} does not exist on the target, so the new topic is mirrored there from its beginning`
    )
  }
  switch (policy) {
    case "pause": {
      const remedy = "To mirror the new topic, set on.topic.recreated to restart or new-topic"
      return { kind: "paused", reason: `${what} and on.topic.recreated is pause. ${remedy}` }
    }
    case "new-topic": {
      const fresh = findFreeSuffix(base, ids.size, context)
      return recreated(fresh, `the new topic is mirrored to ${base + fresh}`)
    }
    case "restart":
      return recreated(last, `the new topic is mirrored from its beginning to ${previous}, after the existing records`)
  }
}
