/**
 * The logins of Java clients against one real broker, which is both source and target and limits every SASL session to a
 * few seconds. AWS keys are made up and come from a profile file, so nothing but loopback is contacted.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { execFile } from "node:child_process"
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { afterAll, beforeAll } from "vitest"
import { prepareLogin } from "../../../src/kafka/group/membership/librdkafkaSettings.ts"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import type { ClientSettings } from "../../../src/kafka/wire/settings.ts"
import { allow, authorizer } from "../../kit/acls.ts"
import { createTopics, endOffsets } from "../../kit/admin.ts"
import { readTopics } from "../../kit/auditor.ts"
import { jdkCommand } from "../../kit/broker.ts"
import { makeAuthority } from "../../kit/certificates.ts"
import { compare, describeComparison } from "../../kit/compare.ts"
import { type KafkaCluster, startCluster } from "../../kit/kafka.ts"
import { type Kdc, REALM, startKdc } from "../../kit/kdc.ts"
import { makeKeyStore, makeTrustStore } from "../../kit/keytool.ts"
import { load, makeRecords } from "../../kit/loader.ts"
import { runOnceover, startOnceover } from "../../kit/onceover.ts"
import { makeWorkFolder, projectRoot, versions } from "../../kit/paths.ts"
import { until } from "../../kit/until.ts"

const KAFKA = "org.apache.kafka.common.security"
const KRB5_MODULE = "com.sun.security.auth.module.Krb5LoginModule"
const OAUTH_MODULE = `${KAFKA}.oauthbearer.OAuthBearerLoginModule`
/** librdkafka renews a session in its last tenth, which must outlast a busy machine's pauses. */
const SESSION_MS = 10_000
const REGION = "eu-west-1"
/** Every secret starts with this, so that one search finds any of them in the output. */
const SECRET = "hunter2"
const LISTENERS = [
  { name: "IAM", protocol: "SASL_SSL" },
  { name: "KERBEROS", protocol: "SASL_PLAINTEXT" },
  { name: "TOKENS", protocol: "SASL_PLAINTEXT" },
  { name: "MUTUAL", protocol: "SSL" }
] as const
type Listener = (typeof LISTENERS)[number]["name"]

const exec = promisify(execFile)
const libs = join(projectRoot, ".tools/kafka", versions.kafka, "libs/*")

let folder: string
let kdc: Kdc
let kafka: KafkaCluster
let env: Readonly<Record<string, string>>
let keytabs: Readonly<Record<"reader" | "writer", string>>
let stores: Readonly<Record<"jksKeys" | "jksTrust" | "pkcs12Keys" | "pkcs12Trust", string>>

/** Replaces the file in one step, as a secret manager does. */
const write = (name: string, content: string): string => {
  writeFileSync(join(folder, `${name}.new`), content)
  renameSync(join(folder, `${name}.new`), join(folder, name))
  return join(folder, name)
}

const keytabLogin = (keytab: string, principal: string): string =>
  `${KRB5_MODULE} required useKeyTab=true storeKey=true keyTab="${keytab}" principal="${principal}@${REALM}";`

