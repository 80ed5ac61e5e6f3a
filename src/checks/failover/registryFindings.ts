/**
 * Reports a schema registry whose schemas a failover would leave behind. Only its log shows that the source has one, and nothing
 * shows which registry the clients will use on the target, so the operator has to state that. Pure.
 */
import { REGISTRY_TOPIC } from "../../catalog/codes/topics.ts"
import { adviseReload } from "../../config/noFile.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { aboutTopic, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { inOrder } from "../../flow/findings/remedy.ts"
import { movesAnything, type TopicSnapshot } from "./snapshot.ts"
import type { TopicInventory } from "./topicInventory.ts"

/** A registry on the target can read a copy of the log that has the same name. */
const isRegistryLeftBehind = ({ others, topics }: TopicInventory): boolean =>
  others.some(({ kind, name }) => name === REGISTRY_TOPIC && kind === "left-out") ||
  topics.some(({ onSource, source, target }) =>
    source === REGISTRY_TOPIC && onSource === "present" && target !== source
  )

const listRemedies = ({ file, flow, inventory }: TopicSnapshot): ReadonlyArray<Remedy> => {
  const hasRun = inventory.topics.some(({ isStored }) => isStored)
  const reload = hasRun ? `, and ${adviseReload(file)}` : ""
  // Equal offsets rule out any change to a record.
  const mode = offsetModeOf(flow).keepsOffsets ? "preserve-ids" : "translate-ids"
  const mirror = {
    text:
      `If "${flow.target}" has its own registry, set schema.registry.url for both clusters and schemas.mode: ${mode} in ${file}${reload}`
  }
  const verify = {
    text: "The earlier copies keep their ids. To find those that must be mirrored again",
    command: makeCommand("verify", file, { flow: flow.name })
  }
  const accept = {
    text:
      `If this was intended, because both clusters' clients share one registry or another tool copies the schemas, add schemas-not-mirrored:${REGISTRY_TOPIC} to failover.accept in ${file}${reload}`
  }
  return [...hasRun ? inOrder(mirror, verify) : [mirror], accept]
}

export const findUnmirroredSchemas = (snapshot: TopicSnapshot): ReadonlyArray<Finding> => {
  const { flow, inventory } = snapshot
  if (flow.schemas !== null || !movesAnything(snapshot) || !isRegistryLeftBehind(inventory)) return []
  const message =
    `"${flow.source}" has a schema registry (topic ${REGISTRY_TOPIC}), but the flow copies no schemas. With another registry, consumers on "${flow.target}" would decode records with the wrong schema, or fail`
  return [
    makeFinding("schemas-not-mirrored", aboutTopic(REGISTRY_TOPIC), message, { remedies: listRemedies(snapshot) })
  ]
}
