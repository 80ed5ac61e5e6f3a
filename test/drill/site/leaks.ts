/**
 * Invariant 33. Each secret, and each value that a masking file does not name, begins with a marker. The oracle searches all that the
 * other cluster stores for it, and all that a process prints. It knows nothing of onceover.
 */
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import type { Embedded } from "../../kit/embedded/embedded.ts"
import type { Log } from "../../kit/embedded/model/partitionLog.ts"
import type { Side } from "../clusters.ts"
import type { Violation } from "../oracle/violation.ts"

export const MARKER = "classified-"
const SECRET = `${MARKER}secret-`
export const PASSWORD = `${SECRET}password`

export const makeHashSecret = (generation: number): string => `${SECRET}for-hashes-${generation}`

/** For a value that is written on this side, and must stay there. */
export const markValue = (side: Side, value: string | number): string => `${MARKER}${side}-${value}`

const quote = (text: string, marker: string): string => text.slice(Math.max(0, text.indexOf(marker) - 80)).slice(0, 200)

export const findPrintedLeak = (text: string): Violation | null =>
  text.includes(MARKER) ? { invariant: 33, rule: "printed a hidden value", detail: quote(text, MARKER) } : null

/** The offset up to which each log has been searched. */
const searched = new WeakMap<Log, number>()

/** Also searches aborted records and internal topics. */
const readNewTexts = (log: Log): ReadonlyArray<string> => {
  const from = searched.get(log) ?? 0
  if (from === log.endOffset) return []
  searched.set(log, log.endOffset)
  return log.batches.filter(({ last, view }) => last >= from && !view.isControl)
    .flatMap(({ view }) => decodeRecords(view))
    .map(({ headers, key, value }) => [key, value, ...headers.flatMap((one) => [one.key, one.value])].join(" "))
}

export const findStoredLeak = (side: Side, { state }: Embedded): Violation | null => {
  const markers = [SECRET, markValue(side === "east" ? "west" : "east", "")]
  for (const { name, partitions } of state.topics.values()) {
    for (const text of partitions.flatMap(({ log }) => readNewTexts(log))) {
      const marker = markers.find((one) => text.includes(one))
      if (marker === undefined) continue
      return { invariant: 33, rule: "leaked a hidden value", detail: `${name} on ${side} has ${quote(text, marker)}` }
    }
  }
  return null
}
