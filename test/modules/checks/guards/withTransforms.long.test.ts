/** A transform takes no protection away: each guard's scenario ends the same way with and without one. */
import { assert, describe } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import { fileURLToPath } from "node:url"
import { findDuplicateRoute } from "../../../../src/topics/topology.ts"
import { load, type Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeRecoveryWorld, startCluster } from "../../commands/recoveryWorld.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { hasRead, onTarget } from "../../service/worldGroups.ts"

const withModule = (name: string): Plain => ({
  transforms: "own",
  "transforms.own.type": "module",
  "transforms.own.path": fileURLToPath(new URL(`../../../fixtures/${name}.ts`, import.meta.url))
})

const FLOWS: Readonly<Record<string, Plain>> = {
  "no transform": {},
  "a module that returns its record": withModule("unchanged"),
  "a filter with a predicate": {
    transforms: "live",
    "transforms.live.type": "Filter",
    "transforms.live.predicate": "deleted",
    predicates: "deleted",
    "predicates.deleted.type": "RecordIsTombstone"
  }
}

/** Runs the flow until it has caught up. Returns why that failed, or an empty text. */
const catchUp = Effect.fnUntraced(function*(world: FlowWorld, settings: Plain = {}) {
  const before = world.lines.length
  yield* world.runAs(settings, { untilCaughtUp: true })
  return world.lines.slice(before).filter((line) => line.startsWith("failed")).join("\n")
})

/** A flow that has mirrored "a" and "b". */
const makeMirrored = Effect.fnUntraced(function*(settings: Plain) {
  const world = yield* makeFlowWorld(settings)
  world.east.createTopic("orders")
  world.append("orders", 0, "a", "b")
  assert.strictEqual(yield* catchUp(world), "")
  return world
})

const refusesRebuiltTarget = Effect.fnUntraced(function*(transforms: Plain) {
  const world = yield* makeRecoveryWorld([], transforms)
  yield* world.catchUp
  const rebuilt = yield* startCluster("rebuilt", 3, 1)
  yield* world.pointTargetAt(rebuilt)
  const { message } = yield* Effect.flip(world.catchUp)
  assert.match(message, /has already consumed records of orders on "east", but "west" has none/)
  yield* world.configure({ "group.id": "new" })
  yield* world.catchUp
  assert.strictEqual(rebuilt.read("orders") + rebuilt.read("elsewhere"), "abc")
})

const WITHOUT_LEDGER = { "delivery.guarantee": "at-least-once", "group.protocol": "consumer" }
const ALIASES = ["east", "west", "north"]
const CLUSTERS = Object.fromEntries(
  ALIASES.map((name, n) => [name, { "bootstrap.servers": `127.0.0.1:${19_092 + n}` }])
)

