/** Every shape of remedy that is one of Kafka's own tools, run with that tool. */
import { execFile } from "node:child_process"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { Effect } from "effect"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { fetchStartedOffsets } from "../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets, deleteGroup } from "../../../src/kafka/admin/groups.ts"
import { aclKey } from "../../../src/sync/acls/acl.ts"
import { fetchAcls } from "../../../src/sync/acls/aclRequests.ts"
import type { CommandWords } from "../../../src/flow/findings/commandText.ts"
import type { Finding } from "../../../src/flow/findings/finding.ts"
import type { PromoteReport } from "../../../src/commands/promote/report.ts"
import {
  alterGroup,
  alterTopic,
  createTopic,
  createTopics,
  deleteRecords,
  groupConfigs,
  growTopic,
  listTopics,
  topicConfigs
} from "../../kit/admin.ts"
import type { Plain } from "../../kit/configFile.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import { type Bootstrap, load, makeRecords } from "../../kit/loader.ts"
import { makeWorkFolder, projectRoot } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"
import { runWords, succeed } from "../../modules/commands/operator.ts"
import { configureUser, login } from "../../kit/scram.ts"
import { asSuperUser, setAcls, startSecuredPair } from "../security/securedPair.ts"

const [HOUR, YEAR] = ["3600000", "31536000000"]

/** `folder` has the files that the command names. */
const runTool = (folder: string, [tool, ...args]: CommandWords) =>
  promisify(execFile)(join(projectRoot, "scripts/kafka.sh"), [tool!.replace(/^kafka-|\.sh$/g, ""), ...args], {
    cwd: folder
  })

const listCommands = (findings: ReadonlyArray<Finding>) =>
  findings.flatMap(({ remedies }) => remedies.flatMap(({ command }) => command === undefined ? [] : [command]))

const writeFlow = (folder: string, clusters: Plain, settings: Plain) => {
  const name = unique("remedies")
  const file = join(folder, `${name}.yaml`)
  const flow = {
    name,
    source: "east",
    target: "west",
    "group.id": name,
    "group.protocol": "consumer",
    "replication.policy": "identity",
    "tasks.max": 1,
    // The tests share clusters, so the risks that one of them leaves must not stop another's commands.
    "failover.strict": false,
    ...settings
  }
  writeFileSync(file, JSON.stringify({ clusters, flows: [flow], http: { listen: false }, log: { level: "error" } }))
  const toWords = (line: string) => ["onceover", ...line.split(" "), file]
  /**
   * Waits until a dry run reports exactly these findings, each as "code subject", among those with these codes. Brokers learn of
   * a change a moment after the tool has ended.
   */
  const awaitFindings = async (line: string, codes: RegExp, ...expected: ReadonlyArray<string>) => {
    const nameOf = ({ code, subject }: Finding) => `${code} ${subject.name}`
    let all: ReadonlyArray<Finding> = []
    const select = () =>
      all.filter(({ code }) => codes.test(code)).toSorted((a, b) => nameOf(a).localeCompare(nameOf(b)))
    await until(async () => {
      const { out } = await Effect.runPromise(runWords(toWords(`${line} --dry-run --json`)))
      all = (JSON.parse(out) as PromoteReport).flows.flatMap(({ findingDetails }) => findingDetails)
      return select().map(nameOf).join() === expected.join()
    }, { what: () => `[${expected}] in\n${all.map((one) => `${nameOf(one)}: ${one.message}`).join("\n")}` })
    return select()
  }
  return { awaitFindings, run: (line: string) => Effect.runPromise(succeed(toWords(line))) }
}

