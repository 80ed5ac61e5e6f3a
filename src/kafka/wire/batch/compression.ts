/**
 * Kafka's four compression codecs. `decompress` never exceeds the given limit, whatever the input, and reports corrupt
 * input as a ProtocolError.
 *
 * - gzip, zstd: Node's zlib (zlibContext.ts).
 * - snappy: snappy.ts.
 * - lz4: frames with independent blocks use lz4.ts; other frames fall back to the add-on's reader.
 */
import { promisify } from "node:util"
import { constants, gzip, gzipSync, zstdCompress, zstdCompressSync } from "node:zlib"
import { ProtocolError } from "../protocol/bytes.ts"
import { PackageUnavailable } from "../../../util/lazyRequire.ts"
import { bufferPool } from "../../../util/bufferPool.ts"
import { decompressFrame, decompressJoined, isPlainFrame, joinFrames, makeFrame, makeFrameAsync } from "./lz4.ts"
import { lz4AddOn } from "./lz4AddOn.ts"
import type { BatchView, Codec } from "./recordBatch.ts"
import { BLOCK_BYTES, discard, Scratch } from "./scratch.ts"
import { compressSnappy, compressSnappyAsync, decompressSnappy, joinBlocks } from "./snappy.ts"
import { chooseInflate, type Inflate, type ZlibCodec } from "./zlibContext.ts"

/**
 * Finds the end of a zstd frame from its block headers (RFC 8878). A batch may hold several frames, and
 * `zstdDecompressSync` silently stops at a later frame whose magic number is damaged.
 */
const MAGIC = 0xfd2f_b528
/** The low four bits of a skippable frame's magic number are free. */
const SKIPPABLE_MAGIC = 0x184d_2a50
const DICTIONARY_ID_BYTES = [0, 1, 2, 4]
const CONTENT_SIZE_BYTES = [0, 2, 4, 8]
const RUN_LENGTH_BLOCK = 1

const checked = (bytes: Buffer, position: number): number => {
  if (position > bytes.length) throw new Error("a frame ends early")
  return position
}

/** Throws if no complete frame begins at `start`. */
const findFrameEnd = (bytes: Buffer, start: number): number => {
  checked(bytes, start + 8)
  const magic = bytes.readUInt32LE(start)
  if ((magic & ~0xf) === SKIPPABLE_MAGIC) return checked(bytes, start + 8 + bytes.readUInt32LE(start + 4))
  if (magic !== MAGIC) throw new Error("it does not begin as a frame")
  const flags = bytes[start + 4] as number
  const isSingleSegment = (flags & 0x20) !== 0
  const sizeBytes = CONTENT_SIZE_BYTES[flags >> 6] as number
  // A single segment has no window descriptor, but always a content size.
  let position = start + 5 + (DICTIONARY_ID_BYTES[flags & 3] as number) +
    (isSingleSegment ? Math.max(1, sizeBytes) : 1 + sizeBytes)
  for (let isLast = false; !isLast;) {
    checked(bytes, position + 3)
    const header = bytes.readUIntLE(position, 3)
    isLast = (header & 1) !== 0
    position += 3 + (((header >> 1) & 3) === RUN_LENGTH_BLOCK ? 1 : header >> 3)
  }
  const hasChecksum = (flags & 0x04) !== 0
  return checked(bytes, hasChecksum ? position + 4 : position)
}

/**
 * The maximum decompressed size of one batch. Brokers limit only the compressed size, so a small batch could expand to
 * gigabytes. 128 MiB is far above what producers normally send (max.request.size, 1 MiB by default) and far below what
 * would crash the process.
 */
export const defaultDecompressionLimit = 128 * 1024 * 1024

/** Work that runs in parallel decompresses at most this much at once. Larger batches take turns. */
export const LARGE_BATCH_BYTES = 8 * 1024 * 1024

/** The records may well be valid, so this is never reported as corruption. */
export class BatchTooLarge extends ProtocolError {}

const tooLarge = (codec: Codec, limit: number): BatchTooLarge =>
  new BatchTooLarge({
    what: `the records decompress (${codec}) to more than ${limit} bytes, which is onceover's limit for one batch`
  })

const corrupt = (codec: Codec, why: string): ProtocolError =>
  new ProtocolError({ what: `the records are not valid ${codec} data: ${why}` })

const reason = (error: unknown): string => error instanceof Error ? error.message : String(error)

/**
 * An upper bound on an LZ4 frame's decompressed size, from its block lengths: a block is at most the frame's block size
 * and expands at most 255 times. For full blocks, the bound is off by at most one block.
 */
const lz4Bound = (bytes: Buffer): number => {
  if (bytes.length < 7 || bytes.readUInt32LE(0) !== 0x184d2204) throw corrupt("lz4", "it does not begin as a frame")
  const flags = bytes[4] as number
  const blockSize = 1 << (8 + 2 * (((bytes[5] as number) >> 4) & 7))
  const blockTail = (flags & 0x10) === 0 ? 0 : 4
  let position = 7 + ((flags & 0x08) === 0 ? 0 : 8) + ((flags & 0x01) === 0 ? 0 : 4)
  let bound = 0
  while (position + 4 <= bytes.length) {
    const word = bytes.readUInt32LE(position)
    if (word === 0) break
    const length = word & 0x7fff_ffff
    bound += Math.min(blockSize, word >= 0x8000_0000 ? length : length * 255)
    position += 4 + length + blockTail
  }
  return bound
}

/** Decompresses into `scratch`. Returns null if the output exceeds `limit` bytes. Throws if the input is corrupt. */
type Decompress = (bytes: Buffer, limit: number, scratch: Scratch) => Buffer | null

