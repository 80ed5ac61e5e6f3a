/** What must hold before a direction is closed and the opposite one opened. Changes nothing. */
import { Effect } from "effect"
import { findTopics } from "../../admin/findTopics.ts"
import { startOffsets } from "../../admin/listOffsets.ts"
import { oppositeOf, whyIrreversible } from "../../config/reverseFlow.ts"
import { readRange } from "../../group/fetch/rangeReader.ts"
import { formatCommand } from "../../mirror/commands/commandText.ts"
import type { Cut } from "../../mirror/commands/cuts.ts"
import { findOpenings, makeDirectionFilter } from "../../mirror/commands/directions.ts"
import { listTopicReplays } from "../../mirror/flow/startReplays.ts"
import { namingOf } from "../../mirror/topics/naming.ts"
import type { FlowClusters } from "../../mirror/connect.ts"
import { type ControlRecords, TargetRecreatedRecord } from "../../mirror/control/records.ts"
import { listFlowsWritingTo } from "../../mirror/ledger/otherFlows.ts"
import type { MirroredTopic } from "../../mirror/topics/selectTopics.ts"
import { readIdentities } from "../../mirror/topics/topicIds.ts"
import { between, subtract } from "../../util/offsetRanges.ts"
import { listTopics } from "../../util/plural.ts"
import { partitionIndexes, partitionName } from "../../wire/partitionName.ts"
import { isTopicId } from "../../wire/topicId.ts"
import { checkService } from "../check/check.ts"
import { describeMissingAcl } from "../../mirror/sync/missingAcls.ts"
import { listStoredTopics } from "../operate/mirroredTopics.ts"
import { verifyTopics } from "../promote/drain.ts"
import type { CommandRun } from "../operate/commandRun.ts"
import type { StrandedPartition } from "./report.ts"

export interface Promotion extends CommandRun {
  readonly draft: { topics: ReadonlyArray<string>; readonly problems: Array<string>; readonly warnings: Array<string> }
  readonly isSelected: (topic: string) => boolean
}

export const BY_HAND = "Fail back with a second flow instead (docs/failover.md, \"Failback without reverse\")"

const CONCURRENCY = 8
const FETCH_BYTES = 1024 * 1024

/** A promoted topic as the old source has it, with its latest cut. */
export interface CutTopic extends MirroredTopic {
  readonly cut: Cut
}

/** Finds what would make positions or copies inexact. `cuts`: by topic. Returns the topics that both clusters still have. */
export const checkTopics = Effect.fnUntraced(function*(
  { config, draft, flow }: Promotion,
  clusters: FlowClusters,
  records: ControlRecords,
  cuts: ReadonlyMap<string, Cut>
) {
  const { source, target } = clusters
  const onSource = yield* findTopics(source, draft.topics)
  const onTarget = new Map((yield* target.retrying(target.allTopics)).map((topic) => [topic.name, topic]))
  const own = new Set([flow.name, oppositeOf(flow).name])
  const writers = new Map(
    [...yield* listFlowsWritingTo(source), ...yield* listFlowsWritingTo(target)].filter(({ name }) => !own.has(name))
      .flatMap(({ name, routes }) => routes.map(({ targetId }) => [targetId, name] as const))
  )
  const identities = readIdentities(records)
  const why = whyIrreversible(flow.reverses ?? flow)
  if (why !== null) draft.problems.push(`flow ${flow.name} cannot be reversed, because ${why}. ${BY_HAND}`)

  const explain = (name: string): CutTopic | string => {
    const [cut, here, there] = [cuts.get(name), onSource.get(name), onTarget.get(name)]
    if (here === undefined || there === undefined) {
      return `"${here === undefined ? flow.source : flow.target}" has no such topic`
    }
    if (cut?.target !== name) return "it has another name on the target"
    if (!isTopicId(here.id) || !isTopicId(there.id)) return "a cluster has no topic ids"
    const isReplaced = TargetRecreatedRecord.get(records, [name, here.id])?.some((offset) => offset > 0) === true
    if (cut.topicId !== here.id || cut.targetId !== there.id || isReplaced || (identities.get(name)?.size ?? 0) > 1) {
      return "it was recreated"
    }
    const writer = writers.get(here.id) ?? writers.get(there.id)
    if (writer !== undefined) return `flow ${writer} also writes to it`
    return { source: name, sourceId: here.id, target: name, partitions: here.partitions.length, cut }
  }
  const topics = why !== null ? [] : draft.topics.flatMap((name) => {
    const found = explain(name)
    if (typeof found !== "string") return [found]
    draft.problems.push(`${name} cannot be reversed, because ${found}. Name the other topics with --topic. ${BY_HAND}`)
    return []
  })
  const waiting = listTopicReplays(records, topics).filter(({ replay }) => replay.start === null)
  for (const topic of new Set(waiting.map((one) => one.topic.source))) {
    const cancel = formatCommand("replay", config.path, { flow: flow.name, topic })
    draft.problems.push(`${topic} has a replay that has not started. Withdraw it with ${cancel} --cancel`)
  }
  if (flow.reverses === undefined) {
    const { verdict } = namingOf(config, flow, clusters)
    const known = new Set(listStoredTopics(flow, records).flatMap((topic) => topic.target ?? []))
    const isOpen = makeDirectionFilter(flow, records)
    const local = [...onTarget.keys()].filter((name) => verdict(name).mirrored && !known.has(name) && isOpen(name))
    if (local.length > 0) {
      draft.warnings.push(
        `these topics on "${flow.target}" were never mirrored, and are not mirrored back: ${listTopics(local)}`
      )
    }
  }
  return topics
})

