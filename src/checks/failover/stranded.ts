/** Stranded records: those of a promoted topic that the old primary has past the cut, and that were never mirrored. */
import { Effect } from "effect"
import { hasPartner } from "../../flow/state/homes.ts"
import { describeTopicConfigs } from "../../kafka/admin/describeConfigs.ts"
import { listHighWatermarks, listLastStableOffsets, listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { whyIrreversible } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { readRange } from "../../kafka/group/fetch/rangeReader.ts"
import { between, type RangeSet, size, subtract } from "../../util/offsetRanges.ts"
import { listFirst } from "../../util/text.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionNameOf, type SourcePartition, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { type Cut, listCurrentCuts } from "../../flow/state/cuts.ts"
import { findOpenings } from "../../flow/state/directions.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { listWriters, readOtherFlows } from "../../topics/otherFlows.ts"

export interface StrandedCount extends TopicPartition {
  /** The first offset past the cut that the log still has. */
  readonly offset: number
  /** The high watermark. */
  readonly end: number
  readonly records: number
  /** The offsets past the cut that the old primary has deleted. */
  readonly expired: number
}

export interface StrandedTail extends StrandedCount {
  readonly isCompacted: boolean
  /** Another flow mirrors the topic back, so `records` includes its copies. */
  readonly isTwoWay: boolean
}

const CONCURRENCY = 8
const FETCH_BYTES = 256 * 1024
/** The service takes snapshots all the time, so one counts only this far in a partition. */
export const SNAPSHOT_LIMIT = 1_000

/** Stranded records would follow newer ones, and compaction would then keep the older value of a key. */
export const findCompacted = (clusters: ReadonlyArray<Cluster>, names: ReadonlyArray<string>) =>
  Effect.map(
    Effect.forEach(clusters, (cluster) => describeTopicConfigs(cluster, names)),
    (all) =>
      names.filter((topic) =>
        all.some((configs) => {
          const found = configs.get(topic)
          return found?.ok !== true ||
            found.settings.some(({ name, value }) => name === "cleanup.policy" && value?.includes("compact") === true)
        })
      )
  )

/** Counts the records past each cut, and omits the partitions that have nothing there. A count that reaches `limit` is a lower bound. */
export const countStranded = Effect.fnUntraced(function*(
  source: Cluster,
  topics: ReadonlyArray<MirroredTopic & { readonly cut: Cut }>,
  controlRecords: ControlRecords,
  limit = Infinity
) {
  const starts = yield* listStartOffsets(source, topics)
  const ends = yield* listHighWatermarks(source, topics)
  const stableEnds = yield* listLastStableOffsets(source, topics)
  const reading = { cluster: source, committed: true, purpose: "stranded", maxBytes: FETCH_BYTES, onProgress: () => {} }
  const countIn = Effect.fnUntraced(function*(at: SourcePartition, cut: number, copies: RangeSet) {
    const name = partitionNameOf(at)
    const offset = Math.max(cut, starts.get(name) ?? 0)
    const stable = Math.max(offset, stableEnds.get(name) ?? 0)
    const end = ends.get(name) ?? 0
    // An open transaction may still commit, so its offsets count as records.
    let records = size(between(stable, end))
    for (const { first, last } of subtract(between(offset, stable), copies)) {
      yield* readRange(reading, { ...at, from: first, to: last + 1 }, (found) => (records += found.length) < limit)
    }
    const expired = size(subtract(between(cut, offset), copies))
    return { topic: at.topic, partition: at.partition, offset, end, records, expired } satisfies StrandedCount
  })
  const counts = topics.flatMap((topic) => {
    const offsets = wasRecreated(topic.cut.topicId, topic.sourceId) ? [] : topic.cut.sourceOffsets
    const openings = findOpenings(controlRecords, topic)
    return listSourcePartitions(topic).map((at) =>
      countIn(at, offsets[at.partition] ?? 0, openings?.[at.partition]?.done ?? [])
    )
  })
  return (yield* Effect.all(counts, { concurrency: CONCURRENCY })).filter(({ expired, records }) =>
    expired + records > 0
  )
})

/** Leaves out the topics that another flow has restored from the promoted copy, after the old primary had lost them. */
const omitRestored = Effect.fnUntraced(
  function*<T extends MirroredTopic & { readonly cut: Cut }>(source: Cluster, topics: ReadonlyArray<T>) {
    const isRecreated = ({ cut, sourceId }: T): boolean => wasRecreated(cut.topicId, sourceId)
    if (!topics.some(isRecreated)) return topics
    const others = yield* readOtherFlows(source)
    const isRestored = ({ cut, source: name, sourceId: id }: T): boolean =>
      listWriters(others, { name, id }).some(({ sourceId }) => sourceId === cut.targetId)
    return topics.filter((topic) => !isRecreated(topic) || !isRestored(topic))
  }
)

/** Reads the stranded records of promoted topics. `predicted` has the cuts of those that have none stored. */
export const readStrandedTails = Effect.fnUntraced(
  function*(
    source: Cluster,
    topics: ReadonlyArray<MirroredTopic>,
    records: ControlRecords,
    predicted: ReadonlyArray<Cut> = []
  ) {
    const cuts = new Map([...predicted, ...listCurrentCuts(records)].map((cut) => [cut.topic, cut]))
    const promoted = topics.flatMap((topic) => {
      const cut = cuts.get(topic.source)
      return cut === undefined ? [] : [{ ...topic, cut }]
    })
    const kept = yield* omitRestored(source, promoted)
    const found = (yield* countStranded(source, kept, records, SNAPSHOT_LIMIT)).filter((one) => one.records > 0)
    if (found.length === 0) return []
    const compacted = new Set(yield* findCompacted([source], [...new Set(found.map(({ topic }) => topic))]))
    return found.map((count): StrandedTail => ({
      ...count,
      isCompacted: compacted.has(count.topic),
      isTwoWay: hasPartner(records, count.topic)
    }))
  }
)

const adviseOnStranded = (
  file: string,
  flow: ResolvedFlow,
  topic: string,
  isCompacted: boolean
): ReadonlyArray<Remedy> => {
  const { name, target } = flow
  const options = { flow: name, topic }
  const command = makeCommand("resume", file, options)
  if (whyIrreversible(flow.reverses ?? flow) === null) {
    const advise = (stranded: string, what: string): Remedy => ({
      text: `To ${what}, and mirror "${target}" back`,
      command: makeCommand("reverse", file, { ...options, stranded })
    })
    const leave = advise("leave", "go on without those records")
    const callOff = {
      text: `If the topic's clients have not moved to "${target}", to call off the promotion and copy those records`,
      command
    }
    // The first remedy must lose nothing. `resume` refuses once a client has written to the target.
    return isCompacted ? [callOff, leave] : [advise("mirror", "copy those records"), leave, callOff]
  }
  if (isCompacted) {
    return [{
      text: `They stay there: after the newer records on "${target}", compaction could keep their older values`
    }]
  }
  return [
    { text: `If no client has written to the topic on "${target}" yet, and you want to copy them`, command },
    { text: `Otherwise the topic belongs to its clients there, so produce them again on "${target}"` }
  ]
}

export const adviseOnTwoWay = (file: string, { name, source }: ResolvedFlow): Remedy => ({
  text: `To mirror both ways again once "${source}" is back, which also copies its stranded records`,
  command: makeCommand("resume", file, { flow: name })
})

export const findStrandedRecords = (
  file: string,
  flow: ResolvedFlow,
  tails: ReadonlyArray<StrandedTail>
): ReadonlyArray<Finding> =>
  [...Map.groupBy(tails, ({ topic }) => topic)].map(([topic, ofTopic]) => {
    if (ofTopic.some(({ isTwoWay }) => isTwoWay)) {
      const message =
        `${topic} is promoted, so "${flow.target}" does not get the records that were produced to it on "${flow.source}"`
      return makeFinding("records-past-cut", aboutTopic(topic), message, { remedies: [adviseOnTwoWay(file, flow)] })
    }
    const where = listFirst(ofTopic.map((tail) => `${partitionNameOf(tail)} from offset ${tail.offset}`).sort())
    const count = ofTopic.reduce((sum, { records }) => sum + records, 0)
    const isExact = ofTopic.every(({ records }) => records < SNAPSHOT_LIMIT)
    return makeFinding(
      "records-past-cut",
      aboutTopic(topic),
      `"${flow.source}" has records that were not mirrored before the promotion: ${where} (${
        isExact ? "" : "at least "
      }${count} in all). If a producer still writes there, stop it`,
      {
        records: isExact ? count : null,
        remedies: adviseOnStranded(file, flow, topic, ofTopic.some(({ isCompacted }) => isCompacted))
      }
    )
  })
