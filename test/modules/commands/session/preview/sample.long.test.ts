import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { renderCheck } from "../../../../../src/cli/checkCommand.ts"
import { checkService } from "../../../../../src/index.ts"
import { PROVENANCE_HEADER } from "../../../../../src/topics/provenanceHeader.ts"
import type { Plain } from "../../../../kit/configFile.ts"
import { withLookup } from "../../../mirror/transforms/world.ts"
import { framed, makeWorld, schema } from "../../../sync/schemas/world.ts"

const MASK = {
  transforms: "mask",
  "transforms.mask.type": "Mask",
  "transforms.mask.key": "keep",
  "transforms.mask.keep": "id"
}
const HOUR_MS = 3_600_000

const openWorld = (flow: Plain) =>
  Effect.map(makeWorld({ "group.protocol": "consumer", "schemas.mode": "off", ...flow }, { kip848: true }), (world) => {
    const sample = (count: number, changes: Plain = {}) =>
      Effect.flatMap(world.config(changes), (config) => checkService(config, { sample: count }))
    const listOffsets = (count: number, changes?: Plain) =>
      Effect.map(
        sample(count, changes),
        ({ flows }) => flows[0]?.samples?.map((one) => `${one.offset}${one.isBeforeStart ? " before" : ""}`)
      )
    return { ...world, listOffsets, sample }
  })

describe("check --sample", () => {
  it.live("decodes keys and values with a schema id, with a mask and without", () =>
    Effect.gen(function*() {
      const world = yield* openWorld({})
      const fields = [{ name: "id", type: "long" }, { name: "card", type: "string" }]
      world.from.add("orders-value", { schema: JSON.stringify({ type: "record", name: "Order", fields }) })
      world.from.add("orders-key", {
        schemaType: "PROTOBUF",
        schema: `syntax = "proto3"; message Key { string id = 1; }`
      })
      const value = Buffer.concat([framed(1, ""), Buffer.from("feffffffffffffffff01" + "0834313131", "hex")])
      world.write("orders", [{ key: framed(2, "\0\n\x02o7"), value }])
      const before =
        /before .*key \(Protobuf\) \{"id":"o7"\}\n +value \(Avro\) \{"id":9223372036854775807,"card":"4111"\}/
      assert.match(renderCheck(yield* world.sample(1)), before)
      assert.match(
        renderCheck(yield* world.sample(1, MASK)),
        /after .*\n +value \(Avro\) \{"id":9223372036854775807,"card":""\}/
      )
    }))

  it.live("gives a user's transform the target's schema id, and does not call it while the target has none", () => {
    const ids: Array<number> = []
    return Effect.gen(function*() {
      const lookup = { transforms: "lookup", "transforms.lookup.type": "provided" }
      const world = yield* openWorld({ "schemas.mode": "translate-ids", ...lookup })
      world.from.add("orders-value", schema("Order"))
      world.write("orders", [{ value: framed(1, "\x04hi") }])
      const untried = renderCheck(yield* world.sample(1))
      assert.match(untried, /after +the transforms were not called.*\n +note +its schema has no id on "west" yet/)
      assert.isEmpty(ids)
      assert.isFalse(world.to.subjects.has("east.orders-value"))
      const builtIn = { ...MASK, "transforms.lookup.type": undefined }
      assert.match(renderCheck(yield* world.sample(1, builtIn)), /\{"text":""\}\n +note +its schema has no id/)

      yield* world.runAs({}, { untilCaughtUp: true })
      const tried = renderCheck(yield* world.sample(1))
      assert.match(tried, /after .*\n +value \(Avro\) \{"text":"hi"\}/)
      assert.notInclude(tried, "no id")
      assert.deepStrictEqual(ids, [2, 2])
    }).pipe(withLookup((record) => {
      ids.push(record.value!.readInt32BE(1))
      return { ...record }
    }))
  })

  it.live("drops what came from the target, and adds the provenance header, as a lane does", () =>
    Effect.gen(function*() {
      const world = yield* openWorld({ "replication.policy": "identity", "provenance.header.enabled": true })
      const headers = [{ key: Buffer.from(PROVENANCE_HEADER), value: Buffer.from("west-cluster-0000000000") }]
      world.write("orders", [{ value: Buffer.from("own") }, { value: Buffer.from("returned"), headers }])
      const [own, returned] = (yield* world.sample(2)).flows[0]!.samples!
      assert.deepStrictEqual(own!.after?.headers.map(({ key }) => key), [String(PROVENANCE_HEADER)])
      assert.isNull(returned!.after)
    }))

  it.live("begins where the flow would start", () =>
    Effect.gen(function*() {
      const world = yield* openWorld({})
      const write = (...ages: ReadonlyArray<number>) =>
        world.write(
          "orders",
          ages.map((hours) => ({ value: Buffer.from("{}"), timestamp: BigInt(Date.now() - hours * HOUR_MS) }))
        )
      write(9, 8, 7, 1, 1, 1)
      assert.deepStrictEqual(yield* world.listOffsets(2), ["0", "1"])
      assert.deepStrictEqual(yield* world.listOffsets(2, { "auto.offset.reset": "by_duration:PT2H" }), ["3", "4"])
      assert.deepStrictEqual(yield* world.listOffsets(1, { "auto.offset.reset": "latest" }), ["4 before"])
      yield* world.runAs({}, { untilCaughtUp: true })
      write(0)
      assert.deepStrictEqual(yield* world.listOffsets(2), ["6"])
    }))
})
