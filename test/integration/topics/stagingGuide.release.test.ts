/**
 * The guide "Copy production to staging" on real brokers. A shell runs its commands as written. Confluent's Avro serializer writes
 * the records, and librdkafka and Confluent's deserializer judge the copies.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { createHmac } from "node:crypto"
import { readFileSync, writeFileSync } from "node:fs"
import { onTestFinished, vi } from "vitest"
import { openReader, readPage } from "../../../scripts/docs/runbooks/reader.ts"
import { createTopics, deleteTopics, listTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { loadConfluentSerdes } from "../../kit/confluentSerdes.ts"
import { cluster, type KafkaCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import { startRegistry } from "../../kit/registry.ts"
import { until } from "../../kit/until.ts"

const GUIDE = "docs/guides/staging.md"
const [SECRET, NEXT_SECRET] = ["a secret of the staging guide", "the next secret of that guide"]
const DAY_MS = 86_400_000
const ANY_PARTITION = -1
const PRIVATE = /@example|4111-|0000cafe-/
const SHORT_LIVED_TOMBSTONES = {
  "cleanup.policy": "compact",
  "delete.retention.ms": "100",
  "segment.ms": "100",
  "min.cleanable.dirty.ratio": "0"
}

const UUID = { type: "string", logicalType: "uuid" }
const SCHEMAS = {
  customers: { id: UUID, tenant: "string", country: "string", email: "string" },
  orders: { id: "long", tenant: "string", customer: UUID, total: "double", card: "string" }
}

const customers = Array.from({ length: 400 }, (_, n) => ({
  id: `0000cafe-0000-4000-8000-${String(n).padStart(12, "0")}`,
  tenant: n % 2 === 0 ? "acme" : "other",
  country: "NZ",
  email: `person${n}@example.com`
}))

type Customer = typeof customers[number]

const hashId = (secret: string, id: string): string =>
  createHmac("sha256", secret).update(id).digest("hex").replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, "$1-$2-$3-$4-$5")

const openSerdes = async () => {
  const { client } = loadConfluentSerdes()
  const servers = await Promise.all([startRegistry(), startRegistry()])
  const [east, west] = servers.map(({ url }) => new client.SchemaRegistryClient({ baseURLs: [url] }))
  onTestFinished(async () => {
    for (const one of [east, west]) one.close()
    await Promise.all(servers.map((server) => server.stop()))
  })
  servers[1].add("local", { schema: `"double"` })
  for (const [name, types] of Object.entries(SCHEMAS)) {
    const fields = Object.entries(types).map(([field, type]) => ({ name: field, type }))
    await east.register(`${name}-value`, {
      schemaType: "AVRO",
      schema: JSON.stringify({ type: "record", name, fields })
    })
  }
  const byTopic = { subjectNameStrategyType: client.SubjectNameStrategyType.TOPIC }
  return {
    urls: servers.map(({ url }) => url),
    serializer: new client.AvroSerializer(east, client.SerdeType.VALUE, { ...byTopic, useLatestVersion: true }),
    deserializer: new client.AvroDeserializer(west, client.SerdeType.VALUE, byTopic)
  }
}

const openProduction = async (prod: KafkaCluster, staging: KafkaCluster) => {
  const { deserializer, serializer, urls } = await openSerdes()
  const write = async (topic: string, rows: ReadonlyArray<readonly [string, object | null]>, ageDays = 0) => {
    const records = []
    for (const [key, row] of rows) {
      const value = row && await serializer.serialize(topic, row)
      const headers = [["contact", "desk@example.com"]]
      records.push({ topic, partition: ANY_PARTITION, key, value, headers, timestamp: Date.now() - ageDays * DAY_MS })
    }
    await load(prod, records)
  }
  const writeOrders = (buyers: ReadonlyArray<Customer>, firstId: number, ageDays = 0) =>
    write(
      "orders",
      buyers.map((
        { id, tenant },
        n
      ) => [id, { id: firstId + n, tenant, customer: id, total: 12.5, card: `4111-${firstId + n}` }]),
      ageDays
    )
  await createTopics(prod, [
    { topic: "customers", partitions: 2, configs: SHORT_LIVED_TOMBSTONES },
    { topic: "orders", partitions: 2 },
    { topic: "ref-countries" },
    { topic: "payments" }
  ])
  await write("customers", customers.map((one) => [one.id, one]))
  await writeOrders(customers, 0, 5)
  await writeOrders(customers, 1_000, 1)
  await load(prod, [
    { topic: "ref-countries", partition: 0, key: "NZ", value: "New Zealand" },
    { topic: "payments", partition: 0, key: customers[0].id, value: `{"amount":5,"payer":{"iban":"4111-77"}}` }
  ])

  /** The customers that a consumer of the copy has, and the orders. */
  const readCopies = async (prefix = "prod") => {
    const [ofCustomers, ofOrders] = [
      await readTopics(staging, [`${prefix}.customers`]),
      await readTopics(staging, [`${prefix}.orders`])
    ]
    for (const { headers, key, value } of [...ofCustomers, ...ofOrders]) {
      assert.notMatch([key, value, ...headers.flat()].join(), PRIVATE)
    }
    const table = new Map<string, number>()
    for (const { key, partition, value } of ofCustomers) {
      if (value === null) table.delete(String(key))
      else {
        const { country, email, id } = await deserializer.deserialize(`${prefix}.customers`, value)
        assert.deepStrictEqual([id, country, email], [String(key), "NZ", ""])
        table.set(id, partition)
      }
    }
    const orders = []
    for (const { key, partition, value } of ofOrders) {
      const order = await deserializer.deserialize(`${prefix}.orders`, value!)
      assert.deepStrictEqual([order.customer, order.total, order.card], [String(key), 12.5, ""])
      assert.isAtLeast(order.id, 1_000)
      if (table.has(order.customer)) assert.strictEqual(partition, table.get(order.customer))
      orders.push(order)
    }
    return { ids: [...table.keys()], orders }
  }

  /** The cleaner leaves the active segment alone, so other customers keep changing. */
  const erase = async (erased: ReadonlyArray<Customer>) => {
    await write("customers", erased.map(({ id }) => [id, null]))
    const isForgotten = async () => {
      await write("customers", customers.slice(-10).map((one) => [one.id, one]))
      const keys = new Set((await readTopics(prod, ["customers"])).map(({ key }) => String(key)))
      return erased.every(({ id }) => !keys.has(id))
    }
    await until(isForgotten, { timeoutMs: 120_000, everyMs: 500, what: () => "the tombstones to expire" })
  }
  return { urls, writeOrders, readCopies, erase }
}

