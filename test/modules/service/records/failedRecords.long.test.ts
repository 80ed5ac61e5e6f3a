/** Follows each remedy for a record that a transform cannot process, on a service that has no other flow. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import type { TransformRecord } from "../../../../src/index.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { numbers, PROVIDED, readTarget, writeModule } from "../../mirror/transforms/world.ts"
import { listSteps, makeOutage, makeProcessWorld } from "../processWorld.ts"
import { removeTopic } from "../removeTopic.ts"

const PARSING = "export const transform = (record) => ({ value: JSON.stringify(JSON.parse(record.value)) })"
const POISON = "not JSON"
const ONLY_FLOW = { enabled: false }

const MODES: Readonly<Record<string, Plain>> = {
  share: { "group.protocol": "share" },
  consumer: { "group.protocol": "consumer" },
  "share, at-least-once": { "group.protocol": "share", "delivery.guarantee": "at-least-once" },
  "consumer, at-least-once": { "group.protocol": "consumer", "delivery.guarantee": "at-least-once" },
  "without order": { "group.protocol": "share", ordering: "none" }
}
const CASES = Object.keys(MODES).flatMap((mode) => [1, 2].map((count) => ({ mode, count })))
/** These modes do not keep the order of a partition, so the records after the failed one are mirrored. */
const UNORDERED = ["share, at-least-once", "without order"]

/** Starts the processes, and blocks sales-0 at offset 1. */
const blockAtRecord = Effect.fnUntraced(function*({ count, mode }: (typeof CASES)[number]) {
  const module = yield* writeModule(PARSING)
  const world = yield* makeProcessWorld({ ...module, ...MODES[mode] }, 2, ONLY_FLOW)
  const all = yield* Effect.replicateEffect(world.start(), count)
  yield* Effect.sleep("20 seconds")
  world.append("sales", 0, "1", POISON, "3")
  yield* world.until("the block", () => all.every(({ flow }) => flow().state === "blocked"))
  world.append("sales", 1, "9")
  const mirrored = UNORDERED.includes(mode) ? "1,3,9" : "1,9"
  yield* world.until("the other partition", () => world.read("east.sales").join() === mirrored)
  yield* Effect.sleep("1 minute")
  assert.strictEqual(world.read("east.sales").join(), mirrored)
  for (const { flow } of all) {
    assert.deepStrictEqual(flow().summary.causes.map(({ code }) => code), ["partition-blocked"])
    assert.deepStrictEqual(flow().partitions.map(({ state }) => state), ["blocked", "running"])
    assert.match(flow().reason, /transform "own" failed on sales-0 offset 1: SyntaxError/)
    assert.notInclude(JSON.stringify(flow()) + world.lines.join(), POISON)
  }
  assert.isFalse(all.every((one) => one.readiness().ready))
  const untilRunning = (values: ReadonlyArray<string>) =>
    world.until(
      "the partition to continue",
      () => all.every(({ flow }) => flow().state === "running") && world.read("east.sales").join() === values.join()
    )
  return { all, path: module["transforms.own.path"], untilRunning, world }
})

