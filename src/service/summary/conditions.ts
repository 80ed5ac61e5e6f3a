/** The findings that follow from a flow's figures and from the passing of time, and that no task reports. */
import { isTopicStall } from "../../catalog/catalog.ts"
import type { ThrottlePeriod } from "../../kafka/wire/client/throttle.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { sum } from "../../util/sum.ts"
import { formatSpan, listFirst } from "../../util/text.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import type { FlowEnd } from "../../flow/status/brokerProblems.ts"
import { isContinuing, type FlowState, isLagStale, type PartitionState } from "../../flow/status/flowState.ts"
import { NOT_LOGGED, type OpenFinding, type ProblemOwner, selectBlocking } from "../../flow/status/problems.ts"
import { listReachFindings } from "../../flow/status/reach.ts"
import { countOf, isFrom, type ReportedFlow, type SummaryFacts } from "./facts.ts"
import { listThrottling } from "../../flow/status/statusDocument.ts"

/** Pauses, a backlog, a lowered guarantee and overdue tasks. */
const CONDITIONS: ProblemOwner = { name: "conditions", chooseLevel: NOT_LOGGED }
/** Topics whose records are being left out. */
export const LEFT_OUT: ProblemOwner = { name: "left out" }
/** The flow has other processes, whose findings this one cannot read. A start, a rebalance or a freeze causes that for a moment. */
export const UNKNOWN_OTHERS: ProblemOwner = { name: "other processes", chooseLevel: NOT_LOGGED, graceMs: 20_000 }
export const SIDELINED: ProblemOwner = {
  name: "reach",
  describeEnd: (_subjects, _count, { cause }) => `instance ${cause?.process} has returned, or has stopped`
}
const WAITS: ProblemOwner = { name: "waits" }

/** A flow whose oldest waiting record is younger than this keeps up. */
export const MAX_USUAL_LAG_SECONDS = 60
/** The flow is reported as blocked if the target takes longer than this to respond. */
const SILENT_MS = 10_000
/** A quota normally only slows a flow. It is reported as blocking if nothing was mirrored for this long. */
const STARVED_MS = 120_000

export const listLeftOut = ({ problems }: SummaryFacts) => problems.filter((one) => isFrom(LEFT_OUT, one))

/** Returns a test for the finding about a topic's left-out records, if more of them are being left out. */
export const makeLeftOutTest = (facts: SummaryFacts) => {
  const topics = new Set(listLeftOut(facts).map(({ subject }) => subject.name))
  return ({ code, subject }: Pick<OpenFinding, "code" | "subject">): boolean =>
    code === "records-left-out" && topics.has(subject.name)
}

export const findWeakerGuarantee = (
  { guarantee: { effective, reasons, wanted }, name }: Pick<ReportedFlow, "guarantee" | "name">
): ReadonlyArray<Finding> =>
  (effective ?? wanted) === wanted ? [] : [makeFinding("guarantee-lowered", aboutFlow(name), reasons.join("; "))]

export const findPauses = (
  paused: ReadonlyArray<string>,
  makeCommand: SummaryFacts["makeCommand"],
  needsFullResume = false
): ReadonlyArray<Finding> =>
  paused.map((topic) => {
    const remedy = needsFullResume
      ? {
        text: "The whole flow was paused, including topics that appear later. To resume it",
        command: makeCommand("resume")
      }
      : { text: "To resume mirroring", command: makeCommand("resume", { topic }) }
    return makeFinding("topic-paused", aboutTopic(topic), `nothing is mirrored from ${topic}`, { remedies: [remedy] })
  })

interface LaggingPartition extends TopicPartition {
  readonly lag: number | null
  readonly lagSeconds?: number | null
}

/** Takes the partitions of topics that are neither blocked nor paused, because those have their own headlines. */
export const findBacklog = (
  flow: string,
  partitions: ReadonlyArray<LaggingPartition>,
  throttling: NonNullable<ReportedFlow["throttling"]>,
  needsProcess = false
): ReadonlyArray<Finding> => {
  const lagging = partitions.filter(({ lag }) => lag)
  const seconds = lagging.reduce((most, { lagSeconds }) => Math.max(most, lagSeconds ?? 0), 0)
  if (seconds <= MAX_USUAL_LAG_SECONDS) return []
  const records = countOf(sum(lagging.map(({ lag }) => lag ?? 0)), "record")
  const sorted = lagging.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0))
  const late = sorted.filter(({ lagSeconds }) => (lagSeconds ?? 0) > MAX_USUAL_LAG_SECONDS)
  const worst = sorted.map((at) => `${partitionNameOf(at)} (${at.lag?.toLocaleString("en-US")})`)
  const quotas = throttling.flatMap(({ cluster, quota }) =>
    quota === null ? [] : [quota === "max.bytes.per.second" ? `its setting ${quota}` : `its ${quota} on "${cluster}"`]
  )
  const text = quotas.length > 0
    ? `The flow is throttled. To let it catch up sooner, raise ${quotas.join(" and ")}`
    : needsProcess
    ? "This process fills its one core. If the lag does not shrink, run another process with the same file on another core"
    : "If the lag shrinks, wait. If it does not, see docs/guides/troubleshooting.md#tuning"
  const message = `it has ${records} to mirror, the oldest ${formatSpan(seconds)} old, mostly in ${listFirst(worst)}`
  const topics = [...new Set(late.map(({ topic }) => topic))]
  return [makeFinding("flow-lagging", aboutFlow(flow), message, { remedies: [{ text }], topics })]
}

