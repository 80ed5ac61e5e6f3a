/**
 * Reads the snapshots that offsets are translated from. What it keeps between reads only saves requests or raises floors.
 *
 * A floor is the lowest target offset that a record can have which the map does not list yet (lowerBounds.ts). A read has two
 * steps. `#readMap` fetches the log offsets of both clusters, the control topic and the map. `read` then adds what only the
 * target's records and the other flows can show.
 */
import { Effect, Semaphore } from "effect"
import { readReachableProgress } from "../kafka/admin/groupProgress.ts"
import {
  listReachableEndOffsets,
  listReachableHighWatermarks,
  listReachableStartOffsets,
  toTopicLogs
} from "../kafka/admin/listOffsets.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { partitionIndexes, partitionName, partitionNameOf } from "../kafka/wire/partitionName.ts"
import { isCutIn, listCuts, listOpenCuts } from "../flow/state/cuts.ts"
import type { ControlLog } from "../flow/control/controlLog.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import type { FindSharedTargets } from "../topics/sharedTargets.ts"
import type { TwoWayPairs } from "../topics/twoWayPairs.ts"
import { FrontierTracker } from "./frontiers.ts"
import type { TargetClassifier } from "./classifier.ts"
import { indexCopies } from "./copyIndex.ts"
import { applyReplays } from "./generations.ts"
import { type FloorRule, FloorTracker } from "./lowerBounds.ts"
import type { OffsetMap } from "./offsetMap.ts"
import type { OffsetMapReader } from "./offsetsTopic.ts"
import type { OtherDirection } from "./otherDirection.ts"
import { UNRESTORED } from "./restoreRuns.ts"
import { planUnorderedSearch } from "./searches.ts"
import {
  findActivePair,
  findSourceMap,
  type MappedPartition,
  type MapSnapshot,
  type PartitionOffsets,
  toTargetPartition,
  type TranslationSnapshot
} from "./snapshot.ts"
import { makeMarkerSelection, TargetTails } from "./targetTails.ts"
import { readPeriods } from "../flow/state/periods.ts"

export interface TranslatorOptions {
  /** Null while it is down. */
  readonly source: Cluster | null
  readonly target: Cluster
  readonly offsets: OffsetMapReader
  readonly other: OtherDirection
  readonly controlLog: ControlLog
  readonly rule: FloorRule
  readonly transactional: boolean
  /** The flow's own group on the source. */
  readonly groupId: string
  readonly topics: () => ReadonlyArray<MirroredTopic>
  readonly findTwoWay: (
    topics: ReadonlyArray<MirroredTopic>
  ) => Effect.Effect<TranslationSnapshot["isTwoWay"], WireError>
  readonly readPairs: (topics: ReadonlyArray<MirroredTopic>) => Effect.Effect<TwoWayPairs, WireError>
  readonly findSharedTargets: FindSharedTargets
}

/** The map also has other topics, some deleted long ago. */
export const listMapped = (map: OffsetMap, topics: ReadonlyArray<MirroredTopic>): ReadonlyArray<MappedPartition> =>
  topics.flatMap((topic) =>
    partitionIndexes(topic.partitions).flatMap((partition) =>
      [...findSourceMap(map, { topic, partition })?.targets.values() ?? []].map((targetMap) => ({
        topic,
        partition,
        targetMap
      }))
    )
  )

/** The map is newer than the snapshot's end offsets, so a partition that ends too early is checked again. */
const findTruncated = Effect.fnUntraced(function*(cluster: Cluster, { origins, target }: MapSnapshot) {
  const suspects = [...origins.values()].flat()
    .map(({ targetMap }) => ({
      topic: targetMap.topic,
      name: partitionNameOf(targetMap),
      last: targetMap.runs.lastExact
    }))
    .filter(({ last, name }) => last >= (target.ends.get(name) ?? 0))
  const names = new Set(suspects.map(({ topic }) => topic))
  const logs = toTopicLogs(target.topics).filter(({ source }) => names.has(source))
  const ends: PartitionOffsets = logs.length === 0
    ? new Map()
    : (yield* listReachableHighWatermarks(cluster, logs)).found
  return new Set(suspects.filter(({ last, name }) => last >= (ends.get(name) ?? 0)).map(({ name }) => name))
})

/** By target partition: the first offset at which an earlier at-least-once run may have left a copy that the map lacks. */
const findUnorderedCopies = Effect.fnUntraced(function*(classifier: TargetClassifier, snapshot: MapSnapshot) {
  const found = new Map<string, number>()
  for (const mapped of [...snapshot.origins.values()].flat()) {
    const search = planUnorderedSearch(snapshot, mapped)
    if (search === null) continue
    const at = toTargetPartition(snapshot, mapped.targetMap)
    const first = yield* classifier.findFirstForeign(snapshot.copies, at, search.offsets)
    found.set(partitionNameOf(at), first ?? search.end)
  }
  return found
})

const indexOpenCuts = ({ records, target }: MapSnapshot): TranslationSnapshot["openCuts"] => {
  const cuts = listOpenCuts(records).filter((cut) => {
    const topic = target.topics.get(cut.target)
    return topic !== undefined && isCutIn(cut, topic)
  })
  return new Map(cuts.toReversed().map((cut) => [cut.target, cut]))
}

/**
 * The pairs were read afresh, and so may have a topic that `isTwoWay` lacks. One that the partner has promoted is one-way, as long as
 * the partner's map shows where its earlier copies came from.
 */
const addPairs = (pairs: TwoWayPairs, isTwoWay: TranslationSnapshot["isTwoWay"]) => (topic: string) => {
  const pair = pairs.get(topic)
  return (pair !== undefined && (!pair.isPromoted || pair.obstacle !== null)) || isTwoWay(topic)
}

