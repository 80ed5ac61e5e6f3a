/**
 * `onceover retire`: deletes a stopped flow's internal topics and groups. Each step tolerates that it was done before, so
 * an interrupted run can be repeated.
 */
import { Effect } from "effect"
import { deleteTopic } from "../../kafka/admin/deleteTopic.ts"
import { deleteGroup } from "../../kafka/admin/groups.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { sourceSettings } from "../../config/clients.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { findGroup, hasActiveMembers } from "../../kafka/group/groupType.ts"
import { CommandError, nameProcesses } from "../../mirror/state/commandRecords/sender.ts"
import { connectTarget, type TargetClusters } from "../../mirror/connect.ts"
import { controlTopicName } from "../../mirror/state/controlTopic/controlLog.ts"
import { leaderGroupId } from "../../mirror/state/controlTopic/leader.ts"
import { listProcesses } from "../../mirror/state/controlTopic/otherProcesses.ts"
import { historyTopicName } from "../../mirror/guarantees/offsets/historyTopic.ts"
import { offsetsTopicName } from "../../mirror/guarantees/offsets/offsetsTopic.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { OpenCluster } from "../../mirror/sharedClusters.ts"
import { retireTransactionalIds } from "../../txn/ledger/knownTransactions.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { JudgedFinding } from "../../mirror/state/findings/verdict.ts"
import { judgeForRetire, readRetireFindings, toUncheckedRecords } from "./retireFindings.ts"
import { readRemainingBlocks, type RemainingBlocks } from "../../mirror/session/read/remainingBlocks.ts"
import { inFlow, refuse, selectFlows } from "./selection.ts"
import { listDirections, oppositeOf } from "../../config/reverseFlow.ts"
import type { CommandFailure } from "../../mirror/session/errors.ts"

export interface RetireRequest {
  readonly command: "retire"
  /** Null: the only flow of the file. */
  readonly flow: string | null
  /** False: only list what would be deleted. */
  readonly yes: boolean
  /** Delete although records are stranded. */
  readonly force?: boolean
}

export interface RetiredResource {
  readonly kind: "topic" | "group"
  readonly name: string
  /** The cluster's alias. */
  readonly cluster: string
}

export interface RetireReport {
  readonly command: "retire"
  readonly flow: string
  /** False without `--yes`, or if a finding stops the command: `resources` would be deleted. */
  readonly deleted: boolean
  readonly resources: ReadonlyArray<RetiredResource>
  readonly writeBlocks: ReadonlyArray<RemainingBlocks>
  /** What was left, and why. */
  readonly problems: ReadonlyArray<string>
  /** What the flow leaves behind, in both directions. */
  readonly findingDetails: ReadonlyArray<JudgedFinding>
}

interface Deletion extends RetiredResource {
  readonly run: Effect.Effect<void, CommandFailure>
}

const stillRunning = (how: string): CommandError =>
  new CommandError({
    what:
      `nothing was deleted: the flow is running (${how}). Stop it first; a killed process counts until its session times out`
  })

const planGroup = (cluster: Cluster, name: string) =>
  Effect.map(
    findGroup(cluster, name),
    (group): ReadonlyArray<Deletion> =>
      group === null ? [] : [{ kind: "group", name, cluster: cluster.name, run: deleteGroup(cluster, name) }]
  )

const planSource = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const source = yield* (yield* OpenCluster)(flow.source, sourceSettings(config, flow))
  yield* source.clusterId
  const hasReverseFlow = (yield* source.retrying(source.allTopics))
    .some(({ name }) => name === controlTopicName(oppositeOf(flow).name))
  return {
    hasReverseFlow,
    isActive: yield* hasActiveMembers(source, flow.groupId),
    deletions: yield* planGroup(source, flow.groupId)
  }
})

