/** The findings that follow from the age of what a process knows. They need no request, so a silent cluster cannot delay them. Pure. */
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { hasPartner } from "../../../flow/state/homes.ts"
import { readHistory } from "../../../flow/state/topicHistory.ts"
import { adviseOnTwoWay } from "../stranded.ts"
import { CATALOG, isTopicStall } from "../../../catalog/catalog.ts"
import { whyIrreversible } from "../../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { formatTime, listFirst } from "../../../util/text.ts"
import type { ClusterAddress } from "../../../kafka/wire/clusterAddress.ts"
import { partitionNameOf, topicIn } from "../../../kafka/wire/partitionName.ts"
import { makeCommand } from "../../../flow/findings/commandText.ts"
import { toTaskOwner } from "../../../flow/control/tasks.ts"
import { REPAIR_TASK } from "../../../progress/repair/repairs.ts"
import {
  aboutFlow,
  aboutGroup,
  aboutTopic,
  type Finding,
  IF_INTENDED,
  makeFinding,
  nameSubject,
  type Remedy
} from "../../../flow/findings/finding.ts"
import type { GroupSyncState } from "../../../metrics/flowMetrics.ts"
import { END_TRANSACTION, OPEN_TRANSACTIONS, reportLastOpen } from "../../../progress/lag/openTransactions.ts"
import { TRUNCATIONS } from "../../../integrity/truncation/reports.ts"
import { isContinuing, type FlowState, type PartitionState } from "../../../flow/status/flowState.ts"
import { ACLS_TASK, CONFIGS_TASK, GROUPS_TASK } from "../../../flow/status/taskAges.ts"
import {
  adviseOnLocalGroup,
  adviseOnUnannouncedMove,
  EXCLUDE_SECOND_INSTANCE,
  makeRewindCommand
} from "../offsetFindings.ts"
import { identifyFinding, type ReadinessVerdict } from "./readinessVerdict.ts"
import { LAG_POLL } from "../../../progress/lag/lagWatch.ts"
import { BLOCKED_TOPICS, TOPIC_REFRESH } from "../../../topics/flowTopics.ts"
import { isHeartbeatTopic } from "../../../flow/heartbeatTopics.ts"
import { NOT_LOGGED, type ProblemOwner } from "../../../flow/status/problems.ts"
import type { VerdictFinding } from "../../../flow/state/storedVerdict.ts"

/** A process that has members in the flow's group. */
export interface ReadingProcess {
  /** Its instance.id, if it has stored that in the control topic. */
  readonly instance: string | null
  /** Its address, as the source sees it. */
  readonly host: string
}

/** The rows of /status, from which the flow's verdict is derived. */
export interface ServiceView {
  readonly file: string
  readonly flow: ResolvedFlow
  readonly targetAddress: ClusterAddress
  /** The file has a flow from the target to the source. */
  readonly hasOppositeFlow: boolean
  readonly state: FlowState
  readonly groups: () => ReadonlyArray<GroupSyncState>
  /** The processes that are assigned a stalled partition. Null if that is unknown. */
  readonly findReaders: (partition: string) => ReadonlyArray<ReadingProcess> | null
}

/** A control topic that this process cannot use. The finding control-topic-unusable logs it. */
export const CONTROL_TOPIC: ProblemOwner = { name: "control-topic", isTask: true, chooseLevel: NOT_LOGGED }

export const STALLED_PARTITION_MS = 60_000

/** The tasks on which the applications depend after a failover, and what each of them syncs. */
const SYNCED_BY_TASK: ReadonlyMap<string, string> = new Map([
  [GROUPS_TASK, "group offsets"],
  [CONFIGS_TASK, "topic configs"],
  [ACLS_TASK, "ACLs"],
  ["schemas", "schemas"]
])

const listPartitions = (partitions: ReadonlyArray<PartitionState>): string => listFirst(partitions.map(partitionNameOf))

