/** Finds a topic's dead-lettered records, and accounts for each of them. */
import { Effect } from "effect"
import { isPlacedByKey } from "../../../config/partitioning.ts"
import { findTopic } from "../../../kafka/admin/internalTopic.ts"
import { listHighWatermarks, listLastStableOffsets, listStartOffsets } from "../../../kafka/admin/listOffsets.ts"
import { readRange } from "../../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../../kafka/wire/batch/records.ts"
import { partitionName, type SourcePartition } from "../../../kafka/wire/partitionName.ts"
import { poll } from "../../../kafka/wire/poll.ts"
import { isTopicId, wasRecreated } from "../../../kafka/wire/topicId.ts"
import type { LedgerView } from "../../../txn/ledger/positions.ts"
import { MutableRangeSet } from "../../../util/mutableRangeSet.ts"
import { between, EMPTY, endOf, intersect, type RangeSet, subtract, union } from "../../../util/offsetRanges.ts"
import { pluralize } from "../../../util/plural.ts"
import { readOrigin } from "../../../mirror/copy/deadLetters.ts"
import { findOpenings } from "../../../flow/state/directions.ts"
import { CommandError, refuse } from "../../../flow/commands/sender.ts"
import type { Advice } from "../../../flow/findings/finding.ts"
import { requireKnown } from "../../../flow/findings/observed.ts"
import { makeAdvisedError, toAdvice } from "../../../flow/findings/remedy.ts"
import { topicIdOf } from "../../../offsets/laneRecords.ts"
import { type OffsetMapReader, openOffsetsTopic } from "../../../offsets/offsetsTopic.ts"
import { restoreRuns } from "../../../offsets/restoreRuns.ts"
import {
  classifyDeadLettered,
  type DeadLetteredOffsets,
  findCopied,
  findDeadLetterStart
} from "../../../progress/lag/deadLetteredOffsets.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { replacedBelow } from "../../../flow/state/routes.ts"
import type { SendContext } from "../context.ts"
import { openRecordMirror } from "./mirrorRecords.ts"
import { assertReplayable, type DeadLetterReplay, offerFullReplay, storeKeyMasks } from "./refusals.ts"

/** The dead-lettered offsets of a source partition, in disjoint sets. */
export interface DeadLetterPartition {
  readonly partition: number
  /** The command would try these. Empty once it has. */
  readonly pending: RangeSet
  readonly mirrored: RangeSet
  /** Today's transforms drop them. */
  readonly filtered: RangeSet
  /** An earlier command has processed them, a `replay --from` has covered them, or the offset map has their copies. */
  readonly replayedEarlier: RangeSet
  readonly failed: RangeSet
  /** The source no longer has them. */
  readonly deleted: RangeSet
  /**
   * They precede a `reverse`, a recreation of the target topic, or a replay whose first offset was not stored. Or they precede the
   * ledger, and the offset map does not prove that they have no copy.
   */
  readonly outdated: RangeSet
  /** Why the first of `failed` did. */
  readonly failures: ReadonlyArray<{ readonly offset: number; readonly reason: string }>
}

export interface DeadLetterAccount {
  readonly partitions: ReadonlyArray<DeadLetterPartition>
  /** The number of dead-letter records that do not identify their source record, and may belong to this topic. */
  readonly unidentified: number
  /** The number of those whose source topic was recreated since. */
  readonly ofDeletedTopic: number
  readonly notes: ReadonlyArray<Advice>
}

export interface DeadLetterSelection {
  readonly mirrored: MirroredTopic
  readonly targetTopic: string
  /** Null: every partition. */
  readonly partition: number | null
}

const FETCH_BYTES = 1024 * 1024
const MAX_FAILURES = 10
const STABLE_WAIT = { intervalMs: 200, timeoutMs: 60_000 }

/** `isOfLedger`: it was written since the flow's present ledger began. */
type OnDeadLetter = (record: Rec, isOfLedger: boolean) => void

/** Reads from the flow's first run up to the high watermark. Returns whether retention has deleted records. */
const readWholeTopic = Effect.fnUntraced(
  function*({ clusters: { target }, records: stored }: DeadLetterReplay, topic: string, onRecord: OnDeadLetter) {
    const found = yield* findTopic(target, topic)
    if (found === undefined) return yield* refuse(`"${target.name}" has no dead-letter topic ${topic}`)
    const logs = [{ source: topic, partitions: found.partitions.length }]
    const ends = yield* listHighWatermarks(target, logs)
    const isStable = Effect.map(
      listLastStableOffsets(target, logs),
      (stable) => ends.entries().every(([name, end]) => (stable.get(name) ?? 0) >= end)
    )
    if (!(yield* poll(isStable, { ...STABLE_WAIT, until: Boolean }))) {
      return yield* refuse(`an open transaction hides records of ${topic}. Run this command again once it has ended`)
    }
    const starts = yield* listStartOffsets(target, logs)
    const reading = {
      cluster: target,
      committed: true,
      purpose: "dead-letters",
      maxBytes: FETCH_BYTES,
      onProgress: () => {}
    }
    let hasExpired = false
    for (const { partition } of found.partitions) {
      const [logStart = 0, to = 0] = [starts, ends].map((offsets) => offsets.get(partitionName(topic, partition)))
      const { flowStart, ledgerStart } = findDeadLetterStart(stored, found.id, partition)
      const from = Math.min(to, Math.max(logStart, flowStart))
      hasExpired ||= logStart > flowStart
      yield* readRange(reading, { topic, topicId: found.id, partition, from, to }, (records) => {
        for (const record of records) onRecord(record, record.offset >= ledgerStart)
        return true
      })
    }
    return hasExpired
  }
)

