/** Shops are added, reinstalled and closed while the service runs the file of the guide "Collect from many sites". */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger, Queue, Schedule } from "effect"
import { rmSync } from "node:fs"
import { join } from "node:path"
import { loadConfig } from "../../../../src/config/load.ts"
import type { ResolvedConfig } from "../../../../src/config/types.ts"
import { startService } from "../../../../src/service/service.ts"
import type { EmbeddedOptions } from "../../../kit/embedded/embedded.ts"
import { settingOf } from "../../../kit/embedded/model/settings.ts"
import { makeWorkFolder } from "../../../kit/paths.ts"
import { listShopFlows, makeSale, openSitesFile } from "../../../kit/sitesFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { runWords } from "../../commands/operator.ts"
import { startCluster } from "../../commands/recoveryWorld.ts"
import { valuesOf } from "../flowWorld.ts"

const FAILOVER_WORDS = /fail.?over|promot|standby/i

const makeWorld = Effect.gen(function*() {
  const central = yield* startCluster("central", 1, 1)
  central.write("prices", "ab")
  const folder = yield* Effect.acquireRelease(
    Effect.sync(() => makeWorkFolder("sites")),
    (path) => Effect.sync(() => rmSync(path, { recursive: true }))
  )
  const path = join(folder, "onceover.yaml")
  const file = openSitesFile(path, central.bootstrap, { http: { listen: false } })
  const shops = new Map<string, typeof central>()
  const sold: Array<string> = []
  const log: Array<string> = []
  const open = Effect.fnUntraced(function*(name: string, options?: EmbeddedOptions) {
    const shop = yield* startCluster(name, 2 + shops.size, 1, options)
    shop.createTopic("sales")
    shops.set(name, shop)
    file.addShop(name, shop.bootstrap)
  })
  const until = (what: string, isMet: Effect.Effect<boolean>) =>
    Effect.timeoutOrElse(Effect.repeat(isMet, { until: (met) => met, schedule: Schedule.spaced(500) }), {
      duration: "150 seconds",
      orElse: () => assert.fail(`${what}\n${log.slice(-20).join("\n")}`)
    })
  /** Each of these shops sells once, and central must then have every sale once. */
  const sell = Effect.fnUntraced(function*(...names: ReadonlyArray<string>) {
    for (const name of names) {
      const { copy, original } = makeSale(name, sold.length)
      shops.get(name)!.append("sales", 0, [{ value: original }])
      sold.push(copy)
    }
    yield* until("the sales", Effect.sync(() => valuesOf(central, "sales").length >= sold.length))
    yield* Effect.sleep("2 seconds")
    assert.sameMembers([...valuesOf(central, "sales")], sold)
  })
  /** Each running process takes the next configuration from its queue. */
  const processes = new Set<Queue.Queue<ResolvedConfig>>()
  const logger = Logger.layer([Logger.make(({ message }) => void log.push([message].flat().join(" ")))])
  const start = Effect.gen(function*() {
    const configs = yield* Queue.unbounded<ResolvedConfig>()
    processes.add(configs)
    yield* Effect.addFinalizer(() => Effect.sync(() => processes.delete(configs)))
    const options = { untilCaughtUp: false, waitsForClusters: true, nextConfig: Queue.take(configs) }
    return yield* startService(yield* loadConfig(path, {}), options)
  }).pipe(Effect.provide(logger))
  /** Returns what the reload has changed in the processes, as it is logged. */
  const reload = Effect.gen(function*() {
    const from = log.length
    const listLines = () => log.slice(from).filter((line) => line.startsWith("reloaded"))
    for (const configs of processes) yield* Queue.offer(configs, yield* loadConfig(path, {}))
    yield* until("the reload", Effect.sync(() => listLines().length === processes.size))
    return [...new Set(listLines().map((line) => line.split(": ")[1]))].join(" or ")
  })
  const retire = (flow: string) => runWords(["onceover", "retire", path, "--flow", flow, "--yes"])
  const untilPrices = (name: string, prices: string) =>
    until(`the prices in ${name}`, Effect.sync(() => shops.get(name)!.read("central.prices") === prices))
  return { central, file, log, open, reload, retire, sell, shops, start, until, untilPrices }
})

