/** Adds to the reports the keys that a purge has removed from a compacted source topic, and that its copy still has. */
import { Effect } from "effect"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { KeyedFlow } from "../../sync/configs/tombstones.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { comparePurgedKeys } from "../session/keys/purgedKeys.ts"
import { formatKey } from "./lastValues.ts"
import { LISTED, type VerifiedPartition } from "./report.ts"

const DELETED_KEYS = "the source has deleted keys that the target still has. onceover keys prints how to remove them"

/** Once the keys are compared, the copy's older records are like any others that only one log cleaner has removed. */
const omitKept = ({ deletableEnd: _, onlyOnTarget, ...report }: VerifiedPartition): VerifiedPartition => {
  const { expired, kept = 0 } = onlyOnTarget ?? {}
  return {
    ...report,
    explained: { ...report.explained, removedOnSource: report.explained.removedOnSource + kept },
    ...expired !== undefined && { onlyOnTarget: { expired } }
  }
}

const addKeys = (report: VerifiedPartition, keys: ReadonlyArray<Buffer>): VerifiedPartition => {
  if (keys.length === 0) return report
  const listed = keys.slice(0, LISTED)
    .map((key) => ({ key: formatKey(key), sourceOffset: null, targetOffset: null }))
  // The comparison may have found some of them, and has listed those with their offsets.
  const known = new Set(report.staleKeys.map(({ key }) => key))
  const further = listed.filter(({ key }) => !known.has(key))
  return {
    ...report,
    equal: false,
    stale: report.stale + keys.length - (listed.length - further.length),
    deletedKeys: keys.length,
    staleKeys: [...report.staleKeys, ...further].slice(0, LISTED),
    notes: [...report.notes, DELETED_KEYS]
  }
}

/** `checks` are the control records that spare a later comparison. */
export const addPurgedKeys = Effect.fnUntraced(function*(
  parts: KeyedFlow,
  records: ControlRecords,
  topics: ReadonlyArray<MirroredTopic>,
  reports: ReadonlyArray<VerifiedPartition>
) {
  const purged = new Set(reports.flatMap(({ onlyOnTarget, sourceTopics }) => onlyOnTarget?.kept ? sourceTopics : []))
  const selected = topics.filter(({ source }) => purged.has(source))
  const { checks, deletedKeys } = yield* comparePurgedKeys(parts, records, selected)
  const partitions = reports.map((report) => {
    const own = deletedKeys.get(report.sourceTopics.join())?.filter(({ partition }) => partition === report.partition)
    return own === undefined ? report : addKeys(omitKept(report), own.map(({ key }) => key))
  })
  return { checks, partitions }
})
