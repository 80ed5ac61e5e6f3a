/**
 * `npm run bench -- readers [ROW...]`: the CPU time of a lane's copy step for each mask and predicate of the costs benchmark, without
 * brokers. The step decompresses, transforms and compresses, so a whole flow has lower ratios.
 */
import { Effect } from "effect"
import { parseArgs } from "node:util"
import { resolveConfig } from "../src/config/load.ts"
import { splitBatches } from "../src/kafka/wire/batch/recordBatch.ts"
import { encodeBatch } from "../src/kafka/wire/batch/records.ts"
import { copyDelivery } from "../src/mirror/copy/copy.ts"
import type { Delivery } from "../src/mirror/sources/delivery.ts"
import { openLaneChains } from "../src/mirror/transforms/build.ts"
import { parseSchema } from "../src/mirror/transforms/fields/sourceSchemas.ts"
import { encodePrefix } from "../src/mirror/transforms/fields/wireFormat.ts"
import { GROUPS, type Row, ROWS, TABLE_TOPICS } from "./costs/rows.ts"
import { makeDocuments } from "./costs/sources.ts"
import { encodeOrders, SCHEMAS } from "./transforms/formats.ts"

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { bytes: { type: "string", default: "500" }, rounds: { type: "string", default: "20" } }
})
const valueBytes = Number(values.bytes)
const BATCH_BYTES = 16_384
const TOPIC_BYTES = 200_000
const documents = makeDocuments(valueBytes, Math.ceil(TOPIC_BYTES / valueBytes))

const makeDelivery = ({ source: { format, schemaId = 0 } = {} }: Row, topic: string): Delivery => {
  const bodies = format === undefined
    ? documents.map((json) => Buffer.from(json))
    : encodeOrders(format, documents).map((body) => Buffer.concat([encodePrefix(schemaId), body]))
  const perBatch = Math.ceil(BATCH_BYTES / valueBytes)
  const batches = Array.from({ length: Math.ceil(bodies.length / perBatch) }, (_, n) => {
    const records = bodies.slice(n * perBatch, (n + 1) * perBatch).map((value, offset) => ({
      offset,
      timestamp: 1_750_000_000_000n,
      key: Buffer.from(`order-${n}-${offset}`),
      value,
      headers: []
    }))
    return splitBatches(encodeBatch(records, { codec: "lz4" })).map((view) => ({
      baseOffset: n * perBatch,
      view,
      crc: view.crc
    }))
  }).flat()
  const ranges = [{ first: 0, last: bodies.length - 1, deliveryCount: 1 }]
  return { topic, topicId: topic, partition: 0, batches, ranges, acquiredAtMs: 0, token: null }
}

/** Returns a function that copies the row's records once, and returns the microseconds for each. */
const prepare = Effect.fnUntraced(function*(row: Row) {
  const clusters = { east: { "bootstrap.servers": "east:9092" }, west: { "bootstrap.servers": "west:9092" } }
  const { flows } = yield* resolveConfig({ clusters, flows: [{ source: "east", target: "west", ...row.settings }] })
  const specs = flows.flatMap(({ transforms }) => transforms)
  const format = row.source?.format
  const schema = format === undefined ? null : parseSchema({ ...SCHEMAS[format], references: [] })
  const chain = (yield* openLaneChains(specs, { schemas: { find: () => schema, isForKeys: () => false } }))()
  const deliveries = Array.from({ length: TABLE_TOPICS }, (_, n) => makeDelivery(row, `orders-${n}`))
  return async (): Promise<number> => {
    const before = process.cpuUsage()
    for (const delivery of deliveries) {
      const { failures } = await copyDelivery(delivery, { targetTopic: `east.${delivery.topic}`, chain, ordered: true })
      if (failures[0] !== undefined) throw failures[0].error
    }
    const { system, user } = process.cpuUsage(before)
    return (user + system) / documents.length / deliveries.length
  }
})

const main = Effect.gen(function*() {
  const names = ["header", ...positionals.length > 0 ? positionals : GROUPS["fields"] ?? []]
  const rows = yield* Effect.forEach(names, (name) => {
    const row = ROWS.get(name)
    if (row === undefined) throw new Error(`there is no row ${name}`)
    return Effect.map(prepare(row), (copy) => ({ name, copy, times: [] as Array<number> }))
  })
  // The rows take turns, so that a busy machine slows all of them.
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const { copy, times } of rows) times.push(yield* Effect.promise(copy))
  }
  const medians = rows.map(({ times }) => times.toSorted((a, b) => a - b)[times.length >> 1] ?? NaN)
  console.table(Object.fromEntries(medians.map((micros, n) => [names[n], {
    "µs per record": Number(micros.toFixed(2)),
    "over header": Number((micros / (medians[0] ?? NaN)).toFixed(2))
  }])))
})

await Effect.runPromise(Effect.scoped(main))
