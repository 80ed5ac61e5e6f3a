/** What a job reports about the records that it has dead-lettered or skipped. A few bad records do not fail it, but a useless transform does. */
import { Effect } from "effect"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { adviseOnDeadLetters } from "../../flow/findings/deadLetterRemedy.ts"
import { describeFinding } from "../../flow/findings/finding.ts"
import { findLastGeneration } from "../../flow/state/replays.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import { describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { FlowTopics } from "../../topics/flowTopics.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { CLEANUP_POLICY } from "../../topics/topicLimits.ts"
import { pluralize } from "../../util/plural.ts"

const DEAD_LETTERED = "sent to the dead-letter topic"
const SKIPPED = "skipped, because errors.tolerance is all"

const describeFate = (records: number, fate: string): string =>
  `${pluralize(records, "record was", "records were")} ${fate}`

/** `isComplete`: no error follows. */
export const describeCaughtUp = ({ deadLettered, skipped }: FlowState, isComplete: boolean): string => {
  const fates = [
    ...deadLettered > 0 ? [describeFate(deadLettered, DEAD_LETTERED)] : [],
    ...skipped > 0 ? [describeFate(skipped, SKIPPED)] : []
  ]
  if (!isComplete) {
    return ["caught up, except for the topics and partitions in the errors that follow", ...fates].join("; ")
  }
  return fates.length === 0
    ? "caught up: every record that the source had at the start is mirrored"
    : `caught up: ${fates.join(" and ")}; every other record that the source had at the start is mirrored`
}

/** Names the transform that has only failed on the source topic, or returns null if there is none. */
const findCulprit = ({ partitions, transformCalls }: FlowState, topic: string): string | null => {
  const results = transformCalls.listResults(topic)
  const [name] = results.entries().find(([, result]) => result === "only failed") ?? []
  if (name !== undefined) return `transform "${name}"`
  // A record can also fail outside a transform's own call, as in its predicate.
  const hasWorked = results.size > 0 || partitions.values().some((at) => at.topic === topic && at.mirrored > 0)
  return hasWorked ? null : "a transform"
}

type JobFlow = Pick<ConnectedFlow, "clusters" | "config" | "controlLog" | "flow">

/** On either cluster. Null if that could not be determined. */
const checkIsCompacted = Effect.fnUntraced(function*({ clusters }: JobFlow, { source, target }: MirroredTopic) {
  const described = [
    (yield* describeTopicConfigs(clusters.source, [source], [CLEANUP_POLICY])).get(source),
    (yield* describeTopicConfigs(clusters.targetAdmin, [target], [CLEANUP_POLICY])).get(target)
  ]
  const policies = described.map((one) => one?.ok === true ? valuesOf(one.settings).get(CLEANUP_POLICY) : undefined)
  if (policies.some((policy) => policy?.includes("compact") === true)) return true
  return policies.includes(undefined) ? null : false
}, Effect.orElseSucceed(() => null))

const adviseOnFailed = Effect.fnUntraced(function*(job: JobFlow, topic: string, mirrored: MirroredTopic | undefined) {
  const { config: { path }, controlLog, flow } = job
  if (flow.deadLetter === null) {
    return {
      text: "Correct the transform or its settings. To list the records that the target lacks",
      command: makeCommand("verify", path, { flow: flow.name, topics: topic.replaceAll(".", "[.]") })
    }
  }
  const isCompacted = mirrored === undefined ? null : yield* checkIsCompacted(job, mirrored)
  const lastGeneration = findLastGeneration(controlLog.cached(), mirrored ? listSourcePartitions(mirrored) : [])
  return adviseOnDeadLetters(
    "Correct the transform or its settings. To mirror those records then",
    flow,
    { topic, isCompacted, lastGeneration },
    (options) => makeCommand("replay", path, { flow: flow.name, ...options })
  )
})

/** One message for each topic on which a transform has failed, and has never succeeded in this run. */
export const listFailedTopics = Effect.fnUntraced(
  function*(job: JobFlow, state: FlowState, topics: Pick<FlowTopics, "find">) {
    const messages: Array<string> = []
    for (const [topic, records] of state.transformCalls.leftOut) {
      const culprit = findCulprit(state, topic)
      if (culprit === null) continue
      const fate = describeFate(records, job.flow.deadLetter === null ? SKIPPED : DEAD_LETTERED)
      const message = `${culprit} has failed on ${topic}, and has never succeeded there in this run: ${fate}`
      const remedy = yield* adviseOnFailed(job, topic, topics.find(topic))
      messages.push(describeFinding({ message: `${message}. The log has the errors`, remedies: [remedy] }))
    }
    return messages
  }
)
