/** `onceover init` and `status FILE`, between two in-memory clusters. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { pathToFileURL } from "node:url"
import { afterAll } from "vitest"
import { parse, stringify } from "yaml"
import { loadConfig } from "../../../src/config/load.ts"
import { runService } from "../../../src/service/service.ts"
import { referToSchema } from "../../../src/commands/init/init.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { parseSasl } from "../../../src/kafka/wire/security/saslSettings.ts"
import { loadTrustedCas } from "../../../src/kafka/wire/security/tlsSettings.ts"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { makeCluster } from "../../../src/kafka/wire/client/clusterClient.ts"
import * as Code from "../../../src/kafka/wire/protocol/errorCodes.ts"
import { minimal } from "../../kit/configFile.ts"
import { listSchemaErrors, SCHEMA_PATH } from "../../kit/configSchema.ts"
import { installAcls } from "../../kit/embedded/acls.ts"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { serve } from "../../kit/embedded/server.ts"
import { releasePorts, takePorts } from "../../kit/ports.ts"
import { securedCluster } from "../../kit/securedCluster.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"
import { ENV, runCommand } from "./runCommand.ts"
import { checkService } from "../../kit/reports.ts"

const root = mkdtempSync(join(tmpdir(), "onceover-init-"))
afterAll(() => rmSync(root, { recursive: true }))
const newPath = (name = "onceover.yaml"): string => join(mkdtempSync(join(root, "case-")), name)

const makeWorld = Effect.gen(function*() {
  const world = yield* makeFlowWorld()
  world.east.createTopic("orders")
  world.append("orders", 0, "a", "b")
  const { clusters } = yield* world.config({})
  const [east = "", west = ""] = ["east", "west"].map((alias) => clusters.get(alias)?.settings["bootstrap.servers"])
  const init = (out: string, purpose: string, ...more: ReadonlyArray<string>) =>
    runCommand("init", "--source", east, "--target", west, "--for", purpose, "--out", out, ...more)
  return { ...world, addresses: { east, west }, init }
})

const readFlow = (path: string) => parse(readFileSync(path, "utf8")).flows[0]

const mirror = Effect.fnUntraced(function*(path: string) {
  const config = { ...yield* loadConfig(path, {}), http: null }
  assert.deepStrictEqual(config.warnings, [])
  assert.deepStrictEqual(listSchemaErrors(readFileSync(path, "utf8")), [])
  assert.deepStrictEqual((yield* checkService(config)).flows.flatMap(({ problems }) => problems), [])
  yield* Effect.scoped(runService(config, { untilCaughtUp: true }))
})

describe("onceover init", () => {
  for (
    const [purpose, topic] of [["migration", "orders"], ["recovery", "orders"], ["aggregation", "shop.orders"]] as const
  ) {
    it.live(`writes a short file for ${purpose} that mirrors as it is`, () =>
      Effect.gen(function*() {
        const [world, out] = [yield* makeWorld, newPath()]
        const { code, printed } = yield* world.init(out, purpose, "--source-alias", "shop")
        assert.strictEqual(code, 0, printed)
        assert.include(printed, "1 topic, in share mode")
        assert.isBelow(readFileSync(out, "utf8").split("\n").length, 50)
        assert.strictEqual((yield* loadConfig(out, {})).flows[0]?.isFailoverEnabled, purpose !== "aggregation")
        assert.strictEqual(world.west.state.topics.size, 0)
        yield* mirror(out)
        assert.deepStrictEqual(world.values(topic), ["a", "b"])
        const batches = world.west.state.topics.get(topic)?.partitions[0]?.log.batches ?? []
        assert.deepStrictEqual(batches.flatMap(({ view }) => decodeRecords(view)).flatMap(({ headers }) => headers), [])
        assert.strictEqual(readFlow(out)["on.source.gap"], "continue")
      }))
  }

  it.live("warns only if the flow would run at-least-once", () =>
    Effect.gen(function*() {
      const [world, exact, weak] = [yield* makeWorld, newPath(), newPath()]
      assert.notInclude((yield* world.init(exact, "aggregation")).printed, "at-least-once")

      world.west.faults(({ apiName, request }) => {
        const [{ name } = { name: "" }] = apiName === "CreateTopics" ? request.topics : []
        const topics = [{ name, errorCode: Code.POLICY_VIOLATION, errorMessage: "retention.ms must be limited" }]
        return name.startsWith("__onceover_ledger_") ? { kind: "answer", response: { topics } } : null
      })
      const { printed } = yield* world.init(weak, "aggregation", "--source-alias", "shop")
      assert.match(printed, /would run at-least-once.*retention\.ms\s+must\s+be\s+limited/s)
      yield* mirror(weak)
      assert.deepStrictEqual(world.values("shop.orders"), ["a", "b"])
    }))

  it.live("chooses consumer mode once a source broker has more than 2,000 of the partitions", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      world.east.createTopic("wide", { partitions: 2_000 })
      assert.include((yield* world.init(newPath(), "recovery", "--topic", "wide")).printed, "in share mode")
      assert.include((yield* world.init(newPath(), "recovery")).printed, "in consumer mode")
    }))

  it.live("points editors to the JSON Schema, if the installation has it", () =>
    Effect.gen(function*() {
      const [world, out] = [yield* makeWorld, newPath()]
      const comment = "# yaml-language-server: $schema="
      yield* world.init(out, "migration")
      assert.strictEqual(readFileSync(out, "utf8").split("\n")[0], `${comment}${pathToFileURL(SCHEMA_PATH)}`)
      assert.strictEqual(referToSchema(join(dirname(SCHEMA_PATH), "mine.yaml")), `${comment}./onceover.schema.json\n`)
      assert.strictEqual(referToSchema(out, newPath("missing.json")), "")
    }))

  it.live("excludes topics that have records on the target, except those that its own flow wrote", () =>
    Effect.gen(function*() {
      const [world, other, first, second] = [yield* makeWorld, newPath(), newPath(), newPath()]
      for (const topic of ["app.registry", "app-registry"]) world.east.createTopic(topic)
      world.append("app.registry", 0, "x")
      world.append("app-registry", 0, "y")
      yield* world.init(other, "recovery", "--topic", "app.registry")
      yield* mirror(other)
      assert.include(
        (yield* world.init(first, "migration")).printed,
        "topics.exclude leaves out app.registry, because flow primary-to-standby"
      )
      yield* mirror(first)
      assert.deepStrictEqual(["app.registry", "app-registry", "orders"].map(world.values), [["x"], ["y"], ["a", "b"]])
      yield* world.init(second, "migration")
      assert.deepStrictEqual(readFlow(second), readFlow(first))
    }))

  it.live("excludes what a retired pilot left on the target, and warns if --topic names it", () =>
    Effect.gen(function*() {
      const [world, pilot] = [yield* makeWorld, newPath()]
      yield* world.init(pilot, "migration", "--topic", "orders")
      yield* mirror(pilot)
      assert.strictEqual((yield* runCommand("retire", pilot, "--flow", readFlow(pilot).name, "--yes")).code, 0)
      assert.match(
        (yield* world.init(newPath(), "migration")).printed,
        /0 topics.*orders, because the target topic has copies of its records/s
      )
      const { printed } = yield* world.init(newPath(), "migration", "--topic", "orders")
      assert.match(printed, /1 topic.*orders, although the target topic has copies of its records/s)
    }))

  it.live("leaves out the platform's topics and groups and the registry's log, but not ksqlDB's", () =>
    Effect.gen(function*() {
      const [world, out] = [yield* makeWorld, newPath()]
      const ksql = "_confluent-ksql-default__command_topic"
      const platform = [
        "_confluent-metrics",
        "_confluent_balancer_api_state",
        "strimzi.cruisecontrol.metrics",
        "_schemas"
      ]
      for (const topic of [ksql, ...platform]) world.east.createTopic(topic)
      const east = yield* makeCluster("east", { "bootstrap.servers": world.addresses.east })
      for (const group of ["_confluent-controlcenter-1", "_confluent-ksql-query_1"]) {
        yield* alterGroupOffsets(east, group, "consumer", [{ topic: "orders", partition: 0, offset: 1, metadata: "" }])
      }
      const { printed } = yield* world.init(out, "migration")
      for (const word of [...platform, "schemas.mode", "_confluent-controlcenter-1"]) assert.include(printed, word)
      assert.notInclude(printed, "ksql")
      yield* mirror(out)
      assert.sameMembers([...world.west.state.topics.keys()].filter((name) => !name.startsWith("__")), [ksql, "orders"])
    }))

  it.live("writes a file that does not leave a schema registry behind until the operator accepts that", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const out = newPath()
      yield* world.init(out, "migration")
      world.east.createTopic("_schemas")
      assert.include((yield* runCommand("check", out)).printed, "risk: [schemas-not-mirrored]")
      yield* mirror(out)
      const refused = yield* runCommand("promote", out)
      assert.strictEqual(refused.code, 1)
      const entry = /add\s+(\S+)\s+to\s+failover\.accept/.exec(refused.printed)?.[1]
      appendFileSync(out, `    failover.accept: [${entry}]\n`)
      const promoted = yield* runCommand("promote", out)
      assert.strictEqual(promoted.code, 0, promoted.printed)
    }))

  it.live("writes a file that keeps offsets", () =>
    Effect.gen(function*() {
      const [world, out] = [yield* makeWorld, newPath()]
      assert.include((yield* world.init(out, "migration", "--offsets", "equal")).printed, "in consumer mode")
      yield* mirror(out)
      world.append("orders", 0, "c")
      yield* mirror(out)
      const batches = world.west.state.topics.get("orders")?.partitions[0]?.log.batches ?? []
      const records = batches.flatMap(({ view }) => decodeRecords(view))
      assert.deepStrictEqual(records.map(({ offset, value }) => `${offset} ${value}`), ["0 a", "1 b", "2 c"])
    }))

  it.live("keeps the provenance header if another flow mirrors into the source", () =>
    Effect.gen(function*() {
      const [{ addresses: { east, west }, init }, there, back] = [yield* makeWorld, newPath(), newPath()]
      yield* init(there, "migration")
      yield* mirror(there)
      const { printed } = yield* runCommand(
        "init",
        "--source",
        west,
        "--target",
        east,
        "--for",
        "migration",
        "--out",
        back
      )
      assert.include(printed, "To fail back, run onceover reverse")
      assert.deepStrictEqual([there, back].map((path) => readFlow(path)["provenance.header.enabled"]), [false, true])
    }))

  it.live("copies all ACLs and makes the standby read-only if applications move between clusters with authorizers", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const choose = Effect.fnUntraced(function*(purpose: string) {
        const out = newPath()
        yield* world.init(out, purpose)
        const [flow] = (yield* loadConfig(out, {})).flows
        return [flow?.control.aclScope, flow?.control.isStandbyReadOnly]
      })
      installAcls(world.east)
      assert.deepStrictEqual(yield* choose("migration"), ["topics", false])
      installAcls(world.west)
      assert.deepStrictEqual(yield* choose("migration"), ["all", true])
      assert.deepStrictEqual(yield* choose("aggregation"), ["topics", false])
      const response = { errorCode: Code.CLUSTER_AUTHORIZATION_FAILED, errorMessage: null, resources: [] }
      world.west.faults(({ apiName }) => apiName === "DescribeAcls" ? { kind: "answer", response } : null)
      assert.deepStrictEqual(yield* choose("recovery"), ["all", true])
    }))

  it.live("writes the same flow before its grants as after them, and prints how to get them", () =>
    Effect.gen(function*() {
      const [world, before, after] = [yield* makeWorld, newPath(), newPath()]
      yield* world.init(after, "recovery")
      const denied = { errorCode: Code.GROUP_AUTHORIZATION_FAILED, errorMessage: null }
      const group = { groupId: "", groupState: "", protocolType: "", protocolData: "", members: [] }
      const responses: Record<string, object> = {
        DescribeGroups: { groups: [{ ...denied, ...group }] },
        DescribeConfigs: { results: [{ ...denied, resourceType: 32, resourceName: "", configs: [] }] }
      }
      world.east.faults(({ apiName }) =>
        apiName in responses ? { kind: "answer", response: { throttleTimeMs: 0, ...responses[apiName] } } : null
      )
      const { printed } = yield* world.init(before, "recovery")
      assert.include(printed, `\n  onceover check ${before} --print-acls > grants.sh\n`)
      assert.deepStrictEqual(readFlow(before), readFlow(after))
    }))

  itVirtual("chooses consumer mode for a distant target, and prints why", () =>
    Effect.gen(function*() {
      const [world, out] = [yield* makeWorld, newPath()]
      world.west.faults(() => ({ kind: "delay", requestMs: 20, responseMs: 20 }))
      assert.include((yield* world.init(out, "migration")).printed, "in consumer mode. A round trip takes")
      assert.include(readFileSync(out, "utf8"), "A round trip takes")
    }))

  itVirtual(
    "chooses share mode for a near target that is slow for many requests in a row",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld
        let requests = 0
        world.west.faults(({ apiName }) =>
          apiName === "Metadata" && ++requests < 50 ? { kind: "delay", requestMs: 20, responseMs: 20 } : null
        )
        assert.include(
          (yield* world.init(newPath(), "migration")).printed,
          "in share mode. The source has share groups"
        )
      })
  )

  itVirtual("writes the file if only one --topic is a list, and warns of the comma", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const { code, printed } = yield* world.init(newPath(), "migration", "--topic", "orders", "--topic", "a,b")
      assert.strictEqual(code, 0, printed)
      assert.match(printed, /1 topic[^]*without commas.*--topic a --topic b/)
    }))

  itVirtual("shows its progress only if a cluster is slow", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      assert.notInclude((yield* world.init(newPath(), "migration")).printed, "onceover: still")
      world.west.faults(() => ({ kind: "delay", requestMs: 500, responseMs: 500 }))
      const { printed } = yield* world.init(newPath(), "migration")
      assert.match(printed, /^onceover: still .+ after 5 s[^]*still measuring the round trips[^]*Wrote/)
    }))

  itVirtual("does not take a test's topic on the target for swapped clusters", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      world.east.createTopic("payments")
      world.append("payments", 0, "a")
      for (const cluster of [world.east, world.west]) cluster.createTopic("scratch")
      world.west.append("scratch", 0, [{ value: "test" }])
      const { printed } = yield* world.init(newPath(), "migration")
      assert.include(printed, "leaves out scratch, because other producers have written to the target topic")
      assert.notInclude(printed, "swapped")
    }))

  it.live("uses a client file's connection settings, and names the others", () =>
    Effect.gen(function*() {
      const [world, out, file] = [yield* makeWorld, newPath(), newPath("client.properties")]
      const used = { "max.request.size": "900000", "connections.max.idle.ms": "180000" }
      const unused = {
        "schema.registry.url": "http://127.0.0.1:1",
        "group.id": "app",
        "linger.ms": "5",
        "metadata.max.age.ms": "-1"
      }
      writeFileSync(
        file,
        [...Object.entries({ ...used, ...unused }).map((entry) => entry.join("=")), "hunter2"].join("\n")
      )
      const { printed } = yield* world.init(out, "migration", "--target-config", file)
      for (const key of Object.keys(unused)) assert.include(printed, key)
      assert.notInclude(printed, "hunter2")
      const { clusters } = yield* loadConfig(out, {})
      assert.deepStrictEqual(clusters.get("new")?.settings, { "bootstrap.servers": world.addresses.west, ...used })
    }))

  it.live("reads a password as the file's own client does", () =>
    Effect.gen(function*() {
      const [world, secrets] = [yield* makeWorld, newPath("secrets.properties")]
      writeFileSync(secrets, "password=hunter3")
      const jaas = (module: string, password: string) =>
        `sasl.jaas.config=org.x.${module}LoginModule required username="app" password="${password}";`
      for (
        const [lines, password] of [
          ["sasl.username=app\nsasl.password=hunter2 ", "hunter2"],
          ["sasl.username=app\nsasl.password=hunter\\t\\u2\\", "hunter\\t\\u2\\"],
          [jaas("Scram", "hunter2"), "hunter2"],
          [`config.providers=env\n${jaas("Plain", "${env:KAFKA_PASSWORD}")}`, "hunter2"],
          [`config.providers=file\n${jaas("Plain", `\${file:${secrets}:password}`)}`, "hunter3"]
        ]
      ) {
        const [out, file] = [newPath(), newPath("client.properties")]
        writeFileSync(file, `${lines}\nsasl.mechanism=PLAIN\nssl.key.password=hunter4 \n`)
        const { code, printed } = yield* world.init(out, "migration", "--target-config", file)
        assert.strictEqual(code, 0, printed)
        assert.notInclude(printed + readFileSync(out, "utf8"), "hunter")
        const settings = (yield* loadConfig(out, ENV)).clusters.get("new")?.settings ?? {}
        assert.deepStrictEqual(parseSasl(settings), { mechanism: "PLAIN", username: "app", password })
        assert.strictEqual(settings["ssl.key.password"], "hunter4")
      }
    }))

  it.live("gives each pair of clusters its own prefix, flow name and group", () =>
    Effect.gen(function*() {
      const [{ addresses: { east, west }, init }, there, back] = [yield* makeWorld, newPath(), newPath()]
      yield* init(there, "aggregation")
      yield* runCommand("init", "--source", west, "--target", east, "--for", "aggregation", "--out", back)
      const [one, other] = [there, back].map((path) => parse(readFileSync(path, "utf8")).flows[0])
      for (const key of ["source", "name", "group.id"]) assert.notStrictEqual(one[key], other[key], key)
    }))

  it.live("gives each selection of topics its own flow name and group, in whatever order they are listed", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const flows = []
      for (const topics of [[], ["a"], ["b"], ["a", "b"], ["b", "a"]]) {
        const out = newPath()
        yield* world.init(out, "migration", ...topics.flatMap((topic) => ["--topic", topic]))
        flows.push(parse(readFileSync(out, "utf8")).flows[0])
      }
      for (const key of ["name", "group.id"]) {
        const names = flows.map((flow) => flow[key])
        assert.deepStrictEqual(names.map((name) => names.indexOf(name)), [0, 1, 2, 3, 3], key)
      }
    }))

  it.live("refers to the credentials in a client.properties, and copies none", () =>
    Effect.gen(function*() {
      const [world, out, properties] = [yield* makeWorld, newPath(), newPath("my client #1.properties")]
      writeFileSync(
        properties,
        "bootstrap.servers=127.0.0.1:1\ngroup.id=app\nsecurity.protocol=PLAINTEXT\nssl.key.password=hunter2\n"
      )
      assert.strictEqual((yield* world.init(out, "migration", "--target-config", properties)).code, 0)
      assert.notInclude(readFileSync(out, "utf8"), "hunter2")
      assert.deepStrictEqual((yield* loadConfig(out, {})).clusters.get("new")?.settings, {
        "bootstrap.servers": world.addresses.west,
        "security.protocol": "PLAINTEXT",
        "ssl.key.password": "hunter2"
      })
    }))

  it.live("connects with the certificates of a client.properties beside the file", () =>
    Effect.gen(function*() {
      const [{ addresses }, { settings }, out] = [yield* makeWorld, yield* securedCluster, newPath()]
      const properties = join(dirname(out), "client.properties")
      writeFileSync(properties, Object.entries(settings).map(([key, value]) => `${key}=${value}\n`).join(""))
      const target = ["--target", settings["bootstrap.servers"], "--target-config", properties]
      const { code, printed } = yield* runCommand(
        "init",
        "--source",
        addresses.east,
        ...target,
        "--for",
        "recovery",
        "--out",
        out
      )
      assert.strictEqual(code, 0, printed)
      assert.include(
        loadTrustedCas({ "ssl.ca.location": dirname(settings["ssl.ca.location"]) })?.text,
        readFileSync(settings["ssl.ca.location"], "utf8").trim()
      )
      assert.isNull(loadTrustedCas({ "ssl.ca.location": "probe" }))
      assert.include(readFileSync(out, "utf8"), "${file:client.properties:ssl.keystore.location}")
      assert.deepStrictEqual(listSchemaErrors(readFileSync(out, "utf8")), [])
    }))

  it.live("leaves the replicas to the default, and asks for consumer mode if the source denies group configs", () =>
    Effect.gen(function*() {
      const [world, out] = [yield* makeWorld, newPath()]
      const { bootstrap } = yield* serve(yield* makeEmbedded({ brokers: 4 }))
      const denied = {
        errorCode: Code.GROUP_AUTHORIZATION_FAILED,
        errorMessage: null,
        resourceType: 32,
        resourceName: "",
        configs: []
      }
      const response = { throttleTimeMs: 0, results: [denied] }
      world.east.faults(({ apiName }) => apiName === "DescribeConfigs" ? { kind: "answer", response } : null)
      yield* runCommand(
        "init",
        "--source",
        world.addresses.east,
        "--target",
        bootstrap,
        "--for",
        "recovery",
        "--out",
        out
      )
      const [flow] = parse(readFileSync(out, "utf8")).flows
      assert.deepStrictEqual([flow["replication.factor"], flow["group.protocol"]], [undefined, "consumer"])
    }))

  it.live("overwrites no file, also through a link", () =>
    Effect.gen(function*() {
      const [world, file, link, linked] = [yield* makeWorld, newPath(), newPath(), newPath()]
      writeFileSync(file, "mine")
      symlinkSync(linked, link)
      for (const out of [file, link]) {
        const { code, printed } = yield* world.init(out, "migration")
        assert.deepStrictEqual([code, printed.includes("already exists")], [1, true])
      }
      assert.strictEqual(readFileSync(file, "utf8"), "mine")
      assert.isFalse(existsSync(linked))
    }))

  it.live("writes nothing if an argument is wrong", () =>
    Effect.gen(function*() {
      const [{ addresses: { east, west } }, out] = [yield* makeWorld, newPath()]
      for (
        const [args, wanted, message] of [
          [["--target", east], 1, /the same cluster/],
          [["--target", "no address"], 2, /--target is "no address"/],
          [["--target", west, "--source-config", newPath()], 2, /--source-config .* no such file/],
          [["--target", west, "--source-alias", "new"], 2, /both clusters have the alias/]
        ] as const
      ) {
        const { code, printed } = yield* runCommand(
          "init",
          "--source",
          east,
          "--for",
          "migration",
          "--out",
          out,
          ...args
        )
        assert.match(printed, message)
        assert.deepStrictEqual([code, existsSync(out)], [wanted, false])
      }
    }))
})

describe("onceover status FILE", () => {
  const write = (listen: string | false): string => {
    const path = newPath()
    writeFileSync(path, stringify(minimal({ http: { listen } })))
    return path
  }

  it.live("reads the service at the file's address, through loopback if that is a wildcard", () =>
    Effect.gen(function*() {
      const ports = yield* Effect.acquireRelease(
        Effect.promise(() => takePorts(1)),
        (taken) => Effect.sync(() => releasePorts(taken))
      )
      const world = yield* makeFlowWorld({}, { http: { listen: `127.0.0.1:${ports[0]}` } })
      yield* Effect.forkScoped(runService(yield* world.config({}), { untilCaughtUp: false }))
      const { printed } = yield* Effect.repeat(
        Effect.delay(runCommand("status", write(`0.0.0.0:${ports[0]}`)), "20 millis"),
        { until: ({ code }) => code === 0 }
      )
      assert.include(printed, "east -> west")
      assert.include((yield* runCommand("status", write(`[::]:${ports[0]}`))).printed, "east -> west")
    }))

  it.live("reports a file that determines no address", () =>
    Effect.gen(function*() {
      for (const [listen, message] of [[false, /turns the HTTP server off/], ["127.0.0.1:0", /with --url/]] as const) {
        const { code, printed } = yield* runCommand("status", write(listen))
        assert.strictEqual(code, 2)
        assert.match(printed, message)
      }
    }))
})
