/**
 * The guide "Collect from many sites" on real brokers, with two processes and four shops behind slow links. A shell runs its
 * commands as written while the shops sell, and librdkafka judges the result.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { setTimeout as sleep } from "node:timers/promises"
import { type Expectation, openReader } from "../../../scripts/docs/runbooks/reader.ts"
import type { ShellJob } from "../../../scripts/docs/runbooks/shell.ts"
import { createTopic } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { cluster, type ClusterOptions, type KafkaCluster, rebuildCluster } from "../../kit/kafka.ts"
import { runUntilStopped } from "../../kit/liveClients.ts"
import { load, openLoader } from "../../kit/loader.ts"
import { slowClock } from "../../kit/policyCluster.ts"
import { releasePorts, takePorts } from "../../kit/ports.ts"
import { startLinkedCluster } from "../../kit/processLinks.ts"
import { listShopFlows, makeSale, openSitesFile, SITES_GUIDE } from "../../kit/sitesFile.ts"

const LINK_DELAY_MS = 40
const CLOCK_BEHIND_MS = 2 * 3_600_000
const FAILOVER_WORDS = /.*(fail.?over(?!\.enabled)|promot|standby|disaster).*/gi

const readValues = (from: KafkaCluster, topic: string) =>
  Effect.promise(async () => (await readTopics(from, [topic])).map(({ value }) => String(value)))

const startShop = Effect.fnUntraced(function*(options: ClusterOptions, partitions = 1, behindMs = 0) {
  const { name } = options
  const kafka = yield* Effect.acquireRelease(
    Effect.promise(() => startLinkedCluster(options, LINK_DELAY_MS)),
    ({ stop }) => Effect.promise(stop)
  )
  /** The copies that central must get. */
  const sold: Array<string> = []
  /** Creates the topic, and sells until the result is stopped. */
  const open = Effect.acquireRelease(
    Effect.promise(async () => {
      await createTopic(kafka, "sales", { partitions })
      const loader = await openLoader(kafka)
      return runUntilStopped(async () => {
        const { copy, original: value } = makeSale(name, sold.length)
        const sale = { topic: "sales", partition: sold.length % partitions, value, timestamp: Date.now() - behindMs }
        await Promise.all([loader.send([sale]), sleep(200)])
        sold.push(copy)
        return []
      }, loader.close)
    }),
    ({ stop }) => Effect.promise(stop)
  )
  return { name, kafka, link: kafka.linksOf(0), sold, open, till: yield* open }
})

type Shop = Effect.Success<ReturnType<typeof startShop>>

