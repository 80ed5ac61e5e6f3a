/** What a job reports about the records that it has dead-lettered or skipped. A few bad records do not fail it, but a useless transform does. */
import { makeCommand } from "../../flow/findings/commandText.ts"
import { describeFinding } from "../../flow/findings/finding.ts"
import type { FlowState } from "../../flow/status/flowState.ts"
import { pluralize } from "../../util/plural.ts"
import type { FlowHandle } from "../flowHandle.ts"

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

/** One message for each topic on which a transform has failed, and has never succeeded in this run. */
export const listFailedTopics = (handle: FlowHandle, path: string): ReadonlyArray<string> =>
  [...handle.state.transformCalls.leftOut].flatMap(([topic, records]) => {
    const culprit = findCulprit(handle.state, topic)
    if (culprit === null) return []
    const { deadLetter, name: flow } = handle.flow
    const fate = describeFate(records, deadLetter === null ? SKIPPED : DEAD_LETTERED)
    const remedy = deadLetter === null
      ? {
        text: "Correct the transform or its settings. To list the records that the target lacks",
        command: makeCommand("verify", path, { flow, topics: topic.replaceAll(".", "[.]") })
      }
      : {
        text: "Correct the transform or its settings. To mirror those records then",
        command: makeCommand("replay", path, { flow, topic, "dead-letters": true, yes: true })
      }
    const message = `${culprit} has failed on ${topic}, and has never succeeded there in this run: ${fate}`
    return describeFinding({ message: `${message}. The log has the errors`, remedies: [remedy] })
  })
