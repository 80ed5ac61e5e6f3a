/**
 * The part of `--until-caught-up` that looks for missed tombstones in derived copies. Such a copy is often refreshed less often than
 * its source cleans tombstones, and no failover check runs in between. A comparison decides, so that a late run fails only if the
 * copy really has deleted keys.
 */
import { Effect } from "effect"
import { findMissedTombstones, mayHaveDeletedKeys, reportComparedKeys } from "../checks/failover/keyFindings.ts"
import { describeFinding } from "../flow/findings/finding.ts"
import { planTombstoneCheck } from "../flow/state/comparisons.ts"
import { makeProcessedReader } from "../progress/lag/processedOffsets.ts"
import { mayDeriveKeys } from "../sync/configs/keyRelation.ts"
import { type CompactedTopic, isMirrored, readCompactedTopics, renewCheck } from "../sync/configs/tombstones.ts"
import { toCheck } from "../sync/keys/compareLogs.ts"
import { compareDerivedCopy } from "../sync/keys/derivedCopy.ts"
import { Clusters, Control, Flow, Topics } from "./services.ts"

/** Call it when the lanes start. The step runs once they have caught up, and returns what the run has missed. */
export const makeDeletedKeysStep = Effect.gen(function*() {
  const { config, flow, log, state } = yield* Flow
  const { controlLog } = yield* Control
  const { topics } = yield* Topics
  const clusters = yield* Clusters
  const parts = { config, flow, clusters, readProcessed: yield* makeProcessedReader({ clusters, flow }) }
  const read = Effect.suspend(() =>
    readCompactedTopics(parts, controlLog.cached(), topics.list.filter((topic) => mayDeriveKeys(flow, topic)))
  )
  const samples = new Map((yield* Effect.orElseSucceed(read, () => [])).map((topic) => [topic.sourceId, topic]))

  const compare = Effect.fnUntraced(function*(topic: CompactedTopic) {
    log("info", `comparing the keys of ${topic.source}, because its tombstones may have expired since the last run`)
    const check = toCheck(topic, yield* compareDerivedCopy(parts, controlLog.cached(), topic))
    yield* controlLog.write([planTombstoneCheck(topic.source, check)])
    const { deletedKeys } = check
    return deletedKeys === 0 ? [] : [describeFinding(reportComparedKeys(config.path, flow, topic, deletedKeys))]
  })

  const renew = (topic: CompactedTopic) => {
    const sample = samples.get(topic.sourceId)
    const check = sample !== undefined && isMirrored(state, sample) ? renewCheck(topic, sample) : null
    return controlLog.write(check === null ? [] : [planTombstoneCheck(topic.source, check)])
  }

  const review = Effect.fnUntraced(function*(topic: CompactedTopic) {
    if (topic.keys === "derived" && mayHaveDeletedKeys(topic)) return yield* compare(topic)
    // Nothing can show whether an untraceable copy has missed one, so that does not fail every run.
    for (const finding of findMissedTombstones(config.path, flow, [topic])) log("warn", describeFinding(finding))
    yield* renew(topic)
    return []
  })

  const toMissed = (what: string) => ({ message }: { readonly message: string }) =>
    Effect.succeed([`${what} may have missed tombstones, and the keys could not be compared: ${message}`])

  const reviewAll = Effect.flatMap(
    read,
    (all) => Effect.forEach(all, (topic) => Effect.catch(review(topic), toMissed(topic.target)))
  )
  return Effect.catch(Effect.map(reviewAll, (missed) => missed.flat()), toMissed("the copies"))
})
