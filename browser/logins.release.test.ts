/** The page of a process that logs in to real brokers, and whose group and application both use the classic protocol. */
import { assert, layer } from "@effect/vitest"
import { Effect, Layer } from "effect"
import { readFileSync, writeFileSync } from "node:fs"
import { createTopic } from "../test/kit/admin.ts"
import { commitOffsets, joinGroup } from "../test/kit/groups.ts"
import { type KafkaCluster, startClusters } from "../test/kit/kafka.ts"
import { load } from "../test/kit/loader.ts"
import { Chromium, startProcess, TIMEOUT_MS } from "./process.ts"
import { launch } from "./stand.ts"

const PASSWORD = "tiger-lily-4711"
const WRONG_PASSWORD = "snapdragon-0815"

const WITH_LOGINS = {
  listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
  properties: {
    "listener.name.sasl.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.sasl.plain.sasl.jaas.config":
      `org.apache.kafka.common.security.plain.PlainLoginModule required user_mirror="${PASSWORD}";`
  }
} as const

const logIn = ({ listeners }: KafkaCluster) => ({
  "bootstrap.servers": listeners["SASL"],
  "security.protocol": "SASL_PLAINTEXT",
  "sasl.mechanism": "PLAIN",
  "sasl.username": "mirror",
  "sasl.password": PASSWORD
})

const FLOW = {
  name: "standby",
  source: "east",
  target: "west",
  topics: ["orders"],
  "replication.policy": "identity",
  "group.protocol": "consumer",
  "group.membership": "classic",
  "sync.group.offsets.enabled": true,
  "sync.group.offsets.interval.seconds": 2
}

layer(Layer.effect(Chromium, launch), { excludeTestServices: true })("the page", (it) => {
  it.effect(
    "shows a classic group as ready, names a login that fails, and has no password",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const [east, west] = (yield* Effect.acquireRelease(
          Effect.promise(() => startClusters(["east", "west"].map((name) => ({ name, ...WITH_LOGINS })))),
          (clusters) => Effect.promise(() => Promise.all(clusters.map((one) => one.stop())))
        )) as [KafkaCluster, KafkaCluster]
        yield* Effect.acquireRelease(
          Effect.promise(async () => {
            await createTopic(east, "orders", { partitions: 1 })
            await load(
              east,
              Array.from({ length: 20 }, (_, n) => ({ topic: "orders", partition: 0, value: `order ${n}` }))
            )
            await commitOffsets(east, "billing", [{ topic: "orders", partition: 0, offset: 12 }])
            return joinGroup(east, "billing", "orders")
          }),
          (member) => Effect.promise(member.leave)
        )
        const clusters = { east: logIn(east), west: logIn(west) }
        const { expectPages, process, run } = yield* startProcess({ clusters, flows: [FLOW] })
        const ready = [/work\?\s+Ready/, /billing\s+yes\s/, /Nothing needs to be done/]
        const texts = yield* expectPages("logins-ready", ...ready, /Mirrored\s+20\n/)

        const reload = (text: string) =>
          Effect.promise(() => {
            writeFileSync(process.configFile, text)
            return process.kill("SIGHUP")
          })
        const valid = readFileSync(process.configFile, "utf8")
        yield* reload(valid.replace(PASSWORD, WRONG_PASSWORD))
        const failing = yield* expectPages("logins-failing", /The login to the source "east" fails/)
        assert.notMatch(failing.join(), /Nothing needs to be done|work\?\s+Ready/)
        const shown = [...texts, ...failing, yield* run("status", "--json")].join()
        for (const password of [PASSWORD, WRONG_PASSWORD]) assert.notInclude(shown, password)

        yield* reload(valid)
        yield* expectPages("logins-restored", ...ready)
      })),
    TIMEOUT_MS
  )
})
