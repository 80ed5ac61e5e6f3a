/** Nothing that the file has not named leaves a flow that masks, and no key loses its image. librdkafka reads the copies. */
import { createHmac } from "node:crypto"
import { assert, it, onTestFinished } from "vitest"
import { createTopics, listTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { load } from "../../kit/loader.ts"
import { type Config, mirrorConfig, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()

const SECRET = "sixteen-or-more-characters"
const JOB = ["run", "--until-caught-up"]
const IDS = Array.from({ length: 20 }, (_, id) => id)

const toOrder = (id: number): string => JSON.stringify({ id, card: "4111-1111" })
const ORDERS = IDS.map((id) => ({ key: `ada-${id}`, value: toOrder(id) }))

const write = async (topic: string, records: ReadonlyArray<object>, configs = {}) => {
  await createTopics(source, [{ topic, partitions: 1, configs }])
  await load(source, records.map((record) => ({ topic, partition: 0, ...record })))
}

const configure = (prefix: string, mask: Config, flow: Config = {}): Config =>
  mirrorConfig(source, target, {
    topics: [`${prefix}-.*`],
    "group.id": prefix,
    "refresh.topics.interval.seconds": 1,
    transforms: "mask",
    ...Object.fromEntries(
      Object.entries({ type: "Mask", ...mask }).map(([key, value]) => [`transforms.mask.${key}`, value])
    ),
    ...flow
  })

const readCopies = async (topic: string) =>
  (await listTopics(target)).has(`east.${topic}`) ? await readTopics(target, [`east.${topic}`]) : []

const expectExit = async (config: Config, args: ReadonlyArray<string>, exitCode: number, text = "") => {
  const { code, output } = await runOnceover({ config, args })
  assert.strictEqual(code, exitCode, output)
  assert.include(output.replaceAll(/\s+/g, " "), text)
  assert.notInclude(output, "4111-")
}

it("does not mirror a topic that a team adds while the flow runs, and the proof fails", async () => {
  const prefix = unique("shop")
  const [orders, refunds] = [`${prefix}-orders`, `${prefix}-refunds`]
  await write(orders, ORDERS)
  const only = { predicates: "p", "predicates.p.type": "TopicNameMatches", "predicates.p.pattern": `east[.]${orders}` }
  const config = configure(prefix, { keep: "id", key: "keep", predicate: "p" }, only)
  const service = await startOnceover({ config })
  onTestFinished(() => service.dispose())
  const waiting = { timeoutMs: 90_000, what: () => service.output() }
  await until(async () => (await readCopies(orders)).length === 20, waiting)
  await write(refunds, ORDERS)
  await until(() => service.output().includes("no mask selects it"), waiting)
  await load(source, [{ topic: orders, partition: 0, value: toOrder(20) }])
  await until(async () => (await readCopies(orders)).length === 21, waiting)
  await service.kill("SIGTERM")
  await service.exit()
  await expectExit(config, ["check"], 1, `"${refunds}": public`)
  await expectExit(config, ["verify", "--absent", "card"], 1, refunds)
  assert.isEmpty(await readCopies(refunds))
})

it("refuses to spare tombstones from a hashed key, and without that predicate deletes their keys", async () => {
  const prefix = unique("shop")
  const topic = `${prefix}-customers`
  await write(topic, [...ORDERS, ...ORDERS.slice(10).map(({ key }) => ({ key, value: null }))], {
    "cleanup.policy": "compact"
  })
  const hashed = { keep: "id", key: "hash", "hash.secret": SECRET }
  const tombstones = { partitioning: "key", predicates: "p", "predicates.p.type": "RecordIsTombstone" }
  await expectExit(
    configure(prefix, { ...hashed, predicate: "p", negate: true }, tombstones),
    JOB,
    2,
    "remove predicate and negate"
  )
  await expectExit(configure(prefix, hashed, { partitioning: "key" }), JOB, 0)
  const latest = new Map((await readCopies(topic)).map(({ key, value }) => [String(key), value]))
  assert.sameMembers(
    [...latest].flatMap(([key, value]) => value === null ? [] : [key]),
    ORDERS.slice(0, 10).map(({ key }) => createHmac("sha256", SECRET).update(key).digest("hex"))
  )
  assert.notInclude([...latest.keys()].join(), "ada-")
})

it("writes no key of an envelope whose payload is not named", async () => {
  const prefix = unique("db")
  const topic = `${prefix}-rows`
  const schema = { type: "struct", fields: [{ field: "id", type: "int32" }] }
  const toRow = (id: number) => ({ key: JSON.stringify({ schema, payload: { id } }), value: toOrder(id) })
  await write(topic, IDS.map(toRow), { "cleanup.policy": "compact" })
  const keeping = (keep: string) => configure(prefix, { keep, key: "fields" }, { partitioning: "key" })
  for (const args of [["check"], JOB]) {
    await expectExit(keeping("id, schema.*"), args, 1, "neither keep nor hash.fields names")
  }
  assert.isEmpty(await readCopies(topic))
  await expectExit(keeping("id, schema.*, payload.id"), JOB, 0)
  assert.deepStrictEqual((await readCopies(topic)).map(({ key }) => JSON.parse(String(key)).payload.id), IDS)
})

it("fails check and the job for topics that the mask cannot read, and mirrors the others", async () => {
  for (const hasDeadLetters of [true, false]) {
    const prefix = unique("shop")
    await write(`${prefix}-orders`, ORDERS)
    await write(`${prefix}-notes`, IDS.map(() => ({ value: "card 4111-1111" })))
    await write(`${prefix}-avro`, IDS.map(() => ({ value: "\0\0\0\0\x07\x124111-1111" })))
    const handling = hasDeadLetters ? { "errors.deadletterqueue.topic.name": unique("dead") } : {}
    const config = configure(prefix, { keep: "id", key: "keep" }, handling)
    await expectExit(config, ["check"], 1, "has no schema.registry.url")
    await expectExit(
      config,
      JOB,
      1,
      hasDeadLetters ? "40 records were sent to the dead-letter topic" : `${prefix}-notes-0`
    )
    assert.lengthOf(await readCopies(`${prefix}-orders`), 20)
    assert.isEmpty([...await readCopies(`${prefix}-notes`), ...await readCopies(`${prefix}-avro`)])
  }
})
