/** Debezium's JDBC sink writes a table with named types to PostgreSQL: from its original, a blanked copy and a hashed copy. */
import { isDeepStrictEqual } from "node:util"
import { assert, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { startJdbcSink, startPostgres } from "../../kit/jdbcSink.ts"
import { load } from "../../kit/loader.ts"
import { mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import { SECRET } from "../../modules/mirror/transforms/fields/steps.ts"
import { drawJsonValue, KNOWN_TYPES } from "../../modules/mirror/transforms/readers/connectTypes.ts"
import { Drawing } from "../../modules/mirror/transforms/readers/drawing.ts"

const { source, target } = sharedClusters()

const toColumn = (name = ""): string => name.split(".").slice(-2).join("_").toLowerCase()
const ROW = {
  type: "struct",
  name: "shop.customers.Value",
  // A point would need PostGIS.
  fields: KNOWN_TYPES.filter(({ name }) => name !== "io.debezium.data.geometry.Point").map((one) => ({
    ...one,
    field: toColumn(one.name)
  }))
}
const SCHEMA = {
  type: "struct",
  name: "shop.customers.Envelope",
  fields: [
    { ...ROW, field: "before", optional: true },
    { ...ROW, field: "after", optional: true },
    { field: "source", type: "struct", fields: [{ field: "table", type: "string" }] },
    { field: "op", type: "string" }
  ]
}

const MASKS = {
  original: { keep: "schema.*, payload.*" },
  blanked: { keep: "schema.*, payload.op" },
  hashed: { keep: "schema.*, payload.op", "hash.fields": "payload.after", "hash.secret": SECRET }
}

it("Debezium's JDBC sink writes a row whose named types are blanked or hashed", async () => {
  const postgres = await startPostgres()
  await postgres.query("create extension ltree")
  const payload = {
    before: null,
    after: drawJsonValue(new Drawing(1), ROW, ""),
    source: { table: "customers" },
    op: "c"
  }
  const value = Buffer.from(JSON.stringify({ schema: SCHEMA, payload }))
  const topics = await Promise.all(
    Object.entries(MASKS).map(async ([name, mask]) => {
      const topic = unique(name)
      await createTopic(source, topic, { partitions: 1 })
      await load(source, [{ topic, partition: 0, key: null, value, headers: [] }])
      const settings = Object.entries({ type: "Mask", key: "keep", ...mask }).map((
        [key, one]
      ) => [`transforms.mask.${key}`, one])
      const flow = { topics: [topic], "group.id": topic, transforms: "mask", ...Object.fromEntries(settings) }
      const { code, output } = await runOnceover({
        config: mirrorConfig(source, target, flow),
        args: ["run", "--until-caught-up"]
      })
      assert.strictEqual(code, 0, output)
      return `east.${topic}`
    })
  )

  const sink = await startJdbcSink(target, postgres, topics)
  const readRow = async (topic: string): Promise<Readonly<Record<string, unknown>>> => {
    const read = () => postgres.query(`select row_to_json(t) from "${topic.replaceAll(".", "_")}" t`).catch(() => "")
    await until(async () => await read() !== "" || await sink.findFailure() !== undefined, {
      everyMs: 500,
      timeoutMs: 120_000,
      what: () => `the row of ${topic}\n${sink.readLog()}`
    })
    assert.isUndefined(await sink.findFailure())
    return JSON.parse(await read())
  }
  const [original = {}, blanked = {}, hashed = {}] = await Promise.all(topics.map(readRow))
  assert.sameMembers(Object.keys(original), ROW.fields.map(({ field }) => field))
  for (const row of [blanked, hashed]) {
    const isUnchanged = (column: string): boolean => isDeepStrictEqual(row[column], original[column])
    assert.deepStrictEqual(Object.keys(row).filter(isUnchanged), [])
    assert.notMatch(JSON.stringify(row), /secret/)
  }
  assert.deepInclude(blanked, {
    time_zonedtimestamp: "1970-01-01T00:00:00+00:00",
    data_uuid: "00000000-0000-0000-0000-000000000000",
    data_json: {}
  })
})
