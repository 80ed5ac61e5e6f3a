/** A compacted copy that has records from below its source's log start may have keys that the source no longer has. */
import { Effect } from "effect"
import type { ControlRecord, ControlRecords } from "../../../flow/control/recordKind.ts"
import { mayHaveDeletedKeys } from "../../../checks/failover/keyFindings.ts"
import { type KeyedFlow, readCompactedTopics } from "../../../sync/configs/tombstones.ts"
import type { PlacedKey } from "../../../sync/keys/compareLogs.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { compareKeys, readKeyContext } from "./compareKeys.ts"
import { planTombstoneCheck } from "../../../flow/state/comparisons.ts"

/**
 * Returns, for each of the topics whose keys can be compared, the keys that only the copy has. It reads no topic whose
 * keys were found equal since its last purge. `checks` are the control records that store that.
 */
export const comparePurgedKeys = Effect.fnUntraced(
  function*(parts: KeyedFlow, records: ControlRecords, topics: ReadonlyArray<MirroredTopic>) {
    const tracked = topics.length === 0 ? [] : yield* readCompactedTopics(parts, records, topics)
    const compacted = tracked.filter(({ keys }) => keys !== "untraceable")
    const doubtful = compacted.filter(mayHaveDeletedKeys)
    const context = yield* readKeyContext(parts, records, doubtful)
    const deletedKeys = new Map<string, ReadonlyArray<PlacedKey>>(
      compacted.map(({ source }) => [source, []])
    )
    const checks: Array<ControlRecord> = []
    for (const topic of doubtful) {
      const { check, deleted } = yield* compareKeys(context, topic)
      deletedKeys.set(topic.source, deleted)
      checks.push(planTombstoneCheck(topic.source, check))
    }
    return { checks, deletedKeys }
  }
)
