import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { evictLanes, RunningLanesRecord, type TakeOverOptions, TakeOvers } from "../../../../src/service/takeOver.ts"
import { Signal } from "../../../../src/util/signal.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { makeFlowWorld } from "../flowWorld.ts"
import { makeTakeOverWorld } from "./takeOverWorld.ts"

const TOOK_OVER = "took over from"

const startTwo = async (flow: Plain = {}) => {
  const world = makeTakeOverWorld(flow)
  const leader = await world.start("a")
  const follower = await world.start("b")
  await world.pass(10_000)
  return { world, leader, follower }
}

describe.each(["share", "consumer"])("in %s mode, records keep arriving once and in order", (mode) => {
  const flow = { "group.protocol": mode, "tasks.max": 2 }

  it.each(["leader", "follower"] as const)("while the %s is frozen, and after it wakes", async (role) => {
    const { world, [role]: frozen } = await startTwo(flow)
    await frozen.freeze()
    await world.untilExact()
    frozen.gate.open()
    await frozen.untilCommit()
    await world.untilExact()
    assert.strictEqual(world.countLines(TOOK_OVER), 1)
    assert.strictEqual(frozen.countTransactions("fenced"), 0)
  })

  it("as soon after the leader of an idle flow is frozen", async () => {
    const measureDelayMs = async (settings: Plain): Promise<number> => {
      const { leader, world } = await startTwo({ ...flow, ...settings })
      await world.passWithoutRecords(60_000)
      const faultAtMs = world.nowMs()
      leader.gate.close()
      await world.untilExact()
      return world.nowMs() - faultAtMs
    }
    // The heartbeats of the two runs are not in step.
    assert.isAtMost(await measureDelayMs({ "failover.enabled": false }), await measureDelayMs({}) + 1_500)
  })

  it("when the only process restarts, even if the election does not complete", async () => {
    const world = makeTakeOverWorld(flow)
    await (await world.start("a")).freeze()
    world.hooks.onRequest = ({ apiName }) => apiName === "JoinGroup" ? { kind: "loseRequest", then: "silence" } : null
    await world.start("a")
    await world.untilExact()
  })

  it("when the only process restarts while the group's coordinator moves", async () => {
    const world = makeTakeOverWorld(flow)
    await (await world.start("a")).freeze()
    world.hooks.onRequest = ({ request }) =>
      (request as { memberEpoch?: number }).memberEpoch === -1 && world.countLines("could not take over") === 0
        ? { kind: "answer", response: { errorCode: 15, memberEpoch: 0, heartbeatIntervalMs: 0 } }
        : null
    const successor = await world.start("a")
    await world.until("the leader's take-over", () => world.countLines(TOOK_OVER) === 1)
    await world.untilExact()
    assert.strictEqual(world.countLines("could not take over"), 1)
    assert.strictEqual(successor.countTransactions("fenced"), 0)
  })

  it("when a follower restarts, which the leader then does not fence", async () => {
    const { follower, world } = await startTwo(flow)
    await follower.freeze()
    const successor = await world.start("b")
    await world.pass(15_000)
    await world.untilExact()
    assert.strictEqual(world.countLines(TOOK_OVER), 1)
    assert.strictEqual(successor.countTransactions("fenced") + successor.countTransactions("aborted"), 0)
  })

  it("when the only process is replaced by another instance", async () => {
    const world = makeTakeOverWorld(flow)
    await (await world.start("a")).freeze()
    await world.start("b")
    await world.untilExact()
  })

  it("when a process stops, which needs no take-over", async () => {
    const { leader, world } = await startTwo(flow)
    leader.stop()
    await world.pass(10_000)
    await world.untilExact()
    assert.strictEqual(world.countLines(TOOK_OVER), 0)
  })
})