describe("one service for many shops", () => {
  itVirtual(
    "adds a shop, and closes the one that has created the merged topic, without a restart of another",
    () =>
      Effect.gen(function*() {
        const { central, file, open, reload, retire, sell, shops, start, untilPrices } = yield* makeWorld
        yield* open("shop1")
        yield* Effect.scoped(Effect.gen(function*() {
          yield* start
          yield* sell("shop1")
          yield* open("shop2")
          assert.strictEqual(yield* reload, "started shop2-sales, shop2-prices")
          yield* sell("shop1", "shop2")
          yield* untilPrices("shop2", "ab")

          shops.get("shop1")!.stopBroker(1)
          file.configure(listShopFlows("shop1"), { enabled: false })
          assert.strictEqual(yield* reload, "stopped shop1-sales, shop1-prices")
          yield* Effect.sleep("1 minute")
          for (const flow of listShopFlows("shop1")) {
            const { code, err, out } = yield* retire(flow)
            assert.strictEqual(code, 1)
            assert.match(out, /: deleted\n[^]* on "shop1" (is|are) left/, err)
            assert.notMatch(out, FAILOVER_WORDS)
          }
          const { groups, topics } = central.state
          assert.deepStrictEqual([...groups.keys(), ...topics.keys()].filter((name) => name.includes("shop1")), [])
          file.removeShop("shop1")
          yield* open("shop3")
          shops.get("shop3")!.configure("topic", "sales", { "retention.ms": "9000000000" })
          assert.strictEqual(yield* reload, "started shop3-sales, shop3-prices")
          yield* sell("shop2", "shop3")
        }))
        yield* start
        yield* sell("shop2", "shop3")
        assert.strictEqual(settingOf(central.state, "topic", "sales", "retention.ms"), "9000000000")
      })
  )

  itVirtual("does not retire the enabled flows of a shop that is only offline", () =>
    Effect.gen(function*() {
      const { central, file, open, retire, sell, shops, start, untilPrices } = yield* makeWorld
      yield* open("shop1")
      yield* Effect.scoped(Effect.andThen(start, Effect.andThen(sell("shop1"), untilPrices("shop1", "ab"))))
      shops.get("shop1")!.stopBroker(1)
      yield* start
      yield* Effect.sleep("1 minute")
      const assertRefused = Effect.fnUntraced(function*(flow: string, step: string) {
        const { code, err } = yield* retire(flow)
        assert.strictEqual(code, 1)
        assert.include(err.replaceAll(/\s+/g, " "), `Set enabled: false on flow ${flow}, and ${step}`)
      })
      for (const flow of listShopFlows("shop1")) yield* assertRefused(flow, "")
      file.configure(["shop1-sales"], { enabled: false })
      yield* assertRefused("shop1-prices", "stop the service")
      shops.get("shop1")!.startBroker(1)
      central.write("prices", "c")
      yield* untilPrices("shop1", "abc")
      yield* sell("shop1")
    }))

  itVirtual("lets a running flow join a topic that the flow of a later shop has created", () =>
    Effect.gen(function*() {
      const { file, open, reload, sell, shops, start } = yield* makeWorld
      yield* open("shop1")
      shops.get("shop1")!.remove("sales")
      file.configure(["shop1-sales"], { "on.target.in.use": "fail" })
      yield* start
      yield* open("shop2")
      assert.strictEqual(yield* reload, "started shop2-sales, shop2-prices")
      yield* sell("shop2")
      shops.get("shop1")!.createTopic("sales")
      yield* sell("shop1")
    }))

  for (const when of ["while the service runs", "before a restart of the service"]) {
    itVirtual(`prints steps that work for a shop that is reinstalled ${when}`, () =>
      Effect.gen(function*() {
        const { central, file, open, reload, sell, shops, start, until, untilPrices } = yield* makeWorld
        yield* open("shop1")
        yield* open("shop2")
        const warmUp = Effect.tap(start, () => Effect.andThen(sell("shop1", "shop2"), untilPrices("shop2", "ab")))
        const running = when.startsWith("while") ? yield* warmUp : yield* Effect.as(Effect.scoped(warmUp), null)
        yield* Effect.sleep("15 seconds")
        shops.get("shop2")!.rebuild("reinstalled")
        shops.get("shop2")!.createTopic("sales")
        const { status } = running ?? (yield* start)
        yield* sell("shop1")

        for (const name of listShopFlows("shop2")) {
          const readCauses = Effect.map(status, ({ flows }) => flows.find((one) => one.name === name)!.summary!.causes)
          yield* until("the steps", Effect.map(readCauses, (causes) => JSON.stringify(causes).includes(" retire ")))
          const printed = JSON.stringify(yield* readCauses)
          assert.notMatch(printed.replaceAll(/"\w+":/g, ""), FAILOVER_WORDS)
          assert.match(printed, new RegExp(`set enabled: false on flow ${name}, .*SIGHUP.* retire .*enable the flow`))
          file.configure([name], { enabled: false })
          // A reload also restarts the shop's other flow, while that has failed.
          assert.match(yield* reload, new RegExp(`^(restarted shop2-prices; )?stopped ${name}$`))
          const { code, err, out } = yield* runWords(/onceover retire [^"]+/.exec(printed)![0].split(" "))
          assert.strictEqual(code, 0, out + err)
          assert.notMatch(out, FAILOVER_WORDS)
          const setting = printed.includes("on.target.in.use: continue") ? { "on.target.in.use": "continue" } : {}
          file.configure([name], { enabled: undefined, ...setting })
          assert.match(yield* reload, new RegExp(`^(restarted shop2-prices; )?started ${name}$`))
        }
        central.write("prices", "c")
        yield* sell("shop1", "shop2")
        for (const shop of shops.keys()) yield* untilPrices(shop, "abc")
      }))
  }

  itVirtual(
    "keeps showing the steps for a reinstalled shop that rejects the old cluster id, in two processes",
    () =>
      Effect.gen(function*() {
        const { central, file, log, open, reload, retire, sell, shops, start, untilPrices } = yield* makeWorld
        for (const shop of ["shop1", "shop2", "shop3"]) yield* open(shop, { kip1242: true })
        const processes = [yield* start, yield* start]
        yield* sell("shop1", "shop2", "shop3")
        yield* untilPrices("shop2", "ab")
        const reinstalled = listShopFlows("shop2")
        shops.get("shop2")!.rebuild("reinstalled")
        shops.get("shop2")!.createTopic("sales")
        for (const wait of ["1 minute", "2 minutes"] as const) {
          yield* Effect.sleep(wait)
          const flows = (yield* Effect.forEach(processes, ({ status }) => status)).flatMap(({ flows }) => flows)
          for (const { name, offline, summary } of flows.filter(({ name }) => reinstalled.includes(name))) {
            assert.isUndefined(offline, name)
            assert.match(JSON.stringify(summary!.nextSteps), new RegExp(`retire \\S+ --flow ${name} --yes`))
          }
        }

        const retireShop = Effect.fnUntraced(function*(shop: string, exitCode: number) {
          file.configure(listShopFlows(shop), { enabled: false })
          assert.strictEqual(yield* reload, `stopped ${shop}-sales, ${shop}-prices`)
          for (const flow of listShopFlows(shop)) {
            const { code, err, out } = yield* retire(flow)
            assert.strictEqual(code, exitCode, out + err)
            assert.include(out, `flow ${flow}: deleted`, err)
            log.push(out)
          }
        })
        yield* retireShop("shop2", 0)
        assert.notInclude(log.join(), "lead to its cluster again")
        file.configure(reinstalled, { enabled: undefined })
        file.configure(["shop2-sales"], { "on.target.in.use": "continue" })
        assert.strictEqual(yield* reload, "started shop2-sales, shop2-prices")
        yield* sell("shop1", "shop2", "shop3")

        shops.get("shop1")!.stopBroker(1)
        yield* retireShop("shop1", 1)
        file.removeShop("shop1")
        assert.strictEqual(yield* reload, "no flow has changed")
        central.write("prices", "c")
        yield* sell("shop2", "shop3")
        for (const shop of ["shop2", "shop3"]) yield* untilPrices(shop, "abc")
        assert.deepStrictEqual(log.filter((line) => FAILOVER_WORDS.test(line)), [])
      })
  )
})
