/**
 * A copy that is created without its source's configs would expire the records of a compacted topic, or of one with a longer
 * retention. So it waits for the ACL. A source that has no such API is only reported, because no grant would help.
 */
import { Effect } from "effect"
import { describeTopicConfigs } from "../kafka/admin/describeConfigs.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import type { ConnectedFlow } from "./connectedFlow.ts"
import type { MirroredTopic } from "./selectTopics.ts"
import { CLEANUP_POLICY } from "./topicLimits.ts"

/** Returns the target topics that must not be created, each with the reason. */
export const findUnreadableSources = Effect.fnUntraced(function*(
  { clusters, flow }: Pick<ConnectedFlow, "clusters" | "flow">,
  routes: ReadonlyArray<Pick<MirroredTopic, "source" | "target">>
): Effect.fn.Return<ReadonlyMap<string, string>, WireError> {
  if (!flow.control.syncSettings) return new Map()
  const described = yield* describeTopicConfigs(clusters.source, routes.map(({ source }) => source), [CLEANUP_POLICY])
  return new Map(routes.flatMap(({ source, target }) => {
    const result = described.get(source)
    if (result?.ok !== false || result.isDenied !== true) return []
    const reason =
      `the mirror may not read the configs of ${source}, so its copy could delete records that it keeps. ` +
      `Allow the mirror's principal DESCRIBE_CONFIGS on topic ${source} on "${flow.source}", or create ${target} yourself`
    return [[target, reason] as const]
  }))
})
