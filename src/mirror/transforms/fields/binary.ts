/** What Avro's and Protobuf's encodings share: varints, and lengths that must not be trusted. */
import { UnreadableDocument } from "./unreadable.ts"

/** Of records, messages, arrays and maps in each other. The readers recurse, and this stays far below the stack's size. */
export const MAX_BINARY_DEPTH = 500

const MAX_VARINT_BYTES = 10
const NO_BYTES: Buffer = Buffer.alloc(0)

/** A position in a document. Its methods throw UnreadableDocument if the bytes end too early. */
export class Cursor {
  bytes = NO_BYTES
  at = 0
  /** In Avro, where the index of the last union's branch starts. */
  branchAt = 0
  readonly #format: string

  constructor(format: string) {
    this.#format = format
  }

  open(bytes: Buffer, at: number): void {
    this.bytes = bytes
    this.at = at
  }

  close(): void {
    this.bytes = NO_BYTES
  }

  reject(why: string): never {
    throw new UnreadableDocument(`is not valid ${this.#format} for its schema: ${why}`)
  }

  checkDepth(depth: number): void {
    if (depth <= MAX_BINARY_DEPTH) return
    throw new UnreadableDocument(`is nested deeper than the limit of ${MAX_BINARY_DEPTH} levels`)
  }

  /** Exact up to 2^53, which is enough for lengths, counts and tags. */
  readVarint(): number {
    const first = this.bytes[this.at] ?? 0x80
    if (first >= 0x80) return this.#readLongVarint()
    this.at++
    return first
  }

  #readLongVarint(): number {
    const { bytes } = this
    let at = this.at
    let value = 0
    for (let scale = 1, count = 0; count < MAX_VARINT_BYTES; scale *= 128, count++) {
      if (at >= bytes.length) this.reject("it ends too early")
      const byte = bytes[at++] as number
      value += (byte & 0x7f) * scale
      if (byte >= 0x80) continue
      this.at = at
      return value
    }
    return this.reject("a number is too long")
  }

  readZigZag(): number {
    const bits = this.readVarint()
    if (bits < 2 ** 31) return (bits >> 1) ^ -(bits & 1)
    return bits % 2 === 0 ? bits / 2 : -(bits + 1) / 2
  }

  /** Returns the position before the bytes. */
  skip(length: number): number {
    const { at } = this
    if (length < 0) this.reject("a length is negative")
    if (length > this.bytes.length - at) this.reject("it ends too early")
    this.at = at + length
    return at
  }
}

/** Decodes a varint that has been checked. */
export const decodeVarint = (bytes: Buffer, from: number, to: number): bigint => {
  let value = 0n
  for (let at = to - 1; at >= from; at--) value = value << 7n | BigInt((bytes[at] as number) & 0x7f)
  return BigInt.asUintN(64, value)
}

export const fromZigZag = (bits: bigint): bigint => bits >> 1n ^ -(bits & 1n)

export const toZigZag = (value: number): number => value < 0 ? -2 * value - 1 : 2 * value

const ONE_BYTE = Array.from({ length: 0x80 }, (_, byte) => Buffer.of(byte))

/** A negative number takes ten bytes, as in Protobuf. The result may be shared. */
export const encodeVarint = (value: number): Buffer => {
  if (value >= 0 && value < ONE_BYTE.length) return ONE_BYTE[value] as Buffer
  const bytes: Array<number> = []
  let rest = BigInt.asUintN(64, BigInt(value))
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80)
  return Buffer.from([...bytes, Number(rest)])
}

/** Allocates `length` bytes and lets `write` fill them. */
export const encodeFixed = (length: number, write: (bytes: Buffer) => unknown): Buffer => {
  const bytes = Buffer.alloc(length)
  write(bytes)
  return bytes
}
