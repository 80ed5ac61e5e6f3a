/**
 * Reads and writes Kafka's primitive types (protocol guide, "Protocol Primitive Types").
 *
 * A read never goes past the buffer or allocates more than the buffer's size, whatever lengths the data declares; it
 * throws ProtocolError instead. Byte fields are slices, not copies.
 *
 * An int64 is a JavaScript number, because offsets and broker timestamps stay far below 2^53. A larger value is
 * rejected. There are two exceptions: a producer id (see ProducerId), and a record timestamp in a response, which
 * producers choose freely and which is rounded. Timestamps inside batches are not read here and stay exact.
 */
import { Schema } from "effect"
import { pinHiddenClass } from "../../../util/pinHiddenClass.ts"

/** Data that violates the Kafka protocol, or a value that the protocol cannot encode. */
export class ProtocolError extends Schema.TaggedError<ProtocolError>()("ProtocolError", {
  what: Schema.String,
  /** True if this client could not encode a request. That is a bug here, and no broker has seen the request. */
  own: Schema.optional(Schema.Boolean)
}) {
  override get message(): string {
    return this.what
  }
}

/**
 * Apache Kafka counts producer ids from 0, but other brokers use all 63 bits. An id is a number if that is exact, and a
 * bigint otherwise. Each id thus has one representation, so `===`, Map and Set work, and small ids allocate nothing.
 */
export type ProducerId = number | bigint

export const readProducerId = (buffer: Buffer, position: number): ProducerId => {
  const value = buffer.readInt32BE(position) * 0x1_0000_0000 + buffer.readUInt32BE(position + 4)
  return Number.isSafeInteger(value) ? value : buffer.readBigInt64BE(position)
}

export const writeInt64 = (buffer: Buffer, value: number | bigint, position: number): void => {
  if (typeof value === "bigint") {
    buffer.writeBigInt64BE(value, position)
    return
  }
  const high = Math.floor(value / 0x1_0000_0000)
  buffer.writeInt32BE(high, position)
  buffer.writeUInt32BE(value - high * 0x1_0000_0000, position + 4)
}

export const tooShort = (wanted: number, left: number): ProtocolError =>
  new ProtocolError({ what: `the message ends early: expected ${wanted} more bytes, found ${left}` })

/** The default of receive.message.max.bytes. */
export const MAX_RESPONSE_BYTES = 256 * 1024 * 1024

/** Reads one message from a Buffer. Throws ProtocolError; the callers in this folder turn it into a typed failure. */
export class ByteReader {
  readonly buffer: Buffer
  position: number
  readonly end: number
  /** The memory that the lists of a decoded message may take (codec.ts), and how much of it they have taken. */
  budget: { readonly maxBytes: number; usedBytes: number } | null = null

  constructor(buffer: Buffer, position = 0, end = buffer.length) {
    this.buffer = buffer
    this.position = position
    this.end = end
  }

  get remaining(): number {
    return this.end - this.position
  }

