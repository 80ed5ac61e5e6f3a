/**
 * Takes the bounds of a comparison in an order that is safe while the flow runs: the source's end offsets, a wait until
 * the flow has passed them, the target's end offsets, and the source's end offsets again. A source record below the first
 * end offset must be on the target. One between the first and the second may be.
 *
 * If the flow stalls first, the comparison ends at its position. That comes from the ledger as well as the group, because
 * a broker reports a share group's start offset one batch late, and a new group has no offsets.
 */
import { Effect, Schedule } from "effect"
import { hasActiveMembers } from "../../kafka/group/groupType.ts"
import { startOf } from "../../config/flowStart.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { ledgerViewOf } from "../../txn/ledger/positions.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import { pluralize } from "../../util/plural.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionIndexes, partitionName, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { accountFor } from "../../flow/account.ts"
import { readPositions } from "../../progress/lag/positions.ts"
import { sum } from "../../util/sum.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { listBegun } from "../../integrity/equal/equalFlow.ts"
import { type EqualPartition, readTargetLogs } from "../../integrity/equal/targetLogs.ts"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import {
  listEndOffsets,
  listHighWatermarks,
  listLastStableOffsets,
  listStartOffsets
} from "../../kafka/admin/listOffsets.ts"
import type { ProgressMap } from "../../kafka/admin/groupProgress.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import type { VerifyOptions } from "./options.ts"
import { readCommands, selectPermitted } from "../../flow/state/flowCommands.ts"
import { findReplay } from "../../flow/state/replays.ts"
import { poll } from "../../kafka/wire/poll.ts"
import type { FlowSession } from "../session/flowSession.ts"
import { between, endOf, intersect, type RangeSet } from "../../util/offsetRanges.ts"
import { readSessionLedger } from "../session/read/flowParts.ts"
import { findInheritedStart, firstOffsetToMirror } from "../../flow/state/starts.ts"

// Decides which offsets of a source partition must be on the target, from the flow's group, ledger and control topic.
//
// An offset that the ledger records as mirrored is required unless it precedes an inherited start, whatever the group's offset or the current settings.

export interface PartitionEvidence {
  /** The group has processed all offsets below this one. */
  readonly position: number
  /** The source's end offset when the comparison started. */
  readonly end: number
  /** The offsets that the ledger records as mirrored. */
  readonly done: RangeSet
  /** True if every mirrored record is in the ledger: the ledger exists, and no lane runs without it (ledger rule R13). */
  readonly isLedgerComplete: boolean
  /** The start offset that the flow stored when it discovered the partition, or null if unknown. */
  readonly storedStart: number | null
  /** Where the flow has taken over an application's group. The ledger lists the offsets before that, although they have no copies. */
  readonly inheritedStart: number | null
  /** auto.offset.reset is currently earliest. */
  readonly earliest: boolean
}

export interface RequiredOffsets {
  /** The flow's first offset. If null, it is inferred from the target's first records. */
  readonly flowStart: number | null
  /** All offsets below this one are required, except `unprocessed`. */
  readonly to: number
  /** Offsets that the flow has not processed although it has processed later ones, as a share group can. */
  readonly unprocessed: RangeSet
  /** All offsets below the end offset that the flow still has to process. */
  readonly backlog: RangeSet
}

/**
 * The first offset that the flow had to mirror, or null if unknown. The stored start offset alone is not trusted: the group
 * may have been rewound since, which only a ledger shows. A ledger that began with an existing group records everything from
 * offset 0 as mirrored, so it shows no start either.
 */
const findFlowStart = (evidence: PartitionEvidence): number | null => {
  const { done, earliest, inheritedStart, isLedgerComplete, storedStart } = evidence
  if (storedStart === 0) return 0
  if (inheritedStart !== null) return inheritedStart
  const first = Math.min(storedStart ?? Infinity, done[0]?.first ?? Infinity)
  if (isLedgerComplete && first > 0 && first < Infinity) return first
  return earliest ? 0 : null
}

const findRequiredOffsets = (evidence: PartitionEvidence): RequiredOffsets => {
  const { done, end, position, storedStart } = evidence
  const flowStart = findFlowStart(evidence)
  const from = Math.min(end, Math.max(position, flowStart ?? 0))
  const to = Math.max(from, endOf(intersect(done, between(from, end))))
  // A group that started at the end of an idle partition may have no offset there.
  const first = position === 0 && flowStart === null ? storedStart ?? 0 : from
  const listWaiting = (start: number, stop: number) =>
    accountFor({ position: start, logStart: 0, end: stop, done }).waiting
  return { flowStart, to, unprocessed: listWaiting(from, to), backlog: listWaiting(first, end) }
}

