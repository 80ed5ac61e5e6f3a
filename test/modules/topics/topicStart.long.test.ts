/** topic.start, and a timestamp for auto.offset.reset, on whole flows between in-memory clusters. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { flowSettings } from "../../../src/config/flowSettings.ts"
import { startOf } from "../../../src/config/flowStart.ts"
import { sharedSettings } from "../../../src/flow/control/sharedSettings.ts"
import { makeConfigRules } from "../../../src/topics/configs.ts"
import { reportStartConflicts } from "../../../src/topics/startConflicts.ts"
import { makeRecoveryWorld } from "../commands/recoveryWorld.ts"
import { flowOf, load, loadFlow, minimal, type Plain } from "../../kit/configFile.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const START = "2020-06-01T02:00:00+02:00"

/** "old" and "new" share a batch, with START between them. */
const createTopic = ({ east }: FlowWorld, name: string): void => {
  east.createTopic(name)
  east.append(name, 0, [{ value: "older", timestampMs: Date.parse("2019-01-01") }])
  east.append(name, 0, [
    { value: "old", timestampMs: Date.parse(START) - 1 },
    { value: "new", timestampMs: Date.parse(START) }
  ])
}

describe.for([
  ["share", "exactly-once"],
  ["share", "at-least-once"],
  ["consumer", "exactly-once"],
  ["consumer", "at-least-once"]
])("in %s mode, %s", ([mode, guarantee]) => {
  const base: Plain = { "group.protocol": mode, "delivery.guarantee": guarantee }

  itVirtual(
    "each topic starts at its key, and a later change does not move it",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ ...base, "auto.offset.reset": START })
        const topics = ["all", "audit", "orders"]
        for (const topic of topics) createTopic(world, topic)
        yield* world.runAs({ "topic.start": { all: "earliest", "a.*": "latest" } }, { untilCaughtUp: true })
        for (const topic of topics) world.append(topic, 0, "next")
        yield* world.runAs({ "topic.start": { ".*": "latest" } }, { untilCaughtUp: true })
        assert.deepStrictEqual(
          topics.map((topic) => world.values(`east.${topic}`)),
          [["new", "next", "old", "older"], ["next"], ["new", "next"]],
          world.lines.join("\n")
        )
      })
  )

  itVirtual("a new group starts at the stored offsets after topic.start was removed", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(base)
      createTopic(world, "orders")
      const first = { "topic.start": { orders: "latest" }, "group.id": "first", "group.protocol": "consumer" }
      yield* world.runAs(first, { untilCaughtUp: true })
      world.append("orders", 0, "next")
      yield* world.runAs({}, { untilCaughtUp: true })
      assert.deepStrictEqual(world.values("east.orders"), ["next"], world.lines.join("\n"))
    }))

  itVirtual("it also applies to topics that are added while the group has members", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...base, "topic.start": { "created|added": START } })
      for (const topic of ["orders", "added"]) createTopic(world, topic)
      const mirrored = (topic: string) => world.until(topic, () => world.values(`east.${topic}`).includes("new"))
      yield* world.runAs({ topics: ["orders", "created"] })
      yield* mirrored("orders")
      createTopic(world, "created")
      yield* mirrored("created")
      // A second process, whose file has one more topic.
      yield* world.runAs({ topics: ["orders", "created", "added"] })
      yield* mirrored("added")
      assert.deepStrictEqual([world.values("east.created"), world.values("east.added")], [["new"], ["new"]])
    }))
})

