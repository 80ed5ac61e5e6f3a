/** Transforms in a running mirror: what arrives, what goes to the dead-letter topic, what blocks a partition. */
import { randomBytes } from "node:crypto"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { createTopic, createTopics, listTopics } from "../../kit/admin.ts"
import { type AuditRecord, identityOf, readTopics } from "../../kit/auditor.ts"
import { endOfRun } from "../../kit/failures.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { type Config, mirrorConfig, type Onceover, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()

/** Marks each record; cannot do with every seventh; wants to see offset 3 again twice. */
const MODULE = `
let again = 2
export const transform = (record) => {
  if (record.offset % 7 === 6) throw new TypeError("no seventh record, please")
  if (record.offset === 3 && again-- > 0) throw Object.assign(new Error("not yet"), { retriable: true })
  return { ...record, headers: [...record.headers, { key: "seen", value: Buffer.from(String(record.offset)) }] }
}
`

let folder: string
let path: string
let fixedPath: string
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "onceover-transform-"))
  path = join(folder, "strict.mjs")
  writeFileSync(path, MODULE)
  fixedPath = join(folder, "fixed.mjs")
  writeFileSync(fixedPath, MODULE.replaceAll(/^.*throw.*$/gm, ""))
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const strict = (): Config => ({
  transforms: "strict",
  "transforms.strict.type": "module",
  "transforms.strict.path": path
})
const textOf = (record: AuditRecord, header: string): string | undefined =>
  record.headers.find(([name]) => name === header)?.[1].toString()
const ids = (records: ReadonlyArray<AuditRecord>): ReadonlyArray<string> => records.map(identityOf).toSorted()

const makeTopic = async (count: number): Promise<string> => {
  const topic = unique("strict")
  await createTopic(source, topic)
  await load(source, makeRecords({ topic, count }))
  return topic
}

const twenty = (): Promise<string> => makeTopic(20)

for (const mode of ["share", "consumer"] as const) {
  const flow = (topic: string, more: Config): Config => ({
    topics: [topic],
    "group.protocol": mode,
    "group.id": unique(`g-${mode}`),
    "tasks.max": 1,
    ...strict(),
    ...more
  })

  describe(`a module that takes not every record (${mode})`, () => {
    it("dead-letter records keep the original content and get Connect's headers; two concurrent replays append them once", async () => {
      const topic = await twenty()
      const letters = unique("letters")
      const settings = flow(topic, {
        name: "orders-flow",
        "errors.deadletterqueue.topic.name": letters,
        "errors.deadletterqueue.content": "record",
        "errors.deadletterqueue.context.headers.enable": true
      })
      await mirrorUntilCaughtUp(source, target, settings)
      const originals = await readTopics(source, [topic])
      const bad = originals.filter(({ offset }) => offset % 7 === 6)
      const dead = await readTopics(target, [letters])
      assert.deepStrictEqual(ids(dead), ids(bad))
      for (const letter of dead) {
        const original = bad.find((record) => identityOf(record) === identityOf(letter)) as AuditRecord
        assert.deepStrictEqual(
          [letter.key, letter.value, letter.timestamp],
          [original.key, original.value, original.timestamp]
        )
        const connect = Object.fromEntries(
          letter.headers.filter(([name]) => name.startsWith("__connect.errors.")).map(([name, value]) => [
            name.slice("__connect.errors.".length),
            value.toString()
          ])
        )
        const { "exception.stacktrace": stack, ...rest } = connect
        assert.deepStrictEqual(rest, {
          topic,
          partition: "0",
          offset: String(original.offset),
          "connector.name": "orders-flow",
          "task.id": "0",
          stage: "TRANSFORMATION",
          "class.name": "strict",
          "exception.class.name": "TypeError",
          "exception.message": "no seventh record, please"
        })
        assert.match(stack ?? "", /TypeError: no seventh record, please\n\s+at /)
      }
      const arrived = await readTopics(target, [`east.${topic}`])
      assert.deepStrictEqual(ids(arrived), ids(originals.filter(({ offset }) => offset % 7 !== 6)))
      for (const record of arrived) assert.match(textOf(record, "seen") ?? "", /^\d+$/)

      const config = mirrorConfig(source, target, { ...settings, "transforms.strict.path": fixedPath })
      const replay = { config, args: ["replay", "--topic", topic, "--dead-letters", "--yes"] }
      for (const { code, output } of await Promise.all([runOnceover(replay), runOnceover(replay)])) {
        assert.strictEqual(code, 0, output)
      }
      const all = await readTopics(target, [`east.${topic}`])
      assert.deepStrictEqual(all.map(identityOf), [...arrived, ...bad].map(identityOf))
      const verified = await runOnceover({ config, args: ["verify"] })
      assert.strictEqual(verified.code, 0, verified.output)
    })

    it("errors.tolerance=none: a job mirrors the other topic, and exits with 1 at the failed record", async () => {
      const [topic, other] = [await twenty(), await makeTopic(5)]
      const config = mirrorConfig(source, target, flow(topic, { topics: [topic, other] }))
      const { code, output, said } = await endOfRun(config, ["run", "--until-caught-up"])
      assert.strictEqual(code, 1, output)
      assert.strictEqual(said.length, 1, output)
      assert.match(
        said[0] as string,
        new RegExp(
          `transform "strict" failed on ${topic}-0 offset 6: TypeError at .*errors\\.tolerance is none`
        )
      )
      assert.notInclude(output, "no seventh record, please")
      assert.lengthOf(await readTopics(target, [`east.${topic}`]), 6)
      assert.lengthOf(await readTopics(target, [`east.${other}`]), 5)
    })

    it("a job exits with 1 if it has dead-lettered a whole topic, and mirrors the other one", async () => {
      const [topic, other, letters] = [await twenty(), await makeTopic(5), unique("letters")]
      const picky = join(folder, `${topic}.mjs`)
      writeFileSync(picky, `export const transform = (one) => one.topic === "east.${topic}" ? JSON.parse("{") : one`)
      const settings = {
        topics: [topic, other],
        "transforms.strict.path": picky,
        "errors.deadletterqueue.topic.name": letters
      }
      const config = mirrorConfig(source, target, flow(topic, settings))
      const { code, output, said } = await endOfRun(config, ["run", "--until-caught-up"])
      assert.strictEqual(code, 1, output)
      assert.lengthOf(said, 1, output)
      assert.match(said[0] ?? "", new RegExp(`"strict" has failed on ${topic}, .* 20 records were sent to the dead-`))
      assert.lengthOf(await readTopics(target, [letters]), 20)
      assert.lengthOf(await readTopics(target, [`east.${other}`]), 5)
    })

    it("errors.tolerance=all: the flow skips, logs and counts the failed records, and mirrors the rest", async () => {
      const topic = await twenty()
      const config = mirrorConfig(source, target, flow(topic, { "errors.tolerance": "all" }))
      const mirror: Onceover = await startOnceover({ config })
      try {
        await until(async () => {
          const samples = (await mirror.metrics().catch(() => new Map())).get("onceover_records_skipped_total") ?? []
          const skipped = samples.find(({ labels }: { labels: Record<string, string> }) => labels["reason"] === "error")
          const there = (await listTopics(target)).has(`east.${topic}`)
          return skipped?.value === 2 && there && (await readTopics(target, [`east.${topic}`])).length === 18
        }, { timeoutMs: 60_000, what: () => `18 records, 2 skipped; ${mirror.output().slice(-2_000)}` })
        // Records that fail together share a line.
        const lines = mirror.output().matchAll(new RegExp(`${topic}-0 offsets? ([\\d, ]+) (?:is|are) skipped`, "g"))
        assert.deepStrictEqual(Array.from(lines, ([, offsets]) => offsets).join(", "), "6, 13")
      } finally {
        await mirror.dispose()
      }
    })
  })
}

