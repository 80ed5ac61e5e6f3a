/** Applications move one by one under constant load, by the commands that `plan` prints (docs/guides/move.md). */
import { execFile } from "node:child_process"
import { appendFileSync, rmSync } from "node:fs"
import { delimiter, join } from "node:path"
import { promisify } from "node:util"
import { assert, beforeAll, it, onTestFinished } from "vitest"
import { createTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { startCli } from "../../kit/cli.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { unique } from "../../kit/names.ts"
import { makeWorkFolder, projectRoot } from "../../kit/paths.ts"
import { type ApplicationSpec, SteadyApplication } from "../../kit/steadyApplication.ts"
import { until } from "../../kit/until.ts"

const PARTITIONS = 2
const TIMEOUT_MS = 300_000
/** A last resort for about twenty commands in a row. Each has its own timeout, which reports what it waited for. */
const TEST_TIMEOUT_MS = 4 * TIMEOUT_MS

// Every `plan` and `promote` reads all groups of a cluster, so on the shared clusters their cost would depend on other tests.
let east: KafkaCluster
let west: KafkaCluster
beforeAll(async () => {
  ;[east, west] = await startClusters([{ name: "east" }, { name: "west" }]) as [KafkaCluster, KafkaCluster]
  return () => Promise.all([east.stop(), west.stop()])
})

/** Runs a line as an operator would paste it. It must succeed. */
const paste = (line: string): Promise<string> => {
  const env = { ...process.env, PATH: [join(projectRoot, "bin"), process.env["PATH"]].join(delimiter) }
  return promisify(execFile)("sh", ["-c", `exec ${line}`], { env, timeout: TIMEOUT_MS }).then(
    ({ stdout }) => stdout,
    ({ message, stdout }: Error & { readonly stdout: string }) => assert.fail(`${message}\n${stdout}`)
  )
}

/** Runs the service with the file that `init` writes, and returns the file's path. */
const startMirror = async (topics: ReadonlyArray<string>): Promise<string> => {
  const folder = makeWorkFolder("one-at-a-time")
  const file = join(folder, "onceover.yaml")
  const selection = topics.map((topic) => `--topic ${topic}`).join(" ")
  await paste(
    `onceover init --source ${east.bootstrap} --target ${west.bootstrap} --for migration ${selection} --out ${file}`
  )
  appendFileSync(file, "http: { listen: false }\n")
  const service = startCli(["run", file], { timeoutMs: TEST_TIMEOUT_MS })
  onTestFinished(async () => {
    service.signal("SIGTERM")
    await service.end
    rmSync(folder, { recursive: true })
  })
  await until(async () => (await readTopics(west, topics)).length > 0, {
    what: "the first copies",
    timeoutMs: TIMEOUT_MS
  })
  return file
}

const listCommands = (plan: string): ReadonlyArray<string> => plan.match(/(?<=^ +)onceover .*/gm) ?? []

/** The commands for an application's group and its output. Null unless the plan has all of them. */
const findCommands = (plan: string, { input, name, output }: ApplicationSpec): ReadonlyArray<string> | null => {
  const options = [
    ...input === undefined ? [] : [`--group ${name} `],
    ...output === undefined ? [] : [`--topic ${output} `]
  ]
  const found = options.flatMap((option) => listCommands(plan).find((line) => line.includes(option)) ?? [])
  return found.length === options.length ? found : null
}

const awaitProgress = (applications: ReadonlyArray<SteadyApplication>) =>
  Promise.all(applications.map(({ spec, values }) => {
    const before = values.length
    return until(() => values.length > before, { what: `${spec.name} to process more records`, timeoutMs: 120_000 })
  }))

it("moves a chain of three applications and two more groups, and each processes every record once", async () => {
  const [orders, invoices] = [unique("orders"), unique("invoices")]
  await createTopics(east, [orders, invoices].map((topic) => ({ topic, partitions: PARTITIONS })))
  const make = (name: string, spec: Partial<ApplicationSpec>) =>
    new SteadyApplication({ name: unique(name), partitions: PARTITIONS, ...spec })
  const shop = make("shop", { output: orders })
  const billing = make("billing", { input: orders, output: invoices })
  const mailer = make("mailer", { input: invoices })
  const audit = make("audit", { input: invoices, protocol: "consumer" })
  const search = make("search", { input: orders })
  const all = [shop, billing, mailer, audit, search]
  onTestFinished(async () => void await Promise.all(all.map((one) => one.stop())))
  await Promise.all(all.map((one) => one.start(east)))
  await awaitProgress(all)
  const file = await startMirror([orders, invoices])

  let plan = await paste(`onceover plan ${file}`)
  assert.include(plan, "0 of 2 topics, 0 of 4 groups")
  for (const { spec } of [mailer, audit]) assert.include(plan, `${spec.name}@127.0.0.1`)
  assert.match(plan, new RegExp(`${orders} +mirroring +\\d+ s ago +${shop.spec.name} `))

  const moved: Array<SteadyApplication> = []
  while (moved.length < all.length) {
    const next = all.find((one) => !moved.includes(one) && findCommands(plan, one.spec) !== null) ?? assert.fail(plan)
    await next.stop()
    for (const command of findCommands(plan, next.spec) ?? []) await paste(command)
    await next.start(west)
    moved.push(next)
    plan = await paste(`onceover plan ${file}`)
    assert.notMatch(plan, /problem:|risk:|warning:/, plan)
    await awaitProgress(all)
  }
  assert.sameOrderedMembers(moved, [mailer, audit, billing, search, shop])
  assert.include(plan, "2 of 2 topics, 4 of 4 groups")
  assert.isNotEmpty(listCommands(plan))
  for (const command of listCommands(plan)) await paste(command)

  await shop.stop()
  const hasAll = ({ values }: SteadyApplication) => new Set(values).size === shop.values.length
  await until(() => all.every(hasAll), { what: "every application to process the last records", timeoutMs: 120_000 })
  const expected = shop.values.toSorted()
  for (const { spec, values } of all) assert.deepStrictEqual(values.toSorted(), expected, spec.name)
  for (const topic of [orders, invoices]) {
    assert.deepStrictEqual((await readTopics(west, [topic])).map(({ value }) => String(value)).toSorted(), expected)
  }
})
