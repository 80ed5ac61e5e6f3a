/** Applications that run at both sites under one group id, with a file that has only the clusters and the topic. */
import { execFile } from "node:child_process"
import { join } from "node:path"
import { promisify } from "node:util"
import { Effect } from "effect"
import { assert, it, onTestFinished } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { commitOffsets, committedOffsets } from "../../kit/groups.ts"
import { type Bootstrap, load } from "../../kit/loader.ts"
import { mirrorConfig, startOnceover, untilStatus } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { call, connect, disconnect, KafkaConsumer, type Message } from "../../kit/rdkafka.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import {
  acknowledgeAll,
  acquire,
  connect as connectCluster,
  member,
  offsetsOf,
  prepare
} from "../../kit/shareMember.ts"
import { until } from "../../kit/until.ts"

const { source: east, target: west } = sharedClusters()

/** Starts an instance, which processes `count` records and stops. Returns the offset of the first. */
type RunInstance = (cluster: Bootstrap, group: string, topic: string, count: number) => Promise<number>

const runConsumer = (assigns: boolean): RunInstance => async ({ bootstrap }, group, topic, count) => {
  const consumer = new KafkaConsumer(
    { "bootstrap.servers": bootstrap, "group.id": group },
    { "auto.offset.reset": "earliest" }
  )
  await connect(consumer)
  if (assigns) consumer.assign([{ topic, partition: 0 }])
  else consumer.subscribe([topic])
  consumer.setDefaultConsumeTimeout(50)
  const read: Array<Message> = []
  await until(async () => {
    read.push(...await call<ReadonlyArray<Message>>("consume", (done) => consumer.consume(count, done as never)))
    return read.length >= count
  }, { what: () => `${count} records for ${group}, which has ${read.length}` })
  consumer.commitSync(null)
  await disconnect(consumer)
  return read[0]!.offset
}

const runWorker: RunInstance = ({ bootstrap }, group, topic, count) =>
  Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const cluster = yield* connectCluster(bootstrap)
    yield* prepare(cluster, group)
    const worker = yield* member(cluster, group, [topic])
    const acquired = yield* acquire(worker, count)
    yield* acknowledgeAll(worker, acquired, "accept")
    return Number(offsetsOf(acquired)[0]!.split(":")[1])
  })))

it("an instance on the target misses nothing during a deployment, and its group is synced once it is deleted", async () => {
  const topic = unique("pages")
  const copy = `east.${topic}`
  const other = unique("reports")
  const applications = new Map([
    [unique("indexer"), runConsumer(false)],
    [unique("assigner"), runConsumer(true)],
    [unique("workers"), runWorker]
  ])
  const groups = [...applications.keys()]
  const runAll = (cluster: Bootstrap, name: string, count: number) =>
    Promise.all([...applications].map(([group, run]) => run(cluster, group, name, count)))
  const produce = (count: number) =>
    load(east, Array.from({ length: count }, (_, n) => ({ topic, partition: 0, value: `page ${n}` })))
  /** Returns the copy's offset to which a group that only runs on east is synced. */
  const syncOther = async (offset: number): Promise<number> => {
    await commitOffsets(east, other, [{ topic, partition: 0, offset }])
    let synced = -1
    await until(async () => {
      synced = (await committedOffsets(west, other, [{ topic: copy, partition: 0 }])).get(`${copy}-0`) ?? -1
      return synced >= offset
    }, { what: `${other} to be synced` })
    return synced
  }
  const areAll = (isReady: boolean) => (flow) =>
    groups.every((id) => flow.groups?.some(({ group, ready }) => group === id && ready === isReady))

  await createTopic(east, topic, { partitions: 1 })
  await produce(10)
  await runAll(east, topic, 10)
  const service = await startOnceover({ config: mirrorConfig(east, west, { topics: [topic], "group.id": topic }) })
  onTestFinished(() => service.dispose())
  await syncOther(10)
  await untilStatus(service, areAll(true))
  await produce(10)
  await runAll(west, copy, 10)
  await runAll(east, topic, 10)
  const end = await syncOther(20)

  await produce(100)
  await runAll(east, topic, 100)
  await syncOther(120)
  const isReported = ({ failover }) =>
    groups.every((id) =>
      failover?.findings.some(({ code, subject }) => code === "group-not-ready" && subject.name === id)
    )
  const { failover } = await untilStatus(service, (flow) => areAll(false)(flow) && isReported(flow))
  assert.isFalse(failover!.ready)
  // Each instance gets 100 records, of which the first may follow a marker.
  for (const first of await runAll(west, copy, 100)) assert.closeTo(first, end, 1)

  const deletions = failover!.findings.filter(({ code }) => code === "group-not-ready")
    .map(({ remedies }) => remedies[1]!.command!)
  for (const [tool, ...args] of deletions) {
    await promisify(execFile)(join(projectRoot, "scripts/kafka.sh"), [tool!.replace(/^kafka-|\.sh$/g, ""), ...args])
  }
  await untilStatus(service, areAll(true))
})
