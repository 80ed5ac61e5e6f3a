/** The keyed hash of the masks. Every format hashes a string's UTF-8 and a number's digits, so equal values still join. */
import { createHash, createHmac, createSecretKey, hkdfSync } from "node:crypto"

/** Returns 64 hexadecimal digits. */
export type Hash = (data: string | Buffer) => string

/**
 * Names the form that a field's type gives its hash, such as "string", "uuid", "bytes", "32-bit" or "64-bit". The hashes of one value
 * are equal only in fields of one kind.
 */
export type HashKind = string | NarrowKind

/** A kind with so few values that different ones are likely to share a hash, which a key must not. */
interface NarrowKind {
  readonly narrow: string
}

/** With this many values, a million keys have a chance of 0.5% that two of them merge. */
const MIN_WIDE_VALUES = 1e14

/** For a type that has only this many values. */
export const toKind = (name: string, values: number): HashKind => values < MIN_WIDE_VALUES ? { narrow: name } : name

export const nameKind = (kind: HashKind): string => typeof kind === "string" ? kind : kind.narrow

export const makeHash = (secret: string): Hash => {
  const key = createSecretKey(Buffer.from(secret))
  return (data) => createHmac("sha256", key).update(data).digest("hex")
}

/** 52 bits, which a reader that parses numbers as doubles keeps exact. */
const NUMBER_HASH_DIGITS = 13

export const toHashNumber = (digest: string): number => Number.parseInt(digest.slice(0, NUMBER_HASH_DIGITS), 16)

/** Maps each 32-bit integer to a different one. Returns it as a digest from which `toHashNumber` reads it. */
export type Permutation = (value: number) => string

const ROUNDS = 10
/** Two bytes for each value of a half. */
const ROUND_BYTES = 2 * 2 ** 16

/**
 * A hash of 32 bits would merge some of 100,000 keys. This is a Feistel network over two halves of 16 bits, whose round functions
 * are tables drawn from the secret. It must never change, or new copies would not join with earlier ones.
 */
export const makePermutation = (secret: string): Permutation => {
  const seed = Buffer.from(hkdfSync("sha256", secret, "", "onceover 32-bit permutation", 32))
  let tables: Buffer | undefined
  return (value) => {
    tables ??= createHash("shake256", { outputLength: ROUNDS * ROUND_BYTES }).update(seed).digest()
    let bits = value >>> 0
    for (let round = 0; round < ROUNDS; round++) {
      const low = bits & 0xffff
      bits = (low << 16 | (bits >>> 16) ^ tables.readUInt16BE(round * ROUND_BYTES + 2 * low)) >>> 0
    }
    return bits.toString(16).padStart(NUMBER_HASH_DIGITS, "0")
  }
}

/** A double holds this many digits exactly. */
const MAX_DECIMAL_DIGITS = 15

const countDigits = (precision: number): number => Math.max(1, Math.min(precision, MAX_DECIMAL_DIGITS))

export const toDecimalKind = (precision: number, suffix = ""): HashKind =>
  toKind(`decimal of ${countDigits(precision)} digits${suffix}`, 10 ** countDigits(precision))

export const FLOAT_KIND = toKind("float", 2 ** 24)

/** Reduces a hash to the unscaled value of a decimal with this precision. */
export const fitDigits = (hash: number, precision: number): number => hash % 10 ** countDigits(precision)

export const NIL_UUID = "00000000-0000-0000-0000-000000000000"

export const toUuid = (digest: string): string => digest.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12}).*/, "$1-$2-$3-$4-$5")
