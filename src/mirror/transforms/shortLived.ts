/**
 * Memory for bytes that live only until their record is encoded. An allocation for each would cost more than a simple transform, so
 * small ones share a slab. A slice keeps its whole slab alive, and shows other records, so a user's code must never get one.
 */
import type { MirrorRecord } from "./transform.ts"

const SLAB_BYTES = 8 * 1024

let slab = Buffer.alloc(0)
let used = 0

const allocate = (size: number): Buffer => {
  if (size > SLAB_BYTES / 2) return Buffer.allocUnsafeSlow(size)
  if (used + size > slab.length) [slab, used] = [Buffer.allocUnsafeSlow(SLAB_BYTES), 0]
  return slab.subarray(used, used += size)
}

export const copyShortLived = (bytes: Uint8Array): Buffer => {
  const copy = allocate(bytes.length)
  copy.set(bytes)
  return copy
}

export const encodeShortLived = (text: string): Buffer => {
  const bytes = allocate(Buffer.byteLength(text))
  bytes.write(text)
  return bytes
}

const leaveSlab = (bytes: Buffer | null): Buffer | null =>
  bytes?.buffer.byteLength === SLAB_BYTES ? Buffer.from(bytes) : bytes

/** Copies a stored result out of the slabs. It would otherwise keep whole slabs alive, which no memory budget counts. */
export const leaveSlabs = (record: MirrorRecord): MirrorRecord => ({
  ...record,
  key: leaveSlab(record.key),
  value: leaveSlab(record.value),
  headers: record.headers.map(({ key, value }) => ({ key, value: leaveSlab(value) }))
})
