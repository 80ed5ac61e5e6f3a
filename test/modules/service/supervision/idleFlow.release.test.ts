import { assert, describe } from "@effect/vitest"
import { Deferred, Effect, Logger, Queue } from "effect"
import { setPaused } from "../../../../src/commands/operate/pause.ts"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import { runFlow } from "../../../../src/service/flow.ts"
import { type RunFlow, startService } from "../../../../src/service/service.ts"
import { OtherStarts } from "../../../../src/service/startSlots.ts"
import type { Passing } from "../../../kit/embedded/faults.ts"
import { settingOf } from "../../../kit/embedded/model/settings.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"

const COLLECTING = { "failover.enabled": false, "refresh.topics.interval.seconds": 5 }
const SETTLE = "70 seconds"

/** The requests that both clusters get in a minute. */
const listRequests = Effect.fnUntraced(function*({ east, west }: FlowWorld) {
  const seen: Array<Passing> = []
  for (const cluster of [east, west]) cluster.faults((passing) => (seen.push(passing), null))
  yield* Effect.sleep("1 minute")
  for (const cluster of [east, west]) cluster.faults(() => null)
  return seen
})

const startIdle = Effect.fnUntraced(function*(flow: Record<string, unknown> = {}) {
  const world = yield* makeFlowWorld({ ...COLLECTING, ...flow })
  world.east.createTopic("sales", { partitions: 2 })
  world.append("sales", 0, "a")
  yield* world.run
  yield* world.until("the first copy", () => world.values("east.sales").length === 1)
  yield* Effect.sleep(SETTLE)
  return world
})

describe.each(["share", "consumer"])("an idle flow in %s mode", (mode) => {
  const flow = { "group.protocol": mode }

  itVirtual("sends a third of a standby's requests, and still mirrors a record at once", () =>
    Effect.gen(function*() {
      const syncs = { "sync.group.offsets.enabled": false, "sync.topic.acls.enabled": false }
      const ofStandby = yield* Effect.scoped(
        Effect.flatMap(startIdle({ ...flow, ...syncs, "failover.enabled": true }), listRequests)
      )
      const world = yield* startIdle(flow)
      assert.isBelow((yield* listRequests(world)).length, ofStandby.length / 3)

      for (const [n, value] of ["b", "c", "d"].entries()) {
        world.append("sales", 1, value)
        yield* Effect.sleep("700 millis")
        assert.lengthOf(world.values("east.sales"), n + 2)
      }
      assert.deepStrictEqual(world.lines.filter((line) => /^(Warn|Error)/.test(line)), [])
    }))

  itVirtual("finds a new topic, and outlives a silent link", () =>
    Effect.gen(function*() {
      const world = yield* startIdle(flow)
      world.east.createTopic("returns")
      world.append("returns", 0, "r")
      yield* world.until("the new topic's copy", () => world.values("east.returns").length === 1)
      yield* Effect.sleep(SETTLE)

      world.east.faults(() => ({ kind: "loseRequest", then: "silence" }))
      yield* world.until("a warning", () => world.lines.some((line) => /^Warn .*does not respond/.test(line)))
      world.append("sales", 1, "b")
      world.east.faults(() => null)
      yield* world.until("the copy", () => world.values("east.sales").length >= 2)
      assert.deepStrictEqual(world.values("east.sales"), ["a", "b"])
    }))

  itVirtual(
    "probes a silent broker within seconds while a second process could take over",
    () =>
      Effect.gen(function*() {
        const world = yield* startIdle(flow)
        yield* world.run
        yield* Effect.sleep(SETTLE)
        const purposes: Array<string> = []
        world.east.faults(({ purpose }) => (purposes.push(purpose), { kind: "loseRequest", then: "silence" }))
        yield* Effect.sleep("3 seconds")
        world.east.faults(() => null)
        assert.include(purposes, "probe")
      })
  )

  itVirtual("reports a source gap, and mirrors the records after it", () =>
    Effect.gen(function*() {
      const world = yield* startIdle({ ...flow, "on.source.gap": "continue" })
      // This ends the open long poll, which would otherwise fetch the next records before they are deleted.
      world.append("sales", 1, "e")
      world.append("sales", 0, "b", "c")
      world.east.deleteRecords("sales", 0, 3)
      world.append("sales", 0, "d")
      yield* world.until("the gap", () => world.lines.some((line) => /sales-0: .*offsets 1 to 2/.test(line)))
      yield* world.until("the copy", () => world.values("east.sales").length >= 3)
      assert.deepStrictEqual(world.values("east.sales"), ["a", "d", "e"])
    }))

  itVirtual("is restarted by a reload, and copies no record twice", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...COLLECTING, ...flow, topics: ["sales"] }, { http: { listen: false } })
      for (const topic of ["sales", "returns"]) {
        world.east.createTopic(topic)
        world.append(topic, 0, "a")
      }
      const configs = yield* Queue.unbounded<ResolvedConfig>()
      const options = { untilCaughtUp: false, nextConfig: Queue.take(configs) }
      yield* Effect.provide(startService(yield* world.config({}), options), Logger.layer([]))
      yield* Effect.sleep(SETTLE)
      yield* Queue.offer(configs, yield* world.config({ topics: ["sales", "returns"] }))
      yield* world.until("the new topic's copy", () => world.values("east.returns").length === 1)
      world.append("sales", 0, "b")
      yield* world.until("the copy", () => world.values("east.sales").length >= 2)
      assert.deepStrictEqual(world.values("east.sales"), ["a", "b"])
    }))
})

