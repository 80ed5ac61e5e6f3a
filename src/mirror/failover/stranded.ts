/** Stranded records: those of a promoted topic that the old primary has past the cut, and that were never mirrored. */
import { Effect } from "effect"
import { describeTopicConfigs } from "../../admin/describeConfigs.ts"
import { endOffsets, startOffsets } from "../../admin/listOffsets.ts"
import { whyIrreversible } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { listFirst } from "../../util/text.ts"
import type { Cluster } from "../../wire/cluster.ts"
import { partitionIndexes, partitionName, partitionNameOf } from "../../wire/partitionName.ts"
import { wasRecreated } from "../../wire/topicId.ts"
import { makeCommand } from "../commands/commandText.ts"
import { listCurrentCuts } from "../commands/cuts.ts"
import type { ControlRecords } from "../control/records.ts"
import { aboutTopic, type Finding, makeFinding, type Remedy } from "../findings/finding.ts"
import { hasNoRecords } from "../progress/emptyTail.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"

export interface StrandedTail {
  readonly topic: string
  readonly partition: number
  readonly from: number
  readonly isCompacted: boolean
}

const CONCURRENCY = 8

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

export const readStrandedTails = Effect.fnUntraced(
  function*(source: Cluster, topics: ReadonlyArray<MirroredTopic>, records: ControlRecords) {
    const cuts = new Map(listCurrentCuts(records).map((cut) => [cut.topic, cut]))
    const promoted = topics.filter((topic) => cuts.has(topic.source))
    const [starts, ends] = [yield* startOffsets(source, promoted), yield* endOffsets(source, promoted, false)]
    const tails = promoted.flatMap(({ partitions, source: topic, sourceId: topicId }) => {
      const cut = cuts.get(topic)
      const offsets = cut === undefined || wasRecreated(cut.topicId, topicId) ? [] : cut.sourceOffsets
      return partitionIndexes(partitions).map((partition) => {
        const name = partitionName(topic, partition)
        const from = Math.max(offsets[partition] ?? 0, starts.get(name) ?? 0)
        return { topic, topicId, partition, from, end: ends.get(name) ?? 0 }
      }).filter(({ end, from }) => from < end)
    })
    const found = yield* Effect.filter(
      tails,
      (at) => Effect.map(hasNoRecords(source, at, at.from, at.end, true), (isEmpty) => !isEmpty),
      { concurrency: CONCURRENCY }
    )
    if (found.length === 0) return []
    const compacted = new Set(yield* findCompacted([source], [...new Set(found.map(({ topic }) => topic))]))
    return found.map(({ from, partition, topic }): StrandedTail => ({
      topic,
      partition,
      from,
      isCompacted: compacted.has(topic)
    }))
  }
)

const adviseOnStranded = (file: string, flow: ResolvedFlow, topic: string, isCompacted: boolean): Remedy => {
  const options = { flow: flow.name, topic }
  if (whyIrreversible(flow.reverses ?? flow) === null) {
    const text = `To copy or leave them, and mirror "${flow.target}" back`
    return { text, command: makeCommand("reverse", file, options) }
  }
  if (isCompacted) {
    return {
      text: `They stay there: after the newer records on "${flow.target}", compaction could keep their older values`
    }
  }
  const text = `To copy them to "${flow.target}", after its newer records`
  return { text, command: makeCommand("resume", file, options) }
}

export const findStrandedRecords = (
  file: string,
  flow: ResolvedFlow,
  tails: ReadonlyArray<StrandedTail>
): ReadonlyArray<Finding> =>
  [...Map.groupBy(tails, ({ topic }) => topic)].map(([topic, ofTopic]) => {
    const where = listFirst(ofTopic.map((tail) => `${partitionNameOf(tail)} from offset ${tail.from}`).sort())
    return makeFinding(
      "records-past-cut",
      aboutTopic(topic),
      `"${flow.source}" has records that were not mirrored before the promotion: ${where}. Stop its producers`,
      { remedies: [adviseOnStranded(file, flow, topic, ofTopic.some(({ isCompacted }) => isCompacted))] }
    )
  })
