import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { TestClock } from "effect/testing"
import { checkService } from "../../../../src/index.ts"
import { openLaneChains } from "../../../../src/mirror/records/transforms/build.ts"
import { LONG, makeOrdersWorld } from "./world.ts"

const ORDER = `{"card":"4111","items":[{"price":1}]}`
const MISTYPED = "card, items.Price"

describe("a path of MaskJson that matches nothing", () => {
  it.live("is reported by check --sample until it is corrected", () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ transforms: "mask", "transforms.mask.type": "MaskJson" })
      world.append("orders", 0, "{}", ORDER)
      const check = Effect.fnUntraced(function*(fields: string) {
        const { flows } = yield* checkService(yield* world.config({ "transforms.mask.fields": fields }), { sample: 5 })
        return flows.flatMap(({ warnings }) => warnings).filter((warning) => warning.includes("masked nothing"))
      })
      const warnings = yield* check(MISTYPED)
      assert.lengthOf(warnings, 1)
      assert.match(warnings.join(), /items.Price, which matched no field in 2 sampled records.*transforms.mask.fields/)
      assert.isEmpty(yield* check("card, items.price"))
    }), LONG)

  it.effect("is logged once by a running flow, after a thousand records", () =>
    Effect.gen(function*() {
      const lines: Array<string> = []
      const logger = Logger.make(({ message }) => void lines.push(String(message)))
      const params = new Map([["fields", MISTYPED]])
      const spec = { name: "mask", type: "MaskJson", params, predicate: null, negate: false }
      const chain = (yield* Effect.provideService(openLaneChains([spec]), Logger.CurrentLoggers, new Set([logger])))()
      const record = { topic: "t", partition: 0, timestamp: 0n, key: null, value: Buffer.from(ORDER), headers: [] }
      for (const expected of [0, 1, 1]) {
        for (let offset = 0; offset < 600; offset++) void chain?.apply({ ...record, offset })
        yield* TestClock.adjust("20 seconds")
        assert.lengthOf(lines, expected)
      }
      assert.include(lines[0], "masked nothing at the path items.Price")
    }))
})