describe("the built-in transforms", () => {
  it("RegexRouter creates a missing target topic with the source's partition count", async () => {
    const topic = unique("routed")
    const name = unique("elsewhere")
    await createTopics(source, [{ topic, partitions: 3 }])
    await load(source, makeRecords({ topic, count: 60, partitions: 3 }))
    await mirrorUntilCaughtUp(source, target, {
      topics: [topic],
      "group.id": unique("g"),
      transforms: "route",
      "transforms.route.type": "RegexRouter",
      "transforms.route.regex": `east\\.${topic}`,
      "transforms.route.replacement": name
    })
    assert.strictEqual((await listTopics(target)).get(name), 3)
    const place = (records: ReadonlyArray<AuditRecord>) =>
      records.map((r) => `${r.partition} ${identityOf(r)}`).toSorted()
    assert.deepStrictEqual(place(await readTopics(target, [name])), place(await readTopics(source, [topic])))
  })

  it("Filter drops the records that match its predicate, and the flow still catches up", async () => {
    const topic = unique("filtered")
    await createTopic(source, topic)
    await load(source, [
      ...makeRecords({ topic, count: 5 }),
      { topic, partition: 0, key: "gone", value: null, headers: [["kit-id", "tombstone"]] },
      ...makeRecords({ topic, count: 5, prefix: "behind" })
    ])
    await mirrorUntilCaughtUp(source, target, {
      topics: [topic],
      "group.id": unique("g"),
      transforms: "cut",
      "transforms.cut.type": "Filter",
      "transforms.cut.predicate": "tombstones",
      predicates: "tombstones",
      "predicates.tombstones.type": "RecordIsTombstone"
    })
    const arrived = await readTopics(target, [`east.${topic}`])
    assert.strictEqual(arrived.length, 10)
    assert.notInclude(ids(arrived), "tombstone")
  })
})

it("the dead-letter topic takes the records that the target topic rejects for their timestamp or size", async () => {
  const [topic, letters] = [unique("rejected"), unique("letters")]
  await createTopic(source, topic, {
    configs: { "max.message.bytes": "5000000", "message.timestamp.after.max.ms": "86400000" }
  })
  await createTopic(target, `east.${topic}`, { configs: { "message.timestamp.after.max.ms": "3600000" } })
  const records = [
    { value: "early", timestamp: Date.now() + 3 * 3_600_000 },
    { value: randomBytes(2_000_000) },
    { value: "next" }
  ]
  await load(source, records.map((record) => ({ ...record, topic, partition: 0 })), {
    properties: { "message.max.bytes": "5000000" }
  })
  await mirrorUntilCaughtUp(source, target, {
    topics: [topic],
    "group.id": topic,
    "sync.topic.configs.enabled": false,
    "on.record.refused": "deadletter",
    "errors.deadletterqueue.topic.name": letters
  })
  const readSizes = async (name: string) => (await readTopics(target, [name])).map(({ value }) => value?.length)
  assert.deepStrictEqual([await readSizes(letters), await readSizes(`east.${topic}`)], [[5, 2_000_000], [4]])
})
