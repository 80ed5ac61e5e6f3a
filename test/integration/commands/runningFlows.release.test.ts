/** The operator commands against two running processes, on real brokers. */
import { assert, it } from "vitest"
import { createTopic, endOffsets, listTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertOrdered, judge } from "../../kit/mirror.ts"
import { mirrorConfig, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()
const WAIT = { timeoutMs: 120_000 }

it("pause, resume, skip and retire a flow of two processes", async () => {
  const [orders, other, name] = [unique("orders"), unique("other"), unique("flow")]
  await createTopic(source, orders, { partitions: 4 })
  await createTopic(source, other)
  await createTopic(target, `east.${other}`, { configs: { "max.message.bytes": "1000" } })
  const flow = { name, topics: [orders, other], "group.id": unique("group"), "sync.topic.configs.enabled": false }
  const config = mirrorConfig(source, target, flow)
  const [first, second] = await Promise.all([startOnceover({ config }), startOnceover({ config })])
  const both = [first, second]
  const cli = async (code: number, command: string, ...options: ReadonlyArray<string>): Promise<string> => {
    const { code: exitCode, output } = await runOnceover({ config, args: [command, ...options] })
    assert.strictEqual(exitCode, code, output)
    return output
  }
  const untilMirrored = (topic: string, count: number) =>
    until(async () => (await readTopics(target, [`east.${topic}`])).length >= count, {
      ...WAIT,
      what: `${count} of ${topic}`
    })
  try {
    await Promise.all(both.map((one) => one.untilRunning(WAIT.timeoutMs)))
    let loaded = 0
    const loadOrders = async (): Promise<void> => {
      await load(source, makeRecords({ topic: orders, count: 200, partitions: 4, from: loaded }))
      loaded += 200
    }
    await loadOrders()
    await untilMirrored(orders, loaded)

    const pausing = cli(0, "pause", "--topic", orders)
    await until(async () => {
      await loadOrders()
      return both.every((one) => one.output().includes("paused until"))
    }, { ...WAIT, what: () => `both processes to pause:\n${both.map((one) => one.output()).join("\n")}` })
    assert.lengthOf((await pausing).match(/confirmed by/g) ?? [], 2)
    const endsAtPause = await endOffsets(target, `east.${orders}`)
    await loadOrders()
    assert.strictEqual((await second.metrics()).get("onceover_paused_topics")?.[0]?.value, 1)

    for (const [from, valueBytes] of [100, 5_000, 100].entries()) {
      await load(source, makeRecords({ topic: other, count: 1, from, valueBytes }))
    }
    const options = ["--flow", name, "--topic", other, "--partition", "0", "--offset", "1"]
    await until(() => both.some((one) => one.output().includes(options.join(" "))), {
      ...WAIT,
      what: "the skip command"
    })
    await cli(0, "skip", ...options)
    await untilMirrored(other, 2)
    assert.deepStrictEqual(await endOffsets(target, `east.${orders}`), endsAtPause)

    await cli(0, "resume")
    await untilMirrored(orders, loaded)
    assertOrdered((await judge(source, target, [orders])).comparison, loaded)
    const [verified, refused] = await Promise.all([cli(0, "verify"), cli(1, "retire", "--flow", name, "--yes")])
    assert.include(verified, "1 record skipped")
    assert.include(refused, "the flow is running")

    await Promise.all(both.map((one) => one.kill("SIGTERM").then(() => one.exit())))
    assert.lengthOf((await cli(0, "retire", "--flow", name, "--yes")).match(/^ {2}(group|topic) /gm) ?? [], 5)
    await until(async () => ![...(await listTopics(target)).keys()].some((topic) => topic.endsWith(name)), {
      ...WAIT,
      what: "the deletion"
    })
    const checked = await cli(1, "check")
    assert.notInclude(checked, "The old ledger was deleted")
    assert.include(checked, "on.already.mirrored: continue")
  } finally {
    await Promise.all(both.map((one) => one.dispose()))
  }
})
