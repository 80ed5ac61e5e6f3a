/**
 * Detects end offsets that `--until-caught-up` can no longer reach, because the source topic was recreated or its log was
 * truncated. The partition gets its new end offset as its goal, and the loss is reported.
 */
import { Effect } from "effect"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { topicIn } from "../../kafka/wire/partitionName.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { listReachableEndOffsets } from "../../kafka/admin/listOffsets.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { hasSameTopicId } from "../../integrity/truncation/logEnds.ts"
import { ABANDON_AFTER_MS } from "../../flow/patience.ts"

export interface GoalEnd {
  /** Null while the end offset is unknown, for example because the partition has no leader. */
  readonly end: number | null
  readonly topicId: string
}

/** The end offsets at the start of the run, by partition name. Empty partitions are left out. */
export type Goal = Map<string, GoalEnd>

/**
 * Resets the end offsets to reach for recreated topics. Returns a message for each of their partitions that had not caught up
 * (`open`). Those that had caught up are removed from `goal`.
 */
export const resetRecreatedGoals = (
  topics: ReadonlyArray<MirroredTopic>,
  goal: Goal,
  open: ReadonlySet<string>
): ReadonlyArray<string> => {
  const now = new Map(topics.map((topic) => [topic.source, topic]))
  const lost: Array<string> = []
  for (const [name, { topicId }] of goal) {
    const topic = now.get(topicIn(name))
    if (topic === undefined || !wasRecreated(topicId, topic.sourceId)) continue
    const exists = Number(name.slice(topic.source.length + 1)) < topic.partitions
    if (open.has(name) && exists) goal.set(name, { end: null, topicId: topic.sourceId })
    else goal.delete(name)
    if (!open.has(name)) continue
    lost.push(`${name} is not mirrored to its end: topic ${topic.source} was deleted and recreated on the source`)
  }
  return lost
}

const CHECK_INTERVAL_MS = 5_000

/** Detects logs that end below the goal. It waits 30 seconds, because a new leader's high watermark may briefly lag. */
export class TruncatedGoals {
  readonly #cluster: Cluster
  readonly #readCommitted: boolean
  /** When each partition was first seen to end below its goal. */
  readonly #since = new Map<string, number>()
  #nextMs = 0

  constructor(cluster: Cluster, readCommitted: boolean) {
    this.#cluster = cluster
    this.#readCommitted = readCommitted
  }

  /** Resets the end offsets to reach for truncated logs, and returns a message for each. The caller must poll this. */
  check(
    topics: ReadonlyArray<MirroredTopic>,
    goal: Goal,
    open: ReadonlySet<string>
  ): Effect.Effect<ReadonlyArray<string>> {
    return Effect.gen({ self: this }, function*() {
      const now = yield* nowMs
      if (now < this.#nextMs) return []
      this.#nextMs = now + CHECK_INTERVAL_MS
      const names = new Set([...open].map(topicIn))
      const openTopics = topics.filter(({ source }) => names.has(source))
      // A failed request is repeated at the next poll.
      const ends = yield* Effect.result(
        listReachableEndOffsets(this.#cluster, openTopics, { readCommitted: this.#readCommitted })
      )
      const lost: Array<string> = []
      for (const name of open) {
        const known = goal.get(name)
        const end = ends._tag === "Success" ? ends.success.found.get(name) : undefined
        if (known === undefined || known.end === null || end === undefined || end >= known.end) {
          this.#since.delete(name)
          continue
        }
        const since = this.#since.getOrInsert(name, now)
        if (now - since < ABANDON_AFTER_MS) continue
        // ListOffsets goes by topic name. If the topic was recreated, the next topic refresh handles it.
        if ((yield* hasSameTopicId(this.#cluster, { topic: topicIn(name), topicId: known.topicId })) !== true) continue
        goal.set(name, { ...known, end: null })
        lost.push(
          `${name}: the source's log was truncated from offset ${known.end} to ${end} during this run. Truncated records that were not yet mirrored are lost`
        )
      }
      return lost
    })
  }
}