itVirtual(
  "an idle flow holds a record no longer than fetch.max.wait.ms for fetch.min.bytes",
  () =>
    Effect.gen(function*() {
      const world = yield* startIdle({ "group.protocol": "consumer", "consumer.override.fetch.min.bytes": 100_000 })
      for (const [n, value] of ["b", "c", "d"].entries()) {
        world.append("sales", 1, value)
        yield* Effect.sleep("1300 millis")
        assert.lengthOf(world.values("east.sales"), n + 2)
        yield* Effect.sleep(SETTLE)
      }
    })
)

itVirtual("an idle flow obeys a pause", () =>
  Effect.gen(function*() {
    const world = yield* startIdle()
    yield* setPaused(yield* world.config({}), "pause", { flow: null, topics: null })
    world.append("sales", 0, "b")
    yield* Effect.sleep(SETTLE)
    assert.deepStrictEqual(world.values("east.sales"), ["a"])
  }))

itVirtual(
  "each of two processes of an idle flow checks the topics as seldom as a single one",
  () =>
    Effect.gen(function*() {
      const world = yield* startIdle()
      const countChecks = Effect.map(
        listRequests(world),
        (all) => all.filter(({ apiName }) => ["DescribeConfigs", "ListOffsets", "Metadata"].includes(apiName)).length
      )
      const alone = yield* countChecks
      yield* world.run
      yield* Effect.sleep(SETTLE)
      assert.isAtMost(yield* countChecks, 2 * alone)
    })
)

itVirtual(
  "flows list a cluster's topics once for all of them, whether they are idle or busy",
  () =>
    Effect.gen(function*() {
      const countListings = Effect.fnUntraced(function*(count: number, isBusy = false) {
        const world = yield* makeFlowWorld({ ...COLLECTING, topics: ["shop0"] })
        const names = Array.from({ length: count }, (_, n) => `shop${n}`)
        for (const name of names) world.east.createTopic(name)
        const toFlow = (name: string) => ({
          ...COLLECTING,
          name,
          "group.id": name,
          source: "east",
          target: "west",
          topics: [name]
        })
        yield* world.runAs({}, { others: names.slice(1).map(toFlow) })
        const sell = Effect.sync(() => names.forEach((name) => world.append(name, 0, "a")))
        if (isBusy) yield* Effect.forkScoped(Effect.forever(Effect.delay(sell, "10 seconds")))
        yield* Effect.sleep("2 minutes")
        const requests = yield* listRequests(world)
        return requests.filter(({ apiName, request }) => apiName === "Metadata" && request.topics === null).length
      }, Effect.scoped)
      // Config sync and other tasks list the topics too, but much less often than a refresh.
      assert.isBelow(yield* countListings(8), 4 * (yield* countListings(1)))
      assert.isBelow(yield* countListings(8, true), 4 * (yield* countListings(1, true)))
    })
)

describe("while other flows of the process start", () => {
  const startHeld = Effect.fnUntraced(function*(flow: Record<string, unknown>) {
    const world = yield* makeFlowWorld({ ...flow, "sync.topic.configs.interval.seconds": 5 })
    const otherStarts = yield* Deferred.make<void>()
    const run: RunFlow = (...args) => Effect.provideService(runFlow(...args), OtherStarts, Deferred.await(otherStarts))
    const config = { ...yield* world.config({}), http: null }
    world.east.createTopic("sales")
    world.append("sales", 0, "a")
    yield* Effect.provide(startService(config, { untilCaughtUp: false }, run), Logger.layer([]))
    yield* world.until("the copy", () => world.values("east.sales").length === 1)
    world.east.configure("topic", "sales", { "retention.ms": "9000000000" })
    const isSynced = (): boolean => settingOf(world.west.state, "topic", "east.sales", "retention.ms") === "9000000000"
    return { isSynced, otherStarts, world }
  })

  itVirtual("a flow without a failover mirrors, and syncs its configs afterwards", () =>
    Effect.gen(function*() {
      const { isSynced, otherStarts, world } = yield* startHeld(COLLECTING)
      yield* Effect.sleep("30 seconds")
      assert.isFalse(isSynced())
      yield* Deferred.succeed(otherStarts, undefined)
      yield* world.until("the synced config", isSynced)
    }))

  itVirtual("a standby's flow does not wait for them", () =>
    Effect.gen(function*() {
      const { isSynced, world } = yield* startHeld({ "failover.enabled": true })
      yield* world.until("the synced config", isSynced)
      assert.isTrue(isSynced())
    }))
})
