/** Importing and loading Strimzi's KafkaMirrorMaker2 resource, in both of its layouts. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll } from "vitest"
import { stringify } from "yaml"
import { listUnknown } from "../../../../src/config/mm2/draft.ts"
import { importFile } from "../../../../src/config/mm2/load.ts"
import { readOffsetStores } from "../../../../src/config/mm2/offsetStores.ts"
import { readMm2 } from "../../../../src/config/mm2/parse.ts"
import { flowOf, loadText, minimal, type Plain } from "../../../kit/configFile.ts"
import { importText } from "../../../kit/mm2File.ts"

const EAST = { alias: "east", bootstrapServers: "127.0.0.1:19092" }
const WEST = { alias: "west", bootstrapServers: "127.0.0.1:29092" }
const resource = (spec: Plain) => ({ kind: "KafkaMirrorMaker2", spec: { replicas: 1, ...spec } })

const v1 = (mirror: Plain = {}, east: Plain = {}, west: Plain = {}) =>
  resource({
    target: { ...WEST, ...west },
    mirrors: [{ source: { ...EAST, ...east }, sourceConnector: {}, ...mirror }]
  })

const v1beta2 = (mirror: Plain = {}, east: Plain = {}, west: Plain = {}) =>
  resource({
    connectCluster: "west",
    clusters: [{ ...EAST, ...east }, { ...WEST, ...west }],
    mirrors: [{ sourceCluster: "east", targetCluster: "west", sourceConnector: {}, ...mirror }]
  })

const imported = (value: Plain) => importText(stringify(value), "mm2.yaml")

const folder = mkdtempSync(join(tmpdir(), "onceover-strimzi-"))
afterAll(() => rmSync(folder, { recursive: true, force: true }))
const write = (value: Plain): string => {
  writeFileSync(join(folder, "mm2.yaml"), stringify(value))
  return join(folder, "mm2.yaml")
}

const SCRAM = {
  type: "scram-sha-512",
  username: "me",
  passwordSecret: { secretName: "east-user", password: "password" }
}

const OAUTH = {
  type: "oauth",
  tokenEndpointUri: "https://127.0.0.1:1/t",
  clientId: "c",
  clientSecret: { secretName: "idp", key: "secret" }
}

describe.each([["v1", v1], ["v1beta2", v1beta2]])("a %s resource", (_, layout) => {
  it("becomes one flow with the settings of its three connectors", () => {
    const { flow, ignored, problems } = imported(layout({
      topicsPattern: "orders|pay.*",
      groupsExcludePattern: "test-.*",
      sourceConnector: { tasksMax: 4, config: { "replication.factor": -1, "producer.override.linger.ms": 5 } },
      checkpointConnector: { config: { "sync.group.offsets.enabled": "true", transforms: "other" } },
      heartbeatConnector: { config: { "emit.heartbeats.interval.seconds": 3 } }
    }))
    assert.deepStrictEqual(problems, [])
    assert.deepInclude(flow, {
      topics: ["orders|pay.*"],
      "groups.exclude": ["test-.*"],
      "tasks.max": "4",
      "replication.factor": "-1",
      "sync.group.offsets.enabled": "true",
      "emit.checkpoints.enabled": "true",
      "emit.heartbeats.enabled": "true",
      "emit.heartbeats.interval.seconds": "3"
    })
    assert.notProperty(flow, "transforms")
    assert.includeMembers(ignored.map(({ from }) => from.key), [
      "spec.replicas",
      "transforms of spec.mirrors[0].checkpointConnector"
    ])
  })

  it("emits nothing for a connector that is absent or stopped", () => {
    const { draft } = imported(layout({ checkpointConnector: { state: "stopped" } }))
    const keys = draft.flows.flatMap(({ section }) => section.entries.map(({ key }) => key))
    assert.deepStrictEqual(keys.filter((key) => /^emit\.(checkpoints|heartbeats)/.test(key)), [])
  })

  it.effect("refers to Secrets through variables, and loads directly and as generated YAML", () =>
    Effect.gen(function*() {
      const value = layout({}, { tls: {}, authentication: SCRAM })
      const { secrets, yaml } = yield* importFile(write(value))
      assert.isFalse(secrets)
      assert.include(yaml, "# Set EAST_USER_PASSWORD to key password of Secret east-user.")
      for (const text of [yaml, stringify(value)]) {
        const loaded = yield* loadText(text, { env: { EAST_USER_PASSWORD: "a\"b" } })
        assert.strictEqual(flowOf(loaded).name, "east->west")
        assert.deepInclude(loaded.config?.clusters.get("east")?.settings, {
          "security.protocol": "SASL_SSL",
          "sasl.mechanism": "SCRAM-SHA-512",
          "sasl.username": "me"
        })
        assert.match((yield* loadText(text)).lines.join(), /needs the environment variable EAST_USER_PASSWORD/)
      }
    }))

  it.effect("names the workers' offsets topic and group", () =>
    Effect.gen(function*() {
      const stores = (west: Plain) =>
        Effect.map(
          readOffsetStores(write(layout({}, {}, west)), [{ source: "east", target: "west" }]),
          (all) => all.map(({ offsetsTopic, workerGroup }) => [offsetsTopic, workerGroup])
        )
      assert.deepStrictEqual(yield* stores({}), [["mirrormaker2-cluster-offsets", "mirrormaker2-cluster"]])
      const named = layout === v1
        ? { offsetStorageTopic: "o", groupId: "g" }
        : { config: { "offset.storage.topic": "o", "group.id": "g" } }
      assert.deepStrictEqual(yield* stores(named), [["o", "g"]])
    }))
})

describe("a Strimzi resource", () => {
  it.effect("gets a separate variable for each certificate and key", () =>
    Effect.gen(function*() {
      const value = v1(
        {},
        {
          tls: {
            trustedCertificates: [{ secretName: "ca", pattern: "*.crt" }, { secretName: "ca", certificate: "crt" }]
          },
          authentication: { type: "tls", certificateAndKey: { secretName: "1", certificate: "u.crt", key: "u.key" } }
        }
      )
      assert.deepInclude(imported(value).clusters["east"], {
        "security.protocol": "SSL",
        "ssl.truststore.certificates": "${env:CA_CRT}\n${env:CA_CRT_2}",
        "ssl.keystore.certificate.chain": "${env:_1_U_CRT}",
        "ssl.keystore.key": "${env:_1_U_KEY}"
      })
      assert.include((yield* importFile(write(value))).yaml, "keys matching *.crt of Secret ca")
    }))

  it.effect("imports OAuth client credentials", () =>
    Effect.gen(function*() {
      const authentication = { ...OAUTH, audience: "kafka", saslExtensions: { pool: "a" }, readTimeoutSeconds: 5 }
      const loaded = yield* loadText(stringify(v1beta2({}, { authentication })), { env: { IDP_SECRET: "s" } })
      assert.deepStrictEqual(loaded.lines, [])
      assert.deepInclude(loaded.config?.clusters.get("east")?.settings, {
        "sasl.mechanism": "OAUTHBEARER",
        "sasl.oauthbearer.extensions": "pool=a"
      })
      assert.include(loaded.config?.clusters.get("east")?.settings["sasl.jaas.config"], "oauth.audience=\"kafka\"")
      const tlsTrustedCertificates = [{ secretName: "idp-ca", certificate: "ca.crt" }]
      const { yaml } = yield* importFile(write(v1({}, { authentication: { ...OAUTH, tlsTrustedCertificates } })))
      assert.match(yaml, /certificates of Secret idp-ca\.\n +https\.ca\.location: \$\{env:OAUTH_CA_FILE\}/)
    }))

  it("converts the references of Strimzi's config providers", () => {
    const config = {
      "sasl.mechanism": "${strimzienv:MECHANISM}",
      "sasl.username": "${strimzifile:/mnt/login:user}",
      "sasl.password": "${secrets:kafka/login:password}",
      "ssl.key.password": "${strimzidir:/mnt/key:password}"
    }
    const { clusters, problems } = imported(
      v1(
        {},
        { authentication: { type: "custom", sasl: true, config } },
        {
          config: {
            "config.providers": "secrets",
            "config.providers.secrets.class": "io.strimzi.kafka.KubernetesSecretConfigProvider"
          }
        }
      )
    )
    assert.deepStrictEqual(problems, [])
    assert.deepInclude(clusters["east"], {
      "security.protocol": "SASL_PLAINTEXT",
      "sasl.mechanism": "${env:MECHANISM}",
      "sasl.username": "${file:/mnt/login:user}",
      "sasl.password": "${env:LOGIN_PASSWORD}",
      "ssl.key.password": "${env:KEY_PASSWORD}"
    })
  })

  it("is found among other resources, with the file's line numbers", () => {
    const wrong = v1({ sourceConnector: { config: { "topcs": "a" } } })
    const list = { kind: "List", items: [{ kind: "Secret" }, wrong] }
    for (const text of [`kind: Kafka\n---\n${stringify(wrong)}---\nkind: Secret\n`, JSON.stringify(list, null, 2)]) {
      const line = text.split("\n").findIndex((one) => one.includes("topcs")) + 1
      assert.deepStrictEqual(listUnknown(importText(text, "all.yaml").draft).map((one) => one.line), [line])
    }
  })

  const mirror = { source: EAST, sourceConnector: {} }
  it.each<[Plain, RegExp]>([
    [resource({}), /^spec\.mirrors has no running sourceConnector/],
    [v1({ sourceConnector: { pause: true } }), /^spec\.mirrors has no running sourceConnector/],
    [resource({ target: WEST, mirrors: [mirror, { ...mirror }] }), /^spec\.mirrors\[1\] is a second mirror/],
    [v1({}, { bootstrapServers: undefined }), /^spec\.mirrors\[0\]\.source\.bootstrapServers is missing/],
    [v1({}, { authentication: { ...OAUTH, refreshToken: {} } }), /authentication\.refreshToken cannot be imported/],
    [v1({}, { config: ["a"] }), /source\.config is not a map/],
    [v1({}, { authentication: { type: "kerberos" } }), /authentication\.type is "kerberos"/],
    [v1beta2({ sourceCluster: "north" }), /refers to cluster "north"/],
    [{ kind: "List", items: [v1(), v1()] }, /has 2 KafkaMirrorMaker2 resources/]
  ])("is rejected with one problem: %#", (value, expected) => {
    const { problems } = imported(value)
    assert.lengthOf(problems, 1)
    assert.match(problems[0] ?? "", expected)
  })

  it("is not confused with a comment in onceover's YAML", () => {
    assert.isNull(readMm2("a.yaml", `# was kind: KafkaMirrorMaker2\n${stringify(minimal())}`))
  })
})
