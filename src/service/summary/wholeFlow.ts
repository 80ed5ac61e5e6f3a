/** Adds what the other processes have reported to this process's status of a flow, and marks what it cannot know. Pure. */
import { findDefinition } from "../../catalog/catalog.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { type LeftOutTopic, QUIET_MINUTES } from "../../flow/status/leftOut.ts"
import { type FlowPeers, hasPeers, type PeerFinding } from "../../flow/status/peers.ts"
import { type OpenFinding, selectBlocking } from "../../flow/status/problems.ts"
import { describeBlock, describeBlockage } from "../../flow/status/statusDocument.ts"
import { GROUPS_TASK } from "../../flow/status/taskAges.ts"
import { adviseOnDeadLetters } from "../../flow/findings/deadLetterRemedy.ts"
import { aboutTopic, makeFinding, nameSubject } from "../../flow/findings/finding.ts"
import { inOrder, toAdviceStatus } from "../../flow/findings/remedy.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { sum } from "../../util/sum.ts"
import { LEFT_OUT } from "./conditions.ts"
import { countOf, isRunning, type ReportedFlow, type SummaryFacts } from "./facts.ts"

type Task = ReportedFlow["control"][number]
type Group = ReportedFlow["groups"][number]

const identify = (problem: OpenFinding): string => `${problem.owner.name} ${problem.code} ${nameSubject(problem)}`

/** Several processes often have the same problem. It is taken from the first, and this process is the very first. */
export const selectPeerProblems = (
  own: ReadonlyArray<OpenFinding>,
  { problems }: FlowPeers
): ReadonlyArray<PeerFinding> => {
  const known = new Set(own.map(identify))
  return [...Map.groupBy(problems.filter((one) => !known.has(identify(one))), identify).values()]
    .flatMap((same) => same.filter(({ instance }) => instance === same[0]?.instance))
}

/** One problem for each topic, whichever processes leave its records out. */
export const findLeftOut = (
  all: ReadonlyArray<LeftOutTopic>,
  flow: ResolvedFlow,
  makeCommand: SummaryFacts["makeCommand"]
): ReadonlyArray<OpenFinding> =>
  [...Map.groupBy(all, ({ topic }) => topic)].map(([topic, periods]) => {
    const records = sum(periods.map((one) => one.records))
    const isDeadLettered = periods.some((one) => one.isDeadLettered)
    const fate = isDeadLettered ? "sent to the dead-letter topic" : "skipped, because errors.tolerance is all"
    const fix = {
      text:
        `The log of the flow's processes has each error. Fix its cause. This ends once no record of the topic has been left out for ${QUIET_MINUTES} minutes`
    }
    const recover = isDeadLettered
      ? adviseOnDeadLetters(
        "To mirror those records then",
        flow,
        { topic, isCompacted: null, lastGeneration: 0 },
        (options) => makeCommand("replay", options)
      )
      : {
        text: `To list the records that "${flow.target}" lacks`,
        command: makeCommand("verify", { topics: topic.replaceAll(".", "[.]") })
      }
    const message = `${countOf(records, "record")} of ${topic} could not be mirrored, and were ${fate}`
    return {
      ...makeFinding("records-failing", aboutTopic(topic), message, { remedies: inOrder(fix, recover) }),
      records,
      owner: LEFT_OUT,
      sinceMs: Math.min(...periods.map(({ sinceMs }) => sinceMs))
    }
  }).sort((a, b) => b.records - a.records)

export interface WholeFlowFacts {
  readonly peers: FlowPeers
  /** Those that this process does not have itself. */
  readonly problems: ReadonlyArray<PeerFinding>
  /** This process can use no broker of the target. */
  readonly isCutOff: boolean
}

const addBlockage = (flow: ReportedFlow, problems: ReadonlyArray<PeerFinding>): ReportedFlow => {
  const [blocks, stalls] = [selectBlocking(problems, "partition"), selectBlocking(problems, "flow")]
  if (flow.state !== "running" || stalls.length + blocks.length === 0) return flow
  const sinceMs = [...stalls, ...blocks].reduce((earliest, one) => Math.min(earliest, one.sinceMs), Infinity)
  return {
    ...flow,
    state: "blocked",
    reason: describeBlockage(stalls, blocks),
    isBlockedElsewhere: true,
    since: new Date(sinceMs).toISOString(),
    // The last poll of the lag may precede whatever blocks the flow.
    ...flow.secondsAtRisk === 0 && { secondsAtRisk: null }
  }
}

