/**
 * Sites on real brokers that a real earlier release harms. On the pair of `startEarlierPair`, each test does one harm, with a file of its own.
 *
 * `startHarmedSite` has 0.11.0 harm one site in six ways, and then upgrades it. Two things are imitated there: the registries are
 * the kit's doubles, and a DeleteRecords request takes the place of the day after which the broker would delete the merged topic's copies.
 */
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, type TestContext } from "vitest"
import { encodePrefix } from "../../../src/mirror/transforms/fields/wireFormat.ts"
import { allow, authorizer } from "../../kit/acls.ts"
import { createTopic, createTopics, deleteRecords, endOffsets, topicConfigs } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { commitOffsets, committedOffsets } from "../../kit/groups.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { startConsumer } from "../../kit/liveClients.ts"
import { type Bootstrap, load, openLoader } from "../../kit/loader.ts"
import { untilApplied } from "../../kit/metadataLog.ts"
import { type Config, type Onceover, runOnceover, startOnceover, type StartOptions } from "../../kit/onceover.ts"
import { makeWorkFolder, versions } from "../../kit/paths.ts"
import { type RegistryDouble, startRegistry } from "../../kit/registry.ts"
import { buildRelease, type Release } from "../../kit/releases.ts"
import { configureUser, login, requireScram, runKafkaTools } from "../../kit/scram.ts"
import { until } from "../../kit/until.ts"
import { startSecuredPair } from "../security/securedPair.ts"
import type { Installation } from "./changelog.ts"

export const WAIT = { everyMs: 1_000, timeoutMs: 120_000 }
const DAY_MS = 86_400_000
/** A busy broker can take long to load its coordinators. */
const RUN = ["run", "--wait-for-clusters"]

export const CARD = "4111111111111111"
/** `MaskJson` fails on it, because NaN is not JSON. */
export const BROKEN_ORDER = `{"card":"${CARD}","total":NaN}`
export const USER_SCHEMA = JSON.stringify({ type: "record", name: "User", fields: [{ name: "name", type: "string" }] })

export interface Site {
  readonly east: KafkaCluster
  readonly west: KafkaCluster
  readonly eastRegistry: RegistryDouble
  readonly westRegistry: RegistryDouble
}

export const produce = (cluster: Bootstrap, topic: string, ...values: ReadonlyArray<string | Buffer>) =>
  load(cluster, values.map((value) => ({ topic, partition: 0, value })))

export const readValues = async (cluster: Bootstrap, topic: string): Promise<ReadonlyArray<string>> =>
  (await readTopics(cluster, [topic])).map(({ value }) => String(value))

export const untilValues = (cluster: Bootstrap, topic: string, expected: ReadonlyArray<string>) => {
  let found: ReadonlyArray<string> = []
  return until(
    async () => (found = await readValues(cluster, topic)).toSorted().join() === expected.toSorted().join(),
    {
      ...WAIT,
      what: () => `${topic} to have [${expected}], and not [${found}]`
    }
  )
}

/** What an application has that keeps each key's last value. */
export const readTable = async (cluster: Bootstrap, topic: string): Promise<Record<string, string | null>> =>
  Object.fromEntries((await readTopics(cluster, [topic])).map(({ key, value }) => [key, value && String(value)]))

export const startEarlierPair = async (release: Release, { isOpenByDefault = false } = {}) => {
  const pair = await startSecuredPair({ eastVersion: versions.kafka, isOpenByDefault })
  return { ...pair, earlierProgram: await buildRelease(release, pair.folder) }
}

export type EarlierPair = Awaited<ReturnType<typeof startEarlierPair>>

/** The flow is named after its topic. */
export const makeTopicFlow = (name: string, settings: Config = {}): Config => ({
  name,
  source: "east",
  target: "west",
  topics: [name],
  "group.id": `onceover-${name}`,
  ...settings
})

export const makePairConfig = ({ east, west }: EarlierPair, name: string, settings: Config): Config => ({
  clusters: {
    east: { "bootstrap.servers": east.bootstrap },
    west: { "bootstrap.servers": west.bootstrap }
  },
  flows: [makeTopicFlow(name, settings)]
})

