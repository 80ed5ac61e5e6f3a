import { assert, describe, it } from "@effect/vitest"
import { Context, Effect } from "effect"
import { setTimeout as sleep } from "node:timers/promises"
import { vi } from "vitest"
import { renderVerify } from "../../../../src/cli/verifyCommand.ts"
import { promote, type Transform } from "../../../../src/index.ts"
import { retryInPlace } from "../../../../src/mirror/transforms/retries.ts"
import { DEAD_LETTERS, makeOrdersWorld, mirror, numbers, PROVIDED, readValues, verify, withLookup } from "./world.ts"

const unavailable = () => Object.assign(new Error("unavailable"), { retriable: true })

class Suffix extends Context.Service<Suffix, string>()("test/Suffix") {}

describe("a user's transform", () => {
  it.live(
    "has at most `concurrency` calls in progress, also in verify, and its output stays in order",
    () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...PROVIDED, "transforms.lookup.concurrency": 8 })
        for (const value of numbers(100)) world.append("orders", 0, value)
        const peaks: Array<number> = []
        const makeLookup = (): Transform => {
          const n = peaks.push(0) - 1
          const failing = new Set([50])
          let running = 0
          return async ({ offset, value }) => {
            peaks[n] = Math.max(peaks[n] ?? 0, ++running)
            await sleep(7 - offset % 7)
            running--
            if (failing.delete(offset)) throw unavailable()
            return { value: `${value}!` }
          }
        }
        yield* mirror(world).pipe(withLookup(makeLookup()))
        assert.deepStrictEqual(readValues(world), numbers(100).map((value) => `${value}!`))
        assert.isTrue((yield* verify(world).pipe(withLookup(makeLookup()))).equal)
        assert.deepStrictEqual(peaks, [8, 8])
      })
  )

  it.live(
    "is interrupted at its timeout, and after its retries the record is dead-lettered but never skipped",
    () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({
          ...PROVIDED,
          "transforms.lookup.timeout.ms": 20,
          "transforms.lookup.max.retries": 1,
          "errors.tolerance": "all"
        })
        world.append("orders", 0, "a", "b", "c")
        let interrupted = 0
        const hang = Effect.onInterrupt(Effect.never, () => Effect.sync(() => interrupted++))
        const hangingAt = (at: number) =>
          withLookup(({ offset, value }) => offset === at ? hang : { value: `${value}!` })
        yield* mirror(world).pipe(hangingAt(1))
        assert.match(world.lines.join(), /failed: .*offset 1: did not complete .* after 1 retry/)
        assert.strictEqual(interrupted, 2)

        yield* mirror(world, { ...DEAD_LETTERS, "errors.deadletterqueue.content": "record" }).pipe(hangingAt(1))
        assert.deepStrictEqual([readValues(world), world.values("dead")], [["a!", "c!"], ["b"]])
        for (const at of [1, -1]) {
          const { equal, partition } = yield* verify(world, DEAD_LETTERS).pipe(hangingAt(at))
          assert.deepStrictEqual([equal, partition?.explained.deadLettered], [true, 1])
        }
        const { partition } = yield* verify(world, DEAD_LETTERS).pipe(hangingAt(2))
        assert.match(partition?.problem ?? "", /offset 2 .* cannot be compared/)
      })
  )

  it.live("can use the host's services, and a process that lacks it mirrors nothing", () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld({ ...PROVIDED, "transforms.lookup.params.prefix": "<" })
      world.append("orders", 0, "a")
      yield* mirror(world)
      assert.match(world.lines.join(), /failed: .*"lookup" has the type provided, but this process does not/)
      assert.isFalse(world.west.state.topics.has("east.orders"))
      const report = yield* Effect.gen(function*() {
        yield* mirror(world)
        world.append("orders", 0, "b")
        return yield* promote(yield* world.config({}))
      }).pipe(
        withLookup(({ value }, { params }) =>
          Suffix.useSync((suffix) => ({ value: `${params["prefix"]}${value}${suffix}` }))
        ),
        Effect.provideService(Suffix, ">")
      )
      assert.isTrue(report.ok, JSON.stringify(report))
      assert.deepStrictEqual(readValues(world), ["<a>", "<b>"])
    }))

  it.live(
    "that is not deterministic is not called by verify, which still finds lost and duplicated records",
    () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...PROVIDED, ...DEAD_LETTERS, "transforms.lookup.deterministic": false })
        world.east.append("orders", 0, numbers(3).map((key) => ({ key, value: "v", timestampMs: 5 })))
        yield* mirror(world).pipe(
          withLookup(({ offset }) => offset === 1 ? Effect.fail("no") : { value: String(Math.random()) })
        )
        const { equal, flow } = yield* verify(world)
        assert.isDefined(flow)
        assert.match(
          renderVerify({ equal, flows: [flow] }),
          /The compared records match. 3 records.* Values and headers were not compared.* 1 record of orders in the dead-letter topic/
        )
        world.west.append("east.orders", 0, [{ key: "2", value: "again", timestampMs: 5 }])
        world.west.punchHole("dead", 0, 0, 0)
        assert.deepInclude((yield* verify(world)).partition, { equal: false, lost: 1, doubled: 1 })
      })
  )

  it("does not keep a command waiting if its service is down", async () => {
    const call = vi.fn<() => Promise<never>>(() => Promise.reject(unavailable()))
    const apply = retryInPlace(call, null, () => Promise.resolve())
    for (const offset of [0, 1]) {
      const record = { topic: "t", partition: 0, offset, timestamp: 0n, key: null, value: null, headers: [] }
      assert.strictEqual(await Promise.resolve(apply(record)).catch(String), "Error: unavailable")
    }
    assert.lengthOf(call.mock.calls, 7)
  })
})