/** Several dead-letter records of one source record count once. */
const readDeadLetters = Effect.fnUntraced(function*(replay: DeadLetterReplay, only: number | null) {
  const { flow, mirrored } = replay
  if (flow.deadLetter === null) return yield* refuse("the flow has no errors.deadletterqueue.topic.name")
  const found = new Map<string, Omit<DeadLetteredOffsets, "offsets"> & { readonly offsets: MutableRangeSet }>()
  /** By partition: the offsets that were dead-lettered with the present ledger. */
  const ofLedger = new Map<number, MutableRangeSet>()
  const counts = { unidentified: 0, ofDeletedTopic: 0 }
  const hasExpired = yield* readWholeTopic(replay, flow.deadLetter.topic, ({ headers }, isOfLedger) => {
    const origin = readOrigin(headers)
    if (origin === null) return void counts.unidentified++
    const { generation, offset, partition, topic, topicId } = origin
    if (origin.flow !== flow.name || topic !== mirrored.source || partition !== (only ?? partition)) return
    // Once the brokers have topic ids, the ledger no longer shows what was replayed under the topic's name.
    if (generation === null || isTopicId(topicId) !== isTopicId(mirrored.sourceId)) return void counts.unidentified++
    if (wasRecreated(topicId, mirrored.sourceId) || partition >= mirrored.partitions) {
      return void counts.ofDeletedTopic++
    }
    const key = `${partition}/${generation}`
    const entry = found.get(key) ??
      { topic, topicId: mirrored.sourceId, partition, generation, offsets: new MutableRangeSet() }
    found.set(key, entry)
    entry.offsets.add(offset, offset)
    if (!isOfLedger) return
    if (!ofLedger.has(partition)) ofLedger.set(partition, new MutableRangeSet())
    ofLedger.get(partition)?.add(offset, offset)
  })
  const notes: Array<Advice> = []
  const addNote = (message: string) => notes.push({ message, remedies: [] })
  if (hasExpired) addNote(`${flow.deadLetter.topic} has deleted its oldest records, so this command cannot find those`)
  if (counts.ofDeletedTopic > 0) {
    addNote(
      `the source no longer has ${pluralize(counts.ofDeletedTopic, "record")}, because ${mirrored.source} was recreated`
    )
  }
  if (counts.unidentified > 0) {
    const what = pluralize(counts.unidentified, "older dead-letter record")
    notes.push(offerFullReplay(replay, `${what} cannot be replayed, because no header identifies the source record`))
  }
  const groups = Array.from(found.values(), (one) => ({ ...one, offsets: one.offsets.all }))
  return { ...counts, notes, groups, ofLedger }
})

const readOffsetMap = Effect.fnUntraced(function*({ clusters: { sourceId, target }, flow }: DeadLetterReplay) {
  const topic = yield* openOffsetsTopic(target, flow.name, sourceId)
  yield* topic.read
  return topic
})

/**
 * Finds the offsets that must get no further copy. The ledger knows only the replays since it began, so an offset that was
 * dead-lettered before that needs proof: the offset map shows that the flow has processed it, and has no copy of it. If records are
 * placed by key, the map lists no copies, so it proves nothing.
 */
const checkOffsetMap = Effect.fnUntraced(
  function*(
    { flow }: DeadLetterReplay,
    { history, map }: OffsetMapReader,
    at: SourcePartition,
    offsets: RangeSet,
    ofLedger: RangeSet
  ) {
    const entry = map.sourcePartition(topicIdOf(at.topic, at.topicId), at.partition)
    const older = subtract(offsets, ofLedger)
    if (isPlacedByKey(flow)) return { copied: EMPTY, unproven: older }
    const lookups = older.slice(0, 1).map(({ first }) => ({ side: "source", from: first, to: endOf(older) } as const))
    const restored = yield* Effect.forEach(
      entry?.targets.values() ?? [],
      ({ runs }) => Effect.map(restoreRuns(history, runs, lookups), (findRestored) => findRestored(runs))
    )
    const { exact, loose } = findCopied(restored, offsets)
    const unproven = union(intersect(older, loose), subtract(older, entry?.done ?? EMPTY))
    return { copied: exact, unproven }
  }
)

