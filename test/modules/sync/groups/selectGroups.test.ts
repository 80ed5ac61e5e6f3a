/** The share group history that is kept between refreshes, on an in-memory cluster with a virtual clock. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { makeGroupRefresh } from "../../../../src/sync/groups/selectGroups.ts"
import { makeShareConsumer } from "../../../../src/share/consumer.ts"
import { ConnectionError } from "../../../../src/kafka/wire/errors.ts"
import { passing } from "../../../kit/passing.ts"

const TOPIC = { source: "orders", sourceId: "", target: "orders", partitions: 1 }
const AVOIDED = new ConnectionError({ address: "b:1", kind: "timeout", outcome: "unsent", what: "", isAvoided: true })

const world = Effect.gen(function*() {
  const east = yield* makeEmbedded()
  east.createTopic("orders")
  const cluster = yield* east.cluster("app")
  const coordinator = { isAvoided: false }
  const request: typeof cluster.request = (to, api, ...rest) =>
    coordinator.isAvoided && api.name === "ListGroups" ? Effect.fail(AVOIDED) : cluster.request(to, api, ...rest)
  const selection = { source: { ...cluster, request }, topics: () => [TOPIC], matches: () => true }
  const looks = makeGroupRefresh(selection, { isBackground: true })
  return {
    coordinator,
    append: (count: number) => Array.from({ length: count }, () => east.append("orders", 0, [{ value: "x" }])),
    join: makeShareConsumer({ cluster, groupId: "app", topics: ["orders"], mode: "explicit" }),
    /** The lower bound of the group's start offset according to this refresh. */
    look: Effect.map(looks, ({ since }) => since.get("app")?.get("orders-0") ?? null)
  }
})

describe("the start offset of a share group that has consumed nothing", () => {
  it.effect("is before all records produced after its members left, even if their absence was noticed late", () =>
    passing(Effect.scoped(Effect.gen(function*() {
      const { append, join, look } = yield* world
      append(3)
      yield* Effect.scoped(Effect.gen(function*() {
        yield* join
        assert.isNull(yield* look)
        yield* Effect.sleep("50 seconds")
        append(2)
        assert.isNull(yield* look)
      }))
      append(4)
      assert.strictEqual(yield* look, 3)
      append(5)
      yield* Effect.sleep("5 minutes")
      assert.strictEqual(yield* look, 3)
    }))))

  it.effect("is the log end offset if it has had no members since the first refresh", () =>
    passing(Effect.scoped(Effect.gen(function*() {
      const { append, join, look } = yield* world
      yield* Effect.scoped(join)
      append(3)
      assert.strictEqual(yield* look, 3)
      append(1)
      yield* join
      assert.strictEqual(yield* look, 3)
    }))))

  it.effect.each([[0, null], [2, 3]] as const)(
    "is not taken from a listing that lacks its coordinator (%#)",
    ([completeListings, expected]) =>
      passing(Effect.scoped(Effect.gen(function*() {
        const { append, coordinator, join, look } = yield* world
        const lookAndWait = Effect.andThen(look, Effect.sleep("61 seconds"))
        append(3)
        for (let n = 0; n < completeListings; n++) yield* lookAndWait
        coordinator.isAvoided = true
        yield* join
        append(4)
        for (let n = 0; n < 2; n++) yield* lookAndWait
        coordinator.isAvoided = false
        assert.strictEqual(yield* look, expected)
      })))
  )

  it.effect("is the end offset from before the group appeared, if it did not exist at first", () =>
    passing(Effect.scoped(Effect.gen(function*() {
      const { append, join, look } = yield* world
      append(3)
      for (let n = 0; n < 4; n++) {
        assert.isNull(yield* look)
        yield* Effect.sleep("40 seconds")
      }
      yield* join
      append(1)
      assert.strictEqual(yield* look, 3)
      // A topic that it subscribes to much later starts much later.
      yield* Effect.sleep("11 minutes")
      assert.isNull(yield* look)
    }))))
})
