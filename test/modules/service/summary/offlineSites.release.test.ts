/** One service at a centre collects the sales of two shops into one topic, and sends them its prices. Nobody will fail over. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "vitest"
import { Clock, Effect, Logger, Metric } from "effect"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parse, stringify } from "yaml"
import { renderCheck } from "../../../../src/cli/checkCommand.ts"
import { renderStatus } from "../../../../src/cli/statusCommand.ts"
import { loadConfig } from "../../../../src/config/load.ts"
import { describeOverall } from "../../../../src/metrics/page/overall.js"
import { readiness } from "../../../../src/metrics/status.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { startService } from "../../../../src/service/service.ts"
import { folder } from "../../../kit/configFile.ts"
import { runProgram, startCluster } from "../../commands/recoveryWorld.ts"

const test = (name: string, body) => it(name, () => inVirtualTime(Effect.gen(body)))

const FAILOVER = /fail(ed|s)? ?over|promot|standby|primary|recovery\.md/i
const MERGE = {
  transforms: "merge",
  "transforms.merge.type": "RegexRouter",
  "transforms.merge.regex": ".*\\.sales",
  "transforms.merge.replacement": "sales"
}

const makeRetailer = Effect.fnUntraced(function*(protocol: string, names = ["north", "south"]) {
  const centre = yield* startCluster("centre", 1, 1)
  const shops = { north: yield* startCluster("north", 2, 1), south: yield* startCluster("south", 3, 1) }
  centre.write("prices", "p")
  shops.south.createTopic("sales", { partitions: 3 })
  for (const shop of Object.values(shops)) {
    shop.write("sales", "ab")
    yield* shop.consumeThrough("till", "sales", "a")
  }
  const shared = { "failover.enabled": false, "group.protocol": protocol, "tasks.max": 1 }
  const flows = names.flatMap((shop) => [
    { name: `sales-${shop}`, source: shop, target: "centre", topics: ["sales"], ...shared, ...MERGE },
    { name: `prices-${shop}`, source: "centre", target: shop, topics: ["prices"], ...shared }
  ])
  const clusters = Object.entries({ centre, ...shops }).map((
    [alias, one]
  ) => [alias, { "bootstrap.servers": one.bootstrap }])
  const file = join(yield* folder, "onceover.yaml")
  writeFileSync(file, stringify({ clusters: Object.fromEntries(clusters), flows, http: { listen: false } }))
  return { centre, ...shops, file }
})

const startProcess = Effect.fnUntraced(function*(file: string, waitsForClusters = true) {
  const log: Array<string> = []
  const registry = new Map()
  const { status } = yield* startService(yield* loadConfig(file, {}), { untilCaughtUp: false, waitsForClusters }).pipe(
    Effect.provide(Logger.layer([Logger.make(({ message }) => void log.push([message].flat().join(" ")))])),
    Effect.provideService(Metric.MetricRegistry, registry)
  )
  /** Reads the status every five seconds. Neither it nor the log may speak of a failover. */
  const watch = Effect.fnUntraced(function*(seconds: number, judge = (_document): void => {}) {
    for (let passed = 0; passed < seconds; passed += 5) {
      const document = yield* Effect.delay(status, "5 seconds")
      assert.deepStrictEqual([...renderStatus(document).split("\n"), ...log].filter((line) => FAILOVER.test(line)), [])
      judge(document)
    }
    return yield* status
  })
  return { watch, metrics: Effect.provideService(prometheusText, Metric.MetricRegistry, registry) }
})

const assertReady = (document) => assert.deepStrictEqual(readiness(document).reasons, [])

const listHeadlines = ({ flows }) =>
  flows.flatMap(({ name, summary }) => summary.causes.map(({ headline }) => `${name}: ${headline}`))

const NORTH_OFFLINE = [`sales-north: "north" is offline`, `prices-north: "north" is offline`]

for (
  const [protocol, fail, heal] of [["share", "stopBroker", "startBroker"], ["consumer", "freezeBroker", "thawBroker"]]
) {
  test(`a merged topic needs no attention, and a site that goes offline is only that (${protocol}, ${fail})`, function*() {
    const { centre, file, north } = yield* makeRetailer(protocol)
    const { metrics, watch } = yield* startProcess(file)
    yield* watch(20)
    yield* watch(70, (document) => {
      assert.deepStrictEqual(listHeadlines(document), [])
      assert.deepStrictEqual(document.flows.map(({ processes }) => processes?.length), [1, 1, 1, 1])
    })
    assert.notMatch(yield* metrics, /^onceover_failover_ready/m)

    const failedAtMs = yield* Clock.currentTimeMillis
    north[fail](1)
    north.write("sales", "c")
    centre.write("prices", "q")
    const offline = yield* watch(300, assertReady)
    assert.deepStrictEqual(listHeadlines(offline), NORTH_OFFLINE)
    assert.strictEqual(describeOverall(offline).text, `"north" is offline`)
    assert.match(renderStatus(offline, "brief"), /^sales-north +offline +\S.* [45] min ago +"north" is offline$/m)
    const contact = /^onceover_last_contact_timestamp_seconds\{(?=.*"sales-north")(?=.*"north").*\} (.+)$/m
    // A frozen embedded broker still ends the long polls that it has begun.
    assert.closeTo(Number(contact.exec(yield* metrics)?.[1]), failedAtMs / 1000, 15)

    north[heal](1)
    assert.deepStrictEqual(listHeadlines(yield* watch(150, assertReady)), [])
    assert.deepStrictEqual([centre.read("sales").at(-1), north.read("centre.prices").at(-1)], ["c", "q"])
  })

  test(`a process that starts while a site is offline is soon ready (${protocol}, ${fail})`, function*() {
    const { file, north } = yield* makeRetailer(protocol)
    north[fail](1)
    const { watch } = yield* startProcess(file, protocol === "share")
    yield* watch(10)
    const offline = yield* watch(180, assertReady)
    assert.deepStrictEqual(listHeadlines(offline), NORTH_OFFLINE)
    north[heal](1)
    assert.deepStrictEqual(listHeadlines(yield* watch(150, assertReady)), [])
  })
}

