/** Finds a stopped flow's internal topics and groups, each with the step that deletes it. */
import { Effect } from "effect"
import { sourceSettings } from "../../../config/clients.ts"
import { oppositeOf } from "../../../config/reverseFlow.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../../config/types.ts"
import { deleteTopic } from "../../../kafka/admin/deleteTopic.ts"
import { deleteGroup } from "../../../kafka/admin/groups.ts"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import { findGroup, hasActiveMembers } from "../../../kafka/group/groupType.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { retireTransactionalIds } from "../../../txn/ledger/knownTransactions.ts"
import type { TargetClusters } from "../../../flow/connect.ts"
import { OpenCluster } from "../../../flow/sharedClusters.ts"
import { CommandError, nameProcesses } from "../../../flow/commands/sender.ts"
import { controlTopicName } from "../../../flow/control/controlLog.ts"
import { leaderGroupId } from "../../../flow/control/leader.ts"
import { listProcesses } from "../../../flow/control/otherProcesses.ts"
import type { FlowReader } from "../../../checks/failover/reader.ts"
import type { CommandFailure } from "../errors.ts"
import { makeAclCommands } from "../../../sync/acls/aclCommands.ts"
import { listBlocks } from "../../../sync/acls/writeBlocks.ts"
import type { CommandWords } from "../../../flow/findings/commandText.ts"
import { toClusterAddress } from "../../../flow/findings/adminCommand.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { findOtherSource } from "../../../topics/sourceCluster.ts"
import { hasSelectionMoved, listClosedTopics } from "../../../flow/state/directions.ts"
import { listInternalTopics } from "../../../offsets/internalTopics.ts"

// The write blocks that outlive a retired flow. They still protect the standby, so the operator decides when they go.

export interface RemainingBlocks {
  /** The cluster's alias. */
  readonly cluster: string
  readonly topics: ReadonlyArray<string>
  /** They remove the blocks. */
  readonly commands: ReadonlyArray<CommandWords>
}

const listRemainingBlocks = (config: ResolvedConfig, flow: ResolvedFlow, records: ControlRecords) =>
  (["source", "target"] as const).flatMap((side): ReadonlyArray<RemainingBlocks> => {
    const blocks = listBlocks(records, side)
    const topics = [...new Set(blocks.map(({ resourceName }) => resourceName))].toSorted()
    const commands = makeAclCommands(toClusterAddress(config, flow[side]), "remove", blocks)
    return blocks.length === 0 ? [] : [{ cluster: flow[side], topics, commands }]
  })

export interface RetiredResource {
  readonly kind: "topic" | "group"
  readonly name: string
  /** The cluster's alias. */
  readonly cluster: string
}

export interface Deletion extends RetiredResource {
  readonly run: Effect.Effect<void, CommandFailure>
}

const stillRunning = (how: string): CommandError =>
  new CommandError({
    what:
      `nothing was deleted: the flow is running (${how}). Stop it first; a killed process counts until its session times out`
  })

const describeLeft = (left: string, alias: string, { message }: Error): string =>
  `${left}: ${message}. Run retire again when that is fixed, unless "${alias}" is permanently gone`

const planGroup = (cluster: Cluster, name: string) =>
  Effect.map(
    findGroup(cluster, name),
    (group): ReadonlyArray<Deletion> =>
      group === null ? [] : [{ kind: "group", name, cluster: cluster.name, run: deleteGroup(cluster, name) }]
  )

const planSource = Effect.fnUntraced(function*({ config, flow, target }: FlowReader, records: ControlRecords) {
  const source = yield* (yield* OpenCluster)(flow.source, sourceSettings(config, flow))
  const clusters = { sourceId: yield* source.clusterId, target }
  // Another cluster's group of that name is not the flow's.
  if ((yield* findOtherSource({ config, flow, clusters }, records)) !== null) {
    return { hasReverseFlow: false, isActive: false, deletions: [] }
  }
  const reverseTopic = controlTopicName(oppositeOf(flow).name)
  // A listing omits a topic that is denied, but a flow that was never reversed needs no ACL for that one.
  const hasReverseFlow = listClosedTopics(records).length > 0 || hasSelectionMoved(records)
    ? (yield* findTopic(source, reverseTopic)) !== undefined
    : (yield* source.retrying(source.allTopics)).some(({ name }) => name === reverseTopic)
  return {
    hasReverseFlow,
    isActive: yield* hasActiveMembers(source, flow.groupId),
    deletions: yield* planGroup(source, flow.groupId)
  }
})

const planTarget = Effect.fnUntraced(function*({ targetAdmin: cluster }: TargetClusters, flow: string) {
  const deletions = [...yield* planGroup(cluster, leaderGroupId(flow))]
  for (const name of listInternalTopics(flow)) {
    const topic = yield* findTopic(cluster, name)
    if (topic === undefined) continue
    const run = Effect.flatMap(
      deleteTopic(cluster, topic),
      (what) => what === null ? Effect.void : Effect.fail(new CommandError({ what }))
    )
    deletions.push({ kind: "topic", name, cluster: cluster.name, run })
  }
  return deletions
})

/** For a target that cannot be reached. Its internal topics are left, and without them nothing proves that the source is the flow's. */
export const planSourceRetirement = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, outage: Error) {
    const source = yield* (yield* OpenCluster)(flow.source, sourceSettings(config, flow))
    if (yield* hasActiveMembers(source, flow.groupId)) return yield* stillRunning(`group ${flow.groupId} has members`)
    const topics = listInternalTopics(flow.name)
    const left = `group ${leaderGroupId(flow.name)} and topics ${topics.join(", ")} on "${flow.target}" are left`
    return { deletions: yield* planGroup(source, flow.groupId), problems: [describeLeft(left, flow.target, outage)] }
  }
)

export const planRetirement = Effect.fnUntraced(function*(reader: FlowReader) {
  const { config, flow, target } = reader
  const processes = yield* listProcesses(target, flow.name)
  if (processes !== null && processes.length > 0) return yield* stillRunning(nameProcesses(processes))
  const records = yield* reader.controlLog.read
  // After a disaster the source never returns, so the target's part must not depend on it.
  const source = yield* Effect.result(planSource(reader, records))
  const problems: Array<string> = []
  if (source._tag === "Failure") {
    if (processes === null) return yield* Effect.fail(source.failure)
    problems.push(describeLeft(`group ${flow.groupId} on "${flow.source}" is left`, flow.source, source.failure))
  } else if (source.success.isActive) return yield* stillRunning(`group ${flow.groupId} has members`)
  const deletions = [
    ...source._tag === "Success" ? source.success.deletions : [],
    ...yield* planTarget(reader, flow.name)
  ]
  const hasReverseFlow = source._tag === "Success" && source.success.hasReverseFlow
  const sourceError = source._tag === "Success" ? null : source.failure
  const writeBlocks = listRemainingBlocks(config, flow, records)
  return {
    deletions,
    writeBlocks,
    records,
    sourceError,
    mayBeRunning: processes === null,
    problems,
    hasReverseFlow,
    fence: retireTransactionalIds(target, flow.name)
  }
})