it.concurrent("the group tools delete the offsets that only the target has, and keep the others", async ({ onTestFinished }) => {
  const { source, target } = sharedClusters()
  const folder = makeWorkFolder("remedies")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const topics = ["kept", "dropped", "dropped-too"].map((name) => unique(name))
  const groups = [["consumer", unique("consumer")], ["share", unique("share")]] as const
  const commit = async (cluster: Bootstrap, names: ReadonlyArray<string>) => {
    const offsets = names.flatMap((topic) => [0, 1].map((partition) => ({ topic, partition, offset: 1, metadata: "" })))
    for (const [kind, id] of groups) await asSuperUser(cluster, (admin) => alterGroupOffsets(admin, id, kind, offsets))
  }
  await createTopics(source, topics.map((topic) => ({ topic, partitions: 4 })))
  await load(source, topics.flatMap((topic) => [...makeRecords({ topic, count: 8, partitions: 4 })]))
  const clusters = { east: { "bootstrap.servers": source.bootstrap }, west: { "bootstrap.servers": target.bootstrap } }
  const { awaitFindings, run } = writeFlow(folder, clusters, { topics, groups: groups.map(([, id]) => id) })
  await run("run --until-caught-up")
  await Promise.all([commit(source, topics.slice(0, 1)), commit(target, topics)])
  // Only a consumer group can delete the offsets of single partitions.
  const surplus = [2, 3].map((partition) => ({ topic: topics[0]!, partition, offset: 1, metadata: "" }))
  await asSuperUser(target, (admin) => alterGroupOffsets(admin, groups[0][1], "consumer", surplus))

  const findings = await awaitFindings(
    "promote",
    /only-on-target/,
    ...groups.map(([, id]) => `offsets-only-on-target ${id}`)
  )
  assert.include(listCommands(findings)[0]!, `${topics[0]}:2,3`)
  await Promise.all(listCommands(findings).map((command) => runTool(folder, command)))
  await awaitFindings("promote", /only-on-target/)
  for (const [kind, id] of groups) {
    const left = await asSuperUser(target, (admin) => fetchStartedOffsets(admin, id, kind))
    assert.deepStrictEqual([...left.values()].map(({ offset, topic }) => [topic, offset]), [
      [topics[0], 1],
      [topics[0], 1]
    ])
  }
})

