/** Resolves `--flow` and `--topic`. */
import { Effect, Result, type Scope } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { CommandError, type CommandSender, refuse } from "../flow/commands/sender.ts"
import { isCertainlySameCluster } from "../config/sameCluster.ts"
import { findFlow, listDirections } from "../config/reverseFlow.ts"
import { hasSelection, listClosedTopics, makeDirectionFilter } from "../flow/state/directions.ts"
import type { FlowClusters } from "../flow/connect.ts"
import { makeFileFilter, recallApplicationTopics } from "../topics/naming.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { pluralize } from "../util/plural.ts"
import type { OpenError } from "../flow/errors.ts"
import type { CommandFailure } from "./session/errors.ts"
import {
  openSession,
  openTargetSession,
  type SendingSession,
  type SessionOptions,
  startSending
} from "./session/flowSession.ts"
import { makeAdvisedError, toAdvice } from "../flow/findings/remedy.ts"
import { describeUndecided } from "../topics/foreignTopics.ts"
import { readMapping } from "./session/read/flowParts.ts"
import { adviseOnTopicOption } from "./topicOption.ts"
import { readIdentities } from "../flow/state/identities.ts"

export interface Selection {
  /** Null: every enabled flow, or every flow if none is enabled. */
  readonly flow: string | null
  /** Source topics. Null: every topic. */
  readonly topics: ReadonlyArray<string> | null
}

export const selectFlows = (config: ResolvedConfig, name: string | null): ReadonlyArray<ResolvedFlow> => {
  if (name !== null) return [findFlow(config, name) ?? []].flat()
  const enabled = config.flows.filter((flow) => flow.enabled)
  return enabled.length === 0 ? config.flows : enabled
}

type WayBackOption = Pick<SessionOptions, "offersWayBack">

const readControlRecords = Effect.fnUntraced(function*(options: SessionOptions) {
  const session = yield* openTargetSession(options)
  return yield* session.reader.controlLog.read
}, Effect.scoped)

/** A flow, its reverse flow, or both: those that mirror one of `topics`, or any topic, now. */
export const findDirections = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  topics?: ReadonlyArray<string>,
  options: WayBackOption = {}
): Effect.Effect<ReadonlyArray<ResolvedFlow>, OpenError> => {
  const [, reverse] = listDirections(flow)
  if (reverse === undefined) return Effect.succeed([flow])
  const fromTarget = Effect.map(readControlRecords({ ...options, config, flow }), (records) => {
    const isForward = makeDirectionFilter(flow, records)
    const closed = listClosedTopics(records)
    const isReversed = (topic: string) => hasSelection(flow, records) ? closed.includes(topic) : !isForward(topic)
    recallApplicationTopics(flow, records)
    // Heartbeat topics are never reversed.
    const stored = [...readIdentities(records).keys()].filter((name) => !isHeartbeatTopic(flow, name))
    const names = topics ?? [...closed, ...stored]
    if (!names.some(isReversed)) return [flow]
    return names.every(isReversed) ? [reverse] : [flow, reverse]
  })
  if (topics === undefined) return fromTarget
  // The flow's target is the source of its reversed topics, and may be down or silent. Only their own target is needed.
  const fromSource = readControlRecords({ config, flow: reverse }).pipe(
    Effect.filterOrFail((records) => topics.every(makeDirectionFilter(reverse, records))),
    Effect.as([reverse])
  )
  return Effect.raceFirst(
    Effect.catch(fromTarget, (error) => Effect.mapError(fromSource, () => error)),
    Effect.delay(Effect.catch(fromSource, () => Effect.never), "5 seconds")
  )
}

/** Omits the flows that select none of the topics, because their clusters may be down. If no flow is left, keeps all for the error. */
const narrowToTopics = (
  config: ResolvedConfig,
  flows: ReadonlyArray<ResolvedFlow>,
  topics: ReadonlyArray<string> = []
): ReadonlyArray<ResolvedFlow> => {
  const selecting = flows.filter((flow) => topics.some(makeFileFilter(config, flow)))
  return selecting.length === 0 ? flows : selecting
}

