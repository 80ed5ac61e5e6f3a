/** The stages that read the clusters for findings. They change nothing. */
import { Effect } from "effect"
import { listCurrentCuts } from "../../flow/state/cuts.ts"
import { findNewTopics } from "../../checks/failover/activity.ts"
import { findDuplicatedCopies } from "../../checks/failover/duplicates.ts"
import { findIrreversibleClusters } from "../session/preview/checkFailback.ts"
import { readSnapshot, readUnequal, type TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { findStrandedRecords, readStrandedTails } from "../../checks/failover/stranded.ts"
import { isComparable, toNames } from "../../checks/failover/topicInventory.ts"
import { requireKnown, toKnown } from "../../flow/findings/observed.ts"
import { asFindings } from "../runner.ts"
import type { Promotion, Stage } from "./promotion.ts"
import { readMirroredTopics } from "../session/read/mirroredTopics.ts"
import { validateMovingGroups } from "../session/send/groups.ts"
import { retranslate } from "./retranslate.ts"
import { listStoredTopics } from "../../flow/state/identities.ts"

/** No target partition may have padding. */
export const checkTarget: Stage = Effect.fnUntraced(function*({ session }, { topics }) {
  const { padded } = yield* readUnequal(session.reader, topics)
  return { findings: padded }
})

/** The operator must know before the clients move that `reverse` cannot bring them back. */
export const checkFailback: Stage = ({ flow, session }, { topics }) =>
  asFindings(
    topics.pending.length === 0
      ? Effect.succeed([])
      : Effect.flatMap(session.clusters, (clusters) => findIrreversibleClusters(flow, clusters))
  )

export const takeSnapshot: Stage<never, "snapshot"> = Effect.fnUntraced(
  function*(promotion, { topics }) {
    const { onStep, request, session } = promotion
    onStep("accounting for topics and groups")
    const first = yield* readSnapshot(session.reader, topics.scope)
    if (request.force) return { snapshot: first }
    const translate = validateMovingGroups(session, first)
    const groups = yield* retranslate(promotion, first, yield* requireKnown(first.groups), translate)
    const snapshot = { ...first, groups: toKnown(groups) }
    return { snapshot, topics: snapshot, findings: findNewTopics(topics, snapshot) }
  }
)

export const findDuplicates: Stage = ({ sender, session }, { topics }) =>
  asFindings(Effect.flatMap(sender.read, (records) => findDuplicatedCopies(session.target, topics, records)))

/** The cuts that an interrupted command has yet to store. Their stranded records must stop this one before it acts. */
const predictCuts = Effect.fnUntraced(
  function*({ flow, session, sender: { records } }: Promotion, { promoted }: TopicSnapshot) {
    const names = new Set(toNames(promoted)).difference(new Set(listCurrentCuts(records).map(({ topic }) => topic)))
    if (names.size === 0) return []
    const uncut = listStoredTopics(flow, records).filter(({ source }) => names.has(source))
    const { cutsOf } = yield* readMirroredTopics(session.target, session.flow, uncut, records)
    return uncut.flatMap((topic) => cutsOf(topic, 0))
  }
)

/** After the cut, this finds the records of a producer that wrote just after the last check. */
export const findStranded: Stage = Effect.fnUntraced(function*(promotion, { isRepeated, topics }) {
  const { config, flow, session, request, sender } = promotion
  const { source } = yield* session.clusters
  const inScope = [...topics.pending, ...topics.promoted].filter(isComparable)
  // A repeated command first finishes the interrupted one, so that the flow is fenced and the target is writable.
  const predicted = isRepeated && !request.dryRun ? [] : yield* predictCuts(promotion, topics)
  const tails = yield* readStrandedTails(source, inScope, sender.records, predicted)
  return { findings: findStrandedRecords(config.path, flow, tails) }
})
