/** What the page says during an incident. Real processes run between embedded clusters. */
import { assert, layer } from "@effect/vitest"
import { Effect, Layer } from "effect"
import { produce, startSites } from "../scripts/docs/runbooks/site.ts"
import { type Config, mirrorConfig, runOnceover, untilStatus } from "../test/kit/onceover.ts"
import { Chromium, startProcess, startStoppable, TIMEOUT_MS } from "./process.ts"
import { awaitText, launch, listRows } from "./stand.ts"

const runCommand = (config: Config, line: string) =>
  Effect.promise(async () => {
    const { code, output } = await runOnceover({ config, args: line.split(" ") })
    assert.strictEqual(code, 0, output)
  })

layer(Layer.effect(Chromium, launch), { excludeTestServices: true })("the page", (it) => {
  const test = (name: string, body) => it.effect(name, () => Effect.scoped(Effect.gen(body)), TIMEOUT_MS)

  test("has the same row for a blocked partition in both processes of a share group", function*() {
    const { east, west } = yield* startSites("orders")
    const config = mirrorConfig(east, west, { name: "standby", topics: ["orders"], "group.protocol": "share" })
    const both = [yield* startProcess(config), yield* startProcess(config)] as const
    yield* Effect.promise(() => awaitText(both[1].desktop, /2 processes/))
    for (const count of [611, 3_000]) {
      east.append("orders", 0, Array.from({ length: count }, () => ({ value: "x" })))
      yield* Effect.promise(() =>
        untilStatus(both[0].process, ({ partitions }) => (partitions[0]?.position ?? 0) >= count)
      )
    }
    east.append("orders", 0, [{ value: "x".repeat(3_000_000) }])
    for (const [n, { desktop, expectPages }] of both.entries()) {
      yield* Effect.promise(() => awaitText(desktop, /orders-0\s+east\.orders\s+3,611\s+1\s.*blocked/))
      yield* expectPages(`share-blocked-${n + 1}`, /offset 3611/, /orders-0\s.*1\s.*blocked/)
    }
  })

  test("calls a promoted flow safe only once it has checked the source for stranded records", function*() {
    const { east, west } = yield* startSites("orders")
    produce(east, "orders", 5)
    const config = mirrorConfig(east, west, { name: "standby", topics: ["orders"], "replication.policy": "identity" })
    yield* Effect.scoped(Effect.andThen(startProcess(config), runCommand(config, "promote --to west")))
    east.append("orders", 0, Array.from({ length: 7 }, () => ({ value: "late" })))
    const { expectPages } = yield* startProcess(config)
    const texts = yield* expectPages("restarted", /failed over, not checked yet/, /risk\?\s+Not checked yet/)
    assert.notInclude(texts.join(), "No record is stranded")
    yield* expectPages("stranded", /risk\?\s+The stranded records of 1 topic/)
  })

  test("gives the state and the worst cause of many flows first", function*() {
    const centre = yield* startStoppable("centre", 1, "prices")
    const shops = yield* Effect.forEach([1, 2, 3], (n) => startStoppable(`shop-${n}`, 1 + n, "sales"))
    const shared = { "failover.enabled": false, "group.protocol": "consumer", "tasks.max": 1 }
    const config = {
      clusters: Object.fromEntries([centre, ...shops].map((one) => [one.name, { "bootstrap.servers": one.bootstrap }])),
      flows: shops.flatMap(({ name }) => [
        { name: `${name}-sales`, source: name, target: "centre", topics: ["sales"], ...shared },
        { name: `${name}-prices`, source: "centre", target: name, topics: ["prices"], ...shared }
      ])
    }
    const { desktop, expectPages } = yield* startProcess(config)
    yield* runCommand(config, "pause --flow shop-1-sales")
    yield* expectPages("sites-paused", /shop-1-sales\s+paused\s+1 topic is paused/)

    for (const shop of shops.slice(2)) yield* shop.stop
    const offline = [/"shop-3" is offline; 1 of 6/, /shop-3-sales\s+offline/, /shop-3-prices\s+offline/]
    yield* expectPages("sites-offline", ...offline)
    const names = yield* Effect.promise(() => listRows(desktop, "Flows").locator("a").allInnerTexts())
    assert.match(names.join(), /^shop-3-\w+,shop-3-\w+,shop-1-sales,/)

    yield* centre.stop
    yield* expectPages("centre-down", /"centre" is unreachable; 6 of 6 flows need attention/, /^(?![^]*running)/)
  })
})
