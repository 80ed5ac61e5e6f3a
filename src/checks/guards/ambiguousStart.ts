/** Warns before the flow stores a start that depends on the order of keys. The topic refresh does so for topics that appear later. */
import { Effect } from "effect"
import { reportStartConflicts } from "../../topics/startConflicts.ts"
import type { Guard } from "./guard.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

export const ambiguousStart: Guard = {
  task: "topic.start",
  subject: "whether the keys of topic.start agree",
  when: "start",
  run: ({ controlLog, flow, topics }) =>
    Effect.sync(() => {
      const history = readHistory(controlLog.cached())
      const unseen = topics.filter((topic) => history.source(topic).start === undefined)
      return { findings: reportStartConflicts(flow, unseen.map(({ source }) => source)) }
    })
}
