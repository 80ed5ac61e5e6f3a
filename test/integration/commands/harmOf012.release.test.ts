/**
 * The changelog's checks for the harm of 0.12.0. In each test the real 0.12.0 does one harm, with a file of its own. Both clusters have
 * allow.everyone.if.no.acl.found=true.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, expect, it } from "vitest"
import { isPrintedCommand } from "../../../scripts/docs/runbooks/page.ts"
import { allow, deny, undeny } from "../../kit/acls.ts"
import { createTopic, createTopics, deleteTopics } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { type Bootstrap, load } from "../../kit/loader.ts"
import { type Config, runOnceover } from "../../kit/onceover.ts"
import { configureUser, login, toProperties } from "../../kit/scram.ts"
import { until } from "../../kit/until.ts"
import { consume } from "../security/securedPair.ts"
import { follow } from "./changelog.ts"
import {
  CARD,
  type EarlierPair,
  makeInstallation,
  makePairConfig,
  makeTopicFlow,
  produce,
  readTable,
  readValues,
  startEarlierPair,
  stop,
  untilValues,
  WAIT
} from "./harmedSite.ts"

const DENIED = /Topic authorization failed/i

let pair: EarlierPair

beforeAll(async () => {
  pair = await startEarlierPair("0.12.0", { isOpenByDefault: true })
  const users = ["mirror", "payroll", "marketing"]
  await pair.runTools([
    configureUser(pair.west, "admin"),
    ...[pair.east, pair.west].flatMap((cluster) => users.map((user) => configureUser(cluster, user)))
  ])
}, 600_000)
afterAll(() => pair.stop())

/** Returns the settings of a flow whose module has this function. */
const writeModule = (name: string, transform: string): Config => {
  const path = join(pair.folder, `${name}.mjs`)
  writeFileSync(path, `export const transform = ${transform}\n`)
  return { transforms: [name], [`transforms.${name}.type`]: "module", [`transforms.${name}.path`]: path }
}

it.concurrent("finds the records that were written after a promotion, and restores the current values", async (context) => {
  const { east, west } = pair
  const site = makeInstallation(pair, context)
  const topics = ["orders", "prices"]
  const config = {
    clusters: { east: login(east, "mirror"), west: login(west, "mirror") },
    flows: [makeTopicFlow("orders", { topics, "replication.policy": "identity", "group.protocol": "consumer" })]
  }
  const write = (cluster: Bootstrap, count: number, value: string) =>
    load(
      cluster,
      topics.flatMap((topic) => Array.from({ length: count }, (_, n) => ({ topic, partition: 0, key: `k${n}`, value })))
    )
  await createTopics(east, [{ topic: "orders" }, { topic: "prices", configs: { "cleanup.policy": "compact" } }])
  await write(east, 1_200, "mirrored")
  await site.runEarlier(config)
  await write(east, 12, "stranded")
  await site.runEarlier(config, ["promote", "--force"])
  await write(west, 1, "current")
  const { output: unharmed } = await runOnceover({ config, args: ["verify", "--topic", "orders"] })
  assert.match(unharmed, /\b0 lost.*12 records are not mirrored yet/)
  const onControlTopic = [["ALL", "TOPIC", "__onceover_control_orders"]] as const
  await deny(west, "mirror", onControlTopic)
  assert.match(await site.runEarlier(config), /tracked only until this process stops.*TOPIC_AUTHORIZATION_FAILED/)
  for (const topic of topics) assert.propertyVal(await readTable(west, topic), "k0", "stranded")

  await undeny(west, "mirror", onControlTopic)
  await site.startService(config)
  await follow("Records written after a promotion", site, async ({ run, runNext }) => {
    assert.match(await runNext(1), /lost +source offsets 1200 to 1211/)
    assert.lengthOf((await runNext()).match(/^k\d+\tstranded$/gm) ?? [], 12)

    await write(west, 1, "current")
    await runNext()
    await runNext()
    const count = async (cluster: Bootstrap, topic: string, value: string) =>
      (await readValues(cluster, topic)).filter((one) => one === value).length
    for (const topic of topics) {
      await until(async () => await count(east, topic, "current") === 2, { ...WAIT, what: `${topic} on east` })
      for (const cluster of [east, west]) assert.propertyVal(await readTable(cluster, topic), "k0", "current")
      assert.strictEqual(await count(west, topic, "stranded"), 12)
    }
    assert.strictEqual(await count(east, "orders", "stranded"), 12)
    assert.strictEqual(await count(east, "prices", "stranded"), 24)
    await run("bin/onceover verify onceover.yaml")
  })
})

