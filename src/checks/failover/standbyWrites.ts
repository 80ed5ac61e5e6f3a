/**
 * Notices clients that write to the standby, without comparing records. Under exactly-once, the offset map lists every copy, so
 * any other record is foreign. Without transactions, a copy can lack its map record, and nothing is reported.
 */
import { Effect } from "effect"
import type { IdentifiedPartition } from "../../kafka/group/fetch/fetchPartition.ts"
import { between, EMPTY, endOf, intersect, type RangeSet, size, subtract, union } from "../../util/offsetRanges.ts"
import { pluralize } from "../../util/plural.ts"
import { listFirst } from "../../util/text.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { OperationFailed, type WireError } from "../../kafka/wire/errors.ts"
import { partitionName, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import { aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { type ForeignOffsets, TargetClassifier } from "../../offsets/classifier.ts"
import { type CopyIndex, listCopies, selectEverMapped } from "../../offsets/copyIndex.ts"
import { findExclusiveStarts } from "../../offsets/exclusiveRange.ts"
import { scanRanges } from "../../offsets/recordScanner.ts"
import type { MirroredPartition, TranslationSnapshot } from "../../offsets/snapshot.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { TopicSnapshot } from "./snapshot.ts"
import { LAST_REFRESH, makePermission } from "../../topics/permission.ts"

export interface StandbyWrite extends MirroredPartition {
  /** Target offsets that hold foreign records. There may be more. */
  readonly offsets: RangeSet
  /** Another flow may have written them: its control topic cannot be read, or it once wrote to the topic. */
  readonly mayBeShared: boolean
}

/** The offsets of a target partition in which only the flow should have written. */
interface WatchedRange extends MirroredPartition {
  readonly at: IdentifiedPartition
  readonly from: number
  readonly to: number
}

const listWatchedRanges = (
  snapshot: TranslationSnapshot,
  topics: ReadonlyArray<MirroredTopic>
): ReadonlyArray<WatchedRange> => {
  const { isShared, isTwoWay, pairs, records, target } = snapshot
  const findStarts = findExclusiveStarts(snapshot.map, records)
  // The control records were read after the end offsets, so a topic that has just been promoted is left out.
  const may = makePermission(records)
  return topics.filter((topic) => may("groups", topic, LAST_REFRESH)).flatMap((topic) => {
    const copy = target.topics.get(topic.target)
    const hasProducers = isTwoWay(topic.source) !== false || pairs.has(topic.source)
    if (copy === undefined || isShared(topic.target, topic.sourceId) === true || hasProducers) return []
    const findStart = findStarts(topic, copy.id)
    return copy.partitions.map(({ partition }) => {
      const at = { topic: copy.name, topicId: copy.id, partition }
      const from = Math.max(target.starts.get(partitionNameOf(at)) ?? 0, findStart(partition))
      return { topic, partition, at, from, to: target.ends.get(partitionNameOf(at)) ?? 0 }
    })
  })
}

const CONCURRENCY = 4
/** Per partition. */
const REMEMBERED_RANGES = 1_024

interface Checked {
  readonly end: number
  readonly foreign: RangeSet
}

const UNCHECKED: Checked = { end: 0, foreign: EMPTY }

const keyOf = (at: IdentifiedPartition): string => `${at.topicId} ${partitionNameOf(at)}`

/** Each offset is classified once, so a partition that has not grown costs nothing. */
export class StandbyWatch {
  readonly #target: Cluster
  readonly #classifier: TargetClassifier
  readonly #checked = new Map<string, Checked>()

  constructor(target: Cluster) {
    this.#target = target
    this.#classifier = new TargetClassifier(target, { assumesMarkers: true })
  }

  read(
    snapshot: TranslationSnapshot,
    topics: ReadonlyArray<MirroredTopic>
  ): Effect.Effect<ReadonlyArray<StandbyWrite>> {
    const ranges = snapshot.transactional ? listWatchedRanges(snapshot, topics) : []
    const grown = ranges.filter((range) => snapshot.isMapComplete && this.#findUnchecked(range) < range.to)
    const check = (range: WatchedRange) => this.#check(snapshot, range)
    return Effect.map(
      Effect.forEach(grown, check, { concurrency: CONCURRENCY, discard: true }),
      () =>
        ranges.flatMap(({ at, from, partition, topic }) => {
          const { foreign } = this.#recall(at)
          const offsets = foreign.length === 0 ? foreign : intersect(foreign, between(from, Infinity))
          if (offsets.length === 0) return []
          return [{ topic, partition, offsets, mayBeShared: snapshot.isShared(topic.target, topic.sourceId) === null }]
        })
    )
  }

  /** Like `read`, but without a limit, and it fails if it has found nothing and could not check every offset. */
  readAll(
    snapshot: TranslationSnapshot,
    topics: ReadonlyArray<MirroredTopic>
  ): Effect.Effect<ReadonlyArray<StandbyWrite>, WireError> {
    const ranges = snapshot.transactional ? listWatchedRanges(snapshot, topics) : []
    const countUnchecked = (range: WatchedRange): number => Math.max(0, range.to - this.#findUnchecked(range))
    const countAll = (): number => ranges.reduce((sum, range) => sum + countUnchecked(range), 0)
    return Effect.gen({ self: this }, function*() {
      for (let before = Infinity; countAll() < before;) {
        before = countAll()
        const writes = yield* this.read(snapshot, topics)
        if (writes.length > 0) return writes
      }
      for (const range of ranges) {
        const name = partitionNameOf(range.at)
        const error = snapshot.target.unreachable.get(name)
        if (error !== undefined) return yield* Effect.fail(error)
        if (countUnchecked(range) === 0) continue
        const why = snapshot.isMapComplete
          ? `${name} could not be read from offset ${this.#findUnchecked(range)} on`
          : "an open transaction hides a part of the offset map until it times out"
        return yield* Effect.fail(new OperationFailed("unreadable", why))
      }
      return []
    })
  }

  #recall(at: IdentifiedPartition): Checked {
    return this.#checked.get(keyOf(at)) ?? UNCHECKED
  }

  #findUnchecked({ at, from }: WatchedRange): number {
    return Math.max(from, this.#recall(at).end)
  }

  #check({ copies }: TranslationSnapshot, range: WatchedRange) {
    const { at, to } = range
    return Effect.map(this.#classify(copies, at, this.#findUnchecked(range), to), ({ foreign, unknown }) => {
      const all = union(this.#recall(at).foreign, foreign).slice(-REMEMBERED_RANGES)
      this.#checked.set(keyOf(at), { end: unknown[0]?.first ?? to, foreign: all })
    })
  }

  /** Leaves out the old part of the map, which is approximate: a fetch could not show whose records it covers. */
  #classify(copies: CopyIndex, at: IdentifiedPartition, from: number, to: number) {
    const { approximate } = listCopies(copies, at, between(from, to))
    return Effect.flatMap(
      this.#classifier.findForeign(copies, at, between(Math.max(from, endOf(approximate)), to), "bounded"),
      (found) => this.#omitOwnWrites(copies, at, found)
    )
  }

  /** In a recreated topic, a record at a mapped offset may be a copy. It certainly is none if it is outside a transaction. */
  #omitOwnWrites(copies: CopyIndex, at: IdentifiedPartition, found: ForeignOffsets): Effect.Effect<ForeignOffsets> {
    const doubtful = selectEverMapped(copies, at, found.foreign)
    if (doubtful.length === 0) return Effect.succeed(found)
    const scan = scanRanges(this.#target, at, doubtful, "bounded", (batch) => !batch.isTransactional)
    return Effect.map(scan, ({ records, unread }) => ({
      foreign: union(subtract(found.foreign, doubtful), records),
      unknown: union(found.unknown, unread)
    }))
  }
}

const describeWrite = ({ offsets, partition, topic }: StandbyWrite): string =>
  `${partitionName(topic.target, partition)} from offset ${offsets[0]?.first}`

export const findStandbyWrites = (
  { file, flow }: Pick<TopicSnapshot, "file" | "flow">,
  writes: ReadonlyArray<StandbyWrite>
): ReadonlyArray<Finding> =>
  [...Map.groupBy(writes, ({ topic }) => topic.source)].map(([topic, ofTopic]) => {
    const records = ofTopic.reduce((sum, { offsets }) => sum + size(offsets), 0)
    const count = pluralize(records, "record")
    const where = listFirst(ofTopic.map(describeWrite))
    const message = `the standby "${flow.target}" has at least ${count} that the flow did not write: ${where}`
    const command = makeCommand("resume", file, { flow: flow.name, topic, "pass-over": true })
    const text =
      `Move the producer to "${flow.source}". Then, to leave these records on the standby, where a group that has not yet passed them still reads them`
    const grant = `Another flow may have written them. To determine that, grant READ on ${
      controlTopicName("")
    }* on "${flow.target}"`
    const remedies = [...ofTopic.some(({ mayBeShared }) => mayBeShared) ? [{ text: grant }] : [], { text, command }]
    return makeFinding("records-on-standby", aboutTopic(topic), message, { records, remedies })
  })
