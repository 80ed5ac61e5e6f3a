/**
 * Two sites share a pair of brokers, and one of them rehearses a switch and its return. Then east dies, and both fail over.
 * promtool evaluates the shipped rules on what their processes have exported.
 */
import { execFile } from "node:child_process"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { assert, it, onTestFinished } from "vitest"
import { promtool } from "../../../scripts/deployTools.ts"
import type { PromoteReport } from "../../../src/commands/promote/report.ts"
import { renderRuleTests } from "../../deploy/outages/ruleTests.ts"
import type { Scenario } from "../../deploy/outages/scenarios.ts"
import { parseScrape, type Scrape } from "../../deploy/outages/scrapes.ts"
import { createTopic } from "../../kit/admin.ts"
import { commitOffsets, joinGroup } from "../../kit/groups.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { load } from "../../kit/loader.ts"
import { type Onceover, startOnFile } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { until } from "../../kit/until.ts"
import { onceover } from "../security/securedPair.ts"

const RUN = ["run", "--wait-for-clusters"]

/** Returns the first scrape that has all of these series. */
const scrapeOnce = async (service: Onceover, ...series: ReadonlyArray<RegExp>): Promise<Scrape> => {
  let text = ""
  await until(async () => {
    text = (await service.get("/metrics")).body
    return series.every((pattern) => pattern.test(text))
  }, { what: () => `${series} in ${JSON.stringify(parseScrape(text))}`, everyMs: 1_000, timeoutMs: 150_000 })
  return parseScrape(text)
}

const READY = /^onceover_failover_ready\{flow="[^".]*"\} 1/m
const REVERSE_READY = /^onceover_failover_ready\{flow="[^"]*\.reverse"\} 1/m
const UNPROTECTED = /code="primary-unprotected"/

/** The site's topic and group have its name. */
const startSite = async (east: KafkaCluster, west: KafkaCluster, folder: string, name: string) => {
  await createTopic(east, name)
  await load(east, [{ topic: name, partition: 0, value: "a" }])
  await commitOffsets(east, name, [{ topic: name, partition: 0, offset: 1 }])
  const file = join(folder, `${name}.yaml`)
  const clusters = `--source ${east.bootstrap} --source-alias east --target ${west.bootstrap} --target-alias west`
  await onceover(0, "init", "--for", "recovery", ...clusters.split(" "), "--topic", name, "--out", file)
  const service = await startOnFile(file, RUN)
  onTestFinished(service.dispose)
  return { name, service, file, before: [await scrapeOnce(service, READY)] }
}

type Site = Awaited<ReturnType<typeof startSite>>

const rehearse = async ({ before, file, name, service }: Site, west: KafkaCluster): Promise<void> => {
  await onceover(0, "promote", file, "--to", "west")
  await onceover(0, "reverse", file)
  await (await joinGroup(west, name, name)).leave()
  await load(west, [{ topic: name, partition: 0, value: "b" }])
  before.push(await scrapeOnce(service, READY, REVERSE_READY))
  await onceover(0, "promote", file, "--to", "east")
  await onceover(0, "reverse", file)
  before.push(await scrapeOnce(service, READY, REVERSE_READY, /^onceover_topic_state\{flow="[^".]*",.*"mirroring"/m))
}

const readHeadlines = async ({ url }: Onceover): Promise<ReadonlyArray<string>> =>
  [...(await onceover(0, "status", "--url", url)).matchAll(/^Flow \S+ (.*)/gm)].map(([, headline]) => headline!)

const failOver = async ({ before, file, name, service }: Site) => {
  const down = await scrapeOnce(service, /code="lag-unknown"/, /^onceover_cluster_down.*role="source"\} 1/m)
  const inOutage = await readHeadlines(service)
  const { flows } = JSON.parse(await onceover(0, "promote", file, "--to", "west", "--force", "--json")) as PromoteReport
  const warnings = flows.flatMap(({ findingDetails }) => findingDetails).filter(({ severity }) => severity !== "note")
  const promoted = await scrapeOnce(service, UNPROTECTED)
  const afterward = await readHeadlines(service)
  await service.dispose()
  const restarted = await startOnFile(file, RUN)
  onTestFinished(restarted.dispose)
  const scenario: Scenario = {
    name,
    phases: [
      ...before.map((scrape) => ({ minutes: 20, pods: { a: scrape }, firing: [] })),
      { minutes: 30, pods: { a: down }, firing: ["OnceoverSourceDown"] },
      { minutes: 40, pods: { a: promoted }, firing: ["OnceoverPrimaryUnprotected"] },
      { minutes: 3, pods: {} },
      { minutes: 80, pods: { b: await scrapeOnce(restarted, UNPROTECTED) }, firing: ["OnceoverPrimaryUnprotected"] }
    ],
    fired: { OnceoverSourceDown: 1, OnceoverPrimaryUnprotected: 1 }
  }
  return { scenario, reports: { inOutage, warnings: [...new Set(warnings.map(({ code }) => code))], afterward } }
}

it("a site that has rehearsed gets the same alerts and reports as one that has not", async ({ skip }) => {
  const program = promtool() ?? skip("promtool cannot be fetched")
  const [east, west] = await Promise.all([startCluster({ name: "night-east" }), startCluster({ name: "night-west" })])
  const folder = makeWorkFolder("night")
  onTestFinished(async () => {
    await Promise.all([east.stop(), west.stop()])
    rmSync(folder, { recursive: true })
  })
  const sites = await Promise.all(["plain", "rehearsed"].map((name) => startSite(east, west, folder, name)))
  await rehearse(sites[1]!, west)
  await east.kill("SIGKILL")
  const [plain, rehearsed] = await Promise.all(sites.map(failOver))
  const rules = join(folder, "rules.test.yaml")
  writeFileSync(rules, renderRuleTests([plain!.scenario, rehearsed!.scenario]))
  assert.deepStrictEqual(rehearsed!.reports, plain!.reports)
  assert.match(plain!.reports.afterward.join(), /^has failed over/)
  await promisify(execFile)(program, ["test", "rules", rules])
})
