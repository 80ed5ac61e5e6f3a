/** Reads single parts of a flow's state, for a command that polls them or needs no whole snapshot. */
import { Effect } from "effect"
import { listApplicationGroups } from "../../../checks/failover/groupInventory.ts"
import { readFlowLedger } from "../../../txn/ledger/readLedger.ts"
import type { CopierOptions } from "../../../sync/schemas/open.ts"
import { chooseGuarantee, noopHooks } from "../../../service/bindings.ts"
import { findHeartbeatTopics } from "../../../topics/heartbeatContents.ts"
import { readTopicMapping } from "../../../topics/readMapping.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { readPairs } from "../../../topics/twoWayPairs.ts"
import type { TopicSnapshot } from "../../../checks/failover/snapshot.ts"
import { isComparable } from "../../../checks/failover/topicInventory.ts"
import type { FlowSession } from "../flowSession.ts"

export type ConnectedSession = Pick<FlowSession, "clusters" | "config" | "flow">

/** The guarantee with which the flow would run now. */
export const readGuarantee = ({ clusters, config, flow }: ConnectedSession) =>
  Effect.flatMap(clusters, (both) => chooseGuarantee(config, flow, both, { ...noopHooks, instance: "check" }))

export const readMapping = ({ clusters, config, flow }: FlowSession) =>
  Effect.flatMap(clusters, (both) => readTopicMapping(config, flow, both))

export const readHeartbeatTopics = ({ clusters, flow }: FlowSession, topics: ReadonlyArray<MirroredTopic>) =>
  Effect.flatMap(clusters, (both) => findHeartbeatTopics(flow, both, topics))

export const readSessionPairs = ({ clusters, config, flow }: FlowSession, { inventory, records }: TopicSnapshot) =>
  Effect.flatMap(
    clusters,
    (both) => readPairs({ config, flow, clusters: both }, inventory.topics.filter(isComparable), records)
  )

/** Needs only the target. */
export const readSessionLedger = ({ flow, target }: FlowSession) => readFlowLedger(target, flow.name)

export const readGroups = Effect.fnUntraced(function*(
  { clusters, reader, target }: FlowSession,
  side: "source" | "target",
  { skipsUnreadable = false } = {}
) {
  return yield* listApplicationGroups(reader, side === "target" ? target : (yield* clusters).source, skipsUnreadable)
})

const loadIdCheck = Effect.promise(() => import("../../../sync/schemas/idCheck.ts"))

/** Checks and maps the schema ids of records. */
export const openSchemaCheck = ({ config, flow }: FlowSession, options: CopierOptions) =>
  Effect.flatMap(loadIdCheck, (loaded) => loaded.openSchemaCheck(config, flow, options))
