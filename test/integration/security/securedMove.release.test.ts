/** Applications move from Kafka 3.9 to the pinned Kafka and back, with SCRAM and ACLs, and with only the printed commands. */
import { Effect } from "effect"
import * as fc from "fast-check"
import { afterAll, assert, beforeAll, expect, it, onTestFinished } from "vitest"
import { allows, readGroupOperations, readTopicOperations } from "../../../src/kafka/admin/authorizedOperations.ts"
import {
  aclKey,
  dedupeAcls,
  DESCRIBE,
  describeAcl,
  GROUP_RESOURCE,
  listOperations,
  TOPIC_RESOURCE,
  TRANSACTIONAL_ID_RESOURCE
} from "../../../src/sync/acls/acl.ts"
import { fetchAcls } from "../../../src/sync/acls/aclRequests.ts"
import { AclIndex } from "../../../src/sync/acls/authorizer.ts"
import type { GrantsReport } from "../../../src/commands/check/printAcls.ts"
import type { PromoteReport } from "../../../src/commands/promote/report.ts"
import type { ReverseReport } from "../../../src/commands/reverse/report.ts"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"
import { createTopics, deleteTopics, untilSettled } from "../../kit/admin.ts"
import { startCli } from "../../kit/cli.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import type { KafkaCluster } from "../../kit/kafka.ts"
import { load, openLoader } from "../../kit/loader.ts"
import { configureUser, login } from "../../kit/scram.ts"
import { asSuperUser, consume, onceover, produce, setAcls, startSecuredPair, writeFirstFile } from "./securedPair.ts"
import type { RetireReport } from "../../../src/commands/operate/retire.ts"
import { until } from "../../kit/until.ts"

const USERS = ["shop", "billing", "payments", "streams", "analyst"]
const APPLICATION_ACLS = [
  "ALLOW shop WRITE topic orders",
  "ALLOW shop WRITE topic pii.people",
  "ALLOW billing READ topic orders",
  "ALLOW billing READ group billing",
  "ALLOW payments WRITE topic pay.*",
  "ALLOW payments WRITE transactional-id payments-*",
  "ALLOW streams READ topic orders",
  "ALLOW streams ALL topic counts-*",
  "ALLOW streams ALL group counts*",
  "ALLOW streams ALL transactional-id counts-*",
  "ALLOW analyst READ topic *",
  "DENY analyst READ topic pii.*",
  "ALLOW analyst READ group *"
].map(parseAcl)
const DENIED = /Topic authorization failed/i

let pair: Awaited<ReturnType<typeof startSecuredPair>>

beforeAll(async () => {
  pair = await startSecuredPair()
  const { east, runTools, west } = pair
  await runTools([
    ...[east, west].flatMap((cluster) => ["admin", "mirror"].map((user) => configureUser(cluster, user))),
    ...USERS.map((user) => configureUser(east, user)),
    configureUser(east, "shop", "producer_byte_rate=10485760")
  ])
})
afterAll(() => pair?.stop())

const NAMES = ["a", "ab", "abc", "b", "ba"]
const anyAcl = fc.tuple(
  fc.constantFrom("ALLOW", "ALLOW", "ALLOW", "DENY"),
  fc.constantFrom("mirror", "mirror", "other", "*"),
  fc.constantFrom("ALL", "READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"),
  fc.constantFrom("topic", "topic", "group"),
  fc.constantFrom(...NAMES, "*", "a*", "ab*", "b*", "abcd*"),
  fc.constantFrom("*", "*", "127.0.0.1", "192.0.2.1")
).map((words) => parseAcl(words.join(" ")))

