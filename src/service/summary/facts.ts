/** What a flow's summary is made from, and the phrases that its parts share. */
import type { StatusInput } from "../../metrics/status.ts"
import { pluralize } from "../../util/plural.ts"
import type { CommandOptions, CommandWords } from "../../flow/findings/commandText.ts"
import type { LagReading } from "../../flow/status/flowState.ts"
import { type FlowEnd, isUnreachable, makeBrokerOwner, REPLACED_CLUSTER } from "../../flow/status/brokerProblems.ts"
import type { OpenFinding, ProblemOwner } from "../../flow/status/problems.ts"
import { findDefinition, type FindingCode } from "../../catalog/catalog.ts"
import { BLOCKED_TOPICS } from "../../topics/flowTopics.ts"

export type ReportedFlow = Omit<StatusInput["flows"][number], "summary">

export interface SummaryFacts {
  readonly flow: ReportedFlow
  readonly wallMs: number
  readonly startedAtMs: number
  readonly problems: ReadonlyArray<OpenFinding>
  readonly brokerCounts: Readonly<Record<FlowEnd, number>>
  /** Another process of the flow reaches both clusters. */
  readonly isReachedElsewhere: boolean
  /** The opposite direction runs in this process, and has topics. */
  readonly hasActiveOpposite?: boolean
  /** The flow is promoted, and other flows of this process mirror all of its topics from the new primary. */
  readonly isMirroredOnward?: boolean
  /** The flow's settings rule out `reverse`. */
  readonly isIrreversible?: boolean
  /** This process's instance id, while it has stepped aside. */
  readonly sidelinedAs?: string | undefined
  /** The last lag that the source has reported for each partition that is not promoted. */
  readonly lastLags: ReadonlyArray<LagReading>
  /** Adds the service's file to a command and, if the file has several flows, --flow. */
  readonly makeCommand: (command: string, options?: CommandOptions) => CommandWords
}

export const isFrom = ({ name }: ProblemOwner, { owner }: OpenFinding): boolean => owner.name === name

/** The brokers of a cluster that this process cannot use. */
export const listUnusable = ({ flow, problems }: SummaryFacts, end: FlowEnd): ReadonlyArray<OpenFinding> =>
  problems.filter((one) => isFrom(makeBrokerOwner(flow[end]), one))

/** The report that another cluster responds in place of this one. */
export const findReplacement = ({ problems }: SummaryFacts, end: FlowEnd): OpenFinding | undefined =>
  problems.find((one) => isFrom(REPLACED_CLUSTER, one) && one.cause?.cluster === end)

/** Whether this process can use no broker of the cluster. */
export const isCutOff = (facts: SummaryFacts, end: FlowEnd): boolean =>
  findReplacement(facts, end) !== undefined || listUnusable(facts, end).length >= Math.max(1, facts.brokerCounts[end])

/** Whether this process has stepped aside and lost the whole target, through which alone it hears from the others. */
export const isIsolated = (facts: SummaryFacts): boolean =>
  facts.sidelinedAs !== undefined && !facts.isReachedElsewhere && isCutOff(facts, "target")

/** Whether no broker of the cluster responds, and no other process is known to reach one. */
export const isDown = (facts: SummaryFacts, end: FlowEnd): boolean =>
  !facts.isReachedElsewhere &&
  (findReplacement(facts, end) !== undefined || isUnreachable(listUnusable(facts, end), facts.brokerCounts[end]))

export const isFlowPromoted = ({ topics }: ReportedFlow): boolean =>
  topics.length > 0 && topics.every(({ state }) => state === "promoted")

export const lacksStandby = ({ flow, isMirroredOnward }: SummaryFacts): boolean =>
  isFlowPromoted(flow) && isMirroredOnward !== true

export const isRunning = ({ state }: ReportedFlow): boolean => state === "running" || state === "blocked"

/**
 * No topic matches yet, the opposite direction mirrors them all, or the process has not read them. A flow that has just started
 * lists its partitions before its topics.
 */
export const hasNoTopics = ({ partitions, topics }: ReportedFlow): boolean =>
  topics.length === 0 && partitions.length === 0

/** `reverse` has given all topics to the opposite direction, which uses the same clusters. */
export const isDormant = ({ flow, hasActiveOpposite }: SummaryFacts): boolean =>
  hasActiveOpposite === true && hasNoTopics(flow)

export const isIdle = (flow: ReportedFlow): boolean => isRunning(flow) && hasNoTopics(flow)

/** The flow selects topics, but can mirror none of them. */
export const mirrorsNoTopic = ({ flow, problems }: SummaryFacts): boolean =>
  isIdle(flow) && problems.some((one) => isFrom(BLOCKED_TOPICS, one))

export const hasFinding = ({ failover }: ReportedFlow, wanted: FindingCode): boolean =>
  failover?.findings.some(({ code }) => code === wanted) === true

/** The findings about promoted topics that have records on the source which were never mirrored. */
export const listStranded = ({ failover }: ReportedFlow) =>
  failover?.findings.filter(({ code }) => {
    const { kind, lacks } = findDefinition(code) ?? {}
    return kind === "stranded" && lacks !== undefined
  }) ?? []

export const countOf = (count: number, one: string, several?: string): string =>
  pluralize(count.toLocaleString("en-US"), one, several)
