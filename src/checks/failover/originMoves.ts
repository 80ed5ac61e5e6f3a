/**
 * Moves groups from the copies of the target's topics to the originals (sync/groups/originOffsets.ts). The target may have its own group
 * of the same name, so an offset there is replaced only if an earlier `promote` has committed it.
 */
import { Clock, Effect, Schema } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { type GroupKind, type GroupPosition, NOT_STARTED } from "../../kafka/admin/groupOffsets.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { defineKind, withFlow } from "../../flow/control/recordKind.ts"
import { mayMirrorTopic, writesRenamedCopy } from "../../topics/topology.ts"
import { type CommitMode, openCommits, toActiveFailure } from "../../sync/groups/groupCommit.ts"
import { GROUP_CONCURRENCY } from "../../sync/groups/groupPositions.ts"
import {
  isOnlySynced,
  listOppositeFlows,
  type OriginOffset,
  type PositionedGroup,
  readKeptOffsets
} from "../../sync/groups/originOffsets.ts"
import type { FlowReader } from "./reader.ts"
import { json, Text, TwoParts } from "../../flow/control/fields.ts"
import { readMovedGroups } from "../../flow/state/flowCommands.ts"

/** [group id, topic of the target]: by partition, the offset in that original which `promote` has committed. */
export const OriginCommitRecord = defineKind(
  "origin-commit",
  TwoParts,
  json(Schema.Record(Text, Schema.Number)),
  withFlow("topic")
)

/** What a failover does with one group's offsets in the copies. */
export interface OriginMove {
  readonly group: string
  readonly kind: GroupKind
  readonly offsets: ReadonlyArray<OriginOffset>
  /** The copies in which the group has an offset without a current translation, each with the flow that writes it. */
  readonly untranslated: ReadonlyArray<{ readonly copy: string; readonly flow: string }>
  /** The offsets that the group has of its own on the target, and that differ from the translated ones. */
  readonly own: ReadonlyArray<OriginOffset & { readonly current: number }>
  readonly commits: ReadonlyArray<GroupPosition>
  /** Why the group cannot be moved now, or null. */
  readonly obstacle: string | null
}

/** A kept offset counts as current for this long, plus two sync intervals. */
const MAX_KEPT_AGE_MS = 60_000

const listStarted = (group: PositionedGroup | undefined): ReadonlyArray<GroupPosition> =>
  group?.positions?.filter(({ offset }) => offset !== NOT_STARTED) ?? []

/** A topic in which the group has an offset of its own is left alone as a whole. `there`: the group on the target. */
export const planOriginMove = (
  { controlLog, target }: Pick<FlowReader, "controlLog" | "target">,
  { group, kind }: Pick<OriginMove, "group" | "kind">,
  offsets: ReadonlyArray<OriginOffset>,
  there: PositionedGroup | undefined
): OriginMove => {
  const current = new Map(listStarted(there).map((at) => [partitionNameOf(at), at.offset]))
  const differing = offsets.map((at) => ({ ...at, current: current.get(partitionNameOf(at)) }))
    .filter((at) => at.current !== at.offset)
  const own = differing.flatMap(({ current, ...at }) =>
    current === undefined || OriginCommitRecord.get(controlLog.cached(), [group, at.topic])?.[at.partition] === current
      ? []
      : [{ ...at, current }]
  )
  const ownTopics = new Set(own.map(({ topic }) => topic))
  const commits = differing.flatMap(({ offset, partition, topic }) =>
    offset === null || ownTopics.has(topic) ? [] : [{ topic, partition, offset, metadata: "" }]
  )
  const obstacle = commits.length > 0 && there?.empty === false ? toActiveFailure(target).reason : null
  return { group, kind, offsets, untranslated: [], own, commits, obstacle }
}

const makeCommitRecords = (records: ControlRecords, { commits, group }: OriginMove) =>
  [...Map.groupBy(commits, ({ topic }) => topic)].map(([topic, offsets]) =>
    OriginCommitRecord.make([group, topic], {
      ...OriginCommitRecord.get(records, [group, topic]),
      ...Object.fromEntries(offsets.map(({ offset, partition }) => [partition, offset]))
    })
  )

