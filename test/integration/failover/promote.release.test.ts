/** The runbook of docs/reference/cli.md with `promote`: two processes, real brokers, judged by librdkafka. */
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import type { PromotedFlow, PromoteReport } from "../../../src/commands/promote/report.ts"
import { createTopic } from "../../kit/admin.ts"
import { type AuditRecord, identityOf, readTopics } from "../../kit/auditor.ts"
import { compare } from "../../kit/compare.ts"
import { commitOffsets, committedOffsets, joinGroup, readAsGroup } from "../../kit/groups.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { type Bootstrap, load, makeRecords } from "../../kit/loader.ts"
import { assertOrdered, judge } from "../../kit/mirror.ts"
import { type Config, mirrorConfig, type Onceover, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import { startFeed, untilMirrored } from "../../kit/mirrorRun.ts"

const { source: east, target: west } = sharedClusters()
const PARTITIONS = [0, 1]
const partitions = PARTITIONS.length
const GROUPS = 50
/** `offsets translate --reverse` replaces the groups' old offsets in the originals only after the promotion, for which they are a risk. */
const BY_HAND = { "failover.strict": false }

const processes: Array<Onceover> = []
const startTwo = async (config: Config): Promise<ReadonlyArray<Onceover>> => {
  const two = await Promise.all([startOnceover({ config }), startOnceover({ config })])
  processes.push(...two)
  await Promise.all(two.map((one) => one.untilRunning()))
  return two
}

const run = async (config: Config, args: ReadonlyArray<string>, code = 0): Promise<string> => {
  const end = await runOnceover({ config, args })
  assert.strictEqual(end.code, code, `${args.join(" ")}\n${end.output}`)
  return end.output
}

const promote = async (config: Config, ...args: ReadonlyArray<string>): Promise<PromotedFlow> => {
  const output = await run(config, ["promote", "--json", ...args])
  // Standard error is mixed in.
  const { flows } = JSON.parse(/^\{\n[^]*^\}$/m.exec(output)?.[0] ?? output) as PromoteReport
  assert.lengthOf(flows, 1)
  return flows[0] as PromotedFlow
}

const byPartition = (records: ReadonlyArray<AuditRecord>) =>
  PARTITIONS.map((partition) => records.filter((record) => record.partition === partition))

/** Group n commits as if it had consumed `count(n)` records of each partition. */
const consume = async (
  cluster: Bootstrap,
  groups: ReadonlyArray<string>,
  topic: string,
  count: (n: number) => number
) => {
  const logs = byPartition(await readTopics(cluster, [topic]))
  await Promise.all(
    groups.map((group, n) =>
      commitOffsets(
        cluster,
        group,
        logs.map((log, partition) => ({ topic, partition, offset: log[count(n)]?.offset ?? -1 }))
      )
    )
  )
}

/** For each group and partition, how many records lie before its committed offset; -1 without an offset. */
const countConsumed = async (cluster: Bootstrap, groups: ReadonlyArray<string>, topic: string) => {
  const logs = byPartition(await readTopics(cluster, [topic]))
  return Promise.all(groups.map(async (group) => {
    const committed = await committedOffsets(cluster, group, PARTITIONS.map((partition) => ({ topic, partition })))
    return logs.map((log, partition) => {
      const offset = committed.get(`${topic}-${partition}`)
      return offset === undefined ? -1 : log.filter((record) => record.offset < offset).length
    })
  }))
}

describe.concurrent("promote", () => {
  let doomed: Promise<KafkaCluster>
  beforeAll(() => {
    doomed = startCluster({ name: "doomed" })
  })
  afterAll(async () => {
    await Promise.all(processes.map((one) => one.dispose()))
    await (await doomed).stop()
  })

  it("fails 50 groups over and back, with nothing lost, repeated or reordered", async () => {
    const [topic, app, forth, back] = [unique("orders"), unique("app"), unique("forth"), unique("back")]
    const groups = Array.from({ length: GROUPS }, (_, n) => `${app}-${n}`)
    const expectConsumed = async (cluster: Bootstrap, name: string, count: (n: number) => number) =>
      assert.deepStrictEqual(await countConsumed(cluster, groups, name), groups.map((_, n) => [count(n), count(n)]))
    // Without group sync, only the commands move a group.
    const flow = { topics: [topic], groups: [`${app}-.*`], "tasks.max": 1, "sync.group.offsets.enabled": false }
    const flows = [
      { ...flow, name: forth, source: "east", target: "west", "group.id": forth, "group.protocol": "share" },
      {
        ...flow,
        name: back,
        source: "west",
        target: "east",
        "group.id": back,
        "group.protocol": "consumer",
        ...BY_HAND
      }
    ]
    const oneWay = { ...mirrorConfig(east, west, {}), flows: flows.slice(0, 1) }
    const both = { ...oneWay, flows }
    await Promise.all([east, west].map((cluster) => createTopic(cluster, topic, { partitions })))
    const mirrors = await startTwo(oneWay)
    const feed = await startFeed(east, west, { topic, targetTopic: `east.${topic}`, partitions, chunk: 10, ahead: 200 })
    await feed.more(1_000)
    await consume(east, groups, topic, (n) => 3 * n)
    const member = await joinGroup(east, `${app}-7`, topic)
    const refusal = await run(oneWay, ["promote"], 1)
    assert.include(refusal, `records are still being written to ${topic}`)
    assert.match(refusal, new RegExp(`group ${app}-7 is still active on "east"`))

    const [sent] = await Promise.all([feed.stop(), member.leave()])
    const promoted = await promote(oneWay)
    assert.deepInclude(promoted, { paused: true, drained: false, findingDetails: [] })
    assert.lengthOf(promoted.groups, GROUPS)
    const { comparison, source } = await judge(east, west, [topic])
    assertOrdered(comparison, sent)
    await expectConsumed(west, `east.${topic}`, (n) => 3 * n)
    assert.deepStrictEqual(
      byPartition(await readAsGroup(west, `${app}-7`, `east.${topic}`, partitions)).map((log) => log.map(identityOf)),
      byPartition(source).map((log) => log.slice(21).map(identityOf))
    )

    // The clients work on west. No service runs at the failback, so promote drains the rest by itself.
    await Promise.all(mirrors.map((one) => one.kill("SIGTERM").then(() => one.exit())))
    await load(west, makeRecords({ topic, count: 100, partitions, prefix: "west" }))
    await run(both, ["resume"])
    await run(both, ["run", "--until-caught-up"])
    await load(west, makeRecords({ topic, count: 300, from: 100, partitions, prefix: "west" }))
    await consume(west, groups, `east.${topic}`, (n) => 200 + n)
    await consume(west, groups, topic, (n) => 2 * n)
    assert.deepInclude(await promote(both, "--flow", back), { paused: true, drained: true })
    await run(both, ["offsets translate", "--flow", forth, "--all-groups", "--reverse", "--commit"])
    const [own, copies] = await Promise.all([readTopics(west, [topic]), readTopics(east, [`west.${topic}`])])
    assertOrdered(compare(own, copies, { topic: (name) => `west.${name}` }), 400)
    await expectConsumed(east, topic, (n) => 200 + n)
    await expectConsumed(east, `west.${topic}`, (n) => 2 * n)
  })

  it(
    "--force reports what the target has of a killed source, which writes nothing until resume; 50 groups then fail back",
    async () => {
      const source = await doomed
      const [topic, app] = [unique("orders"), unique("app")]
      const targetTopic = `east.${topic}`
      const [forth, back] = [unique("forth"), unique("back")]
      const groups = Array.from({ length: GROUPS }, (_, n) => `${app}-${n}`)
      const isConsumed = async (cluster: Bootstrap, name: string, count: (n: number) => number, ids = groups) =>
        (await countConsumed(cluster, ids, name)).every((counts, n) => counts.every((one) => one === count(n)))
      const flow = {
        topics: [topic],
        groups: [`${app}-.*`],
        "group.protocol": "consumer",
        "tasks.max": 1,
        "refresh.groups.interval.seconds": 1,
        "sync.group.offsets.interval.seconds": 1
      }
      const flows = [
        { ...flow, name: forth, source: "east", target: "west", "group.id": forth },
        { ...flow, name: back, source: "west", target: "east", "group.id": back, ...BY_HAND }
      ]
      const config = { ...mirrorConfig(source, west, {}), flows: flows.slice(0, 1) }
      await createTopic(source, topic, { partitions })
      await load(source, makeRecords({ topic, count: 200, partitions }))
      await consume(source, groups, topic, (n) => n)
      const mirrors = await startTwo(config)
      await until(() => isConsumed(west, targetTopic, (n) => n), {
        what: "group sync",
        everyMs: 1_000,
        timeoutMs: 120_000
      })

      // The processes are frozen meanwhile, so the source dies with records that are not mirrored.
      await Promise.all(mirrors.map((one) => one.kill("SIGSTOP")))
      await load(source, makeRecords({ topic, count: 20_000, from: 200, partitions, valueBytes: 500 }))
      await source.kill("SIGKILL")
      await Promise.all(mirrors.map((one) => one.kill("SIGCONT")))
      const forced = await promote(config, "--force")
      const atFailover = await readTopics(west, [targetTopic])
      assert.isBelow(atFailover.length, 20_200)
      assert.isTrue(forced.paused)
      assert.sameDeepMembers([...forced.groups], groups.map((id) => ({ id, kind: "consumer" })))
      assert.deepStrictEqual(
        forced.partitions.map(({ lag, lastOffset, lastTimestamp }) => [lastOffset, lastTimestamp, lag !== null]),
        byPartition(atFailover).map((log) => [log.length - 1, new Date(log.at(-1)?.timestamp ?? 0).toISOString(), true])
      )
      assert.isTrue(await isConsumed(west, targetTopic, (n) => n))
      await createTopic(west, topic, { partitions })
      await load(west, makeRecords({ topic, count: 200, partitions, prefix: "west" }))

      // The processes were frozen during the load, so this lag shows that the flow has reached the source again.
      await source.restart()
      await consume(source, groups.slice(0, 1), topic, () => 60)
      await until(async () => {
        const partitions = (await mirrors[0]!.status())?.flows[0]?.partitions ?? []
        return partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0) >= 20_200 - atFailover.length
      }, { what: "the lag after the restart", timeoutMs: 90_000 })
      assert.lengthOf(await readTopics(west, [targetTopic]), atFailover.length)
      assert.isTrue(await isConsumed(west, targetTopic, (n) => n, groups.slice(0, 1)))
      await run(config, ["resume"])
      assertOrdered(await untilMirrored(source, west, { topic, targetTopic }, mirrors), 20_200)
      await until(() => isConsumed(west, targetTopic, () => 60, groups.slice(0, 1)), {
        what: () => `group sync after resume\n${mirrors.map((one) => one.output().slice(-3_000)).join("\n\n")}`,
        everyMs: 1_000,
        timeoutMs: 120_000
      })

      await Promise.all(mirrors.map((one) => one.kill("SIGTERM").then(() => one.exit())))
      const both = { ...config, flows }
      await Promise.all([consume(west, groups, targetTopic, (n) => 500 + n), consume(west, groups, topic, (n) => n)])
      await run(both, ["run", "--until-caught-up"])
      assert.deepInclude(await promote(both, "--flow", back), { paused: true })
      await run(both, ["offsets translate", "--flow", forth, "--all-groups", "--reverse", "--commit"])
      const [own, copies] = await Promise.all([readTopics(west, [topic]), readTopics(source, [`west.${topic}`])])
      assertOrdered(compare(own, copies, { topic: (name) => `west.${name}` }), 200)
      assert.isTrue(await isConsumed(source, topic, (n) => 500 + n))
      assert.isTrue(await isConsumed(source, `west.${topic}`, (n) => n))
    }
  )
})
