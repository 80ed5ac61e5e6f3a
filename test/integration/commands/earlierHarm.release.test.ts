/** The changelog's checks for the harm of 0.11.0 and earlier releases. */
import { readFileSync, writeFileSync } from "node:fs"
import { afterAll, assert, beforeAll, it } from "vitest"
import { isPrintedCommand } from "../../../scripts/docs/runbooks/page.ts"
import { withAdmin } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { type Config, untilStatus } from "../../kit/onceover.ts"
import { until } from "../../kit/until.ts"
import { follow, type Installation } from "./changelog.ts"
import {
  BROKEN_ORDER,
  CARD,
  makeConfig,
  produce,
  readValues,
  runIndexer,
  startHarmedSite,
  untilValues,
  USER_SCHEMA,
  WAIT
} from "./harmedSite.ts"

/** The time in the changelog, for which the reader writes another. */
const EXAMPLE_TIME = /\d{4}-\d\d-\d\dT[\d:.]+Z/

const stops: Array<() => unknown> = []
let site: Awaited<ReturnType<typeof startHarmedSite>>

beforeAll(async () => {
  site = await startHarmedSite((stop) => stops.push(stop))
}, 600_000)
afterAll(async () => {
  for (const stop of stops.toReversed()) await stop()
})

const onSite = (): Installation => ({
  configFile: site.service.configFile,
  adapt: (line) =>
    line.replace("west-1:9092", site.west.bootstrap).replace(EXAMPLE_TIME, site.indexerStoppedAt.toISOString())
})

it("finds the copies with one replica, and adds replicas", () =>
  follow("Copies with one replica", onSite(), async ({ run, runNext }) => {
    const countReplicas = () =>
      withAdmin(site.west, async (admin) => {
        const { topics } = await admin.metadata({ topics: ["east.pages"], forceUpdate: true })
        return topics.get("east.pages")!.partitions[0]!.isr.length
      })
    assert.strictEqual(await countReplicas(), 1)
    const report = await runNext()
    assert.match(report, /\[weak-durability\] topic east\.pages /)

    const isRepair = (line: string) => isPrintedCommand(line) && line.includes("reassign.json")
    for (const line of report.split("\n").filter(isRepair)) await run(line)
    await until(async () => await countReplicas() === 2, { ...WAIT, what: "a second replica" })
    assert.notInclude(await run("bin/onceover check onceover.yaml --all"), "weak-durability")
  }))

it.concurrent("finds the group that ran at both sites, which then reads what it has skipped", () =>
  follow("A group that ran at both sites", onSite(), async ({ runNext }) => {
    const { east, service } = site
    await produce(east, "pages", "latest")
    assert.deepStrictEqual(await runIndexer(site, "latest"), ["latest"])
    const isReported = ({ failover }) => failover?.findings.some(({ code }) => code === "group-not-ready")
    await untilStatus(service, isReported)
    assert.match(await runNext(), /\[group-not-ready\] group indexer .*offsets\s+of\s+its\s+own/s)

    const { http } = JSON.parse(readFileSync(service.configFile, "utf8")) as Config
    const config = makeConfig(site, { "groups.exclude": ["indexer", "onceover-.*"] })
    writeFileSync(service.configFile, JSON.stringify({ ...config, http }))
    await service.kill("SIGHUP")
    await untilStatus(service, (flow) => flow.state === "running" && isReported(flow) === false)
    await runNext()
    assert.deepStrictEqual(await runIndexer(site, "latest"), ["missed", "latest"])
  }))

it.concurrent("finds the aborted records, and replaces their copy", () =>
  follow("Aborted records", onSite(), async ({ run, runNext }) => {
    const report = await runNext(1)
    assert.match(report, /0 altered, 1 foreign/)
    assert.match(report, /foreign +target offset \d+/)

    await runNext()
    await untilValues(site.west, "east.payments", await readValues(site.east, "payments"))
    assert.notInclude(await readValues(site.west, "east.payments"), "aborted")
    await run("bin/onceover verify onceover.yaml --topic payments")
  }))

it.concurrent("finds the unmasked dead letters, and deletes them", () =>
  follow("Unmasked dead letters", onSite(), async ({ run, runNext }) => {
    assert.include(await runNext(), CARD)

    await runNext()
    await produce(site.east, "cards", BROKEN_ORDER)
    const letters = await until(async () => {
      const found = await readTopics(site.west, ["cards-dead-letters"])
      return found.some(({ key }) => String(key) === "cards-0@2") && found
    }, { ...WAIT, what: "a new dead-letter record" })
    assert.deepStrictEqual(letters.map(({ value }) => value?.length ?? 0), [0])
    assert.match(await run("bin/onceover verify onceover.yaml --topic cards"), /1 record of cards that were skipped/)
  }))

it.concurrent("finds the copies that a merged topic's retention has deleted, and replays them", () =>
  follow("A merged topic's retention", onSite(), async ({ runNext }) => {
    assert.match(await runNext(1), /\b1 lost/)

    await runNext()
    await untilValues(site.west, "sales", ["new sale", "depot's sale", "old sale", "new sale"])
  }))

it.concurrent("finds the ids from a hidden subject, and replaces their copy", () =>
  follow("Schema ids from a hidden subject", onSite(), async ({ run, runNext }) => {
    const { eastRegistry, west, westRegistry } = site
    const readSchemas = async () =>
      (await readTopics(west, ["east.users"])).map(({ value }) =>
        [...westRegistry.subjects.values()].flat().find(({ id }) => id === value!.readUInt32BE(1))?.schema
      )
    assert.deepStrictEqual(await readSchemas(), ["\"string\""])
    eastRegistry.readable = null
    await until(() => westRegistry.subjects.has("east.users-value"), { ...WAIT, what: "the subject's copy" })
    assert.match(await runNext(1), /\b1 altered/)

    await runNext()
    await until(async () => (await readSchemas()).join() === USER_SCHEMA, { ...WAIT, what: "a copy with the right id" })
    await run("bin/onceover verify onceover.yaml --topic users")
  }))
