/** A source that is older than share groups: Kafka 3.9. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it, onTestFinished } from "vitest"
import { parse } from "yaml"
import { createTopic } from "../../kit/admin.ts"
import { runCli } from "../../kit/cli.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { type Codec, load, makeRecords, openLoader } from "../../kit/loader.ts"
import { assertOrdered, judge, mirrorUntilCaughtUp } from "../../kit/mirror.ts"
import { mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { versions } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { target } = sharedClusters()
const codecs: ReadonlyArray<Codec> = ["none", "gzip", "snappy", "lz4", "zstd"]

describe(`a source of Kafka ${versions.kafkaOld}`, () => {
  let source: KafkaCluster
  beforeAll(async () => {
    source = await startCluster({ name: "old-source", version: versions.kafkaOld })
  })
  afterAll(() => source?.stop())

  it("is mirrored in consumer mode: each record once and in order, aborted ones left out", async () => {
    const topic = unique("old")
    await createTopic(source, topic, { partitions: 2 })
    for (const codec of codecs) {
      await load(source, makeRecords({ topic, count: 200, partitions: 2, prefix: codec }), { codec })
    }
    const loader = await openLoader(source, { transactionalId: unique("t") })
    for (const [prefix, end] of [["bad", "abort"], ["good", "commit"]] as const) {
      await loader.begin()
      await loader.send(makeRecords({ topic, count: 50, partitions: 2, prefix }))
      await loader[end]()
    }
    await loader.close()
    const flow = { topics: [topic], "group.protocol": "consumer", "group.id": unique("old-group"), "tasks.max": 2 }
    await mirrorUntilCaughtUp(source, target, flow)
    assertOrdered((await judge(source, target, [topic])).comparison, 1_050)
    await load(source, makeRecords({ topic, count: 100, partitions: 2, prefix: "later" }))
    await mirrorUntilCaughtUp(source, target, flow)
    assertOrdered((await judge(source, target, [topic])).comparison, 1_150)
  })

  it("gets consumer mode from init, in a file that check and run accept", async () => {
    const topic = unique("first")
    await createTopic(source, topic, { partitions: 2 })
    await load(source, makeRecords({ topic, count: 50, partitions: 2 }))
    const folder = mkdtempSync(join(tmpdir(), "onceover-init-"))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const out = join(folder, "onceover.yaml")
    const clusters = ["--source", source.bootstrap, "--target", target.bootstrap, "--source-alias", "east"]
    const written = await runCli(["init", ...clusters, "--for", "aggregation", "--topic", topic, "--out", out])
    assert.include(written.out, "1 topic, in consumer mode", written.err)
    for (const args of [["check"], ["run", "--until-caught-up"]]) {
      const { code, output } = await runOnceover({ config: parse(readFileSync(out, "utf8")), args })
      assert.strictEqual(code, 0, output)
    }
    assertOrdered((await judge(source, target, [topic])).comparison, 50)
  })

  it("fails check in share mode with advice on group.protocol, and no ACL is blamed", async () => {
    const config = mirrorConfig(source, target, { topics: ["anything"], "group.protocol": "share" })
    const { code, output } = await runOnceover({ config, args: ["check"] })
    assert.strictEqual(code, 1, output)
    assert.match(output, /problem: .*no share groups.*group\.protocol: consumer/)
    assert.notInclude(output, "lacks")
  })

  it("makes run exit with 1 in share mode, with advice to use consumer mode", async () => {
    const config = mirrorConfig(source, target, { topics: ["anything"], "group.protocol": "share" })
    const { code, output } = await runOnceover({ config })
    assert.strictEqual(code, 1, output)
    assert.match(output, /no share groups.*group\.protocol: consumer/)
  })
})
