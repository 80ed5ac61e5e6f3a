/**
 * Detects offsets that the source deleted before a share group acknowledged them. A share group skips them silently, so
 * each check compares the group's previous position with the log start offset. (A consumer gets OFFSET_OUT_OF_RANGE.)
 *
 * Each gap is reported once, with a lower and an upper bound:
 * - At the first check only the broker's start offset, which can be stale, and its lag count are known.
 * - Later the upper bound is what neither this process nor the ledger has. It includes aborted and compacted offsets and,
 *   without a ledger, what other processes acknowledged. The group has passed any offset that an acknowledged one follows,
 *   so only the range that ends at the log start offset was certainly not read. A record that the target has rejected is
 *   certain too.
 */
import { pluralize } from "../../../util/plural.ts"
import { between, intersect, type RangeSet, size, subtract } from "../../../util/offsetRanges.ts"
import {
  topicIn,
  partitionName,
  partitionNameOf,
  type SourcePartition,
  type TopicPartition
} from "../../../kafka/wire/partitionName.ts"
import type { StoredGap } from "./storedGaps.ts"

/** What a detector passes to the gap policy. With `isAccepted`, the gap is reported but never stops the flow. */
export type FoundGap = Omit<StoredGap, "earlierRecords" | "foundAtMs" | "turn">

export interface SourceGap extends TopicPartition {
  /** The first offset of the gap; `to` is the log start offset. */
  readonly from: number
  readonly to: number
  /** Bounds on the number of offsets that were deleted unread. */
  readonly atLeast: number
  readonly atMost: number
}

/** One sample of a partition's offsets. */
export interface GapSample extends TopicPartition {
  /** The share-partition start offset as the broker reports it; null if the group has not read the partition. */
  readonly groupStart: number | null
  /** The group's lag as the broker reports it (KIP-1226); null if it does not. */
  readonly left: number | null
  readonly logStart: number
  readonly highWatermark: number
  /** The offsets that this process remembers acknowledging, and those in the ledger. */
  readonly acknowledged: RangeSet
  /** Offsets that are known to have held a record, because the target rejected it. */
  readonly rejectedOffsets?: RangeSet | undefined
}

/** The lag count bounds the gap only at the first check, before the broker moves the group's start offset. */
const findBounds = (sample: GapSample, from: number, isFirst: boolean): Pick<SourceGap, "atLeast" | "atMost"> => {
  const { acknowledged, highWatermark, left, logStart, rejectedOffsets = [] } = sample
  const missing = subtract(between(from, logStart), acknowledged)
  const last = missing.at(-1)
  const rejected = size(intersect(missing, rejectedOffsets))
  if (!isFirst) return { atLeast: last?.last === logStart - 1 ? size([last]) : rejected, atMost: size(missing) }
  if (left === null) return { atLeast: 0, atMost: size(missing) }
  const atMost = Math.min(size(missing), left)
  const above = Math.max(0, highWatermark - logStart)
  return { atLeast: Math.min(atMost, Math.max(0, left - above)), atMost }
}

/** Remembers each partition's position at the previous check, for one run of a flow. */
export class GapWatch {
  readonly #done = new Map<string, number>()

  /** Returns the gap that has opened since the previous check, or null. Call `advance` afterwards. */
  check(sample: GapSample): SourceGap | null {
    const before = this.#done.get(partitionNameOf(sample))
    const from = before ?? sample.groupStart
    if (from === null || from >= sample.logStart) return null
    const { atLeast, atMost } = findBounds(sample, from, before === undefined)
    if (atMost === 0) return null
    return { topic: sample.topic, partition: sample.partition, from, to: sample.logStart, atLeast, atMost }
  }

  /** The position of a partition such as "orders-0" at the previous check; null before the first. */
  position(name: string): number | null {
    return this.#done.get(name) ?? null
  }

  /** Call when the topic was deleted or recreated. */
  forgetTopic(topic: string): void {
    for (const name of [...this.#done.keys()]) {
      if (topicIn(name) === topic) this.#done.delete(name)
    }
  }

  /** Records that every offset below `position` is acknowledged or was reported as a gap. */
  advance(topic: string, partition: number, position: number): void {
    this.#done.set(partitionName(topic, partition), position)
  }
}

/** Offsets that the flow never read may have held aborted records or markers, so the count is an upper bound. */
export const describeGap = ({ atLeast, atMost, from, partition, to, topic }: SourceGap): string => {
  const deleted = `${partitionName(topic, partition)}: the source no longer has offsets ${from} to ${to - 1}`
  const records = `up to ${pluralize(atMost, "record")}`
  return atLeast > 0
    ? `${deleted}. They were deleted before the flow had read them all, so ${records} may be missing on the target`
    : `${deleted}. Whether any record there (${records}) was not mirrored could not be determined`
}

export const toFoundGap = (gap: SourceGap & SourcePartition, isAccepted = false): FoundGap => {
  const { atLeast, atMost: records, from, partition, to, topic, topicId } = gap
  const kind = atLeast > 0 ? "deleted" : "undetermined"
  return { topic, topicId, partition, kind, from, to, records, message: describeGap(gap), isAccepted }
}
