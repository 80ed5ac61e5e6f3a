/**
 * Refuses a flow whose start would close a loop with an opposite flow (topics/oppositeFlows.ts). If only a further topic of a flow
 * would loop, the topic refresh leaves that topic out.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { leaderGroupId } from "../../flow/control/leader.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { ADD_HEADER_TO_RENAMED, describeLoop, findLoops, type FlowLoop, hasRoute } from "../../topics/oppositeFlows.ts"
import { listTopics } from "../../util/plural.ts"
import { ADVISORY, type Guard } from "./guard.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"

const reportLoop = (code: "loop-refused" | "endless-loop", flow: ResolvedFlow, loop: FlowLoop) => {
  const message = describeLoop(flow, loop, listTopics(loop.topics.map(({ source }) => source)))
  const remedies = [
    { text: "The source and the target may be swapped in this file. If so, correct that" },
    { text: `To fail back, run onceover reverse with the file of flow ${loop.name} instead of running a second flow` },
    {
      text: loop.isRenamed === true
        ? `To mirror both ways at once, ${ADD_HEADER_TO_RENAMED}. That removes the prefix from their other copies`
        : "To mirror both ways at once, set provenance.header.enabled: true on both flows, and restart the other one first"
    },
    ...loop.state === "running"
      ? []
      : [{ text: `If flow ${loop.name} will not run again, run onceover retire with its file` }],
    ...loop.state === "unknown"
      ? [{
        text: `To let this flow see whether that one runs, grant DESCRIBE on group ${
          leaderGroupId(loop.name)
        } on "${flow.source}"`
      }]
      : []
  ]
  return makeFinding(code, aboutFlow(flow.name), message, { remedies })
}

/** The topic refresh holds back the topics of a loop that is only possible. */
const selectCertain = (loops: ReadonlyArray<FlowLoop>) => loops.filter(({ unread }) => unread === undefined)

export const oppositeFlow: Guard = {
  task: "opposite flow",
  subject: "whether another flow mirrors the topics back",
  when: "start",
  run: Effect.fnUntraced(function*(facts) {
    const { controlLog, flow, topics } = facts
    const records = controlLog.cached()
    const isMirrored = (topic: MirroredTopic): boolean => hasRoute(records, topic)
    const isNew = !topics.some(isMirrored)
    const loops = selectCertain(yield* findLoops(facts, facts)).filter((loop) => isNew || loop.topics.some(isMirrored))
    return { findings: loops.map((loop) => reportLoop("loop-refused", flow, loop)) }
  })
}

/** For a flow whose filter may drop the copies, and for `check`, which sees the topics before a refresh leaves any out. */
export const laterOppositeFlow: Guard = {
  ...ADVISORY,
  task: "later opposite flow",
  subject: "whether another flow has begun to mirror the topics back",
  logLevel: "error",
  run: (facts) =>
    Effect.map(findLoops(facts, facts, { includesPossible: true }), (loops) => ({
      findings: selectCertain(loops).map((loop) => reportLoop("endless-loop", facts.flow, loop))
    }))
}
