/**
 * A reusable work buffer. Allocating a megabyte costs more than filling it, because each page faults in and the size
 * triggers garbage collection.
 */

/** A larger buffer is freed once it is outgrown or done with. Several would pile up before a garbage collection. */
const KEPT_BYTES = 8 * 1024 * 1024

/** Below this size, an allocation costs more than the bytes that it leaves unused. */
const SMALL_BYTES = 64 * 1024

export class Scratch {
  #memory: Buffer = Buffer.alloc(0)
  #made: Buffer | null = null

  get capacity(): number {
    return this.#memory.length
  }

  /**
   * Returns the buffer, with at least `bytes` bytes. Its content is unchanged, except that growing it preserves only the
   * first `kept` bytes, and invalidates earlier slices.
   */
  reserve(bytes: number, kept = 0): Buffer {
    const before = this.#memory
    if (before.length >= bytes) return before
    // Grow by at least half, so that small increments do not each cause a copy.
    const roomy = Math.max(before.length * 1.5, Math.min(4 * bytes, SMALL_BYTES))
    const grown = Buffer.allocUnsafeSlow(Math.ceil(Math.max(bytes, roomy)))
    before.copy(grown, 0, 0, kept)
    if (before.length > KEPT_BYTES) discard(before)
    this.#memory = grown
    return grown
  }

  /** Returns a slice of the bytes written so far. */
  first(bytes: number): Buffer {
    return this.#memory.subarray(0, bytes)
  }

  /** Takes ownership of a codec's output to avoid a copy. It stays valid until the next `keep` or `done`. */
  keep(made: Buffer): Buffer {
    if (this.#made !== null) discard(this.#made)
    this.#made = made
    return made
  }

  /** Call this when the content is no longer needed. */
  done(): void {
    if (this.#made !== null) discard(this.#made)
    this.#made = null
    if (this.#memory.length <= KEPT_BYTES) return
    discard(this.#memory)
    this.#memory = Buffer.alloc(0)
  }
}

/**
 * The block size that lz4 batches are written with. Every client reads it. Java's smaller blocks
 * produced 25% more bytes, and each block costs a thread pool call.
 */
export const BLOCK_BYTES = 256 * 1024

export const splitIntoBlocks = (bytes: Buffer, blockBytes = BLOCK_BYTES): ReadonlyArray<Buffer> =>
  Array.from(
    { length: Math.ceil(bytes.length / blockBytes) },
    (_, n) => bytes.subarray(n * blockBytes, (n + 1) * blockBytes)
  )

/**
 * Frees a codec's output immediately; remaining views become empty. Otherwise 64 KB blocks trigger several full
 * garbage collections per second.
 */
export const discard = ({ buffer, length }: Buffer): void => {
  // Small buffers share a slab, which must not be detached.
  if (buffer instanceof ArrayBuffer && buffer.byteLength === length) buffer.transfer(0)
}
