/** Confirms that topics do not exist. A topic that an ACL hides does not count. */
import { Effect } from "effect"
import type { Cluster, Destination } from "../wire/cluster.ts"
import { TopicDeleted, type WireError } from "../wire/errors.ts"
import { metadata } from "../wire/messages/metadata.ts"
import { UNKNOWN_TOPIC_OR_PARTITION } from "../wire/protocol/errorCodes.ts"

/**
 * The error code with which the cluster describes each topic. Ignores a response from another cluster, since the addresses
 * may have been repointed. Also ignores a response that lists no brokers: a ZooKeeper-mode broker that has just started knows
 * no brokers and no topics. Sends no request for an empty list.
 */
export const readTopicErrorCodes = Effect.fnUntraced(function*(
  cluster: Cluster,
  clusterId: string,
  names: Iterable<string>
): Effect.fn.Return<ReadonlyMap<string, number>, WireError> {
  const request = { topics: [...new Set(names)].map((name) => ({ name })), allowAutoTopicCreation: false }
  if (request.topics.length === 0) return new Map()
  const response = yield* cluster.retrying(cluster.request({ kind: "any" }, metadata, request, { minVersion: 4 }))
  const topics = response.brokers.length === 0 || response.clusterId !== clusterId ? [] : response.topics
  return new Map(topics.flatMap(({ errorCode, name }) => name === null ? [] : [[name, errorCode]]))
})

export const selectUnknownTopics = (codes: ReadonlyMap<string, number>): ReadonlySet<string> =>
  new Set(codes.keys().filter((name) => codes.get(name) === UNKNOWN_TOPIC_OR_PARTITION))

/** The topics that the cluster reports as unknown. */
export const findUnknownTopics = (
  ...request: Parameters<typeof readTopicErrorCodes>
): Effect.Effect<ReadonlySet<string>, WireError> => Effect.map(readTopicErrorCodes(...request), selectUnknownTopics)

/** A broker learns of a new topic a moment after the others. */
export const DELETION_CHECK_MS = 2_000

/** Returns one of these topics that no responding broker knows, if there is one. */
const findDeletedTopic = Effect.fnUntraced(function*(cluster: Cluster, names: ReadonlyArray<string>) {
  const listUnknown = (to: Destination, some: ReadonlyArray<string>) => {
    const request = { topics: some.map((name) => ({ name })), allowAutoTopicCreation: false }
    return cluster.request(to, metadata, request, { minVersion: 4 }).pipe(
      Effect.map(({ brokers, topics }) =>
        topics.flatMap(({ errorCode, name }) =>
          errorCode === UNKNOWN_TOPIC_OR_PARTITION && name !== null && brokers.length > 0 ? [name] : []
        )
      ),
      Effect.timeout(DELETION_CHECK_MS),
      Effect.orElseSucceed(() => null)
    )
  }
  const suspects = (yield* listUnknown({ kind: "any" }, names)) ?? []
  if (suspects.length === 0) return undefined
  const reports = yield* Effect.forEach(
    yield* Effect.orElseSucceed(cluster.brokers, () => []),
    ({ id }) => listUnknown({ kind: "broker", id }, suspects),
    { concurrency: "unbounded" }
  )
  return suspects.find((name) => reports.every((unknown) => unknown?.includes(name) ?? true))
})

/**
 * Ends an effect that waits for the leaders of these topics once one of them is deleted. Brokers report a deleted topic like one
 * that they have yet to learn of, so the effect would retry for default.api.timeout.ms.
 */
export const failIfDeleted = <A>(
  cluster: Cluster,
  names: ReadonlyArray<string>,
  effect: Effect.Effect<A, WireError>
): Effect.Effect<A, WireError> => {
  const check = Effect.flatMap(
    findDeletedTopic(cluster, names),
    (name) => name === undefined ? Effect.void : Effect.fail(new TopicDeleted(cluster.name, name))
  )
  return Effect.raceFirst(effect, Effect.forever(Effect.delay(check, DELETION_CHECK_MS)))
}
