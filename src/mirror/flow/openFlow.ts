/** Opens a flow's offset map from outside the flow, which need not be running. */
import { Effect, type Scope } from "effect"
import { findTopic } from "../../admin/internalTopic.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { connectFlow } from "../connect.ts"
import { openIdentityMap } from "../equal/equalFlow.ts"
import { FlowStopped } from "../errors.ts"
import { chooseGuarantee, noopHooks, refusalOf } from "./bindings.ts"
import { floorRule } from "./offsetTasks.ts"
import { groupsOfMirrors, ownGroups } from "../sync/internalGroups.ts"
import { readTopicMapping } from "../topics/readMapping.ts"
import { makeGroupPass, type OpenFlow, type RunGroupPass } from "../sync/groupPass.ts"
import { watchOtherWriters } from "../topics/sharedTargets.ts"
import { findTwoWayTopics } from "../topics/twoWayTopics.ts"
import { offsetsTopicName, openOffsetsTopic } from "../offsets/offsetsTopic.ts"
import { OtherDirection } from "../offsets/otherDirection.ts"
import { Translator } from "../offsets/translator.ts"

/** Reads the flow's guarantee, its control records, its topic mapping and onceover's own groups. */
const readFlowState = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const clusters = yield* connectFlow(config, flow)
  const choice = yield* chooseGuarantee(config, flow, clusters, { ...noopHooks, instance: "offsets" })
  if (choice.effective === null) return yield* new FlowStopped({ what: refusalOf(choice) })
  const { controlLog, topics } = yield* readTopicMapping(config, flow, clusters)
  const own = ownGroups(config, flow, controlLog.cached()).union(yield* groupsOfMirrors(clusters.target, topics))
  return { clusters, controlLog, guarantee: choice.effective, own, topics }
})

export const openFlow = (config: ResolvedConfig, flow: ResolvedFlow) =>
  Effect.gen(function*() {
    const { clusters, controlLog, guarantee, own, topics } = yield* readFlowState(config, flow)
    const topicName = offsetsTopicName(flow.name)
    const isStored = flow.equalOffsets === undefined
    if (isStored && (yield* findTopic(clusters.target, topicName)) === undefined) {
      return yield* new FlowStopped({
        what:
          `flow ${flow.name} has no offset map: "${flow.target}" has no topic ${topicName}. It is created when the flow runs, unless offset.map.enabled is false`
      })
    }
    const translator = new Translator({
      ...clusters,
      offsets: isStored
        ? yield* openOffsetsTopic(clusters.target, flow.name, clusters.sourceId)
        : openIdentityMap(clusters.target, clusters.sourceId, controlLog.read),
      other: new OtherDirection(clusters.source, yield* Effect.scope),
      controlLog,
      rule: floorRule(flow.groupProtocol.value, guarantee),
      transactional: guarantee === "exactly-once",
      groupId: flow.groupId,
      topics: () => topics,
      findTwoWay: (mirrored) => findTwoWayTopics(config, flow, clusters, mirrored),
      findSharedTargets: yield* watchOtherWriters(config, flow, clusters.target)
    })
    return { flow, clusters, own, topics, translator } satisfies OpenFlow
  })

/** Connects to both clusters. The passes share one offset map. Fails if the flow has none. */
export const openGroupPass = (
  config: ResolvedConfig,
  flow: ResolvedFlow
): Effect.Effect<RunGroupPass, { readonly message: string }, Scope.Scope> =>
  Effect.map(openFlow(config, flow), makeGroupPass)
