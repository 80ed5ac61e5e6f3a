/** Follows the dead-letter topic, because the ledger does not distinguish a dead-lettered offset from a mirrored one. */
import { Effect } from "effect"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import {
  listReachableHighWatermarks,
  listReachableLastStableOffsets,
  listReachableStartOffsets
} from "../../kafka/admin/listOffsets.ts"
import { type PartitionRange, readRange } from "../../kafka/group/fetch/rangeReader.ts"
import type { Rec } from "../../kafka/wire/batch/records.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { partitionName, partitionNameOf, partitionNames, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { isTopicId, wasRecreated } from "../../kafka/wire/topicId.ts"
import { isDeepStrictEqual } from "node:util"
import type { ResolvedFlow } from "../../config/types.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { listStoredRoutes } from "../../flow/state/routes.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import { MutableRangeSet } from "../../util/mutableRangeSet.ts"
import { readOrigin } from "../../mirror/copy/deadLetters.ts"
import { isLedgerUnused } from "../start/lostLedger.ts"
import { type DeadLetteredOffsets, findDeadLetterStart } from "./deadLetteredOffsets.ts"
import { planDeadLetterStart, readKnownEnds } from "../../flow/state/knownEnds.ts"

/**
 * Separates the dead-letter records that a flow or a ledger finds at its start from its own. A process calls this before it stores
 * a topic. It reads the end offsets first, so if no other process has stored a start yet, none has written below them.
 *
 * `flowStart` is stored once, and is empty if the flow has run before. `ledgerStart` moves with each start until there is a ledger.
 */
export const storeDeadLetterStart = Effect.fnUntraced(
  function*(target: Cluster, { deadLetter, name }: ResolvedFlow, controlLog: ControlLog) {
    const topic = deadLetter === null ? undefined : yield* findTopic(target, deadLetter.topic)
    if (topic === undefined || !isTopicId(topic.id)) return
    const partitions = topic.partitions.length
    const { found } = yield* listReachableHighWatermarks(target, [{ source: topic.name, partitions }])
    const listEnds = (ifUnknown: number) =>
      partitionNames(topic.name, partitions).map((at) => found.get(at) ?? ifUnknown)
    const ledger = yield* orIfDenied(findTopic(target, ledgerTopicName(name)), undefined)
    const hasLedger = ledger !== undefined && !(yield* isLedgerUnused(target, ledger))
    const records = yield* controlLog.read
    const stored = readKnownEnds(records).ofDeadLetters(topic.id)
    // Without its control topic, every start of a flow would seem to be the first.
    if (controlLog.problem() !== null || (stored !== undefined && hasLedger)) return
    const isFirstRun = !hasLedger && listStoredRoutes(records, ["target", "routed"]).length === 0
    // The records of a partition without a leader count for the flow, but not for its ledger.
    const flowStart = stored?.flowStart ?? (isFirstRun ? listEnds(0) : [])
    const start = { flowStart, ledgerStart: listEnds(Number.MAX_SAFE_INTEGER) }
    if (!isDeepStrictEqual(start, stored)) yield* controlLog.write([planDeadLetterStart(topic.id, start)])
  }
)

const FETCH_BYTES = 1024 * 1024
/** For each partition and call. The next call continues there. */
const MAX_FETCHES = 32

/** The dead-lettered offsets of one source partition that have the same topic id and replay generation. */
interface OriginGroup {
  /** Null if an earlier release has not stored it. */
  readonly topicId: string | null
  readonly generation: number
  readonly offsets: MutableRangeSet
}

export class DeadLetterWatch {
  readonly #target: Cluster
  readonly #flow: string
  /** By topic id and partition of the dead-letter topic. */
  readonly #positions = new Map<string, number>()
  /** By source partition name. */
  readonly #groups = new Map<string, Array<OriginGroup>>()

  constructor(target: Cluster, flow: string) {
    this.#target = target
    this.#flow = flow
  }

  /** The dead-lettered offsets that have been read so far. */
  list(at: SourcePartition): ReadonlyArray<DeadLetteredOffsets> {
    return (this.#groups.get(partitionNameOf(at)) ?? [])
      .filter(({ topicId }) => topicId === null || !wasRecreated(topicId, at.topicId))
      .map(({ generation, offsets }) => ({ ...at, generation, offsets: offsets.all }))
  }

  #add({ headers }: Rec): void {
    const origin = readOrigin(headers)
    if (origin?.flow !== this.#flow || !Number.isSafeInteger(origin.offset)) return
    const name = partitionNameOf(origin)
    const generation = origin.generation ?? 0
    const groups = this.#groups.get(name) ?? []
    let group = groups.find((one) => one.topicId === origin.topicId && one.generation === generation)
    if (group === undefined) {
      group = { topicId: origin.topicId, generation, offsets: new MutableRangeSet() }
      this.#groups.set(name, [...groups, group])
    }
    group.offsets.add(origin.offset, origin.offset)
  }

  readonly #readPartition = Effect.fnUntraced({ self: this }, function*(this: DeadLetterWatch, log: PartitionRange) {
    const key = partitionName(log.topicId, log.partition)
    const from = Math.max(log.from, this.#positions.get(key) ?? 0)
    let fetches = 0
    let next = log.to
    const onProgress = () => void fetches++
    const reading = {
      cluster: this.#target,
      committed: true,
      purpose: "own-records",
      maxBytes: FETCH_BYTES,
      onProgress
    }
    yield* readRange(reading, { ...log, from }, (records) => {
      for (const record of records) this.#add(record)
      if (fetches >= MAX_FETCHES) next = (records.at(-1) as Rec).offset + 1
      return fetches < MAX_FETCHES
    })
    this.#positions.set(key, next)
  })

  /** Reads what is new in the topic. */
  readonly read = Effect.fnUntraced(
    { self: this },
    function*(this: DeadLetterWatch, topic: string, records: ControlRecords) {
      const found = yield* findTopic(this.#target, topic)
      if (found === undefined) return
      const logs = [{ source: topic, partitions: found.partitions.length }]
      const ends = (yield* listReachableLastStableOffsets(this.#target, logs)).found
      const grown = found.partitions.filter(({ partition }) =>
        (ends.get(partitionName(topic, partition)) ?? 0) >
        (this.#positions.get(partitionName(found.id, partition)) ?? 0)
      )
      if (grown.length === 0) return
      const starts = (yield* listReachableStartOffsets(this.#target, logs)).found
      for (const { partition } of grown) {
        const logStart = starts.get(partitionName(topic, partition)) ?? 0
        const to = ends.get(partitionName(topic, partition)) ?? 0
        const from = Math.min(to, Math.max(logStart, findDeadLetterStart(records, found.id, partition).flowStart))
        yield* this.#readPartition({ topic, topicId: found.id, partition, from, to })
      }
    }
  )
}
