/** Parses the options of `onceover verify`. */
import { compilePatterns, parsePattern } from "../config/pattern.ts"
import type { Bound, VerifyOptions } from "../commands/verify/options.ts"
import { type Options, reject } from "./arguments.ts"

export const BOUND_ALLOWED = "a source offset, or a time such as 2026-01-31 or 2026-01-31T12:00:00Z"
const TIME = /^\d{4}-\d{2}-\d{2}([T ]\d{2}:\d{2}(:\d{2}(\.\d+)?)?(Z|[+-]\d{2}:?\d{2})?)?$/

/** Returns null if the text is neither an offset nor a time. A time without a zone is UTC. */
export const parseBound = (text: string): Bound | null => {
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) }
  if (!TIME.test(text)) return null
  const zoned = text.length <= 10 || /(Z|[+-]\d{2}:?\d{2})$/.test(text) ? text : `${text}Z`
  const timeMs = Date.parse(zoned.replace(" ", "T"))
  if (Number.isNaN(timeMs)) return null
  // Date.parse reads February 30 as a day in March.
  const day = text.slice(0, 10)
  return new Date(day).toISOString().startsWith(day) ? { timeMs } : null
}

const isEmptyRange = (from: Bound, to: Bound): boolean =>
  "offset" in from ? "offset" in to && from.offset >= to.offset : "timeMs" in to && from.timeMs >= to.timeMs

const parseSample = (text: string): number | null => /^[1-9]\d{0,8}$/.test(text) ? Number(text) : null

export const parseVerifyOptions = ({ has, read, text }: Options): VerifyOptions => {
  const [from, to] = [read("from", BOUND_ALLOWED, parseBound), read("to", BOUND_ALLOWED, parseBound)]
  if (from !== null && to !== null && isEmptyRange(from, to)) reject("--from must be before --to")
  if (has("incremental") && (from ?? to) !== null) reject("--incremental cannot be combined with --from or --to")
  const topics = text("topics")
  const pattern = topics === null ? null : parsePattern(topics)
  if (pattern !== null && !pattern.ok) return reject(`--topics ${JSON.stringify(topics)} ${pattern.why}`)
  return {
    flow: text("flow"),
    topics: pattern === null ? null : compilePatterns([pattern.source]),
    from,
    to,
    sample: read("sample", "a number of partitions of each topic, 1 or more", parseSample),
    ...has("incremental") ? { incremental: { stores: true } } : {}
  }
}