test("a process is not ready if the centre is down, if it reaches no site, or if most sites have trouble", function*() {
  const { centre, file, north, south } = yield* makeRetailer("consumer")
  const { watch } = yield* startProcess(file)
  yield* watch(30)
  centre.stopBroker(1)
  const withoutCentre = yield* watch(90)
  assert.isFalse(readiness(withoutCentre).ready)
  assert.strictEqual(describeOverall(withoutCentre).tone, "bad")
  assert.match(describeOverall(withoutCentre).text, /^the \w+ "centre" is unreachable; 4 of 4 flows/)
  assert.lengthOf(renderStatus(withoutCentre, "brief").match(/^\w+-\w+ +blocked .*"centre"/gm), 4)
  centre.startBroker(1)
  assertReady(yield* watch(90))

  for (const shop of [north, south]) shop.stopBroker(1)
  assert.isFalse(readiness(yield* watch(90)).ready)
  for (const shop of [north, south]) shop.startBroker(1)
  assertReady(yield* watch(90))

  north.append("sales", 0, [{ value: "x".repeat(3_000_000) }])
  const withOneBlocked = yield* watch(75)
  assertReady(withOneBlocked)
  assert.match(listHeadlines(withOneBlocked).join(), /^sales-north: /)
  south.append("sales", 0, [{ value: "x".repeat(3_000_000) }])
  assert.match(
    readiness(yield* watch(75)).reasons.join("\n"),
    /^flow sales-north is blocked[^]*^flow sales-south is blocked/m
  )
})

test("with a single site, a process is ready without that site, but not without the centre", function*() {
  const { centre, file, north } = yield* makeRetailer("consumer", ["north"])
  const { metrics, watch } = yield* startProcess(file)
  yield* watch(30)
  assert.match(yield* metrics, /^onceover_cluster_is_site\{.*"centre".*\} 0$/m)
  north.stopBroker(1)
  assertReady(yield* watch(90))
  north.startBroker(1)
  assertReady(yield* watch(90))
  centre.stopBroker(1)
  assert.isFalse(readiness(yield* watch(90)).ready)
})

test("check --flow needs only that flow's clusters", function*() {
  const { file, north } = yield* makeRetailer("consumer")
  north.stopBroker(1)
  const { json } = yield* runProgram(["check", file, "--flow", "sales-south"], 0)
  assert.deepStrictEqual(json.clusters.map(({ alias }) => alias), ["centre", "south"])
  assert.deepStrictEqual(json.flows.map(({ name }) => name), ["sales-south"])
  assert.notMatch(renderCheck(json), FAILOVER)
  yield* runProgram(["check", file, "--flow", "sales-north"], 1)
  yield* runProgram(["check", file, "--flow", "sales-east"], 2)
  const grants = (yield* runProgram(["check", file, "--flow", "sales-south", "--print-acls"], 0)).json.grants
  assert.sameMembers([...new Set(grants.map(({ cluster }) => cluster))], ["centre", "south"])
})

test("retire says nothing about a failover, nor about the other writers of a site's copies", function*() {
  const { centre, file, north } = yield* makeRetailer("consumer")
  yield* centre.consumeThrough("pricing", "prices", "p")
  yield* Effect.scoped(Effect.flatMap(startProcess(file), ({ watch }) => watch(30)))
  north.write("centre.prices", "x")
  const content = parse(readFileSync(file, "utf8"))
  for (const flow of content.flows) flow.enabled = false
  writeFileSync(file, stringify(content))
  // For the last flow of the merged topic, the copies of the retired one are foreign records.
  for (const flow of ["sales-north", "prices-north", "sales-south"]) {
    const { json } = yield* runProgram(["retire", file, "--flow", flow, "--yes"], 0)
    assert.isTrue(json.deleted)
    assert.deepStrictEqual(json.findingDetails.map(({ code }) => code), ["retired-unmirrored"])
    assert.notMatch(JSON.stringify(json.findingDetails), FAILOVER)
  }
})
