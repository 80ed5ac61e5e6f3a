/** An operator does what the page prints. Real processes run between embedded clusters. */
import { assert, layer } from "@effect/vitest"
import { Effect, Exit, Layer, Scope } from "effect"
import { readFileSync, writeFileSync } from "node:fs"
import { produce, readTopic, startSite, startSites } from "../scripts/docs/runbooks/site.ts"
import { makeEmbedded } from "../test/kit/embedded/embedded.ts"
import { serve } from "../test/kit/embedded/server.ts"
import { mirrorConfig, untilStatus } from "../test/kit/onceover.ts"
import { releasePorts, takePorts } from "../test/kit/ports.ts"
import { until } from "../test/kit/until.ts"
import { Chromium, runLine, runPrinted, startProcess, TIMEOUT_MS } from "./process.ts"
import { launch } from "./stand.ts"

const STANDBY = { name: "standby", topics: [".*"], "replication.policy": "identity", "tasks.max": 1 }

/** Clients reach the cluster only between `start` and `stop`, always at the same address. */
const makeRestartable = Effect.fnUntraced(function*(topic: string) {
  const cluster = yield* makeEmbedded({ clusterId: "east", seed: 1 })
  cluster.createTopic(topic)
  const ports = yield* Effect.acquireRelease(
    Effect.promise(() => takePorts(1)),
    (taken) => Effect.sync(() => releasePorts(taken))
  )
  const start = Effect.gen(function*() {
    const scope = yield* Scope.fork(yield* Effect.scope)
    yield* Scope.provide(serve(cluster, { ports }), scope)
    return { stop: Scope.close(scope, Exit.void) }
  })
  return { append: cluster.append, bootstrap: `127.0.0.1:${ports[0]}`, start }
})

layer(Layer.effect(Chromium, launch), { excludeTestServices: true })("the page", (it) => {
  const test = (name: string, body) => it.effect(name, () => Effect.scoped(Effect.gen(body)), TIMEOUT_MS)

  test("shows a record on which a transform fails until its skip, and promises nothing once the process is gone", function*() {
    const { east, west } = yield* startSites("orders")
    const mask = { transforms: ["mask"], "transforms.mask.type": "MaskJson", "transforms.mask.fields": ["card"] }
    const good = { value: `{"card":"1"}` }
    east.append("orders", 0, [good])
    const config = mirrorConfig(east, west, { ...STANDBY, ...mask, "failover.enabled": false })
    const { desktop, expectPages, process } = yield* startProcess(config)
    east.append("orders", 0, [{ value: "\0not JSON" }, good])
    yield* expectPages("transform-failed", /1 partition is blocked \(orders-0\)/, /offset 1\b/, /onceover skip /)
    east.append("orders", 1, [good])
    yield* Effect.promise(() => untilStatus(process, ({ partitions }) => partitions[1]?.position === 1))

    yield* runPrinted(desktop, "skip")
    const texts: Array<string> = []
    yield* Effect.promise(() =>
      until(async () => {
        texts.push(await desktop.locator("body").innerText())
        return texts.at(-1)?.includes("An operator has skipped 1 record of orders")
      }, { what: () => `the next check in\n${texts.at(-1)}`, everyMs: 250, timeoutMs: 90_000 })
    )
    assert.notInclude(texts.join(), "not reaching")
    yield* expectPages("skipped", /not mirrored yet\?\s+No records\n/, /Nothing needs to be done/)
    assert.lengthOf(yield* readTopic(west, "orders"), 3)

    yield* Effect.promise(() => process.kill("SIGKILL"))
    const stale = yield* expectPages(
      "gone",
      /not responding/,
      /not mirrored yet\?\s+Unknown/,
      /Check that this process/
    )
    assert.notInclude(stale.join(), "Nothing needs to be done")
  })

  test("knows no loss while the old primary is down, and is not green until the printed reverse has run", function*() {
    const [east, west] = [yield* makeRestartable("orders"), yield* startSite("west", 2)]
    const { stop } = yield* east.start
    east.append("orders", 0, [{ value: "a" }, { value: "b" }])
    const { desktop, expectPages, process, run } = yield* startProcess(mirrorConfig(east, west, STANDBY))
    yield* Effect.promise(() => untilStatus(process, ({ partitions }) => partitions[0]?.position === 2))
    yield* stop
    yield* run("promote", "--to west --force")
    yield* expectPages(
      "forced",
      /risk\?\s+Unknown until "east" returns/,
      /"west" is the primary, and it is unprotected/
    )
    assert.include(yield* run("status"), `at risk    unknown until "east" returns`)

    yield* east.start
    yield* expectPages("east-back", /No record is stranded/, /failed over; "west" has no standby/, /onceover reverse /)
    assert.strictEqual(yield* Effect.promise(() => desktop.locator(".good.pill").count()), 0)
    assert.strictEqual(yield* Effect.promise(() => desktop.locator(".flow > header .pill").innerText()), "promoted")

    yield* runPrinted(desktop, "reverse")
    const texts = yield* expectPages("reversed", /all 2 flows running\n/, /work\?\s+Ready/)
    assert.notInclude(texts.join(), "no standby")
  })

  test("shows a rejected file until it is corrected", function*() {
    const topics = ["orders", "invoices", "payments", "refunds"]
    const { east, west } = yield* startSites(...topics)
    const flows = topics.map((name) => ({
      ...STANDBY,
      name,
      "group.id": name,
      source: "east",
      target: "west",
      topics: [name]
    }))
    const { desktop, expectPages, process } = yield* startProcess(mirrorConfig(east, west, {}, { flows }))
    const reload = (text: string) =>
      Effect.promise(() => {
        writeFileSync(process.configFile, text)
        return process.kill("SIGHUP")
      })
    const valid = readFileSync(process.configFile, "utf8")
    yield* reload(valid.replace("tasks.max", "task.max"))
    yield* expectPages(
      "rejected",
      /the changed file was rejected, and the previous configuration keeps running; 4 of 4/
    )
    assert.match(
      yield* runLine(`onceover status --url ${process.url}`),
      /The worst cause: the changed file was rejected[^]*task\.max/
    )
    yield* Effect.promise(() => desktop.getByRole("link", { name: "orders" }).click())
    yield* Effect.promise(() => desktop.getByText(/\[reload-rejected\].*task\.max/).waitFor())

    writeFileSync(process.configFile, valid)
    yield* runPrinted(desktop, "check")
    yield* reload(valid)
    const texts = yield* expectPages("corrected", /all 4 flows running/)
    assert.notInclude(texts.join(), "rejected,")
  })

  test("prints a resume that ends the pause of a whole flow, also for a later topic", function*() {
    const { east, west } = yield* startSites("orders", "invoices")
    const { desktop, expectPages, run } = yield* startProcess(mirrorConfig(east, west, STANDBY))
    yield* run("pause")
    yield* expectPages("paused", /2 topics are paused/, /The whole flow was paused/)
    yield* runPrinted(desktop, "resume")
    east.createTopic("refunds", { partitions: 2 })
    const values = produce(east, "refunds", 3)
    const texts = yield* expectPages("resumed", /refunds-1\s/, /Mirrored\s+6\n/)
    assert.notMatch(texts.join(), /paused/i)
    assert.sameMembers([...yield* readTopic(west, "refunds")], [...values])
  })
})
