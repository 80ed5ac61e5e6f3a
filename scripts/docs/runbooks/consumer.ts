/** An application's consumer group. It remembers what it has processed on any cluster, which shows skips and rereads. */
import { Effect } from "effect"
import { Client, type Member } from "../../../test/drill/client.ts"
import { PARTITIONS, readPartition, type Site } from "./site.ts"

interface Session {
  readonly site: Site
  readonly client: Client
  readonly member: Member
}

export class Consumer {
  readonly #group: { readonly name: string; readonly kind: "consumer" }
  readonly #topic: string
  readonly #processed: Array<string> = []
  #session: Session | null = null

  constructor(group: string, topic: string) {
    this.#group = { name: group, kind: "consumer" }
    this.#topic = topic
  }

  /** The values, sorted. */
  get processed(): ReadonlyArray<string> {
    return this.#processed.toSorted()
  }

  /** Joins the group, and stays a member until `stop`. */
  start(site: Site) {
    return Effect.gen({ self: this }, function*() {
      const client = new Client(yield* Effect.orDie(site.cluster(`${this.#group.name}-1`)))
      this.#session = { site, client, member: yield* client.join(this.#group.name, [this.#topic]) }
    })
  }

  stop(): Effect.Effect<void> {
    const { client, member } = this.#requireSession()
    this.#session = null
    return Effect.asVoid(client.leave(this.#group.name, member))
  }

  /** Returns each partition's records after the group's committed offset. */
  listUnread(site: Site) {
    return Effect.flatMap(site.client.committed(this.#group), (offsets) =>
      Effect.forEach(PARTITIONS, (partition) => {
        const committed = offsets.find((one) => one.topic === this.#topic && one.partition === partition)
        return readPartition(site, this.#topic, partition, committed?.offset)
      }))
  }

  /** Processes and commits all but the last `lag` records of each partition. */
  poll(lag = 0): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      const { client, member, site } = this.#requireSession()
      for (const [partition, unread] of (yield* this.listUnread(site)).entries()) {
        const records = unread.slice(0, Math.max(0, unread.length - lag))
        const last = records.at(-1)
        if (last === undefined) continue
        this.#processed.push(...records.map(({ value }) => value))
        yield* client.commit(this.#group, member, { topic: this.#topic, partition }, last.offset + 1)
      }
    })
  }

  #requireSession(): Session {
    if (this.#session === null) throw new Error(`${this.#group.name} is not running`)
    return this.#session
  }
}
