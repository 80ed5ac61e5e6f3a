/** `promote` and `offsets translate --all-groups` between two in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect, Fiber, Logger } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { renderPromote } from "../../../../src/cli/promoteCommand.ts"
import { offsetsOf } from "../../../../src/commands/offsets.ts"
import type { PromoteRequest } from "../../../../src/commands/promote/report.ts"
import { listOffsets } from "../../../../src/kafka/wire/messages/listOffsets.ts"
import type { Plain } from "../../../kit/configFile.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { type FlowWorld, makeFlowWorld, valuesOf } from "../../service/flowWorld.ts"
import { hasRead, onSource, onTarget } from "../../service/worldGroups.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { promoteService } from "../../../kit/reports.ts"

/** Without group sync, only the command under test moves a group. */
const FLOW = { "group.protocol": "consumer", "sync.group.offsets.enabled": false }

const promote = (world: FlowWorld, request: Partial<PromoteRequest> = {}, onStep: (line: string) => void = () => {}) =>
  Effect.gen(function*() {
    const whole = { flow: null, topics: null, force: false, dryRun: false, ...request }
    const report = yield* promoteService(yield* world.config({}), whole, onStep)
    assert.lengthOf(report.flows, 1)
    return { ...report.flows[0]!, ok: report.ok, text: renderPromote(report) }
  }).pipe(Effect.provide(Logger.layer([])))

/** A stopped flow that has mirrored a, b and c of "orders". Group "app" has read a. */
const stopped = (flow: Plain = {}) =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld({ ...FLOW, ...flow })
    world.east.createTopic("orders")
    world.append("orders", 0, "a", "b", "c")
    yield* hasRead(world, "app", "orders", 1)
    yield* world.runAs({}, { untilCaughtUp: true })
    return world
  })

const snapshot = ({ state }: Embedded) => ({
  logs: [...state.topics].map(([name, { partitions }]) => [name, partitions.map(({ log }) => log.endOffset)]),
  groups: [...state.groups].map(([id, { offsets }]) => [id, [...offsets.values()].map(({ offset }) => offset)])
})

