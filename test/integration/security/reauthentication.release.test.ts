/** Brokers that let a SASL session live for a few seconds (connections.max.reauth.ms), under mirrors at steady load. */
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { createTopic } from "../../kit/admin.ts"
import { type KafkaCluster, startClusters } from "../../kit/kafka.ts"
import { assertExact } from "../../kit/mirror.ts"
import { type Config, mirrorConfig, startOnceover } from "../../kit/onceover.ts"
import { unique } from "../../kit/shared.ts"
import { abortedTransactions } from "../../kit/transactions.ts"
import { until } from "../../kit/until.ts"
import { metric, startFeed, untilMirrored } from "../../kit/mirrorRun.ts"

const SESSION_MS = 3_000
/** So many sessions end, one after the other, on each connection that is in use all the time. */
const SESSIONS = 3

const BEARER = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"

let source: KafkaCluster
let target: KafkaCluster

const spec = (name: string) => ({
  name,
  listeners: [{ name: "SHORT", protocol: "SASL_PLAINTEXT" }] as const,
  properties: {
    "listener.name.short.sasl.enabled.mechanisms": "PLAIN,OAUTHBEARER",
    "listener.name.short.oauthbearer.sasl.jaas.config": `${BEARER} required unsecuredLoginStringClaim_sub="broker";`,
    "listener.name.short.plain.sasl.jaas.config":
      "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"secret\";",
    "listener.name.short.connections.max.reauth.ms": String(SESSION_MS)
  }
})

beforeAll(async () => {
  const both = await startClusters([spec("sessions-source"), spec("sessions-target")])
  source = both[0] as KafkaCluster
  target = both[1] as KafkaCluster
})
afterAll(async () => {
  await Promise.all([source, target].map((cluster) => cluster?.stop()))
})

const password: Config = { "sasl.mechanism": "PLAIN", "sasl.username": "alice", "sasl.password": "secret" }
/**
 * A session ends with its token, too. A fifth of a token's life is left when the next one is taken: were that less than a
 * second, the broker would be asked to renew a session twice within one, and refuse.
 */
const token: Config = {
  "sasl.mechanism": "OAUTHBEARER",
  "sasl.jaas.config": `${BEARER} required unsecuredLoginStringClaim_sub="alice" unsecuredLoginLifetimeSeconds="8";`
}

const secured = (cluster: KafkaCluster, login: Config): Config => ({
  "bootstrap.servers": cluster.listeners["SHORT"],
  "security.protocol": "SASL_PLAINTEXT",
  ...login
})

describe("SASL sessions that end all the time", () => {
  it.each([
    { mode: "share", by: "password", login: password },
    { mode: "consumer", by: "password", login: password },
    { mode: "share", by: "token", login: token },
    { mode: "consumer", by: "token", login: token }
  ])("cost a mirror in $mode mode that logs in by $by nothing", async ({ login, mode }) => {
    const topic = unique(`sessions-${mode}`)
    const places = { topic, targetTopic: `east.${topic}` }
    await createTopic(source, topic, { partitions: 3 })
    await createTopic(target, places.targetTopic, { partitions: 3 })
    const flow = { topics: [topic], "group.protocol": mode, "group.id": topic, "exactly.once.fallback": "fail" }
    const mirror = await startOnceover({
      config: mirrorConfig(source, target, flow, {
        clusters: { east: secured(source, login), west: secured(target, login) },
        log: { level: "debug" }
      })
    })
    try {
      await mirror.untilRunning()
      const feed = await startFeed(source, target, { ...places, partitions: 3 })
      const started = performance.now()
      await until(() => performance.now() - started > SESSIONS * SESSION_MS, {
        what: "the sessions to end",
        timeoutMs: 2 * SESSIONS * SESSION_MS
      })
      const sent = await feed.stop()
      assertExact(await untilMirrored(source, target, places, [mirror]), sent)
      const cost = {
        redelivered: await metric(mirror, "onceover_records_redelivered_total"),
        prevented: await metric(mirror, "onceover_duplicates_prevented_total"),
        aborted: await abortedTransactions(target, [places.targetTopic])
      }
      assert.deepStrictEqual(cost, { redelivered: 0, prevented: 0, aborted: 0 })
    } finally {
      await mirror.dispose()
    }
  })
})