type Offsets = ReadonlyMap<string, number>

export interface SourceBounds {
  /** By source `partitionName`. */
  readonly required: ReadonlyMap<string, RequiredOffsets>
  /** Neither the group nor a ledger shows the flow's progress, so every offset is required. */
  readonly isProgressUnknown: boolean
  /** The flow may have a ledger, but it could not be read. */
  readonly isLedgerUnread: boolean
}

export interface BoundsRequest extends Pick<ConnectedFlow, "flow" | "clusters"> {
  readonly session: FlowSession
  readonly controlRecords: ControlRecords
  readonly committed: boolean
  readonly options: Pick<VerifyOptions, "growingTopics" | "hasFlowRun">
  readonly topics: ReadonlyArray<MirroredTopic>
  readonly onWait: (what: string | null) => void
}

const POLL_MS = 500
/** A flow that makes no progress for this long is stopped or blocked, so `verify` stops waiting. */
const STALL_MS = 10_000

/**
 * With equal offsets, the target's logs are the flow's progress. The group is behind them until its next commit, and past them
 * after the target topic was deleted.
 */
const correctByTarget = Effect.fnUntraced(function*(request: BoundsRequest, group: ProgressMap, ends: Offsets) {
  const { clusters: { target }, controlRecords, topics } = request
  const targetOf = new Map(topics.map((topic) => [topic.sourceId, topic.target]))
  const begun = listBegun(controlRecords, topics).filter((at) => at.target === targetOf.get(at.topicId))
  const onTarget = yield* findTopics(target, [...new Set(begun.map((at) => at.target))])
  const targetEnds = yield* listHighWatermarks(target, onTarget)
  const committedOf = (at: EqualPartition): number =>
    Math.min(group.get(partitionNameOf(at))?.position ?? 0, targetEnds.get(partitionName(at.target, at.partition)) ?? 0)
  // Reading a log takes a Fetch request for each partition.
  const behind = begun.filter((at) => committedOf(at) < (ends.get(partitionNameOf(at)) ?? 0))
  const corrected = new Map(group)
  for (const [at, reading] of yield* readTargetLogs(target, Effect.succeed(controlRecords), behind)) {
    const position = Math.max(committedOf(at), reading.kind === "read" ? reading.log.equalEnd : 0)
    corrected.set(partitionNameOf(at), { position, lag: null })
  }
  return corrected
})

/** Null if the flow shows no progress, and its group has no members. */
const fetchPositions = Effect.fnUntraced(function*(request: BoundsRequest, ends: Offsets) {
  const { clusters: { source: cluster }, committed, flow, topics } = request
  const { groupId, groupProtocol: { value: mode } } = flow
  const group = yield* readPositions({ cluster, committed, groupId, mode }, topics)
  const found = offsetModeOf(flow).resumesFromTarget ? yield* correctByTarget(request, group, ends) : group
  // A group that has members but no offsets yet has just started, and is waited for.
  return found.size === 0 && !(yield* hasActiveMembers(cluster, groupId)) ? null : found
})

/**
 * Returns a function that counts the offsets which the flow is still going to process. A group may never get an offset in a
 * partition that retention has emptied, or that has had no record since the flow started at its end.
 */
const makeLagCounter = Effect.fnUntraced(function*(request: BoundsRequest, ends: Offsets) {
  const { clusters: { source }, controlRecords, flow, options, topics } = request
  const awaited = topics.filter((topic) => options.growingTopics?.has(topic.source) !== true)
  const mirroring = selectPermitted(readCommands(controlRecords), "records", awaited)
  const logStarts = yield* listStartOffsets(source, mirroring)
  const logs = mirroring.flatMap(listSourcePartitions).map((at) => {
    const name = partitionNameOf(at)
    const first = findReplay(controlRecords, at)?.from ??
      firstOffsetToMirror(controlRecords, startOf(flow, at.topic), at)
    return { name, first: first ?? 0, logStart: logStarts.get(name) ?? 0, end: ends.get(name) ?? 0 }
  })
  return (found: ProgressMap | null): number =>
    found === null ?
      0 :
      sum(
        logs.map(({ first, name, ...log }) =>
          accountFor({ ...log, position: Math.max(first, found.get(name)?.position ?? 0) }).lag
        )
      )
})

