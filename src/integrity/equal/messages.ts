/** Why a partition cannot keep its source's offsets, and the remedy. Pure. */
import { partitionName, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { makeBrokerConfigCommand } from "../../flow/findings/adminCommand.ts"
import type { Remedy } from "../../flow/findings/finding.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"

type Names = { readonly topic: string; readonly partition: number; readonly target: string }

export const nameTarget = ({ partition, target }: Names): string => `${partitionName(target, partition)} on the target`

/** A log cannot be repaired in place. */
const startOver = ({ target, topic }: Names, cause: string): string =>
  `${cause}. To start over with what ${topic} has on the source, save the records of ${target} that the source lacks, and delete that topic on the target`

/** The target has records that the source lacks, so the first remedy keeps them. */
const keepOrStartOver = (at: Names, cause: string, records = "those records"): string =>
  startOver(
    at,
    `${cause}. ${at.target} on the target may be the only copy of ${records}. To keep it, add ${at.topic} to topics.exclude`
  )

const TRANSLATE = "mirror this topic in a flow without offsets: equal"

export const describeForeign = (at: Names, offset: number): string =>
  keepOrStartOver(
    at,
    `${nameTarget(at)} has records that this flow did not write, from offset ${offset}. Stop their producer`
  )

const SHIFT =
  "the broker appended a batch at another offset than the source's. Check that no other producer writes there, and that producer.id.expiration.ms exceeds the age of the records"

export const describeShift = (at: Names, offset: number): string =>
  keepOrStartOver(at, `${nameTarget(at)} is shifted from offset ${offset}: ${SHIFT}`, "another producer's records")

export const describeUnknownEnd = (at: Names, end: number): string =>
  startOver(at, `${nameTarget(at)} is empty and ends at offset ${end}, past what the flow is known to have mirrored`)

export const describeRecreatedSource = (at: Names): string =>
  keepOrStartOver(
    at,
    `${at.topic} was recreated on the source, and ${nameTarget(at)} has the offsets of the earlier topic`
  )

export const describeShared = (at: Names, other: string): string =>
  `${nameTarget(at)} is also the target of topic ${other}. Give one of them another target with topic.mapping`

export const describeLoopBack = ({ topic }: Names): string =>
  `another flow of this file mirrors ${topic} back, and offsets: equal adds no header that would end that loop. Disable that flow, or exclude the topic from it`

export const describeOvertaken = (at: Names, from: number, to: number): string =>
  keepOrStartOver(
    at,
    `the source deleted offsets ${from} to ${to - 1} before they were mirrored, and the target needs them`,
    "the earlier records"
  )

export const describeTruncatedSource = (at: Names): string =>
  keepOrStartOver(at, `the source's log was truncated, so ${nameTarget(at)} has offsets that the source has lost`)

export const describeGap = (offset: number): string =>
  `offset ${offset} has no record (compaction or a transaction), and the target cannot skip it; ${TRANSLATE}`

export const describeTransactionalBatch = (offset: number): string =>
  `offset ${offset} was written in a transaction, whose markers cannot be mirrored; ${TRANSLATE}`

/** Why a source partition whose log starts at this offset cannot be begun, or null. */
export const findStartProblem = (isCompacted: boolean, start: number, maxPadding: number): string | null =>
  isCompacted
    ? `the topic is compacted, and the target cannot skip the offsets that compaction removes; ${TRANSLATE}`
    : start > maxPadding
    ? `the source's log starts at offset ${start}, which needs more padding than offsets.max.padding (${maxPadding}). Raise that setting, or ${TRANSLATE}`
    : null

export const describePadding = (at: Names, { end, firstOffset }: { end: number; firstOffset: number | null }) => {
  const progress = `offset ${end} of ${firstOffset} (${Math.floor(100 * end / (firstOffset ?? end))}%)`
  return `${nameTarget(at)} is being padded: ${progress}. Keep consumers away until the flow has deleted the padding`
}

export const EXPIRATION = "producer.id.expiration.ms"
const DAY_MS = 86_400_000
const MAX_EXPIRATION_MS = 2 ** 31 - 1

export const describeOldRecords = (at: Names, expirationMs: number): string => {
  const name = partitionNameOf(at)
  return `${name} has records to mirror that are older than the target's ${EXPIRATION} (${expirationMs}). They are written one batch at a time, and a fault can shift the partition, which then blocks`
}

export const adviseOnOldRecords = (target: ClusterAddress, ageMs: number): Remedy => {
  const value = Math.min(MAX_EXPIRATION_MS, (Math.ceil(ageMs / DAY_MS) + 1) * DAY_MS)
  const goal = ageMs < value ? "To prevent that" : "To limit that to records older than 24 days, the broker's maximum"
  return { text: goal, command: makeBrokerConfigCommand(target, EXPIRATION, value) }
}

export const describeLateStart = (at: Names, unread: number, start: number): string =>
  `${partitionNameOf(at)}: the source no longer has offsets ${unread} to ${
    start - 1
  }. They were deleted before they were mirrored to the present target topic, which therefore starts at offset ${start}`
