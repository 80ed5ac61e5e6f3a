/** `replay` into a deleted target topic, with two processes, on real brokers. */
import { assert, it } from "vitest"
import { controlTopicName } from "../../../src/flow/control/controlLog.ts"
import { createTopic, deleteTopics, endOffsets } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { assertOrdered, judge } from "../../kit/mirror.ts"
import { mirrorConfig, type Onceover, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()
const WAIT = { timeoutMs: 150_000 }
const COUNT = 6_000

it(
  "replays a deleted target topic exactly once, although the command and a worker are killed",
  async () => {
    const [topic, name] = [unique("orders"), unique("flow")]
    const copy = `east.${topic}`
    await createTopic(source, topic, { partitions: 4 })
    for (let from = 0; from < COUNT; from += 500) {
      await load(source, makeRecords({ topic, count: 500, partitions: 4, from, valueBytes: 200 }))
    }
    // The rate limit leaves time to kill a worker during the replay.
    const config = mirrorConfig(source, target, {
      name,
      topics: [topic],
      "group.id": unique("group"),
      "group.protocol": "share",
      "max.bytes.per.second": 150_000,
      "on.target.recreated": "fail",
      "refresh.topics.interval.seconds": 1
    })
    const args = ["replay", "--flow", name, "--topic", topic, "--from", "earliest", "--yes"]
    const [first, second] = await Promise.all([startOnceover({ config }), startOnceover({ config })])
    const all: Array<Onceover> = [first, second]
    const untilLogged = (text: string) =>
      until(() => [first, second].some((one) => one.output().includes(text)), {
        ...WAIT,
        what: () => `"${text}" in\n${first.output()}`
      })
    const untilMirrored = () =>
      until(async () => (await readTopics(target, [copy])).length >= COUNT, {
        ...WAIT,
        what: () => `every record;\n${second.output()}`
      })
    try {
      await Promise.all(all.map((one) => one.untilRunning(WAIT.timeoutMs)))
      await untilMirrored()
      await deleteTopics(target, [copy])
      await untilLogged(args.slice(1).join(" "))

      const interrupted = await startOnceover({ config, args })
      all.push(interrupted)
      await until(
        async () =>
          (await readTopics(target, [controlTopicName(name)])).some(({ key }) => String(key).startsWith(`["replay"`)),
        { ...WAIT, what: "the request" }
      )
      await interrupted.kill("SIGKILL")
      await until(async () => [...(await endOffsets(target, copy)).values()].some((end) => end > 0), {
        ...WAIT,
        what: "the first copies"
      })
      await first.kill("SIGKILL")
      assert.isBelow((await readTopics(target, [copy])).length, COUNT)

      const repeated = await runOnceover({ config, args })
      assert.strictEqual(repeated.code, 0, repeated.output)
      assert.include(repeated.output, "requested earlier")
      await untilMirrored()
      const verified = await runOnceover({ config, args: ["verify"] })
      assert.strictEqual(verified.code, 0, verified.output)
      assertOrdered((await judge(source, target, [topic])).comparison, COUNT)
      assert.notInclude(JSON.stringify(await second.status()), "onceover replay")
    } finally {
      await Promise.all(all.map((one) => one.dispose()))
    }
  }
)
