/** How far the comparison of one flow is. Pure. */
import { lengthOf } from "../../kafka/group/fetch/rangeReader.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import type { Comparison, MergedSources } from "./ranges.ts"

export interface VerifyProgress {
  /** The source partitions to compare. 0 until they are known. */
  readonly partitions: number
  readonly comparedPartitions: number
  /** Offsets read on both clusters, some of them more than once. */
  readonly offsets: number
  /** An estimate from 0 to 1, by the partitions' sizes. It falls when a partition differs and has to be read again. */
  readonly share: number
  /** What `verify` is waiting for before it can read. */
  readonly waiting: string | null
}

const NUMBER = new Intl.NumberFormat("en-US")

export const describeVerifyProgress = (progress: VerifyProgress): string => {
  const { comparedPartitions, offsets, partitions, share, waiting } = progress
  if (waiting !== null || partitions === 0) return waiting ?? "reading the partitions' offsets"
  const percent = comparedPartitions === partitions ? 100 : Math.min(99, Math.floor(100 * share))
  const compared = `${NUMBER.format(comparedPartitions)} of ${
    pluralize(NUMBER.format(partitions), "partition")
  } compared`
  return `${compared}, ${pluralize(NUMBER.format(offsets), "offset")} read, about ${percent}%`
}

/** An empty partition takes some time too. */
const weigh = ({ sources }: MergedSources): number => lengthOf(sources) + 1

export class VerifyTracker {
  readonly #listener: (progress: VerifyProgress) => void
  #progress: VerifyProgress = { partitions: 0, comparedPartitions: 0, offsets: 0, share: 0, waiting: null }
  #totalWeight = 1

  constructor(listener: (progress: VerifyProgress) => void) {
    this.#listener = listener
    this.#update({})
  }

  #update(changes: Partial<VerifyProgress>): void {
    this.#progress = { ...this.#progress, ...changes }
    this.#listener(this.#progress)
  }

  setWaiting(waiting: string | null): void {
    this.#update({ waiting })
  }

  expect(groups: ReadonlyArray<MergedSources>): void {
    this.#totalWeight = sum(groups.map(weigh))
    this.#update({ partitions: sum(groups.map(({ sources }) => sources.length)) })
  }

  /** Returns a comparison that reports what it reads for this group, and the function to call at its end. */
  track(comparison: Comparison, group: MergedSources) {
    const weight = weigh(group) / this.#totalWeight
    let [read, announced, reached] = [0, 0, 0]
    const advance = (to: number, offsets: number, partitions: number): void => {
      const before = this.#progress
      const share = before.share + weight * (to - reached)
      reached = to
      this.#update({
        share,
        offsets: before.offsets + offsets,
        comparedPartitions: before.comparedPartitions + partitions
      })
    }
    const onProgress = (offsets: number): void => {
      read += offsets
      // A few small reads are not announced, such as those that confirm a verified prefix.
      advance(announced === 0 ? 0 : Math.min(1, read / announced), offsets, 0)
    }
    const tracked: Comparison = {
      ...comparison,
      source: { ...comparison.source, onProgress },
      target: { ...comparison.target, onProgress },
      onMore: (offsets) => void (announced += offsets)
    }
    return { tracked, finish: () => advance(1, 0, group.sources.length) }
  }
}
