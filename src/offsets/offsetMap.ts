/**
 * The offset map of a flow in memory: for each source partition, the offsets that are done, and the target offsets of
 * their copies (run.ts). It is the union of the flow's offset-map records. Pure.
 *
 * docs/design/architecture.md has a worked example and the invariants of this folder.
 *
 * After a replay, a partition's entry leads to the new copies. The earlier ones are still on the target, so they move to a second,
 * "superseded" entry for each generation. Those below the replay's `keptBelow` are not copied again, and stay.
 */
import { partitionName, partitionNameOf, type TopicPartition } from "../kafka/wire/partitionName.ts"
import { add, between, EMPTY, intersect, type RangeSet, union } from "../util/offsetRanges.ts"
import { chooseLater } from "./batchFingerprint.ts"
import type { BatchFingerprint, MapGeneration, MapRecord, SourceEntry } from "./record.ts"
import { Runs, runsBelow, runsFrom } from "./runs.ts"

export interface SourcePartitionMap {
  readonly topicId: string
  readonly partition: number
  readonly replay?: MapGeneration | undefined
  /** Source offsets that are mirrored, filtered out, or without a record. */
  done: RangeSet
  /** The highest batch that a lane has taken in this generation. */
  lastBatch?: BatchFingerprint | undefined
  /** By target partition, "topic/partition". */
  readonly targets: Map<string, TargetPartitionMap>
}

export interface TargetPartitionMap extends TopicPartition {
  readonly runs: Runs
}

/** Interned, because a translation looks its partition up a dozen times. */
const sourceKey = partitionName
const targetKey = (topic: string, partition: number): string => `${topic}/${partition}`

/** The target offsets of a source partition's records in one target partition; null if it has no records there. */
export const targetMapOf = (
  entry: SourcePartitionMap | null,
  topic: string,
  partition: number
): TargetPartitionMap | null => entry?.targets.get(targetKey(topic, partition)) ?? null

const entryBelow = (entry: SourceEntry, offset: number): SourceEntry => ({
  ...entry,
  lastBatch: undefined,
  done: intersect(entry.done, between(0, offset)),
  targets: entry.targets.map((target) => ({ ...target, runs: runsBelow(target.runs, offset) }))
})

const merge = (entry: SourcePartitionMap, added: SourceEntry): void => {
  if (added.lastBatch !== undefined) entry.lastBatch = chooseLater(entry.lastBatch, added.lastBatch)
  const [only] = added.done
  entry.done = added.done.length === 1 && only !== undefined
    ? add(entry.done, only)
    : union(entry.done, added.done)
  for (const { partition, runs, topic } of added.targets) {
    if (runs.length === 0) continue
    const name = targetKey(topic, partition)
    const targetMap = entry.targets.getOrInsertComputed(name, () => ({ topic, partition, runs: new Runs() }))
    targetMap.runs.addAll(runs)
  }
}

const copyEntry = (entry: SourcePartitionMap): SourcePartitionMap => ({
  ...entry,
  targets: new Map(entry.targets.entries().map(([name, target]) => [name, { ...target, runs: target.runs.copy() }]))
})

export const generationOf = (entry: Pick<SourceEntry, "replay"> | null): number => entry?.replay?.generation ?? 0

/** Takes the place of the source's cluster id, for a reader that cannot request it. */
export const ANY_CLUSTER = "*"

/** A snapshot stores superseded copies under this prefix and their topic id. No topic's name or id has a colon. */
export const SUPERSEDED = "superseded:"
/** Among the superseded copies, this prefix marks the list of late ones (lateCopies.ts). */
export const LATE = "late:"

export class OffsetMap {
  readonly clusterId: string
  readonly #sources = new Map<string, SourcePartitionMap>()
  readonly #superseded = new Map<string, SourcePartitionMap>()

  /** `clusterId` is the source's. Map records of another source cluster are ignored. */
  constructor(clusterId: string) {
    this.clusterId = clusterId
  }

