/** Builds a flow's translator, for the running flow and for commands. */
import { Effect } from "effect"
import type { ResolvedConfig } from "../config/types.ts"
import type { FloorRule } from "../offsets/lowerBounds.ts"
import type { OffsetMapReader } from "../offsets/offsetsTopic.ts"
import { OtherDirection } from "../offsets/otherDirection.ts"
import { Translator } from "../offsets/translator.ts"
import type { ConnectedFlow } from "../topics/connectedFlow.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { watchOtherWriters } from "../topics/sharedTargets.ts"
import { loopsBack } from "../topics/topology.ts"
import { findTwoWay } from "../flow/state/homes.ts"
import { NO_PAIRS, readPairs } from "../topics/twoWayPairs.ts"
import { findTwoWayTopics } from "../topics/twoWayTopics.ts"

export interface TranslatedFlow extends Pick<ConnectedFlow, "flow" | "clusters" | "controlLog"> {
  /** The effective guarantee. */
  readonly guarantee: "exactly-once" | "at-least-once"
  readonly topics: () => ReadonlyArray<MirroredTopic>
  /** Needed because its other flows may write to the same topics. */
  readonly config: ResolvedConfig
  /** No request is sent to the source then. */
  readonly isSourceDown?: boolean
}

/** Chooses how the translator bounds the target offset of a record that has no copy in the offset map yet. */
const chooseFloorRule = ({ flow, guarantee }: TranslatedFlow): FloorRule => {
  if (flow.groupProtocol.value === "consumer") return "order"
  return guarantee === "exactly-once" ? "transactions" : "samples"
}

export const makeFlowTranslator = Effect.fnUntraced(function*(options: TranslatedFlow, offsets: OffsetMapReader) {
  const { clusters, config, controlLog, flow, guarantee, isSourceDown = false, topics } = options
  const source = isSourceDown ? null : clusters.source
  const mayBeTwoWay = (topic: string): boolean =>
    loopsBack(config, flow, topic) || findTwoWay(controlLog.cached(), topic) !== undefined
  return new Translator({
    source,
    target: clusters.target,
    offsets,
    other: new OtherDirection(source, yield* Effect.scope),
    controlLog,
    rule: chooseFloorRule(options),
    transactional: guarantee === "exactly-once",
    groupId: flow.groupId,
    topics,
    // Without the source, it is unknown (null) whether a loop that the file allows is really in use.
    findTwoWay: (mirrored) =>
      isSourceDown
        ? Effect.succeed((topic: string) => mayBeTwoWay(topic) ? null : false)
        : findTwoWayTopics(config, flow, clusters, mirrored),
    readPairs: (mirrored) =>
      isSourceDown ? Effect.succeed(NO_PAIRS) : readPairs(options, mirrored, controlLog.cached()),
    findSharedTargets: watchOtherWriters(config, flow, clusters, controlLog.cached)
  })
})
