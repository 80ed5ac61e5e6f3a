/** An operator deletes a source topic while a share-mode flow reads it, on in-memory clusters that fail as Kafka 4.4.0 does. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { describeShareGroupOffsets } from "../../../../src/kafka/wire/messages/describeShareGroupOffsets.ts"
import { shareAcknowledge } from "../../../../src/kafka/wire/messages/shareAcknowledge.ts"
import { shareFetch } from "../../../../src/kafka/wire/messages/shareFetch.ts"
import { Waiting } from "../../../kit/embedded/handlers/handler.ts"
import { intercept } from "../../../kit/embedded/intercept.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"
import { removeTopic } from "../removeTopic.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const UNKNOWN_SERVER_ERROR = -1
const FAILED = { errorCode: UNKNOWN_SERVER_ERROR, acquisitionLockTimeoutMs: 0, responses: [], nodeEndpoints: [] }

const startFlow = Effect.fnUntraced(function*(settings = {}) {
  const world = yield* makeFlowWorld({ "group.protocol": "share", ...settings })
  for (const topic of ["orders", "scratch"]) {
    world.east.createTopic(topic)
    world.append(topic, 0, "a")
  }
  yield* world.run
  yield* world.until(
    "both copies",
    () => world.values("east.orders").length + world.values("east.scratch").length === 2
  )
  const from = world.lines.length
  return { world, logged: (level: string) => world.lines.slice(from).filter((line) => line.startsWith(level)) }
})

/** Fails the ShareFetch and ShareAcknowledge requests for which `fails` is true. Returns how many it has failed. */
const failRequests = ({ east }: FlowWorld, fails: (call) => boolean) => {
  let failures = 0
  for (const api of [shareFetch, shareAcknowledge]) {
    intercept(east, api, (call, handle) => fails(call) && ++failures > 0 ? FAILED : handle(call))
  }
  return () => failures
}

const acknowledges = ({ request }) =>
  request.topics.some(({ partitions }) => partitions.some((one) => one.acknowledgementBatches.length > 0))

describe("a source topic that is deleted in share mode", () => {
  itVirtual("does not hold up the lag of the other topics", () =>
    Effect.gen(function*() {
      const { logged, world } = yield* startFlow({ "refresh.topics.interval.seconds": 3_600 })
      let state: "armed" | "blocked" | "answered" = "armed"
      intercept(world.east, describeShareGroupOffsets, (call, handle) => {
        const named = call.request.groups[0]?.topics?.map(({ topicName }) => topicName) ?? []
        if (state === "blocked" && named.includes("orders")) state = "answered"
        if (state !== "armed" || !named.includes("scratch") || !named.includes("orders")) return handle(call)
        state = "blocked"
        return new Waiting(call.nowMs + 3_600_000, () => null)
      })
      world.append("orders", 0, "b")
      world.append("scratch", 0, "b")
      yield* world.until("a request that gets no response", () => state === "blocked")
      yield* removeTopic(world.east, "scratch")
      yield* world.until("the next request", () => state === "answered")
      assert.deepStrictEqual(logged("Warn"), [])
    }))

  itVirtual(
    "is not requested again from a broker whose authorizer fails on it, and causes no warning",
    () =>
      Effect.gen(function*() {
        const { logged, world } = yield* startFlow({ "refresh.topics.interval.seconds": 3_600 })
        const { id } = world.east.state.topics.get("scratch")!
        const names = ({ request }) => request.topics.some(({ topicId }) => topicId === id)
        let deleting
        const failures = failRequests(world, (call) => {
          if (names(call) && acknowledges(call)) {
            deleting ??= Effect.runFork(Effect.scoped(removeTopic(world.east, "scratch")))
          }
          return names(call) && deleting !== undefined
        })
        world.append("orders", 0, "b")
        world.append("scratch", 0, "b")
        yield* world.until("a failed acknowledgement", () => failures() > 0)
        world.append("orders", 0, "c")
        yield* world.until("the next record", () => world.values("east.orders").includes("c"))
        assert.deepStrictEqual([world.values("east.orders"), logged("Warn")], [["a", "b", "c"], []])
        assert.match(logged("Info").join("\n"), /mirrored but not acknowledged/)
        assert.isAtMost(failures(), 3)
      })
  )
})

describe("a lost share session", () => {
  itVirtual("is a warning if the redelivery duplicates records", () =>
    Effect.gen(function*() {
      const { logged, world } = yield* startFlow({ "delivery.guarantee": "at-least-once" })
      const failures = failRequests(world, (call) => failures() === 0 && acknowledges(call))
      world.append("orders", 0, "b")
      yield* world.until("the warning", () => logged("Warn").length > 0)
      assert.match(logged("Warn").join("\n"), /mirrored but not acknowledged/)
    }))

  itVirtual("is a warning if the broker keeps failing", () =>
    Effect.gen(function*() {
      const { logged, world } = yield* startFlow()
      failRequests(world, () => true)
      const problems = () => [...logged("Warn"), ...logged("Error")]
      yield* world.until("the warning", () => problems().length > 0)
      assert.match(problems().join("\n"), /UNKNOWN_SERVER_ERROR/)
    }))
})
