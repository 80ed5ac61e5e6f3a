/**
 * Lets the flows of a process list a cluster's topics once for all of them. A centre has topics for each of its sites, so a
 * listing for each flow would cost the square of their number. A digest only tells that something has changed: no decision rests on it.
 */
import { Deferred, Effect, Option } from "effect"
import { hash } from "node:crypto"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { defineSharedMap } from "../util/sharedMap.ts"

const MAX_AGE_MS = 5_000

interface Listing {
  readonly atMs: number
  /** Pending while the request is in flight, and forever if it fails. */
  readonly digest: Deferred.Deferred<string>
}

/** By `identifyClient`. */
const recentListings = defineSharedMap<Listing>("RecentListings")

export const shareListings = recentListings.share

/** Changes when a topic is created, deleted, recreated or given more partitions. */
export const digestTopics = (cluster: Cluster): Effect.Effect<string, WireError> =>
  Effect.map(
    cluster.retrying(cluster.allTopics),
    (topics) =>
      hash("sha1", topics.map(({ id, name, partitions }) => `${name} ${id} ${partitions.length}`).sort().join())
  )

/** Like `digestTopics`, but may return what a client with the same `identity` saw up to `maxAgeMs` ago, at most `MAX_AGE_MS`. */
export const digestRecentTopics = Effect.fnUntraced(function*(cluster: Cluster, identity: string, maxAgeMs: number) {
  const listings = yield* recentListings.current
  const atMs = yield* nowMs
  const recent = listings?.get(identity)
  if (recent !== undefined && atMs - recent.atMs < Math.min(maxAgeMs, MAX_AGE_MS)) {
    // Flows that started together ask together. The wait is bounded, because only the other flow's connection may be broken.
    const shared = yield* Effect.timeoutOption(Deferred.await(recent.digest), MAX_AGE_MS)
    return Option.isSome(shared) ? shared.value : yield* digestTopics(cluster)
  }
  const digest = Deferred.makeUnsafe<string>()
  listings?.set(identity, { atMs, digest })
  return yield* Effect.tap(digestTopics(cluster), (found) => Deferred.succeed(digest, found))
})
