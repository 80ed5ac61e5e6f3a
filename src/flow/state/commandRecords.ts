/**
 * The control records of operators' commands. Only the views in this folder read and write them.
 *
 * Commands are ordered, and each gets the next version. `promote` stores its findings, and then one record with its version and all its
 * changes: a pause, and a promotion for each topic. That record decides between competing commands. Each process confirms it. `promote`
 * then fences the lanes, and stores a cut with that version for each pair of source and target topic. `resume` deletes the promotion but
 * keeps the cut, so a cut is current only while the two versions match.
 */
import { Schema } from "effect"
import type { RangeSet } from "../../util/offsetRanges.ts"
import { json, Text, OnePart, TwoParts, FourParts, Flag, Offsets, KnownOffsets, Ranges } from "../control/fields.ts"
import { defineKind, untilDeleted, type ValueOf, withFlow } from "../control/recordKind.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"

/** [] for the whole flow, or [source topic], which overrides it: whether an operator has paused it. */
export const PauseRecord = defineKind(
  "paused",
  Schema.Union([Schema.Tuple([]), OnePart]),
  json(Schema.Boolean),
  untilDeleted("topic")
)

/** [source topic]: an operator has promoted it, with the command of this version. It has a PauseRecord too. */
export const PromotedRecord = defineKind("promoted", OnePart, json(Schema.Number), untilDeleted("topic"))

/**
 * [group, source topic]: `promote --group` has moved the group to the target, while the topic's direction had this `turn`.
 * `offsets` are the group's last ones on the source.
 */
export const MovedGroupRecord = defineKind(
  "moved-group",
  TwoParts,
  json(Schema.Struct({ turn: Schema.Number, offsets: KnownOffsets })),
  untilDeleted("topic")
)

/** [source topic, its id, target topic, version]: a cut (cuts.ts). */
export const CutRecord = defineKind(
  "cut",
  FourParts,
  json(
    Schema.Struct({
      targetId: Text,
      sourceOffsets: Offsets,
      targetOffsets: Offsets,
      sourceStarts: Schema.optionalKey(Offsets)
    })
  ),
  withFlow("topic")
)

/**
 * The key of a cut: group sync may pass it, because no record followed it, an operator has allowed that, or the opposite
 * direction has mirrored what followed.
 */
export const PassedCutRecord = defineKind(
  "passed",
  FourParts,
  Schema.Literals(["empty", "allowed", "reversed"]),
  withFlow("topic")
)

/** [source topic]: it is promoted, but `reverse` copies the source's last records. */
export const StrandedRecord = defineKind("stranded", OnePart, Flag, untilDeleted("topic"))

/**
 * [topic]: `reverse` has opened or closed this direction, for the `turn`th time in both. The other fields describe the direction
 * that opens (directions.ts). With `isDropped`, none opens: a cluster no longer has the topic that was mirrored.
 */
export const DirectionRecord = defineKind(
  "direction",
  OnePart,
  json(Schema.Struct({
    turn: Schema.Number,
    isOpen: Schema.Boolean,
    topicId: Text,
    targetId: Text,
    partitions: Schema.Array(Schema.Struct({
      done: Ranges,
      targetOffset: Schema.Number,
      backlog: Schema.optionalKey(Schema.Struct({ from: Schema.Number, to: Schema.Number })),
      unshared: Schema.optionalKey(Schema.Struct({ source: Schema.Number, target: Schema.Number })),
      targetStart: Schema.optionalKey(Schema.Number),
      startAtOpening: Schema.optionalKey(Schema.Number)
    })),
    isDropped: Schema.optionalKey(Schema.Literal(true)),
    /** `reverse` has opened the topic paused, and has yet to replay and resume it. */
    awaitsReplay: Schema.optionalKey(Schema.Boolean)
  })),
  withFlow("topic")
)

/** []: `reverse` has given new topics to this direction, or taken them from it, for the `turn`th time in both. Ordered. */
export const SelectionRecord = defineKind(
  "selection",
  Schema.Tuple([]),
  json(Schema.Struct({ turn: Schema.Number, isOpen: Schema.Boolean })),
  withFlow("flow")
)

/** [target topic, its id]: its end offsets at the last `resume --pass-over`. Its own records below them stay on the target. */
export const PassedOverRecord = defineKind("passed-over", TwoParts, json(Offsets), withFlow("topic"))

/** [source topic, its id, partition, offset]: an operator has told the flow to leave this record out. */
export const SkipRecord = defineKind("skip", FourParts, Flag, withFlow("topic"))

const ReplayRequest = Schema.Struct({
  generation: Schema.Number,
  requested: Text,
  from: Schema.Number,
  to: Schema.Number,
  earlierTargetId: Schema.NullOr(Text),
  mirrored: Schema.optionalKey(Ranges),
  /** The partition's earlier replays. A null `from` is unknown, for this generation and all before it. */
  earlier: Schema.optionalKey(
    Schema.Array(Schema.Struct({ generation: Schema.Number, from: Schema.NullOr(Schema.Number) }))
  ),
  /** The command left out other partitions of the topic, which the flow had not mirrored up to --from. */
  omitsPartitions: Schema.optionalKey(Schema.Literal(true))
})

/**
 * [source topic id, partition]: an operator has requested that the offsets from `from` on are mirrored again. The flow had
 * mirrored up to `to`. `requested` is the command's --from. `earlierTargetId` is the id of the target topic that has the
 * earlier copies, or null if that topic was deleted. `mirrored` lists their source offsets. `--cancel` restores `replaced`.
 */
export const ReplayRecord = defineKind(
  "replay",
  TwoParts,
  json(Schema.Struct({ ...ReplayRequest.fields, replaced: Schema.optionalKey(Schema.NullOr(ReplayRequest)) })),
  withFlow("topic")
)

/** [source topic id, partition]: a process has begun to start this generation, so it can no longer be cancelled. Ordered. */
export const ReplayClaimRecord = defineKind("replay-claim", TwoParts, json(Schema.Number), withFlow("topic"))

/** [source topic id, partition, generation]: the replay has started. Its copies are in this topic, from this offset on. */
export const ReplayStartRecord = defineKind(
  "replay-start",
  Schema.Tuple([Text, Text, Text]),
  json(Schema.Struct({ targetId: Text, targetOffset: Schema.Number })),
  withFlow("topic")
)

export type Direction = ValueOf<typeof DirectionRecord>
export type StoredRequest = ValueOf<typeof ReplayRecord>
export type ReplayStart = ValueOf<typeof ReplayStartRecord>

/** For each cluster, the offset below which its partition may have records that the other cluster never got. */
export interface UnsharedEnds {
  readonly source: number
  readonly target: number
}

/** Where a direction began in one partition. */
export interface Opening {
  /** The source offsets that it does not copy: the other direction's copies, and all before them. */
  readonly done: RangeSet
  /** Its copies are at this target offset or later. */
  readonly targetOffset: number
  /** The source offsets from the first record that it had to copy to the log's end at that time. */
  readonly backlog?: { readonly from: number; readonly to: number }
  readonly unshared?: UnsharedEnds
  /** The target had deleted the records below this offset when its clients left it, in a planned promotion. */
  readonly targetStart?: number
  /** The target's log start offset when `reverse` opened this direction, if that was higher. */
  readonly startAtOpening?: number
}

export interface ReusedOffsets extends SourcePartition {
  /** The first offset that the source has lost. */
  readonly from: number
}
