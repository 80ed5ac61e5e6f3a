/**
 * Decides which differences between the starts of a source partition and its copy are excused. The service, `verify`, `promote`
 * and `reverse` all draw their conclusions here. Pure.
 *
 * Kafka does not record why it deleted a record, so no rule guesses that. Each excuse rests on something that was observed, and
 * covers only the offsets that the observation covers. Only "expired" is silent, and even that is counted. The other excuses turn a
 * refusal into a warning. Whatever has no excuse is "lost".
 */
import { between, EMPTY, intersect, type RangeSet, subtract } from "../../util/offsetRanges.ts"
import type { Fill } from "./retention.ts"

/** What only one of the two logs has, because the other starts later. */
export interface StartDifference {
  /** Source offsets that the flow has passed, and that have no copy. */
  readonly onlyOnSource: RangeSet
  /** Target offsets that precede the copy of the source's first record. */
  readonly onlyOnCopy: RangeSet
}

/** How far some offsets of a log are older than a certain time (expiry.ts). */
export interface Expiry {
  /** Every record below this offset is older. */
  readonly end: number
  /**
   * What is known of the later ones.
   * - kept: at least one is newer.
   * - sampled: the first, the middle and the last batches are older, and markers keep the broker from answering for those in between.
   * - ageless: at least one has no timestamp.
   */
  readonly rest: "kept" | "sampled" | "ageless"
  /** With "ageless": the age is unknown only below this offset. */
  readonly keptFrom?: number
}

export const NO_EXPIRY: Expiry = { end: 0, rest: "kept" }

/** A retention of the source that has since been raised (raises.ts). */
export interface ObservedRaise {
  /** The source's end offset at the last sync that saw the old retention. */
  readonly sourceEnd: number
  /** The copy's log start offset when the sync had applied the raise. */
  readonly copyStart: number
  /** How far the old retention had reached by then. */
  readonly expiry: Expiry
}

/** An observation that is absent excuses nothing. */
export interface Observations {
  /** The source's present retention.ms, applied to the source's log and to the copy's. */
  readonly onSource?: Expiry
  readonly onCopy?: Expiry
  readonly copyStart?: number
  readonly raises?: ReadonlyArray<ObservedRaise>
  /** A shorter retention.ms that the copy is meant to have, applied to the source's log. */
  readonly byCopyRetention?: Expiry
  /** Whether the copy fills the retention.bytes that it is meant to have. */
  readonly copyFill?: Fill
  /** The source offset at which the flow, or its present copy, was told to begin. */
  readonly flowStart?: number
  /** The source offsets whose originals the standby had deleted before this direction began. */
  readonly deletedEarlier?: RangeSet
}

export const EXCUSES = [
  "expired",
  "beforeStart",
  "beforeReversal",
  "unknownAge",
  "raisedRetention",
  "shorterRetention",
  "sizeLimit",
  "unknownSize"
] as const

export type Excuse = typeof EXCUSES[number]

export interface Judgment {
  /** These sets are disjoint, and together they are the measured `onlyOnSource`. */
  readonly onlyOnSource: Readonly<Record<Excuse | "lost", RangeSet>>
  /** "kept": a new consumer would read them on the standby, although the primary has deleted them before their time. */
  readonly onlyOnCopy: Readonly<Record<"expired" | "kept", RangeSet>>
}

const below = (end: number): RangeSet => between(0, end)
const ALL = below(Number.MAX_SAFE_INTEGER)

/** The records below this offset have expired, or their age is in doubt, which is enough for an excuse that still warns. */
export const findKeptStart = ({ end, keptFrom = Number.MAX_SAFE_INTEGER, rest }: Expiry): number =>
  rest === "kept" ? end : keptFrom

/** A copy that has deleted more since the raise has had another cause, so the raise no longer covers anything. */
const findRaisedEnd = ({ copyStart = Infinity, raises = [] }: Observations): number =>
  Math.max(
    0,
    ...raises.filter((raise) => copyStart <= raise.copyStart)
      .map(({ expiry, sourceEnd }) => Math.min(findKeptStart(expiry), sourceEnd))
  )

const listCovered = (observed: Observations): Readonly<Record<Excuse, RangeSet>> => {
  const { byCopyRetention = NO_EXPIRY, deletedEarlier = EMPTY, flowStart = 0, onSource = NO_EXPIRY } = observed
  return {
    expired: below(onSource.end),
    beforeStart: below(flowStart),
    beforeReversal: deletedEarlier,
    unknownAge: below(findKeptStart(onSource)),
    raisedRetention: below(findRaisedEnd(observed)),
    shorterRetention: below(findKeptStart(byCopyRetention)),
    sizeLimit: observed.copyFill === "full" ? ALL : EMPTY,
    unknownSize: observed.copyFill === "unknown" ? ALL : EMPTY
  }
}

export const judgeDifference = (
  { onlyOnCopy = EMPTY, onlyOnSource = EMPTY }: Partial<StartDifference>,
  observed: Observations
): Judgment => {
  const covered = listCovered(observed)
  let lost = onlyOnSource
  const excused = EXCUSES.map((excuse) => {
    const offsets = intersect(lost, covered[excuse])
    lost = subtract(lost, offsets)
    return [excuse, offsets] as const
  })
  // Nothing is lost here, and the copies of a backlog lie between recent markers, so a sample may stand for them.
  const { end, rest } = observed.onCopy ?? NO_EXPIRY
  const expired = intersect(onlyOnCopy, rest === "sampled" ? ALL : below(end))
  return {
    onlyOnSource: { ...Object.fromEntries(excused) as Record<Excuse, RangeSet>, lost },
    onlyOnCopy: { expired, kept: subtract(onlyOnCopy, expired) }
  }
}
