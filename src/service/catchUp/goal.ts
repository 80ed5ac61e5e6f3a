/**
 * Decides when a job (`run --until-caught-up`) has mirrored enough to end. The job's goal is the end offset that each source
 * partition had at the start (`takeGoal`). Later records do not move the goal, so a job also ends on a busy topic.
 *
 * `awaitGoal` then polls the flow's group on the source. A partition is "open" until one of these holds:
 * - The group's offset has reached the goal, and the ledger confirms that those records are mirrored.
 * - The offsets that are left hold no record. A group may never pass the markers and aborted records at the end of a log.
 * - The job abandons the partition and reports why: it is blocked (blockedPartitions.ts), unreadable, or stalled in another process.
 *
 * If a source topic is recreated or truncated meanwhile, unreachableGoals.ts replaces its goal. service/catchUp/catchUp.ts keeps the goal
 * across restarts of the flow.
 */
import { Effect, Option } from "effect"
import { type ProgressMap, readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { listReachableEndOffsets, listReachableStartOffsets, type LogOffsets } from "../../kafka/admin/listOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName, topicIn } from "../../kafka/wire/partitionName.ts"
import { pollForResult } from "../../kafka/wire/poll.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { pluralize } from "../../util/plural.ts"
import { listFirst } from "../../util/text.ts"
import { TailWatch } from "./emptyTail.ts"
import { accountFor } from "../../flow/account.ts"
import { observeLag, type ProgressTracker } from "../../progress/lag/lag.ts"
import { readPositions } from "../../progress/lag/positions.ts"
import type { AbandonReason, Repairs } from "../../progress/repair/repairs.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { TruncatedGoals, type Goal, resetRecreatedGoals } from "./unreachableGoals.ts"

/**
 * Fetches the end offsets and log start offsets. The group's offsets are read only for topics with a partition whose records
 * are all deleted, because only they show whether some were deleted before they were mirrored (a gap).
 */
const fetchLogOffsets = Effect.fnUntraced(function*(parts: ProgressTracker, topics: ReadonlyArray<MirroredTopic>) {
  const ends = yield* listReachableEndOffsets(parts.cluster, topics, { readCommitted: parts.committed })
  const starts = yield* listReachableStartOffsets(parts.cluster, topics)
  const emptied = new Set(
    [...ends.found].flatMap(([name, end]) => end > 0 && end === starts.found.get(name) ? [topicIn(name)] : [])
  )
  const fetched = topics.filter(({ source }) => emptied.has(source) && parts.fetchesGaps?.(source) === true)
  const committed: ProgressMap = fetched.length === 0
    ? new Map()
    : yield* readGroupProgress(parts.mode, parts.cluster, parts.groupId, fetched)
  return { committed, ends, starts }
})

/** Sets a partition's goal, or removes it if there is nothing to wait for. */
const setGoal = (
  goal: Goal,
  name: string,
  topicId: string,
  { committed, ends, starts }: Record<"ends" | "starts", LogOffsets> & { readonly committed: ProgressMap }
): void => {
  const end = ends.found.get(name)
  const logStart = starts.found.get(name)
  if (end === undefined || logStart === undefined) return void goal.set(name, { end: null, topicId })
  // The ledger has yet to confirm the committed offset, so that only counts if it shows a gap.
  const position = Math.min(logStart, committed.get(name)?.position ?? logStart)
  const { gap, waiting } = accountFor({ position, logStart, end })
  if (gap.length + waiting.length > 0) goal.set(name, { end, topicId })
  else goal.delete(name)
}

/** The goal is the current end offset of every partition that has records, or a gap that a lane has yet to find. */
export const takeGoal = Effect.fnUntraced(function*(parts: ProgressTracker): Effect.fn.Return<Goal, WireError> {
  const topics = parts.topics()
  const goal: Goal = new Map()
  if (topics.length === 0) return goal
  const ranges = yield* fetchLogOffsets(parts, topics)
  for (const { partitions, source, sourceId } of topics) {
    for (let p = 0; p < partitions; p++) setGoal(goal, partitionName(source, p), sourceId, ranges)
  }
  for (const [name, { end }] of goal) {
    if (end !== null) continue
    const { message } = ranges.ends.missing.get(name) ?? ranges.starts.missing.get(name) ?? { message: "no response" }
    parts.log("warn", `could not get the end offset of ${name}, so this run waits for it: ${message}`, {
      kind: "an end offset was unknown",
      subject: name
    })
  }
  return goal
})

/** Requests the end offsets that are still unknown. */
const completeGoal = (parts: ProgressTracker, goal: Goal): Effect.Effect<void, WireError> =>
  Effect.gen(function*() {
    const waits = [...goal].filter(([, { end }]) => end === null)
    if (waits.length === 0) return
    const names = new Set(waits.map(([name]) => topicIn(name)))
    const topics = parts.topics().filter(({ source }) => names.has(source))
    const ranges = yield* fetchLogOffsets(parts, topics)
    for (const [name, { topicId }] of waits) setGoal(goal, name, topicId, ranges)
  })

/**
 * Returns the partitions in `open` (not caught up yet) whose remaining offsets hold no record, and lowers their goal to the
 * group's position. Without a committed offset, the position is the log start offset.
 */
const findEmptyTails = Effect.fnUntraced(function*(
  parts: ProgressTracker,
  tails: TailWatch,
  goal: Goal,
  open: ReadonlySet<string>,
  progress: ProgressMap
): Effect.fn.Return<ReadonlyArray<string>, WireError> {
  const empty: Array<string> = []
  const topics = parts.topics()
  const unread = new Set([...open].filter((name) => !progress.has(name)).map(topicIn))
  const unreadTopics = topics.filter(({ source }) => unread.has(source))
  const starts = unreadTopics.length > 0
    ? (yield* listReachableStartOffsets(parts.cluster, unreadTopics)).found
    : new Map<string, number>()
  for (const topic of topics) {
    for (let partition = 0; partition < topic.partitions; partition++) {
      const name = partitionName(topic.source, partition)
      const { end, topicId } = goal.get(name) ?? { end: null, topicId: "" }
      const position = progress.get(name)?.position ?? starts.get(name)
      if (!open.has(name) || end === null || position === undefined) continue
      const at = { topic: topic.source, topicId: topic.sourceId, partition }
      if (!(yield* tails.isEmpty(at, { position, left: progress.get(name)?.lag ?? null }, end))) continue
      parts.log("debug", `${name}: offsets ${position} to ${end - 1} hold no record, there is nothing to wait for`)
      goal.set(name, { end: position, topicId })
      empty.push(name)
    }
  }
  return empty
})

const POLL_MS = 200
/**
 * Limits the wait for archived records to be mirrored (repair) once a partition is abandoned, because repair would wait for
 * that partition too.
 */
const LAST_REPAIR_TIMEOUT = "10 seconds"

/**
 * How long the group may be stalled while another process runs, before the job abandons the open partitions. It is longer than
 * the session of a killed process plus its record locks.
 */
export const STALL_MS = 120_000

const describeStall = (name: string): string =>
  `${name} is not mirrored to its end: another process of the flow is running, and the group has not advanced for ${
    STALL_MS / 1000
  } s. Run onceover status for that process, and fix what it reports`

/** The check is true once for each STALL_MS in which no open partition has advanced. */
const makeStallCheck = () => {
  let last = { positions: "", atMs: 0 }
  return (open: ReadonlySet<string>, progress: ProgressMap, now: number): boolean => {
    const positions = [...open].map((name) => `${progress.get(name)?.position}`).join()
    const hasAdvanced = positions !== last.positions
    const isStalled = !hasAdvanced && now - last.atMs >= STALL_MS
    if (hasAdvanced || isStalled) last = { positions, atMs: now }
    return isStalled
  }
}

const hasReached = (position: number | undefined, end: number | null): boolean =>
  position !== undefined && end !== null && position >= end

/** The job logs what it waits for after this long without progress, and then at this interval. */
const REPORT_MS = 30_000

/** Reports the partitions that the job waits for, once they have stopped advancing. */
const makeWaitReporter = ({ groupId, log, state }: ProgressTracker, goal: Goal) => {
  let before: ReadonlyMap<string, string> = new Map()
  let sampledAtMs = -Infinity
  const describeCause = (name: string): string => {
    const at = state.partitions.get(name)
    const block = at && state.findBlock(at)
    return block === undefined ? "" : ` (${block.message})`
  }
  return (open: ReadonlySet<string>, progress: ProgressMap, now: number): void => {
    if (now - sampledAtMs < REPORT_MS) return
    const sample = (name: string): string =>
      `${progress.get(name)?.position} ${state.partitions.get(name)?.mirrored ?? 0}`
    const stalled = [...open].filter((name) => before.get(name) === sample(name))
    before = new Map([...open].map((name) => [name, sample(name)]))
    sampledAtMs = now
    if (stalled.length === 0) return
    const waits = stalled.map((name) => {
      const position = progress.get(name)?.position
      const end = goal.get(name)?.end ?? null
      const at = position === undefined ? "has no offset in the group" : `is at offset ${position}`
      return `${name} ${at}, and ${end === null ? "its end is unknown" : `ends at ${end}`}${describeCause(name)}`
    })
    const count = pluralize(stalled.length, "partition")
    log(
      "info",
      `waiting for ${count} in which group ${groupId} has not advanced for ${REPORT_MS / 1000} s: ${
        listFirst(waits, 3, "; ")
      }`
    )
  }
}

export interface GoalOptions<E> {
  readonly goal: Goal
  /**
   * Checks the group's offsets against the ledger and corrects them. `claimed`: the partitions where they have reached the
   * goal.
   */
  readonly byLedger: (
    topics: ReadonlyArray<MirroredTopic>,
    found: ProgressMap,
    claimed: ReadonlySet<string>
  ) => Effect.Effect<ProgressMap, WireError | E>
  /** Waits until repair has mirrored the records that the share group archived. Returns why partitions were abandoned. */
  readonly repaired: Repairs["awaitNoHoles"]
  /** Runs at the end, even if partitions were abandoned. */
  readonly finish: Effect.Effect<void>
  readonly abandonReason: AbandonReason
  /** Only the process that has a partition knows that it is blocked. */
  readonly hasOtherProcess: Effect.Effect<boolean>
  /** Called for each abandoned partition. */
  readonly onAbandoned: (reason: string) => void
  /** Called for each partition whose log was truncated below the goal. */
  readonly onTruncated: (reason: string) => void
}

/**
 * Waits until the group and the ledger have passed every offset of the goal. Blocked partitions are abandoned only when
 * all others have caught up, because they may recover in the meantime.
 */
export const awaitGoal = Effect.fnUntraced(function*<E>(
  parts: ProgressTracker,
  { byLedger, goal, abandonReason, hasOtherProcess, onTruncated, onAbandoned, repaired, finish }: GoalOptions<E>
): Effect.fn.Return<void, WireError | E> {
  const open = new Set(goal.keys())
  const tails = new TailWatch(parts)
  const truncated = new TruncatedGoals(parts.cluster, parts.committed)
  const reportWait = makeWaitReporter(parts, goal)
  const checkStall = makeStallCheck()
  const listReached = (positions: ProgressMap) =>
    [...open].filter((name) => hasReached(positions.get(name)?.position, goal.get(name)?.end ?? null))
  /** One poll. Returns why each open partition is abandoned, or null while any may still catch up. */
  const findMissed = Effect.gen(function*() {
    const topics = parts.topics()
    for (const reason of resetRecreatedGoals(topics, goal, open)) onAbandoned(reason)
    for (const reason of yield* truncated.check(topics, goal, open)) onTruncated(reason)
    yield* completeGoal(parts, goal)
    for (const name of open) if (!goal.has(name)) open.delete(name)
    const found = yield* readPositions(parts, topics, (name) => parts.state.acknowledgedIn(name))
    const progress = yield* byLedger(topics, found, new Set(listReached(found)))
    for (const name of listReached(progress)) open.delete(name)
    for (const name of yield* findEmptyTails(parts, tails, goal, open, progress)) open.delete(name)
    const now = yield* nowMs
    reportWait(open, progress, now)
    const isHeldElsewhere = checkStall(open, progress, now) && (yield* hasOtherProcess)
    const reasons = [...open].flatMap((name) =>
      abandonReason(name, now) ?? tails.unreadableReason(name) ?? (isHeldElsewhere ? describeStall(name) : [])
    )
    return reasons.length === open.size ? reasons : null
  })
  const missed = open.size === 0 ? [] : yield* pollForResult(findMissed, POLL_MS)
  const unrepaired = repaired(abandonReason)
  const left = missed.length === 0
    ? yield* unrepaired
    : Option.getOrElse(yield* Effect.timeoutOption(unrepaired, LAST_REPAIR_TIMEOUT), () => [])
  for (const reason of new Set([...missed, ...left])) onAbandoned(reason)
  // A share group skips deleted records silently, so check once more for a gap.
  yield* Effect.ignore(observeLag(parts))
  yield* finish
})
