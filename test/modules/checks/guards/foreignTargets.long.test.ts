import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

itVirtual(
  "a primary that is rebuilt after a failover gets no old records, and its applications can move back",
  () =>
    Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* makeRecoveryWorld([], { "on.target.in.use": "continue" })
      yield* catchUp
      yield* run("promote")
      west.write("orders", "d")
      yield* run("reverse")
      yield* catchUp
      west.rebuild("rebuilt-west")
      west.write("orders", "x")
      assert.include((yield* Effect.flip(catchUp)).message, "has since lost those topics")
      const { flows } = yield* run("check", 1)
      yield* follow(flows[0].runFindings.find(({ code }) => code === "already-mirrored"))
      assert.deepStrictEqual([east.read("orders"), west.read("orders")], ["abcd", "x"])
    })
)
