/** Gathers the facts for the summaries in /status. */
import { whyIrreversible } from "../../config/reverseFlow.ts"
import type { ResolvedConfig } from "../../config/types.ts"
import type { StatusInput } from "../../metrics/status.ts"
import type { FlowHandle } from "../flowHandle.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { FAILOVER_CHECK, type FlowState, type LagReading } from "../../flow/status/flowState.ts"
import type { OpenFinding } from "../../flow/status/problems.ts"
import { describeFlow } from "../../flow/status/statusDocument.ts"
import { isCutOff, type ReportedFlow, type SummaryFacts } from "./facts.ts"
import { describeWholeFlow, findLeftOut, selectPeerProblems } from "./wholeFlow.ts"
import { checkSites } from "./sites.ts"
import { summarizeFlow } from "./summary.ts"
import { reportConditions } from "./conditions.ts"

type ReportedHandle = Pick<FlowHandle, "flow" | "metrics" | "state">

interface ReportedService {
  readonly config: Pick<ResolvedConfig, "flows" | "path">
  readonly version: string
  readonly startedAtMs: number
  readonly wallMs: number
}

const listLastLags = ({ partitions, topicStates }: FlowState): ReadonlyArray<LagReading> =>
  [...partitions.values()].flatMap(({ held, lag, polledAtMs, topic }) =>
    lag === null || polledAtMs === null || topicStates.get(topic) === "promoted"
      ? []
      : [{ topic, lag: lag + held, atMs: polledAtMs }]
  )

const bindCommands = ({ flow }: ReportedHandle, config: ReportedService["config"]): SummaryFacts["makeCommand"] => {
  const { name } = flow.reverses ?? flow
  return (command, options) =>
    makeCommand(command, config.path, { flow: config.flows.length > 1 ? name : null, ...options })
}

/** The findings that the other fields of /status show too. A task's row is not a problem while the task has nothing to do. */
const listShown = (state: FlowState, { control, failover }: ReportedFlow): ReadonlyArray<OpenFinding> => {
  const sound = new Set(control.filter((one) => one.state !== "problem").map(({ task }) => task))
  const isShown = ({ cause, owner }: OpenFinding): boolean =>
    owner === FAILOVER_CHECK ? Boolean(failover) : !sound.has(owner.isTask === true ? owner.name : cause?.task ?? "")
  return [...state.blocks, ...state.problems.list().filter(isShown)]
}

const findOpposite = ({ flow }: ReportedHandle, all: ReadonlyArray<ReportedHandle>): ReportedHandle | undefined =>
  all.find((other) => other.flow.reverses?.name === flow.name || other.flow.name === flow.reverses?.name)

/** Whether the other flows of this process mirror every topic of a promoted flow from its target. */
const isMirroredOnward = ({ state }: ReportedHandle, all: ReadonlyArray<ReportedHandle>): boolean => {
  if (!state.isPromoted || state.partitions.size === 0) return false
  const onward = all.filter((other) => other.state.source === state.target)
  return state.partitions.values().every(({ targetTopic }) =>
    onward.some((other) => other.state.topicStates.get(state.routeName(targetTopic)) === "mirroring")
  )
}

/**
 * Brings the problems that depend on the time up to date, and returns what /status shows of the flow's clusters. The store dates
 * the problems by this call, so make it regularly.
 */
export const checkConditions = (
  handle: ReportedHandle,
  all: ReadonlyArray<ReportedHandle>,
  config: ReportedService["config"],
  wallMs: number
) => {
  handle.state.hasPromotedOpposite = findOpposite(handle, all)?.state.hasPromotedTopic === true
  reportConditions(handle.state, bindCommands(handle, config), wallMs)
  return checkSites(handle, config.flows, wallMs)
}

const gatherFacts = (
  handle: ReportedHandle,
  flow: ReportedFlow,
  { config, wallMs }: ReportedService,
  all: ReadonlyArray<ReportedHandle>
): SummaryFacts => {
  const { state } = handle
  const opposite = findOpposite(handle, all)
  const ownLags = listLastLags(state)
  return {
    flow,
    wallMs,
    startedAtMs: state.createdAtMs,
    problems: listShown(state, flow),
    brokerCounts: state.brokerCounts,
    isReachedElsewhere: state.reach.isReachedElsewhere,
    hasActiveOpposite: opposite !== undefined && opposite.state.topicStates.size > 0,
    isMirroredOnward: isMirroredOnward(handle, all),
    isIrreversible: whyIrreversible(handle.flow.reverses ?? handle.flow) !== null,
    sidelinedAs: state.reach.sidelined.find(({ isSelf }) => isSelf)?.instance,
    lastLags: ownLags.length > 0 ? ownLags : state.storedLags,
    makeCommand: bindCommands(handle, config)
  }
}

/** Takes this process's own facts. */
const addOtherProcesses = (own: SummaryFacts, { flow: resolved, state }: ReportedHandle): SummaryFacts => {
  const { flow, makeCommand, wallMs } = own
  const { leftOut, peers } = state
  // After a failover the leader's tasks have nothing to do, and keep the last result that they had in the source's outage.
  const isIdle = state.isUnprotected(wallMs)
  const problems = selectPeerProblems(own.problems, peers)
    .filter(({ owner }) => !(isIdle && owner.isTask === true))
  const periods = [...leftOut.list(wallMs), ...peers.leftOut]
  return {
    ...own,
    flow: describeWholeFlow(flow, { peers, problems, isCutOff: isCutOff(own, "target") }),
    problems: [...own.problems, ...problems, ...findLeftOut(periods, resolved, makeCommand)]
  }
}

/** Builds /status. */
export const reportStatus = (handles: ReadonlyArray<ReportedHandle>, service: ReportedService): StatusInput => ({
  service: { name: "onceover", version: service.version },
  startedAt: new Date(service.startedAtMs).toISOString(),
  uptimeSeconds: (service.wallMs - service.startedAtMs) / 1000,
  flows: handles.map((handle) => {
    const clusters = checkConditions(handle, handles, service.config, service.wallMs)
    const flow = { ...describeFlow(handle, service.wallMs), ...clusters }
    const facts = addOtherProcesses(gatherFacts(handle, flow, service, handles), handle)
    return { ...facts.flow, summary: summarizeFlow(facts) }
  })
})
