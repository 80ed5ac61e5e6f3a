/** The offset ranges that `verify` compares, and the context of one flow's comparison. */
import type { ReadSlot } from "../../util/keyTable.ts"
import type { Effect } from "effect"
import type { PartitionRange, RangeReadOptions } from "../../kafka/group/fetch/rangeReader.ts"
import { keptBelow, type Replay } from "../../flow/state/replays.ts"
import type { Run } from "../../offsets/run.ts"
import type { Runs } from "../../offsets/runs.ts"
import type { OriginReader } from "../../topics/provenanceHeader.ts"
import type { Measurement } from "../../integrity/differences/measure.ts"
import type { Retention } from "../../integrity/differences/retention.ts"
import type { FindForeign } from "../session/read/foreignRecords.ts"
import type { JudgePair } from "../session/read/startJudge.ts"
import type { TransformChain } from "../../mirror/transforms/chain.ts"
import type { RangeSet } from "../../util/offsetRanges.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { KeyPartitioner } from "../../kafka/wire/partitioners.ts"
import type { MapIds } from "../../sync/schemas/idCheck.ts"
import type { DeadLetterIndex } from "./deadLetterIndex.ts"
import type { HashOptions } from "./digest.ts"

export interface LogRange extends PartitionRange {
  /** The partition's leader epoch when the comparison started. */
  readonly leaderEpoch?: number | undefined
  /** If the topic is no longer compacted: the offsets that the log cleaner has removed. Compaction explains no more records. */
  readonly cleanedOffsets?: number
  /** The broker's log start offset, which precedes the start of a direction that `reverse` has opened. */
  readonly startOffset?: number
  /** For a target partition, the one that it is meant to have. Absent if the configs are unknown. */
  readonly retention?: Retention | undefined
}

/** The end of what was found equal on one side, and the last record before it, with its batch's checksum if that is known. */
export interface Reach {
  readonly end: number
  readonly last: { readonly offset: number; readonly crc?: number } | null
}

/** One source partition. Records in [from, to) must be on the target; those in [to, optionalTo) may be. */
export interface ComparedRange extends LogRange {
  readonly optionalTo: number
  /** Offsets below `to` that the flow has not processed yet. The target need not have them. */
  readonly unprocessed: RangeSet
  /** Offsets named by `onceover skip`. The target need not have them, but may: the flow may have mirrored one just before. */
  readonly skipped?: RangeSet
  /** Those of `skipped` that hold the other direction's copies, whose originals the target has. */
  readonly copies?: RangeSet
  /** Selected offsets that existed when `verify` started, and that a stalled flow has not processed. */
  readonly backlog: RangeSet
  /** The log start offset, at or below `from`. */
  readonly logStart: number
  /** The flow's first offset. If null, it is inferred from the target's first records. */
  readonly flowStart: number | null
  /** True if the config accepts a target that lacks the oldest records (on.target.recreated or on.target.renamed). */
  readonly acceptsMissingStart: boolean
  /** Nothing shows that the flow has run, so `to` is the end offset. */
  readonly isProgressUnknown?: boolean
  /** The target topic also holds records of a deleted source topic with this name (on.topic.recreated). */
  readonly recreated: boolean
  /** The partition's latest replay. */
  readonly replay?: Replay | null
  /** No copy of the partition is meant to have the records before this offset. Default: 0. */
  readonly lowestStart?: number
  /** `from` and the start of the target range are known to correspond. */
  readonly isAligned?: boolean
  /** The target topic of the verified prefix that the range follows. */
  readonly resumedIn?: string
  /** The flow changes nothing in a record but its provenance header. */
  readonly isVerbatim?: boolean
  readonly compacted: boolean
  /** delete.retention.ms, if the topic is compacted. */
  readonly tombstoneMs?: number | undefined
  /** The target topic before transforms are applied. */
  readonly targetTopic: string
  /** The target topic after the built-in transforms, which the user's code seldom changes. */
  readonly usualTopic?: string
  readonly chain: TransformChain | null
  /** Absent unless the flow mirrors schemas. */
  readonly mapIds?: MapIds | undefined
  /** The target's cluster id if the flow sets the provenance header, otherwise null. */
  readonly targetClusterId: string | null
  /** Present if the flow sets the provenance header. */
  readonly origins?: OriginReader | undefined
  /** The file has the flows that bring the target's records here, and none of them changes a record. */
  readonly arrivesUnchanged?: boolean
  /** Why the range does not cover the whole log. */
  readonly notes: ReadonlyArray<string>
}