describe("the order of the keys", () => {
  const WARNING = "the keys of topic.start disagree about"

  it.effect("does not matter for a topic that a key names", () =>
    Effect.gen(function*() {
      const entries = [[".*", "latest"], ["shop.orders", "earliest"], ["a\\.b|c", START], ["shop-orders", START]]
      for (const ordered of [entries, entries.toReversed()]) {
        const flow = flowOf(yield* loadFlow({ "topic.start": Object.fromEntries(ordered) }))
        const topics = ["shop.orders", "a.b", "c", "shop-orders", "other"]
        assert.deepStrictEqual(topics.map((topic) => startOf(flow, topic)), ["earliest", START, START, START, "latest"])
        assert.deepStrictEqual(reportStartConflicts(flow, topics), [])
      }
    }))

  it.effect("is reported once for each pair of keys with different starts", () =>
    Effect.gen(function*() {
      const starts = { "a.*": "latest", ".*x": "latest", ".*y": "earliest", "b|c": "latest", b: "earliest" }
      const flow = flowOf(yield* loadFlow({ "topic.start": starts }))
      const messages = reportStartConflicts(flow, ["ax", "ay", "aay", "b", "c", "d"]).map(({ message }) => message)
      assert.lengthOf(messages, 2)
      assert.include(messages[0], `about ay, aay: "a.*: latest" applies only because it precedes ".*y: earliest"`)
      assert.include(messages[1], `about b: "b|c: latest" applies only because it precedes "b: earliest"`)
    }))

  itVirtual("is in the log of a running flow, also for a topic that appears later", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "topic.start": { ".*": START, "log.*": "latest", orders: "earliest" } })
      for (const topic of ["orders", "logs"]) createTopic(world, topic)
      yield* world.runAs({})
      yield* world.until("the history of orders", () => world.values("east.orders").length === 3)
      createTopic(world, "logins")
      yield* world.until("logins", () => world.values("east.logins").includes("new"))
      const warned = world.lines.flatMap((line) => new RegExp(`${WARNING} (.*?):`).exec(line)?.[1] ?? [])
      assert.deepStrictEqual(warned, ["logs", "logins"])
    }))

  itVirtual(
    "is reported by check until the start is stored, and a replay mirrors what that start left out",
    () =>
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld([], { "topic.start": { ".*": "latest", "ord.*": "earliest" } })
        const isWarned = Effect.map(
          world.run("check"),
          ({ flows }) => flows[0].runFindings.some(({ code }) => code === "start-ambiguous")
        )
        assert.isTrue(yield* isWarned)
        yield* world.catchUp
        assert.isFalse(yield* isWarned)
        assert.strictEqual(world.west.read("orders"), "")
        yield* world.run("replay --topic orders --from earliest --yes")
        yield* world.catchUp
        assert.strictEqual(world.west.read("orders"), "abc")
      })
  )

  it.effect("does not matter in any other map", () =>
    Effect.gen(function*() {
      const maps = {
        "topic.mapping": { b: "x", a: "y" },
        "topic.settings.pinned": { "x|y": ["retention.ms"], ".*": ["cleanup.policy"] },
        "acls.principal.mapping": { "User:b": "User:a", "User:a": "User:c" }
      }
      const allMaps = Object.entries(flowSettings).filter(([, { info }]) => info.shape.kind === "map")
      assert.sameMembers(allMaps.map(([name]) => name), [...Object.keys(maps), "topic.start"])
      const sorted = Object.entries(maps).map((
        [name, map]
      ) => [name, Object.fromEntries(Object.entries(map).toSorted())])
      for (const settings of [maps, Object.fromEntries(sorted)]) {
        const flow = flowOf(yield* loadFlow(settings))
        const { copies } = makeConfigRules(flow.control)
        assert.deepStrictEqual([copies("x", "retention.ms"), copies("x", "cleanup.policy")], [false, false])
        assert.deepInclude(sharedSettings(flow, "id"), {
          "topic.mapping": "a: y, b: x",
          "acls.principal.mapping": "User:a: User:c, User:b: User:a"
        })
      }
    }))
})

it.effect("an invalid pattern or timestamp is rejected", () =>
  Effect.gen(function*() {
    for (const start of ["2026-02-30", "2026-13-01", "2026-01-31T12:00:00", "1969-01-01", "yesterday"]) {
      for (const flow of [{ "auto.offset.reset": start }, { "topic.start": { orders: start } }]) {
        assert.match((yield* load(minimal({}, flow))).lines.join("\n"), /ISO 8601/, start)
      }
    }
    const { lines } = yield* load(minimal({}, { "topic.start": { "*": "latest" } }))
    assert.match(lines.join("\n"), /is not a regular expression/)
  }))
