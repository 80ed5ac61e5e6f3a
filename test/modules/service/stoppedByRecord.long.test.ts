/** Follows each remedy for a record that a transform cannot process, on a service whose other flow keeps running. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { itVirtual } from "../../kit/virtualTime.ts"
import { PROVIDED, writeModule } from "../mirror/transforms/world.ts"
import { listSteps, makeOutage, makeProcessWorld } from "./processWorld.ts"
import { removeTopic } from "./removeTopic.ts"

const PARSING = "export const transform = (record) => ({ value: JSON.stringify(JSON.parse(record.value)) })"
const CASES = ["share", "consumer"].flatMap((mode) => [1, 2].map((count) => ({ mode, count })))

/** Starts the processes, and stops their flow at offset 1. */
const stopAtRecord = Effect.fnUntraced(function*({ count, mode }: (typeof CASES)[number]) {
  const module = yield* writeModule(PARSING)
  const world = yield* makeProcessWorld({ ...module, "group.protocol": mode })
  const all = yield* Effect.replicateEffect(world.start(), count)
  world.append("sales", 0, "1", "not JSON", "3")
  yield* world.until("the flow to fail", () => all.every(({ flow }) => flow().state === "failed"))
  world.append("prices", 0, "9")
  yield* world.until("the other flow", () => world.read("east.prices").length === 1)
  const untilRunning = (values: ReadonlyArray<string>) =>
    world.until(
      "the flow to continue",
      () => all.every((one) => one.readiness().ready) && world.read("east.sales").join() === values.join()
    )
  return { all, path: module["transforms.own.path"], untilRunning, world }
})

describe("a flow that a record has stopped", () => {
  itVirtual.each(CASES)("continues after the printed skip ($mode, $count)", (one) =>
    Effect.gen(function*() {
      const { all, untilRunning, world } = yield* stopAtRecord(one)
      yield* Effect.sleep("30 seconds")
      assert.strictEqual(all[0].flow().state, "failed")
      assert.include(yield* world.runPrinted(all[0].flow()), "each process that is still up restarts it")
      yield* untilRunning(["1", "3"])
    }))

  itVirtual.each(CASES)(
    "continues with the record after a reload with a corrected module ($mode, $count)",
    (one) =>
      Effect.gen(function*() {
        const { all, path, untilRunning, world } = yield* stopAtRecord(one)
        assert.match(listSteps(all[0].flow())[0], /^Option 1: Correct the transform, and .* send it SIGHUP/)
        writeFileSync(path, "export const transform = (record) => record")
        for (const { hangUp } of all) yield* hangUp
        yield* untilRunning(["1", "3", "not JSON"])
        assert.lengthOf(world.lines.filter((line) => /^reloaded .*: restarted flow$/.test(line)), one.count)
      })
  )
})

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

describe("while a transform's service is down, the first remedy keeps the record", () => {
  itVirtual.each([
    { retries: undefined, state: "blocked", remedy: /^Option 1: Restore the service .* retries the record/ },
    { retries: 1, state: "failed", remedy: /^Option 1: Restore the service .* send it SIGHUP/ }
  ])("of a flow that is $state", ({ remedy, retries, state }) =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld({ ...PROVIDED, "transforms.lookup.max.retries": retries })
      let isDown = true
      const process = yield* world.start((record) => isDown ? Effect.fail(makeOutage()) : record)
      world.append("sales", 0, "a")
      yield* world.until(state, () => process.flow().state === state)
      assert.match(listSteps(process.flow())[0], remedy)
      isDown = false
      if (state === "failed") yield* process.hangUp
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
