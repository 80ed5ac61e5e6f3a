/** The system's liblz4 and the add-on are interchangeable. */
import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { createHash } from "node:crypto"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import {
  chooseBlockCodec,
  decompressFrame,
  decompressJoined,
  joinFrames,
  makeFrame,
  makeFrameAsync
} from "../../../../../src/kafka/wire/batch/lz4.ts"
import { addOnBlockCodec, lz4AddOn } from "../../../../../src/kafka/wire/batch/lz4AddOn.ts"
import { loadLz4Library } from "../../../../../src/kafka/wire/batch/lz4Library.ts"
import { splitBatches } from "../../../../../src/kafka/wire/batch/recordBatch.ts"
import { BLOCK_BYTES, Scratch } from "../../../../../src/kafka/wire/batch/scratch.ts"
import { ProtocolError } from "../../../../../src/kafka/wire/protocol/bytes.ts"
import { expectedFixtures, fixtureFolder } from "./described.ts"

const LIMIT = 16 * 1024 * 1024
const library = loadLz4Library()
const codecs = [["the add-on", addOnBlockCodec] as const, ...library === null ? [] : [["liblz4", library] as const]]

const makeNoise = (outputLength: number): Buffer => createHash("shake128", { outputLength }).digest()
const makeText = (length: number): Buffer => Buffer.alloc(length, Buffer.concat([makeNoise(300), Buffer.alloc(99)]))

/** A frame that declares blocks of 64 KiB, with one block. */
const wrapBlock = (block: ReadonlyArray<number>): Buffer =>
  Buffer.from([
    4,
    0x22,
    0x4d,
    0x18,
    0x60,
    0x40,
    0x82,
    block.length % 256,
    block.length >> 8,
    0,
    0,
    ...block,
    0,
    0,
    0,
    0
  ])

describe("the choice of an lz4 block codec", () => {
  it.runIf(process.platform === "linux")("prefers liblz4", () => {
    assert.isNotNull(library, "the machine that runs the tests has liblz4.so.1")
    assert.notStrictEqual(chooseBlockCodec(), addOnBlockCodec)
  })

  it("does without a library that is missing or lacks the functions", () => {
    assert.isNull(loadLz4Library("liblz4.so.missing"))
    assert.isNull(loadLz4Library("libm.so.6"))
  })
})

describe.each(codecs)("lz4 frames with %s", (_, codec) => {
  it("are read by every codec, at every size, also from the thread pool", async () => {
    for (const length of [0, 1, 12, 13, 65_536, 65_547, BLOCK_BYTES, BLOCK_BYTES + 1, 1_000_000]) {
      for (const bytes of [makeText(length), makeNoise(length), Buffer.alloc(length)]) {
        const frame = makeFrame(bytes, 0, codec)
        assert.isTrue((await makeFrameAsync(bytes, 5, codec)).subarray(5).equals(frame), `${length} bytes`)
        assert.isTrue(lz4AddOn().decompressFrameSync(frame).equals(bytes), `${length} bytes`)
        for (const [name, reader] of codecs) {
          assert.isTrue(
            decompressFrame(frame, length, new Scratch(), reader)?.equals(bytes),
            `${length} bytes, ${name}`
          )
          if (length > 0) assert.isNull(decompressFrame(frame, length - 1, new Scratch(), reader))
        }
      }
    }
  })

  it("include those of Java and librdkafka, alone and joined", () => {
    const files = expectedFixtures().map(({ file }) => file).filter((file) => file.includes("lz4"))
    assert.includeMembers(files, ["java-producer-lz4.bin", "librdkafka-lz4.bin"])
    const frames = files.flatMap((file) => splitBatches(readFileSync(join(fixtureFolder, file))))
      .filter((batch) => batch.codec === "lz4").map(({ recordBytes }) => recordBytes)
    const expected = Buffer.concat(frames.map((frame) => lz4AddOn().decompressFrameSync(frame)))
    const alone = frames.map((frame) => decompressFrame(frame, LIMIT, new Scratch(), codec) ?? assert.fail("too large"))
    assert.isTrue(Buffer.concat(alone).equals(expected))
    const joined = joinFrames(frames, new Scratch()) ?? assert.fail("the frames are plain")
    assert.isTrue(decompressJoined(joined, expected.length, new Scratch(), codec)?.equals(expected))
    assert.isNull(decompressJoined(joined, expected.length - 1, new Scratch(), codec))
  })

  it("may have blocks of 4 MiB at the maximum ratio", () => {
    const bytes = Buffer.alloc(4 * 1024 * 1024)
    const block = codec.compress(bytes)
    const frame = Buffer.concat([
      Buffer.from([4, 0x22, 0x4d, 0x18, 0x60, 0x70, 0x73, 0, 0, 0, 0]),
      block,
      Buffer.alloc(4)
    ])
    frame.writeUInt32LE(block.length, 7)
    assert.isTrue(decompressFrame(frame, LIMIT, new Scratch(), codec)?.equals(bytes))
  })

  it("are compressed correctly when 600 wait for the thread pool", async () => {
    const inputs = Array.from({ length: 600 }, (__, n) => Buffer.alloc(2_000, `record ${n} `))
    const frames = await Promise.all(inputs.map((bytes) => makeFrameAsync(bytes, 0, codec)))
    assert.isTrue(
      Buffer.concat(frames.map((frame) => lz4AddOn().decompressFrameSync(frame))).equals(Buffer.concat(inputs))
    )
  })

  const tail = [0xc0, ...Buffer.from("twelve bytes")]

  it.each([
    ["has fewer literals than it declares", [0x50, 1, 2]],
    ["refers to bytes before its start", [0x10, 1, 2, 0, ...tail]],
    ["exceeds the frame's block size", [0x1f, 1, 1, 0, ...Array.from({ length: 300 }, () => 255), 0, ...tail]]
  ])("are rejected if a block %s", (__, block) => {
    assert.throws(
      () => decompressFrame(wrapBlock(block), LIMIT, new Scratch(), codec),
      ProtocolError,
      /a block is damaged/
    )
  })

  it("never reveal what the scratch buffer held before, however corrupt they are", async () => {
    const read = (frame: Buffer, stale: number): string => {
      const scratch = new Scratch()
      scratch.reserve(BLOCK_BYTES).fill(stale)
      try {
        return decompressFrame(frame, 100_000, scratch, codec)?.toString("hex") ?? "too large"
      } catch (error) {
        assert.instanceOf(error, ProtocolError)
        return "rejected"
      }
    }
    // A match at distance 0 refers to bytes that are not written yet.
    for (const token of [0x10, 0x18, 0x1e]) {
      const frame = wrapBlock([token, 1, 0, 0, ...tail])
      assert.strictEqual(read(frame, 1), read(frame, 2))
    }
    const good = Buffer.from(makeFrame(Buffer.from("onceover puts a record on the target once. ".repeat(40)), 0, codec))
    const edit = fc.tuple(fc.integer({ min: 7, max: good.length - 1 }), fc.oneof(fc.constant(0), fc.nat(255)))
    await fc.assert(
      fc.property(fc.array(edit, { minLength: 1, maxLength: 4 }), (edits) => {
        const frame = Buffer.from(good)
        for (const [position, value] of edits) frame[position] = value
        assert.strictEqual(read(frame, 1), read(frame, 2))
      }),
      { numRuns: 500, seed: 4 }
    )
  })
})