/** Like `selectFlows`, in the direction that the topics have now. */
export const selectDirections = (
  config: ResolvedConfig,
  name: string | null,
  topics?: ReadonlyArray<string>,
  options: WayBackOption = {}
) =>
  Effect.map(
    Effect.forEach(
      narrowToTopics(config, selectFlows(config, name), topics),
      (flow) => inFlow(flow, findDirections(config, flow, topics, options)),
      {
        concurrency: "unbounded"
      }
    ),
    (found) => found.flat()
  )

export const unknownTopicError = (flows: ReadonlyArray<ResolvedFlow>, topic: string): CommandError => {
  const subject = flows.length === 1 ? `flow ${flows[0]?.name} does not mirror` : "no flow mirrors"
  const advice = adviseOnTopicOption(topic) ?? "--topic takes the topic's name on the source"
  return refuse(`${subject} a topic "${topic}". ${advice}`)
}

/** Names the flow in an error. */
export const inFlow = <A, R>(
  { name }: ResolvedFlow,
  work: Effect.Effect<A, CommandFailure, R>
): Effect.Effect<A, CommandError, R> =>
  Effect.mapError(work, (error) => {
    const { message, remedies } = toAdvice(error)
    return makeAdvisedError(CommandError, { message: `flow ${name}: ${message}`, remedies })
  })

/** A checked command for one flow. */
export interface FlowPlan<A> {
  readonly flow: ResolvedFlow
  readonly apply: Effect.Effect<A, CommandFailure>
}

/** Applies the plans. If one fails, the error also names the flows that were changed. */
export const applyInFlows = Effect.fnUntraced(function*<A>(plans: ReadonlyArray<FlowPlan<A>>) {
  const results = yield* Effect.forEach(plans, ({ apply, flow }) => Effect.result(inFlow(flow, apply)), {
    concurrency: "unbounded"
  })
  const failures = results.filter(Result.isFailure).map(({ failure }) => failure.message)
  if (failures.length === 0) return results.filter(Result.isSuccess).map(({ success }) => success)
  const changed = plans.filter((_, n) => results[n]?._tag === "Success")
    .map(({ flow }) => `flow ${flow.name}: the command is in effect`)
  return yield* new CommandError({ what: [...failures, ...changed].join("\n") })
})

/** The topic that a command names, in a flow that mirrors it. */
export interface TopicInFlow {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly mirrored: MirroredTopic
  readonly session: SendingSession
  readonly sender: CommandSender
}

/** Plans a command in each selected flow that mirrors the topic. */
export const planInFlows = Effect.fnUntraced(function*<A>(
  config: ResolvedConfig,
  { flow: name, topic }: { readonly flow: string | null; readonly topic: string },
  plan: (found: TopicInFlow) => Effect.Effect<A, CommandFailure, Scope.Scope>
) {
  const planIn = Effect.fnUntraced(function*(flow: ResolvedFlow) {
    const session = yield* openSession({ config, flow })
    const clusters = yield* session.clusters
    const { claims, topics } = yield* readMapping(session)
    const undecided = claims.undecided.find((one) => one.topic === topic)
    if (undecided !== undefined) return yield* refuse(describeUndecided(undecided).message)
    const mirrored = topics.find(({ source }) => source === topic)
    if (mirrored === undefined) return []
    const sending = yield* startSending(session)
    return [{ flow, ...yield* plan({ flow, clusters, mirrored, session: sending, sender: sending.sender }) }]
  })
  const flows = yield* selectDirections(config, name, [topic])
  const plans = (yield* Effect.forEach(flows, (flow) => inFlow(flow, planIn(flow)))).flat()
  if (plans.length === 0) return yield* unknownTopicError(flows, topic)
  // An offset belongs to one cluster's topic, so a command that names one may not span source clusters.
  const sources = [...new Set(plans.map(({ flow }) => flow.source))]
  if (sources.every((a) => sources.every((b) => isCertainlySameCluster(config, a, b)))) return plans
  const names = plans.map(({ flow }) => flow.name).join(", ")
  return yield* refuse(`several clusters have a mirrored topic ${topic}. Add --flow with one of: ${names}`)
})

export const assertPartition = ({ partitions, source }: MirroredTopic, partition: number) =>
  partition < partitions
    ? Effect.void
    : Effect.fail(refuse(`topic ${source} has ${pluralize(partitions, "partition")}, so no partition ${partition}`))
