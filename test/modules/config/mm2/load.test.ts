/** Loading a MirrorMaker 2 file directly as the configuration. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { renderYaml } from "../../../../src/config/mm2/yaml.ts"
import { importFile } from "../../../../src/config/mm2/load.ts"
import { namingOf } from "../../../../src/topics/naming.ts"
import { flowOf, type Loaded, loadText } from "../../../kit/configFile.ts"
import { BASE, importText } from "../../../kit/mm2File.ts"

const load = (lines: string, more: Parameters<typeof loadText>[1] = {}) =>
  loadText(BASE + lines, { name: "mm2.properties", ...more })

/** The target topic for a source topic; null if the first flow does not mirror it. */
const nameOnTarget = (loaded: Loaded, topic: string): string | null => {
  const flow = flowOf(loaded)
  const verdict = loaded.config && namingOf(loaded.config, flow, { sourceId: "a", targetId: "b" }).verdict(topic)
  return verdict?.mirrored ? verdict.target : null
}

const CONNECTOR = {
  "connector.class": "MirrorSourceConnector",
  "source.cluster.bootstrap.servers": "127.0.0.1:19092",
  "target.cluster.bootstrap.servers": "127.0.0.1:29092"
}

describe("the names of target topics", () => {
  const NO_SEPARATOR = "replication.policy.separator =\n"
  const CASES: ReadonlyArray<readonly [lines: string, names: Readonly<Record<string, string | null>>]> = [
    ["source.cluster.alias = site\n", { orders: "site.orders", heartbeats: "site.heartbeats", "west.orders": null }],
    ["east->west.source.cluster.alias = 1\neast->west.target.cluster.alias = dr\n", { a: "1.a", "dr.a": null }],
    ["west->east.enabled = true\nwest->east.source.cluster.alias = dr\n", { a: "east.a", "dr.a": null }],
    [`${NO_SEPARATOR}source.cluster.alias =\n`, { orders: "orders", western: "western", checkpointsinternal: null }],
    [`${NO_SEPARATOR}replication.policy.class = IdentityReplicationPolicy\n`, {
      orders: "orders",
      heartbeats: "eastheartbeats",
      westheartbeats: null,
      "mm2-offset-syncswestinternal": null
    }],
    ["replication.policy.separator = _\n", { a: "east_a", "mm2-offset-syncs_west_internal": null }],
    ["topic.mapping.a = b\n", { a: "b", c: "east.c" }]
  ]

  it.effect("are MirrorMaker's, both from its file and from the generated YAML", () =>
    Effect.gen(function*() {
      for (const [lines, names] of CASES) {
        const yaml = renderYaml(importText(BASE + lines).draft, "mm2.properties")
        for (const loaded of [yield* load(lines), yield* loadText(yaml)]) {
          for (const [topic, name] of Object.entries(names)) {
            assert.strictEqual(nameOnTarget(loaded, topic), name, lines)
          }
        }
      }
    }))

  it.effect("are kept for a connector with empty aliases, with the identity policy's loop protection", () =>
    Effect.gen(function*() {
      const empty = { "source.cluster.alias": "", "target.cluster.alias": "", "replication.policy.separator": "" }
      const own = { topics: ["orders", "a"], "topic.mapping": { a: "b" } }
      const loaded = yield* loadText(JSON.stringify({ ...CONNECTOR, ...empty, ...own }), { name: "connector.json" })
      assert.deepStrictEqual(["orders", "a", "c"].map((topic) => nameOnTarget(loaded, topic)), ["orders", "b", null])
      assert.strictEqual(flowOf(loaded).replicationPolicy, "identity")
    }))
})