/** Counts the old source's records that were never mirrored. `ends`: its high watermarks. */
export const countStranded = Effect.fnUntraced(function*(
  { draft, flow }: Promotion,
  { source }: FlowClusters,
  records: ControlRecords,
  topics: ReadonlyArray<CutTopic>,
  ends: ReadonlyMap<string, number>
) {
  const starts = yield* startOffsets(source, topics)
  const reading = { cluster: source, committed: true, purpose: "reverse", maxBytes: FETCH_BYTES, onProgress: () => {} }
  const all = topics.flatMap((topic) => partitionIndexes(topic.partitions).map((partition) => ({ topic, partition })))
  const counted = yield* Effect.forEach(
    all,
    Effect.fnUntraced(function*({ partition, topic }) {
      const name = partitionName(topic.source, partition)
      const [cut = 0, end = 0] = [topic.cut.sourceOffsets[partition], ends.get(name)]
      if (end < cut) {
        draft.problems.push(
          `${name} on "${flow.source}" ends at offset ${end}, but was mirrored up to ${cut}: it has lost records. ${BY_HAND}`
        )
      }
      const offset = Math.max(cut, starts.get(name) ?? 0)
      const copies = findOpenings(records, topic)?.[partition]?.done ?? []
      let count = 0
      for (const { first, last } of subtract(between(offset, end), copies)) {
        const range = { topic: topic.source, topicId: topic.sourceId, partition, from: first, to: last + 1 }
        yield* readRange(reading, range, (found) => (count += found.length) > 0)
      }
      return { topic: topic.source, partition, offset, records: count } satisfies StrandedPartition
    }),
    { concurrency: CONCURRENCY }
  )
  return counted.filter((partition) => partition.records > 0)
})

/** Records of another producer before the cut would not be mirrored back, and groups would be moved past them. */
export const checkForeignRecords = Effect.fnUntraced(function*(promotion: Promotion, topics: ReadonlyArray<string>) {
  const { draft, flow } = promotion
  const verified = yield* verifyTopics(promotion, new Set(topics), { stores: false })
  const problem = verified?.problem ?? verified?.partitions.find((one) => one.problem !== null)?.problem ?? null
  if (problem !== null) draft.problems.push(`could not compare the clusters: ${problem}`)
  const foreign = new Set(verified?.partitions.flatMap((one) => one.foreign > 0 ? one.sourceTopics : []))
  if (foreign.size === 0) return
  draft.problems.push(
    `another producer wrote to ${listTopics([...foreign])} on "${flow.target}" before the promotion. ${BY_HAND}`
  )
})

/** `check` for the direction that will open. */
export const checkOpposite = Effect.fnUntraced(function*({ config, draft, flow }: Promotion) {
  const opposite = { ...oppositeOf(flow), enabled: true, opensTopics: draft.topics }
  const [checked] = (yield* checkService({ ...config, flows: [opposite] })).flows
  const problems = checked?.problems ?? []
  const missing = (checked?.rights ?? []).map(describeMissingAcl).filter((message) => !problems.includes(message))
  draft.problems.push(...problems.map((problem) => `flow ${opposite.name}: ${problem}`))
  draft.warnings.push(...missing.map((message) => `flow ${opposite.name}: ${message}`))
})
