/** A deleted copy and a rebuilt target, for a flow that starts late or has a module. Judged by reads of the target. */
import { fileURLToPath } from "node:url"
import { assert, it } from "vitest"
import { createTopic, deleteTopics } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { startCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { type Config, mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { source, target } = sharedClusters()

const MODULE = {
  transforms: "own",
  "transforms.own.type": "module",
  "transforms.own.path": fileURLToPath(new URL("../../fixtures/unchanged.ts", import.meta.url))
}

const run = (config: Config) => runOnceover({ config, args: ["run", "--until-caught-up"] })

const catchUp = async (config: Config): Promise<void> => {
  const { code, output } = await run(config)
  assert.strictEqual(code, 0, output)
}

/** Returns the identities of the records. */
const send = async (topic: string, prefix: string): Promise<ReadonlyArray<string>> => {
  await load(source, makeRecords({ topic, count: 30, partitions: 3, prefix }))
  return Array.from({ length: 30 }, (_, n) => `${prefix}:${n}`)
}

const assertHolds = async (cluster: Pick<typeof target, "bootstrap">, topic: string, expected: ReadonlyArray<string>) =>
  assert.deepStrictEqual((await readTopics(cluster, [topic])).map(identityOf).toSorted(), expected.toSorted())

it.each([["share", MODULE], ["consumer", {}]])(
  "refills a deleted copy from the flow's start, in one run each time (%s)",
  async (mode, transforms) => {
    const topic = unique("orders")
    const flow = { name: topic, "group.id": topic, topics: [topic], "group.protocol": mode }
    const config = mirrorConfig(source, target, { ...flow, "auto.offset.reset": "latest", ...transforms })
    await createTopic(source, topic, { partitions: 3 })
    await send(topic, "excluded")
    await catchUp(config)
    const wanted = await send(topic, "wanted")
    await catchUp(config)
    for (let round = 0; round < 2; round++) {
      await deleteTopics(target, [`east.${topic}`])
      await catchUp(config)
      await assertHolds(target, `east.${topic}`, wanted)
    }
  }
)

it("refills a merged topic from each of its flows", async () => {
  const [merged, all, late] = [unique("sales"), unique("all"), unique("late")]
  const toFlow = (topic: string, start: string) => ({
    name: topic,
    source: "east",
    target: "west",
    "group.id": topic,
    topics: [topic],
    "auto.offset.reset": start,
    transforms: "merge",
    "transforms.merge.type": "RegexRouter",
    "transforms.merge.regex": ".*",
    "transforms.merge.replacement": merged
  })
  const flows = [toFlow(all, "earliest"), toFlow(late, "latest")]
  const config = { ...mirrorConfig(source, target, flows[0]!), flows }
  for (const topic of [all, late]) await createTopic(source, topic, { partitions: 3 })
  const early = await send(all, "early")
  await send(late, "excluded")
  await catchUp(config)
  const wanted = await send(late, "wanted")
  await catchUp(config)
  await deleteTopics(target, [merged])
  await catchUp(config)
  await assertHolds(target, merged, [...early, ...wanted])
})

it("refuses a rebuilt target for a flow with a module, and mirrors everything with a new group", async () => {
  const topic = unique("orders")
  const flow = { name: topic, "group.id": topic, topics: [topic], ...MODULE }
  await createTopic(source, topic, { partitions: 3 })
  const records = await send(topic, "record")
  await catchUp(mirrorConfig(source, target, flow))
  const rebuilt = await startCluster({ name: "rebuilt" })
  try {
    const { code, output } = await run(mirrorConfig(source, rebuilt, flow))
    assert.strictEqual(code, 1, output)
    assert.include(output, `has already consumed records of ${topic}`)
    await catchUp(mirrorConfig(source, rebuilt, { ...flow, "group.id": unique("group") }))
    await assertHolds(rebuilt, `east.${topic}`, records)
  } finally {
    await rebuilt.stop()
  }
})
