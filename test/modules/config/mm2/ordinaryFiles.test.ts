/** Files that MirrorMaker, Connect or Strimzi run, as people and Helm write them. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { stringify } from "yaml"
import { renderYaml } from "../../../../src/config/mm2/yaml.ts"
import { flowOf, type Loaded, loadText, minimal, type Plain } from "../../../kit/configFile.ts"
import { BASE, importText } from "../../../kit/mm2File.ts"

const MIRROR = "org.apache.kafka.connect.mirror"
const CONFIG = {
  "source.cluster.alias": "old",
  "target.cluster.alias": "new",
  "source.cluster.bootstrap.servers": "127.0.0.1:19092",
  "target.cluster.bootstrap.servers": "127.0.0.1:29092",
  topics: "invoices"
}

const toJson = (more: Plain = {}) =>
  JSON.stringify(
    { name: "copy", config: { "connector.class": `${MIRROR}.MirrorSourceConnector`, ...CONFIG, ...more } },
    null,
    "\t"
  )
const loadJson = (text: string) => loadText(text, { name: "connector.json" })
const loadProperties = (text: string) => loadText(text, { name: "mm2.properties" })
const warningsOf = ({ config }: Loaded): string => config?.warnings.join("\n") ?? ""
const lineOf = (text: string, part: string): number => text.split("\n").findLastIndex((line) => line.includes(part)) + 1

describe("a properties file", () => {
  it.effect("runs with keys that MirrorMaker ignores, and each gets a warning with its line", () =>
    Effect.gen(function*() {
      const keys = [
        "topics.include",
        "east->west.copy.enabled",
        "north->west.enabled",
        "west.producer.turbo",
        "\"topics\""
      ]
      const text = BASE + keys.map((key) => `${key} = true\n`).join("")
      const loaded = yield* loadProperties(text)
      assert.deepStrictEqual(flowOf(loaded).topics, [".*"])
      const yaml = renderYaml(importText(text).draft, "mm2.properties")
      for (const [index, key] of keys.entries()) {
        assert.include(warningsOf(loaded), `mm2.properties:${5 + index}: ${key} has no effect`)
        assert.include(yaml, `${key} (line ${5 + index})`)
      }
    }))

  it.effect.each(["Source", "Checkpoint"])(
    "of dedicated mode runs with a stray line that names the %s connector",
    (kind) =>
      Effect.gen(function*() {
        const text = `${BASE}connector.class = ${MIRROR}.Mirror${kind}Connector\n`
        const loaded = yield* loadProperties(text)
        assert.deepStrictEqual(loaded.config?.flows, (yield* loadProperties(BASE)).config?.flows)
        assert.deepStrictEqual([flowOf(loaded).source, flowOf(loaded).target], ["east", "west"])
        assert.include(renderYaml(importText(text).draft, "mm2.properties"), "connector.class (line 5)")
      })
  )

  it.effect("of a connector runs with stray lines of dedicated mode, and suggests no key for itself", () =>
    Effect.gen(function*() {
      const stray = { clusters: "old, new", "old.bootstrap.servers": "127.0.0.1:19092" }
      const all = { "connector.class": `${MIRROR}.MirrorSourceConnector`, ...CONFIG, ...stray }
      const loaded = yield* loadProperties(Object.entries(all).map(([key, value]) => `${key} = ${value}\n`).join(""))
      assert.deepStrictEqual(flowOf(loaded).topics, ["invoices"])
      assert.include(warningsOf(loaded), "old.bootstrap.servers has no effect")
      assert.notInclude(warningsOf(loaded), "did you mean \"old.bootstrap.servers\"")
    }))

  it.effect("runs with quotes in clusters and with a comment after false", () =>
    Effect.gen(function*() {
      for (const list of ["\"east, west\"", "'east', 'west'"]) {
        const loaded = yield* loadProperties(
          `${BASE.replace("east, west", list)}west->east.enabled = false # standby\n`
        )
        assert.deepStrictEqual(loaded.config?.flows.map(({ enabled }) => enabled), [true, false])
        assert.match(warningsOf(loaded), /:1: the quoting of clusters/)
      }
    }))

  it.effect("runs with values that MirrorMaker accepts and onceover's YAML does not", () =>
    Effect.gen(function*() {
      for (
        const line of [
          "east.consumer.auto.offset.reset = none",
          "east.sasl.mechanism =",
          "east.connections.max.idle.ms = 9223372036854775807",
          "tasks.max = 4096",
          "consumer.group.protocol = classic",
          "east->west.consumer.override.group.protocol = classic",
          "clusters = east, west, later"
        ]
      ) assert.deepStrictEqual((yield* loadProperties(`${BASE}${line}\n`)).lines, [], line)
    }))

  it.effect("without a replication factor gets the default that replicates every topic", () =>
    Effect.gen(function*() {
      const flow = flowOf(yield* loadProperties(BASE))
      assert.deepStrictEqual([flow.replicationFactor, flow.offsets.checkpointsReplicas], [-1, 3])
    }))

  it.effect("may name the clusters' schema registries", () =>
    Effect.gen(function*() {
      const urls = "east.schema.registry.url = http://127.0.0.1:1\nwest.schema.registry.url = http://127.0.0.1:2\n"
      assert.isNotNull(flowOf(yield* loadProperties(`${BASE}${urls}schemas.mode = translate-ids\n`)).schemas)
    }))

  it("may have an invalid enabled only if every flow overrides it", () => {
    assert.isEmpty(importText(`${BASE}enabled = no\nwest->east.enabled = false\n`).problems)
    assert.match(importText(`${BASE}enabled = no\n`).problems.join(), /^enabled is "no"/)
  })

  it.effect("is rejected together with the misspelt key that explains the problem", () =>
    Effect.gen(function*() {
      const noFlow = yield* loadProperties(BASE.replace("->west.enabled", "->wets.enabled"))
      assert.match(noFlow.lines.join("\n"), /enables no flow.*\n.*did you mean "west"/)
      const quoted = yield* loadProperties(BASE.replace("clusters", "\"clusters\""))
      assert.match(quoted.lines.join("\n"), /clusters is missing.*\n.*quotes are part of the key/)
    }))

  it.effect("does not print a line that may be the rest of a secret", () =>
    Effect.gen(function*() {
      const warnings = warningsOf(yield* loadProperties(`${BASE}east.ssl.key.password = first\nc2Vjb25kIGhhbGY=\n`))
      assert.include(warnings, ":6: a line without a value")
      assert.notInclude(warnings, "c2Vj")
    }))

  it.effect("reads the providers of a cluster's workers, and warns about a reference that stays literal", () =>
    Effect.gen(function*() {
      const reference = `${BASE}east.client.id = \${vault:kafka:id}\n`
      assert.include(warningsOf(yield* loadProperties(reference)), "the reference in east.client.id")
      const declared =
        `${reference}west.config.providers = vault\nwest.config.providers.vault.class = com.example.Vault\n`
      assert.match((yield* loadProperties(declared)).lines.join(), /^east\.client\.id needs config provider "vault"/)
    }))
})

describe("a connector's JSON", () => {
  it.effect("is rejected by name if an imported value needs a config provider of the worker", () =>
    Effect.gen(function*() {
      const { lines } = yield* loadJson(toJson({ "source.cluster.ssl.key.password": "${vault:kafka/tls:password}" }))
      assert.lengthOf(lines, 1)
      assert.match(lines.join(), /^source\.cluster\.ssl\.key\.password needs config provider "vault".*\$\{env:NAME\}/)
      assert.deepStrictEqual((yield* loadJson(toJson({ "value.converter.user.info": "${vault:a:b}" }))).lines, [])
    }))

  it.effect("takes the last value of a repeated key, with a warning", () =>
    Effect.gen(function*() {
      const text = toJson({ again: "refunds" }).replace("again", "topics")
      const loaded = yield* loadJson(text)
      assert.deepStrictEqual(flowOf(loaded).topics, ["refunds"])
      assert.include(warningsOf(loaded), `:${lineOf(text, "refunds")}: the earlier topics has no effect`)
    }))

  it.effect("gives the line of a missing comma", () =>
    Effect.gen(function*() {
      const afterText = toJson().replace("\"old\",", "\"old\"")
      const afterBoolean = toJson({ "errors.log.enable": true, groups: "a" }).replace("true,", "true").replace(
        ": \"a\"",
        ":\"a\""
      )
      for (const [text, part] of [[afterText, "\"old\""], [afterBoolean, "true"]] as const) {
        const { problems } = yield* loadJson(text)
        assert.lengthOf(problems, 1)
        assert.match(problems[0]?.what ?? "", /^is not valid JSON at line/)
        assert.oneOf(problems[0]?.line, [lineOf(text, part), lineOf(text, part) + 1])
      }
    }))

  it.effect("prefers Java's name of a client setting to librdkafka's, in either order", () =>
    Effect.gen(function*() {
      const [java, other] = [
        { "producer.override.max.request.size": 7000 },
        { "producer.override.message.max.bytes": 9 }
      ]
      for (const more of [{ ...java, ...other }, { ...other, ...java }]) {
        const loaded = yield* loadJson(toJson(more))
        assert.deepStrictEqual(flowOf(loaded).producerOverrides, { "max.request.size": "7000" })
        assert.include(warningsOf(loaded), "producer.override.message.max.bytes has no effect")
      }
    }))

  it.effect("reads null as not set", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual(flowOf(yield* loadJson(toJson({ topics: null, "tasks.max": null }))).topics, [".*"])
    }))
})

describe("Kubernetes resources", () => {
  const connector = (type: string, config: Plain = {}, spec: Plain = {}) => ({
    kind: "KafkaConnector",
    metadata: { name: type.toLowerCase(), labels: { "strimzi.io/cluster": "workers" } },
    spec: { class: `${MIRROR}.Mirror${type}Connector`, tasksMax: 3, config: { ...CONFIG, ...config }, ...spec }
  })

  it.effect("may be a KafkaConnector, also a stopped one", () =>
    Effect.gen(function*() {
      const flow = flowOf(yield* loadText(stringify(connector("Source", {}, { state: "stopped" }))))
      assert.deepInclude(flow, { name: "old->new", enabled: true, topics: ["invoices"], tasksMax: 3 })
    }))

  it.effect("add a KafkaConnector's checkpoint connector, and the providers and offsets topic of its workers", () =>
    Effect.gen(function*() {
      const config = {
        "offset.storage.topic": "progress",
        "config.providers": "secrets",
        "config.providers.secrets.class": "io.strimzi.kafka.KubernetesSecretConfigProvider"
      }
      const source = connector("Source", { "source.cluster.client.id": "${secrets:kafka/login:id}" })
      const items = [
        { kind: "KafkaConnect", metadata: { name: "workers" }, spec: { config } },
        { kind: "KafkaConnector", spec: { class: "com.example.Sink" } },
        connector("Checkpoint", { "sync.group.offsets.enabled": true }),
        connector("Heartbeat", { "source.cluster.alias": "elsewhere" }),
        source
      ]
      for (const text of [items.map((one) => stringify(one)).join("---\n"), stringify({ kind: "List", items })]) {
        const { clusters, flow, ignored, problems } = importText(
          text.replaceAll(": old", ": east").replaceAll(": new", ": west"),
          "a.yaml"
        )
        assert.deepStrictEqual(problems, [])
        assert.strictEqual(clusters["east"]?.["client.id"], "${env:LOGIN_ID}")
        assert.deepInclude(flow, { "sync.group.offsets.enabled": "true", "emit.checkpoints.enabled": "true" })
        assert.notProperty(flow, "emit.heartbeats.enabled")
        assert.strictEqual(ignored.find(({ from }) => from.key === "offset.storage.topic")?.from.value, "progress")
      }
      assert.match((yield* loadText(stringify(source))).lines.join(), /needs config provider "secrets"/)
    }))

  it.effect("are read as Helm renders them", () =>
    Effect.gen(function*() {
      const text = `---
# Source: chart/templates/unused.yaml
---
# Source: chart/templates/mirror.yaml
kind: "KafkaMirrorMaker2"
metadata:
  labels:
    app: a
    app: b
spec:
  clusters:
    - alias: old
      bootstrapServers: "127.0.0.1:19092"
      tls:
      authentication:
      config:
    - alias: new
      bootstrapServers: "127.0.0.1:29092"
      config:
        request.timeout.ms:
        producer.max.request.size: 2.097152e+06
  mirrors:
    - sourceCluster: old
      targetCluster: new
      topicPattern: invoices
      groupsPattern:
      sourceConnector:
        tasksMax: "2"
        config:
          topics:
          replication.factor: "3"
          emit.offset-syncs.enabled: no
      heartbeatConnector:
---
`
      for (const variant of [text, text.replaceAll("\n", "\r\n")]) {
        const loaded = yield* loadText(variant)
        const flow = flowOf(loaded)
        assert.deepInclude(flow, { topics: [".*"], tasksMax: 2, replicationFactor: 3 })
        assert.deepStrictEqual(flow.producerOverrides, { "max.request.size": "2097152" })
        assert.isFalse(flow.offsets.offsetSyncs)
        assert.match(warningsOf(loaded), /:25: spec\.mirrors\[0\]\.topicPattern has no effect.*"topicsPattern"/)
      }
      const broken = yield* loadText(text.replace("tasksMax: \"2\"", "tasksMax: \"2\" 3"))
      assert.deepStrictEqual(broken.problems.map(({ line }) => line), [lineOf(text, "tasksMax")])
    }))

  it.effect("may hold dedicated mode's file in a ConfigMap", () =>
    Effect.gen(function*() {
      const data = {
        "log4j.properties": "log4j.rootLogger=INFO\n",
        "mm2.properties": `${BASE}topics = a\nturbo.mode = on\n`
      }
      const text = `kind: Deployment\n---\n${stringify({ kind: "ConfigMap", data })}`
      const loaded = yield* loadText(text)
      assert.deepStrictEqual(flowOf(loaded).topics, ["a"])
      assert.include(warningsOf(loaded), `:${lineOf(text, "turbo")}: turbo.mode has no effect`)
    }))
})

describe("onceover's own YAML", () => {
  it.effect("still rejects an unknown or repeated key", () =>
    Effect.gen(function*() {
      assert.lengthOf((yield* loadText(stringify(minimal({}, { "topics.include": "a" })))).problems, 1)
      const repeated = yield* loadText(`${stringify(minimal())}log: {}\nlog: {} # was connector.class: x\n`)
      assert.match(repeated.lines.join(), /keys must be unique/)
    }))
})
