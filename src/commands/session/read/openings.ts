/** Determines where the opposite direction begins. Changes nothing. */
import { Effect } from "effect"
import type { IdentifiedPartition } from "../../../kafka/group/fetch/fetchPartition.ts"
import { findPassedOver, isCutIn, listOpenCuts } from "../../../flow/state/cuts.ts"
import { CommandError } from "../../../flow/commands/sender.ts"
import { listCopies } from "../../../offsets/copyIndex.ts"
import { restoreCopies } from "../../../offsets/restoreSnapshot.ts"
import { between, endOf, intersect, type RangeSet, subtract } from "../../../util/offsetRanges.ts"
import { partitionIndexes, partitionName, partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { type MirroredTopics, readMirroredTopics } from "./mirroredTopics.ts"
import type { CutTopic, ReversalInventory } from "./reversalInventory.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { SECOND_FLOW } from "../../../topics/withheldTopics.ts"
import type { FlowReader } from "../../../checks/failover/reader.ts"
import type { UnsharedByTopic } from "./unsharedRecords.ts"
import type { Direction, Opening } from "../../../flow/state/commandRecords.ts"
import { getLastTurn } from "../../../flow/state/directions.ts"

/** An opening is stored in one control record. */
const MAX_OWN_RANGES = 1_000
const CONCURRENCY = 8

const refuse = (at: IdentifiedPartition, why: string): CommandError =>
  new CommandError({
    what: `${
      partitionNameOf(at)
    } cannot be reversed, because ${why}. Name the other topics with --topic. ${SECOND_FLOW.text}`
  })

/** The ranges between the flow's copies that hold the target's own records, each from its first record on. */
const findOwnRanges = Effect.fnUntraced(
  function*({ classifier, copies: merged }: MirroredTopics, at: IdentifiedPartition, offsets: RangeSet) {
    const copies = yield* restoreCopies(merged, at, offsets[0]?.first ?? 0, endOf(offsets))
    const { approximate, unlisted } = listCopies(copies, at, offsets)
    if (approximate.length > 0) {
      return yield* refuse(at, "the offset map no longer distinguishes the flow's records from the target's own")
    }
    const { foreign, unknown: [unread] } = yield* classifier.findForeign(copies, at, offsets, "all")
    if (unread !== undefined) {
      return yield* new CommandError({
        what: `could not read ${partitionNameOf(at)} on the new primary at offset ${unread.first}`
      })
    }
    const own = unlisted.flatMap((range) => between(intersect(foreign, [range])[0]?.first ?? Infinity, range.last + 1))
    return own.length > MAX_OWN_RANGES ? yield* refuse(at, "its own records and the flow's alternate too often") : own
  }
)

/** From `first` to `end`, the target's own records may alternate with the flow's copies. After `end` there are no copies. */
const findOpening = Effect.fnUntraced(
  function*(mirrored: MirroredTopics, at: IdentifiedPartition, first: number, end: number) {
    const own = yield* findOwnRanges(mirrored, at, between(first, end))
    const to = Math.max(end, mirrored.high.get(partitionNameOf(at)) ?? 0)
    const from = own[0]?.first ??
      (yield* mirrored.classifier.findFirstForeign(mirrored.copies, at, between(end, to))) ??
      to
    return { done: subtract(between(0, end), own), backlog: { from, to } }
  }
)

/**
 * The opposite direction copies every record from the oldest open cut on, except this direction's copies and the records that
 * `resume --pass-over` has left on the target. What the old source has by now is mirrored, or left stranded.
 */
export const readDirections = Effect.fnUntraced(function*(
  reader: FlowReader,
  inventory: ReversalInventory,
  topics: ReadonlyArray<CutTopic>,
  records: ControlRecords,
  unshared: UnsharedByTopic = new Map()
) {
  const mirrored = yield* readMirroredTopics(reader.target, reader.flow, inventory.stored, records)
  const openCuts = Map.groupBy(listOpenCuts(records), ({ topic }) => topic)
  const readDirection = Effect.fnUntraced(function*({ cut, partitions, source: topic, sourceId }: CutTopic) {
    const target = { name: topic, id: cut.targetId }
    const oldest = openCuts.get(topic)?.find((one) => isCutIn(one, target)) ?? cut
    const passedOver = findPassedOver(records, target)
    const readOpening = (partition: number) => {
      const name = partitionName(topic, partition)
      const first = Math.max(
        oldest.targetOffsets[partition] ?? 0,
        passedOver[partition] ?? 0,
        mirrored.starts.get(name) ?? 0
      )
      const end = Math.max(first, cut.targetOffsets[partition] ?? 0)
      // A partition that only the new primary has is copied whole.
      const ends = partition < partitions ? unshared.get(topic)?.[partition] : { source: 0, target: 0 }
      const swapped = ends && { unshared: { source: ends.target, target: ends.source } }
      const targetStart = cut.sourceStarts?.[partition] ?? 0
      return Effect.map(
        findOpening(mirrored, { topic, topicId: cut.targetId, partition }, first, end),
        (opening): Opening => ({
          ...opening,
          ...swapped,
          ...targetStart > 0 && { targetStart },
          targetOffset: inventory.ends.high.get(name) ?? 0
        })
      )
    }
    const count = Math.max(partitions, mirrored.metadata.get(topic)?.partitions.length ?? 0)
    const direction: Direction = {
      turn: getLastTurn(inventory, topic) + 1,
      isOpen: false,
      topicId: cut.targetId,
      targetId: sourceId,
      partitions: yield* Effect.forEach(partitionIndexes(count), readOpening)
    }
    return [topic, direction] as const
  })
  return new Map(yield* Effect.forEach(topics, readDirection, { concurrency: CONCURRENCY }))
})
