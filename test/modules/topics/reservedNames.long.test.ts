/** An application may name a topic as Kafka or MirrorMaker 2 names its own. A failover accounts for it all the same. */
import { assert, describe, it } from "vitest"
import { Effect } from "effect"
import { listCodes, makeRecoveryWorld } from "../commands/recoveryWorld.ts"
import { inVirtualTime } from "../../kit/virtualTime.ts"

const DEVICES = "devices.heartbeats"

const listLeftOut = ({ flows }) => flows.flatMap(({ leftOut }) => leftOut.map(({ topic }) => topic))

/** The topic is compacted, and still empty when the flow first sees it. */
const makeMistakenWorld = Effect.fnUntraced(function*(topic: string, settings = {}) {
  const world = yield* makeRecoveryWorld([], settings)
  world.east.createTopic(topic, { settings: { "cleanup.policy": "compact" } })
  yield* world.catchUp
  world.east.write(topic, "abc")
  return world
})

describe("an application's topic that is named like a heartbeat topic", () => {
  it.each([["heartbeats", "abc"], [DEVICES, "abc"], ["heartbeats", ""]])(
    "keeps its name, and fails over and back (%s with %j)",
    (topic, letters) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, configure, east, run, west } = yield* makeRecoveryWorld()
        east.write(topic, letters)
        yield* catchUp
        assert.deepStrictEqual([west.has(topic), west.has(`east.${topic}`)], [true, false])
        // Each command is a new process, which has only what is stored.
        const runAnew = (line: string) => Effect.andThen(configure({}), run(line))
        assert.include((yield* runAnew("promote")).flows[0].topics, topic)
        west.write(topic, "x")
        for (const line of ["reverse", "promote --to east", "reverse"]) yield* runAnew(line)
        east.write(topic, "y")
        yield* catchUp
        assert.deepStrictEqual([east.read(topic), west.read(topic)], [`${letters}xy`, `${letters}xy`])
      }))
  )

  it.each(["identity", "default"])(
    "moves with its group while the source is down (%s policy)",
    (policy) =>
      inVirtualTime(Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["heartbeats"], { "replication.policy": policy })
        const { east, run, until, west } = world
        const copy = policy === "identity" ? "heartbeats" : "east.heartbeats"
        yield* east.consumeThrough("monitor", "heartbeats", "a")
        yield* Effect.scoped(Effect.andThen(world.start, until(() => west.unread("monitor", copy) === "bc")))
        east.faults(() => ({ kind: "refuse" }))
        assert.include((yield* run("promote --force")).flows[0].topics, "heartbeats")
      }))
  )

  it("keeps its prefix if the flow writes its own heartbeats under that name", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, run, west } = yield* makeRecoveryWorld(["heartbeats"], { "emit.heartbeats.enabled": true })
      yield* catchUp
      assert.strictEqual(west.read("east.heartbeats"), "abc")
      assert.isDefined((yield* run("promote", 1)).find("taken-for-heartbeats", "heartbeats"))
    })))

  it("fails back if it was created on the new primary", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run, west } = yield* makeRecoveryWorld()
      yield* catchUp
      for (const line of ["promote", "reverse"]) yield* run(line)
      west.write(DEVICES, "xy")
      yield* run("promote --to east")
      assert.strictEqual(east.read(DEVICES), "xy")
    })))
})

describe("a topic that the flow has taken for a heartbeat topic", () => {
  it.each(["share", "consumer"])(
    "stops promote until it is mapped to itself, and then fails back (%s)",
    (protocol) =>
      inVirtualTime(Effect.gen(function*() {
        const { catchUp, configure, east, follow, run, west } = yield* makeMistakenWorld(DEVICES, {
          "group.protocol": protocol
        })
        for (const topic of [DEVICES, "orders"]) yield* east.consumeThrough("monitor", topic, "a")
        yield* catchUp
        const refused = yield* run("promote", 1)
        assert.notInclude(listCodes(refused), "group-split")
        const finding = refused.find("taken-for-heartbeats", DEVICES)
        yield* configure({ "topic.mapping": { [DEVICES]: DEVICES } })
        west.remove(/delete its copy (\S+) on "west"/.exec(finding.remedies[0].text)[1])
        yield* follow(finding)
        assert.notInclude((yield* run("promote")).flows[0].checklist.join(), "other names")
        assert.strictEqual(west.unread("monitor", DEVICES), "bc")
        west.write(DEVICES, "x")
        for (const line of ["reverse", "promote --to east"]) yield* run(line)
        assert.strictEqual(east.unread("monitor", DEVICES), "bcx")
      }))
  )

  it("does not stop a repeated promote", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, run } = yield* makeMistakenWorld(DEVICES)
      yield* catchUp
      yield* run("promote --allow taken-for-heartbeats")
      assert.isEmpty((yield* run("promote")).find("taken-for-heartbeats", DEVICES).remedies)
    })))

  it("stops promote although it has MirrorMaker's own name, and no group reads it", () =>
    inVirtualTime(Effect.gen(function*() {
      const { run } = yield* makeMistakenWorld("heartbeats")
      assert.isDefined((yield* run("promote", 1)).find("taken-for-heartbeats", "heartbeats"))
    })))
})

describe("a topic whose name starts with two underscores", () => {
  it("is listed, and so is a group that reads it", () =>
    inVirtualTime(Effect.gen(function*() {
      const { catchUp, east, run } = yield* makeRecoveryWorld(["__jobs", "mm2-offsets.west.internal"])
      yield* east.consumeThrough("app", "__jobs", "a")
      yield* catchUp
      const report = yield* run("promote", 1)
      assert.include(report.find("group-split", "app").message, "__jobs")
      assert.deepStrictEqual(listLeftOut(report), ["__jobs"])
    })))

  it("fails over and back if it is mapped to itself", () =>
    inVirtualTime(Effect.gen(function*() {
      const settings = { "topic.mapping": { __jobs: "__jobs" }, "topics.exclude": [] }
      const { catchUp, east, run, west } = yield* makeRecoveryWorld(["__jobs"], settings)
      yield* catchUp
      for (const line of ["promote", "reverse"]) yield* run(line)
      west.write("__jobs", "x")
      assert.isEmpty(listLeftOut(yield* run("promote --to east")))
      assert.strictEqual(east.read("__jobs"), "abcx")
    })))
})
