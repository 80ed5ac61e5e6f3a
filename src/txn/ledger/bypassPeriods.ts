/**
 * Records the periods in which a flow runs without its ledger, for example in at-least-once mode (rule R13). Records mirrored in
 * such a bypass period have no entries, so repair would treat them as archived and mirror them again. Three entry kinds in
 * the ledger delimit the period, and their order in the log decides:
 *
 * AWAY   A process writes it before it mirrors its first record without the ledger. It holds the group's progress so far.
 * MEMBER A process that uses the ledger during the period writes its member id in the source group.
 * BACK   A process writes it once all members use the ledger, after recording the group's progress since AWAY as done. It refers
 *        to the newest AWAY, and is ignored if another AWAY came in between.
 *
 * A process reads the ledger to its end before and after it queries the group, to verify that no other process changed the period
 * meanwhile. Records archived during the period count as done, because they cannot be distinguished from mirrored ones.
 *
 * If the flow has no ledger yet, a process without it checks for one every two seconds, and writes AWAY once it exists. A process that
 * creates the ledger while the flow's group has members writes AWAY on their behalf at once. Offsets that the offset map lacks never
 * count as the group's progress, so the ledger's repair mirrors those that are left when the period ends.
 */
import { Effect } from "effect"
import { pluralize } from "../../util/plural.ts"
import { EMPTY, type RangeSet, size, subtract } from "../../util/offsetRanges.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { BindingStopped } from "../bindingErrors.ts"
import type { Producer } from "../producer/producer.ts"
import { ledgerBatches } from "./batches.ts"
import { type LedgerEntry, type BypassEntry, inGeneration, slotKey } from "./entry.ts"
import { LEDGER_PARTITION } from "./log.ts"
import { claimsOf } from "./rules.ts"
import type { BypassPeriod, SlotDone } from "./ledgerState.ts"
import type { SharedLedger } from "./sharedLedger.ts"
import { formatMs } from "../../util/text.ts"

/** Some offsets of one source partition. */
export interface SourceRanges extends SourcePartition {
  readonly ranges: RangeSet
}

/** Converts the group's progress to the ledger's format: offset ranges per source partition. Omits partitions without any. */
export const slotsOf = (clusterId: string, progress: ReadonlyArray<SourceRanges>): ReadonlyArray<SlotDone> =>
  claimsOf(
    clusterId,
    progress.flatMap(({ ranges, ...at }) => ranges.map((range) => ({ ...at, first: range.first, last: range.last })))
  ).map(({ ranges, slot }) => ({ slot, done: ranges }))

/** Returns the offsets that the group has finished with since the bypass period began. */
export const progressSince = (bypass: BypassPeriod, now: ReadonlyArray<SlotDone>): ReadonlyArray<SlotDone> => {
  const before = new Map(bypass.slots.map(({ done, slot }) => [slotKey(slot), done]))
  return now.map(({ done, slot }) => ({ slot, done: subtract(done, before.get(slotKey(slot)) ?? EMPTY) }))
    .filter(({ done }) => done.length > 0)
}

/** How long a write waits for an unavailable ledger partition. */
const WRITE_MS = 30_000

/** Returns why the write failed, or null on success. */
export const writeEntries = (
  producer: Producer,
  topic: string,
  entries: ReadonlyArray<LedgerEntry>
): Effect.Effect<string | null> =>
  producer.produce(ledgerBatches(entries).map(({ bytes }) => ({ topic, partition: LEDGER_PARTITION, bytes }))).pipe(
    Effect.map((outcomes) => outcomes.map((o) => o.ok ? null : o.error.message).find((m) => m !== null) ?? null),
    Effect.catch((error) => Effect.succeed(error.message)),
    Effect.timeoutOrElse({
      duration: WRITE_MS,
      orElse: () =>
        Effect.map(
          producer.stalls,
          (stalls) =>
            stalls[0]?.reason ??
              `${topic}-${LEDGER_PARTITION} did not acknowledge the write within ${formatMs(WRITE_MS)}`
        )
    })
  )

