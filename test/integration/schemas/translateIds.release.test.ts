/** Schema mirroring between two real registries. Records are decoded by a deserializer that knows only the target's. */
import { SchemaRegistry } from "@kafkajs/confluent-schema-registry"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, afterEach, assert, beforeAll, describe, it } from "vitest"
import { parse } from "yaml"
import { createTopic, endOffsets } from "../../kit/admin.ts"
import { type Apicurio, startApicurio } from "../../kit/apicurio.ts"
import { type AuditRecord, readTopics } from "../../kit/auditor.ts"
import { load, type LoadRecord, openLoader } from "../../kit/loader.ts"
import { type Config, mirrorConfig, type Onceover, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import { untilBlocked } from "../../kit/mirrorRun.ts"

const { source, target } = sharedClusters()
let east: Apicurio
let west: Apicurio
const started: Array<Onceover> = []

const register = async ({ url }: Apicurio, subject: string, definition: object): Promise<number> => {
  const response = await fetch(`${url}/subjects/${encodeURIComponent(subject)}/versions`, {
    method: "POST",
    headers: { "content-type": "application/vnd.schemaregistry.v1+json" },
    body: JSON.stringify(definition)
  })
  const text = await response.text()
  assert.strictEqual(response.status, 200, text)
  return (JSON.parse(text) as { id: number }).id
}

const avro = (name: string, ...fields: ReadonlyArray<object>) => ({
  schema: JSON.stringify({ type: "record", namespace: "shop", name, fields })
})

const protobuf = (body: string) => ({ schemaType: "PROTOBUF", schema: `syntax = "proto3";\npackage shop;\n${body}\n` })

const TAKEN_IDS = 30

beforeAll(async () => {
  ;[east, west] = await Promise.all([startApicurio(), startApicurio()])
  // Every id of the source already means another schema on the target.
  for (let n = 1; n <= TAKEN_IDS; n++) {
    await register(west, `local-${n}`, avro(`Local${n}`, { name: "x", type: "double" }))
  }
}, 240_000)
afterEach(() => Promise.all(started.splice(0).map((mirror) => mirror.dispose())))
afterAll(() => Promise.all([east?.stop(), west?.stop()]))

const configOf = (flow: Config): Config =>
  mirrorConfig(
    source,
    target,
    { "group.id": unique("schemas"), ...flow },
    {
      clusters: {
        east: { "bootstrap.servers": source.bootstrap, "schema.registry.url": east.url },
        west: { "bootstrap.servers": target.bootstrap, "schema.registry.url": west.url }
      }
    }
  )

const start = async (config: Config): Promise<Onceover> => {
  const mirror = await startOnceover({ config })
  started.push(mirror)
  await mirror.untilRunning()
  return mirror
}

/** The library omits the message indexes that Confluent's serializers write. A zero byte selects the first message. */
const withMessageIndexes = (bytes: Buffer): Buffer =>
  Buffer.concat([bytes.subarray(0, 5), Buffer.of(0), bytes.subarray(5)])

/** Each partition's records in order, with the bytes after each id and the decoded content. */
const decodeAll = async ({ url }: Apicurio, records: ReadonlyArray<AuditRecord>): Promise<ReadonlyArray<string>> => {
  const deserializer = new SchemaRegistry({ host: url })
  const decode = async (bytes: Buffer | null) =>
    bytes === null ? null : [bytes.toString("hex", 5), await deserializer.decode(bytes)]
  const lines: Array<string> = []
  for (
    const { key, partition, value } of records.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)
  ) {
    lines.push(
      JSON.stringify([partition, key?.length === 8 ? key.toString("hex") : await decode(key), await decode(value)])
    )
  }
  return lines
}

/** Registers the next version of an Avro and a Protobuf schema, each with a reference. */
const evolve = async (orders: string, payments: string, version: number) => {
  const added = Array.from({ length: version }, (_, n) => `added${n}`)
  const order = await register(east, `${orders}-value`, {
    ...avro(
      "Order",
      { name: "total", type: "shop.Money", doc: orders },
      ...added.map((name) => ({ name, type: "string", default: "" }))
    ),
    references: [{ name: "shop.Money", subject: "money", version: 1 }]
  })
  const fields = added.map((name, n) => `string ${name} = ${n + 2};`).join(" ")
  const payment = await register(east, `${payments}-value`, {
    ...protobuf(`import "amount.proto";\n// ${payments}\nmessage Payment { Amount total = 1; ${fields} }`),
    references: [{ name: "amount.proto", subject: "amount.proto", version: 1 }]
  })
  return { order, payment, extra: Object.fromEntries(added.map((name) => [name, `v${version}`])) }
}