describe("promote", () => {
  itVirtual.each([false, true])(
    "refuses a flow with failover.enabled: false, and changes nothing (force: %s)",
    (force) =>
      Effect.gen(function*() {
        const world = yield* stopped({ "failover.enabled": false })
        const before = snapshot(world.west)
        const { message } = yield* Effect.flip(promote(world, { force }))
        assert.include(message, "has failover.enabled: false")
        assert.deepStrictEqual(snapshot(world.west), before)
      })
  )

  itVirtual("refuses a flow that places records by key, and names that setting", () =>
    Effect.gen(function*() {
      const { message } = yield* Effect.flip(promote(yield* makeFlowWorld({ partitioning: "key-crc32" })))
      assert.include(message, "has partitioning: key-crc32")
      assert.notInclude(message, "failover.enabled")
    }))

  itVirtual.each(["consumer", "share"])(
    "drains a stopped %s flow, moves the groups and pauses",
    (protocol) =>
      Effect.gen(function*() {
        const world = yield* stopped({ "group.protocol": protocol })
        world.append("orders", 0, "d", "e")
        yield* hasRead(world, "late", "orders", 4)
        const done = yield* promote(world)
        assert.deepInclude(done, { ok: true, drained: true, paused: true, problems: [], warnings: [] })
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c", "d", "e"])
        // A transaction marker follows c on the target.
        assert.deepStrictEqual([onTarget(world, "app", "east.orders"), onTarget(world, "late", "east.orders")], [1, 5])
        assert.include(done.text, "2 groups moved to \"west\": app, late")
        assert.deepInclude(yield* promote(world), { ok: true, drained: false, paused: true })
      })
  )

  itVirtual("finishes after it was interrupted at each step", () =>
    Effect.gen(function*() {
      const world = yield* stopped()
      world.append("orders", 0, "d")
      for (const step of ["mirroring", "comparing", "moving", "storing the state", "fencing", "storing the cut"]) {
        let reached = false
        const running = yield* Effect.forkChild(promote(world, {}, (line) => void (reached ||= line.includes(step))))
        yield* world.until(step, () => reached || running.pollUnsafe() !== undefined)
        yield* Fiber.interrupt(running)
      }
      assert.deepInclude(yield* promote(world), { ok: true, paused: true })
      assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c", "d"])
      assert.strictEqual(onTarget(world, "app", "east.orders"), 1)
    }))

  itVirtual("changes nothing in a dry run, forced or not", () =>
    Effect.gen(function*() {
      const world = yield* stopped()
      world.append("orders", 0, "d")
      const before = [snapshot(world.east), snapshot(world.west)]
      const planned = yield* promote(world, { dryRun: true })
      assert.deepInclude(planned, { ok: true, drained: false, paused: false })
      assert.include(planned.text, "1 record is not mirrored yet")
      assert.include(planned.text, "1 group to move to \"west\": app")
      assert.deepInclude(yield* promote(world, { dryRun: true, force: true }), { ok: true, paused: false })
      assert.deepStrictEqual([snapshot(world.east), snapshot(world.west)], before)
    }))

  itVirtual(
    "refuses a topic that grows, and promotes another one alone while the service runs",
    () =>
      Effect.gen(function*() {
        const world = yield* stopped()
        world.east.createTopic("clicks")
        yield* hasRead(world, "app", "clicks", 0)
        yield* Effect.forkScoped(Effect.forever(Effect.delay(Effect.sync(() => world.append("clicks", 0, "x")), 100)))
        yield* world.run
        yield* world.until("clicks to be mirrored", () => world.values("east.clicks").length > 0)
        const refused = yield* promote(world)
        assert.deepInclude(refused, { ok: false, paused: false })
        assert.deepStrictEqual(refused.problems, [
          "records are still being written to clicks on \"east\". Stop the producers"
        ])
        assert.isNull(onTarget(world, "app", "east.orders"))

        assert.deepInclude(yield* promote(world, { topics: ["orders"], allow: ["group-split"] }), {
          ok: true,
          drained: false,
          topics: ["orders"]
        })
        assert.deepStrictEqual(
          [onTarget(world, "app", "east.orders"), onTarget(world, "app", "east.clicks")],
          [1, null]
        )
        world.append("orders", 0, "late")
        const clicks = world.values("east.clicks").length
        yield* world.until("more clicks", () => world.values("east.clicks").length > clicks + 10)
        assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c"])
        assert.include(
          (yield* promote(world, { topics: ["orders"] })).text,
          "records that were not mirrored before the promotion: orders-0 from offset 3"
        )
      })
  )

  itVirtual("does not pause if a producer or a consumer is active after the first check", () =>
    Effect.gen(function*() {
      const world = yield* stopped()
      const written = yield* promote(world, {}, (line) => {
        if (line.includes("moving")) world.append("orders", 0, "d")
      })
      assert.deepInclude(written, { ok: false, paused: false })
      assert.include(written.text, "records are still being written to orders")

      let draining = false
      const running = yield* Effect.forkChild(
        promote(world, {}, (line) => void (draining ||= line.includes("mirroring")))
      )
      yield* world.until("the drain", () => draining)
      yield* hasRead(world, "app", "orders", 2)
      const committed = yield* Fiber.join(running)
      assert.deepInclude(committed, { ok: false, paused: false })
      assert.match(committed.text, /group app is still active on "east"/)
    }))

  itVirtual("moves no group if the target differs", () =>
    Effect.gen(function*() {
      const world = yield* stopped()
      world.west.append("east.orders", 0, [{ value: "foreign" }])
      const refused = yield* promote(world)
      assert.deepInclude(refused, { ok: false, paused: false })
      assert.include(refused.text, "1 foreign")
      assert.isNull(onTarget(world, "app", "east.orders"))
    }))

  itVirtual("refuses an unknown topic, and a flow that has never run", () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld(FLOW)
      world.east.createTopic("orders")
      for (const force of [false, true]) {
        assert.include(
          (yield* Effect.flip(promote(world, { force, topics: ["odrers"] }))).message,
          "a topic \"odrers\""
        )
        assert.include((yield* promote(world, { force })).text, "run the flow first")
      }
      assert.isEmpty(snapshot(world.west).logs.filter(([name]) => String(name).includes("onceover")))
    }))
})

