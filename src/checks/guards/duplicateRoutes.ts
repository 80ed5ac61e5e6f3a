/**
 * Handles records that would reach a target topic through more than one cluster, and so get one copy for each route. The provenance
 * header does not prevent this. An intermediate cluster cannot know what the direct route delivers, and if the origin is lost it
 * may hold the only copy.
 *
 * A flow does not start such a topic. One that it mirrors already continues, so that a wrong new flow does not stop the old ones.
 */
import { Effect } from "effect"
import { listTopics } from "../../util/plural.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { hasRoute } from "../../topics/oppositeFlows.ts"
import { PROVENANCE_HEADER } from "../../topics/provenanceHeader.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { findDuplicateRoute } from "../../topics/topology.ts"
import type { Guard } from "./guard.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"

type RoutedFlow = Pick<ConnectedFlow, "config" | "controlLog" | "flow">

const remedies = [
  { text: "Remove one of the flows, or exclude the topic from it" },
  {
    text:
      `To let each cluster send only its own records, give each flow a Filter that drops records with the header ${PROVENANCE_HEADER}`
  }
]

/** One finding for each topic that the flow must not start. */
export const findSecondRoutes = (
  { config, controlLog, flow }: RoutedFlow,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<Finding> =>
  topics.flatMap((topic) => {
    const cluster = flow.reverses === undefined ? findDuplicateRoute(config, flow, topic.source) : null
    if (cluster === null || hasRoute(controlLog.cached(), topic)) return []
    const message =
      `records of ${topic.source} would reach "${flow.target}" from both "${flow.source}" and "${cluster}", and so be duplicated`
    return [makeFinding("second-route", aboutTopic(topic.source), message, { remedies })]
  })

export const duplicateRoutes: Guard = {
  task: "ways",
  subject: "for duplicate routes",
  when: "refresh",
  intervalMs: Infinity,
  run: ({ config, controlLog, flow, topics }) =>
    Effect.sync(() => {
      const mirrored = topics.filter((topic) => hasRoute(controlLog.cached(), topic)).map(({ source }) => source)
      const routes = Map.groupBy(mirrored, (name) => findDuplicateRoute(config, flow, name))
      const findings = [...routes].filter(([cluster]) => cluster !== null).map(([cluster, names]) => {
        const message = `records of ${
          listTopics(names)
        } are duplicated if they reach "${flow.target}" from both "${flow.source}" and "${cluster}", as the file allows`
        return makeFinding("duplicate-routes", aboutFlow(flow.name), message, { remedies })
      })
      return { findings }
    })
}
