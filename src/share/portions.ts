/**
 * Which of a broker's partitions a fetch asks for. A broker shares the bytes of an answer out evenly among them and gives
 * whole batches only: where these are larger than such a share, an answer holds one batch of one partition, however much
 * there is to read (Kafka 4.4.0, DelayedShareFetch). So where that is seen, only as many are asked for as there is room for
 * their batches, in turns; where an answer leaves room, more of them the next time, and so soon all again.
 *
 * Fewer are asked for also where a full answer holds a little of hundreds. Each partition of a transaction costs an entry, a
 * marker and an acknowledgement, however little of it there is. Pure.
 */
import type { TopicIdPartition } from "./session.ts"

export interface Portion {
  readonly partitions: ReadonlyMap<string, TopicIdPartition>
  /** There are others: nothing here is no reason to wait. */
  readonly isPart: boolean
}

/** What one of the partitions has given: bytes in all, and those of its first batch. */
export interface Given {
  readonly key: string
  readonly bytes: number
  readonly batchBytes: number
}

/** Partitions that a full answer is to hold, about: of 8 MiB, 256 KiB each. */
const IN_A_FULL_ANSWER = 32

export class Portions {
  #size = Infinity
  /** Of the partitions in their order: where the next portion begins. */
  #from = 0

  next(ready: ReadonlyMap<string, TopicIdPartition>): Portion {
    if (this.#size >= ready.size) return { partitions: ready, isPart: false }
    const all = [...ready]
    const from = this.#from % all.length
    const some = [...all.slice(from), ...all.slice(0, from)].slice(0, this.#size)
    return { partitions: new Map(some), isPart: true }
  }

  /** What came of a fetch that had room for `maxBytes`. */
  answered(
    ready: ReadonlyMap<string, TopicIdPartition>,
    asked: Portion,
    given: ReadonlyArray<Given>,
    maxBytes: number
  ): void {
    const { size } = asked.partitions
    const isFull = given.reduce((sum, { bytes }) => sum + bytes, 0) >= maxBytes / 2
    if (isFull && given.length > IN_A_FULL_ANSWER) {
      // Half of the way: fewer of them may not have enough to fill it.
      this.#size = Math.floor(size * Math.sqrt(IN_A_FULL_ANSWER / given.length))
      this.#from += size
      return
    }
    const [first, ...others] = given
    if (first !== undefined) {
      const largest = others.reduce((a, b) => b.batchBytes > a.batchBytes ? b : a, first)
      if (largest.batchBytes > maxBytes / size) {
        this.#size = Math.max(1, Math.floor(maxBytes / largest.batchBytes))
        // Of one that has just had its turn there may be more, and of all others too.
        this.#from = [...ready.keys()].indexOf(largest.key) + (asked.isPart ? 1 : 0)
        return
      }
    }
    if (!asked.isPart) return
    this.#from += size
    if (!isFull) this.#size = 2 * size
  }
}