/** Must run before the target's end offsets are read, so that every record that the ledger lists as mirrored is below them. */
const readRequiredOffsets = (
  request: BoundsRequest,
  at: ProgressMap | null,
  ends: Offsets
): Effect.Effect<SourceBounds> =>
  Effect.gen(function*() {
    const { clusters: { sourceId }, flow, controlRecords, session, topics } = request
    const reading = yield* readSessionLedger(session)
    const ledger = reading.kind === "read" ? ledgerViewOf(reading.state, sourceId) : null
    const isLedgerComplete = ledger !== null && !ledger.isBypassed()
    const all = topics.flatMap(({ partitions, source: topic, sourceId: topicId }) =>
      partitionIndexes(partitions).map((partition) => ({
        name: partitionName(topic, partition),
        isGrowing: request.options.growingTopics?.has(topic) === true,
        done: ledger?.of({ topic, topicId, partition }).done ?? [],
        storedStart: firstOffsetToMirror(controlRecords, startOf(flow, topic), { topicId, partition }),
        inheritedStart: findInheritedStart(controlRecords, { topic, topicId, partition }),
        earliest: startOf(flow, topic) === "earliest"
      }))
    )
    // Without group offsets or ledger entries, another mirror may have written the target, so every offset is required.
    const showsProgress = at !== null || (isLedgerComplete && all.some(({ done }) => done.length > 0))
    const isProgressUnknown = !showsProgress && request.options.hasFlowRun !== true
    const required = all.map(({ isGrowing, name, ...evidence }) => {
      const end = ends.get(name) ?? 0
      const position = isProgressUnknown ? end : at?.get(name)?.position ?? 0
      const offsets = findRequiredOffsets({ ...evidence, position, end, isLedgerComplete })
      return [name, isGrowing ? { ...offsets, backlog: [] } : offsets] as const
    })
    return { required: new Map(required), isProgressUnknown, isLedgerUnread: reading.kind === "unreadable" }
  })

/** Reads the source's end offsets and waits until the flow has passed them or stalls. */
export const awaitSourceBounds = (request: BoundsRequest): Effect.Effect<SourceBounds, WireError> =>
  Effect.gen(function*() {
    const ends = yield* listEndOffsets(request.clusters.source, request.topics, { readCommitted: request.committed })
    let at = yield* fetchPositions(request, ends)
    const countLag = yield* makeLagCounter(request, ends)
    let left = countLag(at)
    let movedAt = yield* nowMs
    const whileMoving = Schedule.spaced(POLL_MS).pipe(
      Schedule.while(() => Effect.map(nowMs, (now) => left > 0 && now - movedAt < STALL_MS)),
      Schedule.tap(() => Effect.sync(() => request.onWait(`the mirror has ${pluralize(left, "offset")} to go`)))
    )
    const measureLag = Effect.gen(function*() {
      at = yield* fetchPositions(request, ends)
      const now = countLag(at)
      if (now < left) movedAt = yield* nowMs
      left = now
    })
    yield* Effect.schedule(measureLag, whileMoving)
    request.onWait(null)
    return yield* readRequiredOffsets(request, at, ends)
  })

const OPEN_TRANSACTION_WAIT_MS = 90_000

/**
 * Waits until the target's last stable offsets reach its current high watermarks, so that all committed records below
 * them are visible. `open` lists the partitions where a transaction outlasted the wait; their end offset is the LSO.
 */
export const awaitStableEnds = Effect.fnUntraced(function*(
  target: Cluster,
  topics: ReadonlyArray<MirroredTopic>,
  onWait: BoundsRequest["onWait"]
): Effect.fn.Return<{ readonly ends: Offsets; readonly open: ReadonlySet<string> }, WireError> {
  const high = yield* listHighWatermarks(target, topics)
  const listOpen = (stable: Offsets) =>
    [...high].filter(([name, end]) => (stable.get(name) ?? 0) < end).map(([name]) => name)
  const stable = yield* poll(listLastStableOffsets(target, topics), {
    intervalMs: POLL_MS,
    timeoutMs: OPEN_TRANSACTION_WAIT_MS,
    until: (found) => listOpen(found).length === 0,
    onWait: (found) => onWait(`a transaction is open in ${listOpen(found)[0]} on the target`)
  })
  onWait(null)
  return {
    ends: new Map([...high].map(([name, end]) => [name, Math.min(end, stable.get(name) ?? end)])),
    open: new Set(listOpen(stable))
  }
})
