/**
 * Reads both snappy-java's (xerial) framing and librdkafka's raw blocks. Writes xerial framing, whose blocks let a
 * consumer decompress incrementally.
 */
import { bufferPool } from "../../util/bufferPool.ts"
import { lazyRequire } from "../../util/lazyRequire.ts"
import { discard, type Scratch, splitIntoBlocks } from "./scratch.ts"

const snappy = lazyRequire<typeof import("snappy")>("snappy", "snappy compression")

/** The add-on's own buffers are freed late, and fresh memory costs more than the codec. A copy can be freed at once. */
const OPTIONS = { copyOutputData: true }

/** A stream is this magic, a version, the lowest compatible version, and then blocks with a length before each. */
const MAGIC = Buffer.from([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00])
const HEAD = Buffer.concat([MAGIC, Buffer.from([0, 0, 0, 1, 0, 0, 0, 1])])
const LENGTH_BYTES = 4

/** Reads the uncompressed size that a raw block declares, so that it can be checked before allocating. */
const declaredSize = (block: Buffer): number => {
  let size = 0
  for (let i = 0; i < 5 && i < block.length; i++) {
    const byte = block[i] as number
    size += (byte & 0x7f) * 2 ** (7 * i)
    if (byte < 0x80) return size
  }
  throw new Error("a block has no length")
}

const decompressBlock = (block: Buffer, room: number): Buffer | null =>
  declaredSize(block) > room ? null : snappy().uncompressSync(block, OPTIONS) as Buffer

const isFramed = (bytes: Buffer): boolean => MAGIC.every((byte, n) => bytes[n] === byte)

/** Decompresses into `scratch`. Returns null if the output exceeds `limit` bytes. Throws if the input is corrupt. */
export const decompressSnappy = (bytes: Buffer, limit: number, scratch: Scratch): Buffer | null => {
  if (!isFramed(bytes)) {
    const block = decompressBlock(bytes, limit)
    return block && scratch.keep(block)
  }
  if (bytes.length < HEAD.length) throw new Error("the stream header ends early")
  let size = 0
  for (let position = HEAD.length; position < bytes.length;) {
    const start = position + LENGTH_BYTES
    position = start > bytes.length ? -1 : start + bytes.readInt32BE(position)
    if (position < start || position > bytes.length) throw new Error("a block ends early")
    const block = decompressBlock(bytes.subarray(start, position), limit - size)
    if (block === null) return null
    // A small batch is one block.
    if (size === 0 && position === bytes.length) return scratch.keep(block)
    size += block.copy(scratch.reserve(size + block.length, size), size)
    discard(block)
  }
  return scratch.reserve(size, size).subarray(0, size)
}

const streamOf = (head: number, blocks: ReadonlyArray<Buffer>): Buffer => {
  const out = bufferPool.take(blocks.reduce((sum, { length }) => sum + LENGTH_BYTES + length, head + HEAD.length))
  let position = head + HEAD.copy(out, head)
  for (const block of blocks) {
    position = out.writeInt32BE(block.length, position)
    position += block.copy(out, position)
    discard(block)
  }
  return out
}

/** Compresses `bytes`, leaving `head` bytes in front for the caller to fill. */
export const compressSnappy = (bytes: Buffer, head: number): Buffer =>
  streamOf(head, splitIntoBlocks(bytes).map((block) => snappy().compressSync(block, OPTIONS)))

/** Like `compressSnappy`, but on the thread pool. Do not modify `bytes` until the promise settles. */
export const compressSnappyAsync = async (bytes: Buffer, head: number): Promise<Buffer> =>
  streamOf(head, await Promise.all(splitIntoBlocks(bytes).map((block) => snappy().compress(block, OPTIONS))))