describe("a record on which a transform fails blocks only its partition", () => {
  itVirtual.each(CASES)("until the printed skip ($mode, $count)", (one) =>
    Effect.gen(function*() {
      const { all, untilRunning, world } = yield* blockAtRecord(one)
      yield* world.runPrinted(all[0].flow())
      yield* untilRunning(["1", "3", "9"])
    }))

  itVirtual.each(CASES)(
    "until a reload with a corrected module ($mode, $count)",
    (one) =>
      Effect.gen(function*() {
        const { all, path, untilRunning } = yield* blockAtRecord(one)
        assert.match(listSteps(all[0].flow())[0], /^Option 1: Correct the transform, and .* send it SIGHUP/)
        writeFileSync(path, "export const transform = (record) => record")
        for (const { hangUp } of all) yield* hangUp
        yield* untilRunning(["1", "3", "9", POISON])
      })
  )

  const WAYS = Object.keys(MODES).flatMap((mode) => [0, 20].map((callMs) => ({ mode, callMs })))

  itVirtual.each(WAYS)(
    "and gets no second call, also after the skip of another record ($mode, $callMs ms)",
    ({ callMs, mode }) =>
      Effect.gen(function*() {
        const world = yield* makeProcessWorld({ ...PROVIDED, ...MODES[mode] }, 2, ONLY_FLOW)
        const calls: Array<string> = []
        const lookup = (record: TransformRecord) => {
          calls.push(String(record.value))
          const result = String(record.value).startsWith("bad") ? Effect.fail("no") : Effect.succeed(record)
          return callMs === 0 ? result : Effect.delay(result, callMs)
        }
        const { flow } = yield* world.start(lookup)
        const countBlocked = () => flow().partitions.filter(({ state }) => state === "blocked").length
        world.append("sales", 0, "a", "bad 0", "b")
        yield* world.until("the first block", () => countBlocked() === 1)
        const first = flow()
        world.append("sales", 1, "c", "bad 1", "d")
        yield* world.until("the second block", () => countBlocked() === 2)
        yield* world.runPrinted(first)
        yield* Effect.sleep("5 minutes")
        assert.deepStrictEqual(calls.filter((value) => value.startsWith("bad")), ["bad 0", "bad 1"])
        assert.deepStrictEqual([countBlocked(), calls.length], [1, new Set(calls).size])
        assert.deepStrictEqual(readTarget(world, "east.sales").map(({ value }) => String(value)), ["a", "b"])
      })
  )
})

itVirtual(
  "a transform that blocks every partition is one cause, whose remedy has a skip",
  () =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld(PROVIDED, 3, ONLY_FLOW)
      for (const partition of [0, 1, 2]) world.append("sales", partition, "a")
      const { flow } = yield* world.start(() => Effect.fail("no"))
      yield* world.until("the broken transform", () => flow().brokenTransform !== undefined)
      assert.deepStrictEqual(flow().summary.causes.map(({ code }) => code), ["partition-blocked"])
      assert.match(listSteps(flow()).join(), /onceover skip .* --offset 0/)
    })
)

itVirtual("without order, the remedy stays at the lowest of several failed records", () =>
  Effect.gen(function*() {
    const world = yield* makeProcessWorld({ ...PROVIDED, ...MODES["without order"] }, 1, ONLY_FLOW)
    const { flow } = yield* world.start((record) => record.offset % 2 === 1 ? Effect.fail("no") : record)
    for (const value of numbers(6)) {
      world.append("sales", 0, value)
      yield* Effect.sleep("1 second")
    }
    for (const offset of [1, 3, 5]) {
      yield* world.until(`offset ${offset}`, () => flow().reason?.includes(`offset ${offset}:`) === true)
      for (let n = 0; n < 30; n++) {
        yield* Effect.sleep("1 second")
        assert.include(flow().reason, `offset ${offset}:`)
      }
      yield* world.runPrinted(flow())
    }
    yield* world.until("the end of the block", () => flow().state === "running")
    assert.deepStrictEqual(world.read("east.sales"), ["0", "2", "4"])
  }))

itVirtual.each(Object.keys(MODES))(
  "a process with a broken transform stays not ready beside a healthy one, which then mirrors every record (%s)",
  (mode) =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld({ ...PROVIDED, ...MODES[mode] }, 2, ONLY_FLOW)
      const healthy = yield* world.start()
      const updated = yield* world.start(() => Effect.fail("no"))
      for (const second of numbers(90)) {
        for (const partition of [0, 1]) world.append("sales", partition, `${partition}/${second}`)
        yield* Effect.sleep("1 second")
        // The chart's first probe comes after 45 seconds.
        if (Number(second) >= 45) assert.isFalse(updated.readiness().ready, second)
      }
      assert.isTrue(healthy.readiness().ready)
      yield* updated.stop
      yield* world.until("every record", () => new Set(world.read("east.sales")).size === 180)
    })
)

