/** The first topic refresh (topics/refreshTopics.ts): it selects the topics, creates their target topics, and runs its guards. */
import { Effect } from "effect"
import { checkGuards } from "../../checks/guards/runner.ts"
import { findUnsafeTopics } from "../../checks/guards/unsafeTopics.ts"
import { aboutFlow, type Finding, makeFindings } from "../../flow/findings/finding.ts"
import { describeUndecided } from "../../topics/foreignTopics.ts"
import { findUndecidedLoops } from "../../topics/oppositeFlows.ts"
import type { FlowStep, PreviewedFlow } from "./step.ts"
import { planTargetTopics } from "./targetTopics.ts"

/** Reports the topics that were recreated or would be left out, and a flow that has none at all. */
const reportSelection = ({ flow, mapping }: PreviewedFlow): ReadonlyArray<Finding> => {
  const { claims, found, lookup, selected, topics } = mapping
  const about = aboutFlow(flow.name)
  const recreated = found.flatMap(({ resolution }) => {
    if (resolution.kind === "paused") return [resolution.reason]
    return resolution.kind === "recreated" ? [resolution.message] : []
  })
  const leftOut = [...selected.leftOut, ...lookup.undecided]
    .map(({ reason, topic }) => `topic ${topic} is not mirrored: ${reason}`)
  const isEmpty = topics.length + claims.leftOut.length + claims.undecided.length === 0
  const unmatched = isEmpty ? ["the flow matches no source topic that the mirror may describe"] : []
  return [
    ...makeFindings("source-recreated", about, recreated),
    ...makeFindings("topic-left-out", about, leftOut),
    ...makeFindings("nothing-to-mirror", about, unmatched)
  ]
}

export const topicRefresh: FlowStep = {
  plan: Effect.fnUntraced(function*(previewed) {
    const { binding, mapping } = previewed
    const unsafe = yield* findUnsafeTopics(previewed, binding, mapping.topics)
    const undecided = [...mapping.claims.undecided, ...yield* findUndecidedLoops(previewed, mapping)]
    const { changes, findings } = yield* planTargetTopics(previewed)
    // The plan of the start guards has reported the topics that are left out because others use their target topics.
    const selection = { ...previewed.selection, claims: { ...mapping.claims, leftOut: [] } }
    return {
      changes,
      findings: [...reportSelection(previewed), ...unsafe, ...undecided.map(describeUndecided), ...findings],
      laterFindings: yield* checkGuards(previewed, selection, "refresh")
    }
  }),
  start: Effect.fnUntraced(function*({ controlLog, results, topics }) {
    yield* topics.firstRefresh
    yield* controlLog.write(results.guardRecords)
  })
}
