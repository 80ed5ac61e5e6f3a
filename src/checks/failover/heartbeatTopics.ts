/** A failover leaves MirrorMaker 2's heartbeat topics out. It goes by their names, and reports those that may be an application's. Pure. */
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { HEARTBEATS, isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { listTopicsOf } from "./groupInventory.ts"
import type { FailoverSnapshot, TopicSnapshot } from "./snapshot.ts"
import { isPromoted, toNames } from "./topicInventory.ts"

/** Those that the file selects. */
export const listHeartbeatTopics = ({ flow, inventory, scope }: TopicSnapshot): ReadonlyArray<string> => {
  if (scope.topics !== null) return []
  const mirrored = inventory.topics.filter((topic) => topic.onSource !== "deleted" && !isPromoted(topic))
  // A reversed flow does not adopt them.
  const unadopted = inventory.others.filter(({ kind }) => kind === "opposite").map(({ name }) => name)
  return [...toNames(mirrored), ...unadopted].filter((topic) => isHeartbeatTopic(flow, topic))
}

const advise = ({ file, flow, inventory }: TopicSnapshot, topic: string): Remedy => {
  const options = { flow: flow.name, topic }
  if (flow.replicationPolicy !== "identity") {
    return { text: "If an application uses it, promote it by name", command: makeCommand("promote", file, options) }
  }
  const mapping = `map ${topic} to itself in topic.mapping`
  const mirrored = inventory.topics.find(({ isStored, source }) => source === topic && isStored)
  if (mirrored === undefined) return { text: `If an application uses it, ${mapping}` }
  const deletion = `delete its copy ${mirrored.target} on "${flow.target}"`
  return {
    text:
      `If an application uses it, stop the flow, ${mapping}, and ${deletion}. To mirror it under its own name at the next start`,
    command: makeCommand("replay", file, { ...options, from: "earliest", yes: true })
  }
}

export const findApplicationHeartbeats = (snapshot: FailoverSnapshot): ReadonlyArray<Finding> => {
  // A repeated command prints the findings of the first.
  if (snapshot.pending.length === 0 && snapshot.promoted.length > 0) return []
  const groups = knownOr(snapshot.groups, null)?.groups.filter(({ exclusion }) => exclusion === null) ?? []
  const mayHaveApplication = (topic: string): boolean => {
    const contents = snapshot.inventory.heartbeats?.get(topic)
    if (contents === "heartbeats") return false
    if (contents === "other") return true
    return (contents !== "empty" && topic !== HEARTBEATS) || groups.some((group) => listTopicsOf(group).has(topic))
  }
  return listHeartbeatTopics(snapshot).filter(mayHaveApplication).map((topic) => {
    const isUnread = snapshot.inventory.heartbeats?.get(topic) === "unknown"
    const message =
      `${topic} is named like a heartbeat topic of MirrorMaker 2, so a failover neither checks it nor moves its groups. ` +
      (isUnread ? "Its records could not be read" : "It is empty, or has other records than heartbeats")
    return makeFinding("taken-for-heartbeats", aboutTopic(topic), message, { remedies: [advise(snapshot, topic)] })
  })
}
