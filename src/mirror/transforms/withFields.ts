/** What the transforms and predicates that read a record's fields share. */
import type { TopicMatches } from "../../metrics/maskCounts.ts"
import { splitList } from "../../util/text.ts"
import type { FieldRules } from "./fields/rules.ts"
import { SchemaPending } from "./fields/sourceSchemas.ts"
import type { Parameters } from "./parameters.ts"
import { copyRecord, type Header, type MirrorRecord } from "./transform.ts"

/** The distinct paths of a parameter. */
export const listPaths = ({ optional }: Parameters, setting: string): ReadonlyArray<string> => [
  ...new Set(splitList(optional(setting)))
]

export const withContent = (
  record: MirrorRecord,
  key: Buffer | null,
  value: Buffer | null,
  headers: ReadonlyArray<Header>
): MirrorRecord => ({ ...record, key, value, headers })

/** Counts the paths that `rules` match while `read` reads a record's value. A record for which it throws counts for nothing. */
export const countMatches =
  <A>(
    rules: FieldRules,
    findMatches: (topic: string) => TopicMatches,
    read: (record: MirrorRecord, value: Buffer) => A
  ) =>
  (record: MirrorRecord, value: Buffer): A => {
    const matches = rules.observer = findMatches(record.topic)
    try {
      const result = read(record, value)
      matches.endRecord()
      return result
    } catch (error) {
      matches.discardRecord()
      throw error
    }
  }

/** Calls `read` again when the schema that it needs has been looked up. Until it has its schemas, it must change nothing. */
export const waitForSchemas = <A>(read: (record: MirrorRecord) => A | Promise<A>) => {
  const attempt = (record: MirrorRecord): A | Promise<A> => {
    try {
      return read(record)
    } catch (error) {
      if (!(error instanceof SchemaPending)) throw error
      // The record's bytes are slices of a buffer that the lane may reuse meanwhile.
      const copy = copyRecord(record)
      return error.ready.then(() => attempt(copy))
    }
  }
  return attempt
}
