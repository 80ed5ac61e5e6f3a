/** The figures of one run, and how they are computed from samples. */

export interface Throughput {
  readonly mbPerSecond: number
  readonly cpuSecondsPerGb: number
  /** Of both clusters. Absent if the benchmark did not start the brokers. */
  readonly brokerSecondsPerGb?: number
  /** The length of the measuring window. */
  readonly seconds: number
  readonly peakMb: number
}

export interface Latency {
  readonly medianMs: number
  readonly p99Ms: number
  readonly cores: number
  readonly peakMb: number
  /** Absent if the benchmark did not start the brokers. */
  readonly brokers?: BrokerCost
}

/** Bytes are per mirrored record. */
export interface BrokerCost {
  /** Both clusters, including their work for the benchmark's own producer and consumer. */
  readonly cores: number
  /** The target topic, including its markers. */
  readonly targetBytes: number
  /** The mirror's and Kafka's internal topics, on both clusters. */
  readonly internalBytes: number
}

export type Figures = Throughput | Latency

export interface Sample {
  readonly atMs: number
  readonly cpuSeconds: number
  readonly brokerSeconds?: number
  /** The sum of the target's end offsets. It includes transaction markers, which are spread evenly over a run. */
  readonly offsets: number
}

/** The measuring window, as fractions of the backlog. It leaves out startup, and the wait for the last linger or commit. */
const WINDOW = { from: 0.2, to: 0.99 }

export class RunTooShort extends Error {}

/** `bytes` is the size of all values of the backlog. */
export const computeThroughput = (samples: ReadonlyArray<Sample>, bytes: number): Omit<Throughput, "peakMb"> => {
  const total = samples.at(-1)?.offsets ?? 0
  const inside = samples.filter(({ offsets }) => offsets >= total * WINDOW.from && offsets < total * WINDOW.to)
  const [first, last] = [inside[0], inside.at(-1)]
  if (first === undefined || last === undefined || first.offsets === last.offsets) {
    throw new RunTooShort("the run was too short to measure; raise --size")
  }
  const copied = bytes * (last.offsets - first.offsets) / total
  const seconds = (last.atMs - first.atMs) / 1000
  const brokerSeconds = (last.brokerSeconds ?? Number.NaN) - (first.brokerSeconds ?? Number.NaN)
  return {
    mbPerSecond: copied / 1e6 / seconds,
    cpuSecondsPerGb: (last.cpuSeconds - first.cpuSeconds) / (copied / 1e9),
    ...!Number.isNaN(brokerSeconds) && { brokerSecondsPerGb: brokerSeconds / (copied / 1e9) },
    seconds
  }
}

/** Interpolates between the two nearest values, so the median of two is their mean. */
export const percentile = (values: ReadonlyArray<number>, fraction: number): number => {
  const sorted = values.toSorted((a, b) => a - b)
  const rank = (sorted.length - 1) * fraction
  const [below = Number.NaN, above = Number.NaN] = [sorted[Math.floor(rank)], sorted[Math.ceil(rank)]]
  return below + (above - below) * (rank % 1)
}

export const median = (values: ReadonlyArray<number>): number => percentile(values, 0.5)
