/** The source's clients: each busy partition gets a record a second, and each group commits at Kafka's default interval. */
import { Effect } from "effect"
import { setTimeout as sleep } from "node:timers/promises"
import { fetchOffsetsOfGroups } from "../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets } from "../../src/kafka/admin/groups.ts"
import { partitionIndexes, partitionName } from "../../src/kafka/wire/partitionName.ts"
import { openLoader } from "../../test/kit/loader.ts"
import { VALUE_BYTES } from "../records.ts"
import { type Deployment, PARTITIONS_PER_TOPIC } from "./deployment.ts"
import { offsetOfRecord, WEEK_RECORDS } from "./history.ts"
import { coordinatorOf } from "../../src/kafka/admin/describeGroups.ts"
import { consumerGroupHeartbeat } from "../../src/kafka/wire/messages/consumerGroupHeartbeat.ts"

const TICK_MS = 100
const TICKS_PER_RECORD = 10
const TICKS_PER_COMMIT = 50
/** One group in this many reads records that are days old, so that syncing it needs the map's history. */
const GROUPS_PER_LAGGARD = 10

const groupOf = (topic: string): string => `readers-of-${topic}`

export class Applications {
  readonly #deployment: Deployment
  /** The topics that get records, and whose groups commit. */
  readonly #busy: ReadonlyArray<string>
  /** By topic: when its group committed. A commit's metadata is its index here, and group sync copies the metadata. */
  readonly #commits = new Map<string, Array<number>>()
  /** By topic: the offset of its newest record. */
  readonly #newest = new Map<string, number>()
  /** An overloaded source accepts fewer records than the clients are meant to send. */
  produced = 0

  constructor(deployment: Deployment, busyTopics = Infinity) {
    this.#deployment = deployment
    this.#busy = deployment.topics.slice(0, busyTopics)
  }

  async #commit(topic: string): Promise<void> {
    const { source, topics } = this.#deployment
    const times = this.#commits.get(topic) ?? []
    this.#commits.set(topic, times)
    const n = topics.indexOf(topic)
    const offset = n % GROUPS_PER_LAGGARD === 0
      ? offsetOfRecord(n + times.length)
      : this.#newest.get(topic) ?? offsetOfRecord(WEEK_RECORDS - 1)
    const offsets = partitionIndexes(PARTITIONS_PER_TOPIC).map((partition) =>
      partition === 0
        ? { topic, partition, offset, metadata: String(times.length) }
        : { topic, partition, offset: 1, metadata: "" }
    )
    await Effect.runPromise(alterGroupOffsets(source.client, groupOf(topic), "consumer", offsets))
    times.push(performance.now())
  }

  /** `promote --wait` cannot see the consumers of a group that none has ever joined, and would wait for their silence. */
  async #joinAndLeave(topic: string): Promise<void> {
    const { client } = this.#deployment.source
    const member = { groupId: groupOf(topic), memberId: "reader" }
    const joining = { memberEpoch: 0, rebalanceTimeoutMs: 60_000, subscribedTopicNames: [topic], topicPartitions: [] }
    for (const step of [joining, { memberEpoch: -1 }]) {
      const heartbeat = client.request(coordinatorOf(member.groupId), consumerGroupHeartbeat, { ...member, ...step })
      const { errorCode, errorMessage } = await Effect.runPromise(heartbeat)
      if (errorCode !== 0) throw new Error(`${member.groupId}: error ${errorCode}, ${errorMessage}`)
    }
  }

  async createGroups(): Promise<void> {
    const { topics } = this.#deployment
    await Promise.all(topics.map((topic) => this.#commit(topic)))
    await Promise.all(topics.map((topic) => this.#joinAndLeave(topic)))
  }

  /** For each group, the seconds for which the target has lacked one of its commits. */
  async readSyncAges(): Promise<ReadonlyArray<number>> {
    const { target, topics } = this.#deployment
    const groups = topics.map((topic) => ({ id: groupOf(topic), kind: "consumer", broker: 1 } as const))
    const nowMs = performance.now()
    const found = await Effect.runPromise(fetchOffsetsOfGroups(target.client, groups))
    return topics.map((topic) => {
      const offsets = found.get(groupOf(topic))
      if (offsets === undefined || "_tag" in offsets) throw new Error(`${groupOf(topic)}: ${offsets?.message}`)
      const synced = Number(offsets.get(partitionName(topic, 0))?.metadata ?? -1)
      return Math.max(0, nowMs - (this.#commits.get(topic)?.[synced + 1] ?? nowMs)) / 1000
    })
  }

  async #run(stop: AbortSignal): Promise<void> {
    const producer = await openLoader(this.#deployment.source)
    const value = Buffer.alloc(VALUE_BYTES)
    const startMs = performance.now()
    try {
      for (let tick = 0; !stop.aborted; tick++) {
        const selectDue = (ticks: number) => this.#busy.filter((_, n) => n % ticks === tick % ticks)
        const written = selectDue(TICKS_PER_RECORD)
        const [offsets] = await Promise.all([
          producer.send(written.map((topic) => ({ topic, partition: 0, value }))),
          ...selectDue(TICKS_PER_COMMIT).map((topic) => this.#commit(topic))
        ])
        for (const [n, topic] of written.entries()) this.#newest.set(topic, offsets[n] ?? 0)
        this.produced += written.length
        await sleep(Math.max(0, startMs + (tick + 1) * TICK_MS - performance.now()))
      }
    } finally {
      await producer.close()
    }
  }

  /** Runs the clients until `work` ends. */
  async during<A>(work: () => Promise<A>): Promise<A> {
    const stop = new AbortController()
    const [result] = await Promise.all([work().finally(() => stop.abort()), this.#run(stop.signal)])
    return result
  }
}
