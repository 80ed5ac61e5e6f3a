/** `onceover keys`: finds the keys of a compacted topic that only its copy still has, and deletes them again. */
import { Effect, type Scope } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import type { CommandError } from "../../flow/commands/sender.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { applyInFlows, inFlow, planInFlows, selectDirections } from "../selection.ts"
import { openSession, type SendingSession, startSending } from "../session/flowSession.ts"
import { planKeyComparison, readKeyedTopics } from "../session/keys/planKeys.ts"
import { formatKey } from "../verify/lastValues.ts"
import { LISTED } from "../verify/report.ts"

export interface KeysRequest {
  readonly command: "keys"
  readonly flow: string | null
  /** Null for every compacted topic whose tombstones the flow tracks. */
  readonly topic: string | null
  /** Writes the missing tombstones. */
  readonly deletes: boolean
}

export interface KeysResult {
  readonly flow: string
  readonly topic: string
  readonly primary: string
  readonly standby: string
  /** Present if the copy's keys are masked, filtered or placed by key. `keys` are then those of this topic, and it gets the tombstones. */
  readonly derivedCopy?: string
  /** How many keys have a value on the standby, and none on the primary. */
  readonly count: number
  /** The first of them. */
  readonly keys: ReadonlyArray<{ readonly partition: number; readonly key: string }>
}

export interface KeysReport extends Omit<KeysRequest, "flow"> {
  /** One for each flow and topic. */
  readonly flows: ReadonlyArray<KeysResult>
  /** Without `topic`: why some topics could not be compared, or their keys not deleted. */
  readonly problems: ReadonlyArray<string>
}

const planKeys = Effect.fnUntraced(function*(session: SendingSession, mirrored: MirroredTopic, deletes: boolean) {
  const planned = yield* planKeyComparison(session, mirrored, deletes)
  const apply = Effect.map(planned.apply, ({ deleted, flow, topic }): KeysResult => ({
    flow: flow.name,
    topic: topic.source,
    primary: flow.source,
    standby: flow.target,
    ...topic.keys === "derived" && { derivedCopy: topic.target },
    count: deleted.length,
    keys: deleted.slice(0, LISTED).map(({ key, partition }) => ({ partition, key: formatKey(key) }))
  }))
  return { apply }
})

/** A topic that fails does not keep the others from being compared. */
const checkAllTopics = Effect.fnUntraced(function*(config: ResolvedConfig, flow: ResolvedFlow, deletes: boolean) {
  const session = yield* openSession({ config, flow })
  const { topics, undecided } = yield* readKeyedTopics(session)
  const results: Array<KeysResult> = []
  const problems = undecided.map(({ reason, topic }) => `flow ${flow.name}: ${topic} is not compared: ${reason}`)
  if (topics.length === 0) return { results, problems }
  const sending = yield* startSending(session)
  for (const topic of topics) {
    yield* Effect.match(Effect.flatMap(planKeys(sending, topic, deletes), ({ apply }) => apply), {
      onSuccess: (result) => results.push(result),
      onFailure: ({ message }) => problems.push(`flow ${flow.name}, topic ${topic.source}: ${message}`)
    })
  }
  return { results, problems }
}, Effect.scoped)

export const checkKeys = Effect.fnUntraced(
  function*(config: ResolvedConfig, request: KeysRequest): Effect.fn.Return<KeysReport, CommandError, Scope.Scope> {
    const { command, deletes, flow: name, topic } = request
    if (topic !== null) {
      const plans = yield* planInFlows(
        config,
        { flow: name, topic },
        ({ mirrored, session }) => planKeys(session, mirrored, deletes)
      )
      return { command, topic, deletes, flows: yield* applyInFlows(plans), problems: [] }
    }
    const flows = yield* selectDirections(config, name)
    const all = yield* Effect.forEach(flows, (flow) => inFlow(flow, checkAllTopics(config, flow, deletes)))
    const problems = all.flatMap((one) => one.problems)
    return { command, topic, deletes, flows: all.flatMap(({ results }) => results), problems }
  },
  Effect.scoped
)
