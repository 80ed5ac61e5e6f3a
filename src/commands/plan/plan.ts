/** `onceover plan`: where each group and topic is, what holds it up, and the next commands. Changes nothing. */
import { Clock, Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { openSession } from "../session/flowSession.ts"
import { type ClientLocations, locateClients } from "../../checks/failover/locations.ts"
import { isComparable } from "../../checks/failover/topicInventory.ts"
import { aboutFlow, aboutGroup, aboutTopic, type FindingSubject } from "../../flow/findings/finding.ts"
import type { JudgedFinding } from "../../flow/findings/policy.ts"
import { shareClusters } from "../../flow/sharedClusters.ts"
import { inFlow, selectDirections, type Selection, unknownTopicError } from "../selection.ts"
import type { PlannedFlow, PlannedGroup, PlanReport, PlanStep, TopicProducers } from "./report.ts"
import type { CommandError } from "../../flow/commands/sender.ts"
import { whyIrreversible } from "../../config/reverseFlow.ts"
import { type CommandOptions, makeCommand } from "../../flow/findings/commandText.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { indexStreamsTopics } from "../../checks/failover/groupMoves.ts"
import type { TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { listGroupMembers } from "../../kafka/admin/groupMembers.ts"
import { listAllGroups } from "../../kafka/admin/groups.ts"
import type { TopicLogs } from "../../kafka/admin/listOffsets.ts"
import { readNewestTimestamps, readTransactionalIds } from "../../kafka/admin/topicWrites.ts"
import { isAllow, toLiteral, TOPIC_RESOURCE, WRITE } from "../../sync/acls/acl.ts"
import { fetchAcls } from "../../sync/acls/aclRequests.ts"
import { listGrantedMirrors, TRANSACTIONAL_ID_PREFIX } from "../../sync/acls/resources.ts"
import { AclIndex, coversOperation } from "../../sync/acls/authorizer.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { judgeForPromote } from "../../checks/failover/readiness.ts"
import { readReadiness } from "../session/readiness.ts"

// Reads what the clusters know about the clients of topics and groups. Whatever a cluster does not report is null.

const orNull = Effect.orElseSucceed(() => null)

/** Super users need no ACL, so they are not among them. */
export const listWritingPrincipals = (acls: AclIndex, topic: string): ReadonlyArray<string> => {
  const resource = toLiteral(TOPIC_RESOURCE, topic)
  const grants = acls.listCovering(resource).filter((acl) => isAllow(acl) && coversOperation(acl, WRITE))
  const effective = grants.filter(({ host, principal }) =>
    acls.allows({ ...resource, host, principal, operation: WRITE })
  )
  return [...new Set(effective.map(({ principal }) => principal))].sort()
}

/** Returns the producers by topic, without the mirrors, which have written to it if it was a standby. */
export const readProducers = Effect.fnUntraced(
  function*(config: ResolvedConfig, source: Cluster, topics: ReadonlyArray<TopicLogs>) {
    const { acls, ids, timestamps } = yield* Effect.all(
      {
        acls: orNull(fetchAcls(source)),
        ids: orNull(readTransactionalIds(source, topics)),
        timestamps: orNull(readNewestTimestamps(source, topics))
      },
      { concurrency: "unbounded" }
    )
    const index = acls === null ? null : new AclIndex(acls)
    const mirrors = listGrantedMirrors(config, acls ?? [])
    return (topic: string): TopicProducers => {
      const timestamp = timestamps?.get(topic) ?? null
      return {
        isEmpty: timestamp === null ? null : timestamp < 0,
        // Producers choose timestamps, and toJSON returns null for one that is out of range.
        lastWrittenAt: timestamp === null || timestamp < 0 ? null : new Date(timestamp).toJSON(),
        transactionalIds: ids?.get(topic)?.filter((id) => !id.startsWith(TRANSACTIONAL_ID_PREFIX)) ?? null,
        writers: index === null
          ? null
          : listWritingPrincipals(index, topic).filter((principal) => !mirrors.has(principal))
      }
    }
  }
)

/** Returns the members by group. */
const readMembers = Effect.fnUntraced(function*(cluster: Cluster, groupIds: ReadonlyArray<string>) {
  const groups = groupIds.length === 0 ? null : yield* orNull(listAllGroups(cluster))
  const members = yield* listGroupMembers(cluster, groupIds.flatMap((id) => groups?.get(id) ?? []))
  return (group: string): PlannedGroup["members"] => members.get(group) ?? null
})

// Chooses the next commands of a move. A group can move at any time, because the mirror keeps feeding it. A topic moves after
// its last reader, because nothing then writes to it on the source.

export type NextCommand = Omit<PlanStep, "heldBy">

export interface MoveState extends ClientLocations, Pick<TopicSnapshot, "file" | "flow" | "records"> {
  /** The file has several flows, so a command must name this one. */
  readonly needsFlowName: boolean
}

const formWords = ({ file, flow, needsFlowName }: MoveState, command: string, options: CommandOptions) =>
  makeCommand(command, file, { flow: needsFlowName ? (flow.reverses ?? flow).name : null, ...options })

const planPromote = (
  state: MoveState,
  kind: PlanStep["kind"],
  groups: ReadonlyArray<string>,
  topics: ReadonlyArray<string>
): NextCommand => {
  const options = { group: groups, topic: topics, to: state.flow.target, wait: kind !== "finish" }
  return { kind, groups, topics, command: formWords(state, "promote", options) }
}

const listMoves = (state: MoveState): ReadonlyArray<NextCommand> => {
  const staying = state.topics.filter(({ moved }) => !moved)
  const internal = indexStreamsTopics(
    staying.map(({ topic }) => topic),
    state.groups.map(({ group }) => ({ id: group }))
  )
  const ofGroups = state.groups.filter(({ moved }) => !moved)
    .map(({ group }) => planPromote(state, "group", [group], internal.get(group) ?? []))
  const withGroups = new Set(ofGroups.flatMap(({ topics }) => topics))
  const unread = staying.filter((one) =>
    one.state === "mirroring" && one.readers.length === 0 && !withGroups.has(one.topic)
  )
  const resumes = staying.filter((one) => one.state === "paused").map(({ topic }): NextCommand => (
    { kind: "resume", groups: [], topics: [topic], command: formWords(state, "resume", { topic }) }
  ))
  return [...resumes, ...ofGroups, ...unread.map(({ topic }) => planPromote(state, "topic", [], [topic]))]
}

const listLastSteps = (state: MoveState): ReadonlyArray<NextCommand> => {
  const { flow, records, topics } = state
  if (!topics.some((topic) => topic.state === "promoted")) return []
  if (readCommands(records).defaultState === "mirroring") return [planPromote(state, "finish", [], [])]
  if (whyIrreversible(flow.reverses ?? flow) !== null) return []
  return [{ kind: "reverse", groups: [], topics: [], command: formWords(state, "reverse", {}) }]
}

const listNextCommands = (state: MoveState): ReadonlyArray<NextCommand> => {
  if (state.records.size === 0) {
    return [{ kind: "run", groups: [], topics: [], command: makeCommand("run", state.file, {}) }]
  }
  return state.topics.every(({ moved }) => moved) ? listLastSteps(state) : listMoves(state)
}

/** Returns the codes of the findings about any of some subjects. */
const indexCodes = (findings: ReadonlyArray<JudgedFinding>) => {
  const toKey = ({ kind, name }: FindingSubject): string => `${kind} ${name}`
  const bySubject = Map.groupBy(findings, ({ subject }) => toKey(subject))
  return (subjects: ReadonlyArray<FindingSubject>): ReadonlyArray<string> => [
    ...new Set(subjects.flatMap((subject) => bySubject.get(toKey(subject)) ?? []).map(({ code }) => code))
  ]
}

/** Adds the findings that hold up each `promote`. The commands that nothing holds up come first. */
const toSteps = (
  flow: ResolvedFlow,
  commands: ReadonlyArray<NextCommand>,
  locations: ClientLocations,
  findings: ReadonlyArray<JudgedFinding>
): ReadonlyArray<PlanStep> => {
  const stopping = findings.filter(({ outcome }) => outcome === "stops")
  const listCodes = indexCodes(stopping)
  const inputs = new Map(locations.groups.map(({ group, topics }) => [group, topics]))
  const listSubjects = ({ groups, kind, topics }: NextCommand): ReadonlyArray<FindingSubject> => {
    if (kind === "finish") return stopping.map(({ subject }) => subject)
    if (kind !== "group" && kind !== "topic") return []
    const used = [...topics, ...groups.flatMap((group) => inputs.get(group) ?? [])]
    return [aboutFlow(flow.name), ...groups.map(aboutGroup), ...used.map(aboutTopic)]
  }
  return commands.map((command) => ({ ...command, heldBy: listCodes(listSubjects(command)) }))
    .sort((a, b) => a.heldBy.length - b.heldBy.length)
}

const planFlow = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow) {
  const session = yield* openSession({ config, flow })
  const { findings: found, snapshot } = yield* readReadiness(session.reader, { needsGroups: true })
  const findings = judgeForPromote(flow, found)
  const { source, target } = yield* session.clusters
  const locations = locateClients(snapshot)
  const listGroups = (moved: boolean) => locations.groups.filter((one) => one.moved === moved).map(({ group }) => group)
  const [producersOf, membersOnSource, membersOnTarget] = yield* Effect.all([
    readProducers(config, source, snapshot.inventory.topics.filter(isComparable)),
    readMembers(source, listGroups(false)),
    readMembers(target, listGroups(true))
  ], { concurrency: "unbounded" })
  const listCodes = indexCodes(findings.filter(({ severity }) => severity !== "note"))
  const commands = listNextCommands({ ...snapshot, ...locations, needsFlowName: config.flows.length > 1 })
  return {
    name: flow.name,
    source: flow.source,
    target: flow.target,
    isReverse: flow.reverses !== undefined,
    groups: locations.groups.map((one) => ({
      ...one,
      cluster: one.moved ? flow.target : flow.source,
      members: one.moved ? membersOnTarget(one.group) : membersOnSource(one.group),
      findings: listCodes([aboutGroup(one.group)])
    })),
    topics: locations.topics.map((one) => ({
      ...one,
      ...producersOf(one.topic),
      cluster: one.moved ? flow.target : flow.source,
      findings: listCodes([aboutTopic(one.topic)])
    })),
    findingDetails: findings,
    steps: toSteps(flow, commands, locations, findings)
  } satisfies PlannedFlow
}, Effect.scoped)

