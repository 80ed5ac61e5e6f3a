/** A transform routes one record to a topic that the target does not create. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { DEAD_LETTERS, numbers, PROVIDED, readTarget } from "../../mirror/transforms/world.ts"
import { listSteps, makeProcessWorld } from "../processWorld.ts"

const OTHERS = numbers(41).filter((value) => value !== "20").toSorted()

const routeOne = Effect.fnUntraced(function*(topic: string, settings = {}) {
  const world = yield* makeProcessWorld({ ...PROVIDED, ...settings })
  world.west.createTopic("docker.api")
  world.append("sales", 0, ...numbers(41))
  const process = yield* world.start((record) => record.offset === 20 ? { topic } : record)
  const untilOthersArrive = world.until("the others", () => world.read("east.sales").join() === OTHERS.join())
  return { process, untilOthersArrive, world }
})

/** Kafka does not tell "." from "_" in a topic's name, so the last one collides with docker.api. */
const NAMES = ["docker/api", "..", "x".repeat(250), "__consumer_offsets", "__cluster_metadata", "docker_api"]

itVirtual.each(NAMES)("a record for %s is dead-lettered, and the others arrive", (topic) =>
  Effect.gen(function*() {
    const { process, untilOthersArrive, world } = yield* routeOne(topic, DEAD_LETTERS)
    yield* untilOthersArrive
    assert.deepStrictEqual(readTarget(world, "dead").map(({ key }) => String(key)), ["sales-0@20"])
    yield* world.until("readiness", () => process.readiness().ready)
  }))

itVirtual.each(["docker/api", "docker_api"])(
  "without a dead-letter topic, the others arrive after the printed skip of the record for %s",
  (topic) =>
    Effect.gen(function*() {
      const { process, untilOthersArrive, world } = yield* routeOne(topic)
      yield* world.until("the block", () => process.flow().reason?.includes("failed on sales-0 offset 20") === true)
      assert.strictEqual(process.flow().state, "blocked")
      yield* world.runPrinted(process.flow())
      yield* untilOthersArrive
    })
)

itVirtual(
  "a record for a topic that is not the flow's blocks with its offset, until the printed skip",
  () =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld(PROVIDED)
      world.west.createTopic("audit")
      world.west.append("audit", 0, [{ value: "an application's" }])
      world.append("sales", 0, ...numbers(41))
      const process = yield* world.start((record) => record.offset === 20 ? { topic: "audit" } : record)
      yield* world.until("the block", () => process.flow().state === "blocked")
      assert.include(process.flow().reason, "routes offset 20 to topic audit")
      assert.match(listSteps(process.flow())[0], /^Option 1: The flow keeps trying/)
      yield* world.runPrinted(process.flow())
      yield* world.until("the others", () => world.read("east.sales").join() === OTHERS.join())
    })
)
