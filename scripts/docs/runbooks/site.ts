/** An embedded cluster that the program reaches over TCP, with the records that applications write and read there. */
import { Effect, type Scope } from "effect"
import { Client } from "../../../test/drill/client.ts"
import { type Embedded, makeEmbedded } from "../../../test/kit/embedded/embedded.ts"
import { serve } from "../../../test/kit/embedded/server.ts"

export const PARTITIONS = [0, 1]

export interface Site extends Embedded {
  readonly name: string
  readonly bootstrap: string
  readonly client: Client
}

export const startSite = Effect.fnUntraced(
  function*(name: string, seed: number) {
    const embedded = yield* makeEmbedded({ clusterId: `guide-${name}`, seed })
    const { bootstrap } = yield* serve(embedded)
    const site: Site = { ...embedded, name, bootstrap, client: new Client(yield* embedded.cluster("application")) }
    return site
  },
  Effect.orDie
)

/** East has the topics, each with two empty partitions. West has none. */
export const startSites = Effect.fnUntraced(function*(
  ...topics: ReadonlyArray<string>
): Effect.fn.Return<{ east: Site; west: Site }, never, Scope.Scope> {
  const east = yield* startSite("east", 1)
  for (const topic of topics) east.createTopic(topic, { partitions: PARTITIONS.length })
  return { east, west: yield* startSite("west", 2) }
})

/** Appends `count` records to each partition. Returns their values, which no other record has. */
export const produce = (site: Site, topic: string, count: number): ReadonlyArray<string> =>
  PARTITIONS.flatMap((partition) => {
    const first = site.log(topic, partition).endOffset
    const values = Array.from({ length: count }, (_, n) => `${site.name} ${partition} ${first + n}`)
    site.append(topic, partition, values.map((value) => ({ value })))
    return values
  })

/** Reads a partition as a `read_committed` consumer does. */
export const readPartition = Effect.fnUntraced(function*(site: Site, topic: string, partition: number, from = 0) {
  const topicId = site.state.topics.get(topic)?.id
  if (topicId === undefined) return []
  const fetched = yield* site.client.fetch([{ topicId, partition, next: from }])
  return fetched.flatMap(({ messages }) => messages)
})

/** Returns the topic's committed values, sorted. */
export const readTopic = (site: Site, topic: string): Effect.Effect<ReadonlyArray<string>> =>
  Effect.map(
    Effect.forEach(PARTITIONS, (partition) => readPartition(site, topic, partition)),
    (partitions) => partitions.flat().map(({ value }) => value).toSorted()
  )
