/**
 * `onceover retire`: deletes a stopped flow's internal topics and groups. Each step tolerates that it was done before, so
 * an interrupted run can be repeated.
 */
import { Effect } from "effect"
import { inStep } from "../progress.ts"
import { adviseReload } from "../../config/noFile.ts"
import { isFailoverRuledOut } from "../../config/purpose.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { type CommandError, refuse } from "../../flow/commands/sender.ts"
import type { JudgedFinding } from "../../flow/findings/policy.ts"
import { ClusterUnusable, isOutage } from "../../flow/errors.ts"
import {
  planRetirement,
  planSourceRetirement,
  type RemainingBlocks,
  type RetiredResource
} from "../session/send/retirement.ts"
import { inFlow, selectFlows } from "../selection.ts"
import { listDirections } from "../../config/reverseFlow.ts"
import { openSession, openTargetSession } from "../session/flowSession.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { toUnchecked } from "../../checks/failover/readiness.ts"
import type { TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { isComparable, toNames } from "../../checks/failover/topicInventory.ts"
import { CATALOG } from "../../catalog/catalog.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { hasOtherEnabledFlows } from "../../topics/freshStart.ts"
import { listTopics } from "../../util/plural.ts"
import { readReadiness } from "../session/readiness.ts"
import { omitIfFailoverDisabled } from "../../checks/failover/unplanned.ts"

// What `retire` would leave behind. Without its internal topics, a flow can no longer find the records that it did not mirror.

const findUnpromoted = ({ file, flow, pending }: TopicSnapshot): ReadonlyArray<Finding> => {
  const topics = toNames(pending.filter(isComparable))
  if (topics.length === 0) return []
  const written = `records that were written to ${listTopics(topics)} since the flow last caught up`
  const message = `${written} will stay on "${flow.source}" only`
  if (isFailoverRuledOut(flow)) {
    const text = `If "${flow.target}" needs them, stop their producers, and let the flow catch up before you retire it`
    return [makeFinding("retired-unmirrored", aboutFlow(flow.name), message, { remedies: [{ text }] })]
  }
  const command = makeCommand("promote", file, { flow: (flow.reverses ?? flow).name, to: flow.target })
  const remedies = [{
    text: `If the clients are to move to "${flow.target}", then before you retire the flow`,
    command
  }]
  return [makeFinding("retired-unpromoted", aboutFlow(flow.name), message, { remedies })]
}

const toUncheckedRecords = (flow: ResolvedFlow, error: Error): Finding =>
  toUnchecked(flow, `whether "${flow.source}" has records that were not mirrored`, error)

/** Without a failover, records that others have written to a copy are not stranded: they stay where they are read. */
const readRetireFindings = (config: ResolvedConfig, flow: ResolvedFlow): Effect.Effect<ReadonlyArray<Finding>> =>
  Effect.match(
    Effect.scoped(Effect.flatMap(openSession({ config, flow }), (session) => readReadiness(session.reader))),
    {
      onSuccess: ({ findings, snapshot }) =>
        snapshot.records.size === 0 ? [] : [...omitIfFailoverDisabled(flow, findings), ...findUnpromoted(snapshot)],
      onFailure: (error) => [toUncheckedRecords(flow, error)]
    }
  )

/** Only stranded records can stop `retire`. It takes no `--allow`. */
const judgeForRetire = (findings: ReadonlyArray<Finding>, mayStop: boolean): ReadonlyArray<JudgedFinding> =>
  findings.map((one) => ({
    ...one,
    allow: null,
    outcome: mayStop && CATALOG[one.code].kind === "stranded" ? "stops" : "reported"
  }))

export interface RetireRequest {
  readonly command: "retire"
  /** Null: the only flow of the file. */
  readonly flow: string | null
  /** False: only list what would be deleted. */
  readonly yes: boolean
  /** Delete although records are stranded. */
  readonly force?: boolean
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

const planInFlow = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const session = yield* openTargetSession({ config, flow, offersWayBack: true })
  const { sourceError, ...plan } = yield* planRetirement(session.reader)
  const findings = sourceError === null
    ? yield* readRetireFindings(config, flow)
    : [toUncheckedRecords(flow, sourceError)]
  return { ...plan, findings }
})

const isTargetDown = (error: unknown): boolean =>
  error instanceof ClusterUnusable && error.end === "target" && isOutage(error)

/** A flow that waits for a cluster is a member of no group, so only the file shows that no service will start it again. */
const refuseEnabled = (config: ResolvedConfig, flow: ResolvedFlow, problem: string): CommandError =>
  refuse(
    `${problem}, so a service may still be retrying the flow. Set enabled: false on flow ${flow.name}, and ${
      hasOtherEnabledFlows(config, flow) ? adviseReload(config.path) : "stop the service"
    }. Once the flow has stopped, run retire again`
  )

const planWithoutTarget = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow, outage: Error) {
  if (flow.enabled) {
    return yield* refuseEnabled(config, flow, `"${flow.target}" cannot be reached and the flow is enabled`)
  }
  const plan = yield* planSourceRetirement(config, flow, outage)
  return { ...plan, fence: Effect.void, findings: [], hasReverseFlow: false, writeBlocks: [] }
})

const retire = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, { force = false, yes }: RetireRequest) {
    if (flow.reverses !== undefined) {
      return yield* refuse(`a reverse flow is retired with its flow, ${flow.reverses.name}`)
    }
    // The service of many sites keeps running while one of them is retired.
    if (flow.enabled && isFailoverRuledOut(flow) && hasOtherEnabledFlows(config, flow)) {
      return yield* refuseEnabled(config, flow, "the flow is enabled")
    }
    // A standby may have the only record of a promotion, so its flow is never retired without it.
    const own = yield* Effect.catchIf(
      planInFlow(config, flow),
      (error) => !flow.isFailoverEnabled && isTargetDown(error),
      (outage) => planWithoutTarget(config, flow, outage)
    )
    const [, reverse] = own.hasReverseFlow ? listDirections(flow) : []
    const plans = reverse === undefined ? [own] : [yield* planInFlow(config, reverse), own]
    const findingDetails = judgeForRetire(
      plans.flatMap(({ findings }) => findings),
      flow.control.isFailoverStrict && !force
    )
    const deleted = yes && findingDetails.every(({ outcome }) => outcome !== "stops")
    for (const { deletions, fence } of deleted ? plans : []) {
      yield* fence
      for (const { name, run } of deletions) yield* inStep(`deleting ${name}`)(run)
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
