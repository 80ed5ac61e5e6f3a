/** Protobuf's wire types, and how each scalar type is encoded. */
import { decodeVarint, encodeFixed, encodeVarint, fromZigZag, toZigZag } from "./binary.ts"
import { FLOAT_KIND, type HashKind, toHashNumber } from "./hashes.ts"
import type { NamedType } from "./namedTypes.ts"

export const [VARINT, FIXED_64, WITH_LENGTH, GROUP_START, GROUP_END, FIXED_32] = [0, 1, 2, 3, 4, 5]

export interface Scalar {
  readonly wireType: number
  /** The text of a value's content, which is after the length if it has one. */
  readonly decode: (bytes: Buffer, from: number, to: number) => string
  /** The text of a field that a message leaves out. */
  readonly defaultText: string
  readonly blank: Buffer
  /** False if a field that is left out would not read as the blank. */
  readonly isBlankDefault: boolean
  /** True for an integer type of 32 bits. */
  readonly is32Bit: boolean
  /** Null if the type has so few values that it is blanked instead. */
  readonly encodeHash: ((digest: string) => Buffer) | null
  readonly hashKind: HashKind
}

const ZERO = Buffer.of(0)

const makeNumber = (wireType: number, decode: Scalar["decode"], encode: (hash: number) => Buffer): Scalar => ({
  wireType,
  decode,
  defaultText: "0",
  is32Bit: false,
  blank: wireType === VARINT ? ZERO : Buffer.alloc(wireType === FIXED_32 ? 4 : 8),
  isBlankDefault: true,
  encodeHash: (digest) => encode(toHashNumber(digest)),
  hashKind: "64-bit"
})

const makeVarint = (toValue: (bits: bigint) => bigint, toBits: (hash: number) => number): Scalar =>
  makeNumber(
    VARINT,
    (bytes, from, to) => String(toValue(decodeVarint(bytes, from, to))),
    (hash) => encodeVarint(toBits(hash))
  )

const makeFixed = (
  size: 4 | 8,
  read: (bytes: Buffer, at: number) => number | bigint,
  write: (bytes: Buffer, hash: number) => unknown
): Scalar =>
  makeNumber(
    size === 4 ? FIXED_32 : FIXED_64,
    (bytes, from) => String(read(bytes, from)),
    (hash) => encodeFixed(size, (bytes) => write(bytes, hash))
  )

const as32Bit = (integer: Scalar): Scalar => ({ ...integer, is32Bit: true, hashKind: "32-bit" })

const asUnsigned32Bit = (integer: Scalar): Scalar => ({ ...as32Bit(integer), hashKind: "unsigned 32-bit" })

const withLength = (bytes: Buffer): Buffer => Buffer.concat([encodeVarint(bytes.length), bytes])

const makeText = (hashKind: HashKind, shownAs: BufferEncoding, hashAs: BufferEncoding, blank: Buffer): Scalar => ({
  wireType: WITH_LENGTH,
  decode: (bytes, from, to) => bytes.toString(shownAs, from, to),
  defaultText: "",
  is32Bit: false,
  blank,
  isBlankDefault: blank === ZERO,
  encodeHash: (digest) => withLength(Buffer.from(digest, hashAs)),
  hashKind
})

const makeUnhashed = (decode: Scalar["decode"], defaultText: string): Scalar => ({
  ...makeNumber(VARINT, decode, encodeVarint),
  defaultText,
  encodeHash: null
})

/** The first value is the default. A value without a name is shown as its number. */
export const makeEnum = (values: Readonly<Record<string, number>>): Scalar => {
  const names = new Map(Object.entries(values).reverse().map(([name, number]) => [number, name]))
  const [defaultText = "0", first = 0] = Object.entries(values)[0] ?? []
  const decode: Scalar["decode"] = (bytes, from, to) => {
    const number = Number(BigInt.asIntN(32, decodeVarint(bytes, from, to)))
    return names.get(number) ?? String(number)
  }
  return { ...makeUnhashed(decode, defaultText), blank: encodeVarint(first) }
}

/** No bytes at all would not be a valid decimal. */
export const BYTES = makeText("bytes", "base64", "hex", withLength(ZERO))
export const STRING = makeText("string", "utf8", "latin1", ZERO)

export const SCALARS: ReadonlyMap<string, Scalar> = new Map(Object.entries({
  int32: as32Bit(makeVarint((bits) => BigInt.asIntN(32, bits), (hash) => hash | 0)),
  int64: makeVarint((bits) => BigInt.asIntN(64, bits), (hash) => hash),
  uint32: asUnsigned32Bit(makeVarint((bits) => BigInt.asUintN(32, bits), (hash) => hash >>> 0)),
  uint64: makeVarint((bits) => bits, (hash) => hash),
  sint32: as32Bit(makeVarint(fromZigZag, (hash) => toZigZag(hash | 0))),
  sint64: makeVarint(fromZigZag, toZigZag),
  fixed32: asUnsigned32Bit(
    makeFixed(4, (bytes, at) => bytes.readUInt32LE(at), (bytes, hash) => bytes.writeUInt32LE(hash >>> 0))
  ),
  sfixed32: as32Bit(makeFixed(4, (bytes, at) => bytes.readInt32LE(at), (bytes, hash) => bytes.writeInt32LE(hash | 0))),
  float: {
    ...makeFixed(4, (bytes, at) => bytes.readFloatLE(at), (bytes, hash) => bytes.writeFloatLE(hash)),
    hashKind: FLOAT_KIND
  },
  fixed64: makeFixed(8, (bytes, at) => bytes.readBigUInt64LE(at), (bytes, hash) => bytes.writeBigInt64LE(BigInt(hash))),
  sfixed64: makeFixed(8, (bytes, at) => bytes.readBigInt64LE(at), (bytes, hash) => bytes.writeBigInt64LE(BigInt(hash))),
  double: makeFixed(8, (bytes, at) => bytes.readDoubleLE(at), (bytes, hash) => bytes.writeDoubleLE(hash)),
  bool: makeUnhashed((bytes, from, to) => String(decodeVarint(bytes, from, to) !== 0n), "false"),
  string: STRING,
  bytes: BYTES
}))

const encodeBlank = (scalar: Scalar, { blank }: NamedType): Buffer | null => {
  if (blank === undefined) return null
  if (typeof blank !== "number") return scalar.wireType === WITH_LENGTH ? withLength(Buffer.from(blank)) : null
  return scalar.wireType === VARINT ? encodeVarint(blank) : null
}

/** The scalar of a field of a named type. */
export const applyNamedType = (scalar: Scalar, named: NamedType): Scalar => {
  const { hash } = named
  const blank = encodeBlank(scalar, named)
  const blanked = blank === null ? scalar : { ...scalar, blank, isBlankDefault: blank.equals(ZERO) }
  if (hash === null) return { ...blanked, encodeHash: null }
  if (hash === undefined || scalar !== STRING) return blanked
  return { ...blanked, encodeHash: (digest) => withLength(Buffer.from(hash.write(digest))), hashKind: hash.kind }
}