const planPartition = (
  { mirrored, records }: DeadLetterReplay,
  { copied, ledger, logStart, partition, targetTopic, unproven }: {
    copied: RangeSet
    unproven: RangeSet
    ledger: LedgerView
    logStart: number
    partition: number
    targetTopic: string
  },
  groups: ReadonlyArray<DeadLetteredOffsets>
) => {
  // The offset map does not take a copy of an earlier record for the flow's own.
  const firstCurrent = Math.max(
    endOf(findOpenings(records, mirrored)?.[partition]?.done),
    replacedBelow(records, { target: targetTopic, sourceId: mirrored.sourceId }, partition)
  )
  const work: Array<DeadLetteredOffsets> = []
  let [seen, missing] = [EMPTY, EMPTY]
  // If a record has failed in several generations, the newest decides.
  for (const group of groups.toSorted((a, b) => b.generation - a.generation)) {
    const offsets = subtract(group.offsets, seen)
    const uncopied = { ...group, offsets: subtract(offsets, copied) }
    const { pending, undetermined } = classifyDeadLettered(uncopied, records, ledger)
    const excluded = union(unproven, between(0, Math.max(logStart, firstCurrent)))
    seen = union(seen, offsets)
    missing = union(missing, union(pending, undetermined))
    work.push({ ...group, offsets: subtract(pending, excluded) })
  }
  const pending = work.map(({ offsets }) => offsets).reduce(union, EMPTY)
  const deleted = intersect(missing, between(0, logStart))
  const planned: DeadLetterPartition = {
    partition,
    pending,
    mirrored: EMPTY,
    filtered: EMPTY,
    replayedEarlier: subtract(seen, missing),
    failed: EMPTY,
    deleted,
    outdated: subtract(missing, union(pending, deleted)),
    failures: []
  }
  return { planned, work }
}

const replayPartition = Effect.fnUntraced(function*(
  mirrorRecords: Effect.Success<ReturnType<typeof openRecordMirror>>,
  { planned, work }: ReturnType<typeof planPartition>
) {
  const [mirrored, filtered, failed] = [new MutableRangeSet(), new MutableRangeSet(), new MutableRangeSet()]
  const failures: Array<DeadLetterPartition["failures"][number]> = []
  for (const group of work.toReversed()) {
    yield* mirrorRecords(group, {
      onMirrored: (offset) => mirrored.add(offset, offset),
      onFiltered: (offset) => filtered.add(offset, offset),
      onFailed: (offset, reason) => {
        failed.add(offset, offset)
        if (failures.length < MAX_FAILURES) failures.push({ offset, reason })
      }
    })
  }
  const outcomes = { mirrored: mirrored.all, filtered: filtered.all, failed: failed.all }
  const deleted = union(planned.deleted, Object.values(outcomes).reduce(subtract, planned.pending))
  return { ...planned, ...outcomes, pending: EMPTY, deleted, failures } satisfies DeadLetterPartition
})

const explainInterruption = (error: Error): CommandError => {
  const { message, remedies } = toAdvice(error)
  return makeAdvisedError(CommandError, {
    message: `the replay has stopped, and may have mirrored some of the records: ${message}`,
    remedies: remedies.length > 0 ? remedies : [{ text: "Run this command again. It mirrors no record twice" }]
  })
}

/** Changes nothing. `apply` mirrors the records that `planned` lists as pending. */
export const planDeadLetterReplay = Effect.fnUntraced(function*(context: SendContext, selection: DeadLetterSelection) {
  const { mirrored, targetTopic } = selection
  const clusters = yield* requireKnown(context.reader.clusters)
  const replay: DeadLetterReplay = { ...context, clusters, mirrored, records: context.sender.records }
  const ledger = yield* assertReplayable(replay, targetTopic)
  const { groups, ofLedger, ...rest } = yield* readDeadLetters(replay, selection.partition)
  const starts = yield* listStartOffsets(clusters.source, [mirrored])
  const byPartition = Map.groupBy(groups.toSorted((a, b) => a.partition - b.partition), ({ partition }) => partition)
  const plans = yield* Effect.scoped(Effect.gen(function*() {
    if (groups.length === 0) return []
    const map = yield* readOffsetMap(replay)
    return yield* Effect.forEach(byPartition, ([partition, own]) => {
      const at = { topic: mirrored.source, topicId: mirrored.sourceId, partition }
      const logStart = starts.get(partitionName(mirrored.source, partition)) ?? 0
      const offsets = own.map((group) => group.offsets).reduce(union, EMPTY)
      return Effect.map(
        checkOffsetMap(replay, map, at, offsets, ofLedger.get(partition)?.all ?? EMPTY),
        (checked) => planPartition(replay, { ...checked, ledger, logStart, partition, targetTopic }, own)
      )
    })
  }))
  const planned: DeadLetterAccount = { partitions: plans.map((plan) => plan.planned), ...rest }
  const apply = Effect.gen(function*() {
    if (planned.partitions.every(({ pending }) => pending.length === 0)) return planned
    yield* storeKeyMasks(replay)
    const mirrorRecords = yield* openRecordMirror(replay)
    return { ...planned, partitions: yield* Effect.forEach(plans, (plan) => replayPartition(mirrorRecords, plan)) }
  })
  return { planned, apply: Effect.mapError(Effect.scoped(apply), explainInterruption) }
})
