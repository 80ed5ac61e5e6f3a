/** Reports the paths of MaskJson that match nothing. A record may lack a field, so a mistyped path is not an error. */
import { Effect } from "effect"
import { poll } from "../../../kafka/wire/poll.ts"
import { pluralize } from "../../../util/plural.ts"
import type { UnmatchedPath } from "./transform.ts"

/** A running flow warns once it has read this many values. */
const WARN_AFTER_RECORDS = 1_000
const CHECK_INTERVAL_MS = 10_000

export const describeUnmatched = ({ path, records, transform }: UnmatchedPath, noun: string): string =>
  `transform "${transform}" masked nothing at the path ${path}, which matched no field in ${pluralize(records, noun)}`

export const suggestCorrection = ({ transform }: UnmatchedPath): string =>
  `Unless the field is rare, correct its spelling and case in transforms.${transform}.fields`

export const warnOfUnmatched = Effect.fnUntraced(function*(listUnmatched: () => ReadonlyArray<UnmatchedPath>) {
  const unmatched = yield* poll(Effect.sync(listUnmatched), {
    intervalMs: CHECK_INTERVAL_MS,
    until: (paths) => paths.every(({ records }) => records >= WARN_AFTER_RECORDS)
  })
  for (const path of unmatched) {
    yield* Effect.logWarning(`${describeUnmatched(path, "record")}. ${suggestCorrection(path)}`)
  }
})
