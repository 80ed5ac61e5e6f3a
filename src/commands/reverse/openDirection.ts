/** Opens the opposite direction for what the old one has closed. */
import { Effect } from "effect"
import { type Direction, hasSelection } from "../../flow/state/directions.ts"
import { planStates, readCommands } from "../../flow/state/flowCommands.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import {
  DirectionRecord,
  PauseRecord,
  PromotedRecord,
  SelectionRecord,
  StrandedRecord
} from "../../flow/state/commandRecords.ts"
import { SourceTopicRecord } from "../../flow/control/controlRecords.ts"
import { TargetIdRecord } from "../../flow/state/topicRecords.ts"
import { isApplicationTopic } from "../../topics/adoption.ts"
import { listStoredTopics, planForgetting } from "../../topics/storedTopics.ts"
import { setPaused } from "../operate/pause.ts"
import { replayTopic } from "../operate/replay.ts"
import type { PlannedReversal, Reversal, ReversalStage } from "./reversal.ts"
import {
  type BothDirections,
  getSelectionTurn,
  isSelectionUnopened,
  listAwaitingReplay,
  listUnopened
} from "../../flow/state/turns.ts"
import { listOpening } from "./plan.ts"
import { prepareDirection } from "../session/send/prepareDirection.ts"

/** The topics that are closed in the opening direction, although the old one has dropped them or never had them. */
const listAbandoned = ({ flow }: Reversal, both: BothDirections): ReadonlySet<string> => {
  const { oppositeRecords, records } = both
  const inUse = new Set([
    ...listStoredTopics(flow, records).map(({ source }) => source),
    ...listUnopened(both).keys(),
    ...listUnopened({ records: oppositeRecords, oppositeRecords: records }).keys()
  ])
  const closed = DirectionRecord.list(oppositeRecords).flatMap(([[topic], { isOpen }]) => isOpen ? [] : [topic])
  return new Set(closed).difference(inUse)
}

/**
 * A new copy of a topic that the direction has mirrored before needs a replay, because its ledger lists the records as done. The
 * plan's records decide that: if the direction has adopted the topic since, it is making the new copy already.
 */
const needsReplay = ({ plan }: PlannedReversal, topic: string, { partitions, topicId }: Direction): boolean =>
  partitions.length === 0 && TargetIdRecord.get(plan.inventory.oppositeRecords, [topic, topicId]) !== undefined

/** A promotion of the whole flow has paused the topics that appear later. The known ones keep their state. */
const planUnpausing = ({ opposite: { flow } }: Reversal, records: ControlRecords): ReadonlyArray<ControlRecord> => {
  if (PauseRecord.get(records, []) !== true) return []
  const { may } = readCommands(records)
  const stopped = SourceTopicRecord.list(records).map(([[topic]]) => topic)
    .filter((topic) => isApplicationTopic(flow, topic) && !may("records", topic))
  return [...stopped.map((topic) => PauseRecord.make([topic], true)), PauseRecord.tombstone([])]
}

const planOpening = (
  reversal: PlannedReversal,
  prepared: ReadonlyMap<string, Direction>,
  records: ControlRecords,
  version: number
) => {
  const { opposite, request, sender } = reversal
  const both = { records: sender.records, oppositeRecords: records }
  const due = [...listUnopened(both)].filter(([topic]) => prepared.has(topic))
  const takesSelection = request.topics === null && isSelectionUnopened(both)
  const getsTopicsBack = request.topics === null && due.length > 0 && hasSelection(opposite.flow, records)
  const forget = (topic: string) =>
    [DirectionRecord, PromotedRecord, StrandedRecord, PauseRecord].map((kind) => kind.tombstone([topic]))
  // A later record replaces an earlier one with the same key.
  return [
    ...new Map([
      ...takesSelection || getsTopicsBack ? planUnpausing(reversal, records) : [],
      ...planStates(records, { command: "open", topics: due.map(([topic]) => topic), isWholeFlow: false }, version),
      ...due.filter((one) => needsReplay(reversal, ...one)).map(([topic]) => PauseRecord.make([topic], true)),
      ...due.map(([topic, direction]) =>
        DirectionRecord.make([topic], {
          ...direction,
          isOpen: true,
          awaitsReplay: needsReplay(reversal, topic, direction)
        })
      ),
      ...takesSelection ? [SelectionRecord.make([], { turn: getSelectionTurn(sender.records), isOpen: true })] : [],
      ...takesSelection ? [...listAbandoned(reversal, both)].flatMap(forget) : []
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
    const changes = yield* sender.order((records) => {
      const direction = DirectionRecord.get(records, [topic])
      return Effect.succeed(
        direction === undefined ? [] : [DirectionRecord.make([topic], { ...direction, awaitsReplay: false })]
      )
    })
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
  const changes = yield* opposite.sender.order((records, version) =>
    Effect.succeed(planOpening(reversal, unopened, records, version))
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