/** Drops the offsets before the flow's first offset. */
export const trimToFlowStart = (range: ComparedRange): ComparedRange => {
  if (range.flowStart === null || range.flowStart <= range.from) return range
  const note = `the flow started at source offset ${range.flowStart}: earlier records are not compared`
  return { ...range, from: Math.min(range.flowStart, range.to), notes: [...range.notes, note] }
}

/** One target partition, with the bounds that it had when the comparison started. */
export interface TargetRange extends LogRange {
  /** Where a complete comparison begins, if this one continues from a verified prefix. */
  readonly plannedFrom?: number
  /** Its clients may delete records. */
  readonly isPromoted?: boolean
  /** `resume --pass-over` has accepted the foreign records below this offset. */
  readonly passedOver?: number | undefined
  /** How many offsets the target has deleted since this direction began. */
  readonly deletedOffsets?: number
  /** The topic has a config that the flow would revert, and with which it may delete any record at any time. */
  readonly isDeleting?: boolean
  /** It has had such a config since its last full comparison. */
  readonly wasDeleting?: boolean
  /** Clients have written to the compacted topic since its last full comparison, so any key may have a wrong value. */
  readonly hasClientKeys?: boolean
  readonly hashing: HashOptions
  readonly compacted: boolean
  /** Present if the range joins these partitions of a topic into one log. */
  readonly parts?: ReadonlyArray<TargetRange>
  /** What such a part's offsets are raised by in that log. */
  readonly shift?: number
}

/** A stand-in for a partition that the target does not have. Every record expected there is lost. */
export const emptyTarget = (topic: string, partition: number): TargetRange => ({
  topic,
  topicId: "",
  partition,
  from: 0,
  to: 0,
  hashing: { timestamps: true },
  compacted: false
})

/** Why the target partition is incomplete even if it equals the source from the latest replay on. */
export const findReplayProblem = (range: ComparedRange): string | null => {
  const { acceptsMissingStart, from, lowestStart = 0, replay = null } = range
  if (replay === null) return null
  if (replay.start === null) return "a replay of the partition has not started yet: run the flow, and verify again"
  return acceptsMissingStart || Math.max(from, lowestStart, keptBelow(replay)) >= replay.from
    ? null
    : `the target topic was deleted, and the replay left out the records before offset ${replay.from}: replay it from earliest, or set on.target.recreated: continue`
}

/** Limits both sides to the copies that the latest replay has written. That needs a target partition with a single source. */
export const trimToReplay = (
  sources: ReadonlyArray<ComparedRange>,
  target: TargetRange
): readonly [ReadonlyArray<ComparedRange>, TargetRange] => {
  const [source] = sources
  const start = source?.replay?.start
  if (source === undefined || sources.length > 1 || start?.targetId !== target.topicId) return [sources, target]
  const first = source.replay?.from ?? 0
  const note =
    `replayed from source offset ${first} to target offset ${start.targetOffset}: earlier records are not compared`
  return [[{
    ...source,
    from: Math.min(Math.max(source.from, first), source.to),
    logStart: Math.min(Math.max(source.logStart, first), source.to),
    flowStart: first,
    recreated: false,
    isAligned: source.from <= first && target.from <= start.targetOffset,
    notes: first === 0 && start.targetOffset === 0 ? source.notes : [...source.notes, note]
  }], { ...target, from: Math.min(Math.max(target.from, start.targetOffset), target.to) }]
}

/** Why a target partition that a config may have damaged cannot be found equal: `trimToReplay` leaves out records that may be lost. */
export const findUncomparedDamage = (sources: ReadonlyArray<ComparedRange>, target: TargetRange): string | null => {
  const [source] = sources
  if (source === undefined || (target.isDeleting !== true && target.wasDeleting !== true)) return null
  const [[{ from } = source]] = trimToReplay(sources, target)
  return from <= Math.max(source.from, source.lowestStart ?? 0) || source.replay?.requested === "earliest"
    ? null
    : `a config of the target topic may have deleted copies, and those before offset ${from} cannot be compared, because the last replay began there: replay the topic from earliest`
}

/**
 * Other known writers of a target partition, such as other flows: a function that recognizes their records, "unmarked" if no
 * provenance header distinguishes them, or null if there are none.
 */
export type OtherWriters = ((record: Rec) => boolean) | "unmarked" | null

