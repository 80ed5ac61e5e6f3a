/**
 * Tracks each partition's confirmed offset (safe on the target) and committed offset. A generation is a local number that
 * changes when the partition is reassigned or rewound; it is not the group's generation. Pure.
 *
 * Invariants, per partition:
 * 1. Only offsets confirmed under the current generation are offered for commit.
 * 2. Within a generation the committed offset never decreases, and the highest confirmed offset is sent.
 * 3. After `forget` nothing is sent, even if late confirmations arrive.
 */
import type { SourcePartition, TopicPartition } from "../../wire/partitionName.ts"
import { partitionKey, type Position } from "../position.ts"

/** A position that is safe to commit, and the partition's generation (`PartitionState.generation`) when it was read. */
export interface Confirmed extends Position {
  readonly generation: number
}

interface Entry {
  readonly generation: number
  readonly topicId: string
  confirmed: Confirmed | null
  committed: number
}

export class CommitTracker {
  readonly #entries = new Map<string, Entry>()

  /** Returns undefined if the partition was revoked or rewound since the position was read. */
  #entryOf(position: Confirmed): Entry | undefined {
    const entry = this.#entries.get(partitionKey(position))
    return entry?.generation === position.generation ? entry : undefined
  }

  /**
   * Starts tracking a partition after an assignment or rewind, and invalidates earlier positions. `committed` is -1 if the
   * group has no offset.
   */
  open(at: SourcePartition, generation: number, committed: number): void {
    this.#entries.set(partitionKey(at), { generation, topicId: at.topicId, confirmed: null, committed })
  }

  forget(at: TopicPartition): void {
    this.#entries.delete(partitionKey(at))
  }

  /**
   * Marks a position as safe to commit. Returns false if the partition was revoked or rewound since; its records are then
   * read again.
   */
  confirm(position: Confirmed): boolean {
    const entry = this.#entryOf(position)
    if (entry === undefined) return false
    if (entry.confirmed === null || position.offset > entry.confirmed.offset) entry.confirmed = position
    return true
  }

  /** True unless the partition was revoked or rewound since the position was read. */
  holds(position: Confirmed): boolean {
    return this.#entryOf(position) !== undefined
  }

  /** The topic id when reading started; the topic may have been recreated since. null if the partition is not assigned. */
  topicId(at: TopicPartition): string | null {
    return this.#entries.get(partitionKey(at))?.topicId ?? null
  }

  /** -1 if nothing is committed or the partition is not assigned. */
  committed(at: TopicPartition): number {
    return this.#entries.get(partitionKey(at))?.committed ?? -1
  }

  /** Confirmed but uncommitted positions, at most one per partition. They are returned until `settle` is called. */
  dirty(): ReadonlyArray<Confirmed> {
    return [...this.#entries.values()].flatMap(({ committed, confirmed }) =>
      confirmed !== null && confirmed.offset !== committed ? [confirmed] : []
    )
  }

  /** Marks positions as committed. Ignores those of partitions that were revoked or rewound meanwhile. */
  settle(positions: ReadonlyArray<Confirmed>): void {
    for (const position of positions) {
      const entry = this.#entryOf(position)
      if (entry !== undefined) entry.committed = position.offset
    }
  }
}