const SCENARIOS: Readonly<Record<string, (transforms: Plain) => Effect.Effect<void, unknown, Scope.Scope>>> = {
  "refuses a rebuilt target": refusesRebuiltTarget,

  "refills a deleted copy": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeMirrored(transforms)
    yield* removeTopic(world.west, "east.orders")
    world.append("orders", 0, "c")
    assert.strictEqual(yield* catchUp(world), "")
    assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c"])
  }),

  "refills a copy that is deleted before the second topic refresh": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeRecoveryWorld([], { ...transforms, "refresh.topics.interval.seconds": 3_600 })
    yield* world.start
    yield* world.until(() => world.west.read("orders") === "abc")
    world.west.remove("orders")
    world.east.write("orders", "d")
    yield* world.until(() => world.west.read("orders").endsWith("d"))
    assert.strictEqual(world.west.read("orders"), "abcd")
  }),

  "reports a deleted copy that it may not refill": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeMirrored({ ...transforms, "on.target.recreated": "fail" })
    yield* removeTopic(world.west, "east.orders")
    assert.match(yield* catchUp(world), /target topic east\.orders was deleted and recreated/)
  }),

  "advises a new copy for a damaged one": Effect.fnUntraced(function*(transforms) {
    const { catchUp: mirror, run, west } = yield* makeRecoveryWorld([], transforms)
    yield* mirror
    west.write("orders", "x")
    const { findings } = yield* run("promote", 1)
    assert.include(JSON.stringify(findings), "let the flow refill it")
  }),

  "reports a renamed copy": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeMirrored(transforms)
    const failure = yield* catchUp(world, { "replication.policy": "identity" })
    assert.match(failure, /target topic names have changed.*orders \(east\.orders; now orders\)/)
  }),

  "does not repeat the records of an earlier flow": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeMirrored(transforms)
    const failure = yield* catchUp(world, { name: "renamed", "group.id": "renamed" })
    assert.match(failure, /flow flow has mirrored orders into east\.orders already/)
    assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
  }),

  "does not repeat its own records for a new group": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeMirrored({ ...transforms, ...WITHOUT_LEDGER })
    assert.match(yield* catchUp(world, { "group.id": "new" }), /so the records would be duplicated/)
    assert.deepStrictEqual(world.values("east.orders"), ["a", "b"])
  }),

  "does not repeat what another flow has mirrored meanwhile": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeMirrored({ ...transforms, "group.protocol": "consumer" })
    world.append("orders", 0, "c")
    assert.strictEqual(yield* catchUp(world, { name: "other" }), "")
    assert.match(yield* catchUp(world), /flow other has mirrored records of orders since this flow last did/)
    assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c"])
  }),

  "fails at a source gap in a partition that it has not begun": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeFlowWorld({ ...transforms, ...WITHOUT_LEDGER, "on.source.gap": "fail" })
    world.east.createTopic("orders", { partitions: 2 })
    world.append("orders", 0, "a")
    assert.strictEqual(yield* catchUp(world), "")
    world.append("orders", 1, "b", "c")
    world.east.deleteRecords("orders", 1, 1)
    assert.match(yield* catchUp(world), /orders-1/)
  }),

  "counts nothing as mirrored to a deleted copy at a forced failover": Effect.fnUntraced(function*(transforms) {
    const { catchUp: mirror, run, west } = yield* makeRecoveryWorld([], transforms)
    yield* mirror
    west.remove("orders")
    const { json } = yield* run("promote --force")
    assert.include(JSON.stringify(json), `"topic":"orders","partition":0,"lastOffset":null`)
  }),

  "refuses to close a loop": Effect.fnUntraced(function*(transforms) {
    const world = yield* makeRecoveryWorld([], { ...transforms, "provenance.header.enabled": false })
    world.east.createTopic("shared")
    yield* world.configure({ topics: ["shared"], "on.target.in.use": "continue" })
    yield* world.catchUp
    yield* world.configure({ name: "back", "group.id": "back", source: "west", target: "east" })
    assert.include((yield* Effect.flip(world.catchUp)).message, "endlessly")
  }),

  "finds a second route to its target": Effect.fnUntraced(function*(transforms) {
    const flows = [["east", "north"], ["east", "west"], ["west", "north"]].map(([source, target]) => (
      { source, target, "group.id": `${source}-${target}`, "replication.policy": "identity", ...transforms }
    ))
    const { config } = yield* load({ clusters: CLUSTERS, flows: flows.map((flow) => ({ ...flow, topics: ["t"] })) })
    assert.strictEqual(findDuplicateRoute(config!, config!.flows[0]!, "t"), "west")
  }),

  "refuses to merge two topics by topic.mapping": Effect.fnUntraced(function*(transforms) {
    const flows = ["a", "b"].map((name) => (
      { name, source: "east", target: "west", "group.id": name, topics: [name], "topic.mapping": { [name]: "all" } }
    ))
    const { lines } = yield* load({ clusters: CLUSTERS, flows: flows.map((flow) => ({ ...flow, ...transforms })) })
    assert.match(lines.join(), /topic\.mapping cannot merge topics/)
  })
}

