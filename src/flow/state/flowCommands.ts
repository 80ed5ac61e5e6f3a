/** What operators have commanded for a flow, read from its control records. Pure. */
import { EMPTY, type RangeSet, rangeSet } from "../../util/offsetRanges.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { findVersion } from "../control/orderedRecords.ts"
import type { ControlRecord, ControlRecords, RecordKind } from "../control/recordKind.ts"
import {
  PauseRecord,
  PromotedRecord,
  DirectionRecord,
  ReplayRecord,
  SelectionRecord,
  SkipRecord,
  StrandedRecord
} from "./commandRecords.ts"
import { type LifecycleState, nextState, permits, type StateCommand, type TopicAction } from "./topicStates.ts"
import { listClosedTopics } from "./directions.ts"
import { readMovedGroups } from "./movedGroups.ts"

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
  // The flow's record is first, so that an earlier release runs no topic in between if the records take several batches.
  return isWholeFlow ? [isFlowPaused ? PauseRecord.make([], true) : PauseRecord.tombstone([]), ...changes] : changes
}

/** Returns a test for topics that an earlier release has paused. Its `promote` stored nothing else, so they may be promoted. */
export const findEarlierPauses = (records: ControlRecords): (topic: string) => boolean => {
  const ordered = new Set(findVersion(records).records.map(([key]) => key))
  return (topic) => {
    const key = PauseRecord.get(records, [topic]) === undefined ? [] as const : [topic] as const
    return PauseRecord.get(records, key) === true && !ordered.has(PauseRecord.tombstone(key)[0])
  }
}
