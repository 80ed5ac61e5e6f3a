/** A classic group's member logs in through librdkafka, on a link that drops connections during the login. */
import { afterAll, assert, beforeAll, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import type { MembershipError } from "../../../src/kafka/group/errors.ts"
import { classicMembership } from "../../../src/kafka/group/membership/classicMembership.ts"
import { librdkafkaConf } from "../../../src/kafka/group/membership/librdkafkaConf.ts"
import { saslAuthenticate } from "../../../src/kafka/wire/messages/saslAuthenticate.ts"
import { saslHandshake } from "../../../src/kafka/wire/messages/saslHandshake.ts"
import { createTopic } from "../../kit/admin.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { startRelay } from "../../kit/relay.ts"
import { unique } from "../../kit/shared.ts"

const TOPIC = "orders"
const PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"

let kafka: KafkaCluster
beforeAll(async () => {
  kafka = await startCluster({
    name: "logins",
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
    properties: {
      "listener.name.sasl.sasl.enabled.mechanisms": "PLAIN",
      "listener.name.sasl.plain.sasl.jaas.config": `${PLAIN} required user_mirror="secret";`
    }
  })
  await createTopic(kafka, TOPIC)
})
afterAll(() => kafka?.stop())

/** Joins a group, and waits for its partition. The link drops at every second request with this API key, three times at most. */
const join = Effect.fnUntraced(function*(key: number, password: string) {
  let [seen, drops] = [0, 0]
  const withholds = (_: string, frame: Buffer): boolean => {
    if (frame.readInt16BE() !== key || seen++ % 2 === 1 || drops === 3) return false
    drops++
    relay.reset()
    return true
  }
  const relay = yield* Effect.acquireRelease(
    Effect.promise(() => startRelay({ bootstrap: kafka.listeners["SASL"]! }, { withholds })),
    ({ close }) => Effect.sync(close)
  )
  const settings = {
    "bootstrap.servers": relay.bootstrap,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": "mirror",
    "sasl.password": password
  }
  const groupId = unique("group")
  const assigned = yield* Deferred.make<void, MembershipError>()
  const member = yield* classicMembership({
    conf: librdkafkaConf(settings, { groupId, metadataRefreshMs: 1_000, member: "1" }),
    connectTimeoutMs: 60_000,
    pollIntervalMs: 50
  })(
    { groupId, revokeTimeoutMs: 1_000, closeTimeoutMs: 1_000 },
    {
      assigned: () => Effect.asVoid(Deferred.succeed(assigned, undefined)),
      revoked: () => Effect.void,
      lost: () => Effect.void,
      failed: (error) => Effect.asVoid(Deferred.fail(assigned, error))
    }
  )
  yield* member.subscribe([TOPIC])
  yield* Deferred.await(assigned)
  return drops
}, Effect.scoped)

const STEPS = [saslHandshake, saslAuthenticate].map(({ key, name }) => [name, key] as const)

it.live.each(STEPS)(
  "a member whose connections drop during %s connects again",
  ([, key]) => Effect.map(join(key, "secret"), (drops) => assert.isAtLeast(drops, 2))
)

it.live.each(STEPS)(
  "a wrong password is reported after a connection has dropped during %s",
  ([, key]) =>
    Effect.map(
      Effect.flip(join(key, "wrong")),
      ({ message }) => assert.include(message, "Invalid username or password")
    )
)
