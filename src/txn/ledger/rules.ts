/**
 * The ledger's two decisions, as pure functions of its state: which acquired offsets a lane must mirror (R3), and whether a
 * transaction may commit (R5). Waiting and fencing are left to the binding.
 */
import { intersect, type RangeSet, rangeSet, subtract, union } from "../../util/offsetRanges.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import type { SourceRange } from "../sourceRange.ts"
import { type Slot, slotKey } from "./entry.ts"
import type { LedgerState, UndecidedEntry } from "./ledgerState.ts"
import type { ProducerId } from "../../kafka/wire/protocol/bytes.ts"

/** The offsets of one source partition that a transaction covers. */
export interface Claim {
  readonly slot: Slot
  readonly key: string
  /** The topic name, for messages. */
  readonly topic: string
  readonly ranges: RangeSet
}

/** If the source has no topic ids (before Kafka 2.8), the topic name is used instead. */
export const slotOf = (
  clusterId: string,
  { partition, topic, topicId }: Omit<SourceRange, "first" | "last">
): Slot => ({
  clusterId,
  topicId: isTopicId(topicId) ? topicId : topic,
  partition
})

/** Groups ranges by source partition. */
export const claimsOf = (clusterId: string, ranges: ReadonlyArray<SourceRange>): ReadonlyArray<Claim> => {
  const slots = new Map<string, { readonly slot: Slot; readonly topic: string; readonly list: Array<SourceRange> }>()
  for (const range of ranges) {
    const slot = slotOf(clusterId, range)
    const known = slots.get(slotKey(slot))
    if (known === undefined) slots.set(slotKey(slot), { slot, topic: range.topic, list: [range] })
    else known.list.push(range)
  }
  return [...slots].map(([key, { list, slot, topic }]) => ({ slot, key, topic, ranges: rangeSet(list) }))
}

export interface ClassifiedOffsets {
  /** Already committed. The lane acknowledges these offsets without writing them. */
  readonly done: RangeSet
  /** In a transaction whose marker has not been read yet. The lane waits for its outcome. */
  readonly wait: RangeSet
  readonly ours: RangeSet
  /** The ledger entries, still without a marker, that cover the offsets in `wait`. */
  readonly blockingEntries: ReadonlyArray<UndecidedEntry>
}

/**
 * Splits the offsets into those already mirrored, those in a transaction without a marker yet, and the rest (R3). The lane's
 * own earlier transactions are treated like any other.
 */
export const classifyClaim = (state: LedgerState, claim: Claim): ClassifiedOffsets => {
  const done = state.doneOf(claim.key, claim.ranges)
  const rest = subtract(claim.ranges, done)
  const blockingEntries = state.undecidedOverlapping(claim.key, rest)
  const held = blockingEntries.reduce<RangeSet>((all, entry) => union(all, entry.done.ranges), [])
  const wait = intersect(rest, held)
  return { done, wait, ours: subtract(rest, wait), blockingEntries }
}

/** Identifies a transaction in the log. An entry with the same producer id and another epoch belongs to another transaction. */
export interface TransactionIdentity {
  readonly producerId: ProducerId
  readonly epoch: number
}

export type CommitDecision =
  | { readonly kind: "commit" }
  /** Another transaction has already mirrored some of the offsets. */
  | { readonly kind: "abort"; readonly claim: Claim; readonly committed: RangeSet }
  /** Earlier overlapping entries are undecided, so their markers must be read first. */
  | { readonly kind: "wait"; readonly entries: ReadonlyArray<UndecidedEntry> }

const isOwn = (entry: UndecidedEntry, own: TransactionIdentity): boolean =>
  entry.producerId === own.producerId && entry.epoch === own.epoch

/**
 * Checks a transaction for conflicts before its commit (R5). The ledger must have been read up to `entryOffset`.
 *
 * A transaction waits only for earlier entries, so waits cannot deadlock; the writers of later entries wait for this one. Entries
 * are told apart by producer id and epoch, so another lane of the same process conflicts like any other.
 */
export const checkClaims = (
  state: LedgerState,
  entryOffset: number,
  own: TransactionIdentity,
  claims: ReadonlyArray<Claim>
): CommitDecision => {
  const undecided: Array<UndecidedEntry> = []
  for (const claim of claims) {
    const committed = state.doneOf(claim.key, claim.ranges)
    if (committed.length > 0) return { kind: "abort", claim, committed }
    for (const entry of state.undecidedOverlapping(claim.key, claim.ranges)) {
      if (!isOwn(entry, own) && entry.offset < entryOffset) undecided.push(entry)
    }
  }
  if (undecided.length === 0) return { kind: "commit" }
  return { kind: "wait", entries: undecided }
}
