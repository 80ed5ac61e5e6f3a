/** Kafka 3.9 ("east") and the pinned Kafka ("west"), with SCRAM and an authorizer, and the clients that use them. */
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect, type Scope } from "effect"
import { assert } from "vitest"
import { readGroupOperations } from "../../../src/kafka/admin/authorizedOperations.ts"
import type { Acl } from "../../../src/sync/acls/acl.ts"
import { awaitAcls, changeAcls } from "../../../src/sync/acls/aclRequests.ts"
import type { CommandWords } from "../../../src/flow/findings/commandText.ts"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"
import { authorizer, zooKeeperAuthorizer } from "../../kit/acls.ts"
import { runCli } from "../../kit/cli.ts"
import { type KafkaCluster, startCluster, usesZooKeeper } from "../../kit/kafka.ts"
import { type Bootstrap, load } from "../../kit/loader.ts"
import { untilApplied } from "../../kit/metadataLog.ts"
import { makeWorkFolder, versions } from "../../kit/paths.ts"
import { call, connect, disconnect, KafkaConsumer, type Message, TO_THE_END } from "../../kit/rdkafka.ts"
import { login, requireScram, runKafkaTools, toProperties } from "../../kit/scram.ts"
import { until } from "../../kit/until.ts"

const startSecured = (name: string, version: string, isOpenByDefault: boolean, brokers = 1) =>
  startCluster({
    name: `secured-${name}`,
    version,
    brokers,
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }],
    properties: {
      ...usesZooKeeper(version) ? zooKeeperAuthorizer : authorizer,
      "super.users": "User:ANONYMOUS;User:admin",
      "allow.everyone.if.no.acl.found": String(isOpenByDefault),
      "default.replication.factor": "1",
      ...requireScram("SASL")
    }
  })

export const startSecuredPair = async (
  { eastVersion = versions.kafkaOld, westVersion = versions.kafka, isOpenByDefault = false, westBrokers = 1 } = {}
) => {
  const [east, west] = await Promise.all([
    startSecured("east", eastVersion, isOpenByDefault),
    startSecured("west", westVersion, isOpenByDefault, westBrokers)
  ])
  // A broker loads its group coordinator at the first request, and a consumer reports the errors of that time.
  for (const cluster of [east, west]) await asSuperUser(cluster, (admin) => readGroupOperations(admin, "first"))
  const folder = makeWorkFolder("secured")
  for (const alias of ["east", "west"]) writeFileSync(join(folder, `${alias}-admin.properties`), toProperties("admin"))
  writeFileSync(join(folder, "mirror.properties"), toProperties("mirror"))
  writeFileSync(join(folder, "scram.properties"), "SCRAM-SHA-512=password=secret\n")
  const runTools = async (commands: ReadonlyArray<CommandWords>): Promise<void> => {
    await runKafkaTools(folder, commands)
    await Promise.all([east, west].map(untilApplied))
  }
  const stop = async (): Promise<void> => {
    await Promise.all([east.stop(), west.stop()])
    rmSync(folder, { recursive: true })
  }
  return { east, west, folder, runTools, stop }
}

export const asSuperUser = <A, E>(
  { bootstrap }: Bootstrap,
  use: (admin: Cluster) => Effect.Effect<A, E, Scope.Scope>
): Promise<A> =>
  Effect.runPromise(Effect.scoped(Effect.flatMap(makeCluster("kit", { "bootstrap.servers": bootstrap }), use)))

export const setAcls = Effect.fnUntraced(
  function*(admin: Cluster, api: "CreateAcls" | "DeleteAcls", acls: ReadonlyArray<Acl>) {
    assert.isEmpty(yield* changeAcls(admin, api, acls))
    yield* awaitAcls(admin, api === "CreateAcls" ? { created: acls, deleted: [] } : { created: [], deleted: acls })
  }
)

/** Reads partition 0 with librdkafka, from the group's offset to the end, and commits. Rejects if the broker denies it. */
export const consume = async (
  cluster: KafkaCluster,
  user: string,
  group: string,
  topic: string
): Promise<ReadonlyArray<string>> => {
  const settings: object = { ...login(cluster, user), ...TO_THE_END, "group.id": group, "enable.auto.commit": false }
  const consumer = new KafkaConsumer(settings, { "auto.offset.reset": "earliest" })
  await connect(consumer)
  try {
    const messages: Array<Message> = []
    let end: Error | true | undefined
    consumer.on("partition.eof", () => void (end = true))
    consumer.assign([{ topic, partition: 0 }])
    consumer.setDefaultConsumeTimeout(50)
    await until(async () => {
      await call<ReadonlyArray<Message>>("consume", (done) => consumer.consume(100, done as never))
        .then((read) => messages.push(...read), (error: Error) => void (end = error))
      return end
    }, { what: `${user} to reach the end of ${topic}` })
    if (end instanceof Error) throw end
    for (const { offset } of messages.slice(-1)) consumer.commitSync([{ topic, partition: 0, offset: offset + 1 }])
    return messages.map(({ value }) => String(value))
  } finally {
    await disconnect(consumer)
  }
}

export const produce = (cluster: KafkaCluster, user: string, topic: string, value: string) =>
  load(cluster, [{ topic, partition: 0, value }], { properties: login(cluster, user) })

export const onceover = async (expectedCode: number, ...args: ReadonlyArray<string>): Promise<string> => {
  const { code, err, out } = await runCli(args, { timeoutMs: 120_000 })
  assert.strictEqual(code, expectedCode, out + err)
  return out
}

export const writeFirstFile = async (
  { east, folder, west }: Awaited<ReturnType<typeof startSecuredPair>>
): Promise<string> => {
  const file = join(folder, "onceover.yaml")
  const address = (
    side: string,
    alias: string,
    cluster: KafkaCluster
  ) => [
    `--${side}`,
    cluster.listeners["SASL"]!,
    `--${side}-alias`,
    alias,
    `--${side}-config`,
    join(folder, "mirror.properties")
  ]
  await onceover(
    0,
    "init",
    "--for",
    "migration",
    "--out",
    file,
    ...address("source", "east", east),
    ...address("target", "west", west)
  )
  appendFileSync(file, "http: { listen: false }\n")
  assert.match(readFileSync(file, "utf8"), /^ +sync\.acls: "?all[^]*^ +standby\.read\.only: true/m)
  return file
}
