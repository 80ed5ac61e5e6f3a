/** The findings about topics that the target lacks, or has otherwise than the source. Pure. */
import { offsetModeOf } from "../../config/offsetMode.ts"
import { makeCommand, makeFullReplay } from "../../flow/findings/commandText.ts"
import { aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { canRefill, isRefilled } from "../../topics/refillGate.ts"
import { describeWithheld } from "../../topics/withheldTopics.ts"
import { findApplicationHeartbeats } from "./heartbeatTopics.ts"
import { isInScope } from "./scope.ts"
import { type FailoverSnapshot, listUsedTopics, type TopicSnapshot } from "./snapshot.ts"
import type { FlowTopic } from "./topicInventory.ts"
import { inOrder, toSteps } from "../../flow/findings/remedy.ts"
import { reportHiddenTopic } from "../../progress/lag/hiddenTopics.ts"

const adviseOnMissing = (
  { file, flow, records }: TopicSnapshot,
  topic: FlowTopic
): ReadonlyArray<Remedy> => {
  const { isStored, onSource, source, state } = topic
  const options = { flow: flow.name, topic: source }
  if (onSource === "unknown") return [{ text: `Create it on "${flow.target}" before its clients start` }]
  if (!flow.enabled) return [{ text: "Enable the flow" }]
  if (state === "paused") {
    const command = makeCommand("resume", file, options)
    if (!isStored || offsetModeOf(flow).resumesFromTarget || isRefilled(flow, records, topic)) {
      return [{ text: "To mirror it", command }]
    }
    return toSteps("To mirror it again", [makeFullReplay(file, flow.name, source), command])
  }
  const run = { text: `Run the flow, which creates it${isStored ? " again" : ""}, and fix what its status reports` }
  return isStored && canRefill(flow, records, topic) && !isRefilled(flow, records, topic)
    ? inOrder({ text: `To get its records back too, set on.target.recreated: refill in ${file}` }, run)
    : [run]
}

const assessTopic = (snapshot: TopicSnapshot, topic: FlowTopic): ReadonlyArray<Finding> => {
  const { flow } = snapshot
  const { isStored, onSource, source, state, target, targetPartitions } = topic
  if (onSource === "hidden") return [reportHiddenTopic(flow, source)]
  if (onSource === "deleted") {
    const message =
      `"${flow.source}" no longer lists ${source}, and confirms that it was deleted. Its copy stays on "${flow.target}"`
    return targetPartitions === null ? [] : [makeFinding("source-topic-gone", aboutTopic(source), message)]
  }
  // The flow creates a new topic at its next refresh, and a planned promotion runs the flow first.
  const isAboutToBeCreated = !isStored && state === "mirroring" && flow.enabled
  if (targetPartitions !== null || isAboutToBeCreated) return []
  const message =
    `"${flow.target}" has no topic ${target}, or the mirror may not DESCRIBE it. It may lack every record of ${source}`
  return [
    makeFinding("target-topic-missing", aboutTopic(source), message, { remedies: adviseOnMissing(snapshot, topic) })
  ]
}

const findHiddenPromoted = ({ flow, promoted }: TopicSnapshot): ReadonlyArray<Finding> =>
  promoted.filter(({ onSource }) => onSource === "hidden").map(({ source }) => {
    const message =
      `could not check ${source} for records past the cut: "${flow.source}" neither lists it nor confirms its deletion`
    return makeFinding("not-checked", aboutTopic(source), message, reportHiddenTopic(flow, source))
  })

const findUnmirrored = ({ file, flow, inventory, scope }: TopicSnapshot): ReadonlyArray<Finding> =>
  [...inventory.withheld?.map((one) => describeWithheld(file, flow, one)) ?? [], ...inventory.inUse ?? []]
    .filter(({ subject }) => isInScope(flow, scope, subject.name))

export const assessTopics = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => [
  ...listUsedTopics(snapshot).flatMap((topic) => assessTopic(snapshot, topic)),
  ...findHiddenPromoted(snapshot),
  ...findUnmirrored(snapshot),
  ...findApplicationHeartbeats(snapshot),
  ...snapshot.unequal.padded,
  ...snapshot.unequal.differing
]
