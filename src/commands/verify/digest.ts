/**
 * Digests of record sets that ignore order and count every copy: the sum, modulo 2^128, of each record's 128-bit hash,
 * bucketed by bits of the hash. Equal sums mean equal records, except with probability 2^-128. If sums differ, the
 * bucket narrows down which records to examine.
 *
 * Memory is 24 bytes per bucket, whatever the number of records. This code runs once per record, so it uses plain loops.
 */
import { createHash } from "node:crypto"
import { decodeConnectHeader, decodeConnectJson } from "../../topics/connectEncoding.ts"
import { isProvenance } from "../../topics/provenanceHeader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import { digestKey } from "../../util/keyTable.ts"

/** The first pass buckets records by the lowest byte of the hash. */
export const BUCKETS = 256
/** The second pass, over the records of buckets that differ, buckets them by the next two bytes of the hash. */
export const LEAVES = 65_536

export const bucketOf = (words: Uint32Array): number => (words[0] as number) & 0xff
export const leafOf = (words: Uint32Array): number => (words[0] as number) >>> 8 & 0xffff

export interface HashOptions {
  /** False if the target topic uses LogAppendTime. */
  readonly timestamps: boolean
  /** With `offsets: equal`, a record's offset is part of its content. */
  readonly offsets?: true
  /** Leaves out the value and the headers, because a transform is not deterministic. */
  readonly ignoresContents?: true
  /** A record hashes like its copy that Kafka Connect has encoded (converters.ts). */
  readonly undoesConverters?: true
}

type HashedRecord = Pick<Rec, "key" | "value" | "headers" | "timestamp"> & { readonly offset?: number }

const decodeFully = (bytes: Buffer | null, decode: typeof decodeConnectJson): Buffer | null => {
  const decoded = decode(bytes)
  return decoded === undefined ? bytes : decodeFully(decoded, decode)
}

const undoConverters = (record: HashedRecord): HashedRecord => ({
  ...record,
  key: decodeFully(record.key, decodeConnectJson),
  value: decodeFully(record.value, decodeConnectJson),
  headers: record.headers.map(({ key, value }) => ({ key, value: decodeFully(value, decodeConnectHeader) }))
})

/**
 * Hashes a record's key, value, headers (in order) and timestamp. Null and empty hash differently. The provenance
 * header is left out, because copies that MirrorMaker wrote before a take-over lack it.
 */
export class RecordHasher {
  #scratch = Buffer.alloc(0)
  /** Writes numbers several times as fast as a Buffer's methods do. */
  #view = new DataView(this.#scratch.buffer)
  /** The hash of the most recent record. */
  readonly words = new Uint32Array(4)
  readonly #bytes = new Uint8Array(this.words.buffer)
  readonly #options: HashOptions

  constructor(options: HashOptions) {
    this.#options = options
  }

  #reserve(size: number): void {
    if (this.#scratch.length >= size) return
    this.#scratch = Buffer.allocUnsafeSlow(size * 2)
    this.#view = new DataView(this.#scratch.buffer)
  }

