/**
 * The history of a flow's topics, as one read of its control topic shows it. Pure.
 *
 * Some facts belong to a topic's name, and outlast the topic: its state, its promotion and its direction. Others belong to the topic
 * with one id, and a recreated topic begins without them. So each cluster has two views, of which the second includes the first:
 *
 * - `topic(name)` and `source({ source, sourceId })` for the source,
 * - `targetName(name)` and `target({ name, id })` for the target.
 *
 * Obtaining a view costs nothing. A field is looked up when it is used. What needs a pass over all records is indexed on first use, so
 * obtain one history for a loop over topics, and a new one after the next read.
 */
import type { RangeSet } from "../../util/offsetRanges.ts"
import type { ControlRecords } from "../control/recordKind.ts"
import { type Direction, DirectionRecord, PromotedRecord } from "./commandRecords.ts"
import { type Cut, findPassedOver, isCutIn, listCurrentCuts } from "./cuts.ts"
import { findOpenings } from "./directions.ts"
import { type FlowCommands, readCommands } from "./flowCommands.ts"
import { type Identities, readIdentities } from "./identities.ts"
import { indexOwnership, type Ownership } from "./ownership.ts"
import { findReplay, type Replay } from "./replays.ts"
import { findTargetId, listStoredRoutes, type StoredRoute } from "./routes.ts"
import {
  CreatedTopicRecord,
  MergedTopicRecord,
  type OnlyCopy,
  OnlyCopyRecord,
  OwnershipRecord,
  RemoteTopicRecord,
  type SourceRef,
  SourceTopicRecord,
  StartPositionRecord,
  type StoredIdentity,
  type StoredOwnership,
  type StoredStart,
  TargetNamesRecord,
  type TargetPeriods,
  type TargetRef
} from "./topicRecords.ts"
import type { LifecycleState } from "./topicStates.ts"

/** The source topics that have had one name. */
export class TopicHistory {
  protected readonly flow: StoredHistory
  readonly name: string

  constructor(flow: StoredHistory, name: string) {
    this.flow = flow
    this.name = name
  }

  get state(): LifecycleState {
    return this.flow.commands.stateOf(this.name)
  }

  /** The version of the command that has promoted the topic, which its cuts have too. Undefined after `resume`. */
  get promotedAt(): number | undefined {
    return PromotedRecord.get(this.flow.records, [this.name])
  }

  /** How `reverse` has last opened or closed the topic in this direction. */
  get direction(): Direction | undefined {
    return DirectionRecord.get(this.flow.records, [this.name])
  }

  /** The direction, while it is open. */
  get opened(): Direction | undefined {
    const { direction } = this
    return direction?.isOpen === true ? direction : undefined
  }

  /** Whether `reverse` has given the topic to this direction, or taken it away. */
  get wasReversed(): boolean {
    return this.direction !== undefined
  }

  /** How often the topic was reversed. */
  get turn(): number {
    return this.direction?.turn ?? 0
  }

  /** `reverse` is making a new copy, and orders the replay itself. */
  get awaitsReplay(): boolean {
    return this.direction?.awaitsReplay === true
  }

  /** It is a copy of a topic on the target, and stays one after that topic is deleted. */
  get isRemote(): boolean {
    return RemoteTopicRecord.get(this.flow.records, [this.name]) === true
  }

  /** The ids that the name has had, oldest first. */
  get ids(): ReadonlyArray<string> {
    return [...this.flow.identities.get(this.name)?.keys() ?? []]
  }
}

/** What has happened to one source partition, besides mirroring. */
export interface PartitionHistory {
  /** The offsets that this direction does not copy: the opposite direction's copies, and all before them. */
  readonly otherCopies: RangeSet
  /** The offsets that an operator has told the flow to leave out. */
  readonly skipped: RangeSet
  /** The latest one. */
  readonly replay: Replay | null
}

/** The source topic with one id. */
export class SourceHistory extends TopicHistory {
  readonly id: string

  constructor(flow: StoredHistory, { source, sourceId }: SourceRef) {
    super(flow, source)
    this.id = sourceId
  }

  /** Undefined until the flow has taken up the topic, and if the brokers have no topic ids. */
  get identity(): StoredIdentity | undefined {
    return SourceTopicRecord.get(this.flow.records, [this.name, this.id])
  }

  /** The target topics that it has had, oldest first. */
  get periods(): TargetPeriods | undefined {
    return TargetNamesRecord.get(this.flow.records, [this.name, this.id])
  }

  /** Whether the flow has taken up the topic, with or without topic ids. */
  get wasSeen(): boolean {
    return (this.identity ?? this.periods) !== undefined
  }

  /** Where mirroring started: offsets by partition, or the value of auto.offset.reset. */
  get start(): StoredStart | undefined {
    return StartPositionRecord.get(this.flow.records, [this.id])
  }

  /** Whether it has replaced a deleted topic and kept that one's target topic: another id then has the same suffix. */
  get followsDeletedTopic(): boolean {
    const ids = this.flow.identities.get(this.name)
    const own = ids?.get(this.id)
    return own !== undefined && [...ids ?? []].some(([id, { suffix }]) => id !== this.id && suffix === own.suffix)
  }

  /** The ids of the deleted topics of this name that the flow has copied to this target topic. */
  listPredecessorsIn(target: string, targetId: string | undefined): ReadonlyArray<string> {
    return this.ids.filter((id) => id !== this.id && findTargetId(this.flow.records, target, id) === targetId)
  }

