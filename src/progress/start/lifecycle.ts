/**
 * Prepares the ledger before a flow's first lane starts, or records that the flow runs without it. Then, alongside the lanes,
 * watches the ledger and mirrors the records that the share group archived (repair).
 *
 * | mode     | with the ledger                                 | without it                                     |
 * | -------- | ----------------------------------------------- | ---------------------------------------------- |
 * | share    | repair compares the group with the ledger       | repair compares it with the offset map         |
 * | consumer | each partition starts where the ledger shows it | each partition starts at its committed offset  |
 *
 * "The check" is repair from the offset map (progress/repair/backlog.ts). A control record
 * marks the check as active, from the first start without the ledger until the ledger has adopted what was mirrored meanwhile.
 */
import { Effect, type Scope } from "effect"
import { groupOffsetReset, startOf } from "../../config/flowStart.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { StartAt } from "../../kafka/group/consumerState.ts"
import { type BindingCandidate, BindingStopped } from "../../txn/binding.ts"
import { readLedgerView, startPosition } from "../../txn/ledger/positions.ts"
import type { SharedLedger } from "../../txn/ledger/sharedLedger.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { ProgressMap } from "../../kafka/admin/groupProgress.ts"
import { type MirroredTopic, listSourcePartitions } from "../../topics/selectTopics.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { computeTakeoverMs, keepsOrder } from "../../mirror/ordering.ts"
import { makeRepairsWithLedger, makeRepairsWithoutLedger } from "../repair/flowRepairs.ts"
import type { Repairs } from "../repair/repairs.ts"
import type { Ordering } from "../../mirror/sources/delivery.ts"
import type { Log } from "../../util/log.ts"
import { prepareLedger } from "./prepare.ts"
import { endUnorderedPeriod } from "./unorderedPeriods.ts"
import { bypassLedger } from "./bypass.ts"
import { pinNewGroupToEnd } from "./group/latest.ts"
import { makeLedgerStartAt } from "./group/startAt.ts"
import { makeTopicStartAt, pinShareGroupToStarts } from "./group/stored.ts"
import { partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { LedgerGroup } from "../repair/groupState.ts"
import type { OffsetsTopic } from "../../offsets/offsetsTopic.ts"
import { planEvidenceRemovals } from "../../flow/state/upgrade.ts"
import { RepairBacklog } from "../repair/backlog.ts"
import { watchLedger } from "./ledgerWatch.ts"
import { isChecking, planEndOfCheck, planStartOfCheck } from "../../flow/state/repair.ts"
import { repeatAfterRest } from "../../util/pace.ts"
import { firstOffsetToMirror } from "../../flow/state/starts.ts"

export interface LedgerLifecycleOptions {
  readonly reportDeleted: NonNullable<Ordering["reportDeleted"]>
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  readonly candidate: BindingCandidate
  readonly topics: () => ReadonlyArray<MirroredTopic>
  /** The share group member ids of this process's lanes. */
  readonly ownMembers: () => ReadonlyArray<string>
  readonly onRepaired: (records: number) => void
  readonly controlLog: ControlLog
  readonly log: Log
}

export interface OpenLifecycleOptions extends LedgerLifecycleOptions {
  /** Null if the flow runs without its offset map. */
  readonly offsetsTopic: OffsetsTopic | null
  readonly isLeader: () => boolean
}

export interface LedgerLifecycle {
  /** Null if the flow runs without a ledger. */
  readonly ledger: SharedLedger | null
  /** Only in share mode. */
  readonly repairs: Repairs | null
  /** What `repairs` has yet to mirror, unless the ledger shows that. */
  readonly backlog: RepairBacklog | null
  /**
   * Corrects the group's progress (`found`). For partitions that the group reports as caught up (`claimed`), it uses
   * the ledger's offset, because a committed offset can have been reset to anything (R10).
   */
  readonly progress: (
    topics: ReadonlyArray<MirroredTopic>,
    found: ProgressMap,
    claimed: ReadonlySet<string>
  ) => Effect.Effect<ProgressMap, WireError | BindingStopped>
  /** Waits until all archived records are repaired. Skips partitions that cannot be repaired, and returns the reasons. */
  readonly awaitRepairs: Repairs["awaitNoHoles"]
  /** Only in consumer mode: the offset at which each partition starts (R10). */
  readonly startAt: StartAt | null
  /** Runs alongside the lanes, and fails if they must stop. */
  readonly background: Effect.Effect<never, BindingStopped | WireError, Scope.Scope>
}

/** How often to check whether the last process that runs without the ledger has stopped. */
const BYPASS_POLL_MS = 5_000
/** How long a stopping process waits for its last write. */
const CLOSE_TIMEOUT_MS = 2_000

const toFlowGroup = ({ candidate, clusters, flow, ...options }: LedgerLifecycleOptions) => ({
  ...options,
  ...clusters,
  flow: flow.name,
  groupId: flow.groupId,
  mode: flow.groupProtocol.value,
  binding: candidate.name,
  readCommitted: flow.isolationLevel === "read_committed",
  offsetReset: groupOffsetReset(flow),
  onLedgerLost: flow.onLedgerLost,
  // Uses the auto.offset.reset that applied when the flow first saw the topic. A later change does not move the group.
  firstOffset: (at: SourcePartition) => firstOffsetToMirror(options.controlLog.cached(), startOf(flow, at.topic), at)
})

const makeLedgerProgress = ({ firstOffset, ledger, source }: LedgerGroup): LedgerLifecycle["progress"] =>
  Effect.fnUntraced(function*(topics, found, claimed) {
    if (claimed.size === 0) return found
    const claimedPartitions = topics.flatMap(listSourcePartitions).filter((at) => claimed.has(partitionNameOf(at)))
    const names = new Set(claimedPartitions.map(({ topic }) => topic))
    const starts = (yield* listReachableStartOffsets(source, topics.filter((topic) => names.has(topic.source)))).found
    const view = yield* readLedgerView(ledger)
    const progress = new Map(found)
    for (const at of claimedPartitions) {
      const name = partitionNameOf(at)
      const logStart = starts.get(name)
      // The partition's leader is unavailable, so its progress is unknown.
      if (logStart === undefined) {
        progress.delete(name)
        continue
      }
      const { done, generation } = view.of(at)
      const committed = found.get(name)?.position ?? null
      const away = view.isBypassed()
      const offset = startPosition({ done, generation, committed, logStart, away, firstOffset: firstOffset(at) })
      if (offset !== null) progress.set(name, { position: offset, lag: null })
    }
    return progress
  })

/**
 * Sets a new group's start offsets if the flow has no ledger. Call it right after the first topic refresh, because a flow
 * with nothing to mirror may end before `openLedgerLifecycle`.
 */
export const beginWithoutLedger = (options: LedgerLifecycleOptions): Effect.Effect<void, WireError> =>
  options.candidate.ledger === undefined ? pinNewGroupToEnd(toFlowGroup(options)) : Effect.void

/** Runs the step now, and then periodically until the scope closes. A step that fails is left to the next round. */
const repeatInBackground = (step: Effect.Effect<void, WireError | BindingStopped>) =>
  Effect.andThen(
    Effect.ignore(step),
    Effect.forkScoped(repeatAfterRest(Effect.ignore(step), BYPASS_POLL_MS))
  )

/** Share mode with the ledger. If the flow has last run without it, the backlog shows which offsets the ledger must not adopt. */
const openLedgerRepairs = Effect.fnUntraced(function*(options: OpenLifecycleOptions, ledger: SharedLedger) {
  const { candidate, controlLog, flow } = options
  const group = toFlowGroup(options)
  const backlog = new RepairBacklog(group, options.offsetsTopic)
  // This process may still be ending a bypass period when another has ended it, and the check with it.
  let wasChecking = false
  const hasChecked = (): boolean => wasChecking ||= isChecking(controlLog.cached(), flow.groupId)
  hasChecked()
  const readBacklog = Effect.suspend(() => hasChecked() ? backlog.readWhole() : Effect.succeed(null))
  const { checkAllUseLedger } = yield* prepareLedger({ ...group, ledger, readBacklog })
  const takeoverMs = keepsOrder(flow, candidate.name) ? computeTakeoverMs(flow) : undefined
  const repairs = yield* makeRepairsWithLedger({ ...group, ledger, checkAllUseLedger, takeoverMs })
  yield* pinShareGroupToStarts({ ...group, flow })
  yield* repeatInBackground(Effect.gen(function*() {
    const endOfCheck = hasChecked() ? planEndOfCheck(controlLog.cached(), flow.groupId) : []
    if (endOfCheck.length > 0 && !(yield* readLedgerView(ledger)).isBypassed()) yield* controlLog.write(endOfCheck)
  }))
  return { repairs }
})

const openRepairsWithoutLedger = Effect.fnUntraced(function*(options: OpenLifecycleOptions) {
  const { candidate, controlLog, flow, isLeader, offsetsTopic } = options
  const group = toFlowGroup(options)
  yield* pinShareGroupToStarts({ ...group, flow })
  yield* controlLog.write(planEvidenceRemovals(controlLog.cached(), flow.groupId))
  const backlog = new RepairBacklog(group, offsetsTopic)
  const repairs = yield* makeRepairsWithoutLedger({ ...group, backlog, isLeader })
  const problem = controlLog.problem()
  if (problem !== null) {
    return yield* new BindingStopped({
      binding: candidate.name,
      what: `the flow could lose the records that its share group archives, because ${problem}`
    })
  }
  // A process with the ledger ends the check if it has not noticed this one.
  yield* repeatInBackground(Effect.suspend(() => {
    const records = controlLog.cached()
    return controlLog.write(isChecking(records, flow.groupId) ? [] : planStartOfCheck(records, flow.groupId, []))
  }))
  // The map may be deleted before the next run. Only a process that checks has the map in memory.
  const isStoreDue = (): boolean => isLeader() || backlog.hasRead
  const store = Effect.timeoutOption(Effect.interruptible(backlog.storeAtStop()), CLOSE_TIMEOUT_MS)
  yield* Effect.addFinalizer(() => isStoreDue() ? Effect.ignore(store) : Effect.void)
  return { repairs, backlog }
})

const openForMode = Effect.fnUntraced(function*(
  options: OpenLifecycleOptions
): Effect.fn.Return<LedgerLifecycle, WireError | BindingStopped, Scope.Scope> {
  const { candidate, flow, log } = options
  const group = toFlowGroup(options)
  const starts = { ...group, flow }
  const ledger = candidate.ledger === undefined ? null : yield* candidate.ledger
  const plain: LedgerLifecycle = {
    ledger,
    repairs: null,
    backlog: null,
    progress: (_, found) => Effect.succeed(found),
    awaitRepairs: () => Effect.succeed([]),
    startAt: null,
    background: ledger === null ? yield* bypassLedger(group) : watchLedger(candidate)
  }
  if (group.mode === "share") {
    const opened = ledger === null
      ? yield* openRepairsWithoutLedger(options)
      : yield* openLedgerRepairs(options, ledger)
    const { repairs } = opened
    const background = Effect.raceFirst(repairs.run, plain.background)
    return { ...plain, ...opened, awaitRepairs: repairs.awaitNoHoles, background }
  }
  // Without the ledger, a group with another policy applies it again, which duplicates less than the stored start would.
  const withTopicStart = (byLedger: StartAt | null) =>
    group.offsetReset === "earliest" ? makeTopicStartAt(starts, byLedger) : byLedger
  if (ledger === null) return { ...plain, startAt: withTopicStart(null) }
  const { adopt, checkAllUseLedger } = yield* prepareLedger({ ...group, ledger })
  const poll = Effect.catchTag(checkAllUseLedger, ["BrokerError", "ConnectionError"], () => Effect.void)
  return {
    ...plain,
    progress: makeLedgerProgress({ ...group, ledger }),
    startAt: withTopicStart(makeLedgerStartAt(ledger, group.firstOffset, adopt, log)),
    background: Effect.raceFirst(repeatAfterRest(poll, BYPASS_POLL_MS), plain.background)
  }
})

/** Call before the flow's first lane starts. */
export const openLedgerLifecycle = Effect.fnUntraced(function*(
  options: OpenLifecycleOptions
): Effect.fn.Return<LedgerLifecycle, WireError | BindingStopped, Scope.Scope> {
  const lifecycle = yield* openForMode(options)
  // A failure is safe to ignore: while an unordered period stays open, translated offsets are early, never late.
  yield* repeatInBackground(endUnorderedPeriod(toFlowGroup(options), lifecycle.ledger))
  return lifecycle
})
