/** The stages that copy the last schemas of the promoted topics, and hand their subjects over to the target's producers. */
import { Effect } from "effect"
import { permits } from "../../state/commandRecords/topicStates.ts"
import { isComparable, toNames } from "../../tasks/failover/topicInventory.ts"
import { requireKnown } from "../../state/findings/observed.ts"
import { buildChain } from "../../records/transforms/build.ts"
import { toFailures } from "../../../commands/commandRun.ts"
import type { Stage } from "../../../commands/promote/promotion.ts"
import { CommandError } from "../../state/commandRecords/sender.ts"

const loadSteps = Effect.promise(() => import("../../tasks/schemas/failover.ts"))

/** Fails if a schema cannot be copied, because the flow could not be drained then. */
export const copySchemas: Stage = Effect.fnUntraced(function*({ config, flow, onStep, reader, request }, { topics }) {
  if (flow.schemas === null || request.dryRun || !flow.enabled || topics.pending.length === 0) return {}
  onStep("copying the remaining schemas")
  const all = topics.inventory.topics.filter(isComparable)
  const copied = new Set(toNames(topics.pending.filter(({ state }) => permits(state, "schemas"))))
  const clusters = yield* requireKnown(reader.clusters)
  const options = { clusters, chain: yield* buildChain(flow.transforms), topics: () => all }
  const { copyRemainingSchemas } = yield* loadSteps
  const problems = yield* copyRemainingSchemas(config, flow, options, (topic) => copied.has(topic))
  return problems.length === 0 ? {} : yield* new CommandError({ what: problems.join("\n") })
})

/** Must follow the change of state, after which no process puts the subjects into IMPORT mode again. */
export const releaseSubjects: Stage = Effect.fnUntraced(function*({ config, flow, onStep }, { topics }) {
  const promoted = [...topics.pending, ...topics.promoted]
  if (flow.schemas?.mode !== "preserve-ids" || promoted.length === 0) return {}
  onStep("making the subjects writable")
  const options = { chain: yield* buildChain(flow.transforms), topics: () => promoted }
  const { makeSubjectsWritable } = yield* loadSteps
  const problems = yield* makeSubjectsWritable(config, flow, options)
  return { findings: problems.flatMap((what) => toFailures(flow, new CommandError({ what }))) }
})
