/**
 * Chooses which of a broker's partitions each fetch requests. Pure.
 *
 * A broker divides a response's bytes evenly among the partitions and returns only whole batches. If batches exceed that share,
 * a response contains a single batch however large the backlog is (Kafka 4.4.0, DelayedShareFetch). The fetch then rotates
 * through subsets small enough for their batches to fit. The subset doubles whenever a response is not full.
 *
 * The subset also shrinks when a full response contains a little from hundreds of partitions, because each partition in a
 * transaction costs a ledger entry, a marker and an acknowledgement.
 *
 * An oversized batch is returned only if its partition is the first with data, so busy partitions can starve it without any
 * error. Partitions that have returned nothing are therefore probed separately from time to time.
 */
import { type FetchSummary, LaggingPartitions, PARTITIONS_PER_RESPONSE, isFull } from "./laggingPartitions.ts"
import type { TopicIdPartition } from "../shareSession.ts"

export interface PartitionSubset {
  readonly partitions: ReadonlyMap<string, TopicIdPartition>
  /** Some partitions are omitted, so the fetch must not long-poll. */
  readonly isPartial: boolean
  /**
   * Set for a fetch outside the rotation. "silent": partitions that have returned nothing. "behind": lagging ones
   * (laggingPartitions.ts).
   */
  readonly of?: "silent" | "behind"
}

/**
 * Non-empty responses between separate fetches of the partitions that returned nothing. The shorter interval applies after
 * such a fetch found records.
 */
const PROBE_INTERVAL = 64
const SHORT_PROBE_INTERVAL = 4
/**
 * After a fetch of all partitions returns little, lagging ones get priority for this long per partition. Adding a thousand
 * partitions to a session and removing them again costs a broker as much as several full responses. With 1,000 partitions on a
 * broker, the others can therefore wait 250 ms longer.
 */
const IDLE_MS_PER_PARTITION = 0.25
const MAX_IDLE_MS = 250

export class PartitionRotation {
  #size = Infinity
  /** Index of the partition where the next subset starts. */
  #from = 0
  /** Partitions that have returned no records since `#responses` was last reset. */
  #silent = new Set<string>()
  #responses = 0
  readonly #lagging = new LaggingPartitions()
  #isRotating = false
  #idleUntilMs = 0

  /** True if the last fetch omitted partitions, which may have records. */
  get isRotating(): boolean {
    return this.#isRotating
  }

  /** The partitions for the next fetch. `nowMs` is monotonic. */
  next(ready: ReadonlyMap<string, TopicIdPartition>, nowMs: number): PartitionSubset {
    if (this.#responses >= PROBE_INTERVAL) {
      const silent = new Map([...ready].filter(([key]) => this.#silent.has(key)))
      if (silent.size > 0) return { partitions: silent, isPartial: true, of: "silent" }
    }
    const lagging = this.#lagging.next(ready, nowMs < this.#idleUntilMs)
    if (lagging.size > 0) return { partitions: lagging, isPartial: true, of: "behind" }
    const partitions = this.#lagging.others(this.#nextSubset(ready))
    return { partitions, isPartial: partitions.size < ready.size }
  }

  #nextSubset(ready: ReadonlyMap<string, TopicIdPartition>): ReadonlyMap<string, TopicIdPartition> {
    if (this.#size >= ready.size) return ready
    const all = [...ready]
    const from = this.#from % all.length
    return new Map([...all.slice(from), ...all.slice(0, from)].slice(0, this.#size))
  }

  /** Adjusts the rotation after a response. */
  onResponse(
    ready: ReadonlyMap<string, TopicIdPartition>,
    requested: PartitionSubset,
    response: FetchSummary,
    nowMs: number
  ): void {
    const { returned, maxBytes } = response
    if (this.#responses === 0 && returned.length > 0) this.#silent = new Set(ready.keys())
    for (const { key } of returned) this.#silent.delete(key)
    if (requested.of === "silent") {
      this.#lagging.onProbeResponse(ready, returned, maxBytes)
      this.#responses = returned.length === 0 ? 0 : PROBE_INTERVAL - SHORT_PROBE_INTERVAL
      return
    }
    if (returned.length > 0) this.#responses = (this.#responses + 1) % (PROBE_INTERVAL + 1)
    if (requested.of === "behind") return this.#lagging.onDedicatedResponse(ready, requested.partitions, response)
    // Lagging partitions get dedicated fetches, so their batch sizes do not limit the subset.
    const [first, ...others] = returned.filter(({ key }) => !this.#lagging.has(key))
    this.#lagging.onResponse(ready, requested.partitions, returned, maxBytes)
    // The subset's size, including lagging partitions that were omitted from it.
    const size = Math.min(this.#size, ready.size)
    this.#isRotating = size < ready.size
    const full = isFull(returned, maxBytes)
    this.#idleUntilMs = full || this.#isRotating ? 0 : nowMs + Math.min(MAX_IDLE_MS, size * IDLE_MS_PER_PARTITION)
    if (first !== undefined) {
      const largest = others.reduce((a, b) => b.batchBytes > a.batchBytes ? b : a, first)
      if (largest.batchBytes > maxBytes / size) {
        this.#size = Math.max(1, Math.floor(maxBytes / largest.batchBytes))
        this.#isRotating = this.#size < ready.size
        this.#idleUntilMs = 0
        // Continue from the partition with the largest batch, or after it if it has just had its turn.
        this.#from = [...ready.keys()].indexOf(largest.key) + (requested.isPartial ? 1 : 0)
        return
      }
      if (full && returned.length > PARTITIONS_PER_RESPONSE) {
        // Shrink the subset only halfway, because fewer partitions may not fill a response. Round each partition's bytes up
        // to whole batches.
        const share = maxBytes / Math.floor(size * Math.sqrt(PARTITIONS_PER_RESPONSE / returned.length))
        const batch = Math.max(1, largest.batchBytes)
        this.#size = Math.max(1, Math.floor(maxBytes / (batch * Math.ceil(share / batch))))
        this.#from += size
        return
      }
    }
    if (!requested.isPartial) return
    this.#from += size
    if (!full) this.#size = 2 * size
  }
}
