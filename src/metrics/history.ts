/**
 * The last 15 minutes of each flow at 5-second intervals, for the web page's plots. The service keeps them so that they survive a page
 * reload. Memory is bounded at 180 points per flow.
 */
import { Clock, Effect } from "effect"

/** Seconds between two points. */
export const STEP_SECONDS = 5
/** 15 minutes. */
export const MAX_POINTS = 180

/** A sample of a flow's totals and lag. */
export interface FlowSample {
  readonly flow: string
  /** Totals since the process started. */
  readonly records: number
  readonly bytes: number
  /** The rate of the whole flow, if other processes run it too. */
  readonly recordsPerSecond?: number
  /** The lag of all partitions in records, or null if none is known. */
  readonly lag: number | null
}

export interface FlowHistory {
  readonly name: string
  /** One value for each of `times`, or null where the flow has no sample. */
  readonly recordsPerSecond: ReadonlyArray<number | null>
  readonly bytesPerSecond: ReadonlyArray<number | null>
  readonly lag: ReadonlyArray<number | null>
}

/** The response of /history: one array per series, oldest first. */
export interface HistoryDocument {
  readonly stepSeconds: number
  /** Milliseconds since 1970 at the end of each step. */
  readonly times: ReadonlyArray<number>
  readonly flows: ReadonlyArray<FlowHistory>
}

interface Point {
  readonly atMs: number
  readonly flows: ReadonlyMap<string, readonly [records: number, bytes: number, lag: number | null]>
}

const MILLIS = 1000
/** Rounds to one decimal, which is all that a plot can show. */
const rounded = (n: number): number => Math.round(n * 10) / 10

export class History {
  readonly #points: Array<Point> = []
  #last: { readonly atMs: number; readonly readings: ReadonlyMap<string, FlowSample> } | null = null

  /** Adds a sample of all flows. The first call adds no point, because a rate needs two samples. */
  add(atMs: number, readings: ReadonlyArray<FlowSample>): void {
    const before = this.#last
    this.#last = { atMs, readings: new Map(readings.map((reading) => [reading.flow, reading])) }
    if (before === null || atMs <= before.atMs) return
    const seconds = (atMs - before.atMs) / MILLIS
    const flows = new Map<string, readonly [number, number, number | null]>()
    for (const { bytes, flow, lag, records, recordsPerSecond } of readings) {
      const then = before.readings.get(flow)
      if (then === undefined) continue
      const rate = (now: number, past: number): number => rounded(Math.max(0, now - past) / seconds)
      const ofRecords = recordsPerSecond === undefined ? rate(records, then.records) : rounded(recordsPerSecond)
      flows.set(flow, [ofRecords, rate(bytes, then.bytes), lag])
    }
    this.#points.push({ atMs, flows })
    if (this.#points.length > MAX_POINTS) this.#points.shift()
  }

  document(): HistoryDocument {
    const names = new Set(this.#points.flatMap((point) => [...point.flows.keys()]))
    const column = (name: string, n: 0 | 1 | 2) => this.#points.map((point) => point.flows.get(name)?.[n] ?? null)
    return {
      stepSeconds: STEP_SECONDS,
      times: this.#points.map((point) => point.atMs),
      flows: [...names].map((name) => ({
        name,
        recordsPerSecond: column(name, 0),
        bytesPerSecond: column(name, 1),
        lag: column(name, 2)
      }))
    }
  }
}

/** Takes a sample every 5 seconds until interrupted. `read` must not block. */
export const recordHistory = (
  history: History,
  read: (wallMs: number) => ReadonlyArray<FlowSample>
): Effect.Effect<never> =>
  Effect.gen(function*() {
    const wallMs = yield* Clock.currentTimeMillis
    history.add(wallMs, read(wallMs))
    yield* Effect.sleep(STEP_SECONDS * MILLIS)
  }).pipe(Effect.forever)
