/** `reverse` makes no standby of the cluster that a topic's applications still use. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { listGroups } from "../../../../src/kafka/wire/messages/listGroups.ts"
import { offsetFetch } from "../../../../src/kafka/wire/messages/offsetFetch.ts"
import { GROUP_AUTHORIZATION_FAILED, UNKNOWN_SERVER_ERROR } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { Client } from "../../../drill/client.ts"
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { listCodes, makeRecoveryWorld } from "../recoveryWorld.ts"

const promoteWithConsumer = Effect.gen(function*() {
  const world = yield* makeRecoveryWorld()
  yield* world.catchUp
  yield* world.run("promote --force")
  yield* new Client(yield* world.east.cluster("test")).join("app", ["orders"])
  return world
})

describe("reverse, while a consumer runs on the old primary", () => {
  it("refuses, and prints how to call the move off", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, follow, run, west } = yield* promoteWithConsumer
      const finding = (yield* run("reverse", 1)).find("clients-not-moved", "orders")
      yield* follow({ ...finding, remedies: finding.remedies.slice(1) })
      east.write("orders", "d")
      yield* catchUp
      assert.strictEqual(west.read("orders"), "abcd")
    })))

  it("reports that it could not list the groups there, and goes on", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run } = yield* promoteWithConsumer
      const response = { errorCode: UNKNOWN_SERVER_ERROR, groups: [] }
      east.faults(({ apiKey }) => apiKey === listGroups.key ? { kind: "answer", response } : null)
      assert.include(listCodes(yield* run("reverse")), "clients-not-checked")
    })))

  it("reports that it could not read the group's offsets, unless the new primary is in use", () =>
    inVirtualTime(Effect.gen(function*() {
      const { east, run, west } = yield* promoteWithConsumer
      const response = { groups: [{ groupId: "app", topics: [], errorCode: GROUP_AUTHORIZATION_FAILED }] }
      east.faults(({ apiKey, request }) =>
        apiKey === offsetFetch.key && JSON.stringify(request).includes("\"app\"") ? { kind: "answer", response } : null
      )
      assert.include(listCodes(yield* run("reverse --dry-run")), "clients-not-checked")
      west.write("orders", "x")
      assert.notInclude(listCodes(yield* run("reverse")), "clients-not-checked")
    })))

  it.each(["producer", "consumer"])(
    "goes on if a %s uses the new primary",
    (client) =>
      inVirtualTime(Effect.gen(function*() {
        const { run, west } = yield* promoteWithConsumer
        if (client === "producer") west.write("orders", "x")
        else yield* new Client(yield* west.cluster("test")).join("app", ["orders"])
        assert.notInclude(listCodes(yield* run("reverse")), "clients-not-moved")
      }))
  )
})
