/** The control records of source gaps. A partition keeps its latest gap of each kind, so their size is bounded. Pure. */
import { Schema } from "effect"
import { partitionNames, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { type ControlRecord, type ControlRecords, defineKind, withFlow, withTopic } from "../control/recordKind.ts"
import { PromotedRecord, type ReusedOffsets, StrandedRecord } from "./commandRecords.ts"
import { between, type RangeSet, union } from "../../util/offsetRanges.ts"
import { findOpenings, getTurn } from "./directions.ts"
import { findReplay, mirroredBefore } from "./replays.ts"
import { LogStartsRecord, type SourceRef } from "./topicRecords.ts"
import { json, Text } from "../control/fields.ts"

/**
 * - deleted: the source deleted offsets that the flow had certainly not read.
 * - undetermined: it deleted offsets that may have been mirrored, aborted or compacted.
 * - truncated: its log was truncated, and the flow replays it. Up to 0.6.0, it skipped the new records at those offsets.
 * - rewound: its log no longer has a consumer's position, and the consumer resumes at an earlier offset.
 */
const LossKind = Schema.Literals(["deleted", "undetermined", "truncated", "rewound"])
type LossKind = typeof LossKind.Type

const GapValue = Schema.Struct({
  from: Schema.Number,
  /** Exclusive. */
  to: Schema.Number,
  /** An upper bound. */
  records: Schema.Number,
  /** The sum of `records` of the gaps that this one has replaced. */
  earlierRecords: Schema.Number,
  message: Text,
  isAccepted: Schema.Boolean,
  /** Changes when `reverse` changes the topic's direction. A gap counts only in the turn in which it was found. */
  turn: Schema.Number,
  foundAtMs: Schema.Number,
  /** Of a truncation: the partition's generation, which each replay raises. A later truncation may have the same offsets. */
  generation: Schema.optionalKey(Schema.Number),
  /** Of a truncation: those that it has replaced, the oldest first. The target may still have the records that they lost. */
  earlier: Schema.optionalKey(Schema.Array(Schema.Struct({ generation: Schema.Number, from: Schema.Number })))
})

/** [source topic, its id, partition, kind] */
export const SourceGapRecord = defineKind(
  "source-gap",
  Schema.Tuple([Text, Text, Text, LossKind]),
  json(GapValue),
  withFlow("topic")
)

/**
 * [source topic, its id]: the log start offsets since which every gap is stored (null: not known yet). Release 0.3.0 stored
 * none, so the ledger may lack earlier offsets whose loss an operator has accepted.
 */
export const GapBaselineRecord = defineKind(
  "gap-baseline",
  Schema.Tuple([Text, Text]),
  json(Schema.Array(Schema.NullOr(Schema.Number))),
  withTopic("source topic id", 1)
)

export type StoredGap = SourcePartition & typeof GapValue.Type & { readonly kind: LossKind }

export const ACCEPT_GAP = "To accept the loss, start the flow once with on.source.gap: continue"

export const findStoredGap = (records: ControlRecords, at: SourcePartition, kind: LossKind) =>
  SourceGapRecord.get(records, [at.topic, at.topicId, String(at.partition), kind])

/**
 * The first offset that the source has reused since `generation`, because it has lost the records that the flow mirrored then.
 * Infinity if the partition's last truncation was earlier.
 */
export const findReusedFrom = (records: ControlRecords, at: SourcePartition, generation: number): number => {
  const gap = findStoredGap(records, at, "truncated")
  if (gap === undefined || (gap.generation ?? -1) < generation) return Infinity
  return Math.min(gap.from, ...gap.earlier?.flatMap((one) => one.generation >= generation ? [one.from] : []) ?? [])
}

const MAX_EARLIER_TRUNCATIONS = 32

/** The field that a truncation takes over from the stored one, which it replaces. */
export const keepTruncations = (
  stored: typeof GapValue.Type | undefined,
  { generation = 0, kind }: Pick<StoredGap, "generation" | "kind">
): Pick<StoredGap, "earlier"> => {
  if (kind !== "truncated" || stored?.generation === undefined) return {}
  const all = [...stored.earlier ?? [], { generation: stored.generation, from: stored.from }]
  const earlier = all.filter((one) => one.generation < generation).slice(-MAX_EARLIER_TRUNCATIONS)
  return earlier.length === 0 ? {} : { earlier }
}

export const planGap = ({ kind, partition, topic, topicId, ...value }: StoredGap): ControlRecord =>
  SourceGapRecord.make([topic, topicId, String(partition), kind], value)

/** Without the gaps from before a topic's last `reverse`: both clusters lack those records. */
export const listStoredGaps = (records: ControlRecords): ReadonlyArray<StoredGap> =>
  SourceGapRecord.list(records)
    .map(([[topic, topicId, partition, kind], gap]) => ({ ...gap, topic, topicId, partition: Number(partition), kind }))
    .filter(({ topic, turn }) => turn === getTurn(records, topic))

export const planRefutedGap = ({ partition, topic, topicId }: SourcePartition, kind: LossKind): ControlRecord =>
  SourceGapRecord.tombstone([topic, topicId, String(partition), kind])

// The offsets from which a deletion is a gap (progress/gaps/logStartCheck.ts).

/** By partition: the log start offset that the flow has accounted for. Undefined until it has checked the topic. */
export const findLogStarts = (records: ControlRecords, { source, sourceId }: SourceRef) =>
  LogStartsRecord.get(records, [source, sourceId])

/** Null if the topic has no record, or the offset was unknown. A partition that was added later has no entry, and began at 0. */
const findStoredOffset = (offsets: ReadonlyArray<number | null> | undefined, partition: number): number | null =>
  offsets === undefined || offsets[partition] === null ? null : offsets[partition] ?? 0

export const findFirstLogStart = (
  records: ControlRecords,
  { partition, topic, topicId }: SourcePartition
): number | null => findStoredOffset(LogStartsRecord.get(records, [topic, topicId]), partition)

/** The first offset to compare with the ledger: 0 in a partition that was added later. Null if an earlier release stored none. */
export const readBaseline = (
  records: ControlRecords,
  { partition, topic, topicId }: SourcePartition
): number | null => {
  const baseline = findStoredOffset(GapBaselineRecord.get(records, [topic, topicId]), partition)
  if (baseline === null) return null
  return Math.max(baseline, findLogStarts(records, { source: topic, sourceId: topicId })?.[partition] ?? 0)
}

export const planAccountedStarts = (
  { source, sourceId }: SourceRef,
  offsets: ReadonlyArray<number | null>
): ControlRecord => LogStartsRecord.make([source, sourceId], offsets)

/** Completes the topics' baselines. `starts` has the log start offsets by partition name. */
export const planBaselines = (
  records: ControlRecords,
  topics: ReadonlyArray<SourceRef & { readonly partitions: number }>,
  starts: ReadonlyMap<string, number>
): ReadonlyArray<ControlRecord> =>
  topics.flatMap(({ partitions, source, sourceId }) => {
    const stored = GapBaselineRecord.get(records, [source, sourceId])
    if (stored?.includes(null) === false) return []
    const offsets = partitionNames(source, partitions).map((name, n) => stored?.[n] ?? starts.get(name) ?? null)
    return [GapBaselineRecord.make([source, sourceId], offsets)]
  })

export const planLowerLogStarts = (
  records: ControlRecords,
  reused: ReadonlyArray<ReusedOffsets>
): ReadonlyArray<ControlRecord> =>
  [LogStartsRecord, GapBaselineRecord].flatMap((kind) =>
    kind.list(records).flatMap(([key, starts]) => {
      const own = reused.filter(({ topic, topicId }) => topic === key[0] && topicId === key[1])
      const lowered = starts.map((start, partition) =>
        start && Math.min(start, own.find((at) => at.partition === partition)?.from ?? start)
      )
      return lowered.join() === starts.join() ? [] : [kind.make(key, lowered)]
    })
  )

// How a failover or an accepted gap changes the meaning of offsets that the source has deleted before the flow read them.

export interface GapRules {
  /** False for a promoted topic: the flow no longer reads it, and `reverse` reports what the source has lost. */
  readonly isWatched: (topic: string) => boolean
  /**
   * The offsets whose deletion needs no report: those up to an accepted gap, and those that held nothing to copy when `reverse`
   * opened the direction, such as the other direction's last marker.
   */
  readonly listAccounted: (at: SourcePartition) => RangeSet
  /** The offsets that a replay mirrors again although the target has them. Their deletion loses nothing. */
  readonly listMirroredBefore: (at: SourcePartition) => RangeSet
  /**
   * A gap below this offset is reported, but does not block its partition. The records were stranded, or had
   * waited for `reverse`, so the oldest were about to expire.
   */
  readonly findAcceptedEnd: (at: SourcePartition) => number
}

export const makeGapRules = (current: () => ControlRecords): GapRules => {
  const isStranded = (topic: string): boolean => StrandedRecord.get(current(), [topic]) === true
  const findOpening = ({ partition, topic, topicId }: SourcePartition) =>
    findOpenings(current(), { source: topic, sourceId: topicId })?.[partition]
  return {
    isWatched: (topic) => PromotedRecord.get(current(), [topic]) === undefined || isStranded(topic),
    listAccounted: (at) => {
      const opening = findOpening(at)
      const gap = findStoredGap(current(), at, "deleted")
      const end = Math.max(opening?.backlog?.from ?? 0, gap?.isAccepted === true ? gap.to : 0)
      return union(opening?.done ?? [], between(0, end))
    },
    listMirroredBefore: (at) => mirroredBefore(findReplay(current(), at)),
    findAcceptedEnd: (at) => isStranded(at.topic) ? Infinity : findOpening(at)?.backlog?.to ?? 0
  }
}
