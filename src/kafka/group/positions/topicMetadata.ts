/** Fetches topic metadata so that one unauthorized topic does not fail the others. */
import { Effect } from "effect"
import type { Cluster, TopicMetadata } from "../../wire/cluster.ts"
import { TOPIC_AUTHORIZATION_FAILED } from "../../wire/protocol/errorCodes.ts"

/**
 * `refused` has the broker's error message for each unauthorized topic. Topics missing from the response are requested
 * individually, because only then is the reason reported.
 */
export const fetchTopicMetadata = Effect.fnUntraced(function*(cluster: Cluster, names: ReadonlyArray<string>) {
  const topics = new Map<string, TopicMetadata>()
  const refused = new Map<string, string>()
  const fetch = (some: ReadonlyArray<string>) =>
    cluster.topics(some).pipe(
      Effect.map((found) => found.forEach((topic, name) => topics.set(name, topic))),
      Effect.catchTag(
        "BrokerError",
        (error) => error.code === TOPIC_AUTHORIZATION_FAILED ? Effect.succeed(error) : Effect.fail(error)
      )
    )
  yield* fetch(names)
  for (const name of names.filter((one) => !topics.has(one))) {
    const denial = yield* fetch([name])
    if (denial) refused.set(name, denial.message)
  }
  return { topics, refused }
})