export const makeInstallation = (pair: EarlierPair, { onTestFinished, task }: TestContext) => {
  const configFile = join(pair.folder, `${task.id}.yaml`)
  const adapt: Installation["adapt"] = (line) =>
    line.replace("east-1:9092", pair.east.bootstrap).replace("west-1:9092", pair.west.bootstrap)
  /** Returns the output of the earlier release. */
  const runEarlier = async (config: Config, args = [...RUN, "--until-caught-up"]): Promise<string> => {
    const { code, output } = await runOnceover({
      // The file outlives this run, and another test may have its port by then.
      config: { ...config, http: { listen: false } },
      args,
      file: configFile,
      program: pair.earlierProgram,
      timeoutMs: 2 * WAIT.timeoutMs
    })
    assert.strictEqual(code, 0, output)
    return output
  }
  const startService = async (config: Config, options: Pick<StartOptions, "program"> = {}): Promise<Onceover> => {
    const service = await startOnceover({ ...options, config, args: RUN, file: configFile })
    onTestFinished(service.dispose)
    await service.untilRunning(WAIT.timeoutMs)
    return service
  }
  const edit = (config: Config): void => {
    const { http } = JSON.parse(readFileSync(configFile, "utf8")) as Config
    writeFileSync(configFile, JSON.stringify({ ...config, http }))
  }
  return { adapt, configFile, edit, runEarlier, startService }
}

export const stop = async (service: Onceover): Promise<void> => {
  await service.kill("SIGTERM")
  await service.exit()
}

/** Runs the indexer's instance on west until it has read this page. Returns all that it has read. */
export const runIndexer = async ({ west }: Site, lastPage: string): Promise<ReadonlyArray<string>> => {
  const instance = await startConsumer(west, "east.pages", "indexer")
  await until(() => instance.values.includes(lastPage), { ...WAIT, what: `the indexer to read ${lastPage}` })
    .finally(instance.stop)
  return instance.values
}

const MERGE = {
  transforms: ["merge"],
  "transforms.merge.type": "RegexRouter",
  "transforms.merge.regex": ".*-sales",
  "transforms.merge.replacement": "sales"
}

/** Each flow is named after its harm's topic. Only `pages` leaves its replicas to the default. */
export const makeConfig = ({ east, eastRegistry, west, westRegistry }: Site, ofPages: Config = {}): Config => {
  const makeFlow = (name: string, settings: Config = {}) => ({
    name,
    source: "east",
    target: "west",
    topics: [name],
    "group.id": `onceover-${name}`,
    "group.protocol": "consumer",
    ...name === "pages" ? {} : { "replication.factor": 2 },
    ...settings
  })
  return {
    clusters: {
      east: { ...login(east, "mirror"), "schema.registry.url": eastRegistry.url },
      west: { "bootstrap.servers": west.bootstrap, "schema.registry.url": westRegistry.url }
    },
    flows: [
      makeFlow("pages", ofPages),
      makeFlow("payments", { "group.protocol": "share" }),
      makeFlow("cards", {
        transforms: ["mask"],
        "transforms.mask.type": "MaskJson",
        "transforms.mask.fields": "card",
        "errors.deadletterqueue.topic.name": "cards-dead-letters",
        "errors.deadletterqueue.topic.replication.factor": 2
      }),
      makeFlow("depot", { topics: ["depot-.*"], ...MERGE }),
      makeFlow("shop", { topics: ["shop-.*"], ...MERGE }),
      makeFlow("users", { "schemas.mode": "translate-ids" })
    ]
  }
}

/** Returns the time at which the indexer's instance on west was stopped. */
const moveStoppedInstance = async (site: Site): Promise<Date> => {
  const { east, west } = site
  await produce(east, "pages", "first")
  await untilValues(west, "east.pages", ["first"])
  await runIndexer(site, "first")
  const stoppedAt = new Date()
  await produce(east, "pages", "missed")
  await commitOffsets(east, "indexer", [{ topic: "pages", partition: 0, offset: 2 }])
  await untilValues(west, "east.pages", ["first", "missed"])
  const { offset } = (await readTopics(west, ["east.pages"])).at(-1)!
  const readOffset = async () =>
    (await committedOffsets(west, "indexer", [{ topic: "east.pages", partition: 0 }])).get("east.pages-0") ?? 0
  await until(async () => await readOffset() > offset, { ...WAIT, what: "group sync to move the indexer" })
  return stoppedAt
}

const mirrorAbortedRecord = async ({ east, west }: Site): Promise<void> => {
  await produce(east, "payments", "committed")
  const loader = await openLoader(east, { transactionalId: "payments" })
  await loader.begin()
  await loader.send([{ topic: "payments", partition: 0, value: "aborted" }])
  await loader.abort()
  await loader.close()
  await untilValues(west, "east.payments", ["committed", "aborted"])
}