describe("translate-ids", () => {
  beforeAll(async () => {
    await register(east, "money", avro("Money", { name: "cents", type: "int" }))
    await register(east, "amount.proto", protobuf("message Amount { int32 cents = 1; }"))
  })

  it.each(["share", "consumer"])(
    "%s mode: keeps records decodable while schemas evolve and workers die",
    async (mode) => {
      const [orders, payments] = [unique("orders"), unique("payments")]
      const topics = [orders, payments]
      for (const topic of topics) await createTopic(source, topic, { partitions: 2 })
      const keyId = await register(east, `${orders}-key`, avro("OrderKey", { name: "id", type: "string" }))
      const config = configOf({
        topics,
        "schemas.mode": "translate-ids",
        "group.protocol": mode,
        "exactly.once.fallback": "fail",
        ...(mode === "share"
          ? { "consumer.override.share.record.lock.duration.ms": "15000" }
          : { "consumer.override.session.timeout.ms": "6000" })
      })
      const serializer = new SchemaRegistry({ host: east.url })
      const loader = await openLoader(source, { codec: mode === "share" ? "none" : "zstd" })
      let count = 0
      const produce = async ({ extra, order, payment }: Awaited<ReturnType<typeof evolve>>): Promise<void> => {
        const records: Array<LoadRecord> = []
        for (const end = count + 200; count < end; count++) {
          const [content, partition] = [{ total: { cents: count }, ...extra }, count % 2]
          // Bytes 1 to 4 of this long equal the id of the record's own value.
          const long = Buffer.alloc(8)
          long.writeBigInt64BE(BigInt(payment * 2 ** 24 + count))
          records.push({
            topic: orders,
            partition,
            key: await serializer.encode(keyId, { id: `order-${count}` }),
            value: count % 50 === 0 ? null : await serializer.encode(order, content)
          }, {
            topic: payments,
            partition,
            key: long,
            value: withMessageIndexes(await serializer.encode(payment, content))
          })
        }
        await loader.send(records)
      }
      const written = async () => (await endOffsets(target, `east.${orders}`)).reduce((sum, end) => sum + end, 0)
      try {
        for (const version of [0, 1]) {
          const victim = await start(config)
          const before = await written()
          for (
            const ids of [await evolve(orders, payments, 2 * version), await evolve(orders, payments, 2 * version + 1)]
          ) {
            await produce(ids)
          }
          const ids = await evolve(orders, payments, 2 * version + 1)
          await until(async () => {
            await produce(ids)
            return await written() > before
          }, { what: () => `the worker to write:\n${victim.output()}`, everyMs: 200, timeoutMs: 90_000 })
          await victim.kill("SIGKILL")
        }
        const survivor = await start(config)
        // No record with a new schema may appear while the target's registry cannot take it.
        west.freeze()
        try {
          await produce(await evolve(orders, payments, 4))
          await untilBlocked(survivor, orders, 0, { reason: /schema registr/, timeoutMs: 90_000 })
          assert.isBelow((await readTopics(target, [`east.${orders}`])).length, count - 199)
        } finally {
          west.thaw()
        }
        const copies = topics.map((topic) => `east.${topic}`)
        await until(async () => (await readTopics(target, copies)).length >= 2 * count, {
          what: () => `all records on the target:\n${survivor.output()}`,
          everyMs: 500,
          timeoutMs: 120_000
        })
      } finally {
        await loader.close()
      }
      for (const topic of topics) {
        const copies = await readTopics(target, [`east.${topic}`])
        assert.lengthOf(copies, count)
        assert.strictEqual(new Set(copies.flatMap(({ value }) => value?.readInt32BE(1) ?? [])).size, 5)
        assert.deepStrictEqual(await decodeAll(west, copies), await decodeAll(east, await readTopics(source, [topic])))
      }
      const verified = await runOnceover({ config, args: ["verify"] })
      assert.strictEqual(verified.code, 0, verified.output)
    }
  )

  it("warns that a schema which the source has registered again is not the latest, because Apicurio deletes permanently", async () => {
    const topic = unique("reverted")
    await createTopic(source, topic, { partitions: 1 })
    const [first, second] = ["first", "second"].map((name) => avro("Reverted", { name, type: "int", default: 0 }))
    const id = await register(east, `${topic}-value`, first!)
    await register(east, `${topic}-value`, second!)
    const value = await new SchemaRegistry({ host: east.url }).encode(id, { first: 7 })
    await load(source, [{ topic, partition: 0, key: null, value }])
    const config = configOf({ topics: [topic], "schemas.mode": "translate-ids", "group.protocol": "consumer" })
    const runJob = async () => {
      const { code, output } = await runOnceover({ config, args: ["run", "--until-caught-up"] })
      assert.strictEqual(code, 0, output)
      return output
    }
    const readLatest = async ({ url }: Apicurio, name: string) =>
      (await (await fetch(`${url}/subjects/${name}-value/versions/latest`)).json() as { schema: string }).schema
    await runJob()
    await fetch(`${east.url}/subjects/${topic}-value/versions/1`, { method: "DELETE" })
    await register(east, `${topic}-value`, first!)
    assert.include(await readLatest(east, topic), "first")
    assert.include(await runJob(), "do not use use.latest.version with that subject")
    assert.include((await decodeAll(west, await readTopics(target, [`east.${topic}`]))).join(), `{"first":7}`)
    // The source's record has lost its schema, so nothing shows which id its copy should have.
    const verified = await runOnceover({ config, args: ["verify"] })
    assert.strictEqual(verified.code, 1, verified.output)
    assert.match(verified.output, /cannot\s+be\s+compared/)
    assert.match(verified.output, /could not be compared in full[^]*\?\s+not compared/)
    assert.notMatch(verified.output, /foreign +target offset/)
  })
})

