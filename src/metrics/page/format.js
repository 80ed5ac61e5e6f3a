/** Formats numbers and times for display. Does not use the DOM. */

const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 })
const short = new Intl.NumberFormat("en-US", { notation: "compact", maximumSignificantDigits: 3 })
const fine = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 2 })

/** @param {number | null} n */
export const count = (n) => n === null ? "unknown" : whole.format(n)

/** Formats compactly, such as "12.2K". @param {number | null} n */
export const brief = (n) => n === null ? "unknown" : short.format(n)

/** Rates below ten keep their decimals, so a slow flow is not shown as stalled. @param {number} n */
export const rate = (n) => n > 0 && n < 10 ? fine.format(n) : whole.format(n)

const UNITS = ["B", "kB", "MB", "GB", "TB", "PB"]

/** @param {number | null} n */
export const bytes = (n) => {
  if (n === null) return "unknown"
  let unit = 0
  let value = n
  while (value >= 999.5 && unit < UNITS.length - 1) {
    value /= 1000
    unit++
  }
  return `${value < 10 && unit > 0 ? value.toFixed(1) : Math.round(value)} ${UNITS[unit]}`
}

/** Formats a duration in at most two units. @param {number} seconds */
export const span = (seconds) => {
  const s = Math.max(0, Math.floor(seconds))
  if (s < 60) return `${s} s`
  if (s < 3600) return `${Math.floor(s / 60)} min`
  if (s < 86_400) return `${Math.floor(s / 3600)} h ${Math.floor(s % 3600 / 60)} min`
  return `${Math.floor(s / 86_400)} d ${Math.floor(s % 86_400 / 3600)} h`
}

/** @param {number | null} seconds */
export const latency = (seconds) => {
  if (seconds === null) return "unknown"
  if (seconds < 1) return `${Math.max(1, Math.round(seconds * 1000))} ms`
  if (seconds < 60) return `${seconds.toFixed(1)} s`
  return span(seconds)
}

/** As in the service's summary, a flow keeps up if its records wait for less than this. */
const MAX_USUAL_LAG_SECONDS = 60

export const NO_LATENCY = "–"

/**
 * A latency is that of the last mirrored batch. Once a backlog is mirrored, or records stop, it says nothing about the present.
 * @param {{ readonly lag: number | null, readonly latencySeconds: number | null, readonly rate: number }} partition
 */
export const hasCurrentLatency = ({ lag, latencySeconds, rate: perSecond }) =>
  perSecond > 0 && (lag !== 0 || (latencySeconds ?? 0) <= MAX_USUAL_LAG_SECONDS)

/** "12:00:05". Every time on the page is in UTC, like those in the service's messages. @param {number} ms */
export const clock = (ms) => new Date(ms).toISOString().slice(11, 19)

/** "2026-01-01 12:00:05 UTC" @param {number} ms */
export const timestamp = (ms) => `${new Date(ms).toISOString().slice(0, 10)} ${clock(ms)} UTC`

/** "2026-01-01 12:00:05 UTC (4 min ago)", as in the service's own sentences. @param {number} ms @param {number} wallMs */
export const moment = (ms, wallMs) => `${timestamp(ms)} (${span((wallMs - ms) / 1000)} ago)`

/**
 * "1 flow", "2 flows".
 * @param {number} n
 * @param {string} one
 * @param {string} [several]
 */
export const counted = (n, one, several = `${one}s`) => `${whole.format(n)} ${n === 1 ? one : several}`