beforeAll(async () => {
  folder = makeWorkFolder("login")
  const authority = makeAuthority(folder, "authority")
  const broker = authority.issue({ name: "broker", subjectAltName: "IP:127.0.0.1" })
  const validator = join(projectRoot, "test/kit/java/MskIamValidator.java")
  kdc = await startKdc(folder)
  const [jksKeys, jksTrust, pkcs12Keys, pkcs12Trust] = await Promise.all([
    makeKeyStore(authority.issue({ name: "reader" }), "JKS", `${SECRET}-store`, `${SECRET}-key`),
    makeTrustStore(authority.caFile, "JKS", `${SECRET}-trust`),
    makeKeyStore(authority.issue({ name: "writer" }), "PKCS12", `${SECRET}-store`),
    makeTrustStore(authority.caFile, "PKCS12", `${SECRET}-trust`),
    exec(jdkCommand("javac"), ["-proc:none", "-cp", libs, "-d", folder, validator])
  ])
  stores = { jksKeys, jksTrust, pkcs12Keys, pkcs12Trust }
  keytabs = { reader: await kdc.addPrincipal("reader"), writer: await kdc.addPrincipal("writer") }
  const profile = (name: string, id: string, key: string) =>
    `[${name}]\naws_access_key_id = ${id}\naws_secret_access_key = ${SECRET}-${key}\n`
  env = {
    KRB5_CONFIG: kdc.configFile,
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_CONFIG_FILE: write("aws-config", ""),
    AWS_SHARED_CREDENTIALS_FILE: write(
      "aws-credentials",
      `${profile("reader", "reader", "r")}${profile("writer", "writer", "w")}aws_session_token = ${SECRET}/+session\n` +
        profile("stale", "reader", "old")
    )
  }
  const logging = readFileSync(join(projectRoot, "test/kit/log4j2.properties"), "utf8") +
    "logger.selector.name = org.apache.kafka.common.network.Selector\nlogger.selector.level = debug\n"
  const unsecured = `${OAUTH_MODULE} required unsecuredLoginStringClaim_sub="broker"`
  kafka = await startCluster({
    name: "login",
    listeners: LISTENERS,
    classPath: [folder],
    jvm: [
      `-Djava.security.krb5.conf=${kdc.configFile}`,
      `-Dlog4j2.configurationFile=${write("log4j2.properties", logging)}`
    ],
    properties: {
      ...authorizer,
      "connections.max.reauth.ms": String(SESSION_MS),
      "broker.session.timeout.ms": "60000",
      "delegation.token.secret.key": "delegation",
      "ssl.keystore.type": "PEM",
      "ssl.keystore.location": broker.file,
      "ssl.truststore.type": "PEM",
      "ssl.truststore.location": authority.caFile,
      "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/",
      "sasl.kerberos.service.name": "kafka",
      "listener.name.mutual.ssl.client.auth": "required",
      "listener.name.iam.sasl.enabled.mechanisms": "OAUTHBEARER",
      "listener.name.iam.oauthbearer.sasl.server.callback.handler.class": "MskIamValidator",
      "listener.name.iam.oauthbearer.sasl.jaas.config":
        `${unsecured} region="${REGION}" key_reader="${SECRET}-r" key_writer="${SECRET}-w";`,
      "listener.name.kerberos.sasl.enabled.mechanisms": "GSSAPI",
      "listener.name.kerberos.gssapi.sasl.jaas.config": keytabLogin(
        await kdc.addPrincipal("kafka/127.0.0.1"),
        "kafka/127.0.0.1"
      ),
      "listener.name.tokens.sasl.enabled.mechanisms": "OAUTHBEARER,SCRAM-SHA-256",
      "listener.name.tokens.oauthbearer.sasl.jaas.config": `${unsecured};`,
      "listener.name.tokens.scram-sha-256.sasl.jaas.config": `${KAFKA}.scram.ScramLoginModule required;`
    }
  })
  // Only the reader may join the flows' groups and only the writer may write, so a mixed-up principal fails.
  await allow(kafka, "reader", [
    ["ALL", "TOPIC", "in-*"],
    ["ALL", "GROUP", "mirror-*"],
    ["DESCRIBE", "CLUSTER", "kafka-cluster"]
  ])
  await allow(kafka, "writer", [
    ["ALL", "TOPIC", "*"],
    ["ALL", "GROUP", "__onceover*"],
    ["ALL", "TRANSACTIONAL_ID", "*"],
    ["ALL", "CLUSTER", "kafka-cluster"]
  ])
}, 600_000)

afterAll(async () => {
  await kafka?.stop()
  kdc?.stop()
  if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
})

const at = (listener: Listener, settings: ClientSettings): ClientSettings => ({
  "bootstrap.servers": kafka.listeners[listener] as string,
  "security.protocol": LISTENERS.find(({ name }) => name === listener)?.protocol as string,
  // A login can be slow on a busy machine.
  "socket.connection.setup.timeout.ms": 60_000,
  "sasl.login.connect.timeout.ms": 60_000,
  ...settings
})

const trust = (type: "JKS" | "PKCS12"): ClientSettings => ({
  "ssl.truststore.type": type,
  "ssl.truststore.location": type === "JKS" ? stores.jksTrust : stores.pkcs12Trust,
  "ssl.truststore.password": `${SECRET}-trust`
})

const iam = (profile: string): ClientSettings =>
  at("IAM", {
    ...trust("JKS"),
    "sasl.mechanism": "AWS_MSK_IAM",
    "sasl.jaas.config":
      `software.amazon.msk.auth.iam.IAMLoginModule required awsProfileName="${profile}" awsRegion="${REGION}";`,
    "sasl.client.callback.handler.class": "software.amazon.msk.auth.iam.IAMClientCallbackHandler"
  })

const kerberos = (jaas: string, service = "kafka"): ClientSettings =>
  at("KERBEROS", { "sasl.mechanism": "GSSAPI", "sasl.kerberos.service.name": service, "sasl.jaas.config": jaas })

