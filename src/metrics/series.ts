/**
 * Counters, gauges and histograms backed by plain fields. They are registered in Effect's metric registry, which PrometheusMetrics
 * formats.
 *
 * Metric.update is too slow here: it looks up the series by its labels on every call, and takes one histogram observation at a time.
 * Here an update is an addition, and one observation can cover a whole batch.
 *
 * Note: registerUnsafe, the registry's entries and Prometheus formatting are unstable in Effect 4, so a minor release may change them.
 * That is why package.json accepts only the patches of one minor release.
 */
import { Context, Metric } from "effect"
import { findFirstIndex } from "../util/binarySearch.ts"

export type Labels = Readonly<Record<string, string>>

export interface Series {
  readonly remove: () => void
}
export interface Counter extends Series {
  /** Ignores negative values and NaN, because a counter never decreases. */
  readonly add: (n: number) => void
  readonly value: () => number
}
export interface Gauge extends Series {
  readonly set: (value: number) => void
}
export interface Histogram extends Series {
  /** Records `value` `weight` times. */
  readonly observe: (value: number, weight?: number) => void
}

/** Seconds, from 1 ms to about 17 minutes, doubling. */
const SECONDS: ReadonlyArray<number> = Metric.exponentialBoundaries({ start: 0.001, factor: 2, count: 21 })

const noop = (): void => {}

/**
 * A counter or gauge that is its own registry entry. Each of up to ten thousand partitions has three series, and those created by
 * Metric.registerUnsafe take several times as much memory.
 */
abstract class PlainSeries<State> implements Metric.Metric.Metadata<number, State>, Metric.Metric.Hooks<number, State> {
  abstract readonly type: "Counter" | "Gauge"
  readonly id: string
  readonly description: string
  readonly attributes: Labels
  protected current = 0
  readonly #registry: Metric.MetricRegistry

  constructor(context: Context.Context<never>, name: string, help: string, labels: Labels) {
    const more = Context.get(context, Metric.CurrentMetricAttributes)
    this.id = name
    this.description = help
    this.attributes = Object.keys(more).length === 0 ? labels : { ...labels, ...more }
    this.#registry = Context.get(context, Metric.MetricRegistry)
    this.#registry.set(this.#key(), this)
  }

  /** Prometheus rejects a scrape that repeats a name with the same labels. */
  #key(): string {
    return JSON.stringify([this.id, ...Object.values(this.attributes)])
  }

  get hooks(): this {
    return this
  }
  abstract get(): State
  // Effect's Metric.update would call these hooks, but only the owner writes to these series.
  update(): void {}
  modify(): void {}

  value(): number {
    return this.current
  }
  remove(): void {
    const key = this.#key()
    if (this.#registry.get(key) === this) this.#registry.delete(key)
  }
}

class PlainCounter extends PlainSeries<Metric.CounterState<number>> implements Counter {
  readonly type = "Counter"
  add(n: number): void {
    if (n > 0) this.current += n
  }
  get(): Metric.CounterState<number> {
    return { count: this.value(), incremental: true }
  }
}

class PlainGauge extends PlainSeries<Metric.GaugeState<number>> implements Gauge {
  readonly type = "Gauge"
  set(value: number): void {
    this.current = value
  }
  get(): Metric.GaugeState<number> {
    return { value: this.value() }
  }
}

const isWithin = (boundaries: ReadonlyArray<number>, bucket: number, value: number): boolean =>
  value <= (boundaries[bucket] as number)

const makeHistogram = (context: Context.Context<never>, name: string, help: string, labels: Labels): Histogram => {
  const counts = new Float64Array(SECONDS.length + 1)
  const state = { count: 0, sum: 0, min: 0, max: 0 }
  const series = Metric.registerUnsafe(
    Metric.histogram(name, { description: help, attributes: labels, boundaries: SECONDS }),
    context,
    {
      get: () => {
        let cumulated = 0
        return {
          ...state,
          buckets: SECONDS.map((boundary, i): [number, number] => [boundary, cumulated += counts[i] as number])
        }
      },
      update: noop,
      modify: noop
    }
  )
  const observe = (value: number, weight = 1): void => {
    if (!(weight > 0) || !Number.isFinite(value)) return
    const bucket = findFirstIndex(SECONDS, 0, SECONDS.length, value, isWithin)
    counts[bucket] = (counts[bucket] as number) + weight
    state.min = state.count === 0 ? value : Math.min(state.min, value)
    state.max = state.count === 0 ? value : Math.max(state.max, value)
    state.count += weight
    state.sum += value * weight
  }
  return { observe, remove: () => series.remove() }
}

/**
 * Creates series in the Metric.MetricRegistry of `context`, which defaults to the process-wide registry. A series replaces an
 * earlier one with the same name and labels. The value of an observed series is read at each scrape.
 */
export const makeSeries = (context: Context.Context<never>) => ({
  counter: (name: string, help: string, labels: Labels): Counter => new PlainCounter(context, name, help, labels),
  gauge: (name: string, help: string, labels: Labels): Gauge => new PlainGauge(context, name, help, labels),
  histogram: (name: string, help: string, labels: Labels): Histogram => makeHistogram(context, name, help, labels),
  observedGauge: (name: string, help: string, labels: Labels, value: () => number): Series =>
    Object.assign(new PlainGauge(context, name, help, labels), { value }),
  observedCounter: (name: string, help: string, labels: Labels, value: () => number): Series =>
    Object.assign(new PlainCounter(context, name, help, labels), { value })
})

/** Series by key, such as a topic name. Each is created at first use. */
export class SeriesMap<K, S extends Series> implements Series {
  readonly #all = new Map<K, S>()
  readonly #create: (key: K) => S

  constructor(create: (key: K) => S) {
    this.#create = create
  }

  get(key: K): S {
    let series = this.#all.get(key)
    if (series === undefined) this.#all.set(key, series = this.#create(key))
    return series
  }

  values(): Iterable<S> {
    return this.#all.values()
  }

  delete(key: K): void {
    this.#all.get(key)?.remove()
    this.#all.delete(key)
  }

  /** Removes the series of all other keys. */
  retain(keys: { readonly has: (key: K) => boolean }): void {
    for (const key of this.#all.keys()) if (!keys.has(key)) this.delete(key)
  }

  remove(): void {
    this.retain(new Set())
  }
}
