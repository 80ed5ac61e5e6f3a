/** The kept contexts use Node's internals, so they are compared with its public API. */
import { constants, gzipSync, zstdCompressSync } from "node:zlib"
import * as fc from "fast-check"
import { assert, describe, it } from "vitest"
import { decompress } from "../../../../../src/kafka/wire/batch/compression.ts"
import { Scratch } from "../../../../../src/kafka/wire/batch/scratch.ts"
import {
  chooseInflate,
  type Inflate,
  inflateWithKeptContext,
  inflateWithPublicApi
} from "../../../../../src/kafka/wire/batch/zlibContext.ts"

const text = (bytes: number) => Buffer.from(Array.from({ length: bytes }, (_, n) => 97 + (n * n) % 23))
const withChecksum = { params: { [constants.ZSTD_c_checksumFlag]: 1 } }
const compressors = { gzip: gzipSync, zstd: (bytes: Buffer) => zstdCompressSync(bytes, withChecksum) }

const outcome = (inflate: Inflate, input: Buffer, limit: number) => {
  const scratch = new Scratch()
  try {
    const end = inflate(input, scratch, 0, limit)
    return end === null ? "too large" : scratch.reserve(end, end).toString("latin1", 0, end)
  } catch {
    return "corrupt"
  }
}

describe.each(["gzip", "zstd"] as const)("a kept %s context", (codec) => {
  const compress = compressors[codec]

  it("is used with this Node version", () => {
    const kept = inflateWithKeptContext(codec)
    assert.strictEqual(chooseInflate(codec, new Scratch(), kept), kept)
  })

  it("is replaced by the public API if it fails", () => {
    for (const broken of [() => 0, () => assert.fail("no handle")]) {
      assert.strictEqual(outcome(chooseInflate(codec, new Scratch(), broken), compress(text(50)), 50), `${text(50)}`)
    }
  })

  it("agrees with the public API on any sequence of valid, oversized and corrupt batches", async () => {
    const [kept, reference] = [inflateWithKeptContext(codec), inflateWithPublicApi(codec)]
    // 65,536 and 98,304 bytes fill the scratch buffer exactly.
    const sizes = fc.constantFrom(0, 1, 1_500, 65_535, 65_536, 65_537, 98_304, 300_000)
    const inputs = new Map<number, Buffer>()
    await fc.assert(
      fc.property(sizes, fc.constantFrom("valid", "oversized", "corrupt"), (size, kind) => {
        if (!inputs.has(size)) inputs.set(size, compress(text(size)))
        const input = Buffer.from(inputs.get(size)!)
        if (kind === "corrupt") input[input.length - 2]! ^= 0x55
        const limit = kind === "oversized" ? size >> 1 : size
        const found = outcome(kept, input, limit)
        assert.isTrue(found === outcome(reference, input, limit), `${kind} batch of ${size} bytes`)
        if (kind === "valid") assert.strictEqual(found.length, size)
      }),
      { seed: 1, numRuns: 200 }
    )
  })

  it("reads the next batch after a truncated one", () => {
    const whole = compress(text(5_000))
    for (let length = 0; length < whole.length; length++) {
      assert.throws(() => decompress(codec, whole.subarray(0, length)), /not valid/)
      assert.isTrue(decompress(codec, whole).equals(text(5_000)))
    }
  })

  it("reads a batch of several frames, and applies the limit to all together", () => {
    const frames = Buffer.concat([compress(text(100)), compress(Buffer.alloc(200_000)), compress(text(7))])
    assert.isTrue(decompress(codec, frames).equals(Buffer.concat([text(100), Buffer.alloc(200_000), text(7)])))
    assert.throws(() => decompress(codec, frames, 200_106), /more than 200106 bytes/)
  })
})

it("skips a skippable zstd frame", () => {
  const skippable = Buffer.from([0x53, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 9, 9])
  assert.isTrue(decompress("zstd", Buffer.concat([skippable, zstdCompressSync(text(9))])).equals(text(9)))
})
