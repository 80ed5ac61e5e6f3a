/**
 * Finds the flows that mirror a flow's copies back to their origin. Unless both flows add the provenance header, they copy each
 * record endlessly. Changes nothing.
 *
 * The evidence is on the flow's source: the other flow's control topic has its routes, and its leader group shows whether it runs,
 * and with which settings. A stopped flow counts only against a topic that this flow has not mirrored yet, because it may never
 * run again. If it does, its own start is refused.
 *
 * A pair is unsound unless both flows add the header. For such a pair, the state of the other flow decides:
 *
 * | the other flow's route  | a topic that is new to this flow         | a topic that this flow mirrors |
 * | ----------------------- | ---------------------------------------- | ------------------------------ |
 * | running and mirroring   | loops                                    | loops                          |
 * | running, paused or due  | loops                                    | goes on                        |
 * | stopped                 | loops, unless the file accepts copies    | goes on                        |
 * | unavailable             | waits                                    | goes on                        |
 * | denied                  | waits if the running flow may select it  | goes on                        |
 */
import { Effect, Option, Result } from "effect"
import { startOf } from "../config/flowStart.ts"
import { offsetModeOf } from "../config/offsetMode.ts"
import { compilePatterns, parsePattern } from "../config/pattern.ts"
import { oppositeOf } from "../config/reverseFlow.ts"
import type { ResolvedFlow } from "../config/types.ts"
import { findEarlierPauses, readCommands } from "../flow/commands/flowCommands.ts"
import { flowOfControlTopic } from "../flow/control/controlLog.ts"
import { readRunningSettings } from "../flow/control/otherProcesses.ts"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import { readList, SOURCE_CLUSTER_ID, type SharedSettings } from "../flow/control/sharedSettings.ts"
import { findTopics } from "../kafka/admin/findTopics.ts"
import { isTopicId } from "../kafka/wire/topicId.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { FlowProfileRecord } from "./controlRecords.ts"
import type { MirroredTopic, TopicProblem } from "./selectTopics.ts"
import { listEverStoredTopics } from "./storedTopics.ts"
import { findTargetId, listStoredRoutes } from "./targetIds.ts"
import { readControlTopic, type UnreadFlow } from "../flow/control/otherControlTopics.ts"
import { indexOwnership } from "./ownership.ts"

type SearchingFlow = Pick<ConnectedFlow, "clusters" | "controlLog" | "flow">
type FlowProfile = NonNullable<ReturnType<typeof FlowProfileRecord.get>>

export interface FlowLoop {
  /** The other flow. */
  readonly name: string
  readonly isRunning: boolean
  /** The topics of this flow that the other flow mirrors back. */
  readonly topics: ReadonlyArray<MirroredTopic>
  /** Set if it only may do so, because its control topic could not be read. */
  readonly unread?: UnreadFlow
}

/** The search must not hold up a topic refresh while a broker of the source is silent. */
const GROUP_TIMEOUT = "1 second"
const CONCURRENCY = 8

/** A transform may drop the copies, so only a flow without any is certain to loop. */
export const passesOnCopies = ({ control, transforms }: ResolvedFlow): boolean =>
  !control.provenance && transforms.length === 0

/** The same for a running flow. Undefined if its processes have not reported their settings. */
const runsWithoutHeader = (settings: SharedSettings | null): boolean | undefined => {
  const header = settings?.["provenance.header.enabled"]
  return header === undefined ? undefined : header === "false" && settings?.["transforms"] === ""
}

/** What other flows need to know of this one. Only a process that starts replaces it: during a rolling change, its file is the newer. */
export const planProfile = (
  flow: ResolvedFlow,
  records: ControlRecords,
  isStart: boolean
): ReadonlyArray<ControlRecord> => {
  const [key, value] = FlowProfileRecord.make([], {
    passesOnCopies: passesOnCopies(flow),
    keepsNames: flow.replicationPolicy === "identity",
    topics: flow.topics,
    topicsExclude: flow.topicsExclude
  })
  const stored = records.get(key)
  return stored === undefined || (isStart && stored !== value) ? [[key, value]] : []
}