export const findUnknownLag = (state: FlowState, wallMs: number): ReadonlyArray<Finding> => {
  const stale = state.listStale(wallMs).filter(({ topic }) => state.topicStates.get(topic) !== "promoted")
  if (stale[0] === undefined) return []
  const since = formatTime(stale[0].polledAtMs)
  const [failure] = state.problems.listOf(LAG_POLL)
  const message = `"${state.source}" has not reported the offsets of ${
    listPartitions(stale)
  } since ${since}, so "${state.target}" may lack every later record${failure ? `: ${failure.message}` : ""}`
  const text = failure?.cause?.errorCode === undefined
    ? `Check the brokers of "${state.source}" and the network to them`
    : `A broker of "${state.source}" responds with that error. Its log has the details`
  const cause = { ...failure?.cause, cluster: "source" }
  return [makeFinding("lag-unknown", aboutFlow(state.name), message, { remedies: [{ text }], cause })]
}

const findOpenTransactions = ({ problems, topicStates }: FlowState): ReadonlyArray<Finding> =>
  [...Map.groupBy(problems.listOf(OPEN_TRANSACTIONS), ({ subject }) => subject.name)]
    .filter(([topic]) => topicStates.get(topic) !== "promoted")
    .map(([topic, open]) =>
      makeFinding("partition-stalled", aboutTopic(topic), listFirst(open.map(({ message }) => message), 2, "; "), {
        remedies: [{ text: END_TRANSACTION }],
        cause: { task: OPEN_TRANSACTIONS.name }
      })
    )

const findTruncations = ({ problems }: FlowState): ReadonlyArray<Finding> =>
  [...Map.groupBy(problems.listOf(TRUNCATIONS), ({ subject }) => subject.name)].map(([topic, own]) =>
    makeFinding("partition-stalled", aboutTopic(topic), listFirst(own.map(({ message }) => message), 2, "; "), {
      remedies: own[0]?.remedies ?? [],
      // The task marks this stall as explained, so the summary does not blame it on a DENY for the topic.
      cause: { task: TRUNCATIONS.name }
    })
  )

/** The transactions that were open when the source stopped responding, unless `findOpenTransactions` has them. */
const findLastOpen = (state: FlowState, wallMs: number): ReadonlyArray<Finding> => {
  const reported = new Set(state.problems.listOf(OPEN_TRANSACTIONS).map(({ subject }) => subject.name))
  const open = state.listStale(wallMs).flatMap((at) => state.heldTransactions.get(partitionNameOf(at)) ?? [])
  return [...Map.groupBy(open, ({ partition }) => topicIn(partition))]
    .filter(([topic]) => !reported.has(topic) && state.topicStates.get(topic) !== "promoted")
    .map(([topic, own]) => reportLastOpen(topic, own))
}

/** A selected topic, or some of its records, may be missing on the target. */
const findStalledTopics = ({ name, problems }: FlowState): ReadonlyArray<Finding> =>
  [TOPIC_REFRESH, BLOCKED_TOPICS].flatMap((owner) => problems.listOf(owner)).map((
    { cause, message, owner }
  ) => makeFinding("sync-stalled", aboutFlow(name), message, { cause: { ...cause, task: owner.name } }))

/** The lag leaves out the records that the share group has archived, so only this check shows that none is missing. */
const findFailingRepair = ({ name, problems, target }: FlowState): ReadonlyArray<Finding> => {
  const failures = problems.listOf(toTaskOwner(REPAIR_TASK)).map(({ message }) => message)
  if (failures.length === 0) return []
  const message = `"${target}" may lack records that the flow's share group has archived: ${
    listFirst(failures, 2, "; ")
  }`
  return [makeFinding("sync-stalled", aboutFlow(name), message, { cause: { task: REPAIR_TASK } })]
}

const describeReader = ({ host, instance }: ReadingProcess): string =>
  instance === null ? `the process at ${host}` : `instance ${instance} at ${host}`