it.concurrent("finds the mask that never applied, and replaces its copy", async (context) => {
  const site = makeInstallation(pair, context)
  const maskTopic = (pattern: string) =>
    makePairConfig(pair, "cards", {
      transforms: ["mask"],
      "transforms.mask.type": "MaskJson",
      "transforms.mask.fields": "card",
      "transforms.mask.predicate": "cards",
      predicates: ["cards"],
      "predicates.cards.type": "TopicNameMatches",
      "predicates.cards.pattern": pattern
    })
  await createTopic(pair.east, "cards")
  await produce(pair.east, "cards", `{"card":"${CARD}","total":1}`)
  await site.runEarlier(maskTopic("cards"))
  assert.include((await readValues(pair.west, "east.cards")).join(), CARD)

  await follow("A mask that never applied", site, async ({ run, runNext }) => {
    assert.match(await runNext(1), /\[mask-hides-nothing\] .*cards/)

    await site.startService(maskTopic("east[.]cards"))
    assert.match(await runNext(1), /NOT proven absent: card[^]*\b1 altered/)

    await runNext()
    await untilValues(pair.west, "east.cards", [`{"total":1}`])
    assert.include(await run("bin/onceover verify onceover.yaml --topic cards --absent card"), "Absent: card")
  })
})

it.concurrent("finds the tombstones from an undefined value, and replaces their copy", async (context) => {
  const site = makeInstallation(pair, context)
  const unwrap = "({ value: JSON.stringify(JSON.parse(record.value).payload) })"
  const settings = writeModule("unwrap", `(record) => ${unwrap}`)
  const config = makePairConfig(pair, "profiles", settings)
  await createTopic(pair.east, "profiles", { configs: { "cleanup.policy": "compact" } })
  const values = [`{"payload":{"tier":1}}`, `{"ping":true}`]
  await load(pair.east, values.map((value) => ({ topic: "profiles", partition: 0, key: "alice", value })))
  await site.runEarlier(config)
  assert.deepStrictEqual(await readTable(pair.west, "east.profiles"), { alice: null })

  await follow("Tombstones from an undefined value", site, async ({ run, runNext }) => {
    const verify = (exitCode: number) => run("bin/onceover verify onceover.yaml --topic profiles", exitCode)
    assert.match(await runNext(1), /transform "unwrap" failed on offset 1 of profiles/)
    site.edit(makePairConfig(pair, "profiles", { ...settings, "errors.tolerance": "all" }))
    assert.match(await verify(1), /stale +key "alice"/)

    writeModule("unwrap", `(record) => "payload" in JSON.parse(record.value) ? ${unwrap} : null`)
    await site.startService(config)
    assert.match(await verify(1), /stale +key "alice"/)
    await runNext()
    await untilValues(pair.west, "east.profiles", [`{"tier":1}`])
    assert.deepStrictEqual(await readTable(pair.west, "east.profiles"), { alice: `{"tier":1}` })
    await verify(0)
  })
})

it.concurrent("finds the excluded history in a refilled copy, and starts the flow afresh", async (context) => {
  const { east, west } = pair
  const site = makeInstallation(pair, context)
  const startAt = (start: string) => makePairConfig(pair, "events", { "auto.offset.reset": start })
  await createTopic(east, "events")
  await produce(east, "events", "excluded")
  await site.runEarlier(startAt("latest"))
  const beganAt = new Date()
  await produce(east, "events", "wanted")
  await site.runEarlier(startAt("latest"))
  assert.deepStrictEqual(await readValues(west, "east.events"), ["wanted"])
  await deleteTopics(west, ["east.events"])
  // With --until-caught-up, 0.12.0 often fails before a refill.
  const earlier = await site.startService(startAt("latest"), { program: pair.earlierProgram })
  await untilValues(west, "east.events", ["excluded", "wanted"])
  await stop(earlier)

  const service = await site.startService(startAt("latest"))
  await follow("Excluded history in a refilled copy", site, async ({ run, runNext }) => {
    const note = /a\s+replay\s+or\s+refill\s+has\s+also\s+mirrored\s+earlier\s+records/
    assert.match(await runNext(), note)

    await stop(service)
    await runNext()
    await runNext()
    await site.startService(startAt(beganAt.toISOString()))
    await untilValues(west, "east.events", ["wanted"])
    assert.notMatch(await run("bin/onceover verify onceover.yaml --all"), note)
  })
})

