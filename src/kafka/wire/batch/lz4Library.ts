/**
 * LZ4 blocks from the system's liblz4, the reference C library, through the optional package koffi. It needs a third less
 * CPU time than the add-on to compress, and half as much to decompress. The same library as WebAssembly is slower than the add-on,
 * and the system's snappy and zstd libraries would gain next to nothing.
 *
 * The library trusts the sizes that it is given, so each call takes them from the `length` of its buffers, or from the
 * space that it has just reserved.
 */
import { Result } from "effect"
import { promisify } from "node:util"
import { lazyRequire } from "../../../util/lazyRequire.ts"
import { LENGTH_BYTES, type Lz4BlockCodec } from "./lz4Blocks.ts"

const koffi = lazyRequire<typeof import("koffi")>("koffi")

/** Returns the bytes written to `output`. Zero from compressing, or less from decompressing, means failure. */
type BlockFunction = (input: Buffer, output: Buffer, inputBytes: number, outputBytes: number) => number
type Binding = import("koffi").KoffiFunc<BlockFunction>

/** koffi throws if 256 calls are pending in the process, and a large batch has more blocks. */
const MAX_PENDING = 32
let pending = 0
const waiting: Array<() => void> = []

const limitPending = async <A>(call: () => Promise<A>): Promise<A> => {
  if (pending < MAX_PENDING) pending++
  else await new Promise<void>((resolve) => waiting.push(resolve))
  try {
    return await call()
  } finally {
    const next = waiting.shift()
    if (next === undefined) pending--
    else next()
  }
}

/** Allocates for the worst case, as LZ4_compressBound defines it. */
const allocateOutput = ({ length }: Buffer): Buffer => Buffer.allocUnsafeSlow(length + Math.floor(length / 255) + 16)

const trimOutput = (output: Buffer, size: number): Buffer => {
  if (size <= 0) throw new Error("liblz4 failed to compress a block")
  return output.subarray(0, size)
}

const bindLibrary = (file: string): Lz4BlockCodec => {
  const library = koffi().load(file)
  const compress: Binding = library.func("int LZ4_compress_default(const void *, void *, int, int)")
  const decompress: Binding = library.func("int LZ4_decompress_safe(const void *, void *, int, int)")
  const compressAsync = promisify(compress.async)
  return {
    compress: (bytes) => {
      const output = allocateOutput(bytes)
      return trimOutput(output, compress(bytes, output, bytes.length, output.length))
    },
    compressAsync: (bytes) =>
      limitPending(async () => {
        const output = allocateOutput(bytes)
        return trimOutput(output, await compressAsync(bytes, output, bytes.length, output.length))
      }),
    decompress: (lengthAndBlock, most, scratch, from) => {
      const block = lengthAndBlock.subarray(LENGTH_BYTES)
      const size = decompress(block, scratch.reserve(from + most, from).subarray(from), block.length, most)
      return size < 0 ? null : size
    }
  }
}

/**
 * Returns null if koffi or the library cannot be loaded. Only Linux is tried, because the loaders of macOS and Windows also
 * search the working directory.
 */
export const loadLz4Library = (file = "liblz4.so.1"): Lz4BlockCodec | null =>
  process.platform === "linux" ? Result.getOrNull(Result.try(() => bindLibrary(file))) : null
