/**
 * A table with one row of numbers for each of millions of keys. It keeps 64 bits of a key's digest, and not the key, in typed arrays.
 * A row takes about a tenth of the memory of an object in a Map, and costs the garbage collector nothing.
 *
 * A table that would exceed its limit keeps only a slice of the digests. `scanSlices` then uses further tables for the rest.
 */
import { Effect, Latch, type Scope } from "effect"
import { hash } from "node:crypto"

/** The SHA-256 of the bytes, with one character for each byte. A string costs far less to allocate than a Buffer. */
export const digestKey = (bytes: Buffer): string => hash("sha256", bytes, "binary")

/** The nth 32 bits of a digest. */
export const readWord = (digest: string, n: number): number =>
  (digest.charCodeAt(4 * n) << 24 | digest.charCodeAt(4 * n + 1) << 16 | digest.charCodeAt(4 * n + 2) << 8 |
    digest.charCodeAt(4 * n + 3)) >>> 0

type Column = Float64Array | Uint32Array | Uint8Array

/** Returns columns with room for `rows` rows. */
type MakeColumns<Name extends string> = (rows: number) => Readonly<Record<Name, Column>>

/** The digests whose first word is in [from, to). */
interface Slice {
  readonly from: number
  readonly to: number
}

const ALL: Slice = { from: 0, to: 2 ** 32 }
const FIRST_CAPACITY = 256

/** A table of this size takes 100 to 250 MB. */
export const MAX_KEYS = 4_000_000
/** A table of up to this size takes under 10 MB, and needs no slot. */
export const SMALL_KEYS = 2 ** 17

export const NO_ROW = -1

export class KeyTable<Name extends string> {
  /** Replaced by `add`, which may also renumber the rows. */
  columns: Readonly<Record<Name, Column>>
  /** The rows are numbered from 0. */
  size = 0
  slice: Slice
  /** Two words for each row. */
  #digests = new Uint32Array(2 * FIRST_CAPACITY)
  /** Open addressing, and at most half full. A slot holds a row number plus 1, or 0. */
  #slots = new Uint32Array(2 * FIRST_CAPACITY)
  readonly #makeColumns: MakeColumns<Name>
  readonly #hasRoom: (size: number) => boolean

  constructor(makeColumns: MakeColumns<Name>, hasRoom: (size: number) => boolean = () => true, slice = ALL) {
    this.columns = makeColumns(FIRST_CAPACITY)
    this.slice = slice
    this.#makeColumns = makeColumns
    this.#hasRoom = hasRoom
  }

  /** Returns the slot that has this digest, or the free one where it belongs. */
  #findSlot(first: number, second: number): number {
    const mask = this.#slots.length - 1
    for (let slot = second & mask;; slot = slot + 1 & mask) {
      const row = (this.#slots[slot] as number) - 1
      if (row === NO_ROW || (this.#digests[2 * row] === first && this.#digests[2 * row + 1] === second)) return slot
    }
  }

  #append(first: number, second: number): number {
    this.#digests[2 * this.size] = first
    this.#digests[2 * this.size + 1] = second
    this.#slots[this.#findSlot(first, second)] = this.size + 1
    return this.size++
  }

  /** Moves the rows of the current slice to the start of the arrays, which are replaced only if they must grow. */
  #rebuild(capacity: number): void {
    const [digests, columns, size] = [this.#digests, this.columns, this.size]
    if (2 * capacity === this.#slots.length) this.#slots.fill(0)
    else {
      this.columns = this.#makeColumns(capacity)
      this.#digests = new Uint32Array(2 * capacity)
      this.#slots = new Uint32Array(2 * capacity)
    }
    this.size = 0
    const moves = (Object.keys(columns) as Array<Name>).map((name) => ({ from: columns[name], to: this.columns[name] }))
    for (let row = 0; row < size; row++) {
      const first = digests[2 * row] as number
      if (first >= this.slice.to) continue
      const moved = this.#append(first, digests[2 * row + 1] as number)
      for (const { from, to } of moves) to[moved] = from[row] as number
    }
    for (const { to } of moves) to.fill(0, this.size, size)
  }

  /** Whether the key belongs to this table's slice. */
  covers(digest: string): boolean {
    const first = readWord(digest, 0)
    return first >= this.slice.from && first < this.slice.to
  }

  /** Returns the key's row, or NO_ROW. */
  find(digest: string): number {
    return (this.#slots[this.#findSlot(readWord(digest, 0), readWord(digest, 1))] as number) - 1
  }

  /** Returns the key's row, which has zeros if it is new, or NO_ROW if the key is not in this table's slice. */
  add(digest: string): number {
    const found = this.find(digest)
    if (found !== NO_ROW) return found
    const [first, { from, to }, capacity] = [readWord(digest, 0), this.slice, this.#slots.length / 2]
    if (!this.covers(digest)) return NO_ROW
    if (!this.#hasRoom(this.size) && to - from > 1) {
      this.slice = { from, to: (from + to) / 2 }
      this.#rebuild(capacity)
      return this.add(digest)
    }
    if (this.size === capacity) this.#rebuild(2 * capacity)
    return this.#append(first, readWord(digest, 1))
  }
}

/** Something scarce that a scan may need for its reads. Its other holders may be waiting for a large table, so the scan takes it first. */
export interface ReadSlot {
  readonly isTaken: () => boolean
  readonly take: Effect.Effect<void>
}

export const NO_READ_SLOT: ReadSlot = { isTaken: () => true, take: Effect.void }

/** Open while the process has no large table. */
const largeTableSlot = Latch.makeUnsafe(true)

/**
 * Calls `scan` with empty tables. It must add all keys to each, and every key then ends up in exactly one.
 *
 * The process has one large table at a time. A table cannot wait for that slot in the middle of a read, so without it the table
 * finishes a small slice, and the other keys wait.
 */
export const scanSlices = Effect.fnUntraced(function*<Name extends string, A, E>(
  makeColumns: MakeColumns<Name>,
  maxKeys: number,
  scan: (table: KeyTable<Name>) => Effect.Effect<A, E>,
  readSlot: ReadSlot = NO_READ_SLOT
): Effect.fn.Return<ReadonlyArray<A>, E, Scope.Scope> {
  const slot = { isHeld: false, isAwaited: false }
  const takeSlot = (): boolean => slot.isHeld ||= readSlot.isTaken() && largeTableSlot.closeUnsafe()
  const hasRoom = (size: number): boolean => {
    if (size >= maxKeys) return false
    if (size < SMALL_KEYS) return true
    slot.isAwaited ||= !takeSlot()
    return !slot.isAwaited
  }
  yield* Effect.addFinalizer(() => slot.isHeld ? largeTableSlot.open : Effect.void)
  const results: Array<A> = []
  for (let slice = ALL; slice.from < ALL.to;) {
    const table = new KeyTable(makeColumns, hasRoom, slice)
    results.push(yield* scan(table))
    const { from, to } = table.slice
    slice = { from: to, to: slot.isAwaited ? ALL.to : to + (to - from) }
    if (slot.isAwaited) yield* readSlot.take
    while (slot.isAwaited && !takeSlot()) yield* largeTableSlot.await
    slot.isAwaited = false
  }
  return results
}, Effect.scoped)
