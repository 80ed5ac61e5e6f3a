/**
 * Decompresses gzip and zstd with a context that is kept between batches. Node's public functions build a stream and a
 * context for every call, which costs three times as much as decompressing a batch of a few records.
 *
 * Only Node's undocumented `_handle` and `_writeState` allow this, and no other file uses them. If a Node release
 * changes them, the public functions take over.
 */
import { Result } from "effect"
import { constants, createGunzip, createZstdDecompress, gunzipSync, gzipSync } from "node:zlib"
import { zstdCompressSync, zstdDecompressSync } from "node:zlib"
import type { Scratch } from "./scratch.ts"

interface Handle {
  onerror: (message: string) => void
  readonly reset: () => void
  readonly writeSync: (
    flush: number,
    input: Buffer,
    inputAt: number,
    inputBytes: number,
    output: Buffer,
    outputAt: number,
    outputBytes: number
  ) => void
}

interface Internals {
  readonly _handle: Handle
  /** After a write: the unused bytes of the output, and of the input. */
  readonly _writeState: Uint32Array
}

const CODECS = {
  gzip: { create: createGunzip, compress: gzipSync, decompress: gunzipSync, finish: constants.Z_FINISH },
  zstd: {
    // By default, a context that has read a frame ignores garbage, and all input after that.
    create: () => createZstdDecompress({ rejectGarbageAfterEnd: true }),
    compress: zstdCompressSync,
    decompress: zstdDecompressSync,
    finish: constants.ZSTD_e_end
  }
}
export type ZlibCodec = keyof typeof CODECS

/**
 * Decompresses a gzip stream or one complete zstd frame into `scratch`, after its first `from` bytes. Returns the end
 * position, or null if it would exceed `limit`. Throws if the input is corrupt.
 */
export type Inflate = (input: Buffer, scratch: Scratch, from: number, limit: number) => number | null

export const inflateWithPublicApi = (codec: ZlibCodec): Inflate => (input, scratch, from, limit) => {
  try {
    const output = CODECS[codec].decompress(input, { maxOutputLength: Math.max(1, limit - from) })
    const end = from + output.length
    return end > limit ? null : from + output.copy(scratch.reserve(end, from), from)
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ERR_BUFFER_TOO_LARGE") return null
    throw error
  }
}

/** A context that has produced more than this is dropped, because zstd keeps a window of that size. */
const KEPT_BYTES = 4 * 1024 * 1024

export const inflateWithKeptContext = (codec: ZlibCodec): Inflate => {
  const { create, finish } = CODECS[codec]
  let stream: ReturnType<typeof create> & Internals | null = null
  let failure: string | null = null
  const open = (): NonNullable<typeof stream> => {
    const opened = create() as NonNullable<typeof stream>
    opened._handle.onerror = (message) => void (failure = message)
    return opened
  }
  return (input, scratch, from, limit) => {
    const current = stream ??= open()
    const { _handle: handle, _writeState: unused } = current
    let to = from
    let unread = input.length
    let isFull = true
    while (isFull && failure === null && to <= limit) {
      const output = scratch.reserve(to + 1, to)
      // One byte past the limit shows that the output exceeds it.
      const room = Math.min(output.length, limit + 1) - to
      handle.writeSync(finish, input, input.length - unread, unread, output, to, room)
      to += room - (unused[0] as number)
      unread = unused[1] as number
      // zstd consumes the last byte of a frame only after it has returned all output.
      isFull = unused[0] === 0 && (codec === "gzip" || unread > 0)
    }
    const message = failure
    failure = null
    // A context that stopped inside a frame would read the next batch as the rest of it.
    if (message !== null || to > limit || to - from > KEPT_BYTES) {
      stream = null
      current.close()
    } // zstd starts the next frame by itself, and its reset would allocate a new context.
    else if (codec === "gzip") handle.reset()
    if (message !== null) throw new Error(message)
    return to > limit ? null : to
  }
}

/** Returns the kept context if it decompresses a sample twice and rejects garbage, and otherwise the public function. */
export const chooseInflate = (codec: ZlibCodec, scratch: Scratch, kept = inflateWithKeptContext(codec)): Inflate => {
  const sample = Buffer.from("onceover ".repeat(20))
  const input = CODECS[codec].compress(sample)
  const works = (): boolean =>
    kept(input, scratch, 0, sample.length) === sample.length &&
    sample.equals(scratch.first(sample.length))
  const isCorrect = Result.getOrElse(Result.try(() => works() && works()), () => false)
  const rejectsGarbage = (): boolean => Result.isFailure(Result.try(() => kept(sample, scratch, 0, sample.length)))
  return isCorrect && rejectsGarbage() ? kept : inflateWithPublicApi(codec)
}
