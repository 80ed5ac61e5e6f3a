/** `offsets list` and `offsets translate` after a flow has run between two in-memory clusters. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { offsetsOf, type OffsetsQuestion } from "../../../src/commands/offsets.ts"
import { listAllGroups, alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { stageOffsets } from "../../kit/embedded/model/groupOffsets.ts"
import { deleteTopics } from "../../../src/kafka/wire/messages/deleteTopics.ts"
import { offsetFetch } from "../../../src/kafka/wire/messages/offsetFetch.ts"
import { ZERO_UUID } from "../../../src/kafka/wire/protocol/schema.ts"
import type { Plain } from "../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { hasRead, onSource, onTarget } from "../service/worldGroups.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const BACK = { source: "west", target: "east", topics: ["none"], name: "back", "group.id": "back" }

const position = (topic: string, offset: number, reverse = false): OffsetsQuestion => ({
  kind: "position",
  topic,
  partition: 0,
  offset,
  reverse
})

/** The only row, or the error message. */
const asked = (world: FlowWorld, question: OffsetsQuestion) =>
  Effect.gen(function*() {
    const rows = yield* offsetsOf(yield* world.config({}), { flow: null, question })
    assert.lengthOf(rows, 1)
    const { exact, reason, sourceOffset, targetOffset } = rows[0] as typeof rows[number]
    return { exact, reason: reason ?? "", sourceOffset, targetOffset }
  }).pipe(Effect.catch(({ message }) => Effect.succeed(message)))

const mirrored = Effect.gen(function*() {
  const world = yield* makeFlowWorld({ "group.protocol": "consumer" })
  world.east.createTopic("orders")
  world.append("orders", 0, "a", "b", "c")
  yield* world.runAs({}, { untilCaughtUp: true })
  return world
})

describe("a position", () => {
  itVirtual(
    "is exact up to the end offset, and reported as past the end after it, in both directions",
    () =>
      Effect.gen(function*() {
        const world = yield* mirrored
        const end = world.west.log("east.orders", 0).endOffset
        assert.deepInclude(yield* asked(world, position("orders", 3)), { exact: true, reason: "" })
        const beyond = yield* asked(world, position("orders", 4))
        assert.deepInclude(beyond, { exact: false, targetOffset: end })
        assert.match((beyond as { reason: string }).reason, /orders-0 on "east" ends at offset 3/)
        assert.deepInclude(yield* asked(world, position("east.orders", end, true)), { exact: true, reason: "" })
        const back = yield* asked(world, position("east.orders", 999_999, true))
        assert.deepInclude(back, { exact: false, sourceOffset: 3 })
        assert.match((back as { reason: string }).reason, new RegExp(`east.orders-0 on "west" ends at offset ${end}`))
      })
  )

  it.live(
    "mirrored before the source had topic ids translates to the start of those records, whatever was mirrored later",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": "consumer" })
        const { append, east, runAs, values } = world
        const orders = east.createTopic("orders")
        east.state.topics.set("orders", { ...orders, id: ZERO_UUID })
        append("orders", 0, "a", "b", "c")
        yield* runAs({}, { untilCaughtUp: true })
        assert.deepInclude(yield* asked(world, position("orders", 1)), { exact: true, targetOffset: 1 })
        // The brokers are upgraded.
        east.state.topics.set("orders", orders)
        const early = { exact: false, targetOffset: 0 }
        assert.deepInclude(yield* asked(world, position("orders", 1)), early)
        assert.deepInclude(yield* asked(world, position("orders", 3)), early)
        append("orders", 0, "d", "e")
        yield* runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(values("east.orders"), ["a", "b", "c", "d", "e"])
        assert.deepInclude(yield* asked(world, position("orders", 1)), early)
        assert.deepInclude(yield* asked(world, position("orders", 4)), { exact: true })
        east.deleteRecords("orders", 0, 3)
        assert.deepInclude(yield* asked(world, position("orders", 1)), { exact: true })
      })
  )

  itVirtual(
    "given with the other cluster's topic name fails with the name to use",
    () =>
      Effect.gen(function*() {
        const world = yield* mirrored
        assert.include(
          yield* asked(world, position("orders", 0, true)),
          "--reverse takes the topic on \"west\": east.orders"
        )
        assert.include(yield* asked(world, position("east.orders", 0)), "the topic on \"east\" is orders")
        assert.strictEqual(yield* asked(world, position("other", 0)), "flow flow does not mirror other-0")
      })
  )
})

/** The groups of `offsets list`. */
const listed = (world: FlowWorld, flow: Plain) =>
  Effect.gen(function*() {
    const rows = yield* offsetsOf(yield* world.config(flow), { flow: null, question: { kind: "list", group: null } })
    return [...new Set(rows.map(({ group }) => group))]
  })

