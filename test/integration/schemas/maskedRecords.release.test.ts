/** Confluent's serializers write Debezium's records in each format, `Mask` copies them, and Confluent's deserializers judge the copy. */
import { createHmac } from "node:crypto"
import { assert, it, onTestFinished } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import type { SerdeFormat, SerdeHeaders } from "../../kit/confluentSerdes.ts"
import { load, type LoadRecord } from "../../kit/loader.ts"
import { mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { startRegistry } from "../../kit/registry.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { connectRegistry, deserialize, openSerializer } from "./debeziumTopics.ts"

const { source, target } = sharedClusters()

const SECRET = "sixteen-or-more-characters"
const hash = (text: string): string => createHmac("sha256", SECRET).update(text).digest("hex")

const FORMATS: ReadonlyArray<SerdeFormat> = ["Avro", "Json", "Protobuf"]
const EMAIL = "ada@private.example"
const ROW = {
  id: 7,
  email: EMAIL,
  name: "Ada Private",
  tier: "GOLD",
  scores: [3, 300],
  labels: { team: "red", private: "private" }
}
const SOURCE = { db: "private-db" }

const SETTINGS = {
  transforms: "only, mask",
  "transforms.only.type": "Filter",
  "transforms.only.predicate": "snapshot",
  predicates: "snapshot",
  "predicates.snapshot.type": "FieldMatches",
  "predicates.snapshot.field": "op",
  "predicates.snapshot.pattern": "r",
  "transforms.mask.type": "Mask",
  "transforms.mask.keep": "op, before.id, after.id, after.labels.team",
  "transforms.mask.hash.fields": "before.email, after.email",
  "transforms.mask.hash.secret": SECRET,
  "transforms.mask.key": "hash",
  "transforms.mask.headers": "trace-id",
  partitioning: "key"
}

const write = async (url: string, format: SerdeFormat, topic: string): Promise<void> => {
  const registry = connectRegistry(url)
  onTestFinished(() => registry.close())
  const key = await (await openSerializer(registry, format, topic, "key"))({ email: EMAIL })
  const records: Array<LoadRecord> = []
  const add = async (envelope: object | null, options = {}): Promise<void> => {
    const headers: SerdeHeaders = { "trace-id": Buffer.from("t1"), user: Buffer.from("private") }
    const serialize = await openSerializer(registry, format, topic, "value", options)
    const value = envelope && await serialize({ before: null, after: null, source: SOURCE, ...envelope }, headers)
    records.push({
      topic,
      partition: 0,
      key,
      value,
      headers: Object.entries(headers)
    })
  }
  await add({ op: "r", after: ROW })
  await add({ op: "c", after: ROW })
  await add({ op: "d", before: ROW }, { inHeader: true })
  await add(null)
  await add({ op: "c", after: { ...ROW, phone: "private-phone" } }, { version: 2 })
  await createTopic(source, topic, { partitions: 1 })
  await load(source, records)
}

const listExpected = (format: SerdeFormat) => {
  const blank = format === "Json" ? "AAAA" : ""
  // The JSON Schema requires five characters.
  const row = {
    id: 7,
    email: hash(EMAIL),
    name: format === "Json" ? "AAAAA" : "",
    tier: "BASIC",
    scores: [],
    labels: {}
  }
  const after = { ...row, labels: { team: "red" } }
  const envelope = { before: null, after: null, source: { db: blank } }
  return [
    { ...envelope, op: "c", after },
    { ...envelope, op: "d", before: row },
    null,
    { ...envelope, op: "c", after: { ...after, phone: blank } }
  ]
}

it.each(["off", "preserve-ids", "translate-ids"])(
  "masks Avro, JSON Schema and Protobuf with schemas.mode: %s",
  async (mode) => {
    const [east, west] = await Promise.all([startRegistry(), startRegistry()])
    onTestFinished(async () => void await Promise.all([east.stop(), west.stop()]))
    if (mode === "translate-ids") west.add("local", { schema: `"double"` })
    const prefix = unique("customers")
    for (const format of FORMATS) await write(east.url, format, `${prefix}-${format}`)
    const config = mirrorConfig(
      source,
      target,
      { ...SETTINGS, topics: [`${prefix}-.*`], "group.id": prefix, "schemas.mode": mode },
      {
        clusters: {
          east: { "bootstrap.servers": source.bootstrap, "schema.registry.url": east.url },
          west: { "bootstrap.servers": target.bootstrap, ...mode !== "off" && { "schema.registry.url": west.url } }
        }
      }
    )
    for (const args of [
      ["run", "--until-caught-up"],
      ["verify", "--absent", "after.email,after.name,after.tier,after.scores,after.phone,before.labels,source"]
    ]) {
      const { code, output } = await runOnceover({ config, args })
      assert.strictEqual(code, 0, output)
    }

    const registry = connectRegistry(mode === "off" ? east.url : west.url)
    onTestFinished(() => registry.close())
    for (const format of FORMATS) {
      const topic = `east.${prefix}-${format}`
      const values = []
      for (const copy of await readTopics(target, [topic])) {
        const headers = Object.fromEntries(copy.headers)
        assert.deepStrictEqual(Object.keys(headers).filter((key) => key !== "__value_schema_id"), ["trace-id"])
        assert.notMatch([copy.key, copy.value].join(), /private/i)
        assert.deepStrictEqual(await deserialize(registry, format, topic, "key", copy.key!, headers), {
          email: hash(EMAIL)
        })
        values.push(copy.value && await deserialize(registry, format, topic, "value", copy.value, headers))
      }
      assert.deepStrictEqual(values, listExpected(format), format)
    }
  }
)
