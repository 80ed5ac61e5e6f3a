/** A user's transform that makes its records a hundred times as large stays within the lane's limits. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import type { ProvidedTransform, TransformRecord } from "../../../../src/index.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { mirror, numbers, PROVIDED, readTarget, verify, withLookup } from "./world.ts"

const MIB = 1024 * 1024
const PADDING = randomBytes(20_000)
const PARTITIONS = [0, 1, 2]
const VALUES = numbers(400).map((n) => n.padStart(200))

const enlarge = ({ value }: TransformRecord) => ({ value: Buffer.concat([value!, PADDING]) })

const WAYS: Readonly<Record<string, ProvidedTransform>> = {
  "at once": enlarge,
  "in an async function": async (record) => enlarge(record),
  "in an Effect that waits": (record) => Effect.as(Effect.sleep(1), enlarge(record))
}

for (const [way, transform] of Object.entries(WAYS)) {
  itVirtual.each(["consumer", "share"])(
    `records that grow ${way} are written in small parts, in %s mode`,
    (mode) =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          ...PROVIDED,
          "group.protocol": mode,
          "transforms.lookup.concurrency": 8,
          "transaction.max.bytes": MIB
        })
        world.east.createTopic("orders", { partitions: PARTITIONS.length })
        for (const partition of PARTITIONS) world.append("orders", partition, ...VALUES)
        let calls = 0
        yield* mirror(world).pipe(withLookup((record, context) => (calls++, transform(record, context))))
        assert.strictEqual(calls, PARTITIONS.length * VALUES.length)
        for (const partition of PARTITIONS) {
          const copies = readTarget(world, "east.orders", partition)
          assert.deepStrictEqual(copies.map(({ value }) => value?.toString("utf8", 0, 200)), VALUES)
          let transactionBytes = 0
          for (const { view } of world.west.log("east.orders", partition).batches) {
            transactionBytes = view.isControl ? 0 : transactionBytes + view.sizeInBytes
            assert.isBelow(view.sizeInBytes, MIB)
            assert.isBelow(transactionBytes, 2.5 * MIB)
          }
        }
        assert.isTrue((yield* verify(world).pipe(withLookup(enlarge))).equal)
      })
  )
}
