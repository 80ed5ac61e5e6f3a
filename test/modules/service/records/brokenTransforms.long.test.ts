/** Whether a process is ready while its transform fails, and its records become dead letters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { DEAD_LETTERS, numbers, PROVIDED, writeModule } from "../../mirror/transforms/world.ts"
import { listSteps, makeOutage, makeProcessWorld } from "../processWorld.ts"

/** In consumer mode, each of two processes gets one of the two partitions. */
const FLOW = { ...PROVIDED, ...DEAD_LETTERS, "group.protocol": "consumer" }

const failAlways = () => Effect.fail(new Error("no"))

const listCauses = ({ flow }) => flow().summary.causes.map(({ code }) => code)

const feed = (world, seconds: number) =>
  Effect.forEach(numbers(seconds), (value) => {
    for (const partition of [0, 1]) world.append("sales", partition, value)
    return Effect.sleep("1 second")
  })

/** Writes records, and asserts after each that the processes are ready. */
const assertStayReady = (world, ...all) =>
  Effect.replicateEffect(
    Effect.map(feed(world, 1), () => assert.deepStrictEqual(all.flatMap((one) => one.readiness().reasons), [])),
    30
  )

describe("a process whose transform has never succeeded", () => {
  itVirtual("is not ready, until a reload with the module rolled back", () =>
    Effect.gen(function*() {
      const module = yield* writeModule("export const transform = () => { throw new Error('no') }")
      const world = yield* makeProcessWorld({ ...module, ...DEAD_LETTERS }, 2)
      const process = yield* world.start()
      yield* feed(world, 15)
      assert.match(process.readiness().reasons.join(), /^flow flow: transform "own" has failed on every record/)
      assert.deepStrictEqual(listCauses(process), ["transform-broken"])
      assert.match(listSteps(process.flow())[0], /roll that back/)
      writeFileSync(module["transforms.own.path"], "export const transform = (record) => record")
      yield* process.hangUp
      yield* feed(world, 15)
      yield* assertStayReady(world, process)
      assert.isNotEmpty(world.read("east.sales"))
    }))

  itVirtual.each([
    { errors: "permanent", lookup: failAlways },
    { errors: "temporary", lookup: () => Effect.fail(makeOutage()) }
  ])("is not ready beside a healthy process, which is ($errors errors)", ({ lookup }) =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld({ ...FLOW, "transforms.lookup.max.retries": 0 }, 2)
      // The healthy process has its share of bad records.
      const healthy = yield* world.start((record) => record.offset % 2 === 0 ? failAlways() : record)
      yield* feed(world, 10)
      const updated = yield* world.start(lookup)
      yield* feed(world, 30)
      assert.deepStrictEqual([healthy, updated].map((one) => one.readiness().ready), [true, false])
      assert.deepStrictEqual(listCauses(healthy), ["transform-broken"])
    }))

  itVirtual("is not ready beside another process that has the same fault", () =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld(FLOW, 2)
      const both = yield* Effect.replicateEffect(world.start(failAlways), 2)
      yield* feed(world, 30)
      assert.deepStrictEqual(both.map((one) => one.readiness().ready), [false, false])
    }))

  itVirtual("is ready if it has had only one record", () =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld({ ...FLOW, "transforms.lookup.max.retries": 4 }, 2)
      let calls = 0
      const process = yield* world.start(() => ++calls < 4 ? Effect.fail(makeOutage()) : failAlways())
      world.append("sales", 0, "poison")
      yield* world.until("the dead letter", () => world.read("dead").length === 1)
      yield* Effect.sleep("15 seconds")
      assert.deepStrictEqual([calls, process.readiness().ready], [4, true])
    }))

  itVirtual("is ready if the same transform works in another flow", () =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld(FLOW, 2, PROVIDED)
      const process = yield* world.start((record) => record.topic === "east.sales" ? failAlways() : record)
      world.append("prices", 0, "9")
      yield* world.until("the other flow", () => world.read("east.prices").length === 1)
      yield* assertStayReady(world, process)
    }))

  itVirtual(
    "is ready during an outage that an older process shares, and not after it has ended only there",
    () =>
      Effect.gen(function*() {
        const world = yield* makeProcessWorld(FLOW, 2)
        let isDown = false
        const older = yield* world.start((record) => isDown ? failAlways() : record)
        yield* feed(world, 10)
        isDown = true
        yield* feed(world, 10)
        const newer = yield* world.start(failAlways)
        yield* assertStayReady(world, older, newer)
        assert.isAbove(newer.flow().totals.deadLetters, 3)
        isDown = false
        yield* feed(world, 20)
        assert.deepStrictEqual([older, newer].map((one) => one.readiness().ready), [true, false])
      })
  )

  itVirtual.each([1, 2])(
    "is ready if all %i processes have started during a temporary outage",
    (count) =>
      Effect.gen(function*() {
        const world = yield* makeProcessWorld({ ...FLOW, "transforms.lookup.max.retries": 0 }, 2)
        const all = yield* Effect.replicateEffect(world.start(() => Effect.fail(makeOutage())), count)
        yield* feed(world, 20)
        yield* assertStayReady(world, ...all)
      })
  )
})
