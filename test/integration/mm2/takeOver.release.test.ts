/** A MirrorMaker 2 file as the configuration, on real brokers: it mirrors, and resumes where MirrorMaker stopped. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { createTopic, deleteRecords, endOffsets } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { commitOffsets, readAsGroup } from "../../kit/groups.ts"
import { load, type LoadRecord, makeRecords } from "../../kit/loader.ts"
import { type MirrorMaker, startMirrorMaker } from "../../kit/mirrorMaker.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { until } from "../../kit/until.ts"

const { source, target } = sharedClusters()

/** An offset as MirrorMaker's source connector stores it (Kafka 4.3.1). */
const position = (
  offsetsTopic: string,
  topic: string,
  partition: number,
  offset: number | null,
  cluster = "east"
): LoadRecord => ({
  topic: offsetsTopic,
  partition: 0,
  key: JSON.stringify(["MirrorSourceConnector", { cluster, partition, topic }]),
  value: offset === null ? null : JSON.stringify({ offset })
})

const properties = (topic: string, more: ReadonlyArray<string>): string =>
  [
    "# a file as they are found",
    "clusters = east, west",
    `east.bootstrap.servers = ${source.bootstrap}`,
    `west.bootstrap.servers = ${target.bootstrap}`,
    "east->west.enabled = true",
    `east->west.topics = ${topic}`,
    "replication.factor = 1",
    "offset.storage.replication.factor = 1",
    "sync.topic.acls.enabled = false",
    "emit.heartbeats.enabled = false",
    "west.producer.compression.type = zstd",
    "dedicated.mode.enable.internal.rest = true",
    "tasks.max = 2",
    // A ledger of its own: all tests share the target.
    `east->west.name = ${unique("flow")}`,
    `east->west.group.id = ${unique("g-mm2")}`,
    "http.listen = false",
    ...more
  ].join("\n")

