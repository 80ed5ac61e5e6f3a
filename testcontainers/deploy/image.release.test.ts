/**
 * The image named by ONCEOVER_TEST_IMAGE, with the chart's restrictions and paths, between real brokers. The source is Kafka 3.9, so
 * both onceover's own client and librdkafka log in. The containers use this machine's network, because the brokers listen on loopback.
 */
import { chmodSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { constants } from "node:os"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import { createTopic } from "../../test/kit/admin.ts"
import { readTopics } from "../../test/kit/auditor.ts"
import { jdkCommand } from "../../test/kit/broker.ts"
import { makeAuthority } from "../../test/kit/certificates.ts"
import { commitOffsets, committedOffsets, readAsGroup } from "../../test/kit/groups.ts"
import { type KafkaCluster, startClusters } from "../../test/kit/kafka.ts"
import { type Kdc, REALM, startKdc } from "../../test/kit/kdc.ts"
import { makeTrustStore } from "../../test/kit/keytool.ts"
import { load, makeRecords } from "../../test/kit/loader.ts"
import { assertOrdered, judge } from "../../test/kit/mirror.ts"
import { untilMirrored } from "../../test/kit/mirrorRun.ts"
import type { Config } from "../../test/kit/onceover.ts"
import { makeWorkFolder, projectRoot, versions } from "../../test/kit/paths.ts"
import { releasePorts, takePorts } from "../../test/kit/ports.ts"
import { configureUser, login, requireScram, runKafkaTools } from "../../test/kit/scram.ts"
import { until } from "../../test/kit/until.ts"
import { attempt, succeed } from "./command.ts"
import { IMAGE, ON_THIS_MACHINE, RECORDS } from "./standby.ts"

const SERVICE = `onceover-image-test-${process.pid}`
const SECRETS = "/etc/onceover/secrets/mirror.example.org"
const REGION = "eu-west-1"
const RESTRICTIONS = [
  "--read-only",
  "--tmpfs=/tmp:size=16m",
  "--cap-drop=ALL",
  "--security-opt=no-new-privileges",
  "--workdir=/etc/onceover",
  ...ON_THIS_MACHINE
]

let folder: string
let kdc: Kdc
let east: KafkaCluster
let west: KafkaCluster
let keytab: string
let trustStore: string

const write = (name: string, content: string): string => {
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

const keytabLogin = (path: string, principal: string): string =>
  "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true " +
  `keyTab="${path}" principal="${principal}@${REALM}";`

beforeAll(async () => {
  folder = makeWorkFolder("image")
  kdc = await startKdc(folder)
  keytab = await kdc.addPrincipal("mirror")
  const authority = makeAuthority(folder, "authority")
  trustStore = await makeTrustStore(authority.caFile, "JKS", "trusted")
  const libs = join(projectRoot, ".tools/kafka", versions.kafka, "libs/*")
  const validator = "test/kit/java/MskIamValidator.java"
  await succeed(jdkCommand("javac"), ["-proc:none", "-cp", libs, "-d", folder, validator])
  const jvm = [`-Djava.security.krb5.conf=${kdc.configFile}`]
  const listeners = [
    { name: "SASL", protocol: "SASL_PLAINTEXT" },
    { name: "KERBEROS", protocol: "SASL_PLAINTEXT" }
  ] as const
  const brokerKeytab = await kdc.addPrincipal("kafka/127.0.0.1")
  const properties = {
    ...requireScram("SASL"),
    "broker.session.timeout.ms": "60000",
    "sasl.kerberos.service.name": "kafka",
    "listener.name.kerberos.sasl.enabled.mechanisms": "GSSAPI",
    "listener.name.kerberos.gssapi.sasl.jaas.config": keytabLogin(brokerKeytab, "kafka/127.0.0.1")
  }
  const iamProperties = {
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": authority.issue({ name: "broker", subjectAltName: "IP:127.0.0.1" }).file,
    "listener.name.iam.sasl.enabled.mechanisms": "OAUTHBEARER",
    "listener.name.iam.oauthbearer.sasl.server.callback.handler.class": "MskIamValidator",
    "listener.name.iam.oauthbearer.sasl.jaas.config":
      "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " +
      `unsecuredLoginStringClaim_sub="broker" region="${REGION}" key_mirror="made-up";`
  }
  const clusters = await startClusters([
    { name: "east", version: versions.kafkaOld, jvm, listeners, properties, timeoutMs: 300_000 },
    {
      name: "west",
      jvm,
      listeners: [...listeners, { name: "IAM", protocol: "SASL_SSL" }],
      properties: { ...properties, ...iamProperties },
      classPath: [folder],
      timeoutMs: 300_000
    }
  ]) as readonly [KafkaCluster, KafkaCluster]
  east = clusters[0]
  west = clusters[1]
  await runKafkaTools(folder, clusters.map((cluster) => configureUser(cluster, "mirror")))
})

afterAll(async () => {
  await attempt("docker", ["rm", "--force", SERVICE])
  await Promise.all([east?.stop(), west?.stop()])
  kdc?.stop()
  if (folder !== undefined) rmSync(folder, { recursive: true, force: true })
})

/** The Docker options that mount a file into the container. */
const mount = (path: string, at: string): string => {
  chmodSync(path, 0o644)
  return `--volume=${path}:${at}:ro`
}

/** Fills a source topic, and returns the Docker options of a container whose flow mirrors it. */
const prepare = async (topic: string, clusters: Config, flow: Config = {}, top: Config = {}) => {
  await createTopic(east, topic, { partitions: 2 })
  await load(east, makeRecords({ topic, count: RECORDS, partitions: 2 }), { codec: "lz4" })
  const group = { "group.protocol": "consumer", "group.id": `mirror-${topic}` }
  const flows = [{ name: topic, source: "east", target: "west", topics: [topic], ...group, ...flow }]
  const config = { clusters, flows, http: { listen: false }, log: { format: "json" }, ...top }
  return [
    ...RESTRICTIONS,
    mount(write(`${topic}.yaml`, JSON.stringify(config)), "/etc/onceover/onceover.yaml"),
    mount(write("password", "secret\n"), `${SECRETS}/password`)
  ]
}

/** Runs a command in its own container, as a Job does. */
const runCommand = (options: ReadonlyArray<string>, ...args: ReadonlyArray<string>): Promise<string> =>
  succeed("docker", ["run", "--rm", ...options, IMAGE, ...args])

const scram = (cluster: KafkaCluster): Config => ({
  ...login(cluster, "mirror"),
  "sasl.password": `\${directory:${SECRETS}:password}`
})

const kerberos = (cluster: KafkaCluster): Config => ({
  "bootstrap.servers": cluster.listeners["KERBEROS"],
  "security.protocol": "SASL_PLAINTEXT",
  "sasl.mechanism": "GSSAPI",
  "sasl.jaas.config": keytabLogin(`${SECRETS}/keytab`, "mirror")
})

describe("the image", () => {
  it("mirrors with Kerberos, under a user id that it does not know, as on OpenShift", async () => {
    const options = [
      ...await prepare("kerberos", { east: kerberos(east), west: kerberos(west) }),
      mount(keytab, `${SECRETS}/keytab`),
      mount(write("client.conf", readFileSync(kdc.configFile, "utf8")), "/etc/onceover/krb5.conf"),
      "--env=KRB5_CONFIG=/etc/onceover/krb5.conf",
      "--user=1000680000:0"
    ]
    await runCommand(options, "run", "onceover.yaml", "--until-caught-up")
    assertOrdered((await judge(east, west, ["kerberos"])).comparison, RECORDS)
  })

  it("mirrors through a TypeScript module, to a target with MSK IAM and a JKS trust store", async () => {
    const iam = {
      "bootstrap.servers": west.listeners["IAM"],
      "security.protocol": "SASL_SSL",
      "ssl.truststore.location": `${SECRETS}/trust.jks`,
      "ssl.truststore.password": "trusted",
      "sasl.mechanism": "AWS_MSK_IAM",
      "sasl.jaas.config":
        `software.amazon.msk.auth.iam.IAMLoginModule required awsProfileName="mirror" awsRegion="${REGION}";`
    }
    const transform = { transforms: ["hide"], "transforms.hide.type": "module", "transforms.hide.path": "./hide.mts" }
    const source = "export const transform = (record: object) => ({ ...record, value: 'hidden' })\n"
    const profile = "[mirror]\naws_access_key_id = mirror\naws_secret_access_key = made-up\n"
    const options = [
      ...await prepare("iam", { east: scram(east), west: iam }, transform),
      mount(write("hide.mts", source), "/etc/onceover/hide.mts"),
      mount(trustStore, `${SECRETS}/trust.jks`),
      mount(write("aws", profile), `${SECRETS}/aws`),
      `--env=AWS_SHARED_CREDENTIALS_FILE=${SECRETS}/aws`,
      "--env=AWS_EC2_METADATA_DISABLED=true"
    ]
    await runCommand(options, "run", "onceover.yaml", "--until-caught-up")
    const values = (await readTopics(west, ["east.iam"])).map(({ value }) => String(value))
    assert.deepStrictEqual(values, Array.from({ length: RECORDS }, () => "hidden"))
  })

  it("ends on a SIGTERM that arrives before the program has a handler", async ({ onTestFinished }) => {
    const name = `${SERVICE}-early`
    onTestFinished(async () => void await attempt("docker", ["rm", "--force", name]))
    // bin/onceover waits for this `node`, so the program never starts.
    const node = write("node", "#!/bin/sh\ntouch /tmp/held\nsleep 600\n")
    chmodSync(node, 0o755)
    await succeed("docker", [
      "run",
      "--detach",
      `--name=${name}`,
      ...RESTRICTIONS,
      `--volume=${node}:/usr/local/sbin/node:ro`,
      IMAGE
    ])
    await until(async () => (await attempt("docker", ["exec", name, "test", "-e", "/tmp/held"])).code === 0, {
      what: "the script to start Node",
      everyMs: 500
    })
    await succeed("docker", ["stop", "--time=60", name])
    assert.strictEqual(Number(await succeed("docker", ["wait", name])), 128 + constants.signals.SIGTERM)
  })

  // This test stops the source, so it comes last.
  it("mirrors with SCRAM, stays up when it is restarted without its source, and fails over", async ({ onTestFailed, onTestFinished }) => {
    const ports = await takePorts(1)
    onTestFinished(() => releasePorts(ports))
    onTestFailed(async () => console.log((await attempt("docker", ["logs", "--tail=40", SERVICE])).stdout))
    const address = `127.0.0.1:${ports[0]}`
    const get = (path: string) => fetch(`http://${address}${path}`, { signal: AbortSignal.timeout(20_000) })
    const options = await prepare(
      "orders",
      { east: scram(east), west: scram(west) },
      { "sync.group.offsets.enabled": true, "sync.group.offsets.interval.seconds": 1, groups: ["billing"] },
      { "instance.id": "${env:INSTANCE_ID}", http: { listen: address } }
    )
    await commitOffsets(east, "billing", [0, 1].map((partition) => ({ topic: "orders", partition, offset: 400 })))
    await succeed("docker", ["run", "--detach", `--name=${SERVICE}`, "--env=INSTANCE_ID=pod-0", ...options, IMAGE])
    const topics = { topic: "orders", targetTopic: "east.orders" }
    assertOrdered(await untilMirrored(east, west, topics), RECORDS)
    const copies = [0, 1].map((partition) => ({ topic: "east.orders", partition }))
    // A sync before the records have arrived commits an earlier offset.
    const isSynced = async () =>
      [...(await committedOffsets(west, "billing", copies)).values()].filter((offset) => offset >= 400).length === 2
    await until(isSynced, {
      what: "billing's offsets on west",
      everyMs: 1_000,
      timeoutMs: 120_000
    })

    await east.kill("SIGKILL")
    await succeed("docker", ["restart", "--time=60", SERVICE])
    await until(async () => (await (await get("/health/ready")).text()).includes("east"), {
      what: "the restarted service to report its source",
      everyMs: 500,
      timeoutMs: 120_000
    })
    const paths = ["/", "/status", "/metrics", "/health/live", "/health/ready"]
    const readCodes = () => Promise.all(paths.map(async (path) => (await get(path)).status))
    assert.deepStrictEqual(await readCodes(), [200, 200, 200, 200, 503])

    const job = [...options, "--env=INSTANCE_ID=job"]
    const promote = ["promote", "onceover.yaml", "--to", "west", "--force"]
    assert.include(await runCommand(job, ...promote, "--dry-run"), "can be promoted")
    await runCommand(job, ...promote)
    assert.lengthOf(await readAsGroup(west, "billing", "east.orders", 2), RECORDS - 2 * 400)
    assert.deepStrictEqual((await readCodes()).slice(0, 4), [200, 200, 200, 200])
  })
})
