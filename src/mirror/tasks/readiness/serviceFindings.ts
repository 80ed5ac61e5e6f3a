/** The findings that follow from the age of what a process knows. They need no request, so a silent cluster cannot delay them. Pure. */
import { whyIrreversible } from "../../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { formatTime, listFirst } from "../../../util/text.ts"
import { partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { makeCommand } from "../../state/commandRecords/commandText.ts"
import { aboutFlow, aboutGroup, aboutTopic, type Finding, makeFinding } from "../../state/findings/finding.ts"
import type { FlowState, PartitionState } from "../../status/flowState.ts"
import { GROUPS_TASK } from "../../status/taskAges.ts"

const STALLED_PARTITION_MS = 60_000

/** The tasks on which the applications depend after a failover, and what each of them syncs. */
const SYNCED_BY_TASK: ReadonlyMap<string, string> = new Map([
  [GROUPS_TASK, "group offsets"],
  ["settings", "topic configs"],
  ["acls", "ACLs"],
  ["schemas", "schemas"]
])

const listPartitions = (partitions: ReadonlyArray<PartitionState>): string => listFirst(partitions.map(partitionNameOf))

const findUnknownLag = (state: FlowState, nowMs: number): ReadonlyArray<Finding> => {
  const stale = state.listStale(nowMs).filter(({ topic }) => state.topicStates.get(topic) !== "promoted")
  if (stale[0] === undefined) return []
  const since = formatTime(stale[0].polledAtMs)
  const cause = state.lagFailure === null ? "" : `: ${state.lagFailure}`
  const message = `"${state.source}" has not reported the offsets of ${
    listPartitions(stale)
  } since ${since}, so "${state.target}" may lack every later record${cause}`
  const text = `Check the brokers of "${state.source}" and the network to them`
  return [makeFinding("lag-unknown", aboutFlow(state.name), message, { remedies: [{ text }] })]
}

/** The group's offsets show this for the lanes of every process, but only as often as they are committed. */
const findStalledPartitions = (flow: ResolvedFlow, state: FlowState): ReadonlyArray<Finding> => {
  const maxIdleMs = Math.max(STALLED_PARTITION_MS, 2 * flow.offsetCommitIntervalMs)
  const stalled = state.partitions.values().filter(({ advancedAtMs, polledAtMs }) =>
    (polledAtMs ?? 0) - (advancedAtMs ?? Infinity) > maxIdleMs
  )
  return [...Map.groupBy(stalled, ({ topic }) => topic)].map(([topic, partitions]) => {
    const since = formatTime(partitions[0]?.advancedAtMs ?? null)
    const message = `the flow has mirrored none of the waiting records of ${listPartitions(partitions)} since ${since}`
    const text = "The status and the log of the process that reads the partition give the cause"
    return makeFinding("partition-stalled", aboutTopic(topic), message, { remedies: [{ text }] })
  })
}

const findStalledTasks = ({ name, target, taskAges }: FlowState, nowMs: number): ReadonlyArray<Finding> =>
  [...SYNCED_BY_TASK].flatMap(([task, what]) => {
    const age = taskAges.tasks.get(task)
    if (age?.isOverdue(nowMs) !== true) return []
    const message = `the ${what} on "${target}" may be out of date, because ${age.describeOverdue()}`
    return [makeFinding("sync-stalled", aboutFlow(name), message)]
  })

const findStalledGroups = ({ target, taskAges }: FlowState, nowMs: number): ReadonlyArray<Finding> => {
  const task = taskAges.tasks.get(GROUPS_TASK)
  // The task's own finding covers the groups that its last pass has synced.
  return [...taskAges.groups].filter(([, age]) => age.isOverdue(nowMs) && age.succeededAtMs !== task?.succeededAtMs)
    .map(([group, { sinceMs }]) => {
      const message = `group ${group} has not been synced since ${
        formatTime(sinceMs)
      }, so on "${target}" it would read again at least what it has consumed since`
      const text = `The task "${GROUPS_TASK}" in the status of the flow's leader gives the cause`
      return makeFinding("sync-stalled", aboutGroup(group), message, { remedies: [{ text }] })
    })
}

/** What has stopped keeping the standby up to date. Only the leader knows all of it. */
export const findStalls = (flow: ResolvedFlow, state: FlowState, nowMs: number): ReadonlyArray<Finding> =>
  state.isPromoted ? [] : [
    ...findUnknownLag(state, nowMs),
    ...findStalledPartitions(flow, state),
    ...state.topicStalls.map((reason) => makeFinding("sync-stalled", aboutFlow(state.name), reason)),
    ...findStalledTasks(state, nowMs),
    ...findStalledGroups(state, nowMs)
  ]

/** False until the lag and each sync have a first result. If one never comes, `findStalls` reports that. */
export const hasFirstResults = ({ isPromoted, partitions, taskAges, topicStates }: FlowState): boolean => {
  const ages = [...SYNCED_BY_TASK.keys().map((task) => taskAges.tasks.get(task)), ...taskAges.groups.values()]
  const isLagKnown = partitions.values().every(({ lag, topic }) =>
    lag !== null || topicStates.get(topic) !== "mirroring"
  )
  return isPromoted || (isLagKnown && ages.every((age) => age?.succeededAtMs !== null))
}

export const reportUnusableControlTopic = ({ name }: ResolvedFlow, reason: string): Finding =>
  makeFinding("control-topic-unusable", aboutFlow(name), `promote cannot reach the flow, even with --force: ${reason}`)

export const reportMissingLeader = ({ name }: ResolvedFlow, sinceMs: number): Finding =>
  makeFinding(
    "leader-missing",
    aboutFlow(name),
    `no leader of flow ${name} has reported since ${
      formatTime(sinceMs)
    }, so groups, topic configs and ACLs may no longer be synced`,
    { remedies: [{ text: "Check the logs of the flow's processes, and upgrade any that runs 0.3.0 or earlier" }] }
  )

export const reportUnprotected = (file: string, flow: ResolvedFlow): Finding => {
  const { name, source, target } = flow
  const configured = flow.reverses ?? flow
  const purpose = `To mirror "${target}" to "${source}" once that cluster is back`
  const remedy = whyIrreversible(configured) === null
    ? { text: purpose, command: makeCommand("reverse", file, { flow: configured.name }) }
    : { text: `${purpose}, add a second flow (docs/reference/failback.md, "Failback without reverse")` }
  const message = `"${target}" is the primary, and it is unprotected: it has no standby while "${source}" is down`
  return makeFinding("primary-unprotected", aboutFlow(name), message, { remedies: [remedy] })
}
