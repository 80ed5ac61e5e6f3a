/** Frames are reassembled from any sequence of reads, and large parts are not copied. */
import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { EventEmitter } from "node:events"
import type { Socket } from "node:net"
import { FrameReader, FrameWriter } from "../../../../../src/kafka/wire/network/frames.ts"
import { bufferPool } from "../../../../../src/util/bufferPool.ts"

const framed = (body: Uint8Array): Buffer => {
  const size = Buffer.alloc(4)
  size.writeInt32BE(body.length)
  return Buffer.concat([size, body])
}

/** Cuts bytes at these places. */
const cut = (bytes: Buffer, places: ReadonlyArray<number>): ReadonlyArray<Buffer> => {
  const sorted = [...new Set(places.map((place) => place % (bytes.length + 1)))].toSorted((a, b) => a - b)
  return [0, ...sorted].map((from, n) => bytes.subarray(from, sorted[n] ?? bytes.length))
}

/** As a socket does it. */
const push = (reader: FrameReader, piece: Buffer): ReturnType<FrameReader["filled"]> => {
  for (let at = 0; at < piece.length;) {
    const bytes = piece.copy(reader.room(), 0, at)
    const wrong = reader.filled(bytes)
    if (wrong !== null) return wrong
    at += bytes
  }
  return null
}

const read = (pieces: ReadonlyArray<Buffer>, maxBytes = 100_000_000): ReadonlyArray<Buffer> => {
  const found: Array<Buffer> = []
  const reader = new FrameReader("broker:9092", maxBytes, (frame) => found.push(frame))
  for (const piece of pieces) assert.isNull(push(reader, piece))
  return found
}

describe("responses", () => {
  it("are the same however the stream is split", async () => {
    const bodies = fc.array(fc.uint8Array({ minLength: 4, maxLength: 300 }), { maxLength: 8 })
    await fc.assert(fc.property(bodies, fc.array(fc.nat(), { maxLength: 20 }), (all, places) => {
      const found = read(cut(Buffer.concat(all.map(framed)), places))
      assert.deepStrictEqual(found.map((frame) => [...frame]), all.map((body) => [...body]))
    }))
  })

  it("are assembled whole if they exceed the initial reservation", () => {
    const body = Buffer.alloc(9_500_000, 1).map((_, n) => n % 251)
    const bytes = framed(body)
    const pieces = Array.from(
      { length: Math.ceil(bytes.length / 65_536) },
      (_, n) => bytes.subarray(n * 65_536, (n + 1) * 65_536)
    )
    const [found] = read(pieces)
    assert.isTrue(found?.equals(body))
  })

  it("share no memory, so one can be modified while the next arrives", () => {
    const bytes = Buffer.concat([
      framed(Buffer.from("aaaa")),
      framed(Buffer.from("bbbbbbbb")),
      framed(Buffer.from("cccc"))
    ])
    const found: Array<Buffer> = []
    const reader = new FrameReader("broker:9092", 100, (frame) => {
      found.push(Buffer.from(frame))
      frame.fill(0)
    })
    for (const piece of [bytes.subarray(0, 14), bytes.subarray(14)]) push(reader, piece)
    assert.deepStrictEqual(found.map(String), ["aaaa", "bbbbbbbb", "cccc"])
  })

  it("reserve no memory if their size is invalid", () => {
    const before = process.memoryUsage().arrayBuffers
    const reader = new FrameReader("broker:9092", 2_000_000_000, () => assert.fail("no frame is whole"))
    const size = Buffer.alloc(4)
    size.writeInt32BE(1_999_999_999)
    assert.isNull(push(reader, size))
    assert.isNull(push(reader, Buffer.alloc(10)))
    assert.isBelow(process.memoryUsage().arrayBuffers - before, 100_000_000)
  })
})

class FakeSocket extends EventEmitter {
  readonly written: Array<Buffer> = []
  readonly sent: Array<(error?: Error) => void> = []
  cork(): void {}
  uncork(): void {}
  write(bytes: Buffer, sent: (error?: Error) => void = () => {}): boolean {
    this.written.push(bytes)
    this.sent.push(sent)
    return true
  }
}

describe("a request", () => {
  const write = (body: ReadonlyArray<Buffer>, flexible: boolean): FakeSocket => {
    const socket = new FakeSocket()
    new FrameWriter(socket as unknown as Socket, "café").write({ key: 78, version: 2, flexible, body }, 0x01020304)
    return socket
  }

  it("starts with size, API key, version, correlation id, client id and, if flexible, tagged fields", () => {
    for (const flexible of [true, false]) {
      const bytes = Buffer.concat(write([Buffer.from("bo"), Buffer.from("dy")], flexible).written)
      const head = [0, 78, 0, 2, 1, 2, 3, 4, 0, 5, ...Buffer.from("café"), ...(flexible ? [0] : [])]
      assert.deepStrictEqual([...bytes], [0, 0, 0, head.length + 4, ...head, ...Buffer.from("body")])
    }
  })

  it("is written completely, whatever the sizes of its parts", async () => {
    const sizes = fc.array(fc.nat({ max: 40_000 }), { maxLength: 6 })
    await fc.assert(
      fc.property(sizes, (all) => {
        const body = all.map((size, n) => Buffer.alloc(size, n + 1))
        const bytes = Buffer.concat(write(body, true).written)
        assert.strictEqual(bytes.readInt32BE(0), bytes.length - 4)
        assert.isTrue(bytes.subarray(bytes.length - all.reduce((a, b) => a + b, 0)).equals(Buffer.concat(body)))
      }),
      { numRuns: 50 }
    )
  })

  it("copies only the header of a large batch, because a retry may rewrite it", () => {
    const batch = Buffer.alloc(100_000, 1)
    const { written } = write([Buffer.from("partition"), batch], true)
    batch.fill(2, 0, 61)
    assert.isTrue(Buffer.concat(written).subarray(-100_000).equals(Buffer.alloc(100_000, 1)))
    assert.isTrue(written.some(({ buffer }) => buffer === batch.buffer))
  })

  it("pins the pooled buffer of its records until it is sent", () => {
    const answer = bufferPool.take(100_000).fill(1)
    const { sent, written } = write([answer], true)
    bufferPool.release(answer.buffer)
    assert.isTrue(Buffer.concat(written).subarray(-100_000).equals(Buffer.alloc(100_000, 1)))
    for (const done of sent) done()
    assert.lengthOf(answer, 0)
  })
})