describe.each(Object.entries(FLOWS))("a flow with %s", (_, transforms) => {
  for (const [name, run] of Object.entries(SCENARIOS)) itVirtual(name, () => run(transforms))
})

describe.each(["sendsAway", "dropsAll"])("a flow whose module leaves the usual target topic empty (%s)", (module) => {
  const elsewhere = module === "sendsAway" ? ["a", "b", "c"] : []

  for (const setting of ["refill", "fail"]) {
    itVirtual(
      `runs again, also after that topic is deleted (on.target.recreated: ${setting})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeMirrored({ ...withModule(module), "on.target.recreated": setting })
          world.append("orders", 0, "c")
          assert.strictEqual(yield* catchUp(world), "")
          yield* removeTopic(world.west, "east.orders")
          assert.strictEqual(yield* catchUp(world), "")
          assert.deepStrictEqual([world.values("east.orders"), world.values("elsewhere")], [[], elsewhere])
        })
    )
  }
})

describe("a flow whose module chooses another topic", () => {
  itVirtual("refuses a rebuilt target", () => refusesRebuiltTarget(withModule("sendsAway")))

  itVirtual("reports that this topic was recreated", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored(withModule("sendsAway"))
      yield* removeTopic(world.west, "elsewhere")
      world.append("orders", 0, "c")
      assert.match(yield* catchUp(world), /target topic elsewhere was deleted and recreated/)
      assert.deepStrictEqual(world.values("elsewhere"), ["c"])
    }))

  itVirtual.each(["the flow's own", "in use", "shared with another flow"])(
    "syncs a group there only if that topic is the flow's own: %s",
    (use) =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "on.target.in.use": "continue", topics: ["orders"] })
        const other = { name: "other", "group.id": "other", topics: ["other_orders"], ...withModule("sendsAway") }
        for (const topic of ["orders", "other_orders"]) {
          world.east.createTopic(topic)
          world.append(topic, 0, "a", "b")
        }
        if (use === "in use") {
          world.west.createTopic("elsewhere")
          world.west.append("elsewhere", 0, [{ value: "theirs" }])
        }
        assert.strictEqual(yield* catchUp(world, withModule("sendsAway")), "")
        if (use === "shared with another flow") assert.strictEqual(yield* catchUp(world, other), "")
        yield* hasRead(world, "app", "orders", 2)
        assert.strictEqual(yield* catchUp(world, withModule("sendsAway")), "")
        assert.strictEqual(onTarget(world, "app", "elsewhere") !== null, use === "the flow's own")
      })
  )

  itVirtual("still refills the copies of the topics that the module leaves alone", () =>
    Effect.gen(function*() {
      const world = yield* makeMirrored(withModule("sendsAway"))
      world.east.createTopic("logs")
      world.append("logs", 0, "x")
      assert.strictEqual(yield* catchUp(world), "")
      yield* removeTopic(world.west, "east.logs")
      assert.strictEqual(yield* catchUp(world), "")
      assert.deepStrictEqual([world.values("east.logs"), world.values("elsewhere")], [["x"], ["a", "b"]])
    }))
})

itVirtual("a flow that masks its records does not repeat them for a new group", () =>
  Effect.gen(function*() {
    const mask = { transforms: "mask", "transforms.mask.type": "MaskJson", "transforms.mask.fields": "card" }
    const world = yield* makeFlowWorld({ ...mask, ...WITHOUT_LEDGER })
    world.east.createTopic("orders")
    world.append("orders", 0, JSON.stringify({ id: 1, card: "4111" }))
    assert.strictEqual(yield* catchUp(world), "")
    assert.match(yield* catchUp(world, { "group.id": "new" }), /so the records would be duplicated/)
    assert.lengthOf(world.values("east.orders"), 1)
  }))
