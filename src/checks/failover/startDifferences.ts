/** Measures and judges, from a snapshot of the offset map, how the start of each copy differs from that of its source partition. */
import { Effect } from "effect"
import type { FlowClusters } from "../../flow/connect.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { partitionIndexes, partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { type LogPair, measureInSnapshot } from "../../integrity/differences/measure.ts"
import { judgePairs } from "../../integrity/differences/observe.ts"
import { type Retention, toRetention, UNLIMITED } from "../../integrity/differences/retention.ts"
import { listTargets } from "../../offsets/resume.ts"
import type { MirroredPartition, TranslationSnapshot } from "../../offsets/snapshot.ts"
import { listUncomparedChanges } from "../../sync/configs/changedCopies.ts"
import type { ConfigPlan } from "../../sync/configs/configPlan.ts"
import { deletesMore } from "../../topics/topicLimits.ts"
import { countStarts, type JudgedStarts } from "./startFindings.ts"
import type { FailoverSnapshot } from "./snapshot.ts"
import { isComparable } from "./topicInventory.ts"

/** A value that the sync is about to revert, or holds for the operator, is not what the copy is meant to have. */
const findIntendedRetention = ({ changes, held, pairs }: ConfigPlan): Retention =>
  toRetention((config) => {
    const { source: { value: kept = null } = {}, target: { value = null } = {} } = pairs.get(config) ?? {}
    const isUnwanted = [...changes, ...held].some(({ name }) => name === config) && deletesMore(config, value, kept)
    return isUnwanted ? kept : value
  })

export const readStartDifferences = Effect.fnUntraced(function*(
  clusters: Pick<FlowClusters, "source" | "target">,
  { configs, flow, pending, records }: FailoverSnapshot,
  translation: TranslationSnapshot
) {
  const plans = new Map(knownOr(configs, null)?.topics.map(({ plan, target }) => [target, knownOr(plan, null)]))
  const changed = new Set(listUncomparedChanges(records).map(({ topic }) => topic))
  const measure = (mirrored: MirroredPartition, target: TopicPartition) => {
    // Another finding names the topics whose configs are unknown.
    const plan = plans.get(target.topic) ?? null
    if (plan === null) return []
    const isCompacted = plan.pairs.get("cleanup.policy")?.source.value?.includes("compact") === true
    const pair = measureInSnapshot(translation, mirrored, target, { isCompacted })
    if (pair === null || pair.measured.onlyOnSource.length + pair.measured.onlyOnCopy.length === 0) return []
    const sourceRetention = toRetention((name) => plan.pairs.get(name)?.source.value)
    const copyRetention = changed.has(mirrored.topic.source) ? UNLIMITED : findIntendedRetention(plan)
    return [{ ...pair, sourceRetention, copyRetention }]
  }
  const differing = pending.filter(isComparable)
    .flatMap((topic) => partitionIndexes(topic.partitions).map((partition) => ({ topic, partition })))
    .flatMap((mirrored) => listTargets(translation, mirrored).flatMap((target) => measure(mirrored, target)))
  const isShared = (copy: LogPair["copy"], { topic, topicId }: LogPair["source"]): boolean =>
    (translation.origins.get(partitionNameOf(copy))?.length ?? 0) > 1 ||
    translation.isShared(copy.topic, topicId) !== false || translation.isTwoWay(topic) !== false
  const judgedFlow = { ...clusters, records: translation.records, isSynced: flow.control.syncSettings }
  return (yield* judgePairs(judgedFlow, differing)).map(({ copy, judged, measured, source }): JudgedStarts => ({
    topic: source.topic,
    targetTopic: copy.topic,
    partition: source.partition,
    ...countStarts(judged, measured),
    // In a partition that several topics share, no offset divides the records of one from the others.
    ...isShared(copy, source) && { deletableEnd: undefined }
  }))
})