it.concurrent("finds another flow's login on a copy, and revokes it", async (context) => {
  const { east, west } = pair
  const site = makeInstallation(pair, context)
  const owners = Object.entries({ salaries: "payroll", clicks: "marketing" })
  const config = {
    clusters: Object.fromEntries(
      owners.flatMap(([, user]) => [[`east-${user}`, login(east, user)], [`west-${user}`, login(west, user)]])
    ),
    flows: owners.map(([topic, user]) =>
      makeTopicFlow(topic, { source: `east-${user}`, target: `west-${user}`, "replication.policy": "identity" })
    )
  }
  await createTopics(east, owners.map(([topic]) => ({ topic })))
  for (const [topic, user] of owners) {
    await allow(east, user, [["ALL", "TOPIC", topic]])
    await produce(east, topic, "first")
    writeFileSync(join(pair.folder, `west-${user}-admin.properties`), toProperties("admin"))
  }
  await site.runEarlier(config)
  assert.deepStrictEqual(await consume(west, "marketing", "before", "salaries"), ["first"])

  await site.startService(config)
  await follow("Another flow's login on a copy", site, async ({ run, runNext, shell }) => {
    const report = await runNext()
    assert.match(report, /\[protection-incomplete\] User:marketing may do anything with .*salaries/)

    const isRepair = (line: string) => isPrintedCommand(line) && line.includes("--remove")
    for (const line of report.split("\n").filter(isRepair)) await run(line)
    await pair.runTools(shell.takeToolCalls())
    assert.notInclude(await run("bin/onceover check onceover.yaml --all"), "protection-incomplete")

    await produce(east, "salaries", "second")
    await untilValues(west, "salaries", ["first", "second"])
    assert.deepStrictEqual(await consume(west, "payroll", "after", "salaries"), ["first", "second"])
    await expect(consume(west, "payroll", "after", "clicks")).rejects.toThrow(DENIED)
    for (const topic of ["salaries", "__onceover_ledger_salaries", "__onceover_offsets_salaries"]) {
      await expect(consume(west, "marketing", "after", topic)).rejects.toThrow(DENIED)
    }
  })
})

it.concurrent("finds a key in two partitions, and places the copy by key", async (context) => {
  const site = makeInstallation(pair, context)
  const settings = writeModule("lower", "(record) => ({ ...record, key: String(record.key).toLowerCase() })")
  const countPartitions = async () =>
    new Set((await readTopics(pair.west, ["east.users"])).map(({ partition }) => partition)).size
  await createTopic(pair.east, "users", { partitions: 2 })
  await load(pair.east, ["Alice", "ALICE"].map((key, partition) => ({ topic: "users", partition, key, value: key })))
  await site.runEarlier(makePairConfig(pair, "users", settings))
  assert.strictEqual(await countPartitions(), 2)

  const service = await site.startService(makePairConfig(pair, "users", { ...settings, partitioning: "source" }))
  await follow("A key in two partitions", site, async ({ run, runNext }) => {
    site.edit(makePairConfig(pair, "users", { ...settings, partitioning: "key" }))
    assert.match(await runNext(1), /misplaced +target partition \d offset 0/)

    await service.kill("SIGHUP")
    await until(() => service.output().includes("a key would be in two partitions"), { ...WAIT, what: service.output })
    await runNext()
    await untilValues(pair.west, "east.users", ["Alice", "ALICE"])
    assert.strictEqual(await countPartitions(), 1)
    await run("bin/onceover verify onceover.yaml --topic users")
  })
})
