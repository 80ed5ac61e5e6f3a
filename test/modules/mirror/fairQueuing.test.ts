import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { RateLimit } from "../../../src/mirror/rateLimit.ts"
import { FairScheduler, type FairQueuingOptions, withFairQueuing } from "../../../src/mirror/fairQueuing.ts"
import { deliveredBytes } from "../../../src/mirror/transactionBudget.ts"
import { itVirtual } from "../../kit/virtualTime.ts"
import { delivery, rec, storedBatch } from "./batches.ts"
import { makeWorld } from "./fakes.ts"

const RECORD = delivery([[0, 0]], [storedBatch([rec(0)])])
const BYTES = deliveredBytes(RECORD)

/** By default, the rate is used up for the next 7 ms, and a transaction has one record. */
const makeScheduler = (limit: Partial<RateLimit> = {}) =>
  new FairScheduler(
    {
      bytesPerSecond: 100,
      laneRate: BYTES,
      transactionBytes: BYTES,
      hasUnusedRate: () => false,
      startWait: () => 7,
      ...limit
    } as RateLimit
  )

const addQueue = (scheduler: FairScheduler, topic: string, served: number) => {
  const queue = { topic, deliveries: [], served }
  scheduler.set(queue, [RECORD])
  return queue
}

describe("a topic's queue at 100 bytes per second", () => {
  it.each([[false, [50, 110]], [true, [50, 110, 111]]])(
    "leads by at most a second, unless rate is unused (%s)",
    (isUnused, order) => {
      const scheduler = makeScheduler({ hasUnusedRate: () => isUnused })
      addQueue(scheduler, "of another lane", 10)
      scheduler.set(addQueue(scheduler, "emptied", 0), [])
      const own = [111, 50, 110].map((served) => addQueue(scheduler, `t${served}`, served))
      assert.deepStrictEqual(scheduler.select(own, 0).map(({ served }) => served), order)
    }
  )

  it("catches up by at most four seconds, and is charged for each lane that has the topic", () => {
    const scheduler = makeScheduler()
    scheduler.charge(addQueue(scheduler, "busy", 1_000), 1)
    const idle = addQueue(scheduler, "idle", 0)
    addQueue(scheduler, "idle", 0)
    scheduler.charge(idle, 10)
    assert.strictEqual(idle.served, 620)
  })
})

describe("a lane that waits for the rate limit", () => {
  /** Each letter is one queued record of that topic. */
  const queueUp = Effect.fnUntraced(function*(topics: string, options: Partial<FairQueuingOptions> = {}) {
    const owned = [...topics].map((topic) => ({ ...RECORD, topic }))
    const { log, parts } = makeWorld({ deliveries: [[...owned]], owns: (one) => owned.includes(one) })
    const pollWithin = (ms: number) => Effect.as(Effect.sync(() => log.push(`poll ${ms}`)), [])
    const source = yield* withFairQueuing(
      { ...parts.source, pollWithin },
      {
        scheduler: makeScheduler(),
        budget: { limit: () => assert.fail("the lane may not write yet") },
        maxBytes: Infinity,
        topicCount: () => 2,
        partitionCount: () => 1,
        ...options
      }
    )
    yield* source.poll
    return { log, owned, source }
  })

  itVirtual.each([
    { queued: "aaa", steps: ["poll 7"] },
    { queued: "aaaa", steps: ["pause a-0", "poll 7"] },
    { queued: "aab", steps: ["pause a-0", "poll 7"] },
    { queued: "aaaa", options: { topicCount: () => 1 }, steps: [] },
    { queued: "a", options: { maxBytes: 2 * BYTES }, steps: ["pause a-0", "poll 7"] },
    { queued: "a", options: { maxBytes: BYTES }, steps: ["pause a-0"] },
    { queued: "a".repeat(15), steps: ["pause a-0", "poll 7"] },
    { queued: "a".repeat(14) + "b", steps: ["pause a-0"] }
  ])("takes the steps $steps with $queued queued", ({ options, queued, steps }) =>
    Effect.gen(function*() {
      const { log, source } = yield* queueUp(queued, options)
      assert.deepStrictEqual(yield* source.poll, [])
      assert.deepStrictEqual(log, steps)
    }))

  it.effect("resumes a topic below half of its limit, except for the partitions that the lane has paused", () =>
    Effect.gen(function*() {
      const { log, owned, source } = yield* queueUp("aaaa", { partitionCount: () => 2 })
      yield* source.pause("a", 1)
      yield* source.poll
      assert.deepStrictEqual(log.splice(0), ["pause a-1", "pause a-0", "pause a-1", "poll 7"])
      yield* source.resume("a", 0)
      for (const left of [2, 1]) {
        owned.length = left
        yield* source.pollWithin!(0)
      }
      yield* source.resume("a", 1)
      assert.deepStrictEqual(log, ["poll 1", "resume a-0", "poll 1", "resume a-1"])
    }))
})