describe("a take-over", () => {
  it("waits longer for a process that was only slow", async () => {
    const { follower, world } = await startTwo()
    const counts: Array<number> = []
    for (const frozenMs of [9_000, 9_000, 15_000, 15_000]) {
      await follower.freeze()
      await world.pass(frozenMs)
      counts.push(world.countLines(TOOK_OVER))
      follower.gate.open()
      await world.pass(4_000)
    }
    assert.deepStrictEqual(counts, [1, 1, 2, 2])
    await world.untilExact()
  })

  it.effect("counts as a sign of slowness for an hour", () =>
    Effect.gen(function*() {
      const target = yield* (yield* makeEmbedded({})).cluster("a")
      const named = { flow: "flow", log: () => {} }
      const controlLog = yield* makeControlLog({ ...named, target })
      const recordsChanged = new Signal()
      const options = { ...named, controlLog, recordsChanged, processId: "p", instance: "a", isAside: () => false }
      yield* new TakeOvers(options as unknown as TakeOverOptions)
        .register({ members: [], transactionalIds: [], graceMs: 0 })
      const graceAfter = (ms: number) =>
        Effect.map(TestClock.adjust(ms), () => RunningLanesRecord.get(controlLog.cached(), ["p"])?.graceMs)
      assert.strictEqual(yield* graceAfter(1_000), 0)
      for (const expected of [6_000, 12_000, 24_000, 48_000, 48_000]) {
        yield* controlLog.write([RunningLanesRecord.tombstone(["p"])])
        recordsChanged.notify()
        assert.strictEqual(yield* graceAfter(1_000), expected)
      }
      assert.strictEqual(yield* graceAfter(3_500_000), 48_000)
      assert.strictEqual(yield* graceAfter(200_000), 0)
    }))

  it.each([
    { lateMs: 3_000, takeOvers: 0 },
    { lateMs: 12_000, takeOvers: 1 }
  ])("follows $takeOvers times if a process returns $lateMs ms after an outage", async ({ lateMs, takeOvers }) => {
    const { follower, world } = await startTwo()
    let isDown = (_client: string) => true
    world.west.faults(({ client }) => isDown(client) ? { kind: "refuse" } : null)
    await world.pass(15_000)
    isDown = (client) => client === follower.client
    await world.pass(lateMs)
    isDown = () => false
    await world.untilExact()
    assert.strictEqual(world.countLines(TOOK_OVER), takeOvers)
  })

  it("also reaches a process that has started its lanes without joining the election", async () => {
    const world = makeTakeOverWorld()
    await world.start("a")
    await world.pass(10_000)
    world.hooks.onRequest = ({ apiName, client }) =>
      apiName === "JoinGroup" && client.startsWith("b") ? { kind: "refuse" } : null
    await world.start("b")
    await world.until("the take-over", () => world.countLines(TOOK_OVER) === 1)
    await world.untilExact()
  })

  it("waits for the session timeout that the operator has set", async () => {
    const { follower, world } = await startTwo({
      "group.protocol": "consumer",
      "group.membership": "consumer",
      "consumer.override.session.timeout.ms": 30_000
    })
    await follower.freeze()
    await world.pass(30_000)
    assert.strictEqual(world.countLines(TOOK_OVER), 0)
    await world.untilExact()
  })

  it("does not happen without the ledger", async () => {
    const { follower, world } = await startTwo({ "delivery.guarantee": "at-least-once" })
    await follower.freeze()
    await world.pass(20_000)
    assert.strictEqual(world.east.state.shareGroups.get("flow")?.members.size, 2)
  })

  it.each([
    { errorCode: 30, reason: "GROUP_AUTHORIZATION_FAILED" },
    { errorCode: 15, reason: "did not respond within" }
  ])("that fails with error $errorCode is reported, and the leader keeps mirroring", async ({ errorCode, reason }) => {
    const { follower, leader, world } = await startTwo()
    await follower.freeze()
    world.hooks.onRequest = ({ request }) =>
      (request as { memberEpoch?: number }).memberEpoch === -1
        ? { kind: "answer", response: { errorCode, memberEpoch: 0, heartbeatIntervalMs: 0 } }
        : null
    await world.until("the warning", () => world.countLines("could not take over") === 1)
    assert.strictEqual(world.countLines(reason), 1)
    await leader.untilCommit()
  })
})

describe("a classic member", () => {
  it.live.each([
    { when: "is removed by its process's record", flow: {}, isRemoved: true },
    { when: "keeps the operator's client.id", flow: { "consumer.override.client.id": "ours" }, isRemoved: false }
  ])("$when", ({ flow, isRemoved }) =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...flow, "group.protocol": "consumer" })
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* world.run
      yield* world.until("the record", () => world.values("east.orders").length === 1)
      const { members } = world.east.state.groups.get("flow")!
      const [member] = members.keys()
      const clusters = { source: yield* world.east.cluster("other"), target: yield* world.west.cluster("other") }
      const controlLog = yield* makeControlLog({ flow: "flow", log: () => {}, target: clusters.target })
      const [[, stored]] = RunningLanesRecord.list(yield* controlLog.read)
      const lanes = { ...stored, transactionalIds: [] }

      const strangers = lanes.members.map((one) => ({ ...one, memberId: "another" }))
      assert.deepStrictEqual(yield* evictLanes(clusters, { ...lanes, members: strangers }, 30_000), [])
      assert.isTrue(members.has(member))
      assert.deepStrictEqual(yield* evictLanes(clusters, lanes, 30_000), [])
      assert.strictEqual(members.has(member), !isRemoved)

      world.append("orders", 0, "b")
      yield* world.until("the next record", () => world.values("east.orders").includes("b"))
    }))

  it.live.each([
    { when: "with the ledger", flow: {}, minMs: 6_000, sessionMs: 10_000 },
    { when: "if the broker rejects less", flow: {}, minMs: 20_000, sessionMs: 45_000 },
    { when: "as set", flow: { "consumer.override.session.timeout.ms": 30_000 }, minMs: 6_000, sessionMs: 30_000 },
    { when: "without the ledger", flow: { "delivery.guarantee": "at-least-once" }, minMs: 6_000, sessionMs: 45_000 }
  ])("has a session of $sessionMs ms $when", ({ flow, minMs, sessionMs }) =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ ...flow, "group.protocol": "consumer" })
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      const response = { errorCode: 26, protocolName: "", leader: "", memberId: "", members: [] }
      world.east.faults(({ apiName, request }) =>
        apiName === "JoinGroup" && (request as { sessionTimeoutMs: number }).sessionTimeoutMs < minMs
          ? { kind: "answer", response }
          : null
      )
      yield* world.run
      yield* world.until("the record", () => world.values("east.orders").length === 1)
      const [member] = world.east.state.groups.get("flow")!.members.values()
      assert.strictEqual(member?.sessionTimeoutMs, sessionMs)
    }))
})
