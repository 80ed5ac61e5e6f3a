/**
 * Encodes acknowledgements as batches. A partition's batches must be ascending and disjoint, or the broker rejects them all
 * with INVALID_REQUEST.
 */
import type { OffsetRange } from "../../util/offsetRanges.ts"

export type AckType = "gap" | "accept" | "release" | "reject"
export interface AckPart extends OffsetRange {
  readonly type: AckType
}

const CODES = { gap: 0, accept: 1, release: 2, reject: 3, renew: 4 } as const
export type WireAckType = keyof typeof CODES

export interface AckBatch {
  readonly firstOffset: number
  lastOffset: number
  /** One entry for the whole range, or one for each offset. */
  acknowledgeTypes: Array<number>
}

/** Encoded size of a batch without its types: two offsets, the array length and the tagged field count. */
const BATCH_OVERHEAD = 18

/** Extends a batch to `last` with a type for each offset. It appends, because a compacted topic has thousands of short ranges. */
const appendTypes = (batch: AckBatch, type: number, last: number): void => {
  const { acknowledgeTypes: types, firstOffset } = batch
  while (types.length <= batch.lastOffset - firstOffset) types.push(types[0] as number)
  while (types.length <= last - firstOffset) types.push(type)
  batch.lastOffset = last
}

/**
 * Encodes disjoint ranges, given in any order, in as few bytes as possible. Adjacent ranges of one type are merged. Short
 * adjacent ranges of different types become one batch with a type per offset.
 */
export const ackBatches = (ranges: Iterable<OffsetRange & { readonly type: WireAckType }>): ReadonlyArray<AckBatch> => {
  const out: Array<AckBatch> = []
  for (const range of [...ranges].sort((a, b) => a.first - b.first)) {
    const type = CODES[range.type]
    const end = out[out.length - 1]
    const next = { firstOffset: range.first, lastOffset: range.last, acknowledgeTypes: [type] }
    if (end === undefined || end.lastOffset + 1 !== range.first) {
      out.push(next)
    } else if (end.acknowledgeTypes.length === 1 && end.acknowledgeTypes[0] === type) {
      end.lastOffset = range.last
    } else if (expansionCost(end) + (range.last - range.first + 1) <= BATCH_OVERHEAD + 1) {
      appendTypes(end, type, range.last)
    } else out.push(next)
  }
  return out
}

/** Extra bytes needed to list a type for every offset of the batch. */
const expansionCost = (batch: AckBatch): number =>
  batch.acknowledgeTypes.length > 1 ? 0 : batch.lastOffset - batch.firstOffset
