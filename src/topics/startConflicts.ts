/** Reports the topics whose start depends on the order of the keys in topic.start, which Helm and other tools change. Pure. */
import { findStartConflict, type StartConflict } from "../config/flowStart.ts"
import type { ResolvedFlow } from "../config/types.ts"
import { aboutFlow, type Finding, makeFinding, type Remedy } from "../flow/findings/finding.ts"
import { listTopics } from "../util/plural.ts"

const REMEDIES: ReadonlyArray<Remedy> = [
  { text: "Before the flow first runs, give each topic a key that is its name, or use patterns that do not overlap" },
  {
    text:
      "The flow keeps a start that it has stored. If that start is too late, onceover replay mirrors the earlier records"
  }
]

const describeConflict = ({ unused, used }: StartConflict): string =>
  `"${used[0]}: ${used[1]}" applies only because it precedes "${unused[0]}: ${unused[1]}"`

/** `topics` are those whose start the flow has not stored yet. Returns one finding for each pair of keys. */
export const reportStartConflicts = (flow: ResolvedFlow, topics: ReadonlyArray<string>): ReadonlyArray<Finding> => {
  const conflicts = topics.flatMap((topic) => {
    const conflict = findStartConflict(flow, topic)
    return conflict === null ? [] : [{ topic, description: describeConflict(conflict) }]
  })
  return Array.from(Map.groupBy(conflicts, ({ description }) => description), ([description, same]) => {
    const names = listTopics(same.map(({ topic }) => topic))
    const message =
      `the keys of topic.start disagree about ${names}: ${description}, and Helm and other tools sort keys`
    return makeFinding("start-ambiguous", aboutFlow(flow.name), message, { remedies: REMEDIES })
  })
}