itVirtual(
  "a reload restarts a running flow only if its module was edited, and then runs the new code",
  () =>
    Effect.gen(function*() {
      const module = yield* writeModule(`export const transform = () => ({ value: "old" })`)
      const world = yield* makeProcessWorld(module)
      const { hangUp } = yield* world.start()
      world.append("sales", 0, "a")
      yield* world.until("the first record", () => world.read("east.sales").length === 1)
      yield* hangUp
      yield* world.until("the reload", () => world.lines.some((line) => line.endsWith("no flow has changed")))
      writeFileSync(module["transforms.own.path"], `export const transform = () => ({ value: "new" })`)
      yield* hangUp
      yield* world.until("the restart", () => world.lines.some((line) => line.endsWith("restarted flow")))
      world.append("sales", 0, "b")
      yield* world.until("the second record", () => world.read("east.sales").length === 2)
      assert.deepStrictEqual(world.read("east.sales"), ["new", "old"])
    })
)

itVirtual.each(["export const transform = (", "export const transfrom = () => null"])(
  "a reload is rejected if an edited module cannot be used, and the earlier code keeps running: %s",
  (code) =>
    Effect.gen(function*() {
      const module = yield* writeModule(`export const transform = () => ({ value: "old" })`)
      const world = yield* makeProcessWorld(module)
      const { flow, hangUp } = yield* world.start()
      writeFileSync(module["transforms.own.path"], code)
      yield* hangUp
      yield* world.until("the rejection", () => flow().summary.causes[0]?.code === "reload-rejected")
      world.append("sales", 0, "a")
      yield* world.until("the record", () => world.read("east.sales").join() === "old")
      writeFileSync(module["transforms.own.path"], `export const transform = () => ({ value: "new" })`)
      yield* hangUp
      yield* world.until("the restart", () => world.lines.some((line) => line.endsWith("restarted flow")))
      world.append("sales", 0, "b")
      yield* world.until("the second record", () => world.read("east.sales").join() === "new,old")
    })
)

describe("while a transform's service is down, the first remedy keeps the record", () => {
  itVirtual.each([
    { retries: undefined, remedy: /^Option 1: Restore the service .* retries the record/ },
    { retries: 1, remedy: /^Option 1: Restore the service .* send it SIGHUP/ }
  ])("with max.retries $retries", ({ remedy, retries }) =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld({ ...PROVIDED, "transforms.lookup.max.retries": retries })
      let isDown = true
      const process = yield* world.start((record) => isDown ? Effect.fail(makeOutage()) : record)
      world.append("sales", 0, "a")
      yield* Effect.sleep("1 minute")
      assert.strictEqual(process.flow().state, "blocked")
      assert.match(listSteps(process.flow())[0], remedy)
      isDown = false
      if (retries !== undefined) yield* process.hangUp
      yield* world.until("the record", () => world.read("east.sales").length === 1 && process.readiness().ready)
    }))
})

itVirtual(
  "a record whose dead-letter topic cannot be created waits for it, and the first remedy says so",
  () =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld({ ...PROVIDED, "errors.deadletterqueue.topic.name": "dead.sales" })
      const process = yield* world.start(() => Effect.fail("no"))
      yield* world.until("the start", () => process.readiness().ready)
      yield* removeTopic(world.west, "dead.sales")
      world.west.createTopic("dead_sales")
      world.append("sales", 0, "a")
      yield* world.until("the remedy", () => listSteps(process.flow())[0].startsWith("Option 1: The flow keeps trying"))
      yield* removeTopic(world.west, "dead_sales")
      yield* world.until("the dead letter", () => world.read("dead.sales").length === 1)
    })
)
