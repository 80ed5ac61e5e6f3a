/**
 * Handles a flow that can reorder the records of a partition. Compaction keeps the last record of each key, so reordering can leave
 * an old value on the target permanently. A compacted topic is therefore left out, unless the file accepts that with `ordering: none`.
 */
import { Effect } from "effect"
import { describeTopicConfigs, type TopicConfigResult } from "../../kafka/admin/describeConfigs.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { listTopics } from "../../util/plural.ts"
import { whyUnordered } from "../../mirror/ordering.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { BindingName } from "../../txn/binding.ts"
import { ADVISORY, type Guard, NO_FINDINGS } from "./guard.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding, makeFindings } from "../../flow/findings/finding.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { USE_CONSUMER_MODE } from "../../flow/requirements.ts"
import { CLEANUP_POLICY } from "../../topics/topicLimits.ts"

const isCompacted = (config: TopicConfigResult | undefined): boolean =>
  config?.ok === true &&
  config.settings.some(({ name, value }) => name === CLEANUP_POLICY && value?.includes("compact") === true)

/** One finding for each topic that must be left out, because it or its copy is compacted. */
export const findUnorderable = Effect.fnUntraced(function*(
  { binding, clusters, flow }: Pick<ConnectedFlow, "clusters" | "flow"> & { readonly binding: BindingName },
  topics: ReadonlyArray<MirroredTopic>
): Effect.fn.Return<ReadonlyArray<Finding>, WireError> {
  const reason = flow.ordering === "none" ? null : whyUnordered(flow, binding)
  if (reason === null) return []
  const onSource = yield* describeTopicConfigs(clusters.source, topics.map(({ source }) => source), [CLEANUP_POLICY])
  const onTarget = yield* describeTopicConfigs(clusters.targetAdmin, topics.map(({ target }) => target), [
    CLEANUP_POLICY
  ])
  const remedies = [USE_CONSUMER_MODE, { text: "To accept that risk, set ordering: none" }]
  // No application reads a heartbeat's last value.
  return topics.filter(({ source }) => !isHeartbeatTopic(flow, source)).flatMap(({ source, target }) => {
    const compacted = isCompacted(onSource.get(source)) ? source : isCompacted(onTarget.get(target)) ? target : null
    if (compacted === null) return []
    const message = `${compacted} is compacted, and a key could end with an old value on "${flow.target}": ${reason}`
    return [makeFinding("order-required", aboutTopic(source), message, { remedies })]
  })
})

export const partitionOrder: Guard = {
  ...ADVISORY,
  task: "ordering",
  subject: "which topics are compacted, although partition order is not kept",
  run: Effect.fnUntraced(function*({ binding, flow, sourceConfigs, targetConfigs, topics }) {
    const reason = binding === null ? null : whyUnordered(flow, binding)
    if (reason === null) return NO_FINDINGS
    const onSource = yield* sourceConfigs
    const onTarget = yield* targetConfigs
    const atRisk: Array<string> = []
    const unknown: Array<string> = []
    for (const { source, target } of topics) {
      if (isCompacted(onSource.get(source)) || isCompacted(onTarget.get(target))) atRisk.push(source)
      else if (onSource.get(source)?.ok !== true) unknown.push(source)
    }
    const remedy = binding === "ledger"
      ? "ordering: partition"
      : "exactly-once with the ledger and ordering: partition, or group.protocol: consumer with a new group.id, which mirrors every record again"
    const messages = [
      `partition order is not kept: ${reason}. To keep it, use ${remedy}`,
      ...atRisk.length === 0 || flow.ordering !== "none" ? [] : [
        `without partition order, a key of these compacted topics can end with an old value on "${flow.target}": ${
          atRisk.toSorted().join(", ")
        }`
      ],
      ...unknown.length === 0 ? [] : [
        `could not read cleanup.policy of ${
          listTopics(unknown)
        } on "${flow.source}"; a compacted topic needs partition order`
      ]
    ]
    return { findings: makeFindings("order-not-kept", aboutFlow(flow.name), messages) }
  })
}