const writeBypassEntry = (ledger: SharedLedger, producer: Producer, entry: BypassEntry): Effect.Effect<string | null> =>
  writeEntries(producer, ledger.topic.name, [entry])

/** Records these source offsets as mirrored. Returns why the write failed, or null on success. */
export const writeDone = (
  { reader, topic }: SharedLedger,
  producer: Producer,
  done: ReadonlyArray<SlotDone>
): Effect.Effect<string | null> =>
  Effect.suspend(() => {
    if (done.length === 0) return Effect.succeed(null)
    const slots = done.map((one) => ({
      ...one,
      slot: inGeneration(one.slot, reader.slotGeneration(slotKey(one.slot)))
    }))
    return writeEntries(producer, topic.name, [{ kind: "snapshot", decidedBelow: 0, slots }])
  })

export interface EndBypassOptions<E> {
  readonly ledger: SharedLedger
  readonly producer: Producer
  /** Fetches the current members of the source group. */
  readonly members: Effect.Effect<ReadonlyArray<string>, E>
  /** The group member ids of this process's lanes, which all use the ledger. */
  readonly own: () => ReadonlyArray<string>
  /** Fetches the offsets that the group has passed. The ledger is read before and after, to detect a concurrent AWAY entry. */
  readonly progress: Effect.Effect<ReadonlyArray<SourceRanges>, E>
}

export type EndBypassResult =
  /** All processes use the ledger. `adopted`: how many offsets from the bypass period this call recorded as mirrored. */
  | { readonly kind: "back"; readonly adopted: number; readonly since: string | null }
  /** A process still runs without the ledger, or the ledger cannot be written. */
  | { readonly kind: "away"; readonly binding: string; readonly reason: string }

const registerMembers = <E>(options: EndBypassOptions<E>, bypass: BypassPeriod): Effect.Effect<string | null> =>
  Effect.gen(function*() {
    for (const id of options.own().filter((one) => !bypass.members.has(one))) {
      const problem = yield* writeBypassEntry(options.ledger, options.producer, { kind: "member", id })
      if (problem !== null) return problem
    }
    return null
  })

const sizeOf = (slots: ReadonlyArray<SlotDone>): number => slots.reduce((sum, { done }) => sum + size(done), 0)

/** Ends the current bypass period, if there is one and all members use the ledger. */
export const endBypassPeriod = <E>(options: EndBypassOptions<E>): Effect.Effect<EndBypassResult, BindingStopped | E> =>
  Effect.gen(function*() {
    const { ledger, producer } = options
    const { reader } = ledger
    yield* reader.toEnd
    const bypass = reader.state().bypass
    if (bypass === null) return { kind: "back", adopted: 0, since: null } as const
    const stillBypassed = (reason: string) => ({ kind: "away", binding: bypass.binding, reason }) as const
    const registerProblem = yield* registerMembers(options, bypass)
    if (registerProblem !== null) return stillBypassed(registerProblem)
    const unregistered = (yield* options.members).filter((id) => !bypass.members.has(id) && !options.own().includes(id))
    if (unregistered.length > 0) {
      return stillBypassed(
        pluralize(
          unregistered.length,
          "member of the group runs without the ledger, or has not registered in it yet",
          "members of the group run without the ledger, or have not registered in it yet"
        )
      )
    }
    const adopted = progressSince(bypass, slotsOf(ledger.sourceClusterId, yield* options.progress))
    yield* reader.toEnd
    if (reader.state().bypass?.last !== bypass.last) {
      return stillBypassed("another process has just started without the ledger")
    }
    const problem = (yield* writeDone(ledger, producer, adopted)) ??
      (yield* writeBypassEntry(ledger, producer, { kind: "back", after: bypass.last }))
    if (problem !== null) return stillBypassed(problem)
    yield* reader.toEnd
    if (reader.state().bypass !== null) return stillBypassed("another process has just started without the ledger")
    return { kind: "back", adopted: sizeOf(adopted), since: bypass.binding } as const
  })
