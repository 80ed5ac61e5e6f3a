/** Runs work on source partitions separately for each leader, so that a slow broker delays only the partitions that it leads. */
import { Effect } from "effect"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { showHostPort } from "../../kafka/wire/settings.ts"
import type { MirroredPartition } from "../../offsets/snapshot.ts"

const LEADER_POLL_MS = 2_000

const readLeaders = (source: Cluster, partitions: ReadonlyArray<MirroredPartition>) =>
  source.leaders([...new Set(partitions.map(({ topic }) => topic.source))])

const findLeader = (topics: ReadonlyMap<string, TopicMetadata>, { partition, topic }: MirroredPartition): number =>
  topics.get(topic.source)?.partitions[partition]?.leader ?? -1

/** Completes once the broker has stopped responding, or no longer leads all the partitions. */
const awaitLeaderLoss = Effect.fnUntraced(function*(
  source: Cluster,
  leader: { readonly id: number; readonly address: string | undefined },
  partitions: ReadonlyArray<MirroredPartition>
) {
  while (true) {
    yield* Effect.sleep(LEADER_POLL_MS)
    if (leader.address === undefined || source.listUnreached().some(({ address }) => address === leader.address)) return
    const topics = yield* Effect.option(Effect.timeout(readLeaders(source, partitions), LEADER_POLL_MS))
    if (topics._tag === "Some" && partitions.some((at) => findLeader(topics.value, at) !== leader.id)) return
  }
})

/**
 * Interrupts the work for a leader that is lost. It has no timeout, because a quota can delay each response for longer than any,
 * and the next attempt would be throttled too. `work` also gets the number of leaders.
 */
export const forEachLeader = Effect.fnUntraced(function*<P extends MirroredPartition>(
  source: Cluster,
  partitions: ReadonlyArray<P>,
  work: (led: ReadonlyArray<P>, leaders: number) => Effect.Effect<void>
): Effect.fn.Return<void, WireError> {
  if (partitions.length === 0) return
  const topics = yield* source.retrying(readLeaders(source, partitions))
  const brokers = yield* source.retrying(source.brokers)
  const addresses = new Map(brokers.map((broker) => [broker.id, showHostPort(broker)]))
  const byLeader = Map.groupBy(partitions, (at) => findLeader(topics, at))
  yield* Effect.forEach(
    byLeader,
    ([id, led]) =>
      Effect.raceFirst(work(led, byLeader.size), awaitLeaderLoss(source, { id, address: addresses.get(id) }, led)),
    { concurrency: "unbounded", discard: true }
  )
})