const listPartitions = (flow: ReportedFlow, { isCutOff, problems }: WholeFlowFacts): ReportedFlow["partitions"] => {
  const blocks = new Map(selectBlocking(problems, "partition").map((one) => [nameSubject(one), one]))
  const isUnknown = isCutOff || !isRunning(flow)
  const hasUnnamed = blocks.values().some(({ omitted }) => omitted !== undefined)
  if (blocks.size === 0 && !isUnknown) return flow.partitions
  return flow.partitions.map((at) => {
    const block = blocks.get(partitionNameOf(at))
    if (block !== undefined) return { ...at, ...describeBlock(block), blockedIn: block.instance }
    const mayBeBlocked = isUnknown || (hasUnnamed && at.lag !== 0)
    return mayBeBlocked && at.state === "running" ? { ...at, isUnknown: true } : at
  })
}

const UNATTENDED = "this process does not run the task, and knows of no other process that does"

const listTasks = (own: ReadonlyArray<Task>, { isCutOff, peers, problems }: WholeFlowFacts): ReadonlyArray<Task> => {
  const tasks = new Map(own.map((one): [string, Task] => {
    const isUnknown = one.state === "elsewhere" && (isCutOff || !hasPeers(peers))
    const reasonDetails = [{ code: "processes-unknown", message: UNATTENDED, remedyLines: [] }]
    return [one.task, isUnknown ? { ...one, state: "problem", isUnknown, reasonDetails } : one]
  }))
  const reported = problems.filter(({ owner }) => owner.isTask === true)
  for (const [task, ofTask] of Map.groupBy(reported, ({ owner }) => owner.name)) {
    const known = own.find((one) => one.task === task)
    tasks.set(task, {
      at: null,
      ...known,
      task,
      state: "problem",
      reasonDetails: [...ofTask.map(toAdviceStatus), ...known?.reasonDetails ?? []]
    })
  }
  return [...tasks.values()]
}

/** Whether the leader's verdict is current, and shows that group sync works. */
const isSyncWorking = ({ failover }: ReportedFlow): boolean =>
  typeof failover?.groupsSyncedAt === "string" &&
  !failover.findings.some(({ cause, code, subject }) =>
    findDefinition(code)?.stopsSync === true ||
    (subject.kind === "flow" && cause?.task === GROUPS_TASK)
  )

/** The leader has its own list. Another process has the groups that the leader has reported, and the names of the others. */
const listGroups = (flow: ReportedFlow, { isCutOff, peers }: WholeFlowFacts): ReadonlyArray<Group> => {
  const { control, failover, groups: own } = flow
  if (own.length > 0 || control.some(({ succeededAt, task }) => task === GROUPS_TASK && succeededAt)) return own
  const { behindBelow = null, listed = [] } = (isCutOff ? null : peers.groups) ?? {}
  const uncounted = { behindRecords: 0, isBehindUnknown: true, partitions: {} }
  const rest = behindBelow !== null && isSyncWorking(flow)
    ? { ...uncounted, ready: true, behindBelow, syncedAt: failover?.groupsSyncedAt ?? null }
    : { ...uncounted, ready: false, isUnknown: true }
  const named = new Set(listed.map(({ group }) => group))
  return [...listed, ...peers.groupNames.filter((group) => !named.has(group)).map((group) => ({ group, ...rest }))]
}

export const describeWholeFlow = (flow: ReportedFlow, facts: WholeFlowFacts): ReportedFlow => ({
  ...addBlockage(flow, facts.problems),
  processes: facts.isCutOff ? null : facts.peers.processes?.map((one, n) => ({ ...one, isSelf: n === 0 })) ?? null,
  control: listTasks(flow.control, facts),
  groups: listGroups(flow, facts),
  partitions: listPartitions(flow, facts)
})