  #take(length: number): number {
    const at = this.position
    if (length < 0 || length > this.end - at) throw tooShort(length, this.end - at)
    this.position = at + length
    return at
  }

  int8(): number {
    return this.buffer.readInt8(this.#take(1))
  }
  bool(): boolean {
    return this.buffer[this.#take(1)] !== 0
  }
  int16(): number {
    return this.buffer.readInt16BE(this.#take(2))
  }
  int32(): number {
    return this.buffer.readInt32BE(this.#take(4))
  }
  float64(): number {
    return this.buffer.readDoubleBE(this.#take(8))
  }
  /** Reads an int64, rounding values above 2^53. */
  rounded64(): number {
    const at = this.#take(8)
    return this.buffer.readInt32BE(at) * 0x1_0000_0000 + this.buffer.readUInt32BE(at + 4)
  }
  int64(): number {
    const at = this.position
    const value = this.rounded64()
    if (!Number.isSafeInteger(value)) {
      throw new ProtocolError({
        what: `the 64-bit value ${this.buffer.readBigInt64BE(at)} is outside the supported range`
      })
    }
    return value
  }
  producerId(): ProducerId {
    return readProducerId(this.buffer, this.#take(8))
  }
  /** 16 bytes as Kafka prints ids: base64url without padding, 22 characters. */
  uuid(): string {
    const at = this.#take(16)
    return this.buffer.toString("base64url", at, at + 16)
  }
  /** An unsigned varint, for callers with their own errors. Infinity if it is longer than `maxBytes`, and NaN if it is cut off. */
  scanUvarint(maxBytes: number): number {
    let value = 0
    for (let n = 0, scale = 1; n < maxBytes; n++, scale *= 128) {
      if (this.position >= this.end) return NaN
      const byte = this.buffer[this.position++] as number
      value += (byte & 0x7f) * scale
      if (byte < 0x80) return value
    }
    return Infinity
  }
  uvarint(): number {
    const value = this.scanUvarint(5)
    if (value <= 0xffff_ffff) return value
    throw Number.isNaN(value) ? tooShort(1, 0) : new ProtocolError({ what: "a varint is longer than 32 bits" })
  }
  slice(length: number): Buffer {
    const at = this.#take(length)
    return this.buffer.subarray(at, at + length)
  }
  skip(length: number): void {
    this.#take(length)
  }
  /** Returns a reader limited to the next `length` bytes, and advances this reader past them. */
  window(length: number): ByteReader {
    const at = this.#take(length)
    const inner = new ByteReader(this.buffer, at, at + length)
    inner.budget = this.budget
    return inner
  }
  text(length: number): string {
    const at = this.#take(length)
    return this.buffer.toString("utf8", at, at + length)
  }
  /** Skips unknown tagged fields, as KIP-482 requires. */
  skipTaggedFields(): void {
    const count = this.uvarint()
    for (let i = 0; i < count; i++) {
      this.uvarint()
      this.skip(this.uvarint())
    }
  }
}
pinHiddenClass(new ByteReader(Buffer.alloc(0)))

const uvarintSize = (value: number): number => {
  let size = 1
  while (value > 0x7f) {
    value = Math.floor(value / 128)
    size++
  }
  return size
}

/**
 * Writes one message as a list of Buffers. Large byte fields go into the list by reference, so a Produce request does
 * not copy its records.
 */
export class ByteWriter {
  #buffer = Buffer.allocUnsafe(512)
  #start = 0
  #position = 0
  readonly #done: Array<Buffer> = []
  #doneLength = 0

  get length(): number {
    return this.#doneLength + this.#position - this.#start
  }

  #reserve(size: number): number {
    const at = this.#position
    if (at + size > this.#buffer.length) {
      const used = this.#buffer.subarray(this.#start, at)
      const grown = Buffer.allocUnsafe(Math.max(this.#buffer.length * 2, used.length + size))
      used.copy(grown)
      this.#buffer = grown
      this.#start = 0
      this.#position = used.length + size
      return used.length
    }
    this.#position = at + size
    return at
  }

  int8(value: number): void {
    const at = this.#reserve(1)
    this.#buffer.writeInt8(value, at)
  }
  bool(value: boolean): void {
    const at = this.#reserve(1)
    this.#buffer[at] = value ? 1 : 0
  }
  int16(value: number): void {
    const at = this.#reserve(2)
    this.#buffer.writeInt16BE(value, at)
  }
  int32(value: number): void {
    const at = this.#reserve(4)
    this.#buffer.writeInt32BE(value, at)
  }
  int64(value: number | bigint): void {
    if (typeof value !== "bigint" && !Number.isSafeInteger(value)) {
      throw new ProtocolError({ what: `${value} is not a 64-bit value that can be sent exactly` })
    }
    const at = this.#reserve(8)
    writeInt64(this.#buffer, value, at)
  }
  float64(value: number): void {
    const at = this.#reserve(8)
    this.#buffer.writeDoubleBE(value, at)
  }
  uuid(value: string): void {
    const at = this.#reserve(16)
    if (value.length !== 22 || this.#buffer.write(value, at, 16, "base64url") !== 16) {
      throw new ProtocolError({ what: `"${value}" is not an id of 22 base64url characters` })
    }
  }
  uvarint(value: number): void {
    let at = this.#reserve(uvarintSize(value))
    while (value > 0x7f) {
      this.#buffer[at++] = (value % 128) | 0x80
      value = Math.floor(value / 128)
    }
    this.#buffer[at] = value
  }
  /** `length` is the string's size in UTF-8 bytes. */
  text(value: string, length: number): void {
    const at = this.#reserve(length)
    this.#buffer.write(value, at, length)
  }
  /** Copies the bytes. Use it for small fields. */
  raw(bytes: Buffer): void {
    const at = this.#reserve(bytes.length)
    bytes.copy(this.#buffer, at)
  }
  /** Adds large buffers by reference. The caller must not modify them until the request is sent. */
  chunk(bytes: Buffer): void {
    if (bytes.length < 1024) return this.raw(bytes)
    this.#flush()
    this.#done.push(bytes)
    this.#doneLength += bytes.length
  }
  #flush(): void {
    if (this.#position === this.#start) return
    this.#done.push(this.#buffer.subarray(this.#start, this.#position))
    this.#doneLength += this.#position - this.#start
    this.#start = this.#position
  }
  /** Returns the message's buffers in order. Do not use the writer afterwards. */
  chunks(): ReadonlyArray<Buffer> {
    this.#flush()
    return this.#done
  }
}
pinHiddenClass(new ByteWriter())
