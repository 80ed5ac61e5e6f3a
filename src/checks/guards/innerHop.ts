/**
 * Refuses a flow within one cluster that is part of a ring of flows, such as east to east, east to west, and west to east.
 *
 * The provenance header stops a loop, but it is valid only in the topic for which it was written. A flow within one cluster passes
 * it on unchanged to another topic, so the next flow would take each copy for a new record.
 */
import { Effect } from "effect"
import { listTopics } from "../../util/plural.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { isInnerHopOfRing } from "../../topics/topology.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"

export const innerHop: Guard = {
  task: "ring",
  subject: "whether the flow is part of a ring",
  when: "start",
  run: ({ clusters, config, flow, topics }) =>
    Effect.sync(() => {
      if (clusters.sourceId !== clusters.targetId || clusters.sharesId === true) return NO_FINDINGS
      // The topics may not exist yet.
      const names = new Set([...flow.topicMapping.keys(), ...flow.topics, ...topics.map(({ source }) => source)])
      const looping = [...names].filter((name) => isInnerHopOfRing(config, flow, name))
      if (looping.length === 0) return NO_FINDINGS
      const listed = listTopics(looping)
      const message =
        `this flow copies ${listed} within one cluster, and other flows of the file bring the copies back ` +
        "through another cluster. The provenance header cannot stop such a loop"
      const remedies = [{
        text: "Let the flow that leaves this cluster read the original topics instead of this flow's copies"
      }]
      return { findings: [makeFinding("loop-refused", aboutFlow(flow.name), message, { remedies })] }
    })
}
