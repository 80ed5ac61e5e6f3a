/**
 * Finds the flows that mirror a flow's copies back to their origin. Changes nothing.
 *
 * Suppose that this flow mirrors `orders` from east to west, and another mirrors it from west to east. The provenance header lets
 * each flow recognize the copies and leave them out. Unless both flows add it, they copy each record endlessly.
 * A flow adds none if the header is disabled, or if it renames the topic and its file does not show the way back (provenance.ts).
 *
 * The other flow may be in another file, so the evidence comes from east, which is its target and this flow's source:
 * - Its control topic has its routes, each from a source topic's id to a target topic, and its profile (flowProfile.ts).
 * - Its leader group shows whether it runs, and with which settings.
 *
 * `findLoopWith` has the rules.
 */
import { Effect, Option, Result } from "effect"
import { startOf } from "../config/flowStart.ts"
import { offsetModeOf } from "../config/offsetMode.ts"
import { compilePatterns, parsePattern } from "../config/pattern.ts"
import { oppositeOf } from "../config/reverseFlow.ts"
import { isUserCode } from "../config/transforms.ts"
import type { ResolvedFlow } from "../config/types.ts"
import { readCommands } from "../flow/state/flowCommands.ts"
import { flowOfControlTopic } from "../flow/control/controlLog.ts"
import { readRunningSettings } from "../flow/control/otherProcesses.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { readList, SOURCE_CLUSTER_ID, type SharedSettings } from "../flow/control/sharedSettings.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import type { MirroredTopic, TopicProblem } from "./selectTopics.ts"
import { findDirectTargetId, findTargetId, listChosenRoutes, listStoredRoutes } from "../flow/state/routes.ts"
import { type FlowRecords, readControlTopic, type UnreadFlow } from "../flow/control/otherControlTopics.ts"
import { isSameCluster, mayBeSameCluster } from "../config/sameCluster.ts"
import { indexOwnership } from "../flow/state/ownership.ts"
import { findEarlierPauses, listSourceClusters } from "../flow/state/upgrade.ts"
import { listEverStoredTopics } from "../flow/state/identities.ts"
import { dropsAll, isRerouted, listOtherRoutes } from "../mirror/transforms/routed.ts"
import { makeSelectionFilter, mayFilterCopies, readProfile } from "./flowProfile.ts"
import { readRecentFlows } from "./otherFlows.ts"
import { needsProvenance } from "./provenance.ts"

type SearchingFlow = Pick<ConnectedFlow, "clusters" | "config" | "controlLog" | "flow">

/** What the other flow's leader group shows. It is unknown if an ACL denies that group, or its coordinator does not respond. */
type OtherState = "running" | "stopped" | "unknown"

export interface FlowLoop {
  /** The other flow. */
  readonly name: string
  readonly state: OtherState
  /** The topics of this flow that the other flow mirrors back. */
  readonly topics: ReadonlyArray<MirroredTopic>
  /** Both flows have the header enabled, but a renamed topic does not get it. */
  readonly isRenamed?: boolean
  /** Set if the loop is only possible, because the other flow's control topic could not be read. */
  readonly unread?: UnreadFlow
}

/** The search must not hold up a topic refresh while a broker of the source is silent. */
const REQUEST_TIMEOUT = "1 second"
const CONCURRENCY = 8

/** Applies `passesOnCopies` to the settings of a running flow. Returns undefined if they do not show it. */
const runsWithoutHeader = (settings: SharedSettings | null): boolean | undefined => {
  const header = settings?.["provenance.header.enabled"]
  if (header !== "false") return header === undefined ? undefined : false
  return settings?.["transforms"] === "" ? true : undefined
}

/** Whether the flow with these control records has begun to mirror the topic. Otherwise the topic is new to it. */
export const hasRoute = (records: ControlRecords, { sourceId, target }: MirroredTopic): boolean =>
  findTargetId(records, target, sourceId) !== undefined

interface OppositeRoute {
  readonly sourceId: string
  readonly target: string
  /** False if the topic is paused, or the flow is about to create its target topic. */
  readonly isActive: boolean
  /** The target topic has another name than the source topic, or a transform names it. */
  readonly isRenamed: boolean
}