/** Points to the processes that know why these partitions are stalled. */
const referToReaders = (
  { findReaders, flow }: ServiceView,
  partitions: ReadonlyArray<PartitionState>
): Pick<Finding, "cause" | "remedies"> => {
  const found = partitions.map((at) => findReaders(partitionNameOf(at)))
  const readers = new Map(found.flatMap((some) => some ?? []).map((one) => [describeReader(one), one]))
  const [only] = readers.values()
  const text = only !== undefined
    ? `Check the status and the log of ${listFirst([...readers.keys()])}, to which those partitions are assigned`
    : found.includes(null)
    ? `The members of group ${flow.groupId} could not be determined. Check the status and the log of each process`
    : `No member of group ${flow.groupId} is assigned those partitions. Check the status and the log of each process`
  const process = readers.size === 1 ? only?.instance ?? null : null
  return { remedies: [{ text }], ...process === null ? {} : { cause: { process } } }
}

/**
 * The group's offsets show this for the lanes of every process, but only as often as they are committed. A partition that a
 * non-retriable error blocks is stalled at once.
 */
const findStalledPartitions = (view: ServiceView, wallMs: number): ReadonlyArray<Finding> => {
  const { file, flow, state } = view
  const maxIdleMs = Math.max(STALLED_PARTITION_MS, 2 * flow.offsetCommitIntervalMs)
  const held = new Set(
    [OPEN_TRANSACTIONS, TRUNCATIONS].flatMap((owner) => state.problems.listOf(owner)).map(nameSubject)
  )
  const rejected = state.mapRejections()
  const isRejected = (at: PartitionState): boolean => rejected.size > 0 && rejected.has(partitionNameOf(at))
  const isIdle = (at: PartitionState): boolean => (at.polledAtMs ?? 0) - (at.advancedAtMs ?? Infinity) > maxIdleMs
  const stalled = state.partitions.values().filter((at) =>
    (isIdle(at) || isRejected(at)) && !isContinuing(at, wallMs) && !held.has(partitionNameOf(at))
  )
  return [...Map.groupBy(stalled, ({ topic }) => topic)].map(([topic, partitions]) => {
    const since = formatTime(partitions[0]?.advancedAtMs ?? state.createdAtMs)
    // A command reads only the verdict, and would otherwise not know the reason.
    const [reason] = partitions.flatMap((at) => rejected.get(partitionNameOf(at)) ?? [])
    const what = `the flow has mirrored none of the waiting records of ${listPartitions(partitions)} since ${since}`
    const message = reason === undefined ? what : `${what}: ${reason}`
    const command = makeCommand(
      "resume",
      file,
      state.needsFullResume ? { flow: (flow.reverses ?? flow).name } : { flow: flow.name, topic }
    )
    const advice = state.topicStates.get(topic) === "paused"
      ? { remedies: [{ text: "The topic is paused. To mirror them", command }] }
      : partitions.every(isRejected)
      ? { remedies: [{ text: "A record cannot be mirrored. The status of any process has the remedy" }] }
      : referToReaders(view, partitions)
    return makeFinding("partition-stalled", aboutTopic(topic), message, advice)
  })
}

const reportUnreadyGroup = (
  view: ServiceView,
  { group, localState, partitions }: GroupSyncState,
  localCount: number
): Finding => {
  const { file, flow } = view
  const report = (groupState: "active" | "ahead", what: string, remedies: ReadonlyArray<Remedy>) =>
    makeFinding("group-not-ready", aboutGroup(group), `group ${group} ${what}`, { remedies, cause: { groupState } })
  const recordMove = adviseOnUnannouncedMove(file, flow, group)
  if (localState !== undefined) {
    const what = `runs on "${flow.target}" or has run there, and has offsets of its own, so it is not synced`
    const forAll = {
      text:
        `If every group that is not in groups.exclude runs only on "${flow.source}", to give them all their translated offsets`,
      command: makeRewindCommand(file, flow, null)
    }
    const isRunning = localState === "running"
    const remedies = adviseOnLocalGroup(view, group, { isRunning })
    return report("active", what, localCount > 1 && !isRunning ? [...remedies, forAll] : remedies)
  }
  if (partitions.has("active")) {
    return report("active", `runs on "${flow.target}", so its offsets are not synced`, [
      recordMove,
      EXCLUDE_SECOND_INSTANCE,
      { text: "Otherwise, stop its consumers there" }
    ])
  }
  const rewind = {
    text: `${IF_INTENDED}, such as a reset on "${flow.source}" or a test on "${flow.target}", to rewind it`,
    command: makeRewindCommand(file, flow, group)
  }
  const what =
    `has later offsets on "${flow.target}" than on "${flow.source}", so it would skip records after promote --force`
  return report("ahead", what, [rewind, recordMove])
}