export class TranslationReader {
  readonly #options: TranslatorOptions
  readonly #classifier: TargetClassifier
  readonly #tails: TargetTails
  readonly #frontiers: FrontierTracker
  readonly #floors = new FloorTracker()
  readonly #lock = Semaphore.makeUnsafe(1)
  #hasReadMap = false

  constructor(options: TranslatorOptions, classifier: TargetClassifier) {
    this.#options = options
    this.#classifier = classifier
    this.#tails = new TargetTails(options.target, classifier)
    this.#frontiers = new FrontierTracker(classifier, makeMarkerSelection(options.target))
  }

  get targets(): Effect.Effect<Pick<MapSnapshot["target"], "requested" | "topics">, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { offsets, target, topics } = this.#options
      // Only the map knows the topics that transforms chose, and those of an earlier naming policy.
      if (!this.#hasReadMap) yield* offsets.read
      this.#hasReadMap = true
      const requested = new Set(topics().map((topic) => topic.target))
      for (const { targetMap } of listMapped(offsets.map, topics())) requested.add(targetMap.topic)
      return { requested, topics: yield* target.retrying(target.topics([...requested])) }
    })
  }

  /** At-least-once in share mode, floors follow from pairs of end offsets: a later source record gets a later target offset. */
  #sampleEndOffsets(targetEnds: PartitionOffsets): Effect.Effect<void, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { groupId, source } = this.#options
      if (source === null) {
        // Nothing more is mirrored, and a search finds the unmapped copies (searches.ts).
        for (const [name, target] of targetEnds) this.#floors.addSample(name, { source: 0, target })
        return
      }
      const topics = this.#options.topics()
      const progress = yield* readReachableProgress("share", source, groupId, topics)
      const ends = (yield* listReachableHighWatermarks(source, topics)).found
      for (const [topic, other] of Map.groupBy(topics, ({ target }) => target).values()) {
        // A sample of one source topic says nothing about another that is routed to the same target.
        if (topic === undefined || other !== undefined) continue
        for (const partition of partitionIndexes(topic.partitions)) {
          const name = partitionName(topic.source, partition)
          const targetName = partitionName(topic.target, partition)
          // Without lag, every record that is not mapped yet will follow the target's end offset.
          const end = progress.get(name)?.lag === 0 ? 0 : ends.get(name)
          if (end === undefined) continue
          this.#floors.addSample(targetName, { source: end, target: targetEnds.get(targetName) ?? 0 })
        }
      }
    })
  }

  /** The order matters (lowerBounds.ts): the target's end offsets, then the source's, then the map. */
  get #readMap(): Effect.Effect<MapSnapshot, WireError> {
    return Effect.gen({ self: this }, function*() {
      const { controlLog, offsets, other, readPairs, rule, source, target, topics, transactional } = this.#options
      const targets = yield* this.targets
      const pairs = yield* readPairs(topics())
      const partners = new Map(pairs.values().map(({ partner: name, records }) => [name, { name, records }]))
      const copiedBack = yield* other.read(topics(), targets.topics, controlLog.cached(), [...partners.values()])
      const { found: ends, missing: unreachable } = yield* listReachableEndOffsets(
        target,
        toTopicLogs(targets.topics),
        {
          readCommitted: transactional
        }
      )
      for (const [name, end] of ends) this.#floors.ended(name, end)
      if (rule === "samples") yield* this.#sampleEndOffsets(ends)
      yield* controlLog.read
      const isMapComplete = yield* offsets.read
      const { map } = offsets
      const records = controlLog.cached()
      applyReplays(map, records)
      if (isMapComplete && transactional) {
        for (const [name, end] of ends) this.#floors.stable(name, end)
      }
      const sourceStarts = source && (yield* listReachableStartOffsets(source, topics())).found
      const starts = (yield* listReachableStartOffsets(target, toTopicLogs(targets.topics))).found
      const periods = new Map(topics().map((topic) => [topic, readPeriods(records, topic)]))
      return {
        rule,
        transactional,
        records,
        map,
        isMapComplete,
        copies: indexCopies(map, records, offsets.history),
        origins: Map.groupBy(listMapped(map, topics()), ({ targetMap }) => partitionNameOf(targetMap)),
        sourceStarts,
        target: { ...targets, starts, ends, unreachable },
        floors: this.#floors.current,
        periodsOf: ({ partition, topic }) => (periods.get(topic) ?? readPeriods(records, topic))(partition),
        copiedBack,
        pairs
      } satisfies MapSnapshot
    })
  }

  get read(): Effect.Effect<TranslationSnapshot, WireError> {
    return this.#lock.withPermit(Effect.gen({ self: this }, function*() {
      const { findSharedTargets, findTwoWay, target, topics } = this.#options
      const snapshot = yield* this.#readMap
      const frontiers = yield* this.#frontiers.read(snapshot)
      const tails = yield* this.#tails.read(snapshot, (topic) => findActivePair(snapshot, topic) !== null)
      return {
        ...snapshot,
        restored: UNRESTORED,
        tails: new Map([...tails, ...frontiers.entries().map(([name, { offset }]) => [name, offset] as const)]),
        frontiers,
        unorderedCopies: yield* findUnorderedCopies(this.#classifier, snapshot),
        truncated: yield* findTruncated(target, snapshot),
        openCuts: indexOpenCuts(snapshot),
        cutTopics: new Set(listCuts(snapshot.records).map(({ topic }) => topic)),
        isTwoWay: addPairs(snapshot.pairs, yield* findTwoWay(topics())),
        isShared: yield* findSharedTargets(snapshot.target.topics)
      }
    }))
  }
}