describe("promote --force", () => {
  itVirtual.each(["exactly-once", "at-least-once"])(
    "reports what a stopped %s flow has mirrored",
    (guarantee) =>
      Effect.gen(function*() {
        const world = yield* stopped({ "delivery.guarantee": guarantee, "sync.group.offsets.enabled": true })
        const timestampMs = world.east.driver.nowMs() - 5_000
        world.east.append("orders", 0, [{ value: "d", timestampMs }])
        yield* world.runAs({}, { untilCaughtUp: true })
        world.append("orders", 0, "e")
        world.east.stopBroker(1)
        world.west.append("east.orders", 0, [{ value: "produced on west" }])
        const forced = yield* promote(world, { force: true })
        assert.deepInclude(forced, { ok: true, paused: true, groups: [{ id: "app", kind: "consumer" }] })
        const lastTimestamp = new Date(timestampMs).toISOString()
        assert.deepStrictEqual(forced.partitions, [
          { topic: "orders", partition: 0, lastOffset: 3, lastTimestamp, lag: null, lagAt: null }
        ])
        assert.strictEqual(onTarget(world, "app", "east.orders"), 1)
      })
  )

  itVirtual("ends the transaction of a dead process, and reports the lag that it stored", () =>
    Effect.gen(function*() {
      const world = yield* stopped({ "producer.override.transaction.timeout.ms": 600_000 })
      const control = () => valuesOf(world.west, "__onceover_control_flow")
      // From its first commit on, the process can neither end its transaction nor fence itself.
      let isCut = false
      world.west.faults(({ apiName, request }) => {
        const { transactionalId } = request as { readonly transactionalId?: string | null }
        isCut ||= apiName === "EndTxn"
        return isCut && typeof transactionalId === "string" && ["EndTxn", "InitProducerId"].includes(apiName)
          ? { kind: "loseRequest", then: "close" }
          : null
      })
      world.append("orders", 0, "d", "e")
      yield* Effect.scoped(Effect.gen(function*() {
        yield* world.run
        yield* world.until("an open transaction", () => world.values("east.orders").includes("e"))
        // Lag is polled every five seconds, so a later poll shows that one has completed.
        const sinceMs = world.east.driver.nowMs()
        const poll = world.east.control(listOffsets, ({ nowMs }) => nowMs > sinceMs + 5_000 ? { kind: "refuse" } : null)
        yield* world.until("a later lag poll", () => poll.used)
        world.east.stopBroker(1)
        yield* world.until("the last known lag", () => control().some((value) => value.includes("[[5,2]]")))
      }))
      world.west.faults(() => null)
      const forced = yield* promote(world, { force: true })
      assert.deepInclude(forced, { ok: true, paused: true })
      assert.lengthOf(forced.endedTransactions, 1)
      assert.deepInclude(forced.partitions[0], { lastOffset: 2, lag: 2 })
      assert.notInclude(forced.text, "a transaction is open")
    }))
})

describe("offsets translate --all-groups", () => {
  itVirtual("commits the selected groups in both directions, and fails if there is none", () =>
    Effect.gen(function*() {
      const world = yield* stopped()
      const translate = (reverse: boolean, commit: boolean) =>
        Effect.flatMap(
          world.config({ "groups.exclude": ["private"] }),
          (config) => offsetsOf(config, { flow: null, question: { kind: "all-groups", reverse, commit } })
        )
      yield* hasRead(world, "audit", "orders", 2)
      yield* hasRead(world, "private", "orders", 2)
      const groups = ["app", "audit", "private"]
      assert.lengthOf(yield* translate(false, false), 2)
      assert.include((yield* Effect.flip(translate(true, true))).message, "nothing to translate")
      yield* translate(false, true)
      assert.deepStrictEqual(groups.map((group) => onTarget(world, group, "east.orders")), [1, 2, null])
      const west = yield* world.west.cluster("app")
      for (const group of ["app", "private"]) {
        yield* alterGroupOffsets(west, group, "consumer", [{
          topic: "east.orders",
          partition: 0,
          offset: 3,
          metadata: ""
        }])
      }
      yield* translate(true, true)
      assert.deepStrictEqual(groups.map((group) => onSource(world, group, "orders")), [3, 2, 2])
    }))
})
