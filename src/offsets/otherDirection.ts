/**
 * Reads the offset maps of the flows that have mirrored a topic in the other direction, from this flow's target to its source.
 *
 * An example: `orders` failed over from east to west, and a flow copied west's new records back to east under the same name. Now this
 * flow mirrors east to west again. It leaves out those copies, because west has their originals, so its own map does not list them. A
 * group on east that has not read a copy must still resume at or before the original on west (`boundOriginals` in bounds.ts). Only the
 * other flow's map has that offset. That map is stored on this flow's source, and is read in reverse.
 *
 * The other flow may be the reverse flow, the flow that this one reverses, or one that an operator has set up. Only topics with the
 * same name on both clusters are concerned. In this file, "source" and "target" are always this flow's.
 */
import { Effect, Scope } from "effect"
import { findTopic } from "../kafka/admin/internalTopic.ts"
import { EMPTY, endOf, type RangeSet, union } from "../util/offsetRanges.ts"
import type { Cluster, TopicMetadata } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { nowMs } from "../kafka/wire/retry.ts"
import { wasRecreated } from "../kafka/wire/topicId.ts"
import { findOpenings } from "../flow/state/directions.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { listCuts } from "../flow/state/cuts.ts"
import type { FlowRecords } from "../flow/control/otherControlTopics.ts"
import { readOtherFlows } from "../topics/otherFlows.ts"
import { listStoredRoutes } from "../flow/state/routes.ts"
import type { MirroredTopic } from "../topics/selectTopics.ts"
import { partitionName } from "../kafka/wire/partitionName.ts"
import { applyReplays } from "./generations.ts"
import { topicIdOf } from "./laneRecords.ts"
import { ANY_CLUSTER, generationOf, targetMapOf } from "./offsetMap.ts"
import { type OffsetsTopic, offsetsTopicName, openOffsetsTopic } from "./offsetsTopic.ts"
import type { BlockReader } from "./restoreRuns.ts"
import type { Runs } from "./runs.ts"
import { orIfDenied } from "../kafka/wire/denied.ts"
import type { Opening } from "../flow/state/commandRecords.ts"
import { indexStartOffsets } from "../flow/state/starts.ts"

/** How often the source is searched for flows that write to it. */
const SEARCH_INTERVAL_MS = 60_000

/** What the other direction has done with one target partition. */
export interface CopiedBack {
  /** The runs of its maps, from this flow's target to its source. */
  readonly maps: ReadonlyArray<{ readonly runs: Runs; readonly history: BlockReader }>
  /** The target offsets that its own map lists as done. */
  readonly done: RangeSet
  /** The target offset at which it started. It has copied no earlier record. */
  readonly began: number
  /** Where this flow began when `reverse` handed the topic to it. Null if `reverse` has not done so. */
  readonly opening: Opening | null
  /** False if only `opening` is known, for example because the source is down. */
  readonly isRead: boolean
  /** The other flow has promoted the topic at some time, so the two directions are a failover and a failback. */
  readonly hasCut: boolean
  /** False if an open transaction hid the newest records of a map. */
  readonly isComplete: boolean
  /** While these stay the same, the maps have only grown. */
  readonly basis: ReadonlyArray<unknown>
}

/** Finds what the other direction has done with a partition. Returns null if no flow is known to have copied the topic that way. */
export type FindCopiedBack = (topic: string, partition: number) => CopiedBack | null

interface SameNamedTopic {
  readonly topic: MirroredTopic
  /** The target topic's id. */
  readonly id: string
  readonly openings: ReadonlyArray<Opening> | null
}

interface ReadMap extends Pick<OffsetsTopic, "map" | "history"> {
  readonly isComplete: boolean
}

