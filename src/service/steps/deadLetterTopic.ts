/** Creates the dead-letter topic. The flow does not start without it, unless the error is retriable. */
import { Effect } from "effect"
import { FlowStopped } from "../../flow/errors.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import type { Change } from "../../kafka/admin/changes.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { planTopics, validateTopicPlan } from "../../kafka/admin/topicPlan.ts"
import type { BrokerError } from "../../kafka/wire/errors.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"
import { storeDeadLetterStart } from "../../progress/lag/deadLetterWatch.ts"
import { makeDeadLetterPlanner } from "../../topics/deadLetterTopic.ts"
import { dropFinalPeriod } from "../../util/text.ts"
import type { FlowStep } from "./step.ts"
import { adviseOnCreation } from "./targetTopics.ts"

const describeRejection = (topic: string, { message }: BrokerError): string =>
  `could not create the dead-letter topic ${topic}: ${message}`

export const deadLetterTopic: FlowStep = {
  plan: Effect.fnUntraced(function*(previewed) {
    const { clusters: { targetAdmin }, flow, mapping } = previewed
    if (flow.deadLetter === null) return {}
    const { replicationFactor, topic: name } = flow.deadLetter
    const spec = { name, partitions: 1 }
    const validate = Effect.gen(function*() {
      const planner = makeDeadLetterPlanner(previewed, () => mapping.topics)
      const plan = yield* planTopics(targetAdmin, [spec], yield* findTopics(targetAdmin, [name]), planner)
      return yield* validateTopicPlan(targetAdmin, plan, replicationFactor)
    })
    // A denied Metadata request must not abort the report, which names the missing ACLs.
    const { changes, errors } = yield* Effect.catchTag(
      validate,
      "BrokerError",
      (error) => Effect.succeed({ changes: new Map<string, Change>(), errors: new Map([[name, error]]) })
    )
    const error = errors.get(name)
    if (error === undefined || isRetriable(error)) return { changes: [...changes.values()] }
    const message = dropFinalPeriod(describeRejection(name, error))
    const remedies = yield* adviseOnCreation(previewed, error, spec, "errors.deadletterqueue.topic.replication.factor")
    return { findings: [makeFinding("topic-not-creatable", aboutFlow(flow.name), message, { remedies })] }
  }),
  start: Effect.fnUntraced(function*({ clusters, controlLog, flow, outputs }) {
    const error = yield* outputs.ensureDeadLetterTopicAtStart
    if (error !== null) return yield* new FlowStopped({ what: describeRejection(flow.deadLetter?.topic ?? "", error) })
    yield* storeDeadLetterStart(clusters.target, flow, controlLog)
  })
}