/** A forced failover leaves a group's offsets as they are, and the sync cannot correct those of these groups. */
const findUnreadyGroups = (view: ServiceView): ReadonlyArray<Finding> => {
  const unready = view.groups().filter(({ partitions }) => partitions.has("ahead") || partitions.has("active"))
  const localCount = unready.filter(({ localState }) => localState === "stopped").length
  return unready.map((group) => reportUnreadyGroup(view, group, localCount))
}

const findStalledTasks = ({ name, target, taskAges }: FlowState, wallMs: number): ReadonlyArray<Finding> =>
  [...SYNCED_BY_TASK].flatMap(([task, what]) => {
    const age = taskAges.tasks.get(task)
    if (age?.isOverdue(wallMs) !== true) return []
    const message = `the ${what} on "${target}" may be out of date, because ${age.describeOverdue()}`
    return [makeFinding("sync-stalled", aboutFlow(name), message, { cause: { ...age.failure?.cause, task } })]
  })

const findStalledGroups = ({ problems, target, taskAges }: FlowState, wallMs: number): ReadonlyArray<Finding> => {
  const taskSucceededAtMs = taskAges.tasks.get(GROUPS_TASK)?.succeededAtMs ?? null
  if (taskSucceededAtMs === null) return []
  const failures = Map.groupBy(problems.listOf(toTaskOwner(GROUPS_TASK)), nameSubject)
  // The task's own finding covers the groups that its last pass has synced, or that a slow pass has synced since.
  return [...taskAges.groups].filter(([, age]) =>
    age.isOverdue(wallMs) && (age.succeededAtMs ?? -Infinity) < taskSucceededAtMs
  )
    .map(([group, { sinceMs }]) => {
      const message = `group ${group} has not been synced since ${
        formatTime(sinceMs)
      }, so on "${target}" it would read again at least what it has consumed since`
      const [failure] = failures.get(group) ?? failures.get(null) ?? []
      const text = failure ? "Fix that cause" : `The task "${GROUPS_TASK}" in the flow's status gives the cause`
      return makeFinding("sync-stalled", aboutGroup(group), failure ? `${message}: ${failure.message}` : message, {
        remedies: [{ text }, { text: "If the group is not to move, add it to groups.exclude" }],
        cause: { ...failure?.cause, task: GROUPS_TASK }
      })
    })
}

/** What has stopped keeping the standby up to date. Only the leader knows all of it. A failover needs no heartbeat topic. */
export const findStalls = (view: ServiceView, wallMs: number): ReadonlyArray<Finding> => {
  const { state } = view
  if (state.isPromoted) return []
  const unknownLag = findUnknownLag(state, wallMs)
  return [
    // A source that reports no offsets fails the check for archived records too.
    ...unknownLag.length > 0 ? unknownLag : findFailingRepair(state),
    ...findTruncations(state),
    ...findOpenTransactions(state),
    ...findLastOpen(state, wallMs),
    ...findStalledPartitions(view, wallMs),
    ...findStalledTopics(state),
    ...findStalledTasks(state, wallMs),
    ...findStalledGroups(state, wallMs),
    ...findUnreadyGroups(view)
  ].filter(({ subject }) => subject.kind !== "topic" || !isHeartbeatTopic(view.flow, subject.name))
}

/**
 * The topics whose records may have waited for longer than this process has watched them. Each leaves the list when the flow
 * advances in it, or `findStalls` reports it.
 */