/** Whether this process is the limit, and mirrors late records that another could take. A consumer group cannot split a partition. */
const needsAnotherProcess = (state: FlowState, lagging: ReadonlyArray<PartitionState>, wallMs: number): boolean => {
  const own = lagging.filter(({ lagSeconds, rate }) =>
    (lagSeconds ?? 0) > MAX_USUAL_LAG_SECONDS && (rate?.perSecond(wallMs, state.createdAtMs) ?? 0) > 0
  )
  return state.threadLoad.isFull(wallMs) && own.length > (state.mode === "share" ? 0 : 1)
}

/** Why a flow mirrors nothing although no request has failed. */
const findWait = (state: FlowState, wallMs: number): ReadonlyArray<Finding> => {
  const isExplained = state.blockedCount > 0 ||
    selectBlocking(state.problems.list(), "flow").some(({ owner }) => owner !== WAITS)
  if (state.state !== "running" || isExplained) return []
  const silentMs = wallMs - (state.waitingSinceMs ?? wallMs)
  if (silentMs >= SILENT_MS) {
    const message = `"${state.target}" has not responded to produced records for ${Math.floor(silentMs / 1000)} s`
    return [makeFinding("flow-blocked", aboutFlow(state.name), message, { cause: { cluster: "target" } })]
  }
  const findStarvation = (end: FlowEnd, period: ThrottlePeriod, remedy: string): ReadonlyArray<Finding> => {
    const heldMs = wallMs - (state.throttledSinceMs(wallMs, period) ?? wallMs)
    const message = `"${state[end]}" throttles the flow with a quota, and nothing was mirrored for ${
      Math.floor(heldMs / 1000)
    } s. ${remedy}`
    return heldMs < STARVED_MS
      ? []
      : [makeFinding("flow-blocked", aboutFlow(state.name), message, { id: `quota of the ${end}` })]
  }
  return [
    ...findStarvation(
      "target",
      state.targetThrottle(),
      "Even the smallest transaction may time out: raise the quota or producer.override.transaction.timeout.ms"
    ),
    ...findStarvation(
      "source",
      state.sourceThrottle(),
      "A broker never returns a batch that is larger than about 10 seconds of consumer_byte_rate: raise the quota"
    )
  ].slice(0, 1)
}

const findOverdueTasks = ({ name, taskAges }: FlowState, wallMs: number): ReadonlyArray<Finding> =>
  [...taskAges.tasks].filter(([, age]) => age.isOverdue(wallMs)).map(([task, age]) =>
    makeFinding("task-failed", aboutFlow(name), age.describeOverdue(), {
      id: task,
      cause: { ...age.failure?.cause, task }
    })
  )

/** Reports these findings to the flow's store. It takes one pass over the partitions. */
export const reportConditions = (state: FlowState, makeCommand: SummaryFacts["makeCommand"], wallMs: number): void => {
  const { guarantee, partitions, problems, topicStates } = state
  const paused = [...topicStates].flatMap(([topic, topicState]) => topicState === "paused" ? [topic] : [])
  const throttling = listThrottling(state, wallMs)
  const isThrottled = throttling.some(({ quota }) => quota !== null)
  // A topic that is blocked or stalled has its own headline, unless throttling is the only known cause of the stall.
  const stalls = state.failover?.findings.filter((one) => isTopicStall(one) && (!isThrottled || one.cause?.task)) ?? []
  const behind = partitions.values().filter((at) => Boolean(at.lag || at.held) && !isLagStale(at, wallMs)).toArray()
  const explained = new Set([
    ...stalls.map(({ subject }) => subject.name),
    ...selectBlocking(state.peers.problems, "partition").map(({ subject }) => subject.name),
    ...behind.filter((at) => state.findBlock(at) !== undefined).map(({ topic }) => topic)
  ])
  const lagging = behind.filter((at) =>
    (topicStates.get(at.topic) ?? "mirroring") === "mirroring" && !explained.has(at.topic) &&
    !isContinuing(at, at.polledAtMs ?? wallMs)
  ).map((at) => ({ ...at, lag: (at.lag ?? 0) + at.held }))
  problems.report(WAITS, findWait(state, wallMs))
  problems.report(SIDELINED, listReachFindings(state, state.reach))
  // A process that has just started always finds old records, and has not had the time to catch up.
  const isNew = wallMs - state.createdAtMs < MAX_USUAL_LAG_SECONDS * 1000
  const needsProcess = needsAnotherProcess(state, lagging, wallMs)
  problems.report(CONDITIONS, [
    ...findPauses(paused, makeCommand, state.needsFullResume),
    ...isNew ? [] : findBacklog(state.name, lagging, throttling, needsProcess),
    ...guarantee.effective === "unknown" ? [] : findWeakerGuarantee(state),
    ...findOverdueTasks(state, wallMs)
  ])
}
