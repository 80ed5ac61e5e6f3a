/** The transforms that a program provides in layers. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect, Layer } from "effect"
import * as library from "../../../../src/index.ts"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

it("a flow finds the transforms of two layers that are merged", () =>
  inVirtualTime(Effect.gen(function*() {
    const world = yield* makeRecoveryWorld([], {
      transforms: ["first", "second"],
      "transforms.first.type": "provided",
      "transforms.second.type": "provided"
    })
    const calls: Array<string> = []
    const [first, second] = ["first", "second"].map((name) =>
      library.provideTransforms({ [name]: (record) => (calls.push(name), record) })
    )
    yield* Effect.provide(world.catchUp, Layer.merge(first!, second!))
    assert.deepStrictEqual(calls.toSorted(), ["first", "first", "first", "second", "second", "second"])
  })))
