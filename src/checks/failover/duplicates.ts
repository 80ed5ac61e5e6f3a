/** Finds the copies that still have records from before a replay of those records. A comparison leaves these out. Needs only the target. */
import { Effect } from "effect"
import { findReplay, findReplayStart, mirroredBefore } from "../../flow/state/replays.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { partitionName, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { hasNoRecords } from "../../kafka/group/fetch/hasNoRecords.ts"
import { listSourcePartitions } from "../../topics/selectTopics.ts"
import { endOf } from "../../util/offsetRanges.ts"
import { listUsedTopics, type TopicSnapshot } from "./snapshot.ts"
import type { FlowTopic } from "./topicInventory.ts"

const CONCURRENCY = 8

/** Where the last replay that has mirrored records again began in this copy. 0 if there is none. */
const findReplayOffset = (records: ControlRecords, at: SourcePartition, copyId: string): number => {
  const latest = findReplay(records, at)
  // A replay after a truncation of the source mirrors other records than before.
  const replay = [latest, latest?.replaced].find((one) => one && one.from < one.to)
  const start = latest && replay ? findReplayStart(records, { ...latest, generation: replay.generation }) : undefined
  return start?.targetId === copyId ? start.targetOffset : 0
}

/** The first partition with such records, or null. One that cannot be read counts. */
const findPartition = Effect.fnUntraced(function*(
  target: Cluster,
  records: ControlRecords,
  topic: FlowTopic,
  { id, name }: TopicMetadata,
  starts: ReadonlyMap<string, number>
) {
  for (const at of listSourcePartitions(topic)) {
    const { partition } = at
    const replay = findReplay(records, at)
    if (replay?.start === null && endOf(mirroredBefore(replay)) > replay.from) return partition
    const [start, end] = [starts.get(partitionName(name, partition)) ?? 0, findReplayOffset(records, at, id)]
    const isEmpty = hasNoRecords(target, { topic: name, topicId: id, partition }, start, end, true)
    if (start < end && !(yield* Effect.orElseSucceed(isEmpty, () => false))) return partition
  }
  return null
})

export const findDuplicatedCopies = Effect.fnUntraced(
  function*(target: Cluster, snapshot: TopicSnapshot, records: ControlRecords) {
    const { flow } = snapshot
    const replayed = listUsedTopics(snapshot).filter((topic) =>
      listSourcePartitions(topic).some((at) => findReplay(records, at) !== null)
    )
    if (replayed.length === 0) return []
    const copies = yield* findTopics(target, replayed.map((topic) => topic.target))
    const starts = (yield* listReachableStartOffsets(target, copies)).found
    const check = Effect.fnUntraced(function*(topic: FlowTopic): Effect.fn.Return<ReadonlyArray<Finding>> {
      const copy = copies.get(topic.target)
      const partition = copy === undefined ? null : yield* findPartition(target, records, topic, copy, starts)
      if (partition === null) return []
      const where = partitionName(topic.target, partition)
      const message =
        `${where} on "${flow.target}" still has records from before a replay of ${topic.source}, so a new group that starts at the earliest offset may read records twice`
      return [makeFinding("copy-has-duplicates", aboutTopic(topic.source), message)]
    })
    return (yield* Effect.forEach(replayed, check, { concurrency: CONCURRENCY })).flat()
  }
)