/** Lists the routes on which a flow mirrors, has only paused, or is about to begin. A promoted topic has none. */
const listOpenRoutes = (records: ControlRecords): ReadonlyArray<OppositeRoute> => {
  const profile = readProfile(records)
  const isSelected = makeSelectionFilter(records)
  const mayBePromoted = findEarlierPauses(records)
  const { stateOf } = readCommands(records)
  const routes = Map.groupBy(listStoredRoutes(records, ["target", "routed"]), ({ sourceId }) => sourceId)
  const chosen = Map.groupBy(listChosenRoutes(records), ({ source }) => source)
  return listEverStoredTopics(records).flatMap(({ source, sourceId }): ReadonlyArray<OppositeRoute> => {
    const state = stateOf(source)
    const isOpen = state === "mirroring" || (state === "paused" && !mayBePromoted(source))
    if (!isOpen || !isTopicId(sourceId) || !isSelected(source)) return []
    const targets = [...routes.get(sourceId) ?? [], ...chosen.get(source) ?? []].map(({ target }) => target)
    if (targets.length === 0) {
      return profile?.keepsNames === true ? [{ sourceId, target: source, isActive: false, isRenamed: false }] : []
    }
    return targets.map((target) => ({
      sourceId,
      target,
      isActive: state === "mirroring",
      isRenamed: target !== source || findDirectTargetId(records, target, sourceId) === undefined
    }))
  })
}

/** Whether a running flow's settings let it mirror a topic under the same name. A long list of topics is known only by its hash. */
const makeSettingsFilter = (settings: SharedSettings | null): (topic: MirroredTopic) => boolean => {
  if (settings?.["replication.policy"] !== "identity") return () => false
  const patterns = readList(settings, "topics")
  // A pattern that has the list's separator falls into parts, which need not be valid.
  const include = patterns?.every((pattern) => parsePattern(pattern).ok) === true ? compilePatterns(patterns) : null
  return ({ source, target }) => source === target && (include?.test(target) ?? true)
}

/**
 * Finds the new topics that must wait until the other flow's control topic can be read. That flow can mirror back only a target
 * topic that exists, and one that this flow has created does not count.
 */
const findUndecided = Effect.fnUntraced(function*(
  { clusters, controlLog }: SearchingFlow,
  topics: ReadonlyArray<MirroredTopic>,
  unread: UnreadFlow,
  { settings, state }: { readonly settings: SharedSettings | null; readonly state: OtherState }
) {
  // A denial may never end, so it holds back only the topics that the running flow may select.
  const mayBeSelected = unread.cause === "unavailable" ? () => true : makeSettingsFilter(settings)
  const own = controlLog.cached()
  const fresh = topics.filter((topic) => !hasRoute(own, topic) && mayBeSelected(topic))
  const onTarget = yield* findTopics(clusters.target, fresh.map(({ target }) => target))
  const findOwnership = indexOwnership(own)
  const undecided = fresh.filter(({ target }) => {
    const existing = onTarget.get(target)
    return existing !== undefined && findOwnership(existing)?.isCreated !== true
  })
  const loop: FlowLoop = { name: unread.name, state, topics: undecided, unread }
  return undecided.length === 0 ? [] : [loop]
})

/** Whether topic.mapping or a transform names the target topic, and not the replication policy. */
const hasChosenName = ({ flow }: SearchingFlow, topic: MirroredTopic): boolean =>
  flow.topicMapping.has(topic.source) || isRerouted(topic) || topic.otherTargets !== undefined ||
  flow.transforms.some(isUserCode)

/** Selects the topics that the other flow's state does not rule out, before its control topic is read. */
const selectCandidates = (
  { controlLog, flow }: SearchingFlow,
  topics: ReadonlyArray<MirroredTopic>,
  state: OtherState
): ReadonlyArray<MirroredTopic> => {
  const own = controlLog.cached()
  const { may } = readCommands(own)
  // With either setting, the operator has decided what becomes of a stopped flow's copies, and so knows of that flow.
  const expectsCopies = ({ source }: MirroredTopic): boolean =>
    startOf(flow, source) === "latest" || flow.onAlreadyMirrored !== "fail"
  const mayLoop = (topic: MirroredTopic): boolean => {
    if (state === "running") return true
    return !hasRoute(own, topic) && (state === "unknown" || !expectsCopies(topic))
  }
  return topics.filter((topic) => may("records", topic.source) && mayLoop(topic))
}