/** The control topic is last, because it holds the pause that keeps a failed-over flow from running again. */
const planTarget = Effect.fnUntraced(function*({ targetAdmin: cluster }: TargetClusters, flow: string) {
  const deletions = [...yield* planGroup(cluster, leaderGroupId(flow))]
  // The grants of releases up to 0.3.0 do not cover the history topic, and a flow with those grants has none.
  const history = yield* orIfDenied(findTopic(cluster, historyTopicName(flow)), undefined)
  const optional = history === undefined ? [] : [history.name]
  for (const name of [...optional, offsetsTopicName(flow), ledgerTopicName(flow), controlTopicName(flow)]) {
    if ((yield* findTopic(cluster, name)) === undefined) continue
    const run = Effect.flatMap(
      deleteTopic(cluster, name),
      (what) => what === null ? Effect.void : Effect.fail(new CommandError({ what }))
    )
    deletions.push({ kind: "topic", name, cluster: cluster.name, run })
  }
  return deletions
})

const planRetirement = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const clusters = yield* connectTarget(config, flow)
  const processes = yield* listProcesses(clusters.target, flow.name)
  if (processes !== null && processes.length > 0) return yield* stillRunning(nameProcesses(processes))
  // After a disaster the source never returns, so the target's part must not depend on it.
  const source = yield* Effect.result(planSource(config, flow))
  const problems: Array<string> = []
  if (source._tag === "Failure") {
    if (processes === null) return yield* Effect.fail(source.failure)
    problems.push(
      `group ${flow.groupId} on "${flow.source}" is left: ${source.failure.message}. Run retire again when that is fixed`
    )
  } else if (source.success.isActive) return yield* stillRunning(`group ${flow.groupId} has members`)
  const deletions = [
    ...source._tag === "Success" ? source.success.deletions : [],
    ...yield* planTarget(clusters, flow.name)
  ]
  const hasReverseFlow = source._tag === "Success" && source.success.hasReverseFlow
  const findings = source._tag === "Success"
    ? yield* readRetireFindings(config, flow)
    : [toUncheckedRecords(flow, source.failure)]
  const writeBlocks = yield* readRemainingBlocks(config, flow, clusters.target)
  return {
    deletions,
    writeBlocks,
    findings,
    problems,
    hasReverseFlow,
    fence: retireTransactionalIds(clusters.target, flow.name)
  }
})

const retire = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, { force = false, yes }: RetireRequest) {
    if (flow.reverses !== undefined) {
      return yield* refuse(`a reverse flow is retired with its flow, ${flow.reverses.name}`)
    }
    const own = yield* planRetirement(config, flow)
    const [, reverse] = own.hasReverseFlow ? listDirections(flow) : []
    const plans = reverse === undefined ? [own] : [yield* planRetirement(config, reverse), own]
    const findingDetails = judgeForRetire(
      plans.flatMap(({ findings }) => findings),
      flow.control.isFailoverStrict && !force
    )
    const deleted = yes && findingDetails.every(({ outcome }) => outcome !== "stops")
    for (const { deletions, fence } of deleted ? plans : []) {
      yield* fence
      for (const { run } of deletions) yield* run
    }
    const resources = plans.flatMap(({ deletions }) => deletions).map(({ run: _, ...resource }) => resource)
    const problems = plans.flatMap((plan) => plan.problems)
    const writeBlocks = plans.flatMap((plan) => plan.writeBlocks)
    return {
      command: "retire",
      flow: flow.name,
      deleted,
      resources,
      writeBlocks,
      problems,
      findingDetails
    } satisfies RetireReport
  }
)

export const retireFlow = (
  config: ResolvedConfig,
  request: RetireRequest
): Effect.Effect<RetireReport, CommandError> => {
  const [flow, another] = request.flow === null ? config.flows : selectFlows(config, request.flow)
  return flow === undefined || another !== undefined
    ? Effect.fail(refuse("name one of the file's flows with --flow"))
    : Effect.scoped(inFlow(flow, retire(config, flow, request)))
}