const writeToken = (sub: string, lifetimeSeconds: number): string => {
  const iat = Math.floor(new Date().getTime() / 1000)
  const parts = [{ alg: "none" }, { sub, iat, exp: iat + lifetimeSeconds }]
  return write(
    `${sub}.jwt`,
    `${parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".")}.`
  )
}

const tokenFile = (path: string): ClientSettings =>
  at("TOKENS", {
    "sasl.mechanism": "OAUTHBEARER",
    "sasl.login.callback.handler.class": `${KAFKA}.oauthbearer.OAuthBearerLoginCallbackHandler`,
    "sasl.oauthbearer.token.endpoint.url": `file:${path}`
  })

const MODES = {
  share: { "group.protocol": "share" },
  consumer: { "group.protocol": "consumer", "group.membership": "consumer" },
  classic: { "group.protocol": "consumer", "group.membership": "classic" }
}
type Mode = keyof typeof MODES

const flowOf = (name: string, mode: Mode) => ({
  name: `${name}-${mode}`,
  source: "east",
  target: "west",
  topics: [`in-${name}-${mode}`],
  "group.id": `mirror-${name}-${mode}`,
  "tasks.max": 1,
  ...MODES[mode]
})

/** Mirrors in one process with a flow for each mode, both before and after `meanwhile`. No flow may restart. */
const assertMirrors = async (
  name: string,
  clusters: { readonly east: ClientSettings; readonly west: ClientSettings },
  meanwhile: () => Promise<unknown>
): Promise<void> => {
  const flows = (Object.keys(MODES) as Array<Mode>).map((mode) => flowOf(name, mode))
  const topics = flows.flatMap((flow) => flow.topics)
  const copies = topics.map((topic) => `east.${topic}`)
  await createTopics(kafka, topics.map((topic) => ({ topic })))
  const mirror = await startOnceover({ config: { clusters, flows }, env })
  const mirrorRecords = async (from: number) => {
    await load(kafka, topics.flatMap((topic) => [...makeRecords({ topic, from, count: 20 })]))
    await until(async () => {
      const ends = await Promise.all(copies.map((topic) => endOffsets(kafka, topic)))
      return ends.every(([end = 0]) => end >= from + 20) &&
        (await readTopics(kafka, copies)).length >= (from + 20) * topics.length
    }, { everyMs: 250, what: () => `the copies; the output is\n${mirror.output()}` })
  }
  try {
    await mirror.untilRunning(120_000)
    await mirrorRecords(0)
    await meanwhile()
    await mirrorRecords(20)
    const result = compare(await readTopics(kafka, topics), await readTopics(kafka, copies), {
      topic: (topic) => `east.${topic}`
    })
    assert.deepInclude(
      result,
      { target: 40 * topics.length, lost: [], doubled: [], altered: [] },
      describeComparison(result)
    )
    assert.deepStrictEqual(
      mirror.logs().filter(({ level = 0, msg }) => level >= 50 || /restart|authenticat/i.test(msg ?? "")),
      []
    )
    assert.notInclude(mirror.output() + (await mirror.get("/status")).body, SECRET)
    await mirror.kill("SIGTERM")
    assert.strictEqual((await mirror.exit()).code, 0)
  } finally {
    await mirror.dispose()
  }
}

const countReauthentications = (): number =>
  readFileSync(join(kafka.logDir, "broker-1.log"), "utf8").split("Successfully re-authenticated").length

/** Waits until every session has expired twice. The broker closes a connection that then sends without re-authenticating. */
const outliveSessions = (lifetimeMs = SESSION_MS) => async () => {
  const [before, end] = [countReauthentications(), performance.now() + lifetimeMs + SESSION_MS]
  await until(() => performance.now() > end && countReauthentications() > before, { what: "re-authentications" })
}