  #put(bytes: Buffer | null, at: number): number {
    this.#view.setInt32(at, bytes === null ? -1 : bytes.length, true)
    if (bytes !== null) this.#scratch.set(bytes, at + 4)
    return at + 4 + (bytes?.length ?? 0)
  }

  /** Returns the hash as `digestKey` does. */
  digest(read: HashedRecord): string {
    const record = this.#options.undoesConverters === true ? undoConverters(read) : read
    let size = 32 + (record.key?.length ?? 0) + (record.value?.length ?? 0)
    for (const header of record.headers) size += 8 + header.key.length + (header.value?.length ?? 0)
    this.#reserve(size)
    this.#view.setBigInt64(0, this.#options.timestamps ? record.timestamp : 0n, true)
    let at = this.#put(record.key, 8)
    if (this.#options.ignoresContents !== true) {
      at = this.#put(record.value, at)
      for (const header of record.headers) {
        if (!isProvenance(header)) at = this.#put(header.value, this.#put(header.key, at))
      }
    }
    if (this.#options.offsets === true) at = this.#scratch.writeDoubleLE(record.offset ?? -1, at)
    return digestKey(this.#scratch.subarray(0, at))
  }

  /** Returns `words`, which the next call overwrites. */
  hash(read: HashedRecord): Uint32Array {
    const found = this.digest(read)
    for (let i = 0; i < 16; i++) this.#bytes[i] = found.charCodeAt(i)
    return this.words
  }
}

/** The hash as a map key. */
export const hashName = (words: Uint32Array): string => `${words[0]}.${words[1]}.${words[2]}.${words[3]}`

/** The most fingerprints of one partition that are held in memory. */
export const MAX_FINGERPRINTS = 1_000_000

/** 53 bits of the hash, which take little memory. A record collides with one of a million others once in 10^10. */
export const fingerprint = (words: Uint32Array): number =>
  (words[0] as number) * 2 ** 21 + ((words[1] as number) >>> 11)

/** Counts records by fingerprint. Once it is full, it ignores further ones. */
export class Fingerprints {
  readonly #copies = new Map<number, number>()

  add(words: Uint32Array): void {
    const name = fingerprint(words)
    if (this.#copies.size < MAX_FINGERPRINTS) this.#copies.set(name, (this.#copies.get(name) ?? 0) + 1)
  }

  /** Whether such a record was ever added. */
  has(name: number): boolean {
    return this.#copies.has(name)
  }

  /** Removes one copy. Returns false if none is left. */
  take(words: Uint32Array): boolean {
    const name = fingerprint(words)
    const left = this.#copies.get(name) ?? 0
    if (left > 0) this.#copies.set(name, left - 1)
    return left > 0
  }
}

/** Digests of a record's parts, to report which of them differ. */
export interface RecordParts {
  /** Null if the record has no key. */
  readonly key: string | null
  readonly value: string | null
  /** Empty if the record has no headers. */
  readonly headers: string
  /** 0 if timestamps are not compared. */
  readonly timestamp: bigint
}

export const digestBytes = (bytes: Buffer | null): string | null => bytes === null ? null : digestKey(bytes)

const digestHeaders = (record: Rec): string => {
  const headers = record.headers.filter((header) => !isProvenance(header))
  if (headers.length === 0) return ""
  const hash = createHash("sha256")
  for (const { key, value } of headers) {
    hash.update(`${key.length}:${value?.length ?? -1}:`).update(key).update(value ?? "")
  }
  return hash.digest().toString("base64", 0, 15)
}

export const digestParts = (record: Rec, timestamps: boolean): RecordParts => ({
  key: digestBytes(record.key),
  value: digestBytes(record.value),
  headers: digestHeaders(record),
  timestamp: timestamps ? record.timestamp : 0n
})

/** Record counts and hash sums per bucket. */
export class Sums {
  readonly #counts: Float64Array
  readonly #limbs: Uint32Array
  /** A 64-bit rolling hash that, unlike the sums, depends on the order of the records. */
  readonly #order = new Int32Array(2)
  total = 0
  /** The fingerprint of the last record. */
  last = -1

  constructor(buckets: number) {
    this.#counts = new Float64Array(buckets)
    this.#limbs = new Uint32Array(buckets * 4)
  }

  add(bucket: number, words: Uint32Array): void {
    const at = bucket * 4
    let carry = 0
    for (let i = 0; i < 4; i++) {
      const sum = (this.#limbs[at + i] as number) + (words[i] as number) + carry
      this.#limbs[at + i] = sum
      carry = sum > 0xffff_ffff ? 1 : 0
    }
    this.#counts[bucket] = (this.#counts[bucket] as number) + 1
    for (let i = 0; i < 2; i++) {
      const mixed = Math.imul((this.#order[i] as number) ^ (words[i + 2] as number), 0x9e37_79b1)
      this.#order[i] = mixed ^ mixed >>> 15
    }
    this.total++
    this.last = fingerprint(words)
  }

  hasSameOrder(other: Sums): boolean {
    return this.#order.every((word, i) => word === other.#order[i])
  }

  countOf(bucket: number): number {
    return this.#counts[bucket] as number
  }

  /** The buckets in which the two sets of records differ. */
  differing(other: Sums): ReadonlyArray<number> {
    const found: Array<number> = []
    for (let bucket = 0; bucket < this.#counts.length; bucket++) {
      let same = this.#counts[bucket] === other.#counts[bucket]
      for (let i = bucket * 4; same && i < bucket * 4 + 4; i++) same = this.#limbs[i] === other.#limbs[i]
      if (!same) found.push(bucket)
    }
    return found
  }
}