describe("a MirrorMaker 2 file as the configuration", () => {
  it.effect("continues after a gap in the source, unless it sets on.source.gap", () =>
    Effect.gen(function*() {
      assert.strictEqual(flowOf(yield* load("")).onSourceGap, "continue")
      assert.strictEqual(flowOf(yield* load("on.source.gap = fail\n")).onSourceGap, "fail")
      for (const prefix of ["east.consumer", "east->west.consumer", "east->west.consumer.override"]) {
        const none = `${prefix}.auto.offset.reset = none\n`
        assert.strictEqual(flowOf(yield* load(none)).onSourceGap, "fail")
        assert.strictEqual(flowOf(yield* load(`${none}on.source.gap = continue\n`)).onSourceGap, "continue")
      }
    }))

  it.effect("resolves like its import, and uses a consumer group by default", () =>
    Effect.gen(function*() {
      const loaded = yield* load("topics = a, b.*\nreplication.factor = 3\nwest.producer.max.request.size = 2000000\n")
      const flow = flowOf(loaded)
      assert.deepStrictEqual(flow.topics, ["a", "b.*"])
      assert.deepStrictEqual([flow.name, flow.groupId], ["east->west", "onceover-east-to-west"])
      assert.strictEqual(flow.groupProtocol.value, "consumer")
      assert.strictEqual(flow.replicationFactor, 3)
      assert.deepStrictEqual(flow.producerOverrides, { "max.request.size": "2000000" })
      for (
        const line of [
          "group.protocol = share",
          "east->west.group.protocol = share",
          "consumer.group.protocol = share",
          "east->west.consumer.override.group.protocol = share"
        ]
      ) assert.strictEqual(flowOf(yield* load(`${line}\n`)).groupProtocol.value, "share", line)
    }))

  it.effect("has its references replaced", () =>
    Effect.gen(function*() {
      const { config } = yield* load(
        "config.providers = f\nconfig.providers.f.class = org.apache.kafka.common.config.provider.FileConfigProvider\n" +
          "east.sasl.jaas.config = ${f:secrets.properties:jaas}\neast.sasl.mechanism = PLAIN\n" +
          "east.security.protocol = SASL_PLAINTEXT\nwest.client.rack = ${env:RACK}\n",
        {
          env: { RACK: "r1" },
          files: {
            "secrets.properties":
              "jaas=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"u\" password=\"p\";\n"
          }
        }
      )
      assert.include(config?.clusters.get("east")?.settings["sasl.jaas.config"], "username=\"u\"")
      assert.strictEqual(config?.clusters.get("west")?.settings["client.rack"], "r1")
    }))

  it.effect("reports problems with its own keys and line numbers", () =>
    Effect.gen(function*() {
      const { problems } = yield* load(
        "tasks.max = many\neast->west.topics = [\nwest.security.protocol = TLS\neast.sasl.jaas.config = ${env:NOT_SET}\n"
      )
      assert.deepStrictEqual(problems.map(({ line, path }) => [line, path]), [
        [5, "tasks.max"],
        [6, "east->west.topics"],
        [7, "west.security.protocol"],
        [8, "east.sasl.jaas.config"]
      ])
      const missing = yield* loadText(BASE.replace(/^west\.boot.*\n/m, ""), { name: "mm2.properties" })
      assert.match(missing.lines.join(), /^west\.bootstrap\.servers is missing/)
    }))

  it.effect("reports all bad keys and bad values together, each once", () =>
    Effect.gen(function*() {
      const lines = "replication.policy.class = com.example.Mine\nwest.security.protocol = SASL_PLAINTEXT\n" +
        "west.sasl.mechanism = NTLM\neast.sasl.jaas.config = ${v:a:b}\ntasks.max = many\neast.bootstrap.server = e:1\n" +
        "config.providers = v\nconfig.providers.v.class = com.example.Vault\n"
      const wanted = [
        [4, "replication.policy.class"],
        [6, "west.sasl.mechanism"],
        [7, "east.sasl.jaas.config"],
        [8, "tasks.max"],
        [9, "east.bootstrap.server"]
      ]
      // The missing bootstrap.servers is not reported, because the misspelt key explains it.
      const text = BASE.replace(/^east\.boot.*\n/m, "") + lines
      const { problems } = yield* loadText(text, { name: "mm2.properties" })
      assert.deepStrictEqual(problems.map(({ line, path }) => [line, path]), wanted)

      const folder = mkdtempSync(join(tmpdir(), "onceover-mm2-"))
      yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(folder, { recursive: true, force: true })))
      const path = join(folder, "mm2.properties")
      writeFileSync(path, text)
      const refused = yield* Effect.flip(importFile(path))
      assert.deepStrictEqual(refused.problems.map(({ line, path: at }) => [line, at]), wanted)
    }).pipe(Effect.scoped))

  it.effect("warns about a setting whose loss matters, and not about one that is not needed", () =>
    Effect.gen(function*() {
      const { config } = yield* load("listeners = http://:1\nerrors.tolerance = all\n")
      assert.strictEqual(config?.warnings.length, 1)
      assert.match(config?.warnings[0] ?? "", /^errors\.tolerance is not applied: /)
      assert.notInclude(config?.warnings.join(), "listeners")
    }))
})
