/** Warns about topics that other flows in the config file copy back to the source while the provenance header is disabled. */
import { Effect } from "effect"
import { loopsBack } from "../../topics/topology.ts"
import type { Guard } from "./guard.ts"
import { aboutTopic, makeFinding } from "../../flow/findings/finding.ts"

const ADD_HEADER = { text: "To mirror both ways, set provenance.header.enabled: true" }
const EXCLUDE = { text: "To mirror one way, add the topic to topics.exclude of one flow" }

export const endlessLoops: Guard = {
  task: "loops",
  subject: "for replication loops",
  when: "refresh",
  intervalMs: Infinity,
  run: ({ config, flow, topics }) =>
    Effect.sync(() => ({
      findings: topics.filter(({ source }) => !flow.control.provenance && loopsBack(config, flow, source)).map((
        topic
      ) =>
        makeFinding(
          "endless-loop",
          aboutTopic(topic.source),
          `topic ${topic.source} loops back to "${flow.source}" from ${topic.target} through other flows of this file, so its records are copied endlessly: provenance.header.enabled is false`,
          { remedies: [ADD_HEADER, EXCLUDE] }
        )
      )
    }))
}
