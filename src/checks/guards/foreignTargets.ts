/**
 * Reports the target topics that the flow does not own (flow/state/ownership.ts). A flow that has run leaves such a topic out, and
 * mirrors the others. A new flow is refused if the topics show that the whole file is a mistake.
 *
 * `claims` comes from the topic refresh. Its `leftOut` are the topics that the flow does not mirror because others use their target
 * topics, and its `appended` are those to which it writes all the same.
 */
import { Effect, Result } from "effect"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { checkHasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import {
  adviseOnSwap,
  describeAppended,
  describeExamined,
  describeLeftOut,
  groupByOwnership
} from "../../topics/foreignTopics.ts"
import { holdsCopies } from "../../flow/state/ownership.ts"
import { listKnownTopics } from "../../topics/targetEvidence.ts"
import type { Facts } from "./facts.ts"
import type { Guard } from "./guard.ts"
import { readControlTopic } from "../../flow/control/otherControlTopics.ts"
import { failIfUnavailable, readOppositeRecords } from "../../topics/otherFlows.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { toTopicState } from "../../flow/state/topicStates.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { listTopics } from "../../util/plural.ts"
import { listEverStoredTopics } from "../../flow/state/identities.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

/** A flow keeps its control topic on its target. One on the source shows that the flow has run the other way. */
const findOwnControlTopic = Effect.fnUntraced(function*({ clusters, flow }: Facts) {
  if (clusters.sourceId === clusters.targetId) return []
  const read = yield* readControlTopic(clusters.source, flow.name)
  if (Result.isFailure(read)) return yield* Effect.as(failIfUnavailable({ unread: [read.failure] }), [])
  const records = read.success
  if (!listEverStoredTopics(records).some(({ clusterId }) => clusterId === clusters.targetId)) return []
  const message =
    `flow ${flow.name} has mirrored in the opposite direction before, from the cluster that is now "${flow.target}". The source and the target may be swapped`
  const remedies = [
    adviseOnSwap(flow),
    { text: "To fail back, restore the file, and run onceover reverse" },
    { text: "To add a flow in the opposite direction, give it another name and group.id" }
  ]
  return [makeFinding("clusters-swapped", aboutFlow(flow.name), message, { remedies })]
})

/**
 * A primary that is rebuilt after a failover loses the control topic which has closed this direction. The reverse flow's is on the
 * source, and still shows where the applications are.
 */
const findLostPrimary = Effect.fnUntraced(function*({ claims, clusters, config, flow, targetTopics, topics }: Facts) {
  // A topic that is left out counts too, because the flow would take its name as soon as someone deletes it.
  const leftOut = claims?.leftOut ?? []
  const inUse = yield* findTopics(clusters.target, leftOut.map(({ target }) => target))
  const onTarget = new Map([...yield* targetTopics, ...inUse])
  if (onTarget.size === 0) return []
  const records = knownOr(yield* readOppositeRecords(flow, clusters.source), new Map<string, string>())
  const history = readHistory(records)
  const lost = [...topics, ...leftOut].filter(({ target }) => {
    const { opened, state } = history.topic(target)
    const isReversed = opened !== undefined && toTopicState(state) !== "promoted"
    const now = onTarget.get(target)
    return isReversed && now !== undefined && wasRecreated(opened.topicId, now.id)
  })
  if (lost.length === 0) return []
  const names = listTopics(lost.map(({ target }) => target))
  const message = `applications have moved to ${names} on "${flow.target}", which has since lost those topics ` +
    "and the flow's control topic. The flow would append old records to the new topics"
  const remedies = [
    { text: `If the applications stay on "${flow.target}", stop the service. "${flow.source}" keeps the lost records` },
    {
      text: `To move them back to "${flow.source}"`,
      command: makeCommand("promote", config.path, { to: flow.source, force: true })
    }
  ]
  return [makeFinding("already-mirrored", aboutFlow(flow.name), message, { remedies })]
})

/** With an unused source, the flow would only take the target's empty topics from the applications that they were made for. */
const isSourceUnused = Effect.fnUntraced(function*({ claims, clusters, topics }: Facts) {
  const leftOut = claims?.leftOut ?? []
  if (leftOut.length === 0 || !leftOut.every(({ ownership }) => ownership.wasSourceUnused === true)) return false
  const hasHadRecords = yield* checkHasHadRecords(clusters.source, topics.map(({ source }) => source))
  return topics.every(({ source }) => hasHadRecords(source) === "never")
})

const findRefusals = Effect.fnUntraced(function*(facts: Facts) {
  const { claims, config, controlLog, flow } = facts
  if (listKnownTopics(controlLog.cached()) !== null || flow.reverses !== undefined) return []
  const swapped = yield* findOwnControlTopic(facts)
  if (swapped.length > 0) return swapped
  const leftOut = claims?.leftOut ?? []
  // Moved keys are a fault of one copy, and the file is right for the others.
  const copied = leftOut.filter(({ ownership }) => holdsCopies(ownership) && ownership.hasMovedKeys !== true)
  const refused = (yield* isSourceUnused(facts)) ? leftOut : copied
  if (refused.length === 0) return yield* findLostPrimary(facts)
  return groupByOwnership(refused).map((same) => describeLeftOut(config, flow, same))
})

export const mistakenFlow: Guard = {
  task: "new flow",
  subject: "whether others use the target topics",
  when: "start",
  run: Effect.fnUntraced(function*(facts) {
    const refusals: ReadonlyArray<Finding> = yield* findRefusals(facts)
    return { findings: [...refusals, ...facts.claims ? describeExamined(facts.flow, facts.claims) : []] }
  })
}

export const foreignTargets: Guard = {
  task: "topics in use",
  subject: "whether others use the target topics",
  when: "refresh",
  required: true,
  run: ({ claims, config, flow }) =>
    Effect.succeed({
      findings: [
        ...claims?.leftOut.map((one) => describeLeftOut(config, flow, [one])) ?? [],
        ...describeAppended(config, flow, claims?.appended ?? [])
      ]
    })
}
