/** preserve-ids as a process between real brokers. The registries are doubles, except where a real one must refuse. */
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { createTopic, endOffsets } from "../../kit/admin.ts"
import { startApicurio } from "../../kit/apicurio.ts"
import { readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { compare } from "../../kit/compare.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { type Config, mirrorConfig, runOnceover, startOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { errorReply, startRegistry } from "../../kit/registry.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import { avro } from "../../modules/sync/schemas/registries.ts"

const { source, target } = sharedClusters()
const PRESERVE = { "schemas.mode": "preserve-ids", "schemas.sync.interval.seconds": 1 }

const configOf = (east: string, west: string, flow: Config): Config =>
  mirrorConfig(
    source,
    target,
    { "group.id": unique("group"), ...flow },
    {
      clusters: {
        east: { "bootstrap.servers": source.bootstrap, "schema.registry.url": east },
        west: { "bootstrap.servers": target.bootstrap, "schema.registry.url": west }
      }
    }
  )

const startDouble = async () => {
  const registry = await startRegistry()
  onTestFinished(registry.stop)
  return registry
}

const fill = async (name: string): Promise<string> => {
  const topic = unique(name)
  await createTopic(source, topic)
  await load(source, makeRecords({ topic, count: 100, partitions: 1 }))
  return topic
}

it("blocks only the topics that need a failing registry, and resumes by itself", async () => {
  const [east, west] = [await startDouble(), await startDouble()]
  const [typed, plain, conflicting] = await Promise.all([fill("typed"), fill("plain"), fill("conflicting")])
  east.add(`${typed}-value`, avro("Typed"), { id: 7 })
  east.add(`${conflicting}-value`, avro("Ours"), { id: 8 })
  west.add("local", avro("Theirs"), { id: 8 })
  west.intercept = () => errorReply(50001, "store down")
  const config = configOf(east.url, west.url.replace("//", "//me:hunter2@"), {
    ...PRESERVE,
    topics: [typed, plain, conflicting]
  })
  const mirror = await startOnceover({ config })
  onTestFinished(mirror.dispose)
  const wait = (what: string, condition: () => unknown) =>
    until(condition, { timeoutMs: 120_000, what: () => `${what}\n${mirror.output()}` })
  const untilBlocked = (topic: string, reason: string) =>
    wait(
      reason,
      async () =>
        (await mirror.status())?.flows[0]?.partitions.some((one) => one.topic === topic && one.reason?.includes(reason))
    )
  const untilMirrored = (count: number) =>
    wait(`${count} records`, async () => (await mirror.status())?.flows[0]?.totals["recordsMirrored"] === count)

  await untilBlocked(typed, "HTTP 500 (store down)")
  await untilMirrored(100)
  assert.deepStrictEqual(await endOffsets(target, `east.${typed}`), [0])

  west.intercept = () => undefined
  await untilMirrored(200)
  await untilBlocked(conflicting, "translate-ids")
  east.add(`${typed}-value`, avro("Evolved"), { id: 9 })
  await wait(
    "the new version",
    async () => (await mirror.metrics()).get("onceover_schemas_copied_total")?.[0]?.value === 2
  )
  assert.deepStrictEqual(west.ids, { "local": ["1:8"], [`east.${typed}-value`]: ["1:7", "2:9"] })
  const copies = await readTopics(target, [typed, plain, conflicting].map((topic) => `east.${topic}`))
  const result = compare(await readTopics(source, [typed, plain]), copies, { topic: (name) => `east.${name}` })
  assert.deepStrictEqual([copies.length, result.lost, result.altered], [200, [], []])
  assert.notInclude(mirror.output() + (await mirror.get("/status")).body, "hunter2")
})

it("reports that Apicurio cannot keep ids, and registers nothing there", async () => {
  const [east, west, topic] = await Promise.all([startDouble(), startApicurio(), unique("empty")])
  onTestFinished(west.stop)
  await createTopic(source, topic)
  east.add(`${topic}-value`, avro("Order"), { id: 777 })
  const config = configOf(east.url, west.url, { ...PRESERVE, topics: [topic] })
  for (const args of [["check"], ["run", "--until-caught-up"]]) {
    const { code, output } = await runOnceover({ config, args })
    assert.match(output, /does not allow IMPORT mode.*translate-ids/)
    assert.strictEqual(code, 1)
  }
  assert.deepStrictEqual(await (await fetch(`${west.url}/subjects`)).json(), [])
})

it("loads no schema code for a flow without schemas.mode", async () => {
  const config = configOf("http://127.0.0.1:1", "http://127.0.0.1:1", { topics: [await fill("plain")] })
  const hook = `import { registerHooks } from "node:module"
    registerHooks({ load: (url, context, next) => {
      if (/src.(sync.schemas.|service.layers)/.test(url)) console.error("LOADED " + url)
      return next(url, context)
    } })`
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(hook)}` }
  const folder = makeWorkFolder("schemas")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, "flows.json"), JSON.stringify({ ...config, http: { listen: false } }))
  // From the sources, because a bundle has other file names.
  const { code, err } = await runCli(["run", join(folder, "flows.json"), "--until-caught-up"], {
    script: "src/cli/main.ts",
    env,
    timeoutMs: 240_000
  })
  assert.strictEqual(code, 0, err)
  // transformSchemas.ts only decides whether to load the rest.
  assert.sameMembers(err.match(/(?<=LOADED .*\/src\/).*/g)!, ["service/layers.ts", "sync/schemas/transformSchemas.ts"])
})
