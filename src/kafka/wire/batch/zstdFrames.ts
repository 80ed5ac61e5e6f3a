/**
 * Finds the end of a zstd frame from its block headers (RFC 8878). Node stops after the first frame of its input, but a
 * batch may hold several, and Node 22 does not report a truncated one.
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
export const findFrameEnd = (bytes: Buffer, start: number): number => {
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
