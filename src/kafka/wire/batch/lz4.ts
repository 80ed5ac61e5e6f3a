/**
 * LZ4 framing (https://github.com/lz4/lz4/blob/dev/doc/lz4_Frame_format.md) on top of the add-on's block codec.
 *
 * The add-on's own frame reader allocates several times the output size, in steps, which cost four times as much CPU as
 * the decompression. Decompressing a block needs a single allocation.
 *
 * This file reads and writes frames with independent blocks, the only kind that Java reads; `isPlainFrame` detects them.
 * Like Java, it skips the content checksum, because the batch's CRC covers the same data.
 */
import { ProtocolError } from "../protocol/bytes.ts"
import { lazyRequire } from "../../../util/lazyRequire.ts"
import { bufferPool } from "../../../util/bufferPool.ts"
import { BLOCK_BYTES, discard, type Scratch, splitIntoBlocks } from "./scratch.ts"

export const lz4 = lazyRequire<typeof import("lz4-napi")>("lz4-napi", "lz4 compression")

/** The add-on prefixes each block with its uncompressed size as a 32-bit integer, in input and output. */
const SIZE_BYTES = 4

const MAGIC = 0x184d_2204
/** Version 1, independent blocks. */
const PLAIN = 0x60
const CONTENT_SIZE = 0x08
const CONTENT_CHECKSUM = 0x04
/** The block length that marks the end of a frame. */
const END = 0
const UNCOMPRESSED = 0x8000_0000
/** LZ4's maximum compression ratio. */
const MAX_RATIO = 255

/** The maximum block size, by the second byte of the frame descriptor. */
const blockSizes: ReadonlyMap<number, number> = new Map([
  [0x40, 64 * 1024],
  [0x50, 256 * 1024],
  [0x60, 1024 * 1024],
  [0x70, 4 * 1024 * 1024]
])
/** Declares blocks of BLOCK_BYTES. The last byte is the descriptor's checksum. */
const HEAD = Buffer.from([0x04, 0x22, 0x4d, 0x18, PLAIN, 0x50, 0xfb])

/** Whether `decompressFrame` supports the frame: independent blocks without block checksums. */
export const isPlainFrame = (frame: Buffer): boolean =>
  frame.length >= 7 && frame.readUInt32LE(0) === MAGIC &&
  ((frame[4] as number) & ~(CONTENT_SIZE | CONTENT_CHECKSUM)) === PLAIN

const corrupt = (why: string): never => {
  throw new ProtocolError({ what: `the records are not valid lz4 data: ${why}` })
}

/** 1.5 times the recent compression ratio. It sizes the output buffer, which is zeroed and so costs time if too large. */
let expansion = 4

/** Decompresses a length-prefixed block to at most `most` bytes. Tries less first: frames may declare 4 MiB for tiny blocks. */
const decompressBlock = (lengthAndBlock: Buffer, most: number): Buffer => {
  const length = lengthAndBlock.readUInt32LE(0)
  // Loaded outside the try block: a codec that cannot be loaded says nothing about the data.
  const codec = lz4()
  const within = (room: number): Buffer | null => {
    // Temporarily replace the length prefix with the output size that the add-on expects there.
    lengthAndBlock.writeUInt32LE(room, 0)
    try {
      return codec.uncompressSync(lengthAndBlock)
    } catch {
      return null
    } finally {
      lengthAndBlock.writeUInt32LE(length, 0)
    }
  }
  const found = within(Math.min(most, Math.ceil(length * expansion))) ?? within(most) ?? corrupt("a block is damaged")
  // Decay slowly, or a mix of topics with different ratios would decompress most blocks twice.
  expansion = Math.max(2, expansion * 0.99, 1.5 * found.length / length)
  return found
}

const firstBlockAt = (frame: Buffer): number => ((frame[4] as number) & CONTENT_SIZE) === 0 ? 7 : 15

const isEnd = (frame: Buffer, position: number): boolean =>
  position + 4 <= frame.length && frame.readUInt32LE(position) === END