const deadLetterCard = async ({ east, west }: Site): Promise<void> => {
  await produce(east, "cards", `{"card":"${CARD}","total":1}`, BROKEN_ORDER)
  await untilValues(west, "cards-dead-letters", [BROKEN_ORDER])
}

const expireMergedCopies = async ({ east, west }: Site): Promise<void> => {
  const hasDepotRetention = async () => (await topicConfigs(west, "sales")).get("retention.ms") === `${DAY_MS}`
  await until(hasDepotRetention, { ...WAIT, what: "the depot's flow to create sales" })
  await createTopic(east, "shop-sales", { configs: { "retention.ms": `${30 * DAY_MS}` } })
  await load(east, [{ topic: "shop-sales", partition: 0, value: "old sale", timestamp: Date.now() - 2 * DAY_MS }])
  // The broker may delete this copy before a consumer can read it, so the wait is for the record's offset and its marker's.
  await until(async () => (await endOffsets(west, "sales"))[0]! >= 2, { ...WAIT, what: "the old sale's copy" })
  await until(hasDepotRetention, { ...WAIT, what: "sales to keep the depot's retention" })
  await deleteRecords(west, "sales", 0, (await endOffsets(west, "sales"))[0]!)
  await produce(east, "shop-sales", "new sale")
  await produce(east, "depot-sales", "depot's sale")
  await untilValues(west, "sales", ["new sale", "depot's sale"])
}

const mirrorHiddenId = async ({ east, eastRegistry, west }: Site): Promise<void> => {
  const { id } = eastRegistry.add("users-value", { schema: USER_SCHEMA })
  const value = Buffer.concat([encodePrefix(id), Buffer.from("\x0aalice")])
  await produce(east, "users", value)
  await untilValues(west, "east.users", [String(value)])
}

const startSite = async (folder: string): Promise<Site> => {
  const [east, west] = await startClusters([
    {
      name: "harmed-east",
      listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
      properties: { ...authorizer, ...requireScram("SASL") }
    },
    { name: "harmed-west", brokers: 2, properties: { "default.replication.factor": "1" } }
  ]) as [KafkaCluster, KafkaCluster]
  await runKafkaTools(folder, [configureUser(east, "mirror")])
  await untilApplied(east)
  await allow(east, "mirror", [["ALL", "TOPIC", "*"], ["READ", "GROUP", "*"], ["DESCRIBE", "CLUSTER", "kafka-cluster"]])
  await createTopics(east, [
    ...["pages", "payments", "cards", "users"].map((topic) => ({ topic })),
    { topic: "depot-sales", configs: { "retention.ms": `${DAY_MS}` } }
  ])
  const [eastRegistry, westRegistry] = [await startRegistry(undefined, "karapace"), await startRegistry()]
  eastRegistry.readable = /^$/
  westRegistry.add("other-value", { schema: JSON.stringify("string") })
  return { east, west, eastRegistry, westRegistry }
}

/** Returns once this release runs the site's flows. `onStop` gets each thing that must be stopped afterwards. */
export const startHarmedSite = async (onStop: (stop: () => unknown) => void) => {
  const folder = makeWorkFolder("harmed")
  onStop(() => rmSync(folder, { recursive: true, force: true }))
  const program = await buildRelease("0.11.0", folder)
  const site = await startSite(folder)
  for (const part of Object.values(site)) onStop(() => part.stop())
  const config = makeConfig(site)

  const earlier = await startOnceover({ config, program })
  onStop(earlier.dispose)
  await earlier.untilRunning(WAIT.timeoutMs)
  const [indexerStoppedAt] = await Promise.all([
    moveStoppedInstance(site),
    mirrorAbortedRecord(site),
    deadLetterCard(site),
    expireMergedCopies(site),
    mirrorHiddenId(site)
  ]).catch((cause) => {
    throw new Error(`0.11.0 did not do the harm. Its log is\n${earlier.output()}`, { cause })
  })

  const { code, output } = await runOnceover({ config, args: ["check", "--all"] })
  assert.strictEqual(code, 1, output)
  assert.include(output, "[share-mode-unsafe]")
  await allow(site.east, "mirror", [["ALTER_CONFIGS", "GROUP", "onceover-payments"]])
  await earlier.kill("SIGTERM")
  await earlier.exit()
  const service = await startOnceover({ config })
  onStop(service.dispose)
  await service.untilRunning(WAIT.timeoutMs)
  return { ...site, indexerStoppedAt, service }
}
