/** Other mirrors keep writing heartbeat topics on both clusters. No command stumbles over them. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { parseCommandLine } from "../../../src/cli/commandLine.ts"
import { composeFirstFile } from "../../../src/commands/init/init.ts"
import { alterGroupOffsets } from "../../../src/kafka/admin/groups.ts"
import { heartbeatRecord } from "../../../src/sync/mirrormaker/formats.ts"
import { importMm2Offsets } from "../../../src/sync/mirrormaker/importOffsets.ts"
import type { Plain } from "../../kit/configFile.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { makeRecoveryWorld, type World } from "../commands/recoveryWorld.ts"

const beat = (cluster: World["east"], topic: string, atMs: number): void => {
  if (!cluster.has(topic)) cluster.createTopic(topic, { settings: { "cleanup.policy": "compact" } })
  cluster.append(topic, 0, [heartbeatRecord("a", "b", atMs)])
}

/** West also has an earlier mirror's copies. Group "monitor" reads heartbeats beside "orders". */
const makeWorld = Effect.fnUntraced(function*(settings: Plain = {}) {
  const world = yield* makeRecoveryWorld([], settings)
  const { east, west } = world
  const toNames = (names: string) =>
    names.replaceAll(".", settings["replication.policy.separator"] === "_" ? "_" : ".").split(" ")
  let beats = 0
  const beatAll = (): void => {
    for (const topic of toNames("heartbeats west.heartbeats hub.north.heartbeats")) beat(east, topic, ++beats)
    for (const topic of toNames("heartbeats old.heartbeats")) beat(west, topic, ++beats)
    beat(east, "south-heartbeats", ++beats)
    beat(west, "older-heartbeats", ++beats)
  }
  beatAll()
  for (const topic of toNames("east.heartbeats")) beat(west, topic, 0)
  yield* Effect.forkScoped(Effect.forever(Effect.delay(Effect.sync(beatAll), "1 second")))
  const offsets = toNames("orders heartbeats west.heartbeats south-heartbeats")
    .map((topic) => ({ topic, partition: 0, offset: 0, metadata: "" }))
  yield* alterGroupOffsets(yield* east.cluster("monitor"), "monitor", "consumer", offsets)
  east.state.groups.get("monitor")!.protocolType = "consumer"
  return world
})

const HEARTBEAT_NAME = /heartbeats|pulse/

/** Starts the service. Returns a function that runs commands, and then reads the status. Neither may report a heartbeat topic. */
const startQuiet = Effect.fnUntraced(function*({ run, start }: World) {
  const { status } = yield* start
  return Effect.fnUntraced(function*(...lines: ReadonlyArray<string>) {
    for (const line of lines) {
      const { findings } = yield* run(line)
      assert.notMatch(findings.map(({ message }) => message).join("\n"), HEARTBEAT_NAME, line)
    }
    // A paused partition counts as stalled after a minute.
    yield* Effect.sleep("70 seconds")
    const { flows } = yield* status
    for (const { failover, summary } of flows) {
      assert.isTrue(failover?.ready, JSON.stringify([summary, failover]))
      assert.notMatch(JSON.stringify([summary, failover]), HEARTBEAT_NAME)
    }
    return flows
  })
})

const FAILS_AT_GAP = { "on.source.gap": "fail" }
const EMITS = { "emit.heartbeats.enabled": true, "heartbeats.topic.location": "both" }