/** A broker reports no other operation if it denies DESCRIBE. Kafka 3.9 reports only the first three of a group's. */
const readDecisions = Effect.fnUntraced(function*(client: Cluster) {
  const decide = (resourceType: number, resourceName: string, reported: unknown, count?: number) =>
    (typeof reported === "number" ? listOperations(resourceType).slice(0, count) : [DESCRIBE]).map((operation) => (
      { resourceType, resourceName, operation, isAllowed: typeof reported === "number" && allows(reported, operation) }
    ))
  const groups = yield* Effect.forEach(NAMES, (name) => readGroupOperations(client, name))
  return [
    ...(yield* readTopicOperations(client, NAMES)).flatMap(({ name, operations }) =>
      decide(TOPIC_RESOURCE, name, operations)
    ),
    ...NAMES.flatMap((name, n) => decide(GROUP_RESOURCE, name, groups[n], 3))
  ]
})

it.each([["east", 1], ["west", 2]] as const)(
  "the decision function agrees with the StandardAuthorizer of %s",
  async (alias, seed) => {
    const cluster = pair[alias]
    await createTopics(cluster, NAMES.map((topic) => ({ topic })))
    const counts = { allowed: 0, denied: 0 }
    await asSuperUser(
      cluster,
      Effect.fnUntraced(function*(admin) {
        const client = yield* makeCluster("user", login(cluster, "mirror"))
        const anyAcls = fc.array(anyAcl, { minLength: 20, maxLength: 30 }).map(dedupeAcls)
        for (const acls of yield* Effect.promise(() => fc.sample(anyAcls, { seed, numRuns: 45 }))) {
          yield* setAcls(admin, "CreateAcls", acls)
          const index = new AclIndex(acls)
          for (const { isAllowed, ...request } of yield* readDecisions(client)) {
            const decided = index.allows({ ...request, principal: "User:mirror", host: "127.0.0.1" })
            assert.strictEqual(
              decided,
              isAllowed,
              `${JSON.stringify(request)} under\n${acls.map(describeAcl).join("\n")}`
            )
            counts[isAllowed ? "allowed" : "denied"]++
          }
          yield* setAcls(admin, "DeleteAcls", acls)
        }
      })
    )
    await deleteTopics(cluster, NAMES)
    assert.isAbove(Math.min(counts.allowed, counts.denied), 500)
  }
)

const transact = async (cluster: KafkaCluster, user: string, transactionalId: string, topic: string, value: string) => {
  const producer = await openLoader(cluster, { transactionalId, properties: login(cluster, user) })
  await producer.begin()
  await producer.send([{ topic, partition: 0, value }])
  await producer.commit()
  await producer.close()
}

/** Every application does its work, with new transactional ids. Each consumer reads exactly this round's record. */
const runApplications = async (cluster: KafkaCluster, round: string): Promise<void> => {
  await Promise.all([
    produce(cluster, "shop", "orders", round),
    produce(cluster, "shop", "pii.people", round),
    transact(cluster, "payments", `payments-${round}`, "pay.cards", round),
    transact(cluster, "streams", `counts-${round}`, "counts-changelog", round)
  ])
  await untilSettled(cluster, ["pay.cards"])
  const read = await Promise.all([
    consume(cluster, "billing", "billing", "orders"),
    consume(cluster, "streams", "counts", "orders"),
    consume(cluster, "analyst", "reports", "pay.cards")
  ])
  assert.deepStrictEqual(read, [[round], [round], [round]])
  await expect(consume(cluster, "analyst", "reports", "pii.people")).rejects.toThrow(DENIED)
}

const assertStandby = (cluster: KafkaCluster) => {
  const stray = [{ topic: "orders", partition: 0, value: "stray" }]
  return Promise.all([
    ...[
      load(cluster, stray, { properties: { ...login(cluster, "shop"), "enable.idempotence": false } }),
      produce(cluster, "streams", "counts-changelog", "stray"),
      consume(cluster, "analyst", "reports", "pii.people")
    ].map((attempt) => expect(attempt).rejects.toThrow(DENIED)),
    // A principal that may write to no topic gets no producer id, which librdkafka treats as fatal.
    expect(produce(cluster, "shop", "orders", "stray")).rejects.toThrow(/purged|fatal|authorization/i)
  ])
}

