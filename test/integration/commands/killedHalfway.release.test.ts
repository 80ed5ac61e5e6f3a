/** Each operator command is killed halfway and run again: two flows, two processes, real brokers. */
import { join } from "node:path"
import { Effect } from "effect"
import { afterAll, assert, describe, it } from "vitest"
import type { PromoteReport } from "../../../src/commands/promote/report.ts"
import { createTopic, endOffsets, listTopics, stableOffsets } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { commitOffsets, readAsGroup } from "../../kit/groups.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertOrdered, judge } from "../../kit/mirror.ts"
import { type Config, mirrorConfig, type Onceover, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { killInTransaction, openTransactions } from "../../kit/transactions.ts"
import { until } from "../../kit/until.ts"
import { startFeed, untilMirrored } from "../../kit/mirrorRun.ts"
import { acknowledgeAll, acquire, connect, member, offsetsOf, prepare } from "../../kit/shareMember.ts"

const { source: east, target: west } = sharedClusters()
const API = {
  produce: 0,
  offsetCommit: 8,
  deleteTopics: 20,
  initProducerId: 22,
  deleteGroups: 42,
  alterShareOffsets: 91
}
const LONG = 400_000

const processes: Array<Onceover> = []
afterAll(() => Promise.all(processes.map((one) => one.dispose())))

const start = async (config: Config): Promise<Onceover> => {
  const one = await startOnceover({ config })
  processes.push(one)
  await one.untilRunning(120_000)
  return one
}

const stop = (all: ReadonlyArray<Onceover>) => Promise.all(all.map((one) => one.kill("SIGTERM").then(() => one.exit())))

const run = async (config: Config, ...args: ReadonlyArray<string>): Promise<string> => {
  const { code, output } = await runOnceover({ config, args })
  assert.strictEqual(code, 0, `${args.join(" ")}\n${output}`)
  return output
}

/** Runs a command until a broker has responded to its first request of this kind that contains `text`. */
const killAt = async (api: number, text: string, config: Config, ...args: ReadonlyArray<string>): Promise<void> => {
  const NODE_OPTIONS = `--import "${join(projectRoot, "test/fixtures/killAtRequest.ts")}"`
  const env = { NODE_OPTIONS, KILL_AT_API: String(api), KILL_AT_TEXT: text }
  const { output, signal } = await runOnceover({ config, args, env })
  assert.strictEqual(signal, "SIGKILL", `${args.join(" ")} was not killed\n${output}`)
}

/** The key prefix of the control record that a command writes before it waits for the processes. */
const COMMAND = "[\"command\","

const promote = async (config: Config, ...args: ReadonlyArray<string>): Promise<PromoteReport["flows"]> => {
  const output = await run(config, "promote", "--json", ...args)
  // Standard error is mixed in.
  return (JSON.parse(/^\{\n[^]*^\}$/m.exec(output)?.[0] ?? output) as PromoteReport).flows
}

const flowOf = (topic: string, protocol: string, more: Config = {}) => ({
  name: topic,
  source: "east",
  target: "west",
  topics: [topic],
  "group.id": `mirror-${topic}`,
  "group.protocol": protocol,
  "tasks.max": 1,
  "sync.group.offsets.enabled": false,
  "sync.topic.configs.enabled": false,
  ...more
})

const configOf = (...flows: ReadonlyArray<Config>): Config => ({ ...mirrorConfig(east, west, {}), flows })

const assertMirrored = async (topic: string, count: number) =>
  assertOrdered(await untilMirrored(east, west, { topic, targetTopic: `east.${topic}` }), count)

describe.concurrent("a command that is killed halfway can be run again", () => {
  it("pause, resume, skip and retire", async () => {
    const topics = [unique("shared"), unique("consumed")] as const
    const [shared, consumed] = topics
    const config = configOf(flowOf(shared, "share"), flowOf(consumed, "consumer"))
    await Promise.all(topics.map((topic) => createTopic(east, topic, { partitions: 2 })))
    await createTopic(west, `east.${shared}`, { partitions: 2, configs: { "max.message.bytes": "4000" } })
    const both = await Promise.all([start(config), start(config)])
    const feeds = await Promise.all(
      topics.map((topic) =>
        startFeed(east, west, { topic, targetTopic: `east.${topic}`, partitions: 2, chunk: 10, ahead: 50 })
      )
    )
    await Promise.all(feeds.map((feed) => feed.more(100)))
    const targetEnds = () => Promise.all(topics.map((topic) => endOffsets(west, `east.${topic}`)))

    await killAt(API.produce, COMMAND, config, "pause")
    assert.lengthOf((await run(config, "pause")).match(/confirmed by/g) ?? [], 4)
    const endsAtPause = await targetEnds()
    const sent = await Promise.all(feeds.map((feed) => feed.stop()))
    for (const topic of topics) await load(east, makeRecords({ topic, count: 10, partitions: 2, prefix: "paused" }))
    await until(
      async () => (await both[0].metrics()).get("onceover_lag_seconds")?.filter(({ value }) => value > 2).length === 2,
      {
        what: "both topics to lag"
      }
    )
    assert.deepStrictEqual(await targetEnds(), endsAtPause)

    await killAt(API.produce, COMMAND, config, "resume")
    await run(config, "resume")
    for (const [n, topic] of topics.entries()) await assertMirrored(topic, (sent[n] ?? 0) + 10)

    const [offset] = await load(east, makeRecords({ topic: shared, count: 1, prefix: "large", valueBytes: 5_000 }))
    await load(east, makeRecords({ topic: shared, count: 1, prefix: "after" }))
    const skip = ["skip", "--topic", shared, "--partition", "0", "--offset", String(offset)]
    await until(() => both.some((one) => one.output().includes(skip.slice(1).join(" "))), { what: "the block" })
    await killAt(API.produce, COMMAND, config, ...skip)
    await run(config, ...skip)
    await until(async () => (await readTopics(west, [`east.${shared}`])).some((one) => identityOf(one) === "after:0"), {
      what: "the record after the skipped one"
    })
    const { doubled, lost, outOfOrder } = (await judge(east, west, [shared])).comparison
    assert.deepStrictEqual([lost.length, doubled, outOfOrder], [1, [], []])

    await stop(both)
    const internalTopics = async (flow: string) =>
      [...(await listTopics(west)).keys()].filter((topic) => topic.startsWith("__") && topic.endsWith(flow))
    const retire = ["retire", "--flow", shared, "--yes"]
    await killAt(API.deleteGroups, "", config, ...retire)
    await killAt(API.deleteTopics, "", config, ...retire)
    assert.isNotEmpty(await internalTopics(shared))
    await run(config, ...retire)
    await until(async () => (await internalTopics(shared)).length === 0, { what: "the deletion" })
    assert.lengthOf(await internalTopics(consumed), 3)
  }, LONG)

  it("promote, which moves consumer groups and share groups", async () => {
    const [topic, app] = [unique("orders"), unique("app")]
    const [targetTopic, workers] = [`east.${topic}`, `${app}-workers`]
    const readers = [10, 20, 30].map((offset) => ({ group: `${app}-${offset}`, offset }))
    const config = configOf(flowOf(topic, "share", { groups: [`${app}-.*`] }))
    await createTopic(east, topic)
    const both = await Promise.all([start(config), start(config)])
    await load(east, makeRecords({ topic, count: 15 }))
    await Effect.runPromise(Effect.scoped(Effect.gen(function*() {
      const cluster = yield* connect(east.bootstrap)
      yield* prepare(cluster, workers)
      const worker = yield* member(cluster, workers, [topic])
      yield* acknowledgeAll(worker, yield* acquire(worker, 15), "accept")
    })))
    await assertMirrored(topic, 15)

    // No service runs, so the command drains by itself, and is killed inside a transaction.
    await stop(both)
    await load(east, makeRecords({ topic, count: 25, from: 15 }))
    await Promise.all(readers.map(({ group, offset }) => commitOffsets(east, group, [{ topic, partition: 0, offset }])))
    await killAt(API.produce, `${topic}:15`, config, "promote")
    assert.isNotEmpty(await openTransactions(west, topic))
    await killAt(API.offsetCommit, app, config, "promote")
    await Promise.all([start(config), start(config)])
    await killAt(API.produce, COMMAND, config, "promote")
    const [promoted] = await promote(config)

    // The last killed run had moved the groups and stored the state. This one stores the cut.
    assert.deepInclude(promoted, { promoted: true, alreadyPromoted: [topic], groups: [] })
    // `prepare` has set group configs on the source only, and the first kill has left aborted records ahead of a lagging group.
    const { aborted = [], other = [] } = Object.groupBy(
      promoted.findingDetails,
      ({ code }) => code === "group-reads-aborted" ? "aborted" : "other"
    )
    assert.include(aborted.map(({ subject }) => subject.name), `${app}-10`)
    assert.lengthOf(other, 1)
    assert.include(other[0].message, `group ${workers} has other configs on "west"`)
    assert.deepStrictEqual(await stableOffsets(west, targetTopic), await endOffsets(west, targetTopic))
    const { comparison, source, target } = await judge(east, west, [topic])
    assertOrdered(comparison, 40)
    await Promise.all(
      readers.map(async ({ group, offset }) =>
        assert.deepStrictEqual(
          (await readAsGroup(west, group, targetTopic, 1)).map(identityOf),
          source.slice(offset).map(identityOf)
        )
      )
    )
    const delivered = await Effect.runPromise(Effect.scoped(Effect.gen(function*() {
      const worker = yield* member(yield* connect(west.bootstrap), workers, [targetTopic])
      const offsets = new Set<string>()
      while (!offsets.has(`0:${target.at(-1)?.offset}`)) {
        for (const one of offsetsOf(yield* acquire(worker, 1))) offsets.add(one)
      }
      return target.filter(({ offset }) => offsets.has(`0:${offset}`))
    })))
    assert.deepStrictEqual(delivered.map(identityOf), source.slice(15).map(identityOf))
  }, LONG)

  it("promote --force, which ends a dead process's transaction", async () => {
    const [topic, instance] = [unique("orders"), unique("dead")]
    const targetTopic = `east.${topic}`
    // Neither the broker nor the other process ends the transaction during this test.
    const config = configOf(
      flowOf(topic, "share", { "producer.override.transaction.timeout.ms": 600_000, "ledger.patience.ms": 300_000 })
    )
    await createTopic(east, topic, { partitions: 2 })
    const [doomed] = await Promise.all([start({ ...config, "instance.id": instance }), start(config)])
    const feed = await startFeed(east, west, { topic, targetTopic, partitions: 2, chunk: 10, ahead: 200 })
    await feed.more(300)
    assert.isNotEmpty(await killInTransaction(doomed, { target: west, instance }))
    const sent = await feed.stop()

    await killAt(API.produce, COMMAND, config, "promote", "--force")
    await killAt(API.initProducerId, instance, config, "promote", "--force")
    const [forced] = await promote(config, "--force")
    assert.deepStrictEqual(await stableOffsets(west, targetTopic), await endOffsets(west, targetTopic))
    const copies = await readTopics(west, [targetTopic])
    assert.deepStrictEqual(
      forced?.partitions.map(({ lastOffset }) => (lastOffset ?? -1) + 1),
      [0, 1].map((n) => copies.filter(({ partition }) => partition === n).length)
    )
    await run(config, "resume")
    await assertMirrored(topic, sent)
  }, LONG)
})
