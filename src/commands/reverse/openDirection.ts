/** Opens the opposite direction for what the old one has closed. */
import { Effect } from "effect"
import {
  type BothDirections,
  getSelectionTurn,
  hasSelection,
  isSelectionUnopened,
  listClosedTopics,
  listUnopened,
  planEndOfWait,
  planSelectionMove
} from "../../flow/state/directions.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { isApplicationTopic } from "../../topics/adoption.ts"
import { setPaused } from "../operate/pause.ts"
import { replayTopic } from "../operate/replay.ts"
import type { PlannedReversal, Reversal, ReversalStage } from "./reversal.ts"
import { listOpening } from "./plan.ts"
import { prepareDirection } from "../session/send/prepareDirection.ts"
import type { Direction } from "../../flow/state/commandRecords.ts"
import { listStoredTopics, planForgetting } from "../../flow/state/identities.ts"
import { listAwaitingReplay, planAbandonment, planOpenTopics, planUnpausing } from "../../flow/state/flowCommands.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { findDirectTargetId } from "../../flow/state/routes.ts"

/** The topics that are closed in the opening direction, although the old one has dropped them or never had them. */
const listAbandoned = ({ flow }: Reversal, both: BothDirections): ReadonlySet<string> => {
  const { oppositeRecords, records } = both
  const inUse = new Set([
    ...listStoredTopics(flow, records).map(({ source }) => source),
    ...listUnopened(both).keys(),
    ...listUnopened({ records: oppositeRecords, oppositeRecords: records }).keys()
  ])
  return new Set(listClosedTopics(oppositeRecords)).difference(inUse)
}

/**
 * A new copy of a topic that the direction has mirrored before needs a replay, because its ledger lists the records as done. The
 * plan's records decide that: if the direction has adopted the topic since, it is making the new copy already.
 */
const needsReplay = ({ plan }: PlannedReversal, topic: string, { partitions, topicId }: Direction): boolean =>
  partitions.length === 0 && findDirectTargetId(plan.inventory.oppositeRecords, topic, topicId) !== undefined

/** Call it after the config sync. Until then, the new standby deletes records by the limits that it had as the primary. */
const addLogStarts = Effect.fnUntraced(function*(standby: Cluster, directions: ReadonlyMap<string, Direction>) {
  const continued = [...directions].flatMap(([topic, { partitions }]) => partitions.length > 0 ? [topic] : [])
  const starts = yield* listStartOffsets(standby, yield* findTopics(standby, continued))
  const addTo = (topic: string, direction: Direction): Direction => ({
    ...direction,
    partitions: direction.partitions.map((opening, partition) => {
      const startAtOpening = starts.get(partitionName(topic, partition)) ?? 0
      return startAtOpening > (opening.targetStart ?? 0) ? { ...opening, startAtOpening } : opening
    })
  })
  return new Map([...directions].map(([topic, direction]) => [topic, addTo(topic, direction)]))
})

const planOpening = (
  reversal: PlannedReversal,
  prepared: ReadonlyMap<string, Direction>,
  records: ControlRecords,
  version: number
) => {
  const { opposite, request, sender } = reversal
  const both = { records: sender.records, oppositeRecords: records }
  const unopened = listUnopened(both)
  const due = [...prepared].filter(([topic]) => unopened.has(topic))
    .map(([topic, direction]) => ({ topic, direction, awaitsReplay: needsReplay(reversal, topic, direction) }))
  const takesSelection = request.topics === null && isSelectionUnopened(both)
  const getsTopicsBack = request.topics === null && due.length > 0 && hasSelection(opposite.flow, records)
  // A later record replaces an earlier one with the same key.
  return [
    ...new Map([
      ...takesSelection || getsTopicsBack
        ? planUnpausing(records, (topic) => isApplicationTopic(opposite.flow, topic))
        : [],
      ...planOpenTopics(records, due, version),
      ...takesSelection ? [planSelectionMove(getSelectionTurn(sender.records), true)] : [],
      ...takesSelection ? [...listAbandoned(reversal, both)].flatMap(planAbandonment) : []
    ])
  ]
}

/** The topic has opened paused, so that no new record precedes the replayed ones. */
const copyAgain = Effect.fnUntraced(
  function*({ config, onStep, opposite: { flow: { name: flow }, sender } }: Reversal, topic: string) {
    onStep(`starting a new copy of ${topic}`)
    yield* replayTopic(config, {
      command: "replay",
      flow,
      topic,
      partition: null,
      from: "earliest",
      generation: null,
      yes: true
    })
    yield* setPaused(config, "resume", { flow, topics: [topic] })
    const changes = yield* sender.order((records) => Effect.succeed(planEndOfWait(records, topic)))
    yield* sender.write(changes)
  }
)

/** Once this has succeeded, the direction is open. */
export const openDirection: ReversalStage = Effect.fnUntraced(function*(reversal) {
  const { opposite, plan, request, sender } = reversal
  const topics = listOpening(plan)
  reversal.onStep(`opening flow ${opposite.flow.name}`)
  const both = { records: yield* sender.read, oppositeRecords: yield* opposite.sender.read }
  const unopened = new Map([...listUnopened(both)].filter(([topic]) => topics.includes(topic)))
  yield* prepareDirection(opposite.session, unopened)
  if (request.topics === null && isSelectionUnopened(both)) {
    const abandoned = listAbandoned(reversal, both)
    yield* opposite.sender.write(planForgetting(both.oppositeRecords, (topic) => abandoned.has(topic)))
  }
  const prepared = yield* addLogStarts(opposite.session.reader.target, unopened)
  const changes = yield* opposite.sender.order((records, version) =>
    Effect.succeed(planOpening(reversal, prepared, records, version))
  )
  return { opened: changes }
})

/** Waits for the running processes, and starts the new copies. */
export const confirmOpening: ReversalStage = Effect.fnUntraced(function*(reversal, { opened = [], processes = [] }) {
  const { opposite: { sender }, plan } = reversal
  const sent = yield* sender.send(opened)
  const topics = listOpening(plan)
  const waiting = listAwaitingReplay({ oppositeRecords: sender.records })
  for (const topic of waiting.filter((one) => topics.includes(one))) yield* copyAgain(reversal, topic)
  return { processes: [...new Set([...processes, ...sent.processes])] }
})
