/** The settings of a flow that the flows of other files must know, even while it is stopped. Pure. */
import { Schema } from "effect"
import { offsetModeOf } from "../config/offsetMode.ts"
import { isPlacedByKey } from "../config/partitioning.ts"
import { compilePatterns } from "../config/pattern.ts"
import { isSameNode } from "../config/sameCluster.ts"
import { isHeaderFilter } from "../config/transforms.ts"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { json, Text } from "../flow/control/fields.ts"
import { type ControlRecord, type ControlRecords, defineKind, withFlow } from "../flow/control/recordKind.ts"

/** []: which topics the flow selects, and whether it would mirror another flow's copies back. */
export const FlowProfileRecord = defineKind(
  "profile",
  Schema.Tuple([]),
  json(Schema.Struct({
    passesOnCopies: Schema.Boolean,
    keepsNames: Schema.Boolean,
    topics: Schema.Array(Text),
    topicsExclude: Schema.Array(Text),
    /** It passes on copies in each topic that topic.mapping does not map to itself. Releases up to 0.12.0 omit this. */
    passesOnRenamed: Schema.optionalKey(Schema.Boolean),
    /** The result of `findTwoWayObstacle`. Releases up to 0.13.0 omit this. */
    twoWayObstacle: Schema.optionalKey(Schema.NullOr(Text))
  })),
  withFlow("flow")
)

/** Undefined for a flow of an earlier release. */
export const readProfile = (records: ControlRecords) => FlowProfileRecord.get(records, [])

/** A filter by a header may be meant to leave out another flow's copies. */
export const mayFilterCopies = ({ transforms }: ResolvedFlow): boolean => transforms.some(isHeaderFilter)

/** Whether the flow would certainly mirror another flow's copies too, in every topic. */
export const passesOnCopies = (flow: ResolvedFlow): boolean => !flow.control.provenance && !mayFilterCopies(flow)

/** Under the default policy, a renamed topic gets the provenance header only if the file shows the way back (provenance.ts). */
const passesOnRenamed = (config: ResolvedConfig, flow: ResolvedFlow): boolean =>
  flow.replicationPolicy === "default" && !mayFilterCopies(flow) &&
  !config.flows.some(({ target }) => isSameNode(config, target, flow.source))

/** Why the flow's offset map cannot serve to sync the groups of a two-way topic, or null. The text follows the flow's name. */
export const findTwoWayObstacle = (flow: ResolvedFlow): string | null => {
  if (offsetModeOf(flow).keepsOffsets) return "has offsets: equal"
  if (!offsetModeOf(flow).isTransactional) return "has delivery.guarantee: at-least-once"
  if (!flow.offsets.map) return "has offset.map.enabled: false"
  if (isPlacedByKey(flow)) return "places records by key (partitioning)"
  return flow.transforms.length > 0 ? "has transforms" : null
}

/** Only a process that starts replaces a stored profile, because during a rolling change that process has the newer file. */
export const planProfile = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  records: ControlRecords,
  isStart: boolean
): ReadonlyArray<ControlRecord> => {
  const [key, value] = FlowProfileRecord.make([], {
    passesOnCopies: passesOnCopies(flow),
    keepsNames: flow.replicationPolicy === "identity",
    topics: flow.topics,
    topicsExclude: flow.topicsExclude,
    passesOnRenamed: passesOnRenamed(config, flow),
    twoWayObstacle: findTwoWayObstacle(flow)
  })
  const stored = records.get(key)
  return stored === undefined || (isStart && stored !== value) ? [[key, value]] : []
}

/**
 * Returns a test for the source topics that the flow with these control records selects. A route stays stored after the file has
 * stopped selecting its topic. An earlier release has no profile, so all its topics count.
 */
export const makeSelectionFilter = (records: ControlRecords): (topic: string) => boolean => {
  const profile = readProfile(records)
  if (profile === undefined) return () => true
  const include = compilePatterns(profile.topics)
  const exclude = compilePatterns(profile.topicsExclude)
  return (topic) => include?.test(topic) === true && exclude?.test(topic) !== true
}
