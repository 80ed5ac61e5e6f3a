/** The start of a service with hundreds of flows. The flows are doubles, which need no cluster. */
import { assert } from "@effect/vitest"
import { Clock, Deferred, Effect, Logger } from "effect"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { loadConfig } from "../../../../src/config/load.ts"
import { readiness } from "../../../../src/metrics/status.ts"
import { type RunFlow, startService } from "../../../../src/service/service.ts"
import { OtherStarts } from "../../../../src/service/startSlots.ts"
import { folder } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

/** Each shop has one flow, whose start takes `startMs`. */
const startShops = Effect.fnUntraced(function*(count: number, startMs: number) {
  const shops = Array.from({ length: count }, (_, n) => `shop${n}`)
  const clusters = ["centre", ...shops].map((alias) => [alias, { "bootstrap.servers": `${alias}.invalid:9092` }])
  const flows = shops.map((source) => ({ source, target: "centre", topics: "sales", "failover.enabled": false }))
  const file = join(yield* folder, "onceover.yaml")
  writeFileSync(file, JSON.stringify({ clusters: Object.fromEntries(clusters), flows, http: { listen: false } }))
  const counts = { begun: 0, running: 0, mostAtOnce: 0 }
  /** For each flow whose deferred work has begun: how many flows had begun to start by then, and the time. */
  const deferred: Array<{ readonly begun: number; readonly atMs: number }> = []
  const run: RunFlow = Effect.fnUntraced(function*(_config, { started, state, stopping }) {
    counts.mostAtOnce = Math.max(counts.mostAtOnce, ++counts.begun - counts.running)
    yield* Effect.sleep(startMs)
    counts.running++
    state.setState("running", null, yield* Clock.currentTimeMillis)
    yield* Deferred.succeed(started, undefined)
    yield* yield* OtherStarts
    deferred.push({ begun: counts.begun, atMs: yield* Clock.currentTimeMillis })
    while (!stopping()) yield* Effect.sleep("5 seconds")
  })
  const { status } = yield* startService(yield* loadConfig(file, {}), { untilCaughtUp: false }, run).pipe(
    Effect.provide(Logger.layer([]))
  )
  return { counts, deferred, isReady: Effect.map(status, (document) => readiness(document).ready) }
})

itVirtual("a flow that runs makes room for the next one, and only a few start at once", () =>
  Effect.gen(function*() {
    const { counts } = yield* startShops(40, 50)
    yield* Effect.sleep(400)
    assert.deepStrictEqual(counts, { begun: 40, running: 40, mostAtOnce: 8 })
  }))

itVirtual(
  "a process is not ready while flows wait for their start, however long they wait",
  () =>
    Effect.gen(function*() {
      const { counts, isReady } = yield* startShops(200, 1_000)
      while (!(yield* isReady)) yield* Effect.sleep("1 second")
      assert.strictEqual(counts.begun, 200)
    })
)

itVirtual(
  "work that can wait begins after the last start, and not for all flows at once",
  () =>
    Effect.gen(function*() {
      const { deferred } = yield* startShops(40, 50)
      yield* Effect.sleep("1 second")
      assert.deepStrictEqual(deferred.map(({ begun }) => begun), Array.from({ length: 40 }, () => 40))
      assert.isAtLeast(new Set(deferred.map(({ atMs }) => atMs)).size, 5)
    })
)

itVirtual("that work waits for at most a minute, however long the queue is", () =>
  Effect.gen(function*() {
    const { counts, deferred } = yield* startShops(1_000, 1_000)
    yield* Effect.sleep(61_500)
    assert.isBelow(counts.begun, 1_000)
    assert.isNotEmpty(deferred)
  }))