const listUntimedTopics = (state: FlowState): ReadonlySet<string> => {
  const isUntimed = ([name, at]: readonly [string, PartitionState]): boolean => {
    if (at.lag === null) return at.polledAtMs !== null
    // The group's offsets may be committed much later, and never pass a marker at the end of the log.
    const isLagging = at.isLagUntimed && at.mirrored === 0 && at.lagSeconds !== 0
    return isLagging || (at.held > 0 && state.isTransactionUntimed(name))
  }
  const topics = state.partitions.entries().filter(isUntimed).map(([, { topic }]) => topic)
  return new Set(topics.filter((topic) => state.topicStates.get(topic) !== "promoted"))
}

/** The stalls of the stored verdict that this process has neither `found` itself yet, nor seen end. */
export const recallStalls = (
  state: FlowState,
  { checkedAtMs, findings }: ReadinessVerdict,
  found: ReadonlyArray<Finding>
): ReadonlyArray<VerdictFinding> => {
  const known = new Set(found.map(identifyFinding))
  const stored = findings.filter((one) => isTopicStall(one) && !known.has(identifyFinding(one)))
  if (stored.length === 0) return []
  const untimed = listUntimedTopics(state)
  return stored.filter(({ subject }) => untimed.has(subject.name))
    .map((finding) => checkedAtMs === null ? finding : { foundAtMs: checkedAtMs, ...finding })
}

/**
 * False until the lag, each sync and each waiting partition have a first result. If one never comes, `findStalls` reports that.
 * The file may accept a group's sync-stalled, so that finding counts as the group's result.
 */
export const hasFirstResults = (state: FlowState, stalls: ReadonlyArray<Finding>): boolean => {
  const { isPromoted, partitions, taskAges, topicStates } = state
  const stalledGroups = new Set(
    stalls.flatMap(({ code, subject }) =>
      CATALOG[code].kind === "stall" && subject.kind === "group" ? [subject.name] : []
    )
  )
  const ages = [
    ...SYNCED_BY_TASK.keys().map((task) => taskAges.tasks.get(task)),
    ...taskAges.groups.entries().filter(([group]) => !stalledGroups.has(group)).map(([, age]) => age)
  ]
  const isLagKnown = partitions.values().every(({ lag, topic }) =>
    lag !== null || topicStates.get(topic) !== "mirroring"
  )
  const isSynced = ages.every((age) => age?.succeededAtMs !== null)
  return isPromoted || (isLagKnown && isSynced && listUntimedTopics(state).size === 0)
}

/** The message names the cluster. After `reverse`, the idle direction reports this while the other one can fail over. */
export const reportUnusableControlTopic = (flow: ResolvedFlow, reason: string): Finding => {
  const effect = flow.isFailoverEnabled
    ? `"${flow.target}" cannot take over as the primary while the flow's control topic there is unusable`
    : `the flow's control topic on "${flow.target}" is unusable`
  const cause = { cluster: "target", task: CONTROL_TOPIC.name }
  return makeFinding("control-topic-unusable", aboutFlow(flow.name), `${effect}: ${reason}`, { cause })
}

export const reportMissingLeader = ({ name }: ResolvedFlow, sinceMs: number): Finding =>
  makeFinding(
    "leader-missing",
    aboutFlow(name),
    `no leader of flow ${name} has reported since ${
      formatTime(sinceMs)
    }, so groups, topic configs and ACLs may no longer be synced`,
    { remedies: [{ text: "Check the logs of the flow's processes" }] }
  )

export const reportUnprotected = (file: string, flow: ResolvedFlow, records: ControlRecords): Finding => {
  const { name, source, target } = flow
  const configured = flow.reverses ?? flow
  const purpose = `To mirror "${target}" to "${source}" once that cluster is back`
  const promoted = [...readHistory(records).promotions.keys()]
  const remedy = promoted.length > 0 && promoted.every((topic) => hasPartner(records, topic))
    ? adviseOnTwoWay(file, flow)
    : whyIrreversible(configured) === null
    ? { text: purpose, command: makeCommand("reverse", file, { flow: configured.name }) }
    : { text: `${purpose}, add a second flow (docs/reference/loops.md, "Failback without reverse")` }
  const message = `"${target}" is the primary, and it is unprotected: it has no standby while "${source}" is down`
  return makeFinding("primary-unprotected", aboutFlow(name), message, { remedies: [remedy] })
}
