/** What operators have commanded for a flow: the topics' states, the moved groups and the skipped records. Pure. */
import { EMPTY, type RangeSet, rangeSet } from "../../util/offsetRanges.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import type { ControlRecord, ControlRecords, RecordKind } from "../control/recordKind.ts"
import {
  type Direction,
  DirectionRecord,
  MovedGroupRecord,
  PauseRecord,
  PromotedRecord,
  ReplayRecord,
  type ReusedOffsets,
  SelectionRecord,
  SkipRecord,
  StrandedRecord
} from "./commandRecords.ts"
import { type LifecycleState, nextState, permits, type StateCommand, type TopicAction } from "./topicStates.ts"
import { type BothDirections, getTurn, listClosedTopics } from "./directions.ts"
import { findStoredHome, type StoredHome } from "./homes.ts"
import { SourceTopicRecord } from "./topicRecords.ts"

export interface FlowCommands {
  /** The state of the topics that no command has named, including those that appear later. */
  readonly defaultState: LifecycleState
  /** The source topics that commands have named. */
  readonly namedTopics: ReadonlySet<string>
  readonly stateOf: (topic: string) => LifecycleState
  /** By the topic's state alone. A change of a target topic needs the whole permission (topics/permission.ts). */
  readonly may: (action: TopicAction, topic: string) => boolean
  /** Changes whenever `reverse` opens or closes a topic or the selection. Empty if it never has. */
  readonly turns: string
  /** Changes whenever a replay is requested or cancelled. */
  readonly replays: string
  /** Whether the group consumes the topic on the target, so that group sync leaves those offsets alone. */
  readonly hasMoved: (group: string, topic: string) => boolean
  /** In a two-way topic: the group's home, as far as this flow has stored it. */
  readonly findHome: (group: string, topic: string) => StoredHome | undefined
  /** The number of skipped records in all partitions. */
  readonly skipCount: number
  readonly skippedIn: (at: SourcePartition) => RangeSet
}

const readSkips = (records: ControlRecords): Pick<FlowCommands, "skipCount" | "skippedIn"> => {
  const skips = SkipRecord.list(records).map(([key]) => key)
  const byTopic = Map.groupBy(skips, ([topic]) => topic)
  return {
    skipCount: skips.length,
    skippedIn: ({ partition, topic, topicId }) => {
      const own = byTopic.get(topic)?.filter(([, id, n]) => Number(n) === partition && !wasRecreated(id, topicId))
      return own === undefined ? EMPTY : rangeSet(own.map(([, , , at]) => ({ first: Number(at), last: Number(at) })))
    }
  }
}

/** By partition: the group's last offset on the source, or null if it had none. */
export type LastOffsets = ReadonlyArray<number | null>

/** By group id and source topic: the groups that `promote --group` has moved ahead of their topics. A reversal ends a move. */
export type MovedGroups = ReadonlyMap<string, ReadonlyMap<string, LastOffsets>>

export const readMovedGroups = (records: ControlRecords): MovedGroups => {
  const moved = new Map<string, Map<string, LastOffsets>>()
  for (const [[group, topic], { offsets, turn }] of MovedGroupRecord.list(records)) {
    if (turn === getTurn(records, topic)) moved.set(group, (moved.get(group) ?? new Map()).set(topic, offsets))
  }
  return moved
}

/** Whether the group was moved in this topic, which has been reversed since. Group sync then writes its offsets again. */
export const hasMoveEnded = (records: ControlRecords, group: string, topic: string): boolean => {
  const move = MovedGroupRecord.get(records, [group, topic])
  return move !== undefined && move.turn !== getTurn(records, topic)
}

export const readCommands = (records: ControlRecords): FlowCommands => {
  const defaultState = PauseRecord.get(records, []) === true ? "paused" : "mirroring"
  const states = new Map<string, LifecycleState>()
  for (const [[topic], paused] of PauseRecord.list(records)) {
    if (topic !== undefined) states.set(topic, paused ? "paused" : "mirroring")
  }
  for (const [[topic]] of PromotedRecord.list(records)) states.set(topic, "promoted")
  for (const [[topic]] of StrandedRecord.list(records)) states.set(topic, "stranded")
  for (const topic of listClosedTopics(records)) states.set(topic, "closed")
  const stateOf = (topic: string): LifecycleState => states.get(topic) ?? defaultState
  const moved = readMovedGroups(records)
  return {
    ...readSkips(records),
    hasMoved: (group, topic) => moved.get(group)?.has(topic) === true,
    findHome: (group, topic) => findStoredHome(records, group, topic),
    defaultState,
    turns: [...DirectionRecord.list(records), ...SelectionRecord.list(records)]
      .map(([, { isOpen, turn }]) => `${turn} ${isOpen}`).join(),
    replays: ReplayRecord.list(records).map(([key, { generation }]) => `${key} ${generation}`).join(),
    namedTopics: new Set(states.keys()),
    stateOf,
    may: (action, topic) => permits(stateOf(topic), action)
  }
}

/** The topics whose state lets the lanes mirror or replay them. The flow has only topics whose target it may append to. */
export const selectPermitted = <Topic extends { readonly source: string }>(
  { may }: FlowCommands,
  action: "records" | "replays",
  topics: ReadonlyArray<Topic>
): ReadonlyArray<Topic> => topics.filter((topic) => may(action, topic.source))

/** True if `after` stops the records of a topic, existing or not, that `before` does not. */
export const stopsMore = (before: FlowCommands, after: FlowCommands): boolean =>
  (permits(before.defaultState, "records") && !permits(after.defaultState, "records")) ||
  [...before.namedTopics, ...after.namedTopics].some((topic) =>
    before.may("records", topic) && !after.may("records", topic)
  )

