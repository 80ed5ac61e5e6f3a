import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import lz4 from "lz4-napi"
import { compress, decompress } from "../../../../../src/kafka/wire/batch/compression.ts"
import { isPlainFrame, makeFrame, decompressFrame } from "../../../../../src/kafka/wire/batch/lz4.ts"
import { Scratch } from "../../../../../src/kafka/wire/batch/scratch.ts"
import { ProtocolError } from "../../../../../src/kafka/wire/protocol/bytes.ts"

/** Pieces of a few texts and of noise: long matches, short ones, overlapping ones and none. */
const anyText = fc.array(
  fc.oneof(
    fc.tuple(fc.constantFrom("a", "ab", "record ", "exactly once, "), fc.integer({ min: 1, max: 400 })).map(
      ([text, times]) => Buffer.from(text.repeat(times))
    ),
    fc.uint8Array({ maxLength: 300 }).map((array) => Buffer.from(array))
  ),
  { maxLength: 12 }
).map((pieces) => Buffer.concat(pieces))

const noise = (length: number): Buffer => {
  const bytes = Buffer.alloc(length)
  let state = 1
  for (let i = 0; i < length; i++) {
    state = Math.imul(state, 1_103_515_245) + 12_345
    bytes[i] = state >>> 16
  }
  return bytes
}

describe("lz4 frames", () => {
  it("interoperate with another implementation in both directions", async () => {
    await fc.assert(
      fc.property(anyText, (bytes) => {
        assert.isTrue(lz4.decompressFrameSync(compress("lz4", bytes)).equals(bytes))
        assert.isTrue(decompress("lz4", lz4.compressFrameSync(bytes)).equals(bytes))
      }),
      { numRuns: 500 }
    )
  })

  it("interoperate for every block size and for several blocks", () => {
    const half = Buffer.concat([noise(100_000), Buffer.alloc(100_000, "onceover "), noise(3)])
    for (const length of [0, 1, 12, 13, 65_536, 65_537, 262_145, 1_048_576, 1_048_577, 4_194_304, 9_000_000]) {
      const bytes = Buffer.alloc(length, half)
      const frame = compress("lz4", bytes)
      assert.isTrue(lz4.decompressFrameSync(frame).equals(bytes), `${length} bytes`)
      assert.isTrue(decompress("lz4", frame).equals(bytes), `${length} bytes`)
    }
  })

  it("with large blocks, as Go clients write them, decompress fully even at the maximum ratio", () => {
    for (const length of [1, 300, 65_537, 4_194_304]) {
      const bytes = Buffer.alloc(length)
      const block = lz4.compressSync(bytes).subarray(4)
      const frame = Buffer.concat([
        Buffer.from([4, 0x22, 0x4d, 0x18, 0x60, 0x70, 0x73]),
        Buffer.alloc(4),
        block,
        Buffer.alloc(4)
      ])
      frame.writeUInt32LE(block.length, 7)
      assert.isTrue(lz4.decompressFrameSync(frame).equals(bytes))
      assert.isTrue(decompress("lz4", frame).equals(bytes), `${length} bytes in ${block.length}`)
    }
  })

  it("add only four bytes per block for incompressible data", () => {
    const bytes = noise(4 * 262_144)
    assert.strictEqual(compress("lz4", bytes).length, 7 + 4 * (4 + 262_144) + 4)
  })

  it("are read directly with a content checksum, and by the add-on with block checksums", () => {
    const bytes = Buffer.from("a Go client writes this. ".repeat(100))
    const content = lz4.compressFrameSync(bytes, { contentChecksum: true })
    const block = lz4.compressFrameSync(bytes, { blockChecksums: true })
    assert.deepStrictEqual([isPlainFrame(content), isPlainFrame(block)], [true, false])
    assert.isTrue(decompress("lz4", content).equals(bytes))
    assert.isTrue(decompress("lz4", block).equals(bytes))
  })

  it("with alternating compression ratios decompress into one scratch buffer, and the input is unchanged", () => {
    const scratch = new Scratch()
    const texts = [noise(60_000), Buffer.alloc(250_000), noise(9), Buffer.alloc(600_000, "onceover "), Buffer.alloc(0)]
    for (let turn = 0; turn < 50; turn++) {
      const bytes = texts[turn * 3 % texts.length] ?? Buffer.alloc(0)
      const frame = makeFrame(bytes, 0)
      const before = Buffer.from(frame)
      assert.isTrue(decompressFrame(frame, 1_000_000, scratch)?.equals(bytes), `turn ${turn}`)
      assert.isTrue(frame.equals(before), `turn ${turn}`)
      if (turn % 7 === 0) scratch.done()
    }
  })

  it("decompress up to the limit and not one byte more", () => {
    const scratch = new Scratch()
    for (const bytes of [Buffer.alloc(200_000), noise(200_000)]) {
      const frame = makeFrame(bytes, 0)
      assert.isTrue(decompressFrame(frame, bytes.length, scratch)?.equals(bytes))
      assert.isNull(decompressFrame(frame, bytes.length - 1, scratch))
    }
  })

  it("that are corrupt are rejected or stay within the limit, and do not affect the next frame", async () => {
    const good = makeFrame(Buffer.from("onceover puts every record on the target exactly once. ".repeat(40)), 0)
    const scratch = new Scratch()
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.integer({ min: 7, max: good.length - 1 }), fc.nat(255)), { minLength: 1, maxLength: 4 }),
        (edits) => {
          const bytes = Buffer.from(good)
          for (const [place, value] of edits) bytes[place] = value
          try {
            assert.isAtMost(decompressFrame(bytes, 100_000, scratch)?.length ?? 0, 100_000)
          } catch (error) {
            assert.instanceOf(error, ProtocolError)
          }
          assert.lengthOf(decompressFrame(good, 100_000, scratch) ?? "", 55 * 40)
        }
      ),
      { numRuns: 3_000 }
    )
  })
})
