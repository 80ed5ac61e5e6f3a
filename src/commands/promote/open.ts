/** Connects to the flows that a `promote` command selects, and determines its scope in each. Changes nothing. */
import { Effect } from "effect"
import { isPlacedByKey } from "../../config/partitioning.ts"
import { findFailoverObstacle, isFailoverRuledOut } from "../../config/purpose.ts"
import { listDirections } from "../../config/reverseFlow.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import { type CommandWords, makeCommand } from "../../flow/findings/commandText.ts"
import { CommandError, refuse } from "../../flow/commands/sender.ts"
import { type FailoverScope, isInScope, WHOLE_FLOW } from "../../checks/failover/scope.ts"
import { applyScope, listScopeTopics, readTopicSnapshot, type TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { makeFileFilter } from "../../topics/naming.ts"
import { beginRun, type WatchedRun } from "../commandRun.ts"
import type { OnProgress } from "../progress.ts"
import { selectFlows, unknownTopicError } from "../selection.ts"
import type { CommandMemory, Promotion } from "./promotion.ts"
import type { PromoteRequest } from "./report.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import { makeAdvisedError } from "../../flow/findings/remedy.ts"
import { type FlowSession, openConfirmedSession, openTargetSession, startSending } from "../session/flowSession.ts"
import { adviseOnSourceBlocks } from "../session/lostTarget.ts"
import { filterByPattern, namesGroups, resolveGroups } from "./namedGroups.ts"
import { UnjoinedGroups } from "./unjoinedGroups.ts"
import { omitHeartbeats, toNames } from "../../checks/failover/topicInventory.ts"
import { reportUnlisted } from "../../checks/failover/unlistedTopics.ts"
import { readMirroredTopics } from "../session/read/mirroredTopics.ts"
import { findEarlierPauses } from "../../flow/state/upgrade.ts"
import { listStoredTopics } from "../../flow/state/identities.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

/** An earlier release stored only a pause. A topic that has its own records on the target since then was promoted. */
const findPromoted = Effect.fnUntraced(function*(session: FlowSession, snapshot: TopicSnapshot) {
  const { flow, pending, records } = snapshot
  const promoted = new Set(toNames(snapshot.promoted))
  const paused = new Set(toNames(pending).filter(findEarlierPauses(records)))
  if (paused.size === 0) return promoted
  const candidates = listStoredTopics(flow, records).filter(({ source }) => paused.has(source))
  const { cutsOf, hasOwnRecords } = yield* readMirroredTopics(session.target, session.flow, candidates, records)
  for (const cut of candidates.flatMap((topic) => cutsOf(topic, 0))) {
    if (yield* hasOwnRecords(cut)) promoted.add(cut.topic)
  }
  return promoted
})

/** Null: the whole flow. */
const resolveTopics = (request: PromoteRequest, { flow, inventory }: TopicSnapshot): ReadonlySet<string> | null => {
  const { to, topicPattern, topics } = request
  if (to !== undefined && to !== flow.target) return new Set()
  if (topics === null && topicPattern === undefined && !namesGroups(request)) return null
  return new Set([
    ...topics ?? [],
    ...filterByPattern(topicPattern, omitHeartbeats(inventory, toNames(inventory.topics)))
  ])
}

const resolveScope = Effect.fnUntraced(function*(session: FlowSession, request: PromoteRequest) {
  const whole = yield* readTopicSnapshot(session.reader, WHOLE_FLOW)
  const named = yield* resolveGroups(session, request, whole)
  const groupMove = named?.move ?? null
  const forward = groupMove?.isBack === false ? groupMove : null
  const scope: FailoverScope = {
    topics: resolveTopics(request, whole),
    topicPattern: request.topicPattern,
    groups: new Set(forward?.groups),
    readTopics: named?.readTopics ?? new Set(),
    movedGroups: new Set(forward?.earlier),
    hasOtherFlows: request.flow === null,
    validatesCommits: true
  }
  // A repeated --force reports on all its topics again.
  const promoted = request.force ? new Set<string>() : yield* findPromoted(session, applyScope(whole, scope))
  return { atStart: applyScope(whole, { ...scope, promoted }), groupMove }
})

export interface PromoteCommand extends Pick<Promotion, "config" | "deadlineMs" | "request"> {
  readonly onProgress: OnProgress
  /** By flow name. */
  readonly memories: Map<string, CommandMemory>
}

const connect = (run: WatchedRun, { force }: PromoteRequest) =>
  force ? openTargetSession({ ...run, offersWayBack: true }, "--force does not contact it") : Effect.mapError(
    openConfirmedSession({ ...run, offersWayBack: true }),
    (error) =>
      error._tag === "ClusterUnusable" && error.end === "source"
        ? new CommandError({ what: `${error.message}. If the source is down, use promote --force` })
        : error
  )

/** The same command line, with `--to`. */
const makeCommandWithTarget = ({ config, request }: PromoteCommand, to: string): CommandWords =>
  makeCommand("promote", config.path, {
    flow: request.flow,
    topic: request.topics,
    topics: request.topicPattern ?? null,
    group: request.groups ?? null,
    groups: request.groupPattern ?? null,
    to,
    allow: request.allow ?? null,
    wait: request.waitMs === undefined ? null : `${request.waitMs / 1000}s`,
    force: request.force,
    "dry-run": request.dryRun
  })

/** False if the flow mirrors none of the topics in this direction. Fails if the operator has to name the direction. */
const isAffected = (command: PromoteCommand, snapshot: TopicSnapshot): Effect.Effect<boolean, CommandError> => {
  const { flow, records, scope } = snapshot
  const hasTopics = listScopeTopics(snapshot).length > 0
  if (flow.reverses !== undefined) return Effect.succeed(hasTopics)
  const isInFile = makeFileFilter(command.config, flow)
  const reversed = readHistory(records).directions.entries().find(([topic]) =>
    isInFile(topic) && (namesGroups(command.request) || isInScope(flow, scope, topic))
  )
  if (reversed === undefined) return Effect.succeed(hasTopics || scope.topics === null)
  if (command.request.to !== undefined) return Effect.succeed(hasTopics)
  const [topic, { isOpen }] = reversed
  const to = isOpen ? flow.target : flow.source
  return Effect.fail(makeAdvisedError(CommandError, {
    message: `${topic} was reversed, so name the cluster that takes the clients`,
    remedies: [{
      text: `It is mirrored to "${to}" now. To move them there`,
      command: makeCommandWithTarget(command, to)
    }]
  }))
}

const describeNoTopics = ({ name, source }: ResolvedFlow): string =>
  `flow ${name} has no topic to promote. Check that its topics and topics.exclude select one, and that it may DESCRIBE that on "${source}"`

/** Why a flow has no state on which a promotion could build. */
const explainMissingState = ({ flow, inventory, records }: TopicSnapshot, isSourceRead: boolean): string => {
  if (inventory.topics.length === 0 && (isSourceRead || records.size > 0)) return describeNoTopics(flow)
  return `"${flow.target}" has no readable control records of flow ${flow.name}: run the flow first. ` +
    "If it has run, check its name, and that topics and topics.exclude select a topic"
}

/** The source also hides a group's offsets in a topic that it hides, so that may be why a named group is unknown. */
const reportHidden = Effect.fnUntraced(function*(session: FlowSession, { flow, inventory }: TopicSnapshot) {
  const hidden = toNames(inventory.topics.filter(({ onSource }) => onSource === "hidden"))
  if (hidden.length === 0) return []
  return yield* reportUnlisted({ clusters: yield* session.clusters, config: session.config, flow }, hidden, null)
})

const openPromotion = Effect.fnUntraced(function*(command: PromoteCommand, run: WatchedRun) {
  const { deadlineMs, request } = command
  const { flow } = run
  const session = yield* connect(run, request)
  const { atStart, groupMove } = yield* resolveScope(session, request)
  const hidden = namesGroups(request) ? yield* reportHidden(session, atStart) : []
  if (!(yield* isAffected(command, atStart)) && groupMove === null) return { promotions: [], hidden }
  // A first start is the job of `run`, which may have to import MirrorMaker 2's offsets.
  if (atStart.records.size === 0 || (request.force && atStart.pending.length === 0)) {
    return yield* new CommandError({ what: explainMissingState(atStart, session.sourceOutage === null) })
  }
  const sending = yield* startSending(session)
  const memory = command.memories.get(flow.name) ??
    {
      unsaved: new Map(),
      results: request.waitMs === undefined ? undefined : new Map(),
      storedAtMs: -Infinity,
      lastPoll: null,
      unjoined: new UnjoinedGroups()
    }
  command.memories.set(flow.name, memory)
  const promotion: Promotion = {
    ...run,
    request,
    deadlineMs,
    session: sending,
    sender: sending.sender,
    memory,
    atStart,
    groupMove
  }
  return { promotions: [promotion], hidden }
})

const refuseWithoutFailover = (flow: ResolvedFlow): CommandError => {
  const remedy = isPlacedByKey(flow)
    ? "Its offsets cannot be translated. If applications are to move, mirror their topics to a new copy with partitioning: source"
    : "If applications are to move to its target, set that to true"
  return refuse(`flow ${flow.name} has ${findFailoverObstacle(flow)}. ${remedy}`)
}

const selectTargetFlows = ({ config, request }: PromoteCommand) => {
  const { flow, to } = request
  const selected = selectFlows(config, flow)
  // An inferred value refuses nothing: promote can move groups that the flow has never synced.
  const named = selected.filter((one) => !isFailoverRuledOut(one))
  if (named.length === 0 && selected[0] !== undefined) return Effect.fail(refuseWithoutFailover(selected[0]))
  if (to === undefined) return Effect.succeed(named)
  const aliases = [...new Set(named.flatMap(({ source, target }) => [source, target]))]
  // Groups may also return to the source of a flow.
  const leadsThere = ({ source, target }: ResolvedFlow): boolean =>
    target === to || (source === to && namesGroups(request))
  return aliases.includes(to)
    ? Effect.succeed(named.flatMap(listDirections).filter(leadsThere))
    : Effect.fail(refuse(`--to names "${to}", but the flows' clusters have the aliases ${aliases.join(", ")}`))
}

const refuseUnknownGroup = (reason: string, [hidden]: ReadonlyArray<Finding>): CommandError =>
  hidden === undefined ? refuse(reason) : makeAdvisedError(CommandError, {
    message: `${refuse(reason).message}. The offsets may also be in a hidden topic: ${hidden.message}`,
    remedies: hidden.remedies
  })

/** Why the command cannot do all that it names, or null. */
const findUnknown = (
  request: PromoteRequest,
  flows: ReadonlyArray<ResolvedFlow>,
  promotions: ReadonlyArray<Promotion>,
  hidden: ReadonlyArray<Finding>
): CommandError | null => {
  const { groupPattern, to, topicPattern } = request
  const describeDirection = (what: string): string =>
    `${what} mirrored to "${to ?? flows[0]?.target}" now. To mirror promoted topics back, run reverse`
  const topics = promotions.flatMap(({ atStart }) => listScopeTopics(atStart))
  const groups = promotions.flatMap(({ groupMove }) =>
    groupMove === null ? [] : [...groupMove.groups, ...groupMove.earlier]
  )
  const [topic] = new Set(request.topics).difference(new Set(topics))
  if (topic !== undefined) {
    return to === undefined
      ? unknownTopicError(flows, topic)
      : refuse(describeDirection(`${topic} is not`))
  }
  const [group] = new Set(request.groups).difference(new Set(groups))
  if (group !== undefined) {
    return refuseUnknownGroup(
      `no group "${group}" has offsets in a topic that is being mirrored. Check its id, that groups and groups.exclude select it, and that the principal may DESCRIBE it`,
      hidden
    )
  }
  if (topicPattern !== undefined && filterByPattern(topicPattern, topics).length === 0) {
    return refuse("--topics matches the whole name of no mirrored topic")
  }
  if (groupPattern !== undefined && filterByPattern(groupPattern, groups).length === 0) {
    return refuseUnknownGroup(
      "--groups matches the whole id of no group that reads a mirrored topic and that the mirror may describe",
      hidden
    )
  }
  if (topics.length + groups.length > 0) return null
  if (promotions.length > 0) return refuse(promotions.map(({ flow }) => describeNoTopics(flow)).join("; "))
  const ifEmpty = `If you have done so and "${
    flows[0]?.source
  }" has no selected topic left, create one there, and let the flow mirror it first`
  return refuse(`${describeDirection("no topic is")}. ${ifEmpty}`)
}

/** An operator who has lost the new primary before `reverse` tries `--force` with the old one. */
const explainWayBack = Effect.fnUntraced(function*({ config, request }: PromoteCommand, refusal: CommandError) {
  const left = selectFlows(config, request.flow).flatMap(listDirections).filter(({ source }) => source === request.to)
  let explained = refusal
  for (const flow of request.force ? left : []) explained = yield* adviseOnSourceBlocks(config, flow, explained)
  return explained
})

const CONCURRENCY = 4

/** Fails if the command names something that no flow has. `failures`: the flows that could not be opened. */
export const openPromotions = Effect.fnUntraced(function*(command: PromoteCommand) {
  const { config, onProgress, request } = command
  const flows = yield* selectTargetFlows(command)
  const opened = yield* Effect.forEach(flows, (flow) => {
    const run = beginRun(config, flow, onProgress)
    return Effect.match(run.watch(openPromotion(command, run)), {
      onSuccess: (found) => ({ ...found, failures: [] }),
      onFailure: (error) => ({ promotions: [], hidden: [], failures: [{ flow, error }] })
    })
  }, { concurrency: CONCURRENCY })
  const [promotions, failures] = [opened.flatMap((one) => one.promotions), opened.flatMap((one) => one.failures)]
  const hidden = opened.flatMap((one) => one.hidden)
  // What seems unknown may belong to a flow that has failed.
  const unknown = failures.length > 0 ? null : findUnknown(request, flows, promotions, hidden)
  return unknown === null ? { promotions, failures } : yield* Effect.flip(explainWayBack(command, unknown))
})