export interface MappedCopies {
  /** The copies that lanes have written. */
  readonly runs: Runs
  /** Those of `replay --dead-letters`, which are out of order. */
  readonly late: ReadonlyArray<Run>
}

export interface PlacementFacts {
  readonly partitioner: KeyPartitioner
  /** The partition counts by which the flow has placed keys in a target topic. */
  readonly listCounts: (target: TargetRange) => ReadonlyArray<number>
  /** Whether the topic is known to have records that come from no compared source partition. */
  readonly hasOtherRecords: (target: TargetRange) => boolean
}

export interface Comparison {
  /** Present if the flow places records by key. */
  readonly placement?: PlacementFacts | undefined
  readonly source: RangeReadOptions
  readonly target: RangeReadOptions
  /** Returns null if the target has no such partition. */
  readonly findTarget: (topic: string, partition: number) => Effect.Effect<TargetRange | null, WireError>
  /** The current end offset of a source partition, which may have grown since the comparison started. */
  readonly sourceEnd: (range: ComparedRange) => Effect.Effect<number, WireError>
  /**
   * The clients that wrote to the target after a cut are among them, unless `ignoresCuts` is set. So are the flow's source topics that
   * are not compared and that transforms may route there, unless `ignoresUnselected` is set.
   */
  readonly otherWriters: (
    target: TargetRange,
    sources: ReadonlyArray<ComparedRange>,
    options?: { readonly ignoresCuts?: boolean; readonly ignoresUnselected?: boolean }
  ) => OtherWriters
  /** The offset map between two partitions, if it can be read. It tells equal records apart when ranges are aligned. */
  readonly findRuns?: (source: ComparedRange, target: TargetRange) => Effect.Effect<MappedCopies | null>
  readonly findForeign?: FindForeign
  /** Whether `keys --delete` may have written tombstones to the copy of this source topic. The offset map does not list those. */
  readonly hasOwnTombstones?: (topic: string) => boolean
  /** Measures and judges the records that only one of two logs has, because the other starts later. */
  readonly starts: {
    readonly measure: (
      source: ComparedRange,
      target: TargetRange
    ) => Effect.Effect<{ readonly measured: Measurement; readonly own: Runs | null }, WireError>
    readonly judge: JudgePair
  }
  /** Loaded on first use. */
  readonly deadLetters: Effect.Effect<DeadLetterIndex>
  /** The flow moves past a record on which a transform fails permanently. */
  readonly toleratesFailures: boolean
  /** A transform has `max.retries`. */
  readonly limitsRetries?: boolean
  /** The flow keeps partition order. */
  readonly ordered: boolean
  /** `--to` was given, so the target may hold records from past the end of the range. */
  readonly endsEarly: boolean
  /** The most records of one partition that are held in memory. */
  readonly maxCandidates: number
  /** The same for its keys. */
  readonly maxKeys: number
  /** The slot that lets the partition send fetches of its own. */
  readonly fetchSlot?: ReadSlot
  /** Announces offsets that are about to be read, for the estimate of the progress. */
  readonly onMore: (offsets: number) => void
}

/** Whether only the flow writes to the target partition, so that its offset map lists every record that belongs there. */
export const isFlowAlone = (
  comparison: Comparison,
  target: TargetRange,
  sources: ReadonlyArray<ComparedRange>
): boolean =>
  !sources.some(({ recreated }) => recreated) &&
  comparison.otherWriters(target, sources, { ignoresUnselected: true }) === null

/** Source partitions that are compared together: one, all with the same number if transforms choose the topic, or whole topics if keys choose the partition. */
export interface MergedSources {
  readonly sources: ReadonlyArray<ComparedRange>
  readonly partition: number
  /** Transforms choose the target topics, so only reading the source reveals them. */
  readonly routed: boolean
}

/** A target partition and the source partitions that feed it, trimmed to the records that both should hold. */
export interface RangePair {
  readonly sources: ReadonlyArray<PairedSource>
  readonly target: TargetRange
  /** The target partition before it was trimmed. */
  readonly wholeTarget: TargetRange
  /** A target record below this offset that the source lacks counts as deleted from the source. */
  readonly targetMargin: number
  readonly otherWriters: OtherWriters
}

export interface PairedSource extends ComparedRange {
  /** A source record below this offset that the target lacks counts as deleted from the target. */
  readonly margin: number
  /** How many offsets before `from` were dropped from the range because the target starts later. */
  readonly beforeTargetStart: number
}