it.concurrent("the tools move groups past purged records, start a deleted group over, and copy a group's configs", async ({ onTestFinished }) => {
  const { source, target } = sharedClusters()
  const folder = makeWorkFolder("remedies")
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const [topic, slow, workers, deleted] = [unique("purged"), unique("slow"), unique("workers"), unique("deleted")]
  const groups = [["consumer", slow], ["share", workers], ["consumer", deleted]] as const
  const configs = { "share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "45000" }
  await createTopic(source, topic)
  await load(source, makeRecords({ topic, count: 8 }))
  const position = { topic, partition: 0, offset: 1, metadata: "" }
  for (const [kind, id] of groups) await asSuperUser(source, (admin) => alterGroupOffsets(admin, id, kind, [position]))
  await alterGroup(source, workers, configs)
  const clusters = { east: { "bootstrap.servers": source.bootstrap }, west: { "bootstrap.servers": target.bootstrap } }
  const settings = { topics: [topic], groups: groups.map(([, id]) => id), "sync.group.offsets.enabled": true }
  const { awaitFindings, run } = writeFlow(folder, clusters, settings)
  await run("run --until-caught-up")
  await deleteRecords(source, topic, 0, 5)
  await asSuperUser(source, (admin) => deleteGroup(admin, deleted))

  const findings = await awaitFindings(
    "promote",
    /^group-/,
    `group-config-differs ${workers}`,
    `group-only-on-target ${deleted}`,
    `group-reads-deleted ${slow}`,
    `group-reads-deleted ${workers}`
  )
  await Promise.all(findings.map(({ remedies }) => runTool(folder, remedies.find(({ command }) => command)!.command!)))
  await awaitFindings("promote", /^group-/)
  const offsets = await Promise.all(
    groups.map(([kind, id]) => asSuperUser(target, (admin) => fetchStartedOffsets(admin, id, kind)))
  )
  assert.deepStrictEqual(offsets.map((found) => [...found.values()].map(({ offset }) => offset)), [[5], [5], []])
  assert.include(Object.fromEntries(await groupConfigs(target, workers)), configs)
})

describe.concurrent("on secured clusters,", () => {
  let pair: Awaited<ReturnType<typeof startSecuredPair>>

  beforeAll(async () => {
    pair = await startSecuredPair()
    const { east, runTools, west } = pair
    await runTools([configureUser(east, "admin"), configureUser(west, "admin"), configureUser(west, "mirror")])
  })
  afterAll(() => pair?.stop())

  const changeAcls = (cluster: Bootstrap, api: "CreateAcls" | "DeleteAcls", acls: ReadonlyArray<string>) =>
    asSuperUser(cluster, (admin) => setAcls(admin, api, acls.map(parseAcl)))
  const addAcls = (cluster: Bootstrap, ...acls: ReadonlyArray<string>) => changeAcls(cluster, "CreateAcls", acls)

  const filterExisting = async (cluster: Bootstrap, acls: ReadonlyArray<string>) => {
    const keys = new Set((await asSuperUser(cluster, fetchAcls))!.map(aclKey))
    return acls.filter((acl) => keys.has(aclKey(parseAcl(acl))))
  }

  /** Creates a topic, and mirrors it with a flow of its own. */
  const mirror = async (topic: string, settings: Plain = {}, targetUser = "admin") => {
    const { east, folder, west } = pair
    await createTopic(east, topic, { configs: { "flush.ms": HOUR } })
    await load(east, makeRecords({ topic, count: 3 }))
    const clusters = { east: login(east, "admin"), west: login(west, targetUser) }
    const flow = writeFlow(folder, clusters, { topics: [topic], ...settings })
    await flow.run("run --until-caught-up")
    return flow
  }

  it("kafka-topics.sh and kafka-configs.sh make the changes that the flow is denied", async () => {
    const { east, folder, runTools, west } = pair
    const resources = ["topic clicks", "topic __onceover*", "group *", "transactional-id *", "cluster kafka-cluster"]
    await addAcls(west, ...resources.map((resource) => `ALLOW mirror ALL ${resource}`))
    const { awaitFindings } = await mirror("clicks", { "sync.topic.acls.enabled": false }, "mirror")
    await addAcls(west, "DENY mirror ALTER topic clicks", "DENY mirror ALTER_CONFIGS topic clicks")
    await growTopic(east, "clicks", 3)
    await alterTopic(east, "clicks", { "cleanup.policy": "compact,delete", "flush.ms": null, "segment.ms": HOUR })

    const codes = /^config-(not-synced|pending)|^partitions-/
    const findings = await awaitFindings(
      "promote",
      codes,
      ...Array(3).fill("config-not-synced clicks"),
      "partitions-differ clicks"
    )
    const choose = (text: string, choice: number) =>
      findings.find(({ message }) => message.includes(text))!.remedies[choice]!.command!
    await runTools([choose("cleanup.policy", 0), choose("flush.ms", 0), choose("segment.ms", 1)])
    await runTool(folder, choose("3 partitions", 0))
    await awaitFindings("promote", codes)
    for (const cluster of [east, west]) {
      const configs = await topicConfigs(cluster, "clicks")
      assert.strictEqual(configs.get("cleanup.policy"), "compact,delete")
      assert.notInclude([configs.get("flush.ms"), configs.get("segment.ms")], HOUR)
      assert.strictEqual((await listTopics(cluster)).get("clicks"), 3)
    }
  })

  it("kafka-acls.sh grants the access that is lost, and removes the access that is too wide", async () => {
    const { east, runTools, west } = pair
    const wanted = [
      "ALLOW shop WRITE topic orders",
      "ALLOW shop WRITE transactional-id shop-* 127.0.0.1",
      "ALLOW shop READ group *",
      "DENY shop READ group audit"
    ]
    const unwanted = ["ALLOW * DESCRIBE_CONFIGS topic orders", "DENY shop WRITE topic ord*"] as const
    await addAcls(east, ...wanted, unwanted[0])
    const { awaitFindings } = await mirror("orders")
    await addAcls(east, "DENY * DESCRIBE_CONFIGS topic ord*")
    await addAcls(west, unwanted[1])

    const findings = await awaitFindings("promote", /^access-/, "access-lost User:shop", "access-too-wide User:*")
    await runTools(listCommands(findings))
    await awaitFindings("promote", /^access-/)
    assert.deepStrictEqual(await filterExisting(west, [...wanted, ...unwanted]), wanted)
  })

  // It runs alone, because `sync.acls: all` would copy the ACLs of the other tests.
  it("the tools grant cluster-wide access, and resolve conflicts and revocations", { concurrent: false }, async () => {
    const { east, runTools, west } = pair
    const reads = ["gone", "ops"].map((user) => `ALLOW ${user} READ topic fares`)
    const onCluster = "ALLOW ops DESCRIBE_CONFIGS cluster kafka-cluster"
    await addAcls(east, ...reads, onCluster)
    const { awaitFindings, run } = await mirror("fares", { "sync.acls": "all" })
    await runTools(listCommands(await awaitFindings("promote", /^acl-/, "acl-not-copied User:ops")))
    await awaitFindings("promote", /^acl-/)
    await run("promote")

    await changeAcls(west, "DeleteAcls", reads)
    await alterTopic(east, "fares", { "segment.ms": YEAR })
    await alterTopic(west, "fares", { "segment.ms": HOUR })
    const [apply] = listCommands(await awaitFindings("reverse", /^config-conflict/, "config-conflict fares"))
    await runTools([apply!])
    await awaitFindings("reverse", /^config-conflict/)
    await run("reverse")

    const [gone, kept] = await awaitFindings(
      "promote --to east",
      /^acl-revoked/,
      "acl-revoked User:gone",
      "acl-revoked User:ops"
    )
    await runTools([gone!.remedies[0]!.command!, kept!.remedies[1]!.command!])
    await awaitFindings("promote --to east", /^acl-revoked/)
    for (const cluster of [east, west]) {
      assert.deepStrictEqual(await filterExisting(cluster, [...reads, onCluster]), [reads[1], onCluster])
      assert.strictEqual((await topicConfigs(cluster, "fares")).get("segment.ms"), HOUR)
    }
  })
})