/** Keeps these topics, and the groups that read them. */
const narrowPlan = (plan: PlannedFlow, names: ReadonlySet<string>): PlannedFlow => {
  const groups = plan.groups.filter(({ topics }) => topics.some((topic) => names.has(topic)))
  const ids = new Set(groups.map(({ group }) => group))
  const isKept = ({ kind, name }: FindingSubject) =>
    kind === "topic" ? names.has(name) : kind !== "group" || ids.has(name)
  return {
    ...plan,
    groups,
    topics: plan.topics.filter(({ topic }) => names.has(topic)),
    findingDetails: plan.findingDetails.filter(({ subject }) => isKept(subject)),
    steps: plan.steps.filter((step) =>
      step.kind === "run" || [...step.groups.map(aboutGroup), ...step.topics.map(aboutTopic)].some(isKept)
    )
  }
}

const CONCURRENCY = 4

export const planService = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  { flow: name, topics }: Selection
): Effect.fn.Return<PlanReport, CommandError> {
  const flows = yield* selectDirections(config, name)
  const plans = yield* shareClusters(
    Effect.forEach(flows, (flow) => inFlow(flow, planFlow(config, flow)), { concurrency: CONCURRENCY })
  )
  const at = new Date(yield* Clock.currentTimeMillis).toISOString()
  if (topics === null) return { at, flows: plans }
  const [unknown] = new Set(topics).difference(new Set(plans.flatMap((plan) => plan.topics.map(({ topic }) => topic))))
  if (unknown !== undefined) return yield* unknownTopicError(flows, unknown)
  return { at, flows: plans.map((plan) => narrowPlan(plan, new Set(topics))).filter((plan) => plan.topics.length > 0) }
})
