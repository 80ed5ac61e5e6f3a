/** Applications that run at both sites under one group id, with a file that has only the clusters and the topic. */
import { once } from "node:events"
import { type AddressInfo, createServer } from "node:net"
import { Effect } from "effect"
import { assert, it, onTestFinished } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { commitOffsets, committedOffsets, readAsGroup } from "../../kit/groups.ts"
import { type Bootstrap, load } from "../../kit/loader.ts"
import { type Config, mirrorConfig, parseReport, runOnceover, startOnceover, untilStatus } from "../../kit/onceover.ts"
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

const runCommand = async (config: Config, line: string): Promise<string> => {
  const [first = "", ...rest] = line.split(" ")
  const args = first === "offsets" ? [`offsets ${rest[0]}`, ...rest.slice(1)] : [first, ...rest]
  const { code, output } = await runOnceover({ config, args })
  assert.strictEqual(code, 0, `${line}\n${output}`)
  return output
}

/** Runs a printed command on this configuration, in place of the file that it names. */
const follow = (config: Config, command: ReadonlyArray<string>) =>
  runCommand(config, command.slice(1).filter((word) => !word.startsWith("/")).join(" "))

const write = (cluster: Bootstrap, topic: string, count: number) =>
  load(cluster, Array.from({ length: count }, (_, n) => ({ topic, partition: 0, value: `page ${n}` })))

const countUnread = async (cluster: Bootstrap, group: string, topic: string) =>
  (await readAsGroup(cluster, group, topic, 1)).length

it("an instance on the target misses nothing during a deployment, and its group is synced once its remedy is followed", async () => {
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
  const produce = (count: number) => write(east, topic, count)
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
  // On a new cluster, a consumer that assigns its partitions may ask for its offsets before there is a coordinator.
  await commitOffsets(east, other, [{ topic, partition: 0, offset: 0 }])
  await runAll(east, topic, 10)
  const config = mirrorConfig(east, west, { topics: [topic], "group.id": topic })
  const service = await startOnceover({ config })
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

  const { remedies } = failover!.findings.find(({ code }) => code === "group-not-ready")!
  await follow(config, remedies.at(-1)!.command!)
  await untilStatus(service, areAll(true))
})

/** A flow that has mirrored the first 100 records of a new topic. */
const startFlow = async () => {
  const [topic, group] = [unique("orders"), unique("app")]
  const config = mirrorConfig(east, west, { topics: [topic], "group.id": topic, "tasks.max": 1 })
  const catchUp = () => runCommand(config, "run --until-caught-up")
  await createTopic(east, topic, { partitions: 1 })
  await write(east, topic, 100)
  await catchUp()
  return { topic, copy: `east.${topic}`, group, config, catchUp }
}

const runSubscriber = runConsumer(false)

it("the command that a forced promotion prints gives a tested group its offsets while the source is down", async () => {
  const { catchUp, config, copy, group, topic } = await startFlow()
  await runSubscriber(west, group, copy, 100)
  await write(east, topic, 50)
  await runSubscriber(east, group, topic, 150)
  await write(east, topic, 200)
  await catchUp()
  const dead = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1")
  onTestFinished(() => void dead.close())
  await once(dead, "listening")
  const address = { "bootstrap.servers": `127.0.0.1:${(dead.address() as AddressInfo).port}` }
  const withoutEast = { ...config, clusters: { east: address, west: { "bootstrap.servers": west.bootstrap } } }

  const [report] = parseReport(await runCommand(withoutEast, "promote --force --json")).flows
  assert.isEmpty(report.groups)
  const commands = report.findingDetails.filter(({ subject }) => subject.name === group)
    .flatMap(({ remedies }) => remedies).flatMap(({ command }) => command === undefined ? [] : [command])
  assert.lengthOf(commands, 1)
  await follow(withoutEast, commands[0])
  assert.strictEqual(await countUnread(west, group, copy), 200)
})

it("an application is synced again after a failback without reverse", async () => {
  const { catchUp, config, copy, group, topic } = await startFlow()
  const [forth] = config.flows as ReadonlyArray<Config>
  const back = { ...forth, name: `${topic}-back`, "group.id": `${topic}-back`, source: "west", target: "east" }
  const both = { ...config, flows: [forth, back] }
  await runSubscriber(east, group, topic, 100)
  await catchUp()
  await write(east, topic, 20)
  await runCommand(config, "promote --force")
  await createTopic(west, topic, { partitions: 1 })
  await write(west, topic, 10)
  await runSubscriber(west, group, topic, 10)

  await runCommand(both, "resume")
  await runCommand(both, "run --until-caught-up")
  await runSubscriber(west, group, copy, 20)
  await runCommand(both, "run --until-caught-up")
  await runCommand(both, `offsets translate --flow ${forth!.name} --all-groups --reverse --commit`)
  await runCommand(both, `promote --flow ${back.name}`)
  await write(east, topic, 500)
  await runSubscriber(east, group, topic, 500)
  await runCommand(both, "run --until-caught-up")
  assert.strictEqual(await countUnread(west, group, copy), 0)
})

it("a job that has run on the target first, and commits no leader epoch, keeps its offset through a failover that is called off", async () => {
  const { catchUp, config, copy, group, topic } = await startFlow()
  await commitOffsets(west, group, [{ topic: copy, partition: 0, offset: 100 }])
  const unread = await countUnread(west, group, copy)
  const advance = async (offset: number) => {
    await write(east, topic, 100)
    await commitOffsets(east, group, [{ topic, partition: 0, offset }])
    await catchUp()
  }
  await advance(200)
  assert.strictEqual(await countUnread(west, group, copy), unread + 100)
  await runCommand(config, "promote --force")
  await runCommand(config, "resume")
  await advance(300)
  assert.strictEqual(await countUnread(west, group, copy), unread + 200)
})

it("with a flow each way, the rewind of a test on west leaves the job on east where it is", async () => {
  const [topic, group] = [unique("orders"), unique("job")]
  const makeFlow = (source: string, target: string) => ({
    name: `${topic}-from-${source}`,
    "group.id": `${topic}-from-${source}`,
    source,
    target,
    topics: [topic],
    groups: [group],
    "group.protocol": "consumer",
    "tasks.max": 1
  })
  const there = makeFlow("east", "west")
  const clusters = { east: { "bootstrap.servers": east.bootstrap }, west: { "bootstrap.servers": west.bootstrap } }
  const config = { clusters, flows: [there, makeFlow("west", "east")] }
  const catchUp = () => runCommand(config, "run --until-caught-up")
  const produce = () => Promise.all([east, west].map((cluster) => write(cluster, topic, 50)))
  const runJob = runConsumer(false)
  for (const cluster of [east, west]) await createTopic(cluster, topic, { partitions: 1 })
  await produce()
  await catchUp()
  for (const name of [topic, `west.${topic}`]) await runJob(east, group, name, 50)
  await produce()
  await catchUp()
  await runJob(west, group, topic, 100)
  await runJob(west, group, `east.${topic}`, 50)
  await catchUp()

  await runCommand(config, `offsets translate --flow ${there.name} --group ${group} --commit --rewind`)
  await catchUp()
  assert.strictEqual(await countUnread(east, group, `west.${topic}`), 50)
  assert.strictEqual(await countUnread(west, group, `east.${topic}`), 50)
})
