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
import { type JudgedFinding, toDistinctKey } from "../../flow/findings/policy.ts"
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
import { CATALOG } from "../../catalog/catalog.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import { leaderGroupId } from "../../flow/control/leader.ts"
import { hasOtherEnabledFlows } from "../../topics/freshStart.ts"
import { readReadiness } from "../session/readiness.ts"
import {
  type LeftBehind,
  NOTHING_LEFT,
  readLeftBehind,
  reportUnchecked,
  toFailedCheck
} from "../session/read/leftBehind.ts"

const checkRecords = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const { reader } = yield* openSession({ config, flow })
  return yield* readLeftBehind(reader, yield* readReadiness(reader))
}, Effect.scoped)

const judge = (stops: boolean) => (finding: Finding): JudgedFinding => ({
  ...finding,
  allow: null,
  outcome: stops ? "stops" : "reported"
})

/** Stranded records stop `retire`, and so does a check for them that could not be made. It takes no `--allow`. */
const judgeForRetire = ({ findings, unchecked }: LeftBehind, mayStop: boolean): ReadonlyArray<JudgedFinding> => {
  const keys = new Set(unchecked.map(toDistinctKey))
  const others = findings.filter((one) => !keys.has(toDistinctKey(one)))
  return [
    ...unchecked.map(judge(mayStop)),
    ...others.map((one) => judge(mayStop && CATALOG[one.code].kind === "stranded")(one))
  ]
}

const reportUnknownProcesses = (config: ResolvedConfig, flow: ResolvedFlow): Finding => {
  const reason = `the mirror lacks DESCRIBE on group ${leaderGroupId(flow.name)} on "${flow.target}"`
  return reportUnchecked(config.path, flow, `whether flow ${flow.name} is running`, reason)
}

export interface RetireRequest {
  readonly command: "retire"
  /** Null: the only flow of the file. */
  readonly flow: string | null
  /** False: only list what would be deleted. */
  readonly yes: boolean
  /** Delete although records are stranded, or a check could not be made. */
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
  const { records, sourceError, ...plan } = yield* planRetirement(session.reader)
  const toFailure = (error: Error) => Effect.succeed(toFailedCheck({ config, flow }, records, error))
  const left = yield* sourceError === null
    ? Effect.catch(checkRecords(config, flow), toFailure)
    : toFailure(sourceError)
  return { ...plan, flow, left }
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
  return {
    ...plan,
    flow,
    fence: Effect.void,
    left: NOTHING_LEFT,
    mayBeRunning: false,
    hasReverseFlow: false,
    writeBlocks: []
  }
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
    const findingDetails = plans.flatMap((plan) => [
      ...plan.mayBeRunning ? [judge(!force)(reportUnknownProcesses(config, plan.flow))] : [],
      ...judgeForRetire(plan.left, flow.control.isFailoverStrict && !force)
    ])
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
