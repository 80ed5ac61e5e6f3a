/**
 * Both clusters know the login "key-mirror" as User:sa-mirror, as Confluent Cloud knows an API key. West is open by default, and also
 * takes the tokens of MSK's IAM, to which no ACL applies. They list User:sa-till as User:1001, and "root" is a super user.
 */
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, assert, beforeAll, expect, it } from "vitest"
import { parse, stringify } from "yaml"
import { authorizer } from "../../kit/acls.ts"
import { createTopics } from "../../kit/admin.ts"
import { runCli } from "../../kit/cli.ts"
import { parseAcl } from "../../kit/embedded/acls.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { untilApplied } from "../../kit/metadataLog.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { compilePlugin } from "../../kit/policyCluster.ts"
import { configureUser, login, requireScram, runKafkaTools, toProperties } from "../../kit/scram.ts"
import { readGroupOperations } from "../../../src/kafka/admin/authorizedOperations.ts"
import { asSuperUser, consume, onceover, produce, setAcls } from "./securedPair.ts"

const DENIED = /Topic authorization failed/i
const OAUTH_MODULE = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
let east: KafkaCluster
let west: KafkaCluster
let folder: string

const startHosted = (name: string, classPath: ReadonlyArray<string>) =>
  startCluster({
    name: `hosted-${name}`,
    classPath,
    listeners: [{ name: "SASL", protocol: "SASL_PLAINTEXT" }, { name: "IAM", protocol: "SASL_PLAINTEXT" }],
    properties: {
      ...authorizer,
      "super.users": "User:ANONYMOUS;User:root",
      "authorizer.class.name": "HostedLogins$Authorizer",
      "principal.builder.class": "HostedLogins$Principals",
      "allow.everyone.if.no.acl.found": "true",
      ...requireScram("SASL"),
      "listener.name.iam.sasl.enabled.mechanisms": "OAUTHBEARER",
      "listener.name.iam.oauthbearer.sasl.server.callback.handler.class": "MskIamValidator",
      "listener.name.iam.oauthbearer.sasl.jaas.config":
        `${OAUTH_MODULE} required unsecuredLoginStringClaim_sub="broker" region="eu-west-1" key_writer="secret";`
    }
  })

beforeAll(async () => {
  const classPath = await Promise.all(["HostedLogins", "MskIamValidator"].map(compilePlugin))
  ;[east, west] = await Promise.all([startHosted("east", classPath), startHosted("west", classPath)])
  folder = makeWorkFolder("hosted")
  const users = ["key-mirror", "key2-mirror", "key-till", "root", "connect", "shop", "outsider"]
  await runKafkaTools(folder, [east, west].flatMap((cluster) => users.map((user) => configureUser(cluster, user))))
  for (const cluster of [east, west]) {
    await untilApplied(cluster)
    await asSuperUser(cluster, (admin) => readGroupOperations(admin, "first"))
  }
})

afterAll(async () => {
  await Promise.all([east?.stop(), west?.stop()])
  if (folder !== undefined) rmSync(folder, { recursive: true })
})

const grant = (cluster: KafkaCluster, ...acls: ReadonlyArray<string>) =>
  asSuperUser(cluster, (admin) => setAcls(admin, "CreateAcls", acls.map((acl) => parseAcl(`ALLOW ${acl}`))))

const revoke = (cluster: KafkaCluster, acl: string) =>
  asSuperUser(cluster, (admin) => setAcls(admin, "DeleteAcls", [parseAcl(`ALLOW ${acl}`)]))

const fill = async (topic: string): Promise<void> => {
  await createTopics(east, [{ topic }])
  await grant(east, `sa-mirror ALL topic ${topic}`, `shop ALL topic ${topic}`)
  await produce(east, "shop", topic, "first")
}

/** The file of `init` for one topic. Its aliases make the flow's name unique. */
const writeFile = async (topic: string, user = "key-mirror"): Promise<string> => {
  const [file, properties] = [join(folder, `${topic}.yaml`), join(folder, "mirror.properties")]
  writeFileSync(properties, toProperties(user))
  const options = [["source", east], ["target", west]].flatMap(([side, cluster]) => [
    `--${side}=${cluster.listeners["SASL"]}`,
    `--${side}-alias=${side}-${topic}`,
    `--${side}-config=${properties}`
  ])
  await onceover(0, "init", "--for", "migration", "--topic", topic, "--out", file, ...options)
  appendFileSync(file, "http: { listen: false }\n")
  return file
}

const catchUp = async (file: string): Promise<void> => {
  await onceover(0, "run", file, "--until-caught-up")
  await untilApplied(west)
}

const mirrorTwice = async (file: string, topic: string): Promise<void> => {
  await onceover(0, "check", file)
  await onceover(0, "run", file, "--until-caught-up")
  await produce(east, "shop", topic, "second")
  await onceover(0, "run", file, "--until-caught-up")
  await untilApplied(west)
  assert.deepStrictEqual(await consume(west, "shop", `reader-${topic}`, topic), ["first", "second"])
  await expect(consume(west, "outsider", "outsider", topic)).rejects.toThrow(DENIED)
  await expect(produce(west, "shop", topic, "early")).rejects.toThrow(DENIED)
}