/**
 * Decompresses a plain frame into `scratch`. Returns null if the output exceeds `limit` bytes. Throws ProtocolError if
 * the frame is malformed.
 */
export const decompressFrame = (frame: Buffer, limit: number, scratch: Scratch): Buffer | null => {
  const blockSize = blockSizes.get(frame[5] as number) ?? corrupt("its block size is unknown")
  let position = firstBlockAt(frame)
  let size = 0
  for (;;) {
    if (position + 4 > frame.length) corrupt("it ends early")
    const word = frame.readUInt32LE(position)
    position += 4
    if (word === END) return scratch.first(size)
    const isCompressed = word < UNCOMPRESSED
    const length = isCompressed ? word : word - UNCOMPRESSED
    if (length > blockSize || position + length > frame.length) corrupt("a block ends early")
    if (isCompressed) {
      const block = decompressBlock(
        frame.subarray(position - SIZE_BYTES, position + length),
        Math.min(blockSize, length * MAX_RATIO)
      )
      const { length: blockBytes } = block
      if (blockBytes > limit - size) return null
      // A small batch is one block.
      if (size === 0 && isEnd(frame, position + length)) return scratch.keep(block)
      block.copy(scratch.reserve(size + blockBytes, size), size)
      discard(block)
      size += blockBytes
    } else {
      if (length > limit - size) return null
      frame.copy(scratch.reserve(size + length, size), size, position, position + length)
      size += length
    }
    position += length
  }
}

/** Builds one frame in `scratch` from the blocks of all the frames. Returns null unless all are plain. */
export const joinFrames = (frames: ReadonlyArray<Buffer>, scratch: Scratch): Buffer | null => {
  const out = scratch.reserve(frames.reduce((sum, { length }) => sum + length, HEAD.length))
  let to = HEAD.copy(out)
  for (const frame of frames) {
    const end = frame.length - (((frame[4] as number) & CONTENT_CHECKSUM) === 0 ? 4 : 8)
    if (!isPlainFrame(frame) || end < firstBlockAt(frame) || !isEnd(frame, end)) return null
    to += frame.copy(out, to, firstBlockAt(frame), end)
  }
  return out.subarray(0, out.writeUInt32LE(END, to))
}

/** Compresses `bytes` into a frame, leaving `head` bytes in front for the caller to fill. */
export const makeFrame = (bytes: Buffer, head: number): Buffer =>
  frameOf(bytes, head, splitIntoBlocks(bytes).map((block) => lz4().compressSync(block)))

/** Like `makeFrame`, but on the thread pool. Do not modify `bytes` until the promise settles. */
export const makeFrameAsync = async (bytes: Buffer, head: number): Promise<Buffer> =>
  frameOf(bytes, head, await Promise.all(splitIntoBlocks(bytes).map((block) => lz4().compress(block))))

/** `blocks` are the add-on's compressed blocks, with their size prefixes. */
const frameOf = (bytes: Buffer, head: number, blocks: ReadonlyArray<Buffer>): Buffer => {
  const lengthOf = (n: number): number => Math.min(BLOCK_BYTES, bytes.length - n * BLOCK_BYTES)
  const storedOf = (block: Buffer, n: number): number => Math.min(block.length - SIZE_BYTES, lengthOf(n))
  const size = blocks.reduce((sum, block, n) => sum + 4 + storedOf(block, n), HEAD.length + 4)
  const out = bufferPool.take(head + size)
  let at = head + HEAD.copy(out, head)
  blocks.forEach((block, n) => {
    const stored = storedOf(block, n)
    const isSmaller = stored < lengthOf(n)
    at = out.writeUInt32LE(isSmaller ? stored : stored + UNCOMPRESSED, at)
    if (isSmaller) block.copy(out, at, SIZE_BYTES)
    else bytes.copy(out, at, n * BLOCK_BYTES, n * BLOCK_BYTES + stored)
    discard(block)
    at += stored
  })
  out.writeUInt32LE(END, at)
  return out
}
