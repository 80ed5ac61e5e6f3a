/**
 * The configs of a dead-letter topic that the flow creates. It must accept a record that the target topic has rejected. A
 * dead-letter record takes the place of a copy, so the topic keeps it as long as any source topic would.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../config/types.ts"
import { type ConfigValues, describeTopicConfigs, valuesOf } from "../kafka/admin/describeConfigs.ts"
import type { TopicPlanner } from "../kafka/admin/topicPlan.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { type ConfigChange, type ConfigRules, makeConfigRules } from "./configs.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { DIFFERENCE_LIMIT, listAnyTimestamp, UNLIMITED } from "../kafka/admin/timestampLimits.ts"
import { CLEANUP_POLICY, deletesMore, isStricter } from "./topicLimits.ts"

/** Heartbeats are compacted, which must not make the flow keep every dead-letter record for ever. */
export const omitHeartbeats = (flow: ResolvedFlow, topics: ReadonlyArray<MirroredTopic>) =>
  topics.filter(({ source }) => !isHeartbeatTopic(flow, source))

/** A topic that is only compacted keeps the last record of a key for ever. */
const findRetentionMs = (source: ConfigValues): string | null =>
  source.get(CLEANUP_POLICY) === "compact" ? "-1" : source.get("retention.ms") ?? null

/** The limits of the dead-letter topic that have to be raised, if it has the `current` ones. None is ever lowered. */
export const planDeadLetterLimits = Effect.fnUntraced(function*(
  { rules, source }: { readonly rules: ConfigRules; readonly source: Cluster },
  topics: ReadonlyArray<MirroredTopic>,
  name: string,
  current: ConfigValues
) {
  const keys = [CLEANUP_POLICY, "retention.ms"]
  const described = yield* describeTopicConfigs(source, topics.map((topic) => topic.source), keys)
  const longest = [...described.values()].flatMap((result) =>
    result.ok ? [findRetentionMs(valuesOf(result.settings))] : []
  )
    .reduce((one, other) => one === null || deletesMore("retention.ms", one, other) ? other : one, null)
  const wanted = [
    { name: "retention.ms", to: longest },
    // Under a size limit, one source's dead letters could push out another's.
    { name: "retention.bytes", to: "-1" },
    { name: DIFFERENCE_LIMIT, to: UNLIMITED }
  ]
  return wanted.map((change): ConfigChange => ({ ...change, from: current.get(change.name) ?? null }))
    .filter((change) => isStricter(change.name, change.from, change.to) && rules.copies(name, change.name))
})

export const makeDeadLetterPlanner = (
  { clusters: { source }, flow }: Pick<ConnectedFlow, "clusters" | "flow">,
  topics: () => ReadonlyArray<MirroredTopic>
): TopicPlanner => ({
  role: "dead-letter",
  configsOf: Effect.fnUntraced(function*([name = ""], defaults) {
    const fixed = [
      { name: CLEANUP_POLICY, value: "delete" },
      // The default of socket.request.max.bytes, which no batch can exceed.
      { name: "max.message.bytes", value: String(100 * 1024 * 1024) },
      ...listAnyTimestamp(defaults)
    ]
    const current = new Map([...defaults, ...valuesOf(fixed)])
    const raised = flow.control.syncSettings
      ? yield* planDeadLetterLimits(
        { rules: makeConfigRules(flow.control), source },
        omitHeartbeats(flow, topics()),
        name,
        current
      )
      : []
    return new Map([[name, [...fixed, ...raised.map((change) => ({ name: change.name, value: change.to }))]]])
  })
})
