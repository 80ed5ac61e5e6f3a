/** What the report of `promote` says about a group, judged by what its members get on real brokers. */
import { assert, it } from "vitest"
import { Effect } from "effect"
import type { PromoteReport } from "../../../src/commands/promote/report.ts"
import { alterGroupOffsets, deleteGroup } from "../../../src/kafka/admin/groups.ts"
import { createTopic } from "../../kit/admin.ts"
import { type Bootstrap, load } from "../../kit/loader.ts"
import { mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { call, connect, disconnect, KafkaConsumer, type Message } from "../../kit/rdkafka.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { acquire, connect as connectCluster, member, offsetsOf, prepare } from "../../kit/shareMember.ts"
import { until } from "../../kit/until.ts"

const { source: east, target: west } = sharedClusters()
const PARTITIONS = 3

const run = <A>(work: Effect.Effect<A, unknown, unknown>) => Effect.runPromise(Effect.scoped(work) as Effect.Effect<A>)

/** A librdkafka consumer with its default, auto.offset.reset=latest. It returns once it has reached the end of each partition. */
const startConsumer = async ({ bootstrap }: Bootstrap, group: string, topic: string) => {
  const consumer = new KafkaConsumer(
    { "bootstrap.servers": bootstrap, "group.id": group, "enable.partition.eof": true },
    {}
  )
  const [values, reached] = [new Array<string>(), new Set<number>()]
  consumer.on("partition.eof", ({ partition }) => reached.add(partition))
  await connect(consumer)
  consumer.subscribe([topic])
  consumer.setDefaultConsumeTimeout(50)
  const pollUntil = (what: string, isDone: () => boolean) =>
    until(async () => {
      const messages = await call<ReadonlyArray<Message>>("consume", (done) => consumer.consume(100, done as never))
      values.push(...messages.map(({ value }) => String(value)))
      return isDone()
    }, { what })
  await pollUntil(`the partitions of ${group}`, () => reached.size === PARTITIONS)
  return async (count: number): Promise<ReadonlyArray<string>> => {
    await pollUntil(`${count} records for ${group}`, () => values.length >= count)
    await disconnect(consumer)
    return values.toSorted()
  }
}

it("names the partitions without an offset, the jobs that come again, and a group of another type", async () => {
  const [orders, jobs] = [unique("orders"), unique("jobs")]
  const [billing, late, workers] = [unique("billing"), unique("late"), unique("workers")]
  await createTopic(east, orders, { partitions: PARTITIONS })
  await createTopic(east, jobs, { partitions: 1 })
  // The groups start after this record, so they never commit in partition 2. Partition 1 stays empty.
  await load(east, [{ topic: orders, partition: 2, value: "before the groups" }])
  const stops = await Promise.all([billing, late].map((group) => startConsumer(east, group, orders)))
  await load(east, [{ topic: orders, partition: 0, value: "old" }])
  await Promise.all(stops.map((stop) => stop(1)))
  await load(east, Array.from({ length: 20 }, (_, n) => ({ topic: jobs, partition: 0, value: `job ${n}` })))
  await run(Effect.gen(function*() {
    const cluster = yield* connectCluster(east.bootstrap)
    yield* prepare(cluster, workers)
    const worker = yield* member(cluster, workers, [jobs])
    for (const acquired of yield* acquire(worker, 20)) {
      const offsets = offsetsOf([acquired]).map((name) => Number(name.split(":")[1]))
      yield* worker.acknowledge(
        acquired,
        offsets.map((n) => ({ first: n, last: n, type: n === 4 ? "release" : "accept" }))
      )
    }
  }))

  const config = mirrorConfig(east, west, {
    topics: [orders, jobs],
    groups: [billing, late, workers],
    "group.id": unique("flow"),
    "group.protocol": "consumer",
    "replication.policy": "identity",
    "sync.group.offsets.enabled": false
  })
  const command = async (code: number, ...args: ReadonlyArray<string>) => {
    const end = await runOnceover({ config, args })
    assert.strictEqual(end.code, code, end.output)
    return end.output
  }
  const promote = async (code: number, ...args: ReadonlyArray<string>) => {
    const [json = ""] = /^\{\n[^]*^\}$/m.exec(await command(code, "promote", "--json", ...args)) ?? []
    const { checklist, findingDetails } = (JSON.parse(json) as PromoteReport).flows[0]!
    return { checklist, find: (wanted: string) => findingDetails.find(({ code }) => code === wanted) }
  }
  await command(0, "run", "--until-caught-up")

  // The broker rejects a share group's offsets even if the consumer group of that id is empty.
  const start = [{ topic: jobs, partition: 0, offset: 0, metadata: "" }]
  const rejected = await run(Effect.gen(function*() {
    const cluster = yield* connectCluster(west.bootstrap)
    yield* alterGroupOffsets(cluster, workers, "consumer", start)
    return yield* alterGroupOffsets(cluster, workers, "share", start)
  }))
  assert.isNotNull(rejected.get(`${jobs}-0`))
  assert.include((await promote(1, "--dry-run")).find("group-not-movable")?.message, "another type")
  await run(Effect.flatMap(connectCluster(west.bootstrap), (cluster) => deleteGroup(cluster, workers)))

  const { checklist, find } = await promote(0, "--allow", "group-rereads")
  assert.include(checklist[0], "before the producers")
  assert.include(checklist[0], `${billing} (${orders}-2)`)
  const stop = await startConsumer(west, billing, orders)
  await load(west, [0, 1, 2].map((partition) => ({ topic: orders, partition, value: `new ${partition}` })))
  assert.deepStrictEqual(await stop(PARTITIONS), ["new 0", "new 1", "new 2"])
  // A group that ignores the checklist skips the records of that partition, but not those of the empty one.
  assert.deepStrictEqual(await (await startConsumer(west, late, orders))(2), ["new 0", "new 1"])

  assert.deepInclude(find("group-rereads"), { subject: { kind: "group", name: workers }, records: 15 })
  const delivered = await run(Effect.gen(function*() {
    const worker = yield* member(yield* connectCluster(west.bootstrap), workers, [jobs])
    return offsetsOf(yield* acquire(worker, 16))
  }))
  assert.deepStrictEqual(delivered.slice(0, 16), Array.from({ length: 16 }, (_, n) => `0:${n + 4}`))
})