const listAcls = async (cluster: KafkaCluster) => (await asSuperUser(cluster, fetchAcls))!.map(aclKey).toSorted()

/** The reverse flow cannot run on east without its transactional ids, and cannot sync configs without ALTER_CONFIGS. */
const revokeGrantsForReversal = () =>
  asSuperUser(
    pair.east,
    Effect.fnUntraced(function*(admin) {
      const revoked = (yield* fetchAcls(admin))!.filter((acl) =>
        acl.principal === "User:mirror" &&
        (acl.resourceType === TRANSACTIONAL_ID_RESOURCE || describeAcl(acl).includes("ALTER_CONFIGS"))
      )
      yield* setAcls(admin, "DeleteAcls", revoked)
    })
  )

it("five applications move, fail back and keep working, and only the primary accepts their writes", async () => {
  const { east, runTools, west } = pair
  await createTopics(east, ["orders", "pii.people", "pay.cards", "counts-changelog"].map((topic) => ({ topic })))
  await asSuperUser(east, (admin) => setAcls(admin, "CreateAcls", APPLICATION_ACLS))
  await runApplications(east, "first")

  const file = await writeFirstFile(pair)
  const { grants } = JSON.parse(await onceover(0, "check", file, "--print-acls", "--json")) as GrantsReport
  await runTools(grants.map(({ command }) => command))
  const original = await listAcls(east)
  const service = startCli(["run", file], { timeoutMs: 400_000 })
  onTestFinished(() => service.signal("SIGKILL"))
  await service.saw("copied: ALLOW")

  const [refused] = (JSON.parse(await onceover(1, "promote", file, "--json")) as PromoteReport).flows
  const findings = refused!.findingDetails.filter(({ code, subject }) =>
    subject.kind === "principal" && code !== "acl-not-copied"
  )
  assert.sameMembers(findings.map(({ code, subject }) => `${code} ${subject.name}`), [
    ...USERS.map((user) => `user-missing User:${user}`),
    "access-narrowed User:analyst",
    "quota-differs User:shop"
  ])
  await runTools(findings.flatMap(({ remedies }) => remedies.map(({ command }) => command!)))
  await assertStandby(west)

  const killed = startCli(["promote", file])
  await killed.saw("storing the state")
  killed.signal("SIGKILL")
  await killed.end
  assert.notInclude(await onceover(0, "promote", file), "quota")
  await Promise.all([runApplications(west, "moved"), assertStandby(east)])

  await revokeGrantsForReversal()
  const [blocked] = (JSON.parse(await onceover(1, "reverse", file, "--json")) as ReverseReport).flows
  const lacking = blocked!.findingDetails.filter(({ code }) => code.startsWith("reverse-flow-"))
  assert.sameMembers([...new Set(lacking.map(({ code }) => code))], ["reverse-flow-blocked", "reverse-flow-limited"])
  const [, ...advised] = lacking.flatMap(({ remedies }) => remedies)[0]!.command!
  const needed = JSON.parse(await onceover(0, ...advised, "--json")) as GrantsReport
  await runTools(needed.grants.filter(({ cluster }) => cluster === "east").map(({ command }) => command))
  assert.notInclude(await onceover(0, "reverse", file), "reverse-flow-")
  await onceover(0, "promote", file, "--to", "east")
  await Promise.all([runApplications(east, "returned"), assertStandby(west)])
  assert.deepStrictEqual(await listAcls(east), original)

  service.signal("SIGTERM")
  const { err, out } = await service.end
  assert.notMatch(out + err, /AUTHORIZATION_FAILED/)
  const retired = JSON.parse(
    await onceover(0, "retire", file, "--flow", refused!.name, "--yes", "--json")
  ) as RetireReport
  await runTools(retired.writeBlocks.flatMap(({ commands }) => commands))
  await until(() => produce(west, "shop", "orders", "unblocked"), { what: "the write blocks to be gone" })
})