/** Returns the moves, with a rejected commit as the obstacle. */
export const commitOriginMoves = Effect.fnUntraced(
  function*({ controlLog, target }: FlowReader, moves: ReadonlyArray<OriginMove>, mode: CommitMode) {
    if (mode === true) yield* controlLog.write(moves.flatMap((move) => makeCommitRecords(controlLog.cached(), move)))
    const commitOffsets = yield* openCommits(target, mode)
    const commit = (move: OriginMove) =>
      Effect.map(commitOffsets({ id: move.group, kind: move.kind }, move.commits), (outcomes): OriginMove => ({
        ...move,
        obstacle: outcomes.values().find((failure) => failure !== null)?.reason ?? move.obstacle
      }))
    return yield* Effect.forEach(moves, commit, { concurrency: GROUP_CONCURRENCY })
  }
)

/** A command translates the offsets itself. The service reports on the kept ones, which a forced failover would use. */
const readOriginOffsets = Effect.fnUntraced(function*(
  { flow, target, translateOrigins }: FlowReader,
  readersByFlow: ReadonlyMap<ResolvedFlow, ReadonlyArray<PositionedGroup>>
) {
  if (translateOrigins !== undefined) {
    return (yield* Effect.forEach(readersByFlow, (readers) => translateOrigins(...readers))).flat()
  }
  const oldestMs = (yield* Clock.currentTimeMillis) - MAX_KEPT_AGE_MS - 2 * flow.offsets.syncGroupsIntervalMs
  return (yield* readKeptOffsets(target, flow)).filter(({ atMs }) => atMs >= oldestMs)
})

export interface OriginRequest {
  /** The source's groups that the failover may move. */
  readonly groups: ReadonlyArray<PositionedGroup>
  readonly targetGroups: ReadonlyArray<PositionedGroup>
  /** The groups that the command names. Any other that was moved earlier stays as it is. */
  readonly named: ReadonlySet<string>
  /** The topics that the flow mirrors, whatever their names suggest. */
  readonly mirrored: ReadonlySet<string>
}

/** Sends no request unless one of the groups reads a copy. Changes nothing. */
export const readOriginMoves = Effect.fnUntraced(
  function*(reader: FlowReader, { groups, mirrored, named, targetGroups }: OriginRequest) {
    const { config, controlLog, flow } = reader
    const opposite = listOppositeFlows(config, flow)
    if (opposite.length === 0 || (reader.translateOrigins === undefined && !flow.offsets.syncGroups)) return []
    const findWriter = (topic: string): ResolvedFlow | undefined =>
      mirrored.has(topic) ? undefined : opposite.find((other) => writesRenamedCopy(config, other, topic))
    const onTarget = new Map(targetGroups.map((group) => [group.id, group]))
    const hasOriginOffsets = (id: string): boolean =>
      listStarted(onTarget.get(id)).some(({ topic }) => opposite.some((other) => mayMirrorTopic(config, other, topic)))
    const moved = readMovedGroups(controlLog.cached())
    const readers = groups.filter((group) =>
      (named.has(group.id) || !moved.has(group.id)) &&
      listStarted(group).some(({ topic }) => findWriter(topic) !== undefined) &&
      !isOnlySynced(group, (topic) => findWriter(topic) !== undefined, hasOriginOffsets(group.id))
    )
    if (readers.length === 0) return []
    const readersByFlow = opposite
      .map((other) =>
        [other, readers.filter((group) => listStarted(group).some(({ topic }) => findWriter(topic) === other))] as const
      )
      .filter(([, ofFlow]) => ofFlow.length > 0)
    const translated = Map.groupBy(yield* readOriginOffsets(reader, new Map(readersByFlow)), ({ group }) => group)
    return readers.map((group): OriginMove => {
      const offsets = translated.get(group.id)?.filter(({ copy }) => !mirrored.has(copy)) ?? []
      const known = new Set(offsets.map(({ copy, partition }) => partitionNameOf({ topic: copy, partition })))
      const missing = new Set(listStarted(group).flatMap((at) => known.has(partitionNameOf(at)) ? [] : [at.topic]))
      const untranslated = [...missing].flatMap((copy) => {
        const writer = findWriter(copy)
        return writer === undefined ? [] : [{ copy, flow: writer.name }]
      })
      const move = planOriginMove(reader, { group: group.id, kind: group.kind }, offsets, onTarget.get(group.id))
      // `promote` waits only for the groups that read a topic of the flow.
      const isRunning = group.empty === false && !listStarted(group).some(({ topic }) => mirrored.has(topic))
      return { ...move, untranslated, obstacle: isRunning ? `it still has members on "${flow.source}"` : move.obstacle }
    })
  }
)