export interface StateChange {
  readonly command: StateCommand
  readonly topics: ReadonlyArray<string>
  /** The command also applies to every other topic. Those are at most paused, because no check has covered them. */
  readonly isWholeFlow: boolean
  /** With `isWholeFlow`: the stored topics that the file does not select. They keep their state. */
  readonly unselected?: ReadonlyArray<string>
}

/** The records of a command, which becomes `version`. Topics in whose state it is refused keep that state. */
export const planStates = (
  records: ControlRecords,
  { command, isWholeFlow, topics, unselected = [] }: StateChange,
  version: number
): ReadonlyArray<ControlRecord> => {
  const { defaultState, namedTopics, stateOf } = readCommands(records)
  const forOthers = command === "promote" ? "pause" : command
  const isFlowPaused = (isWholeFlow ? nextState(defaultState, forOthers) : defaultState) === "paused"
  const listed = new Set(topics)
  const kept = new Set(unselected)
  const changes = [...isWholeFlow ? listed.union(namedTopics).union(kept) : listed].flatMap((topic) => {
    const state = kept.has(topic) ? stateOf(topic) : nextState(stateOf(topic), listed.has(topic) ? command : forOthers)
    if (state === null) return []
    const isPaused = state !== "mirroring"
    const promotedAt = PromotedRecord.get(records, [topic])
    // Copying stranded records outdates the cut, so the next promotion gets a new one.
    const isNew = promotedAt === undefined || (state === "stranded") !== (stateOf(topic) === "stranded")
    const store = <Value>(kind: RecordKind<readonly [string], Value>, value: Value | null) => {
      if (value !== null) return [kind.make([topic], value)]
      return kind.get(records, [topic]) === undefined ? [] : [kind.tombstone([topic])]
    }
    return [
      isPaused === isFlowPaused ? PauseRecord.tombstone([topic]) : PauseRecord.make([topic], isPaused),
      ...store(PromotedRecord, state === "mirroring" || state === "paused" ? null : isNew ? version : promotedAt),
      ...store(StrandedRecord, state === "stranded" ? true : null)
    ]
  })
  return isWholeFlow ? [isFlowPaused ? PauseRecord.make([], true) : PauseRecord.tombstone([]), ...changes] : changes
}

/** The topics that are open in the opposite direction, but whose new copy has not been started. */
export const listAwaitingReplay = (
  { oppositeRecords }: Pick<BothDirections, "oppositeRecords">
): ReadonlyArray<string> => {
  const { stateOf } = readCommands(oppositeRecords)
  return DirectionRecord.list(oppositeRecords)
    .flatMap(([[topic], { awaitsReplay }]) => awaitsReplay === true && stateOf(topic) === "paused" ? [topic] : [])
}

/** A promotion of the whole flow has paused the topics that appear later. The known ones that pass the test keep their state. */
export const planUnpausing = (
  records: ControlRecords,
  keepsState: (topic: string) => boolean
): ReadonlyArray<ControlRecord> => {
  if (PauseRecord.get(records, []) !== true) return []
  const { may } = readCommands(records)
  const stopped = SourceTopicRecord.list(records).map(([[topic]]) => topic)
    .filter((topic) => keepsState(topic) && !may("records", topic))
  return [...stopped.map((topic) => PauseRecord.make([topic], true)), PauseRecord.tombstone([])]
}

export interface OpeningTopic {
  readonly topic: string
  /** As the opposite direction has closed it. */
  readonly direction: Direction
  /** The topic opens paused. */
  readonly awaitsReplay: boolean
}

/** Opens topics in this direction. Of two records with one key, the later counts. */
export const planOpenTopics = (
  records: ControlRecords,
  topics: ReadonlyArray<OpeningTopic>,
  version: number
): ReadonlyArray<ControlRecord> => [
  ...planStates(records, { command: "open", topics: topics.map(({ topic }) => topic), isWholeFlow: false }, version),
  ...topics.filter(({ awaitsReplay }) => awaitsReplay).map(({ topic }) => PauseRecord.make([topic], true)),
  ...topics.map(({ awaitsReplay, direction, topic }) =>
    DirectionRecord.make([topic], { ...direction, isOpen: true, awaitsReplay })
  )
]

/** Neither direction has the topic any more, so a later one of its name is new. */
export const planAbandonment = (topic: string): ReadonlyArray<ControlRecord> =>
  [DirectionRecord, PromotedRecord, StrandedRecord, PauseRecord].map((kind) => kind.tombstone([topic]))

export const planGroupMove = (
  records: ControlRecords,
  group: string,
  topic: string,
  offsets: LastOffsets
): ControlRecord => MovedGroupRecord.make([group, topic], { turn: getTurn(records, topic), offsets })

/** Ends all moves of these groups. */
export const planGroupReturn = (records: ControlRecords, groups: ReadonlySet<string>): ReadonlyArray<ControlRecord> =>
  MovedGroupRecord.tombstonesWhere(records, ([group]) => groups.has(group))

export const planSkippedRecord = ({ partition, topic, topicId }: SourcePartition, offset: number): ControlRecord =>
  SkipRecord.make([topic, topicId, String(partition), String(offset)], true)

/** A skip names a record that the source has lost, and would leave out the one that replaces it. */
export const planSkipRemovals = (
  records: ControlRecords,
  reused: ReadonlyArray<ReusedOffsets>
): ReadonlyArray<ControlRecord> =>
  SkipRecord.tombstonesWhere(
    records,
    ([topic, topicId, partition, offset]) =>
      reused.some((at) =>
        at.topic === topic && !wasRecreated(topicId, at.topicId) && at.partition === Number(partition) &&
        at.from <= Number(offset)
      )
  )