  copy(): OffsetMap {
    const copy = new OffsetMap(this.clusterId)
    for (const [name, entry] of this.#sources) copy.#sources.set(name, copyEntry(entry))
    for (const [name, entry] of this.#superseded) copy.#superseded.set(name, copyEntry(entry))
    return copy
  }

  get sources(): Iterable<SourcePartitionMap> {
    return this.#sources.values()
  }

  /** The copies that replays have superseded. No offset translates to them. An entry's `replay` is the one that did. */
  get superseded(): Iterable<SourcePartitionMap> {
    return this.#superseded.values()
  }

  /** Everything that a snapshot of the map stores. */
  get stored(): Iterable<SourcePartitionMap> {
    const superseded = this.#superseded.values().map((entry) => ({ ...entry, topicId: SUPERSEDED + entry.topicId }))
    return [...this.sources, ...superseded]
  }

  sourcePartition(topicId: string, partition: number): SourcePartitionMap | null {
    return this.#sources.get(sourceKey(topicId, partition)) ?? null
  }

  /** The partition's copies that its replays have superseded. */
  supersededOf(entry: SourcePartitionMap): ReadonlyArray<SourcePartitionMap> {
    const key = sourceKey(entry.topicId, entry.partition)
    return Array.from({ length: generationOf(entry) }, (_, n) => this.#superseded.get(`${key}/${n + 1}`) ?? []).flat()
  }

  lateCopiesOf({ partition, topicId }: SourcePartitionMap): SourcePartitionMap | null {
    if (this.#superseded.size === 0) return null
    return this.#superseded.get(`${sourceKey(LATE + topicId, partition)}/0`) ?? null
  }

  add(record: MapRecord): void {
    if (record.clusterId !== this.clusterId && this.clusterId !== ANY_CLUSTER) return
    for (const added of record.sources) {
      if (added.topicId.startsWith(SUPERSEDED)) {
        this.#addSuperseded({ ...added, topicId: added.topicId.slice(SUPERSEDED.length) })
        continue
      }
      const entry = this.#getOrCreate(added)
      if (generationOf(added) < generationOf(entry)) this.#addEarlierGeneration(entry, added)
      else merge(entry, added)
    }
  }

  #addEarlierGeneration(entry: SourcePartitionMap, earlier: SourceEntry): void {
    const keptBelow = entry.replay?.keptBelow ?? 0
    merge(entry, entryBelow(earlier, keptBelow))
    const targets = earlier.targets.map((target) => ({ ...target, runs: runsFrom(target.runs, keptBelow) }))
    this.#addSuperseded({ ...entry, done: EMPTY, targets })
  }

  #addSuperseded(added: SourceEntry): void {
    const name = `${sourceKey(added.topicId, added.partition)}/${generationOf(added)}`
    const entry = this.#superseded.get(name) ?? { ...added, targets: new Map() }
    merge(entry, added)
    if (entry.targets.size > 0) this.#superseded.set(name, entry)
  }

  #getOrCreate(added: SourceEntry): SourcePartitionMap {
    const { partition, replay, topicId } = added
    const name = sourceKey(topicId, partition)
    const known = this.#sources.get(name)
    if (known !== undefined && generationOf(known) >= generationOf(added)) return known
    const entry = { topicId, partition, ...replay === undefined ? {} : { replay }, done: EMPTY, targets: new Map() }
    if (known !== undefined) {
      const targets = [...known.targets.values()].map((target) => ({ ...target, runs: target.runs.all }))
      this.#addEarlierGeneration(entry, { ...known, targets })
    }
    this.#sources.set(name, entry)
    return entry
  }

  /**
   * Drops the runs of records that both clusters have deleted. The done offsets stay.
   * `targetStarts` has the target's log start offsets by partition name.
   */
  pruneBelow(topicId: string, partition: number, source: number, targetStarts: ReadonlyMap<string, number>): void {
    for (const targetMap of this.sourcePartition(topicId, partition)?.targets.values() ?? []) {
      targetMap.runs.pruneBelow(source, targetStarts.get(partitionNameOf(targetMap)))
    }
  }

  /** Forgets the superseded copies that the target has deleted. */
  pruneSuperseded(targetStarts: ReadonlyMap<string, number>): void {
    const isDeleted = (target: TargetPartitionMap) =>
      target.runs.targetEnd <= (targetStarts.get(partitionNameOf(target)) ?? 0)
    for (const [name, { targets }] of this.#superseded) {
      if (targets.values().every(isDeleted)) this.#superseded.delete(name)
    }
  }

  /** Removes source topics from the map. */
  removeTopics(topicIds: ReadonlySet<string>): void {
    for (const entries of [this.#sources, this.#superseded]) {
      for (const [name, { topicId }] of entries) if (topicIds.has(topicId.replace(LATE, ""))) entries.delete(name)
    }
  }
}
