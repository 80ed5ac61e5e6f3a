/** The series of a flow's topics and partitions, in the detail that `metrics.level` selects. */
import type { InstrumentName } from "./instruments.ts"
import { type Counter, type Gauge, type Histogram, type Labels, type Series, SeriesMap } from "./series.ts"

export type MetricsLevel = "partition" | "topic"

interface SeriesFactory {
  readonly counter: (name: InstrumentName, labels: Labels) => Counter
  readonly gauge: (name: InstrumentName, labels: Labels) => Gauge
  readonly histogram: (name: InstrumentName, labels: Labels) => Histogram
}

/** The sum of some partitions' lags. It has no series while one of them is unknown. */
class LagSum implements Series {
  readonly #create: () => Gauge
  readonly #lags: Record<number, number | null> = {}
  #gauge: Gauge | null = null
  #sum = 0
  #unknown = 0

  constructor(create: () => Gauge) {
    this.#create = create
  }

  set(partition: number, lag: number | null): void {
    const before = this.#lags[partition]
    this.#lags[partition] = lag
    this.#sum += (lag ?? 0) - (before ?? 0)
    this.#unknown += Number(lag === null) - Number(before === null)
    if (this.#unknown > 0) return this.remove()
    this.#gauge ??= this.#create()
    this.#gauge.set(this.#sum)
  }

  remove(): void {
    this.#gauge?.remove()
    this.#gauge = null
  }
}

/** The keys of the series that all partitions of a topic share, and of those that all topics share. */
const ALL_PARTITIONS = -1
const ALL_TOPICS = ""

export const makeTopicSeries = ({ counter, gauge, histogram }: SeriesFactory, flow: string, level: MetricsLevel) => {
  const isDetailed = level === "partition"
  const toKey = (partition: number): number => isDetailed ? partition : ALL_PARTITIONS
  const times = new SeriesMap((topic: string) => {
    const labels = isDetailed ? { topic } : {}
    const latency = histogram("onceover_replication_latency_seconds", labels)
    const age = histogram("onceover_record_age_seconds", labels)
    return { latency, age, remove: () => [latency, age].forEach((one) => one.remove()) }
  })
  const mirrored = new SeriesMap((topic: string) =>
    new SeriesMap((key: number) => {
      const labels = isDetailed ? { flow, topic, partition: String(key) } : { flow, topic }
      const records = counter("onceover_records_mirrored_total", labels)
      const bytes = counter("onceover_bytes_mirrored_total", labels)
      return { labels, records, bytes, remove: () => [records, bytes].forEach((one) => one.remove()) }
    })
  )
  const lags = new SeriesMap((topic: string) =>
    new SeriesMap((key: number) => new LagSum(() => gauge("onceover_lag_records", mirrored.get(topic).get(key).labels)))
  )
  const all = [times, mirrored, lags]
  return {
    /** A topic's two histograms are as large as the other series of 16 partitions, so they are one level coarser. */
    getHistograms: (topic: string) => times.get(isDetailed ? topic : ALL_TOPICS),
    getCounters: (topic: string, partition: number) => mirrored.get(topic).get(toKey(partition)),
    /** Null: the lag is unknown. */
    setLag: (topic: string, partition: number, lag: number | null): void =>
      lags.get(topic).get(toKey(partition)).set(partition, lag),
    removeLags: (): void => lags.remove(),
    delete: (topic: string): void => all.forEach((byTopic) => byTopic.delete(topic)),
    remove: (): void => all.forEach((byTopic) => byTopic.remove())
  }
}