export const hasRoute = (records: ControlRecords, { sourceId, target }: MirroredTopic): boolean =>
  findTargetId(records, target, sourceId) !== undefined

/** A route outlives the selection of its topic. An earlier release has stored no profile. */
const makeSelectionFilter = (profile: FlowProfile | undefined): (topic: string) => boolean => {
  if (profile === undefined) return () => true
  const [include, exclude] = [compilePatterns(profile.topics), compilePatterns(profile.topicsExclude)]
  return (topic) => include?.test(topic) === true && exclude?.test(topic) !== true
}

interface OppositeRoute {
  readonly sourceId: string
  readonly target: string
  /** False if the topic is paused, or the flow is about to create its target topic. */
  readonly isActive: boolean
}

/** The routes on which a flow mirrors, or will without a further decision. */
const listOpenRoutes = (records: ControlRecords): ReadonlyArray<OppositeRoute> => {
  const profile = FlowProfileRecord.get(records, [])
  const [isSelected, mayBePromoted] = [makeSelectionFilter(profile), findEarlierPauses(records)]
  const { stateOf } = readCommands(records)
  const routes = Map.groupBy(listStoredRoutes(records, ["target", "routed"]), ({ sourceId }) => sourceId)
  return listEverStoredTopics(records).flatMap(({ source, sourceId }): ReadonlyArray<OppositeRoute> => {
    const state = stateOf(source)
    const isOpen = state === "mirroring" || (state === "paused" && !mayBePromoted(source))
    if (!isOpen || !isTopicId(sourceId) || !isSelected(source)) return []
    const planned = profile?.keepsNames === true ? [{ sourceId, target: source, isActive: false }] : []
    return routes.get(sourceId)?.map(({ target }) => ({ sourceId, target, isActive: state === "mirroring" })) ?? planned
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

/** The new topics that must wait for a flow's control topic. Only a target topic that exists can be mirrored back. */
const findUndecided = Effect.fnUntraced(function*(
  { clusters, controlLog }: SearchingFlow,
  topics: ReadonlyArray<MirroredTopic>,
  unread: UnreadFlow,
  settings: SharedSettings | null
) {
  // A denial may last, so it needs more than a possibility.
  const mayBeSelected = unread.cause === "unavailable" ? () => true : makeSettingsFilter(settings)
  const own = controlLog.cached()
  const fresh = topics.filter((topic) => !hasRoute(own, topic) && mayBeSelected(topic))
  const onTarget = yield* findTopics(clusters.target, fresh.map(({ target }) => target))
  const findOwnership = indexOwnership(own)
  const undecided = fresh.filter(({ target }) => {
    const existing = onTarget.get(target)
    return existing !== undefined && findOwnership(existing)?.isCreated !== true
  })
  const loop: FlowLoop = { name: unread.name, isRunning: settings !== null, topics: undecided, unread }
  return undecided.length === 0 ? [] : [loop]
})

const findLoopWith = Effect.fnUntraced(function*(
  searching: SearchingFlow,
  topics: ReadonlyArray<MirroredTopic>,
  name: string,
  lacksHeader: boolean
) {
  const { clusters, controlLog, flow } = searching
  // Without a response, the flow may be running.
  const response = yield* Effect.option(Effect.timeout(readRunningSettings(clusters.source, name), GROUP_TIMEOUT))
  const settings = Option.getOrElse(response, (): SharedSettings => ({}))
  const isRunning = settings !== null
  const isOtherWithoutHeader = runsWithoutHeader(settings)
  // A chain of flows and a sound pair end here, so their refresh reads no control topic.
  if ((settings?.[SOURCE_CLUSTER_ID] ?? clusters.targetId) !== clusters.targetId) return []
  if (!lacksHeader && isOtherWithoutHeader === false) return []
  const own = controlLog.cached()
  const { may } = readCommands(own)
  // With either setting, the operator has said what becomes of a stopped flow's copies, and so knows of that flow.
  const isUnaware = (topic: MirroredTopic): boolean =>
    !hasRoute(own, topic) && startOf(flow, topic.source) !== "latest" && flow.onAlreadyMirrored === "fail"
  // That guess keeps the flow from a new topic, but must not stop one that it mirrors.
  const mayLoop = (topic: MirroredTopic): boolean =>
    isRunning ? Option.isSome(response) || !hasRoute(own, topic) : isUnaware(topic)
  const candidates = topics.filter((topic) => may("records", topic.source) && mayLoop(topic))
  if (candidates.length === 0) return []
  const read = yield* readControlTopic(clusters.source, name)
  if (Result.isFailure(read)) return yield* findUndecided(searching, candidates, read.failure, settings)
  const records = read.success
  const profile = FlowProfileRecord.get(records, [])
  if (!lacksHeader && (isOtherWithoutHeader ?? profile?.passesOnCopies) !== true) return []
  const routes = Map.groupBy(listOpenRoutes(records), ({ target }) => target)
  const fed = candidates.filter(({ source }) => routes.has(source))
  const onTarget = yield* findTopics(clusters.target, fed.map(({ target }) => target))
  // A flow of an earlier release may have stopped selecting a topic, which this flow has rightly mirrored back since.
  const isCurrent = lacksHeader || profile !== undefined
  const looping = fed.filter((topic) =>
    routes.get(topic.source)?.some(({ isActive, sourceId }) =>
      sourceId === onTarget.get(topic.target)?.id && (!hasRoute(own, topic) || (isActive && isCurrent))
    )
  )
  return looping.length === 0 ? [] : [{ name, isRunning, topics: looping } satisfies FlowLoop]
})

/** `onSource`: the names of all source topics. `lacksHeader`: whether this flow alone makes a pair unsound. */
export const findLoops = (
  searching: SearchingFlow,
  { onSource, topics }: { readonly onSource: ReadonlySet<string>; readonly topics: ReadonlyArray<MirroredTopic> },
  lacksHeader = passesOnCopies(searching.flow)
) => {
  const { clusters, flow } = searching
  // Cuts keep a flow and its reverse flow from looping. With equal offsets, a loop blocks its partition.
  const isExempt = flow.reverses !== undefined || offsetModeOf(flow).resumesFromTarget || topics.length === 0
  const own = [oppositeOf(flow).name, ...clusters.sourceId === clusters.targetId ? [flow.name] : []]
  const others = isExempt ? [] : [...onSource].flatMap((topic) => flowOfControlTopic(topic) ?? [])
  return Effect.forEach(
    others.filter((name) => !own.includes(name)),
    (name) => findLoopWith(searching, topics, name, lacksHeader),
    { concurrency: CONCURRENCY }
  ).pipe(Effect.map((found): ReadonlyArray<FlowLoop> => found.flat()))
}

/** For a loop that could not be ruled out. */
export const describePossibleLoop = (flow: ResolvedFlow, { cause, name, reason }: UnreadFlow): string =>
  `flow ${name} may mirror it back from "${flow.target}", and ${reason}. ${
    cause === "unavailable"
      ? "The flow keeps trying"
      : "Check that the source and the target are not swapped, and grant READ on that topic"
  }`

/** For `check`: the topics that a topic refresh would hold back until it can read another flow's control topic. */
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

/** `what` names the topics. */
export const describeLoop = (flow: ResolvedFlow, { isRunning, name }: FlowLoop, what: string): string =>
  `flow ${name}${isRunning ? "" : ", which is stopped now,"} mirrors ${what} back from "${flow.target}", and ${
    flow.control.provenance ? "that" : "this"
  } flow has provenance.header.enabled: false, so together they would copy records endlessly`
