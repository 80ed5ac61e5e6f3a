/** Bounds the log lines of something that can happen for every record. */
import { pluralize } from "./plural.ts"

export interface LogLimit {
  /** The most lines in one interval. */
  readonly lines: number
  readonly intervalMs: number
}

/** For records that fail. A few lines show what is wrong, and the metrics count all. */
export const FAILURE_LINES: LogLimit = { lines: 10, intervalMs: 60_000 }

/** Returns a function to call before each line. Its result is null if the line must be left out, and otherwise the line's end. */
export const limitLines = ({ intervalMs, lines }: LogLimit): (nowMs: number) => string | null => {
  let startMs = -Infinity
  let logged = 0
  let omitted = 0
  return (nowMs) => {
    if (Math.abs(nowMs - startMs) >= intervalMs) {
      startMs = nowMs
      logged = 0
    }
    if (logged === lines) {
      omitted++
      return null
    }
    logged++
    const end = omitted === 0 ? "" : ` (after ${pluralize(omitted, "such line")} that the log has left out)`
    omitted = 0
    return end
  }
}
