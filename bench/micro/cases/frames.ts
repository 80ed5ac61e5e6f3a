/** Assembling a response of 1 MB from socket reads of 64 KB. */
import { FrameReader } from "../../../src/kafka/wire/network/frames.ts"
import type { MicroCase } from "../microCase.ts"

const PIECE = 64 * 1024
const BODY = 1024 * 1024

/** Imitates a socket; the copy replaces the kernel's. */
const put = (reader: FrameReader, piece: Buffer, at: number): number => {
  const bytes = piece.copy(reader.room(), 0, at)
  reader.filled(bytes)
  return bytes
}

const inPieces: MicroCase = {
  name: "assemble a response of 1 MB",
  warmUp: 100,
  operations: 20,
  prepare: () => {
    const bytes = Buffer.alloc(4 + BODY, 1)
    bytes.writeInt32BE(BODY, 0)
    const pieces = Array.from(
      { length: Math.ceil(bytes.length / PIECE) },
      (_, n) => bytes.subarray(n * PIECE, (n + 1) * PIECE)
    )
    let got: Buffer | null = null
    const reader = new FrameReader("broker:9092", 100 * BODY, (frame) => got = frame)
    return () => {
      for (const piece of pieces) for (let at = 0; at < piece.length;) at += put(reader, piece, at)
      return got
    }
  }
}

export const cases: ReadonlyArray<MicroCase> = [inPieces]