/**
 * Finds the topics that loop with the flow `name`. A loop needs a flow that passes on copies, and a route of the other flow from
 * this flow's target topic to its source topic. Then the other flow's state decides:
 *
 * | its group   | its route or control topic | a topic that is new to this flow       | a topic that this flow mirrors |
 * | ----------- | -------------------------- | -------------------------------------- | ------------------------------ |
 * | running     | mirroring                  | loops                                  | loops (1)                      |
 * | running     | paused, or about to begin  | loops                                  | goes on                        |
 * | unknown     | any open route             | loops                                  | goes on                        |
 * | stopped     | any open route             | loops (2)                              | goes on                        |
 * | any         | unavailable                | waits (2)                              | goes on                        |
 * | running     | denied                     | waits if the other flow may select it  | goes on                        |
 * | otherwise   | denied                     | goes on                                | goes on                        |
 *
 * (1) It goes on if only the other flow passes on copies, and has no profile. Such a flow of an earlier release may have stopped
 *     selecting the topic, which this flow has rightly mirrored back since. It also goes on if the other flow lacks the header only
 *     in a renamed topic, because that flow then stops the topic itself.
 * (2) It goes on if the other flow is stopped, and this one starts the topic at `latest` or has on.already.mirrored: continue.
 *
 * A stopped flow may never run again, so it must not stop a topic that is being mirrored. If it does run, it makes this check itself.
 */
const findLoopWith = Effect.fnUntraced(function*(
  searching: SearchingFlow,
  topics: ReadonlyArray<MirroredTopic>,
  name: string,
  lacksHeader: (topic: MirroredTopic) => boolean
) {
  const { clusters, controlLog, flow } = searching
  const response = yield* Effect.option(Effect.timeout(readRunningSettings(clusters.source, name), REQUEST_TIMEOUT))
  // Without a response, the flow may be running, with unknown settings.
  const settings = Option.getOrElse(response, (): SharedSettings => ({}))
  const state: OtherState = Option.isNone(response) ? "unknown" : settings === null ? "stopped" : "running"
  const isOtherWithoutHeader = runsWithoutHeader(settings)
  if ((settings?.[SOURCE_CLUSTER_ID] ?? clusters.targetId) !== clusters.targetId) return []
  const own = controlLog.cached()
  // A pair with the header or with prefixes has no candidates once its topics are mirrored, so its refresh reads no control topic.
  const mayLoop = (topic: MirroredTopic): boolean => {
    if (isOtherWithoutHeader !== false) return true
    if (!hasRoute(own, topic)) return lacksHeader(topic) || settings?.["replication.policy"] !== "identity"
    return lacksHeader(topic) && (!flow.control.provenance || hasChosenName(searching, topic))
  }
  const candidates = selectCandidates(searching, topics.filter(mayLoop), state)
  if (candidates.length === 0) return []

  const read = yield* readControlTopic(clusters.source, name)
  if (Result.isFailure(read)) return yield* findUndecided(searching, candidates, read.failure, { settings, state })
  const profile = readProfile(read.success)
  const otherPassesOn = (isOtherWithoutHeader ?? profile?.passesOnCopies) === true

  const routes = Map.groupBy(listOpenRoutes(read.success), ({ target }) => target)
  const written = candidates.filter(({ source }) => routes.has(source))
  const onTarget = yield* findTopics(clusters.target, written.map(({ target }) => target))
  const closesLoop = (topic: MirroredTopic, route: OppositeRoute): boolean => {
    if (route.sourceId !== onTarget.get(topic.target)?.id) return false
    const otherLacksHeader = otherPassesOn || (route.isRenamed && profile?.passesOnRenamed === true)
    if (!hasRoute(own, topic)) return lacksHeader(topic) || otherLacksHeader
    return route.isActive && (lacksHeader(topic) || (otherPassesOn && profile !== undefined))
  }
  const looping = written.filter((topic) => routes.get(topic.source)?.some((route) => closesLoop(topic, route)))
  const loop: FlowLoop = { name, state, topics: looping, isRenamed: flow.control.provenance && !otherPassesOn }
  return looping.length === 0 ? [] : [loop]
})