describe("examples/avro.yaml", () => {
  it("masks all but the kept fields, and keeps 64 bits", async () => {
    const [topic, dead] = [unique("orders"), unique("dead")]
    await createTopic(source, topic, { partitions: 1 })
    await register(
      east,
      `${topic}-total`,
      avro("Total", { name: "cents", type: "long" }, { name: "iban", type: "string" })
    )
    const id = await register(east, `${topic}-value`, {
      ...avro(
        "MaskedOrder",
        { name: "id", type: "long" },
        { name: "createdAt", type: ["null", { type: "long", logicalType: "timestamp-nanos" }] },
        { name: "card", type: "string" },
        { name: "total", type: "shop.Total" }
      ),
      references: [{ name: "shop.Total", subject: `${topic}-total`, version: 1 }]
    })
    // Avro's encodings of 2^63 - 1, -2^63 and "4111".
    const [max, min, secret] = ["feffffffffffffffff01", "ffffffffffffffffff01", "0834313131"]
    const toBody = (text: string) => `${max}02${min}${text}${max}${text}`
    const send = (hex: string) => load(source, [{ topic, partition: 0, key: null, value: Buffer.from(hex, "hex") }])
    const order = id.toString(16).padStart(10, "0") + toBody(secret)
    const config = configOf({
      ...parse(readFileSync(join(projectRoot, "examples/avro.yaml"), "utf8")).flows[0],
      topics: [topic],
      "errors.deadletterqueue.topic.name": dead,
      "errors.deadletterqueue.topic.replication.factor": 1
    })
    await send(order)
    await send(secret)
    for (const args of [["run", "--until-caught-up"], ["verify"]]) {
      const { code, output } = await runOnceover({ config, args })
      assert.strictEqual(code, 0, output)
    }
    const copies = await readTopics(target, [`east.${topic}`])
    assert.deepStrictEqual(copies.map(({ value }) => value?.toString("hex", 5)), [toBody("00")])
    assert.deepStrictEqual((await readTopics(target, [dead])).map(({ key }) => String(key)), [`${topic}-0@1`])
  })
})

describe("reverse with translate-ids", () => {
  it("makes a schema that was registered on west readable on east, and keeps the keys' bytes", async () => {
    const topic = unique("accounts")
    const balance = { name: "balance", type: "int" }
    const produce = async (
      cluster: typeof source,
      registry: Apicurio,
      fields: ReadonlyArray<object>,
      value: object
    ) => {
      const serializer = new SchemaRegistry({ host: registry.url })
      const keyId = await register(registry, `${topic}-key`, avro("AccountKey", { name: "id", type: "string" }))
      const valueId = await register(registry, `${topic}-value`, avro("Account", ...fields))
      const key = await serializer.encode(keyId, { id: "ada" })
      await load(cluster, [{ topic, partition: 0, key, value: await serializer.encode(valueId, value) }])
    }
    const config = configOf({
      topics: [topic],
      groups: [topic],
      "schemas.mode": "translate-ids",
      "replication.policy": "identity",
      "group.protocol": "consumer"
    })
    const run = async (...args: ReadonlyArray<string>) => {
      const { code, output } = await runOnceover({ config, args })
      assert.strictEqual(code, 0, output)
    }
    await createTopic(source, topic, { configs: { "cleanup.policy": "compact" } })
    await produce(source, east, [balance], { balance: 1 })
    await start(config)
    await run("promote")
    await produce(target, west, [balance, { name: "tier", type: "string", default: "" }], { balance: 2, tier: "gold" })
    await run("reverse")
    await run("keys", "--topic", topic)
    await run("promote", "--to", "east")

    const [onEast, onWest] = [await readTopics(source, [topic]), await readTopics(target, [topic])]
    assert.include((await decodeAll(east, onEast))[1], "gold")
    assert.deepStrictEqual(await decodeAll(east, onEast), await decodeAll(west, onWest))
    assert.deepStrictEqual(onEast[1]!.key, onEast[0]!.key)
    assert.notDeepEqual(onEast[1]!.key, onWest[1]!.key)
    assert.deepStrictEqual(await (await fetch(`${east.url}/subjects/${topic}-value/versions`)).json(), [1, 2])
  })
})

describe("preserve-ids", () => {
  it("writes no record if the target's registry cannot keep the id, and suggests translate-ids", async () => {
    const topic = unique("kept")
    await createTopic(source, topic, { partitions: 1 })
    const id = await register(east, `${topic}-value`, avro("Kept", { name: "n", type: "int" }))
    await load(source, [{
      topic,
      partition: 0,
      value: await new SchemaRegistry({ host: east.url }).encode(id, { n: 1 })
    }])
    const mirror = await start(configOf({ topics: [topic], "schemas.mode": "preserve-ids" }))
    await untilBlocked(mirror, topic, 0, { reason: /translate-ids/ })
    assert.deepStrictEqual(await readTopics(target, [`east.${topic}`]), [])
  })
})
