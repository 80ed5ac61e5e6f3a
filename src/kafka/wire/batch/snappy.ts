/**
 * Reads both snappy-java's (xerial) framing and librdkafka's raw blocks. Writes xerial framing, whose blocks let a
 * consumer decompress incrementally.
 */
import { bufferPool } from "../../../util/bufferPool.ts"
import { lazyRequire } from "../../../util/lazyRequire.ts"
import { discard, type Scratch, splitIntoBlocks } from "./scratch.ts"

const snappy = lazyRequire<typeof import("snappy")>("snappy", "snappy compression")

/** The add-on's own buffers are freed late, and fresh memory costs more than the codec. A copy can be freed at once. */
const OPTIONS = { copyOutputData: true }

/** A stream is this magic, a version, the lowest compatible version, and then blocks with a length before each. */
const MAGIC = Buffer.from([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00])
const HEAD = Buffer.concat([MAGIC, Buffer.from([0, 0, 0, 1, 0, 0, 0, 1])])
const LENGTH_BYTES = 4
/** With larger blocks, the add-on's allocator keeps tens of megabytes more on the thread pool. */
const WRITTEN_BLOCK = 64 * 1024

/** The most bytes that the size at the start of a raw block takes. It is an unsigned varint. */
const MAX_SIZE_BYTES = 5

const sizeBytes = (block: Buffer): number => {
  for (let n = 0; n < MAX_SIZE_BYTES && n < block.length; n++) if ((block[n] as number) < 0x80) return n + 1
  throw new Error("a block has no length")
}

/** Reads the uncompressed size that a raw block declares, so that it can be checked before allocating. */
const declaredSize = (block: Buffer): number => {
  let size = 0
  for (let n = sizeBytes(block) - 1; n >= 0; n--) size = size * 0x80 + ((block[n] as number) & 0x7f)
  return size
}

/** Returns the raw blocks of a batch. */
const readBlocks = (bytes: Buffer): ReadonlyArray<Buffer> => {
  if (bytes[0] !== MAGIC[0] || MAGIC.some((byte, n) => bytes[n] !== byte)) return [bytes]
  if (bytes.length < HEAD.length) throw new Error("the stream header ends early")
  const blocks: Array<Buffer> = []
  for (let position = HEAD.length; position < bytes.length;) {
    const start = position + LENGTH_BYTES
    position = start > bytes.length ? -1 : start + bytes.readInt32BE(position)
    if (position <= start || position > bytes.length) throw new Error("a block ends early")
    blocks.push(bytes.subarray(start, position))
  }
  return blocks
}

/** Decompresses into `scratch`. Returns null if the output exceeds `limit` bytes. Throws if the input is corrupt. */
export const decompressSnappy = (bytes: Buffer, limit: number, scratch: Scratch): Buffer | null => {
  const blocks = readBlocks(bytes)
  let size = 0
  for (const block of blocks) {
    if (declaredSize(block) > limit - size) return null
    const found = snappy().uncompressSync(block, OPTIONS) as Buffer
    if (blocks.length === 1) return scratch.keep(found)
    size += found.copy(scratch.reserve(size + found.length, size), size)
    discard(found)
  }
  return scratch.first(size)
}

/** Builds one raw block in `scratch` from the blocks of all the batches. Snappy's references are relative, so they stay valid. */
export const joinBlocks = (batches: ReadonlyArray<Buffer>, scratch: Scratch): Buffer => {
  const out = scratch.reserve(batches.reduce((sum, { length }) => sum + length, 2 * MAX_SIZE_BYTES))
  const blocks = batches.flatMap(readBlocks)
  let size = blocks.reduce((sum, block) => sum + declaredSize(block), 0)
  let to = 0
  for (; size >= 0x80; size = Math.floor(size / 0x80)) out[to++] = size % 0x80 + 0x80
  out[to++] = size
  for (const block of blocks) to += block.copy(out, to, sizeBytes(block))
  return out.subarray(0, to)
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
  streamOf(head, splitIntoBlocks(bytes, WRITTEN_BLOCK).map((block) => snappy().compressSync(block, OPTIONS)))

/** Like `compressSnappy`, but on the thread pool. Do not modify `bytes` until the promise settles. */
export const compressSnappyAsync = async (bytes: Buffer, head: number): Promise<Buffer> =>
  streamOf(
    head,
    await Promise.all(splitIntoBlocks(bytes, WRITTEN_BLOCK).map((block) => snappy().compress(block, OPTIONS)))
  )