describe("heartbeat topics", () => {
  itVirtual.each(
    [
      ["the identity policy", {}],
      ["the flow's own heartbeats", { ...EMITS, "heartbeats.replication.enabled": true, topics: ["orders"] }],
      ["another separator", { "replication.policy.separator": "_" }],
      ["an empty prefix", { "source.cluster.alias": "", "replication.policy.separator": "" }],
      ["topic.mapping", { "topic.mapping": { heartbeats: "pulse" } }]
    ] as const
  )("do not disturb a round trip with %s", ([, settings]) =>
    Effect.gen(function*() {
      const world = yield* makeWorld(settings)
      const runQuietly = yield* startQuiet(world)
      yield* runQuietly("check")
      yield* runQuietly("verify", "plan", "promote --dry-run --topics .*", "promote --dry-run --group monitor")
      const [promoted] = yield* runQuietly("promote --wait 5m", "verify")
      assert.isTrue(promoted!.summary!.isPromoted)
      world.west.write("orders", "d")
      yield* runQuietly("reverse", "check")
      yield* runQuietly("verify", "promote --to east --wait 5m", "reverse")
      assert.strictEqual(world.east.read("orders"), "abcd")
    }))

  itVirtual("do not disturb a move with prefixes", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "replication.policy": "default" })
      yield* Effect.scoped(Effect.gen(function*() {
        const runQuietly = yield* startQuiet(world)
        yield* runQuietly()
        yield* runQuietly("check", "verify", "promote --wait 5m", "verify")
      }))
      assert.isEmpty((yield* world.run("retire --yes")).json.findingDetails)
    }))

  itVirtual(
    "do not disturb a move with equal offsets, although compaction has left gaps in them",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ ...FAILS_AT_GAP, offsets: "equal", "group.protocol": "consumer" })
        yield* Effect.sleep("5 seconds")
        world.east.compact("heartbeats", 0)
        world.east.write("devices-heartbeats", "xy")
        yield* world.catchUp
        assert.deepStrictEqual(["orders", "devices-heartbeats"].map((topic) => world.west.read(topic)), ["abc", "xy"])
        yield* world.run("verify")
        yield* world.run("promote")
      })
  )

  itVirtual.each(["share", "consumer"])(
    "do not stop a flow in %s mode if they expire unmirrored",
    (mode) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ ...FAILS_AT_GAP, "group.protocol": mode })
        yield* world.catchUp
        yield* Effect.sleep("30 seconds")
        world.east.deleteRecords(
          "heartbeats",
          0,
          world.east.state.topics.get("heartbeats")!.partitions[0]!.log.endOffset - 1
        )
        world.east.write("orders", "d")
        yield* world.run("check")
        yield* (yield* startQuiet(world))()
        assert.strictEqual(world.west.read("orders"), "abcd")
        assert.match(world.log.join("\n"), /heartbeats-0.* deleted|deleted.* heartbeats-0/)
      })
  )

  itVirtual("get no warning from init, and can be replayed", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const { east, west } = world
      const init = `init --source ${east.bootstrap} --target ${west.bootstrap} --source-alias east --target-alias west`
      for (const purpose of ["--for recovery", "--for migration --offsets equal"]) {
        const { request } = parseCommandLine(`${init} ${purpose}`.split(" "))
        const { warnings, yaml } = yield* composeFirstFile(request, {})
        assert.notMatch([yaml, ...warnings].join("\n"), HEARTBEAT_NAME, purpose)
      }
      yield* world.catchUp
      west.remove("east.heartbeats")
      yield* world.run("replay --topic heartbeats --from earliest --yes")
      yield* world.catchUp
      assert.isNotEmpty(west.read("east.heartbeats"))
    }))

  itVirtual("are mirrored again once resume has called off a move", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.catchUp
      yield* (yield* startQuiet(world))("promote --wait 5m")
      const before = world.west.read("east.heartbeats").length
      yield* world.run("resume")
      yield* world.until(() => world.west.read("east.heartbeats").length > before)
    }))

  itVirtual("are recognized by their copies in a forced failover", () =>
    Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeWorld()
      east.createTopic("devices.heartbeats", { settings: { "cleanup.policy": "compact" } })
      yield* catchUp
      east.write("devices.heartbeats", "x")
      yield* catchUp
      const { findings } = yield* run("promote --force")
      const doubtful = findings.filter(({ code }) => code === "taken-for-heartbeats")
      assert.deepStrictEqual(doubtful.map(({ subject }) => subject.name), ["devices.heartbeats"])
    }))

  itVirtual("do not stop a group's move after they were recreated", () =>
    Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeWorld()
      yield* catchUp
      east.remove("hub.north.heartbeats")
      yield* Effect.sleep("3 seconds")
      yield* catchUp
      yield* run("promote --group monitor")
    }))

  itVirtual("do not stop a take-over although it is unknown where their copies end", () =>
    Effect.gen(function*() {
      const { config, east, west } = yield* makeRecoveryWorld([], { topics: ["heartbeats"] })
      for (const atMs of [1, 2]) beat(east, "heartbeats", atMs)
      beat(west, "east.heartbeats", 3)
      west.createTopic("connect-offsets")
      const key = JSON.stringify(["mirror", { cluster: "east", partition: 0, topic: "heartbeats" }])
      west.append("connect-offsets", 0, [{ key, value: JSON.stringify({ offset: 1 }) }])
      const store = { source: "east", target: "west", offsetsTopic: "connect-offsets", workerGroup: "connect" }
      assert.isEmpty((yield* importMm2Offsets(config(), [store])).deferred)
    }))
})

describe("an application's topic that is named like a heartbeat topic", () => {
  itVirtual("is compared by verify, and moved by a pattern", () =>
    Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeWorld()
      east.write("devices.heartbeats", "xy")
      yield* catchUp
      assert.deepStrictEqual((yield* run("promote --dry-run --topics .*beats")).flows[0].topics, ["devices.heartbeats"])
      west.write("devices.heartbeats", "z")
      yield* run("verify", 1)
    }))

  itVirtual("is blocked if it expires unmirrored", () =>
    Effect.gen(function*() {
      const { catchUp, east } = yield* makeRecoveryWorld(["devices.heartbeats"], FAILS_AT_GAP)
      yield* catchUp
      east.write("devices.heartbeats", "de")
      east.deleteRecords("devices.heartbeats", 0, 5)
      assert.include((yield* Effect.flip(catchUp)).message, "on.source.gap is fail")
    }))

  itVirtual("is compared by verify although the source has deleted all its records", () =>
    Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld(["devices.heartbeats"])
      yield* catchUp
      east.deleteRecords("devices.heartbeats", 0, 3)
      const { flows } = yield* run("verify")
      assert.include(flows[0].partitions.flatMap(({ sourceTopics }) => sourceTopics), "devices.heartbeats")
    }))

  itVirtual("does not stop a failback if the standby had it before the failover", () =>
    Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld()
      const topics = ["local", "local.heartbeats"]
      for (const topic of topics) west.write(topic, "x")
      yield* catchUp
      for (const line of ["promote", "reverse"]) yield* run(line)
      const [{ leftOut }] = (yield* run("promote --to east")).flows
      const [ordinary, named] = topics.map((name) => [east.has(name), leftOut.some(({ topic }) => topic === name)])
      assert.deepStrictEqual(named, ordinary)
    }))
})
