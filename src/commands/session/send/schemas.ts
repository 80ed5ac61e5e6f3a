/** Copies the last schemas of the promoted topics, and hands their subjects over to the target's producers. */
import { Effect } from "effect"
import { permits } from "../../../flow/state/topicStates.ts"
import { isComparable, toNames } from "../../../checks/failover/topicInventory.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import { CommandError } from "../../../flow/commands/sender.ts"
import type { TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import type { SendContext } from "../context.ts"
import { toFailures } from "../errors.ts"

const loadSteps = Effect.promise(() => import("../../../sync/schemas/failover.ts"))

/** Fails if a schema cannot be copied, because the flow could not be drained then. */
export const copySchemas = Effect.fnUntraced(
  function*({ config, flow, onStep, reader }: SendContext, topics: TopicSnapshot) {
    if (flow.schemas === null) return []
    onStep("copying the remaining schemas")
    const all = topics.inventory.topics.filter(isComparable)
    const copied = new Set(toNames(topics.pending.filter(({ state }) => permits(state, "schemas"))))
    const clusters = yield* requireKnown(reader.clusters)
    const options = { clusters, topics: () => all }
    const { copyRemainingSchemas } = yield* loadSteps
    const problems = yield* copyRemainingSchemas(config, flow, options, (topic) => copied.has(topic))
    return problems.length === 0 ? [] : yield* new CommandError({ what: problems.join("\n") })
  }
)

/** Must follow the change of state, after which no process puts the subjects into IMPORT mode again. */
export const releaseTargetSubjects = Effect.fnUntraced(
  function*({ config, flow, onStep }: SendContext, topics: TopicSnapshot) {
    const promoted = [...topics.pending, ...topics.promoted]
    if (flow.schemas?.mode !== "preserve-ids" || promoted.length === 0) return []
    onStep("making the subjects writable")
    const options = { topics: () => promoted }
    const { makeSubjectsWritable } = yield* loadSteps
    const problems = yield* makeSubjectsWritable(config, flow, options)
    return problems.flatMap((what) => toFailures(flow, new CommandError({ what })))
  }
)