it.live("the guide gives staging masked copies that join, forget an erased customer, and get a new secret", () =>
  Effect.gen(function*() {
    vi.stubEnv("MASK_SECRET", SECRET)
    const [prod, staging] = yield* Effect.all(
      [cluster({ name: "prod", properties: { "log.cleaner.backoff.ms": "200" } }), cluster({ name: "staging" })],
      { concurrency: 2 }
    )
    const site = yield* Effect.promise(() => openProduction(prod, staging))
    const reader = yield* openReader(GUIDE, { east: prod, west: staging })
    const [yaml, filters] = Array.from(readPage(GUIDE).matchAll(/^```yaml\n([^]*?)^```/gm), ([, block]) => block)
    const path = reader.pathOf("onceover.yaml")
    const file = yaml.replace("east-1:9092", prod.bootstrap).replace("west-1:9092", staging.bootstrap)
      .replace("http://east-registry:8081", site.urls[0]).replace("http://west-registry:8081", site.urls[1])
    writeFileSync(path, `http: { listen: false }\n${file}`)
    const runAgain = (line: string, exitCode = 0, prints = "") =>
      Effect.flatMap(reader.shell.start(`bin/onceover ${line}`), (job) => reader.finish(job, { exitCode, prints }))
    const assertCopies = (secret: string, present: ReadonlyArray<Customer>, orders: number) =>
      Effect.promise(async () => {
        const copies = await site.readCopies()
        assert.sameMembers(copies.ids, present.map(({ id }) => hashId(secret, id)))
        assert.lengthOf(copies.orders, orders)
        const all = new Set(customers.map(({ id }) => hashId(secret, id)))
        assert.isTrue(copies.orders.every(({ customer }) => all.has(customer)))
      })

    yield* reader.run("check --sample", { exitCode: 1, prints: "amount, payer.iban" })
    const [entry] = /"payments": \{.*\}/.exec(reader.lastOutput)!
    writeFileSync(path, `${readFileSync(path, "utf8")}      ${entry.replace("[]", "[amount]")}\n`)
    yield* runAgain("check onceover.yaml --sample 5")
    yield* reader.run("run --until-caught-up")
    yield* reader.run("verify --absent")
    yield* assertCopies(SECRET, customers, 400)
    const others = yield* Effect.promise(() => readTopics(staging, ["prod.payments", "prod.ref-countries"]))
    assert.sameMembers(others.map(({ value }) => String(value)), [`{"amount":5}`, "New Zealand"])

    const remaining = customers.slice(50)
    yield* Effect.promise(() => site.erase(customers.slice(0, 50)))
    yield* Effect.promise(() => site.writeOrders(remaining, 2_000))
    yield* reader.run("keys --delete")
    yield* reader.run("run --until-caught-up")
    yield* reader.run("verify --absent")
    yield* assertCopies(SECRET, remaining, 750)

    vi.stubEnv("MASK_SECRET", NEXT_SECRET)
    yield* runAgain("check onceover.yaml", 1, "written with another hash.secret")
    const [, pattern] = /--delete --topic '(.*)'/.exec(readPage(GUIDE))!
    const onStaging = [...(yield* Effect.promise(() => listTopics(staging))).keys()]
    yield* Effect.promise(() =>
      deleteTopics(staging, onStaging.filter((name) => new RegExp(`^${pattern}$`).test(name)))
    )
    yield* reader.run("run --until-caught-up")
    yield* reader.run("verify --absent")
    yield* assertCopies(NEXT_SECRET, remaining, 750)
    reader.close()

    const sampling = `${filters}    name: sample\n    group.id: sample\n    source.cluster.alias: some\n`
    writeFileSync(path, readFileSync(path, "utf8").replace("    transforms: [mask]\n", sampling))
    yield* runAgain("run onceover.yaml --until-caught-up")
    yield* runAgain("verify onceover.yaml --absent email,card")
    const drawn = yield* Effect.promise(() => site.readCopies("some"))
    assert.includeMembers(
      remaining.filter(({ tenant }) => tenant === "acme").map(({ id }) => hashId(NEXT_SECRET, id)),
      drawn.ids
    )
    assert.approximately(drawn.ids.length, 18, 12)
    assert.lengthOf(drawn.orders.filter(({ customer }) => drawn.ids.includes(customer)), 2 * drawn.ids.length)
  }))
