/** `promote --wait`, and what `promote` reuses of earlier comparisons. */
import { assert, describe } from "@effect/vitest"
import { Deferred, Effect, Fiber, Logger } from "effect"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { valuesOf } from "../../service/flowWorld.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { promoteService, reverseService } from "../../../kit/reports.ts"

const SELECTION = { flow: null, topics: null }
const WAIT = { ...SELECTION, force: false, dryRun: false, waitMs: 170_000 }
const INCREMENTAL = { ...SELECTION, from: null, to: null, sample: null, incremental: { stores: true } }

const makeWorld = Effect.gen(function*() {
  const world = yield* makeLifecycleWorld()
  // Its members have left, so nobody has to wait for its commits.
  world.east.state.groups.get("app")!.protocolType = "consumer"
  yield* world.run
  yield* world.until("the first records", () => world.values("orders").length === 3)
  let count = 0
  const producer = yield* Effect.forkScoped(
    Effect.forever(Effect.delay(Effect.sync(() => world.append("orders", 0, `n${count++}`)), 200))
  )
  return { ...world, stopProducer: Fiber.interrupt(producer), countProduced: () => count + 3 }
})

/** Starts `promote --wait`, and stops the producer once the command has named it. */
const stopWhileWaiting = Effect.fnUntraced(function*(world, onLine = (_line: string) => {}) {
  const lines: Array<string> = []
  const running = yield* Effect.forkScoped(promoteService(world.loaded, WAIT, (line) => {
    lines.push(line)
    onLine(line)
  }))
  yield* world.until("the wait", () => lines.some((line) => /still waiting.*being written to orders/.test(line)))
  yield* world.stopProducer
  return { lines, running }
})

describe("promote --wait", () => {
  itVirtual("compares while the producer runs, and promotes once it has stopped", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const { running } = yield* stopWhileWaiting(world)
      const [flow] = (yield* Fiber.join(running)).flows
      assert.deepInclude(flow, { problems: [], promoted: true })
      const { earlier, source } = flow!.verified!.partitions[0]!
      assert.isAtLeast(earlier!.records, 3)
      assert.strictEqual(earlier!.records + source.records, world.countProduced())
      assert.lengthOf(world.unread("app"), world.countProduced() - 3)
    }))

  itVirtual(
    "moves no group if a producer writes in the quiet period, after the comparison",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld
        yield* world.stopProducer
        const steps: Array<string> = []
        const { ok } = yield* promoteService(world.loaded, WAIT, (line) => {
          const [step] = /(?<!still )(accounting|moving the groups)/.exec(line) ?? []
          if (step !== undefined && steps.push(step) === 1) world.append("orders", 0, "late")
        })
        assert.isTrue(ok)
        assert.deepStrictEqual(steps, ["accounting", "accounting", "moving the groups"])
        assert.strictEqual(world.unread("app").at(-1), "late")
      })
  )

  itVirtual(
    "starts its checks early after a steady producer, and still notices a record 4 seconds after the last",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld
        const { lines, running } = yield* stopWhileWaiting(world)
        const count = (step: string) => lines.filter((line) => line.includes(step) && !line.includes("still")).length
        yield* Effect.sleep("2 seconds")
        assert.strictEqual(count("checking that the clients"), 1)
        yield* Effect.sleep("2 seconds")
        world.append("orders", 0, "late")
        assert.isTrue((yield* Fiber.join(running)).ok)
        assert.deepStrictEqual([count("checking that the clients"), count("moving the groups")], [2, 1])
        assert.strictEqual(world.unread("app").at(-1), "late")
      })
  )

  itVirtual(
    "includes an empty topic that is created in the quiet time, after its checks",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld
        const { lines, running } = yield* stopWhileWaiting(world)
        yield* Effect.sleep("4 seconds")
        assert.isTrue(lines.some((line) => line.includes("accounting")))
        world.east.createTopic("late")
        const { flows, ok } = yield* Fiber.join(running)
        assert.isTrue(ok)
        assert.includeMembers(flows[0]!.verified!.partitions.flatMap(({ sourceTopics }) => sourceTopics), ["late"])
        assert.isTrue(world.west.state.topics.has("late"))
      })
  )

  itVirtual(
    "starts the quiet time again after a record between its last poll and its checks",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld
        const checking = yield* Deferred.make<void>()
        const { lines, running } = yield* stopWhileWaiting(world, (line) => {
          if (!line.includes("checking that the clients") || Deferred.isDoneUnsafe(checking)) return
          world.append("orders", 0, "late")
          Deferred.doneUnsafe(checking, Effect.void)
        })
        yield* Deferred.await(checking)
        yield* Effect.sleep("4900 millis")
        world.append("orders", 0, "later")
        assert.isTrue((yield* Fiber.join(running)).ok)
        assert.deepStrictEqual(world.unread("app").slice(-2), ["late", "later"])
        const steps = lines.flatMap((line) => /(?<!still )(checking that|moving the groups)/.exec(line)?.[0] ?? [])
        assert.deepStrictEqual(steps, ["checking that", "checking that", "moving the groups"])
      })
  )

  itVirtual("names the running clients at its deadline, and a difference at once", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld
      const late = yield* world.promote({ waitMs: 1_000 })
      assert.match(late.text, /still being written to orders[^]*NOT promoted/)
      world.produceOnTarget("foreign")
      assert.match((yield* world.promote({ waitMs: 3_600_000 })).text, /1 foreign[^]*NOT promoted/)
    }))
})

itVirtual(
  "promote continues from the last comparison in either direction, and a dry run stores nothing",
  () =>
    Effect.gen(function*() {
      const world = yield* makeLifecycleWorld()
      const verify = verifyService(world.loaded, INCREMENTAL, () => {})
      const countRead = ({ flows }: Effect.Success<ReturnType<typeof world.promote>>) =>
        flows[0]?.verified?.partitions.map(({ earlier, source }) => [earlier?.records, source.records])
      yield* world.run
      yield* world.until("the first records", () => world.values("orders").length === 3)
      yield* verify
      world.append("orders", 0, "d")
      assert.deepStrictEqual(countRead(yield* world.promote({ dryRun: true })), [[3, 1]])
      assert.deepStrictEqual(countRead(yield* world.promote()), [[3, 1]])
      world.produceOnTarget("e", "f")
      yield* reverseService(world.loaded, { ...SELECTION, stranded: null, dryRun: false })
      yield* world.until("the records on east", () => valuesOf(world.east, "orders").length === 6)
      assert.isTrue((yield* verify).equal)
      world.produceOnTarget("g")
      const back = yield* world.promote({ to: "east" })
      assert.isTrue(back.ok, back.text)
      assert.deepStrictEqual(countRead(back), [[2, 1]])
    }).pipe(Effect.provide(Logger.layer([])))
)