describe("the list of groups", () => {
  itVirtual(
    "includes target topics that a transform named, or that were used before a rename",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": "consumer" })
        const list = (flow: Plain) =>
          Effect.gen(function*() {
            const question = { kind: "list", group: "app" } as const
            const rows = yield* offsetsOf(yield* world.config(flow), { flow: null, question })
            return rows.map(({ reason, targetOffset, targetTopic }) => [targetTopic, targetOffset, reason])
          })
        const routed = {
          transforms: "route",
          "transforms.route.type": "RegexRouter",
          "transforms.route.regex": "east\\.(.*)",
          "transforms.route.replacement": "all.$1"
        }
        world.east.createTopic("orders")
        world.append("orders", 0, "a", "b", "c")
        const cluster = yield* Effect.orDie(world.east.cluster("app"))
        const at = { topic: "orders", partition: 0, offset: 2, metadata: "" }
        yield* Effect.orDie(alterGroupOffsets(cluster, "app", "consumer", [at]))
        yield* world.runAs(routed, { untilCaughtUp: true })
        assert.deepStrictEqual(yield* list(routed), [["all.orders", 2, null]])
        assert.deepStrictEqual(yield* list({ "topic.mapping": { orders: "renamed" } }), [["all.orders", 2, null]])

        const admin = yield* Effect.orDie(world.west.cluster("admin"))
        yield* Effect.orDie(admin.request({ kind: "controller" }, deleteTopics, {
          topics: [{ name: "all.orders", topicId: ZERO_UUID }],
          timeoutMs: 1_000
        }))
        assert.deepStrictEqual(yield* list(routed), [[
          "all.orders",
          null,
          "the target has no topic all.orders any more"
        ]])
      })
  )

  for (const guarantee of ["exactly-once", "at-least-once"] as const) {
    itVirtual(
      `omits the flow's own group, the group of its previous mode, and other mirrors' groups (${guarantee})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "delivery.guarantee": guarantee })
          world.east.createTopic("orders")
          world.append("orders", 0, "a", "b", "c")
          // The ledger records its groups. Without a ledger, only the default id identifies them.
          const shared = guarantee === "exactly-once" ? "shared" : "onceover-east-to-west"
          yield* world.runAs({ "group.protocol": "share", "group.id": shared }, { untilCaughtUp: true })
          const now = { "group.protocol": "consumer", "group.id": "consuming" }
          // A flow of another file, whose group id does not identify it.
          const another = { name: "another", "group.id": "another", "replication.policy.separator": "-" }
          yield* world.runAs({ ...now, ...another }, { untilCaughtUp: true })
          yield* world.runAs(now, { untilCaughtUp: true })
          const cluster = yield* Effect.orDie(world.east.cluster("app"))
          for (const group of ["app", "onceover-east-to-north"]) {
            yield* Effect.orDie(alterGroupOffsets(cluster, group, "consumer", [
              { topic: "orders", partition: 0, offset: 2, metadata: "" }
            ]))
          }
          assert.deepStrictEqual(yield* listed(world, now), ["app"])
          // The offsets that the flow's own group sync committed.
          const west = yield* Effect.orDie(world.west.cluster("admin"))
          assert.isFalse((yield* Effect.orDie(listAllGroups(west))).has(shared))
        })
    )
  }
})

describe("a group without offsets in the flow's topics", () => {
  itVirtual("is not reported as translated", () =>
    Effect.gen(function*() {
      const world = yield* mirrored
      world.east.createTopic("__elsewhere")
      const cluster = yield* Effect.orDie(world.east.cluster("app"))
      const at = { topic: "__elsewhere", partition: 0, offset: 0, metadata: "" }
      yield* Effect.orDie(alterGroupOffsets(cluster, "app", "consumer", [at]))
      assert.strictEqual(
        yield* asked(world, { kind: "group", group: "app", reverse: false, commit: true }),
        "group app has no offsets on \"east\" in the topics of flow flow: there is nothing to translate (check that the mirror may DESCRIBE the group and its topics)"
      )
    }))
})

describe("a group on the source", () => {
  const commit = (world: FlowWorld) =>
    Effect.gen(function*() {
      const question = { kind: "group", group: "app", reverse: false, commit: true } as const
      return yield* offsetsOf(yield* world.config({}), { flow: null, question })
    })

  itVirtual("shows its committed offset as it is after the commit, in both directions", () =>
    Effect.gen(function*() {
      const world = yield* mirrored
      for (const offset of [1, 2]) {
        yield* hasRead(world, "app", "orders", offset)
        assert.deepInclude((yield* commit(world))[0], { state: "synced", committed: offset })
      }
      const end = { topic: "east.orders", partition: 0, offset: 3, metadata: "" }
      yield* alterGroupOffsets(yield* world.west.cluster("admin"), "app", "consumer", [end])
      assert.deepInclude((yield* commit(world))[0], { state: "ahead", targetOffset: 2, committed: 3 })
      const question = { kind: "group", group: "app", reverse: true, commit: true } as const
      const [back] = yield* offsetsOf(yield* world.config({}), { flow: null, question })
      assert.deepInclude(back, { state: "synced", committed: 3 })
    }))

  itVirtual(
    "with a pending transactional offset is translated from its last committed offset",
    () =>
      Effect.gen(function*() {
        const world = yield* mirrored
        yield* hasRead(world, "app", "orders", 1)
        const group = world.east.state.groups.get("app")
        assert.isDefined(group)
        const next = { topic: "orders", partition: 0, offset: 3, leaderEpoch: -1, metadata: "" }
        if (group !== undefined) stageOffsets(group, 1, [next])
        assert.deepStrictEqual((yield* commit(world)).map(({ state }) => state), ["synced"])
        assert.strictEqual(onTarget(world, "app", "east.orders"), 1)
      })
  )

  itVirtual(
    "is reported as failed, with the reason, if its offsets cannot be fetched",
    () =>
      Effect.gen(function*() {
        const world = yield* mirrored
        yield* hasRead(world, "app", "orders", 1)
        const refused = { groupId: "app", errorCode: 30, topics: [] }
        world.east.faults(({ apiKey, request }) =>
          apiKey === offsetFetch.key && JSON.stringify(request).includes("\"app\"")
            ? { kind: "answer", response: { groups: [refused] } }
            : null
        )
        const [row, ...more] = yield* commit(world)
        assert.lengthOf(more, 0)
        assert.deepInclude(row, { group: "app", state: "failed", targetOffset: null })
        assert.match(row?.reason ?? "", /could not read its offsets on the source: .*GROUP_AUTHORIZATION_FAILED/)
      })
  )
})

describe("groups that the principal can list but not read", () => {
  itVirtual("are logged in one line, and are not a problem for a running flow", () =>
    Effect.gen(function*() {
      const world = yield* mirrored
      for (const group of ["app-1", "app-2", "app-3", "app-4"]) yield* hasRead(world, group, "orders", 1)
      const GROUP_AUTHORIZATION_FAILED = 30
      world.east.faults(({ apiKey, request }) => {
        if (apiKey !== offsetFetch.key || !JSON.stringify(request).includes("\"app-")) return null
        const { groups } = request as { readonly groups: ReadonlyArray<{ readonly groupId: string }> }
        const refused = groups.map(({ groupId }) => ({
          groupId,
          errorCode: GROUP_AUTHORIZATION_FAILED,
          topics: []
        }))
        return { kind: "answer", response: { groups: refused } }
      })
      yield* world.run
      const said = () => world.lines.filter((line) => line.includes("app-"))
      yield* world.until("the line", () => said().length > 0)
      assert.deepStrictEqual(said(), [
        "Info groups are not synced because the principal may not DESCRIBE them on \"east\": app-1, app-2, app-3 and 1 more"
      ])
    }))
})

describe("a group that fails back from two target topics of one source topic", () => {
  itVirtual(
    "resumes at the first record that it has not consumed in either",
    () =>
      Effect.gen(function*() {
        const world = yield* mirrored
        const renamed = { "topic.mapping": { orders: "orders-eu" }, "on.target.renamed": "continue" }
        world.append("orders", 0, "d", "e", "f")
        yield* world.runAs(renamed, { untilCaughtUp: true })
        assert.deepStrictEqual(world.values("orders-eu"), ["d", "e", "f"])
        const west = yield* Effect.orDie(world.west.cluster("app"))
        const end = world.west.log("east.orders", 0).endOffset
        yield* Effect.orDie(alterGroupOffsets(west, "app", "consumer", [
          { topic: "orders-eu", partition: 0, offset: 1, metadata: "" },
          { topic: "east.orders", partition: 0, offset: end, metadata: "" }
        ]))
        const question = { kind: "group", group: "app", reverse: true, commit: true } as const
        const rows = yield* offsetsOf(yield* world.config(renamed), { flow: null, question })
        assert.deepStrictEqual(rows.map(({ sourceOffset, state }) => [sourceOffset, state]), [
          [4, "synced"],
          [4, "synced"]
        ])
        assert.strictEqual(onSource(world, "app", "orders"), 4)
      })
  )
})

describe("the flow of a request", () => {
  itVirtual("is the only enabled one; with several, --flow is required", () =>
    Effect.gen(function*() {
      const world = yield* mirrored
      const question = position("orders", 1)
      const one = yield* world.config({}, [{ ...BACK, enabled: false }])
      assert.lengthOf(yield* offsetsOf(one, { flow: null, question }), 1)
      const two = yield* world.config({}, [BACK])
      const wrong = yield* Effect.flip(offsetsOf(two, { flow: null, question }))
      assert.include(wrong.message, "the configuration has 2 flows; name one with --flow: flow, back")
    }))
})
