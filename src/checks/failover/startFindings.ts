/** The findings about a copy that starts later or earlier than its source topic (integrity/differences/judge.ts). Pure. */
import { aboutTopic, type Finding, IF_INTENDED, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { inOrder } from "../../flow/findings/remedy.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { type Excuse, EXCUSES, type Judgment } from "../../integrity/differences/judge.ts"
import type { Measurement } from "../../integrity/differences/measure.ts"
import { between, endOf, intersect, size } from "../../util/offsetRanges.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import { listFirst } from "../../util/text.ts"
import { adviseReplay } from "./recordFindings.ts"
import type { TopicSnapshot } from "./snapshot.ts"

/** A judgment as numbers of records. A count of 0 is absent. */
export interface StartCounts {
  readonly onlyOnSource?: Readonly<Partial<Record<Excuse | "lost", number>>>
  readonly onlyOnTarget?: Readonly<Partial<Record<"expired" | "kept", number>>>
  /** Some of the missing records came from the target before `reverse`, so only a new copy gets them. */
  readonly needsNewCopy?: true
  /** The topic is compacted, so a missing record may be the only one of its key. */
  readonly lacksKeys?: true
  /** With `onlyOnTarget.kept`: the target offset below which the source has none of the records. */
  readonly deletableEnd?: number | undefined
}

export interface JudgedStarts extends StartCounts {
  readonly topic: string
  readonly targetTopic: string
  readonly partition: number
}

const countEach = <Key extends string>(sets: Readonly<Record<Key, Judgment["onlyOnCopy"]["kept"]>>) => {
  const counts: Partial<Record<Key, number>> = {}
  for (const key in sets) if (sets[key].length > 0) counts[key] = size(sets[key])
  return counts
}

export const countStarts = (
  { onlyOnCopy, onlyOnSource }: Judgment,
  { firstNeededCopy, firstReplayable, isCompacted }: Measurement
): StartCounts => {
  const { expired: _, ...wanted } = onlyOnSource
  const [onSource, onTarget] = [countEach(onlyOnSource), countEach(onlyOnCopy)]
  const needsNewCopy = Object.values(wanted).some((offsets) =>
    intersect(offsets, between(0, firstReplayable)).length > 0
  )
  return {
    ...Object.keys(onSource).length > 0 && { onlyOnSource: onSource },
    ...Object.keys(onTarget).length > 0 && { onlyOnTarget: onTarget },
    ...needsNewCopy && { needsNewCopy },
    ...isCompacted && Object.values(wanted).some((offsets) => offsets.length > 0) && { lacksKeys: true },
    ...onlyOnCopy.kept.length > 0 && { deletableEnd: Math.min(endOf(onlyOnCopy.kept), firstNeededCopy) }
  }
}

type Partitions = ReadonlyArray<JudgedStarts>

const listPartitions = (partitions: Partitions): string =>
  listFirst(partitions.map(({ partition, topic }) => partitionName(topic, partition)))

/** Empty if a replay would not bring the records back. For a loss, the steps that replace the copy are added later (replaceCopy.ts). */
const adviseRestoring = (snapshot: TopicSnapshot, topic: string, partitions: Partitions): ReadonlyArray<Remedy> =>
  partitions.some(({ needsNewCopy }) => needsNewCopy) ? [] : adviseReplay(snapshot, topic, "To mirror them again")

const reportDeleted = (snapshot: TopicSnapshot, topic: string, partitions: Partitions): Finding => {
  const { source, target } = snapshot.flow
  const records = sum(partitions.map(({ onlyOnSource }) => onlyOnSource?.lost ?? 0))
  const what = `${pluralize(records, "record")} of ${listPartitions(partitions)}`
  const message =
    `"${target}" has deleted the copies of ${what} that "${source}" still has, and its retention does not explain that`
  const remedies = [
    ...adviseRestoring(snapshot, topic, partitions),
    { text: `If they were deleted on purpose, delete them on "${source}" too` }
  ]
  return makeFinding("copies-deleted", aboutTopic(topic), message, { records, remedies })
}

type WarnedExcuse = Exclude<Excuse, "expired">

const WARNED_EXCUSES = EXCUSES.filter((excuse) => excuse !== "expired")

const REASONS: Readonly<Record<WarnedExcuse, string>> = {
  beforeStart: "they precede the flow's start",
  beforeReversal: "they were deleted before it became the standby",
  unknownAge: "they may have expired, but their age could not be determined",
  raisedRetention: "they had expired before the retention was raised",
  shorterRetention: "it has a shorter retention",
  sizeLimit: "it has reached its retention.bytes",
  unknownSize: "it may have reached its retention.bytes, but its size could not be determined"
}

/** Begins a step without which the target would delete the replayed records again. */
const BEFORE_RESTORING = "To keep them there"

const adviseOnRetention = (
  { flow }: TopicSnapshot,
  targetTopic: string,
  excuses: ReadonlyArray<WarnedExcuse>
): ReadonlyArray<Remedy> => [
  ...excuses.includes("shorterRetention")
    ? [{
      text:
        `${BEFORE_RESTORING}, give ${targetTopic} on "${flow.target}" the retention.ms that it has on "${flow.source}"`
    }]
    : [],
  ...excuses.includes("sizeLimit") || excuses.includes("unknownSize")
    ? [{
      text:
        `${BEFORE_RESTORING}, raise the retention.bytes of ${targetTopic} on "${flow.target}", and list it in topic.settings.pinned`
    }]
    : []
]

const countWarned = ({ onlyOnSource }: StartCounts): number =>
  sum(WARNED_EXCUSES.map((excuse) => onlyOnSource?.[excuse] ?? 0))

const reportLaterStart = (snapshot: TopicSnapshot, topic: string, partitions: Partitions): Finding => {
  const { source, target } = snapshot.flow
  const records = sum(partitions.map(countWarned))
  const excuses = WARNED_EXCUSES.filter((excuse) => partitions.some(({ onlyOnSource }) => onlyOnSource?.[excuse]))
  const what = `${pluralize(records, "old record")} of ${listPartitions(partitions)}`
  const reasons = excuses.map((excuse) => REASONS[excuse]).join(", or ")
  const lacking = `lacks ${what} that "${source}" still keeps, because ${reasons}`
  const lacksKeys = partitions.some((one) => one.lacksKeys)
  const message = lacksKeys
    ? `keys of the compacted topic ${topic} are missing on "${target}", unless they were written again: it ${lacking}`
    : `"${target}" ${lacking}`
  const need = lacksKeys ? "builds its state from the topic" : "reads that far back"
  const grant =
    `To have the size checked, unless the topic is tiered or its size could only be sampled, grant DESCRIBE on the cluster "${target}"`
  const replay = adviseRestoring(snapshot, topic, partitions)
  const retention = adviseOnRetention(snapshot, partitions[0]?.targetTopic ?? topic, excuses)
  const remedies = [
    { text: `If no application ${need}, nothing needs to be done` },
    ...excuses.includes("unknownSize") ? [{ text: grant }] : [],
    ...replay.length === 0 ? [] : inOrder(...retention, ...replay)
  ]
  return makeFinding("copy-starts-later", aboutTopic(topic), message, { records, remedies })
}

/** The deletion may have been an accident, and then the copy is all that is left. So keeping it comes first. */
const reportEarlierStart = ({ flow }: TopicSnapshot, topic: string, partitions: Partitions): Finding => {
  const { source, target } = flow
  const records = sum(partitions.map(({ onlyOnTarget }) => onlyOnTarget?.kept ?? 0))
  const what = `${pluralize(records, "record")} of ${listPartitions(partitions)}`
  const message = `"${target}" still has ${what} that "${source}" has deleted before its retention.ms had passed`
  const offsets = partitions.flatMap(({ deletableEnd, partition, targetTopic }) =>
    deletableEnd === undefined ? [] : [`${partitionName(targetTopic, partition)} below offset ${deletableEnd}`]
  )
  const deletion = `${IF_INTENDED}, and they must be gone, delete them on "${target}" with kafka-delete-records.sh`
  const remedies = [
    { text: "If a new consumer may read them there, or they were deleted by accident, keep them" },
    // In a partition that several topics share, the other topics' records lie between them.
    ...offsets.length === partitions.length ? [{ text: `${deletion}: ${offsets.join(", ")}` }] : []
  ]
  return makeFinding("copy-starts-earlier", aboutTopic(topic), message, { records, remedies })
}

export const assessStarts = (snapshot: TopicSnapshot, all: Partitions): ReadonlyArray<Finding> => {
  const reportEach = (report: typeof reportDeleted, count: (one: StartCounts) => number | undefined) =>
    [...Map.groupBy(all.filter((one) => (count(one) ?? 0) > 0), ({ topic }) => topic)]
      .map(([topic, partitions]) => report(snapshot, topic, partitions))
  return [
    ...reportEach(reportDeleted, ({ onlyOnSource }) => onlyOnSource?.lost),
    ...reportEach(reportLaterStart, countWarned),
    ...reportEach(reportEarlierStart, ({ onlyOnTarget }) => onlyOnTarget?.kept)
  ]
}