describe("a mirror logs in, in share mode and with both consumer memberships,", () => {
  it("with MSK IAM", () => assertMirrors("iam", { east: iam("reader"), west: iam("writer") }, outliveSessions()))

  it("with Kerberos and a keytab for each cluster", () =>
    assertMirrors("keytab", {
      east: kerberos(keytabLogin(keytabs.reader, "reader")),
      west: kerberos(keytabLogin(keytabs.writer, "writer"))
    }, outliveSessions()))

  it("with Kerberos and a ticket cache", async () =>
    assertMirrors("cache", {
      east: kerberos(
        `${KRB5_MODULE} required useTicketCache=true ticketCache="${await kdc.kinit("reader", keytabs.reader)}";`
      ),
      west: kerberos(keytabLogin(keytabs.writer, "writer"))
    }, outliveSessions()))

  it("with JKS and PKCS#12 stores and Java's name of a cipher suite", () =>
    assertMirrors("stores", {
      east: at("MUTUAL", {
        ...trust("PKCS12"),
        "ssl.keystore.type": "JKS",
        "ssl.keystore.location": stores.jksKeys,
        "ssl.keystore.password": `${SECRET}-store`,
        "ssl.key.password": `${SECRET}-key`,
        "ssl.cipher.suites": "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
      }),
      west: at("MUTUAL", {
        ...trust("JKS"),
        "ssl.keystore.type": "PKCS12",
        "ssl.keystore.location": stores.pkcs12Keys,
        "ssl.keystore.password": `${SECRET}-store`
      })
    }, () => Promise.resolve()))

  it("with token files that are replaced before they expire", async () => {
    const lifetimeSeconds = 10
    const rotate = () => ({
      east: tokenFile(writeToken("reader", lifetimeSeconds)),
      west: tokenFile(writeToken("writer", lifetimeSeconds))
    })
    const rotation = setInterval(rotate, 1_000)
    try {
      await assertMirrors("file", rotate(), outliveSessions(lifetimeSeconds * 1_000))
    } finally {
      clearInterval(rotation)
    }
  })
})

describe.concurrent("other logins", () => {
  it("a delegation token is accepted only with tokenauth=true, which librdkafka lacks", async () => {
    const owner = write(
      "owner.properties",
      `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config=${OAUTH_MODULE} required unsecuredLoginStringClaim_sub="reader";\n`
    )
    const tool = ["-XX:TieredStopAtLevel=1", "-cp", libs, "org.apache.kafka.tools.DelegationTokenCommand", "--create"]
    const args = ["--bootstrap-server", kafka.listeners["TOKENS"] as string, "--command-config", owner]
    const { stdout } = await exec(jdkCommand("java"), [...tool, ...args, "--max-life-time-period", "-1"])
    const [, id, hmac] = /^(\S+) +(\S+=) +User:reader/m.exec(stdout) ?? assert.fail(stdout)
    const scram = (tokenauth: boolean) =>
      at("TOKENS", {
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.jaas.config":
          `${KAFKA}.scram.ScramLoginModule required username="${id}" password="${hmac}" tokenauth=${tokenauth};`
      })
    const clusterId = (settings: ClientSettings) =>
      Effect.runPromise(Effect.scoped(Effect.flatMap(makeCluster("east", settings), (cluster) => cluster.clusterId)))
    assert.strictEqual(await until(() => clusterId(scram(true)), { what: "the token to be accepted" }), kafka.clusterId)
    assert.match(await clusterId(scram(false)).catch(String), /authentication failed.*sasl\.jaas\.config/)
    assert.match(await prepareLogin(scram(true)).then(String, String), /does not support tokenauth=true/)
  })

  it("`check` names the setting of each wrong credential, and shows no secret", async () => {
    const cases: Readonly<Record<string, readonly [ClientSettings, RegExp]>> = {
      staleKey: [iam("stale"), /does not accept the token.*sasl\.jaas\.config/],
      noProfile: [iam("nobody"), /could not get AWS credentials from awsProfileName "nobody" in sasl\.jaas\.config/],
      otherKeytab: [
        kerberos(keytabLogin(keytabs.writer, "nobody")),
        /Kerberos login as nobody@.*check keyTab and principal in sasl\.jaas\.config/
      ],
      noTicket: [
        kerberos(`${KRB5_MODULE} required useTicketCache=true ticketCache="${join(folder, "none")}";`),
        /holds no ticket.*run kinit/
      ],
      otherService: [kerberos(keytabLogin(keytabs.reader, "reader"), "other"), /check sasl\.kerberos\.service\.name/]
    }
    const names = Object.keys(cases)
    const { code, output } = await runOnceover({
      args: ["check"],
      env,
      config: {
        clusters: {
          west: { "bootstrap.servers": kafka.bootstrap },
          ...Object.fromEntries(names.map((name) => [name, cases[name]?.[0]]))
        },
        flows: names.map((name) => ({ ...flowOf(name, "share"), source: name }))
      }
    })
    assert.strictEqual(code, 1, output)
    for (const [, message] of Object.values(cases)) assert.match(output.replace(/\s+/g, " "), message, output)
    assert.notInclude(output, SECRET)
  })
})