/** Lists each topic once for each target topic to which a user's transform has sent records, with that as its `target`. */
const listChosenTargets = (
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<MirroredTopic> => {
  const chosen = Map.groupBy(listChosenRoutes(records), ({ source }) => source)
  return topics.flatMap((topic) => chosen.get(topic.source)?.map(({ target }) => ({ ...topic, target })) ?? [])
}

/**
 * Leaves out the flows whose control topics show that they read a cluster other than this flow's target. A centre has a flow from each
 * site, so if every flow described the others' leader groups, the requests would grow with the square of the sites.
 *
 * The control topics may be a minute old. A flow that has changed its source since then has checked for loops at its own start.
 */
const omitThirdClusters = Effect.fnUntraced(function*({ clusters }: SearchingFlow, names: ReadonlyArray<string>) {
  // Describing a few leader groups costs less than reading all control topics.
  if (names.length <= CONCURRENCY) return names
  const others = yield* Effect.option(Effect.timeout(readRecentFlows(clusters.source), REQUEST_TIMEOUT))
  if (Option.isNone(others)) return names
  const hasOtherSource = ({ records }: FlowRecords): boolean => {
    const sources = listSourceClusters(records)
    return sources.size > 0 && !sources.has(clusters.targetId)
  }
  const omitted = new Set(others.value.flows.filter(hasOtherSource).map(({ name }) => name))
  return names.filter((name) => !omitted.has(name))
})

/**
 * Checks every flow that has a control topic on the source. `onSource` has the names of all source topics. With `includesPossible`, it
 * also returns the loops that one of this flow's transforms may prevent by dropping the copies.
 */
export const findLoops = (
  searching: SearchingFlow,
  { onSource, topics }: { readonly onSource: ReadonlySet<string>; readonly topics: ReadonlyArray<MirroredTopic> },
  { includesPossible = false } = {}
) => {
  const { clusters, config, flow } = searching
  // Cuts keep a flow and its reverse flow from looping. With equal offsets, a loop blocks its partition.
  const isExempt = flow.reverses !== undefined || offsetModeOf(flow).resumesFromTarget || topics.length === 0
  // If both aliases name one cluster, the source has this flow's own control topic too.
  const own = [oppositeOf(flow).name, ...clusters.sourceId === clusters.targetId ? [flow.name] : []]
  // The file shows a third cluster without a request, once the process has connected to it.
  const isFromThirdCluster = ({ enabled, source, target }: ResolvedFlow): boolean =>
    enabled && isSameCluster(config, target, flow.source) && !mayBeSameCluster(config, source, flow.target)
  const excluded = new Set([...own, ...config.flows.filter(isFromThirdCluster).map(({ name }) => name)])
  const others = isExempt ? [] : [...onSource].flatMap((topic) => flowOfControlTopic(topic) ?? [])
  const lacksHeader = (topic: MirroredTopic): boolean =>
    (includesPossible || !mayFilterCopies(flow)) && !dropsAll(flow, topic) &&
    !needsProvenance(config, flow, clusters, topic.source) &&
    // Within one cluster, or between two with one id, no flow adds the header. Other guards check those.
    (!flow.control.provenance || clusters.sourceId !== clusters.targetId)
  const chosen = includesPossible ? listChosenTargets(searching.controlLog.cached(), topics) : []
  const routes = [...topics, ...listOtherRoutes(topics), ...chosen]
  const search = (name: string) => findLoopWith(searching, routes, name, lacksHeader)
  return omitThirdClusters(searching, others.filter((name) => !excluded.has(name))).pipe(
    Effect.flatMap((names) => Effect.forEach(names, search, { concurrency: CONCURRENCY })),
    Effect.map((found): ReadonlyArray<FlowLoop> => found.flat())
  )
}

/** Explains why a topic waits for a loop that could not be ruled out. */
export const describePossibleLoop = (flow: ResolvedFlow, { cause, name, reason }: UnreadFlow): string =>
  `flow ${name} may mirror it back from "${flow.target}", and ${reason}. ${
    cause === "unavailable"
      ? "The flow keeps trying"
      : "Check that the source and the target are not swapped, and grant READ on that topic"
  }`

/** Finds for `check` the topics that a topic refresh would hold back until it can read another flow's control topic. */
export const findUndecidedLoops = (searching: SearchingFlow, selection: Parameters<typeof findLoops>[1]) =>
  Effect.map(
    findLoops(searching, selection),
    (loops) =>
      loops.flatMap(({ topics, unread }): ReadonlyArray<TopicProblem> =>
        unread === undefined
          ? []
          : topics.map(({ source }) => ({ topic: source, reason: describePossibleLoop(searching.flow, unread) }))
      )
  )

const STATE_CLAUSES: Readonly<Record<OtherState, string>> = {
  running: "",
  stopped: ", which is stopped now,",
  unknown: ", which may be running,"
}

/** Describes a certain loop. `what` names its topics. */
export const describeLoop = (flow: ResolvedFlow, { isRenamed, name, state }: FlowLoop, what: string): string => {
  const cause = isRenamed === true
    ? "the records of a renamed topic get no provenance header"
    : `${flow.control.provenance ? "that" : "this"} flow has provenance.header.enabled: false`
  const other = `flow ${name}${STATE_CLAUSES[state]}`
  return `${other} mirrors ${what} back from "${flow.target}", and ${cause}, so together they would copy records endlessly`
}

/** What lets two flows mirror a renamed topic both ways. */
export const ADD_HEADER_TO_RENAMED = "set replication.policy: identity on both flows, and restart the other one first"