const inflaters: Partial<Record<ZlibCodec, Inflate>> = {}
const inflaterOf = (codec: ZlibCodec): Inflate => inflaters[codec] ??= chooseInflate(codec, new Scratch())

const firstBytes = (scratch: Scratch, size: number | null): Buffer | null => size === null ? null : scratch.first(size)

const DECOMPRESSORS: Readonly<Record<Exclude<Codec, "none">, Decompress>> = {
  gzip: (bytes, limit, scratch) => firstBytes(scratch, inflaterOf("gzip")(bytes, scratch, 0, limit)),
  snappy: decompressSnappy,
  lz4: (bytes, limit, scratch) => {
    if (isPlainFrame(bytes)) return decompressFrame(bytes, limit, scratch)
    return lz4Bound(bytes) > limit ? null : lz4AddOn().decompressFrameSync(bytes)
  },
  zstd: (bytes, limit, scratch) => {
    let size: number | null = 0
    let start = 0
    do {
      const end = findFrameEnd(bytes, start)
      size = inflaterOf("zstd")(end - start === bytes.length ? bytes : bytes.subarray(start, end), scratch, size, limit)
      start = end
    } while (size !== null && start < bytes.length)
    return firstBytes(scratch, size)
  }
}

const sharedScratch = new Scratch()

/**
 * Returns at most `limit` bytes or throws ProtocolError. For "none", returns the input itself.
 *
 * @param scratch may hold the result, which is then valid until the scratch buffer's next use; without it, the caller
 *   may keep the result
 */
export const decompress = (
  codec: Codec,
  bytes: Buffer,
  limit = defaultDecompressionLimit,
  scratch?: Scratch
): Buffer => {
  if (codec === "none") return bytes
  try {
    const found = DECOMPRESSORS[codec](bytes, limit, scratch ?? sharedScratch)
    if (found === null) throw tooLarge(codec, limit)
    return scratch === undefined ? Buffer.from(found) : found
  } catch (error) {
    throw error instanceof ProtocolError || error instanceof PackageUnavailable ? error : corrupt(codec, reason(error))
  } finally {
    sharedScratch.done()
  }
}

/**
 * Decompresses the records of several batches of one codec in one call, because calling an add-on costs more than
 * decompressing a few records. Returns null if the codec cannot do that, a batch is corrupt, or the output exceeds `limit`.
 * Until that is known, lz4 may allocate 255 times the input, so keep the input small.
 */
export const decompressTogether = (views: ReadonlyArray<BatchView>, limit: number, scratch: Scratch): Buffer | null => {
  const codec = views[0]?.codec
  if (codec !== "lz4" && codec !== "snappy") return null
  const inputs = views.map(({ recordBytes }) => recordBytes)
  try {
    if (codec === "snappy") return decompressSnappy(joinBlocks(inputs, sharedScratch), limit, scratch)
    const frame = joinFrames(inputs, sharedScratch)
    return frame && decompressJoined(frame, limit, scratch)
  } catch {
    // Decompressing the batches one by one gives the precise error.
    return null
  }
}

const withHeadroom = (head: number, bytes: Buffer): Buffer => {
  const out = bufferPool.take(head + bytes.length)
  bytes.copy(out, head)
  return out
}

/** Like `withHeadroom`, and frees the codec's output after copying it. */
const moveWithHeadroom = (head: number, made: Buffer): Buffer => {
  if (head === 0) return made
  const out = withHeadroom(head, made)
  discard(made)
  return out
}

/**
 * Level 1 takes a quarter less CPU than Kafka's default of 3, for about 5% more bytes. A large output chunk saves round
 * trips to the thread pool.
 */
const zstdOptions = ({ length }: Buffer) => ({
  params: { [constants.ZSTD_c_compressionLevel]: 1 },
  chunkSize: Math.min(BLOCK_BYTES, length + 1024)
})

/**
 * Compresses at Kafka's default level, except for zstd.
 *
 * @param head bytes to reserve in front for the caller; if non-zero, the result may be released to the buffer pool
 */
export const compress = (codec: Codec, bytes: Buffer, head = 0): Buffer => {
  switch (codec) {
    case "none":
      return head === 0 ? bytes : withHeadroom(head, bytes)
    case "gzip":
      return moveWithHeadroom(head, gzipSync(bytes))
    case "snappy":
      return compressSnappy(bytes, head)
    case "lz4":
      return makeFrame(bytes, head)
    case "zstd":
      return moveWithHeadroom(head, zstdCompressSync(bytes, zstdOptions(bytes)))
  }
}

/** Smaller inputs compress faster than a round trip to the thread pool. */
const ASYNC_THRESHOLD_BYTES = 64 * 1024
const gzipAsync = promisify(gzip)
const zstdAsync = promisify(zstdCompress)

/** Like `compress`, but uses the thread pool for large inputs. Do not modify `bytes` until the promise settles. */
export const compressAsync = async (codec: Codec, bytes: Buffer, head: number): Promise<Buffer> => {
  if (bytes.length <= ASYNC_THRESHOLD_BYTES) return compress(codec, bytes, head)
  switch (codec) {
    case "none":
      return compress(codec, bytes, head)
    case "snappy":
      return compressSnappyAsync(bytes, head)
    case "gzip":
      return moveWithHeadroom(head, await gzipAsync(bytes))
    case "lz4":
      return makeFrameAsync(bytes, head)
    case "zstd":
      return moveWithHeadroom(head, await zstdAsync(bytes, zstdOptions(bytes)))
  }
}