const withFile = async (text: string, use: (path: string) => Promise<void>): Promise<void> => {
  const folder = mkdtempSync(join(tmpdir(), "onceover-mm2-"))
  try {
    const path = join(folder, "mm2.properties")
    writeFileSync(path, text)
    await use(path)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

const run = async (path: string): Promise<string> => {
  const end = await runCli(["run", path, "--until-caught-up"], { timeoutMs: 120_000 })
  assert.strictEqual(end.code, 0, end.out + end.err)
  return end.out
}
const valuesOf = async (topic: string, alias = "east"): Promise<ReadonlyArray<string>> =>
  (await readTopics(target, [`${alias}.${topic}`])).map(({ value }) => value?.toString().split("|")[0] ?? "null")

describe("run mm2.properties", () => {
  it("mirrors from the beginning where MirrorMaker has never run, in order; verify takes the file too", async () => {
    const topic = unique("mm2")
    await createTopic(source, topic)
    await load(source, makeRecords({ topic, count: 300 }))
    await withFile(properties(topic, [`offset.storage.topic = ${unique("none")}`]), async (path) => {
      assert.include(await run(path), "nothing to take over from MirrorMaker 2")
      assert.deepStrictEqual(await valuesOf(topic), Array.from({ length: 300 }, (_, n) => `${topic}:${n}`))
      const verified = await runCli(["verify", path], { timeoutMs: 120_000 })
      assert.strictEqual(verified.code, 0, verified.out + verified.err)
    })
  })

  it("resumes into the topics that source.cluster.alias names, and continues after deleted records", async () => {
    const topic = unique("mm2")
    const offsetsTopic = unique("mm2-offsets")
    const records = [...makeRecords({ topic, count: 30 })]
    await createTopic(source, topic)
    await load(source, records)
    await createTopic(target, `site.${topic}`)
    await load(target, records.slice(0, 10).map((record) => ({ ...record, topic: `site.${topic}` })))
    await createTopic(target, offsetsTopic)
    await load(target, [position(offsetsTopic, topic, 0, 9, "site")])
    await deleteRecords(source, topic, 0, 20)
    const more = [`offset.storage.topic = ${offsetsTopic}`, "source.cluster.alias = site", "west->east.enabled = false"]
    await withFile(properties(topic, more), async (path) => {
      assert.match(await run(path), /10 to 19/)
      const expected = records.map((_, n) => `${topic}:${n}`).toSpliced(10, 10)
      assert.deepStrictEqual(await valuesOf(topic, "site"), expected)
    })
  })

  for (const protocol of ["consumer", "share"] as const) {
    it(`resumes once where MirrorMaker stopped, and from the beginning in partitions without an offset (${protocol})`, async () => {
      const topic = unique("mm2")
      const offsetsTopic = unique("mm2-offsets")
      await createTopic(source, topic, { partitions: 3 })
      await createTopic(target, offsetsTopic)
      const records = [...makeRecords({ topic, count: 300, partitions: 3 })]
      await load(source, records)
      const mirrored = records.filter((_, n) => n % 3 < 2 && Math.floor(n / 3) <= (n % 3 === 0 ? 59 : 5))
      await createTopic(target, `east.${topic}`, { partitions: 3 })
      await load(target, mirrored.map((record) => ({ ...record, topic: `east.${topic}` })))
      await load(target, [
        position(offsetsTopic, topic, 0, 10),
        position(offsetsTopic, topic, 1, 5),
        position(offsetsTopic, topic, 2, 7),
        position(offsetsTopic, topic, 0, 59),
        position(offsetsTopic, topic, 2, null),
        position(offsetsTopic, "of another flow", 0, 3),
        { topic: offsetsTopic, partition: 0, key: "[\"MirrorHeartbeatConnector\",{}]", value: "{\"offset\":0}" }
      ])
      const more = [`offset.storage.topic = ${offsetsTopic}`, `east->west.group.protocol = ${protocol}`]
      await withFile(properties(topic, more), async (path) => {
        assert.include(await run(path), "resumes where MirrorMaker 2 stopped: 2 partitions")
        const expected = Array.from({ length: 300 }, (_, n) => `${topic}:${n}`)
        assert.deepStrictEqual((await valuesOf(topic)).toSorted(), expected.toSorted())
        if (protocol === "share") return
        assert.include(await run(path), "already has committed offsets")
        assert.strictEqual((await valuesOf(topic)).length, expected.length)
      })
    })
  }
})

describe("run with a connector's configuration", () => {
  it("resumes from workers on the source, and ignores auto.offset.reset as MirrorMaker does", async () => {
    const [topic, quiet, offsetsTopic] = [unique("mm2"), unique("quiet"), unique("workers")]
    const records = [...makeRecords({ topic, count: 9 })]
    for (const name of [topic, quiet, offsetsTopic]) await createTopic(source, name)
    await load(source, [...records, ...makeRecords({ topic: quiet, count: 3 })])
    await createTopic(target, `east.${topic}`)
    await load(target, records.slice(0, 4).map((record) => ({ ...record, topic: `east.${topic}` })))
    await load(source, [position(offsetsTopic, topic, 0, 3)])
    const lines = [
      "connector.class = org.apache.kafka.connect.mirror.MirrorSourceConnector",
      "source.cluster.alias = east",
      `target.cluster.alias = ${unique("west")}`,
      `source.cluster.bootstrap.servers = ${source.bootstrap}`,
      `target.cluster.bootstrap.servers = ${target.bootstrap}`,
      `producer.override.bootstrap.servers = ${target.bootstrap}`,
      `topics = ${topic}, ${quiet}`,
      `offset.storage.topic = ${offsetsTopic}`,
      "auto.offset.reset = latest",
      "heartbeats.replication.enabled = false",
      "http.listen = false"
    ]
    await withFile(lines.join("\n"), async (path) => {
      assert.include(await run(path), "auto.offset.reset is not applied")
      assert.deepStrictEqual(await valuesOf(topic), records.map((_, n) => `${topic}:${n}`))
      assert.lengthOf(await valuesOf(quiet), 3)
    })
  })
})

describe("a take-over from the real MirrorMaker 2", () => {
  // One MirrorMaker serves both policies: it knows the source under two aliases.
  const mirrorOf = (policy: string) => {
    const [alias, topic] = [unique("site"), unique("trips")]
    return { policy, alias, topic, copy: policy === "Identity" ? topic : `${alias}.${topic}` }
  }
  const mirrors = [mirrorOf("Default"), mirrorOf("Identity")]
  const partitions = 2
  const [MIRRORED, TOTAL] = [200, 260]
  const settings: Record<string, string> = {
    clusters: [...mirrors.map(({ alias }) => alias), "west"].join(", "),
    "west.bootstrap.servers": target.bootstrap,
    "emit.heartbeats.enabled": "false",
    "emit.checkpoints.enabled": "false",
    "sync.topic.acls.enabled": "false",
    "offset.storage.partitions": "2",
    "status.storage.partitions": "1",
    "heartbeats.replication.enabled": "false",
    "replication.factor": "1"
  }
  for (const { alias, policy, topic } of mirrors) {
    settings[`${alias}.bootstrap.servers`] = source.bootstrap
    settings[`${alias}->west.enabled`] = "true"
    settings[`${alias}->west.topics`] = topic
    settings[`${alias}->west.replication.policy.class`] = `org.apache.kafka.connect.mirror.${policy}ReplicationPolicy`
  }
  const text = Object.entries({ ...settings, "http.listen": "false" }).map((entry) => entry.join(" = ")).join("\n")
  let maker: MirrorMaker | undefined
  afterAll(() => maker?.stop())

  beforeAll(async () => {
    for (const { topic } of mirrors) {
      await createTopic(source, topic, { partitions })
      await load(source, makeRecords({ topic, count: MIRRORED, partitions }))
    }
    maker = await startMirrorMaker({ ...settings, "west.plugin.discovery": "service_load" })
    const countCopies = (copy: string) =>
      endOffsets(target, copy).then((ends) => ends.reduce((a, b) => a + b, 0), () => 0)
    for (const { copy } of mirrors) {
      await until(async () => await countCopies(copy) === MIRRORED, {
        timeoutMs: 240_000,
        everyMs: 500,
        what: () => `${copy}: ${maker?.output()}`
      })
    }
  }, 900_000)

  it(
    "waits until it has stopped, continues exactly under both policies, and promotes without a skip",
    () =>
      withFile(text, async (path) => {
        const onceover = async (code: number, command: string, ...args: ReadonlyArray<string>) => {
          const end = await runCli([command, path, ...args], { timeoutMs: 120_000 })
          assert.strictEqual(end.code, code, `${command}: ${end.out}${end.err}`)
          return end.out + end.err
        }
        assert.include(await onceover(1, "run", "--until-caught-up"), "MirrorMaker 2 is still running")
        await maker?.stop("SIGTERM")
        // Each group has read this many records of each partition: some of MirrorMaker's copies, all of them, and later ones.
        const groups = [40, 100, 110].map((read) => ({ read, id: unique("app") }))
        for (const { topic } of mirrors) {
          await load(source, makeRecords({ topic, from: MIRRORED, count: TOTAL - MIRRORED, partitions }))
          for (const { id, read } of groups) {
            await commitOffsets(source, id, [0, 1].map((partition) => ({ topic, partition, offset: read })))
          }
        }
        const checked = await onceover(0, "check")
        assert.lengthOf(checked.match(/would resume where MirrorMaker 2 stopped: 2 partitions/g) ?? [], 2)
        assert.notInclude(checked, "oldest records")
        await run(path)
        // MirrorMaker's copies have no exact offsets, so the group that lags among them may read some again.
        await onceover(0, "promote", "--allow", "group-rereads")
        for (const { copy, topic } of mirrors) {
          const all = Array.from({ length: TOTAL }, (_, n) => `${topic}:${n}`)
          assert.sameMembers((await readTopics(target, [copy])).map(identityOf), all)
          await Promise.all(groups.map(async ({ id, read }) => {
            const got = (await readAsGroup(target, id, copy, partitions)).map(identityOf)
            const unread = all.slice(read * partitions)
            if (read * partitions < MIRRORED) assert.includeMembers(got, unread)
            else assert.sameMembers(got, unread)
          }))
        }
      })
  )
})
