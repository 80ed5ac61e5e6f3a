/** A flow that places by key, from a topic of 12 partitions that librdkafka's partitioner has filled. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { crc32 } from "node:zlib"
import { murmur2 } from "../../../src/kafka/wire/partitioners.ts"
import { readCommitted } from "../../drill/healthy/records.ts"
import type { Plain } from "../../kit/configFile.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"
import { runWords } from "../commands/operator.ts"

export const COPY = "east.orders"

export const makePlacedWorld = Effect.fnUntraced(function*(settings: Plain = {}, sourceConfigs = {}) {
  const world = yield* makeFlowWorld({ topics: ["orders"], partitioning: "key", ...settings })
  world.east.createTopic("orders", { partitions: 12, settings: sourceConfigs })
  const folder = yield* Effect.acquireRelease(
    Effect.sync(() => mkdtempSync(join(tmpdir(), "onceover-placed-"))),
    (path) => Effect.sync(() => rmSync(path, { recursive: true }))
  )
  let produced = 0
  const readCopies = (topic = COPY) =>
    world.west.state.topics.get(topic)!.partitions.flatMap(({ log }, partition) =>
      readCommitted(log)
        .map(({ key, offset, value }) => ({ partition, offset, key: key && String(key), value: String(value) }))
    )
  const countPartitions = (topic = COPY) => world.west.state.topics.get(topic)!.partitions.length
  return {
    ...world,
    readCopies,
    countPartitions,
    untilCommitted: (count: number) =>
      world.until(`${count} committed copies`, () => world.west.state.topics.has(COPY) && readCopies().length >= count),
    catchUp: (more: Plain = {}) => world.runAs(more, { untilCaughtUp: true }),
    /** Appends records with 40 keys, whose values count up. */
    produce: (count: number) => {
      for (const end = produced + count; produced < end; produced++) {
        const key = `customer-${produced % 40}`
        world.east.append("orders", crc32(key) % 12, [{ key, value: String(produced) }])
      }
    },
    /** Each record is there once, in its key's partition, and after the key's earlier records. */
    assertPlaced: (count: number, topic = COPY, hash: (key: Buffer) => number = murmur2) => {
      const copies = readCopies(topic)
      assert.lengthOf(copies, count, world.lines.join("\n"))
      assert.lengthOf(new Set(copies.map(({ value }) => value)), count)
      for (const [key, own] of Map.groupBy(copies, ({ key }) => key!)) {
        const partition = hash(Buffer.from(key)) % countPartitions(topic)
        assert.deepStrictEqual([...new Set(own.map((one) => one.partition))], [partition], key)
        const values = own.map(({ value }) => Number.parseInt(value))
        assert.deepStrictEqual(values, values.toSorted((a, b) => a - b), key)
      }
    },
    /** The settings of a module with this body, which has the parameter `record`. */
    withModule: (name: string, body: string) => {
      const path = join(folder, `${name}.mjs`)
      writeFileSync(path, `export const transform = (record) => { ${body} }`)
      return { transforms: "own", "transforms.own.type": "module", "transforms.own.path": path }
    },
    /** Runs a command line such as "verify --json" on a file with the flow. */
    command: Effect.fnUntraced(function*(line: string, more: Plain = {}) {
      const config = yield* world.config(more)
      const clusters = Object.fromEntries([...config.clusters].map(([alias, cluster]) => [alias, cluster.settings]))
      const flow = { name: "flow", source: "east", target: "west", "group.id": "flow", topics: ["orders"] }
      const file = join(folder, "onceover.yaml")
      writeFileSync(file, JSON.stringify({ clusters, flows: [{ ...flow, partitioning: "key", ...settings, ...more }] }))
      const words = line.split(" ")
      return yield* runWords(["onceover", ...words.toSpliced(words[0] === "offsets" ? 2 : 1, 0, file)])
    })
  }
})