it("a flow with an IAM login mirrors a protected topic, and says that IAM decides who reads", async () => {
  await fill("invoices")
  const credentials = join(folder, "aws-credentials")
  writeFileSync(credentials, "[writer]\naws_access_key_id = writer\naws_secret_access_key = secret\n")
  writeFileSync(join(folder, "aws-config"), "")
  const env = {
    AWS_SHARED_CREDENTIALS_FILE: credentials,
    AWS_CONFIG_FILE: join(folder, "aws-config"),
    AWS_EC2_METADATA_DISABLED: "true"
  }
  const run = async (...args: ReadonlyArray<string>): Promise<string> => {
    const { code, err, out } = await runCli(args, { env, timeoutMs: 120_000 })
    assert.strictEqual(code, 0, out + err)
    return out
  }
  const file = join(folder, "iam.yaml")
  const withIam = {
    "bootstrap.servers": west.listeners["IAM"],
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "AWS_MSK_IAM",
    "sasl.jaas.config":
      `software.amazon.msk.auth.iam.IAMLoginModule required awsProfileName="writer" awsRegion="eu-west-1";`
  }
  writeFileSync(
    file,
    JSON.stringify({
      clusters: { east: login(east, "key-mirror"), west: withIam },
      http: { listen: false },
      flows: [{ source: "east", target: "west", topics: ["invoices"] }]
    })
  )
  const checked = await run("check", file, "--json")
  assert.include(checked, "IAM decides who may read and write the copies")
  assert.notMatch(checked, /would not be created|access-lost/)
  await run("run", file, "--until-caught-up")
  await untilApplied(west)
  assert.deepStrictEqual(await consume(west, "shop", "reader-invoices", "east.invoices"), ["first"])
})

it("a flow with an API key closes its copy on an open target, and keeps its own access", async () => {
  await fill("orders")
  await mirrorTwice(await writeFile("orders"), "orders")
})

it("a flow whose API key is rotated still revokes and admits the readers of its closed copy", async () => {
  await fill("stock")
  const file = join(folder, "rotated.yaml")
  const catchUpAs = (user: string) => {
    const clusters = { east: login(east, user), west: login(west, user) }
    const flows = [{ name: "rotated", source: "east", target: "west", topics: ["stock"], "failover.enabled": false }]
    writeFileSync(file, JSON.stringify({ clusters, http: { listen: false }, flows }))
    return catchUp(file)
  }
  await catchUpAs("key-mirror")
  assert.deepStrictEqual(await consume(west, "shop", "before", "east.stock"), ["first"])
  await produce(east, "shop", "stock", "second")
  await revoke(east, "shop ALL topic stock")
  await grant(east, "outsider READ topic stock")
  await catchUpAs("key2-mirror")
  await expect(consume(west, "shop", "after", "east.stock")).rejects.toThrow(DENIED)
  assert.deepStrictEqual(await consume(west, "outsider", "after", "east.stock"), ["first", "second"])
})

it("an application that the target lists under a number loses what the source revokes, and can write after promote", async () => {
  await createTopics(east, [{ topic: "sales" }])
  await grant(east, "sa-mirror ALL topic sales", "shop WRITE topic sales", "shop READ topic sales")
  await produce(east, "shop", "sales", "first")
  const file = await writeFile("sales")
  const written = parse(readFileSync(file, "utf8"))
  written.flows[0]["acls.principal.mapping"] = { "User:shop": "User:sa-till" }
  writeFileSync(file, stringify(written))
  await catchUp(file)
  assert.deepStrictEqual(await consume(west, "key-till", "till-before", "sales"), ["first"])
  await expect(produce(west, "key-till", "sales", "early")).rejects.toThrow(DENIED)
  await revoke(east, "shop READ topic sales")
  await catchUp(file)
  await expect(consume(west, "key-till", "till-after", "sales")).rejects.toThrow(DENIED)
  await onceover(0, "promote", file)
  await produce(west, "key-till", "sales", "moved")
})

it("a flow with an API key blocks the applications' writes, and not its own", async () => {
  await fill("payments")
  await grant(west, "sa-mirror ALL topic *", "sa-mirror ALL group onceover*", "sa-mirror ALL cluster kafka-cluster")
  await grant(west, "shop IDEMPOTENT_WRITE cluster kafka-cluster")
  await mirrorTwice(await writeFile("payments"), "payments")
})

it("a flow that is a super user blocks an application that may do anything, on the standby and after promote", async () => {
  await createTopics(east, [{ topic: "events" }])
  for (const cluster of [east, west]) await grant(cluster, "connect ALL topic *", "connect ALL cluster kafka-cluster")
  await produce(east, "connect", "events", "first")
  const file = await writeFile("events", "root")
  await catchUp(file)
  await expect(produce(west, "connect", "events", "early")).rejects.toThrow(DENIED)
  await onceover(0, "promote", file)
  await expect(produce(east, "connect", "events", "late")).rejects.toThrow(DENIED)
  await produce(west, "connect", "events", "moved")
})
