/** A mask that would hide nothing lets no card number reach the target. */
import { assert, describe, it, onTestFinished } from "vitest"
import { createTopic, listTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load } from "../../kit/loader.ts"
import { type Config, mirrorConfig, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()

const COUNT = 2_000

const loadPayments = (topic: string) =>
  load(
    source,
    Array.from({ length: COUNT }, (_, id) => (
      { topic, partition: id % 2, value: JSON.stringify({ id, payment: { card: "4111-1111" } }) }
    ))
  )

const configure = (topic: string, settings: Config): Config =>
  mirrorConfig(source, target, {
    topics: [topic],
    "group.id": topic,
    transforms: "mask",
    "transforms.mask.type": "MaskJson",
    "transforms.mask.fields": "payment.card",
    ...settings
  })

const readCopies = async (topic: string): Promise<ReadonlyArray<string>> =>
  (await listTopics(target)).has(`east.${topic}`)
    ? (await readTopics(target, [`east.${topic}`])).map(({ value }) => String(value))
    : []

const assertMasked = async (topic: string, settings: Config): Promise<void> => {
  const { code, output } = await runOnceover({ config: configure(topic, settings), args: ["run", "--until-caught-up"] })
  assert.strictEqual(code, 0, output)
  const copies = await readCopies(topic)
  assert.lengthOf(copies, COUNT)
  assert.notInclude(copies.join(), "4111-")
}

describe("a mask that would hide nothing", () => {
  it("leaves out a topic if its predicate has the source's name", async () => {
    const topic = unique("payments")
    await createTopic(source, topic, { partitions: 2 })
    await loadPayments(topic)
    const only = (pattern: string): Config => ({
      predicates: "p",
      "predicates.p.type": "TopicNameMatches",
      "predicates.p.pattern": pattern,
      "transforms.mask.predicate": "p"
    })
    for (const args of [["check"], ["run", "--until-caught-up"]]) {
      const { code, output } = await runOnceover({ config: configure(topic, only(topic)), args })
      assert.strictEqual(code, 1, output)
      assert.include(output, `${topic} is not mirrored, because no mask selects it`)
      assert.include(output, `${topic}|east[.]${topic}`)
    }
    assert.isEmpty(await readCopies(topic))
    await assertMasked(topic, only(`${topic}|east[.]${topic}`))
  })

  it("holds a topic that was empty at the start, if its records lack the field", async () => {
    const topic = unique("payments")
    await createTopic(source, topic, { partitions: 2 })
    const config = configure(topic, { "transforms.mask.fields": "card" })
    const service = await startOnceover({ config })
    onTestFinished(() => service.dispose())
    const untilLogged = (text: string) =>
      until(() => service.output().includes(text), { timeoutMs: 90_000, what: () => `${text} in ${service.output()}` })
    await untilLogged(`is mirrored to east.${topic}`)
    await loadPayments(topic)
    await untilLogged(`would hide nothing in ${topic}`)
    const { code, output } = await runOnceover({ config, args: ["check"] })
    assert.strictEqual(code, 1, output)
    assert.include(output, `no field is at card in the ${COUNT} records tried`)
    await service.kill("SIGTERM")
    await service.exit()
    assert.isEmpty(await readCopies(topic))
    await assertMasked(topic, {})
  })
})