/** A source topic and the target topic of the same name. It has what `CopiedBack` needs, for all partitions. */
interface TopicPair {
  /** Where auto.offset.reset started the other direction, by partition. */
  readonly starts: ReadonlyArray<number | null>
  /** Identifies the target topic in the other direction's maps. */
  readonly mapKey: string
  readonly maps: ReadonlyArray<ReadMap>
  readonly openings: ReadonlyArray<Opening> | null
  readonly hasCut: boolean
}

/** The opening of a partition that was added after `reverse`: this flow mirrors all of it. */
const NEW_PARTITION: Opening = { done: EMPTY, targetOffset: 0 }

const toCopiedBack = (pair: TopicPair, topic: string, partition: number): CopiedBack => {
  const entries = pair.maps.flatMap(({ map }) => map.sourcePartition(pair.mapKey, partition) ?? [])
  const maps = pair.maps.flatMap(({ history, map }) => {
    const runs = targetMapOf(map.sourcePartition(pair.mapKey, partition), topic, partition)?.runs
    return runs === undefined ? [] : [{ runs, history }]
  })
  return {
    maps,
    done: entries.reduce((all, { done }) => union(all, done), EMPTY),
    began: Math.min(pair.starts[partition] ?? 0, ...maps.map(({ runs }) => runs.sourceStart)),
    opening: pair.openings === null ? null : pair.openings[partition] ?? NEW_PARTITION,
    isRead: pair.maps.length > 0,
    hasCut: pair.hasCut,
    isComplete: pair.maps.every(({ isComplete }) => isComplete),
    basis: [...pair.maps.map(({ map }) => map), ...entries.map(generationOf)]
  }
}

/** What is kept of a flow between two searches. */
const toOtherFlow = ({ name, records }: FlowRecords) => ({
  name,
  routes: listStoredRoutes(records, ["target", "routed"]),
  /** By source topic id: where auto.offset.reset started each partition. Empty for the earliest offsets. */
  startOffsets: indexStartOffsets(records),
  cutTopics: new Set(listCuts(records).map(({ target }) => target))
})

/** Keeps the other flows' maps open, so that each `read` fetches only their new records. */
export class OtherDirection {
  /** Null while the source is down. Only the openings are known then, because they are in this flow's control topic. */
  readonly #source: Cluster | null
  readonly #scope: Scope.Scope
  readonly #maps = new Map<string, OffsetsTopic>()
  #flows: ReadonlyArray<ReturnType<typeof toOtherFlow>> = []
  #partners: ReadonlySet<string> = new Set()
  #searchedAtMs = -Infinity
  #pairs: ReadonlyMap<string, TopicPair> = new Map()

  constructor(source: Cluster | null, scope: Scope.Scope) {
    this.#source = source
    this.#scope = scope
  }