  /** By partition: the end of the records that this target topic had when `reverse` paired it with a topic that was deleted since. */
  listInheritedEnds(targetId: string | undefined): ReadonlyArray<number> {
    const { opened } = this
    if (opened === undefined || opened.topicId === this.id || opened.targetId !== targetId) return []
    return opened.partitions.map(({ targetOffset }) => targetOffset)
  }

  partition(partition: number): PartitionHistory {
    const { commands, records } = this.flow
    const at = { topic: this.name, topicId: this.id, partition }
    return {
      otherCopies: findOpenings(records, { source: this.name, sourceId: this.id })?.[partition]?.done ?? [],
      skipped: commands.skippedIn(at),
      replay: findReplay(records, at)
    }
  }
}

/** The target topics that have had one name. Each field has the id of the topic that it is about. */
export class TargetNameHistory {
  protected readonly flow: StoredHistory
  readonly name: string

  constructor(flow: StoredHistory, name: string) {
    this.flow = flow
    this.name = name
  }

  /** The topic that the flow has created. */
  get createdId(): string | undefined {
    return CreatedTopicRecord.get(this.flow.records, [this.name])
  }

  /** The topic to which several flows have written different source topics. */
  get mergedId(): string | undefined {
    return MergedTopicRecord.get(this.flow.records, [this.name])
  }

  /** What the flow found when it last examined a topic. */
  get examined(): StoredOwnership | undefined {
    return OwnershipRecord.get(this.flow.records, [this.name])
  }

  /** The records that a topic may have the only copy of. */
  get onlyCopy(): OnlyCopy | undefined {
    return OnlyCopyRecord.get(this.flow.records, [this.name])
  }
}

/** The target topic with one id. */
export class TargetHistory extends TargetNameHistory {
  readonly id: string

  constructor(flow: StoredHistory, { id, name }: TargetRef) {
    super(flow, name)
    this.id = id
  }

  /** Null if nothing is stored about the topic. */
  get ownership(): Ownership | null {
    return this.flow.findOwnership(this)
  }

  /** Where the flow's records end, while the topic is promoted. The records after it are the clients'. */
  get cut(): Cut | undefined {
    return this.flow.currentCuts.get(this.name)?.find((cut) => isCutIn(cut, this))
  }

  /** By partition: the offset below which an operator has accepted the topic's own records. Empty if none has. */
  get passedOver(): ReadonlyArray<number> {
    return findPassedOver(this.flow.records, this)
  }

  /** By partition: the offset at which this direction's copies of `source` begin. Empty unless `reverse` has paired the two. */
  listOpeningOffsets(source: SourceRef): ReadonlyArray<number> {
    return findOpenings(this.flow.records, source, this.id)?.map(({ targetOffset }) => targetOffset) ?? []
  }
}

export class StoredHistory {
  readonly records: ControlRecords
  #commands?: FlowCommands
  #identities?: Identities
  #directions?: ReadonlyMap<string, Direction>
  #promotions?: ReadonlyMap<string, number>
  #currentCuts?: ReadonlyMap<string, ReadonlyArray<Cut>>
  #findOwnership?: ReturnType<typeof indexOwnership>

  constructor(records: ControlRecords) {
    this.records = records
  }

  topic(name: string): TopicHistory {
    return new TopicHistory(this, name)
  }

  source(source: SourceRef): SourceHistory {
    return new SourceHistory(this, source)
  }

  targetName(name: string): TargetNameHistory {
    return new TargetNameHistory(this, name)
  }

  target(target: TargetRef): TargetHistory {
    return new TargetHistory(this, target)
  }

  get commands(): FlowCommands {
    return this.#commands ??= readCommands(this.records)
  }

  get identities(): Identities {
    return this.#identities ??= readIdentities(this.records)
  }

  /** By topic, for those that `reverse` has opened or closed in this direction. */
  get directions(): ReadonlyMap<string, Direction> {
    return this.#directions ??= new Map(DirectionRecord.list(this.records).map(([[topic], one]) => [topic, one]))
  }

  /** Those of them that are open. */
  get openDirections(): ReadonlyMap<string, Direction> {
    return new Map(this.directions.entries().filter(([, { isOpen }]) => isOpen))
  }

  /** By promoted topic: the version of the command that has promoted it. */
  get promotions(): ReadonlyMap<string, number> {
    return this.#promotions ??= new Map(PromotedRecord.list(this.records).map(([[topic], version]) => [topic, version]))
  }

  /** By target topic: the cuts at which the promoted topics have stopped. */
  get currentCuts(): ReadonlyMap<string, ReadonlyArray<Cut>> {
    return this.#currentCuts ??= Map.groupBy(listCurrentCuts(this.records), ({ target }) => target)
  }

  get findOwnership(): (target: TargetRef) => Ownership | null {
    return this.#findOwnership ??= indexOwnership(this.records)
  }

  /** The routes of the source topics whose names are not among `current`, such as deleted ones. */
  listFormerRoutes(current: ReadonlySet<string>): ReadonlyArray<StoredRoute & SourceRef> {
    const names = new Map(
      [...this.identities].filter(([name]) => !current.has(name)).flatMap(([name, ids]) =>
        [...ids.keys()].map((id) => [id, name] as const)
      )
    )
    return listStoredRoutes(this.records, ["target", "routed"]).flatMap((route) => {
      const source = names.get(route.sourceId)
      return source === undefined ? [] : [{ ...route, source }]
    })
  }
}

export const readHistory = (records: ControlRecords): StoredHistory => new StoredHistory(records)
