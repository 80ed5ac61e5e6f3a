/**
 * What a flow reports about a truncated source log. Pure.
 *
 * A truncation has known offsets, and the flow replays it by itself. A "doubt" is a possible loss that the check could not locate,
 * so an operator must request the replay. Each is stored as a source gap, and shown as a problem until the replay starts.
 */
import { makeCommand } from "../../flow/findings/commandText.ts"
import { START_OVER } from "../../flow/errors.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { NOT_LOGGED, type ProblemOwner } from "../../flow/status/problems.ts"
import { pluralize } from "../../util/plural.ts"
import type { FoundGap } from "../../progress/gaps/sourceGaps.ts"
import { type MirroredPartition, toSourcePartition } from "../../offsets/snapshot.ts"
import type { DoubtfulLog, Truncation } from "./judgeLog.ts"
import type { LogDoubt } from "./knownLogs.ts"
import { nameOf } from "./logEnds.ts"

/** The truncations whose replay has not started. The gap and the finding partition-stalled log them. */
export const TRUNCATIONS: ProblemOwner = { name: "truncation", isHidden: true, chooseLevel: NOT_LOGGED }

const CAUSES = "as after an unclean leader election or a restore from a backup"

const describeTruncation = (at: MirroredPartition, { from, to }: Truncation): string =>
  `${nameOf(at)}: the source's log was truncated from offset ${to} to ${from}, ${CAUSES}`

/** on.source.gap applies only to the lost offsets from `processed` on. The target has the others. */
export const toTruncationGap = (at: MirroredPartition, truncation: Truncation, processed: number): FoundGap => {
  const { foundIn: generation, from, to } = truncation
  const records = Math.max(0, to - Math.max(from, processed))
  const sentences = [
    describeTruncation(at, truncation),
    `The flow mirrors the new records from offset ${from} on`,
    ...processed > from ? ["The target keeps the copies of the lost records"] : [],
    ...records > 0 ? [`Up to ${pluralize(records, "record")} may have been lost before the flow had mirrored them`] : []
  ]
  const message = sentences.join(". ")
  return {
    ...toSourcePartition(at),
    kind: "truncated",
    from,
    to,
    generation,
    records,
    message,
    isAccepted: records === 0
  }
}

/** What a report of a doubt needs to know about the flow. */
export interface DoubtContext {
  readonly file: string
  readonly flow: string
  readonly hasOffsetMap: boolean
  /** Of the topic's last replay, or 0. */
  readonly lastGeneration: number
}

export const describeDoubt = (
  { from, isTruncated, to }: LogDoubt,
  { hasOffsetMap }: Pick<DoubtContext, "hasOffsetMap">
): string => {
  const what = isTruncated
    ? `the source's log has lost records below offset ${to}, as after a restore from a backup. Where its new records begin`
    : `whether the source has replaced the records at offsets ${from} to ${to - 1}`
  const why = hasOffsetMap
    ? "the records cannot be compared with their copies"
    : "the flow has no offset map to find the copies"
  return `${what} could not be determined, because ${why}`
}

export const toDoubtfulGap = (
  at: MirroredPartition,
  { doubt, generation }: DoubtfulLog,
  context: DoubtContext
): FoundGap => {
  const { from, isTruncated, to } = doubt
  const message = `${nameOf(at)}: ${describeDoubt(doubt, context)}`
  const kind = isTruncated ? "truncated" : "undetermined"
  return { ...toSourcePartition(at), kind, from, to, generation, records: to - from, message, isAccepted: true }
}

const NARROWER_REPLAY =
  "To duplicate fewer records after a restore, give --from the time of the backup instead. Without --partition, that replays the whole topic"

const OTHER_PARTITIONS =
  "Without an offset map, a flow that was killed may not notice a restore in every partition, so replay each restored topic in that way"

export const toDoubtProblem = (at: MirroredPartition, doubt: LogDoubt, context: DoubtContext): Finding => {
  const { file, flow, lastGeneration } = context
  const command = makeCommand("replay", file, {
    flow,
    topic: at.topic.source,
    partition: at.partition,
    from: doubt.isTruncated ? "earliest" : doubt.from,
    generation: lastGeneration === 0 ? null : lastGeneration + 1,
    yes: true
  })
  const message = `${nameOf(at)}: ${describeDoubt(doubt, context)}. Its new records wait for a replay`
  return makeFinding("partition-stalled", aboutTopic(at.topic.source), message, {
    partition: at.partition,
    remedies: [
      { text: "To mirror every record that may be new", command },
      { text: NARROWER_REPLAY },
      ...context.hasOffsetMap ? [] : [{ text: OTHER_PARTITIONS }]
    ]
  })
}

/** `refusal`: why the flow cannot order the replay. */
export const toTruncationProblem = (at: MirroredPartition, truncation: Truncation, refusal: string | null): Finding => {
  const wait = `${describeTruncation(at, truncation)}. Its new records wait for a replay from offset ${truncation.from}`
  const message = refusal === null ? wait : `${wait}, which the flow cannot start: ${refusal}`
  return makeFinding("partition-stalled", aboutTopic(at.topic.source), message, {
    id: `${nameOf(at)} ${refusal}`,
    partition: at.partition,
    remedies: refusal === null
      ? []
      : [{ text: "Fix that cause. The flow then starts the replay by itself" }, { text: START_OVER }]
  })
}