  /** Reads the new records of another flow's map. Returns null if the source is down, the flow has no map, or an ACL denies it. */
  readonly #readMap = Effect.fnUntraced({ self: this }, function*(this: OtherDirection, flow: string) {
    if (this.#source === null) return null
    const find = findTopic(this.#source, offsetsTopicName(flow))
    // A partner's denied map is its pair's obstacle, and must not stop the sync of the other topics.
    if ((yield* this.#partners.has(flow) ? orIfDenied(find, undefined) : find) === undefined) return null
    const map: OffsetsTopic = this.#maps.get(flow) ??
      (yield* Scope.provide(openOffsetsTopic(this.#source, flow, ANY_CLUSTER), this.#scope))
    this.#maps.set(flow, map)
    const read = Effect.map(map.read, (isComplete): ReadMap => ({ map: map.map, history: map.history, isComplete }))
    return yield* orIfDenied(read, null)
  })

  /** Updates the list of the flows that write to the source. */
  readonly #searchIfDue = Effect.fnUntraced(
    { self: this },
    function*(this: OtherDirection, candidates: ReadonlyArray<SameNamedTopic>) {
      const now = yield* nowMs
      // `reverse` has opened such a topic, so the other direction has a map, and the search must not wait for its interval.
      const lacksMap = candidates.some(({ openings, topic }) =>
        openings !== null && (this.#pairs.get(topic.source)?.maps.length ?? 0) === 0
      )
      const isSearchDue = lacksMap || now - this.#searchedAtMs >= SEARCH_INTERVAL_MS
      if (this.#source !== null && candidates.length > 0 && isSearchDue) {
        const { flows, unread } = yield* readOtherFlows(this.#source)
        // What was last read of a flow still holds for the records that it had copied by then.
        const stale = this.#flows.filter(({ name }) => unread.some((flow) => flow.name === name))
        this.#flows = [...flows.map(toOtherFlow), ...stale]
        this.#searchedAtMs = now
      }
    }
  )

  /** Reads the maps of the flows that have copied these target topics to their source topics, each map once. */
  readonly #readPairs = Effect.fnUntraced(
    { self: this },
    function*(this: OtherDirection, candidates: ReadonlyArray<SameNamedTopic>) {
      const routes = Map.groupBy(
        this.#flows.flatMap((flow) => flow.routes.map((route) => ({ ...route, flow }))),
        ({ target }) => target
      )
      const read = new Map<string, ReadMap | null>()
      const pairs = new Map<string, TopicPair>()
      for (const { id, openings, topic } of candidates) {
        const flows = (routes.get(topic.source) ?? [])
          .filter(({ sourceId, targetId }) => sourceId === id && !wasRecreated(targetId, topic.sourceId))
          .map(({ flow }) => flow)
        for (const { name } of flows) if (!read.has(name)) read.set(name, yield* this.#readMap(name))
        const maps = flows.flatMap(({ name }) => read.get(name) ?? [])
        const hasCut = flows.some(({ cutTopics }) => cutTopics.has(topic.source))
        if (maps.length > 0 || openings !== null) {
          const starts = flows[0]?.startOffsets.get(id) ?? []
          pairs.set(topic.source, { mapKey: topicIdOf(topic.target, id), maps, starts, openings, hasCut })
        }
      }
      return pairs
    }
  )

  /**
   * Call before this flow's own map is read. Otherwise the other flow's map could cover one of this flow's copies that the
   * own map does not list yet. `records` are this flow's control records. `partners` have just been read, and need no search.
   */
  read(
    topics: ReadonlyArray<MirroredTopic>,
    targets: ReadonlyMap<string, TopicMetadata>,
    records: ControlRecords,
    partners: ReadonlyArray<FlowRecords> = []
  ): Effect.Effect<FindCopiedBack, WireError> {
    return Effect.gen({ self: this }, function*() {
      const candidates = topics.flatMap((topic) => {
        const id = topic.source === topic.target ? targets.get(topic.target)?.id : undefined
        return id === undefined ? [] : [{ topic, id, openings: findOpenings(records, topic, id) }]
      })
      yield* this.#searchIfDue(candidates)
      this.#partners = new Set(partners.map(({ name }) => name))
      const others = this.#flows.filter(({ name }) => !this.#partners.has(name))
      this.#flows = [...partners.map(toOtherFlow), ...others]
      const pairs = yield* this.#readPairs(candidates)
      this.#pairs = pairs
      for (const { name, records } of partners) {
        const partner = this.#maps.get(name)
        if (partner !== undefined) applyReplays(partner.map, records)
      }
      // Each offset of each group needs this several times.
      const found = new Map<string, CopiedBack>()
      return (topic, partition) => {
        const pair = pairs.get(topic)
        if (pair === undefined) return null
        return found.getOrInsertComputed(partitionName(topic, partition), () => toCopiedBack(pair, topic, partition))
      }
    })
  }
}

/**
 * The lowest target offset that a new copy of this flow can have. The offsets below it existed before this flow's opening, or
 * they are already done in the other flow.
 */
export const startAfter = (back: CopiedBack | null): number =>
  Math.max(back?.opening?.targetOffset ?? 0, endOf(back?.done))
