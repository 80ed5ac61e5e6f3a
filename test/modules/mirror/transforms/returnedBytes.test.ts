/** The target gets what a user's transform has returned, as it was at that moment. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import type { ProvidedTransform, TransformRecord } from "../../../../src/index.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeOrdersWorld, mirror, numbers, PROVIDED, readValues, withLookup } from "./world.ts"

itVirtual(
  "a value that is undefined blocks its partition, and is not written as a tombstone",
  () =>
    Effect.gen(function*() {
      const world = yield* makeOrdersWorld(PROVIDED)
      world.append("orders", 0, `{"id":1}`)
      yield* mirror(world).pipe(
        withLookup(({ value }) => ({ value: JSON.stringify(JSON.parse(String(value)).payload) }))
      )
      assert.match(world.lines.at(-1)!, /^failed: .*offset 0: returned undefined as the value/s)
      assert.isEmpty(readValues(world))
    })
)

/** Returns the first record's own buffer for every record. */
const makeReuser = () => {
  let shared: Buffer | null = null
  return ({ value }: TransformRecord) => {
    shared ??= value
    value!.copy(shared!)
    return { value: shared }
  }
}

/** Each record's buffer is cleared once the next record arrives. */
const makeWiper = () => {
  let last: Buffer | null = null
  return (record: TransformRecord) => {
    last?.fill(0)
    last = record.value
    return record
  }
}

type Call = ReturnType<typeof makeReuser | typeof makeWiper>

/** The first call waits, so that the scheduler starts the later ones together. */
const WAYS: Readonly<Record<string, (call: Call, wait: () => Promise<void>) => ProvidedTransform>> = {
  "at once": (call, wait) => (record) => record.offset === 0 ? wait().then(() => call(record)) : call(record),
  "from an async function": (call, wait) => async (record) => {
    if (record.offset === 0) await wait()
    return call(record)
  },
  "from an Effect that yields": (call) => (record) => Effect.map(Effect.yieldNow, () => call(record))
}

for (const [way, toTransform] of Object.entries(WAYS)) {
  itVirtual.each([makeReuser, makeWiper])(
    `a buffer may be changed after it was returned ${way} (%#)`,
    (make) =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...PROVIDED, "transforms.lookup.concurrency": 16 })
        const values = numbers(200).map((n) => n.padStart(3, "0"))
        world.append("orders", 0, ...values)
        const run = Effect.runPromiseWith(yield* Effect.context())
        yield* mirror(world).pipe(withLookup(toTransform(make(), () => run(Effect.sleep(50)))))
        assert.deepStrictEqual(readValues(world), values)
      })
  )
}
