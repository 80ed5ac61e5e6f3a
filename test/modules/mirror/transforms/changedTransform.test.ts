import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { promote } from "../../../../src/index.ts"
import { makeOrdersWorld, mirror, numbers, PROVIDED, readTarget, verify, withLookup } from "./world.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("after a transform was changed", () => {
  for (const hasKeys of [true, false]) {
    itVirtual(
      `promote can accept the older values, and still finds a lost record (keys: ${hasKeys})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeOrdersWorld(PROVIDED)
          world.east.append("orders", 0, numbers(20).map((value) => ({ value, key: hasKeys ? value : null })))
          yield* mirror(world).pipe(withLookup((record) => record))
          assert.include((yield* verify(world)).flow?.notes.join(), "if a transform was changed")
          const listStops = Effect.fnUntraced(function*(...allow: ReadonlyArray<string>) {
            const { flows } = yield* promote(yield* world.config({}), { dryRun: true, allow })
            return flows.flatMap(({ findingDetails }) => findingDetails).filter(({ outcome }) => outcome === "stops")
              .map(({ code, message }) => `${code}: ${message}`).join("\n")
          })
          assert.match(yield* listStops(), /^contents-differ: .*none is lost.*transforms may be the cause$/)
          assert.isEmpty(yield* listStops("contents-differ"))

          for (const value of ["lost", "last"]) {
            world.append("orders", 0, value)
            yield* mirror(world)
          }
          const { offset } = readTarget(world, "east.orders").at(-2)!
          world.west.punchHole("east.orders", 0, offset, offset)
          assert.match(yield* listStops("contents-differ"), /^differences: .*not only in values or headers/)
        }).pipe(withLookup(({ value }) => ({ value: `${value} with a new field` })))
    )
  }
})
