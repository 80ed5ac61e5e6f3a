/** Two edges that have the same cluster id, as two containers of one image do. */
import { existsSync, rmSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, it } from "vitest"
import { createTopics } from "../../kit/admin.ts"
import { identityOf, readTopics } from "../../kit/auditor.ts"
import { runCli } from "../../kit/cli.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { mirrorConfig, runOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"

const { source: first, target: hub } = sharedClusters()
const folder = makeWorkFolder("shared-id")
let second: KafkaCluster

beforeAll(async () => {
  const advertised = [Number(first.bootstrap.split(":")[1])]
  const listeners = [{ name: "WRONG", protocol: "PLAINTEXT", advertised }]
  second = await startCluster({ name: "same-id", clusterId: first.clusterId, listeners })
  for (const cluster of [first, second]) await createTopics(cluster, [{ topic: unique("local") }])
})
afterAll(async () => {
  await second?.stop()
  rmSync(folder, { recursive: true })
})

it.each([
  ["recovery", "PLAINTEXT", /same id.*CLUSTER_ID/s],
  ["aggregation", "WRONG", /leads to another cluster.*advertised\.listeners/s]
])("init --for %s refuses the listener %s with a remedy", async (purpose, listener, remedy) => {
  const file = join(folder, `${purpose}.yaml`)
  const addresses = ["--source", first.bootstrap, "--target", second.listeners[listener]]
  const { code, err, out } = await runCli(["init", ...addresses, "--for", purpose, "--out", file])
  assert.notStrictEqual(code, 0)
  assert.match(out + err, remedy)
  assert.isFalse(existsSync(file))
})

it("a hub's flow that has run before the other edge's loses none of that edge's records", async () => {
  const [topic, inbound, outbound] = ["orders", "in", "out"].map(unique)
  const mirror = (source, target, group, more = {}) =>
    runOnceover({
      config: mirrorConfig(source, target, {
        topics: [topic],
        "group.id": group,
        "replication.policy": "identity",
        // The hub's topic has records of its own.
        "on.target.in.use": "continue",
        ...more
      }),
      args: ["run", "--until-caught-up"]
    })
  for (const cluster of [first, hub]) await createTopics(cluster, [{ topic }])
  await load(hub, makeRecords({ topic, count: 5, prefix: "hub" }))
  await load(first, makeRecords({ topic, count: 50, prefix: "edge" }))
  for (const { code, output } of [await mirror(hub, second, outbound), await mirror(first, hub, inbound)]) {
    assert.strictEqual(code, 0, output)
  }

  const blocked = await mirror(hub, second, outbound)
  assert.strictEqual(blocked.code, 1, blocked.output)
  assert.match(blocked.output, /CLUSTER_ID.*provenance.header.enabled: false/)

  const repaired = await mirror(hub, second, outbound, { "provenance.header.enabled": false })
  assert.strictEqual(repaired.code, 0, repaired.output)
  const copies = (await readTopics(second, [topic])).map(identityOf)
  assert.lengthOf(copies, 55)
  assert.deepStrictEqual(copies, (await readTopics(hub, [topic])).map(identityOf))
})
