/** The result of `onceover verify`: the JSON document of --json, from which the terminal output is rendered too. */
import type { AbsenceReport } from "./absent.ts"
import type { StartCounts } from "../../checks/failover/startFindings.ts"

export interface Bounds {
  /** Offsets: `from` is inclusive, `to` is exclusive. */
  readonly from: number
  readonly to: number
  /** Records that a consumer sees in the range. */
  readonly records: number
}

/** Records that are on one side only for a known reason, and so are not differences. */
export interface Explained {
  /** Deleted from the source (retention, DeleteRecords, compaction) but not yet from the target. */
  readonly removedOnSource: number
  /** Deleted from the target but not yet from the source. */
  readonly removedOnTarget: number
  /** Offsets that were not mirrored yet when the comparison started. */
  readonly notYetMirrored: number
  /** Dropped by a transform. */
  readonly filtered: number
  /** Found in the dead-letter topic. */
  readonly deadLettered: number
  /** Named by `onceover skip`; or a transform fails on them, the flow tolerates that, and they are not dead-lettered. */
  readonly skipped: number
  /**
   * Written to the target by other configured flows or source topics, or by the target's clients if the topic is mirrored
   * both ways.
   */
  readonly otherWriters: number
  /** Source offsets before the target's first record, which are not compared. */
  readonly beforeTargetStart: number
}

export interface Difference {
  readonly kind: "lost" | "doubled" | "altered" | "foreign" | "misplaced"
  /** Present in the report of a whole topic, if that side has the record. */
  readonly sourcePartition?: number
  readonly targetPartition?: number
  /** Null if the source has no such record. */
  readonly sourceOffset: number | null
  /** Null if the target has no such record. */
  readonly targetOffset: number | null
  /** The parts of an altered record that differ. */
  readonly parts: ReadonlyArray<string>
}

/** A key of a compacted topic whose last value on the target is not its last value on the source. */
export interface StaleKey {
  /** The start of the key: as text if it is printable ASCII, otherwise as 0x and hex digits. */
  readonly key: string
  /** The offset of the key's last record on each side, or null if that side has none. */
  readonly sourceOffset: number | null
  readonly targetOffset: number | null
  /** Present in the report of a whole topic. */
  readonly targetPartition?: number
}

/** A source record that the flow deliberately did not write to its target topic. */
export interface DeadLetteredRecord {
  readonly kind: "deadLettered" | "skipped"
  readonly sourceTopic: string
  /** Present in the report of a whole topic. */
  readonly sourcePartition?: number
  readonly sourceOffset: number
}

/** The inherited `onlyOnSource` and `onlyOnTarget` count, by reason, the records that precede the other log's first one. */
export interface VerifiedPartition extends StartCounts {
  /** More than one if transforms merge several topics. */
  readonly sourceTopics: ReadonlyArray<string>
  readonly targetTopic: string
  /** `WHOLE_TOPIC` if the flow places records by key. The bounds then count the offsets of all partitions. */
  readonly partition: number
  readonly source: Bounds
  readonly target: Bounds
  /** What earlier comparisons, between these ISO 8601 times, found equal. The ranges above follow it. */
  readonly earlier?: { readonly records: number; readonly since: string; readonly until: string }
  /** The compared range has no differences and no stale keys. */
  readonly equal: boolean
  readonly lost: number
  /** Those of `lost` whose copies the target has deleted before its retention would. Absent if there are none. */
  readonly deleted?: number
  readonly doubled: number
  readonly altered: number
  /** The parts that Kafka Connect has encoded in MirrorMaker 2's copies. Present only if nothing else differs. */
  readonly converted?: ReadonlyArray<string>
  /** On the target only. */
  readonly foreign: number
  /** Copies that are not in their key's partition. Present in the report of a whole topic. */
  readonly misplaced?: number
  readonly stale: number
  /** Those of `stale` that a purge has removed from the source. Absent if there are none. */
  readonly deletedKeys?: number
  /** Records that the target lacks although their provenance header says that they came from it. Absent if there are none. */
  readonly ambiguous?: number
  /** Records that the source held when `verify` started, and that a stalled flow has not mirrored. */
  readonly backlog: number
  readonly explained: Explained
  /** The first `LISTED` of each kind, by offset. */
  readonly differences: ReadonlyArray<Difference>
  /** Up to `LISTED` of the stale keys. */
  readonly staleKeys: ReadonlyArray<StaleKey>
  /** Up to `LISTED` of each kind, by offset. */
  readonly diverted: ReadonlyArray<DeadLetteredRecord>
  /** What was not compared, and why. */
  readonly notes: ReadonlyArray<string>
  /** Why the partition could not be compared, or null if it was. With a problem, there may be more differences than counted. */
  readonly problem: string | null
  /** Present if the problem itself shows that the copy lacks records. Any other leaves that unknown. */
  readonly isDamaged?: true
}

export interface VerifiedFlow {
  readonly name: string
  readonly source: string
  readonly target: string
  /** Everything that the flow has processed is equal. It may still have a backlog. */
  readonly equal: boolean
  readonly partitions: ReadonlyArray<VerifiedPartition>
  /** Offsets at the end of the source that were not compared because the flow is stalled before them. */
  readonly leftOut: number
  /** The patterns under which the source may hide topics from the mirror. Absent if there are none. */
  readonly unseen?: ReadonlyArray<string>
  /** Present if only keys and timestamps were compared, because a transform is not deterministic. */
  readonly contentsCompared?: false
  /** Topic patterns that match nothing. */
  readonly warnings: ReadonlyArray<string>
  readonly notes: ReadonlyArray<string>
  readonly problem: string | null
  /** Present if the problem shows that a copy differs. Any other, such as a schema id that cannot be checked, leaves that unknown. */
  readonly isDamaged?: true
}

export interface VerifyReport {
  /** Every flow is equal and has no backlog, and `absent` is proven. This decides the exit code. */
  readonly equal: boolean
  /** Present with `--absent`. */
  readonly absent?: AbsenceReport
  /** The options that limited the comparison, such as "--sample". */
  readonly limitedBy?: ReadonlyArray<string>
  readonly flows: ReadonlyArray<VerifiedFlow>
}

export const WHOLE_TOPIC = -1

/** The most entries of one kind that are listed for a partition. */
export const LISTED = 100

/** For `--absent`, because a key may be one of the values that must not be printed. */
export const hideStaleKeys = (report: VerifiedPartition): VerifiedPartition => ({
  ...report,
  staleKeys: report.staleKeys.map((stale) => ({ ...stale, key: "(not shown)" }))
})

/** The report of a partition before anything is counted. */
export const emptyReport = (
  sources: ReadonlyArray<{ readonly topic: string; readonly from: number; readonly to: number }>,
  targetTopic: string,
  partition: number
): VerifiedPartition => ({
  sourceTopics: sources.map(({ topic }) => topic),
  targetTopic,
  partition,
  source: { from: sources[0]?.from ?? 0, to: sources[0]?.to ?? 0, records: 0 },
  target: { from: 0, to: 0, records: 0 },
  equal: false,
  lost: 0,
  doubled: 0,
  altered: 0,
  foreign: 0,
  stale: 0,
  backlog: 0,
  explained: {
    removedOnSource: 0,
    removedOnTarget: 0,
    notYetMirrored: 0,
    filtered: 0,
    deadLettered: 0,
    skipped: 0,
    otherWriters: 0,
    beforeTargetStart: 0
  },
  differences: [],
  staleKeys: [],
  diverted: [],
  notes: [],
  problem: null
})
