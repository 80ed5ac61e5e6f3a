/**
 * Keeps the ledger topic short (rule R11). A snapshot lists the done offsets at a time when every entry before an offset d was
 * decided. The log can then start at d. Snapshots are written in the background and never block a lane.
 *
 * DeleteRecords up to d is sent only if
 * (a) the snapshot is acknowledged (acks=all),
 * (b) no entry before d was undecided when the snapshot was taken, and
 * (c) the last stable offset has passed the snapshot. A lane that rereads the ledger reads only up to its own entry before it
 *     commits. If that entry preceded the snapshot, the lane would miss the offsets that only the snapshot still has.
 *
 * The process that wrote the newest entry writes the snapshot. Concurrent snapshots are harmless, because readers merge them.
 */
import { Effect } from "effect"
import type { BindingStopped } from "../bindingErrors.ts"
import type { Producer } from "../producer/producer.ts"
import { entryRanges, ledgerBatches } from "./batches.ts"
import type { SnapshotEntry } from "./entry.ts"
import { LEDGER_PARTITION } from "./log.ts"
import type { LedgerReader } from "./reader.ts"
import type { SnapshotContent, LedgerState, SlotDone } from "./ledgerState.ts"
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"

export interface SnapshotLimits {
  /** A snapshot is due once this many entries, or bytes of entries, follow the newest snapshot. */
  readonly entries: number
  readonly bytes: number
}
/** With these limits, a starting process reads the entries after the newest snapshot in about a tenth of a second. */
export const SNAPSHOT_LIMITS: SnapshotLimits = { entries: 2_000, bytes: 4 * 1024 * 1024 }

export interface SnapshotOptions {
  readonly topic: string
  readonly reader: LedgerReader
  /** An idempotent, non-transactional producer. */
  readonly producer: Producer
  /** Whether the producer id belongs to a lane of this process. */
  readonly isOwn: (producerId: ProducerId) => boolean
  readonly limits: SnapshotLimits
  readonly log: (level: "info" | "warn" | "debug", message: string) => void
}

/** The approximate limit of offset ranges in one snapshot record, across all source partitions. */
const RANGES_PER_RECORD = 50_000

/** Splits a snapshot into entries that each fit into a record. */
export const snapshotEntries = (content: SnapshotContent): ReadonlyArray<SnapshotEntry> => {
  const entries: Array<SnapshotEntry> = []
  let slots: Array<SlotDone> = []
  let ranges = 0
  const flush = (): void => {
    if (slots.length > 0) entries.push({ kind: "snapshot", decidedBelow: content.decidedBelow, slots })
    slots = []
    ranges = 0
  }
  for (const { done, slot } of content.slots) {
    // A slot without done offsets is kept too, for its generation.
    for (const part of done.length === 0 ? [done] : entryRanges(done)) {
      if (ranges + part.length > RANGES_PER_RECORD) flush()
      slots.push({ slot, done: part })
      ranges += part.length + 1
    }
  }
  flush()
  return entries
}

/**
 * A snapshot waits until the new entries are this many times the size of the last snapshot. Otherwise the ledger of a flow
 * with many partitions would consist mostly of snapshots.
 */
const ENTRY_TO_SNAPSHOT_RATIO = 2

/** The delay before a failed snapshot or DeleteRecords is retried. */
const RETRY_MS = 60_000

class Snapshots {
  readonly #options: SnapshotOptions
  #lastBytes = 0

  constructor(options: SnapshotOptions) {
    this.#options = options
  }

  #isDue(state: LedgerState): boolean {
    const { isOwn, limits } = this.#options
    const { bytes, entries } = state.sinceSnapshot
    if (!state.ready || !isOwn(state.lastProducer) || !state.hasDoneOffsets) return false
    return (entries >= limits.entries || bytes >= limits.bytes) && bytes >= ENTRY_TO_SNAPSHOT_RATIO * this.#lastBytes
  }

  /** Returns the offset of the snapshot's last record, or null if the write failed. */
  #write(content: SnapshotContent): Effect.Effect<number | null> {
    return Effect.gen({ self: this }, function*() {
      const { log, producer, reader, topic } = this.#options
      const batches = ledgerBatches(snapshotEntries(content))
      this.#lastBytes = batches.reduce((sum, batch) => sum + batch.bytes.length, 0)
      const produced = yield* Effect.result(
        producer.produce(batches.map(({ bytes }) => ({ topic, partition: LEDGER_PARTITION, bytes })))
      )
      const problem = produced._tag === "Failure"
        ? produced.failure.message
        : produced.success.map((o) => o.ok ? null : o.error.message).find((m) => m !== null)
      if (problem !== undefined || produced._tag === "Failure") {
        log("warn", `a snapshot of the ledger ${topic}-${LEDGER_PARTITION} could not be written: ${problem}`)
        return null
      }
      // If the broker did not report a batch's offset (-1), the log end offset is used as an upper bound.
      const offsets = produced.success.map((outcome, n) =>
        outcome.ok && outcome.baseOffset >= 0 ? outcome.baseOffset + (batches[n]?.entries.length ?? 1) - 1 : Infinity
      )
      const last = Math.max(...offsets)
      if (last < Infinity) return last
      return (yield* Effect.catch(Effect.map(reader.log.end, (end) => end - 1), () => Effect.succeed(null)))
    })
  }

  #prune(decidedBelow: number): Effect.Effect<boolean> {
    const { log, reader, topic } = this.#options
    const name = `${topic}-${LEDGER_PARTITION}`
    return reader.log.deleteBelow(decidedBelow).pipe(
      Effect.as(true),
      Effect.tap(() => Effect.sync(() => log("debug", `pruned the ledger ${name} up to offset ${decidedBelow}`))),
      Effect.catch((error) =>
        Effect.sync(() => {
          log(
            "warn",
            `could not prune the ledger ${name} up to offset ${decidedBelow}; it grows until a retry succeeds: ${error.message}`
          )
          return false
        })
      )
    )
  }

  /** Writes one snapshot and deletes the entries that it covers. Returns whether both succeeded. */
  get #snapshotAndPrune(): Effect.Effect<boolean, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      const { reader } = this.#options
      const content = reader.state().snapshotContent
      const at = yield* this.#write(content)
      if (at === null) return false
      yield* reader.until((state) => state.next > at && state.lastStable > at)
      return yield* this.#prune(content.decidedBelow)
    })
  }

  /** Logs an unexpected exception, because no other fiber awaits this one. Returns false: nothing was pruned. */
  #logDefect(defect: unknown): false {
    const { log, topic } = this.#options
    const what = defect instanceof Error ? `${defect.name}: ${defect.message}` : String(defect)
    log("warn", `could not prune the ledger ${topic}-${LEDGER_PARTITION}; it grows until a retry succeeds: ${what}`)
    return false
  }

  get run(): Effect.Effect<never, BindingStopped> {
    return Effect.gen({ self: this }, function*() {
      while (true) {
        yield* this.#options.reader.until((state) => this.#isDue(state))
        const pruned = yield* Effect.catchDefect(
          this.#snapshotAndPrune,
          (defect) => Effect.sync(() => this.#logDefect(defect))
        )
        if (!pruned) yield* Effect.sleep(RETRY_MS)
      }
    })
  }
}

/** Runs until the reader fails or it is interrupted. */
export const runSnapshots = (options: SnapshotOptions): Effect.Effect<never, BindingStopped> =>
  new Snapshots(options).run