it.live("the guide collects every sale once, while shops go offline, return, and are added, reinstalled and closed", () =>
  Effect.gen(function*() {
    const slow = yield* Effect.promise(() => slowClock(CLOCK_BEHIND_MS))
    const [central, closing, reinstalled, added, old] = yield* Effect.all([
      cluster({ name: "central" }),
      startShop({ name: "shop1" }),
      startShop({ name: "shop2" }),
      startShop({ name: "shop3", ...slow }, 3, CLOCK_BEHIND_MS),
      startShop({ name: "shop4", version: "3.9.2" }, 2)
    ], { concurrency: "unbounded" })
    const prices: Array<string> = []
    const addPrice = (value: string) =>
      Effect.promise(async () => {
        await load(central, [{ topic: "prices", partition: 0, key: value, value }])
        prices.push(value)
      })
    yield* Effect.promise(() => createTopic(central, "prices", { partitions: 1 }))
    yield* addPrice("apples")

    const reader = yield* openReader(SITES_GUIDE, { east: central, west: central })
    const http = { listen: reader.serviceUrl.host }
    const file = openSitesFile(reader.pathOf("onceover.yaml"), central.bootstrap, { http })
    for (const { link, name } of [closing, reinstalled, old]) file.addShop(name, link.bootstrap)
    file.configure(["shop4-sales"], { "group.protocol": "consumer" })
    yield* reader.run("check")
    const [port] = yield* Effect.acquireRelease(
      Effect.promise(() => takePorts(1)),
      (ports) => Effect.sync(() => releasePorts(ports))
    )
    const processes = [
      yield* reader.start("run"),
      yield* reader.shell.start(`bin/onceover run onceover.yaml --listen 127.0.0.1:${port}`)
    ]

    const waitForValues = (what: string, from: KafkaCluster, topic: string, wanted: ReadonlyArray<string>) =>
      reader.waitFor(
        what,
        Effect.delay(Effect.map(readValues(from, topic), (all) => new Set(wanted).isSubsetOf(new Set(all))), 1_000)
      )
    const waitForSales = (...shops: ReadonlyArray<Shop>) =>
      waitForValues("the sales so far", central, "sales", shops.flatMap(({ sold }) => sold))
    const waitForPrices = (...shops: ReadonlyArray<Shop>) =>
      Effect.forEach(
        shops,
        ({ kafka, name }) => waitForValues(`the prices in ${name}`, kafka, "central.prices", prices)
      )
    const listReloads = ({ stderr, stdout }: ShellJob) => (stdout + stderr).match(/(?<=reloaded \S+: )[\w ,;-]+/g) ?? []
    /** Sends SIGHUP to both processes, each of which must change nothing but this. */
    const reload = (change: string) =>
      Effect.forEach(
        processes,
        Effect.fnUntraced(function*(job) {
          const count = listReloads(job).length
          job.child.kill("SIGHUP")
          yield* reader.waitFor(`the reload that has ${change}`, Effect.sync(() => listReloads(job).length > count))
          assert.strictEqual(listReloads(job).at(-1)?.trim(), change)
        }),
        { concurrency: 2 }
      )
    /** Runs the page's command for each of the shop's flows. */
    const runForShop = (command: string, shop: string, expect?: (flow: string) => Expectation) =>
      Effect.all(listShopFlows(shop).map((flow) => reader.run(`${command} ${flow}`, expect?.(flow))), {
        concurrency: 2
      })
    const waitForFlow = (flow: string, text: RegExp) =>
      reader.waitForStatus(
        `${flow} to show ${text}`,
        ({ name, summary }) => name === flow && text.test(JSON.stringify(summary))
      )
    yield* waitForSales(closing, reinstalled, old)
    yield* waitForPrices(closing, reinstalled, old)

    reinstalled.link.cut("silence")
    old.link.cut("refuse")
    yield* addPrice("bread")
    yield* reader.waitForStatus("shop2 to be offline", ({ name, offline }) => name === "shop2-sales" && !!offline)
    yield* waitForSales(closing)
    yield* waitForPrices(closing)
    yield* reader.run("status", { prints: "offline" })
    yield* reader.run("status --flow", { prints: "offline" })
    assert.strictEqual((yield* Effect.promise(() => fetch(new URL("/health/ready", reader.serviceUrl)))).status, 200)
    yield* Effect.promise(() => Promise.all([reinstalled.link.restore(), old.link.restore()]))

    const add = Effect.gen(function*() {
      file.addShop(added.name, added.link.bootstrap)
      yield* runForShop("check", "shop3")
      yield* reload("started shop3-sales, shop3-prices")
      yield* waitForSales(closing, added, old)
    })
    const reinstall = Effect.gen(function*() {
      yield* Effect.promise(reinstalled.till.stop)
      yield* waitForSales(reinstalled)
      yield* Effect.promise(() => rebuildCluster(reinstalled.kafka))
      return yield* reinstalled.open
    })
    // A reload also restarts the flows that a reinstalled shop has stopped, so the shop is added first.
    yield* add
    const newTill = yield* reinstall
    for (const flow of listShopFlows("shop2")) yield* waitForFlow(flow, new RegExp(`retire \\S+ --flow ${flow} --yes`))
    file.configure(listShopFlows("shop2"), { enabled: false })
    yield* reload("stopped shop2-sales, shop2-prices")
    yield* runForShop("retire", "shop2")
    file.configure(listShopFlows("shop2"), { enabled: undefined })
    file.configure(["shop2-sales"], { "on.target.in.use": "continue" })
    yield* reload("started shop2-sales, shop2-prices")

    yield* Effect.promise(closing.till.stop)
    yield* waitForSales(closing)
    yield* Effect.promise(closing.kafka.stop)
    file.configure(listShopFlows("shop1"), { enabled: false })
    yield* reload("stopped shop1-sales, shop1-prices")
    yield* runForShop("retire", "shop1", (flow) => ({ exitCode: 1, prints: `flow ${flow}: deleted` }))
    file.removeShop("shop1")
    yield* reload("no flow has changed")

    yield* addPrice("cheese")
    yield* Effect.promise(() => Promise.all([newTill, added.till, old.till].map(({ stop }) => stop())))
    const shops = [closing, reinstalled, added, old]
    yield* waitForSales(...shops)
    yield* waitForPrices(reinstalled, added, old)
    assert.deepStrictEqual((yield* readValues(central, "sales")).toSorted(), shops.flatMap(({ sold }) => sold).sort())
    for (const { kafka } of [reinstalled, added, old]) {
      assert.deepStrictEqual(yield* readValues(kafka, "central.prices"), prices)
    }
    assert.isNull(reader.shell.transcript.match(FAILOVER_WORDS))
    reader.close()
  }))
