/** Share partitions that the source does not deliver. test/integration/mirror/stuckShareGroup.release.test.ts has them on Kafka. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { alterShareGroupOffsets } from "../../../../src/kafka/wire/messages/alterShareGroupOffsets.ts"
import { readShareGroupState } from "../../../../src/kafka/wire/messages/readShareGroupState.ts"
import { shareFetch } from "../../../../src/kafka/wire/messages/shareFetch.ts"
import {
  CLUSTER_AUTHORIZATION_FAILED,
  GROUP_AUTHORIZATION_FAILED
} from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import { makeBench } from "../../../conformance/bench.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { editResponses, intercept } from "../../../kit/embedded/intercept.ts"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const SHARE = { "group.protocol": "share" }

/** Aborts a transaction with more records than a share group can have locks. */
const abortMany = Effect.fnUntraced(function*(east: Embedded, topic: string) {
  const bench = makeBench(yield* east.cluster("loader"))
  const id = yield* bench.initDone("loader")
  yield* bench.sendIn("loader", id, topic, Array.from({ length: 4_500 }, () => "x"))
  yield* bench.end("loader", id, false)
  yield* bench.settled(topic)
})

/** The ACLs that onceover asks for do not include CLUSTER_ACTION. */
const denyShareState = (east: Embedded): void =>
  editResponses(east, readShareGroupState, ({ results }) => ({
    results: results.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((one) => ({ ...one, errorCode: CLUSTER_AUTHORIZATION_FAILED }))
    }))
  }))

it.each([
  ["with the ledger", {}, true],
  ["with the ledger and without CLUSTER_ACTION", {}, false],
  ["at least once", { "delivery.guarantee": "at-least-once" }, true]
])(
  "a flow passes large aborted transactions %s, also at a topic's start",
  (_, settings, mayReadState) =>
    inVirtualTime(Effect.gen(function*() {
      const { east, start, until, west } = yield* makeRecoveryWorld([], { ...SHARE, ...settings })
      if (!mayReadState) denyShareState(east)
      east.createTopic("audit")
      yield* start
      yield* until(() => west.read("orders") === "abc")
      for (const topic of ["orders", "audit"]) {
        yield* abortMany(east, topic)
        east.write(topic, "de")
      }
      yield* until(() => west.read("orders") === "abcde" && west.read("audit") === "de")
    }))
)

it("a job that may not reset its group ends, and names the partition", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, east } = yield* makeRecoveryWorld([], SHARE)
    yield* catchUp
    yield* abortMany(east, "orders")
    east.write("orders", "d")
    intercept(east, alterShareGroupOffsets, () => ({ errorCode: GROUP_AUTHORIZATION_FAILED, responses: [] }))
    const { message } = yield* Effect.flip(catchUp)
    assert.match(message, /orders-0 is not mirrored to its end: share group .* could not reset it/)
  })))

it("a job says what it waits for while the source delivers nothing, and ends once it does", () =>
  inVirtualTime(Effect.gen(function*() {
    const { catchUp, east, log, until, west } = yield* makeRecoveryWorld([], SHARE)
    let isSilent = true
    intercept(
      east,
      shareFetch,
      (call, handle) => handle(isSilent ? { ...call, request: { ...call.request, maxRecords: 0 } } : call)
    )
    east.faults(({ apiKey }) => ({ kind: "delay", requestMs: apiKey === shareFetch.key ? 400 : 2, responseMs: 0 }))
    const job = yield* Effect.forkChild(catchUp)
    yield* until(() => log.some((line) => /^waiting for 1 partition .*: orders-0 .* ends at 3/.test(line)))
    isSilent = false
    yield* Fiber.join(job)
    assert.strictEqual(west.read("orders"), "abc")
  })))
