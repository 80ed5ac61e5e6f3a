import { assert, it } from "@effect/vitest"
import { splitFrames } from "../../bench/scale/traffic.ts"

it("the traffic meter finds every frame, however the bytes are split", () => {
  const sizes = [8, 256, 5_000, 12]
  const stream = Buffer.concat(sizes.map((size, n) => {
    const frame = Buffer.alloc(size, n)
    frame.writeInt32BE(size - 4)
    return frame
  }))
  for (const step of [1, 3, 255, stream.length]) {
    const found: Array<readonly [number, number]> = []
    const push = splitFrames((head, size) => found.push([head.readUInt8(4), size]))
    for (let at = 0; at < stream.length; at += step) push(stream.subarray(at, at + step))
    assert.deepStrictEqual(found, [...sizes.entries()])
  }
})
