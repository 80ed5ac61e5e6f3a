/**
 * `--until-caught-up` for one flow. It outlives restarts of the flow, so the goal stays the end offsets of the first start.
 *
 * The "goal" is the offset that each partition must reach. `setGoal` takes it, and `awaitGoal` completes `result` once every
 * partition has reached it or was abandoned.
 */
import { Deferred, Effect, Schedule } from "effect"
import type { WireError } from "../../kafka/wire/errors.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import { isRefilling } from "../../checks/guards/refill.ts"
import type { FlowGuards } from "../../checks/guards/runner.ts"
import { unknownTopics } from "../../checks/guards/unknownTopics.ts"
import type { ProgressTracker } from "../../progress/lag/lag.ts"
import type { FlowTopics } from "../../topics/flowTopics.ts"
import { awaitTopics } from "./awaitTopics.ts"
import type { BlockedPartitions } from "./blockedPartitions.ts"
import { awaitGoal, type GoalOptions, takeGoal } from "./goal.ts"
import type { Goal } from "./unreachableGoals.ts"
import { describeForLog } from "../../flow/findings/finding.ts"

const LAST_REFRESH_MS = 30_000
const REFILL_POLL_MS = 500
const NOTHING_MISSED = Effect.succeed([])

interface GuardedTopics {
  readonly topics: FlowTopics
  readonly guards: FlowGuards
  /** Runs before the flow reports that it has caught up, also if there was nothing to mirror. Returns what it missed. */
  readonly lastStep?: Effect.Effect<ReadonlyArray<string>> | undefined
}

interface AwaitOptions<E>
  extends GuardedTopics, Pick<GoalOptions<E>, "byLedger" | "repaired" | "finish" | "hasOtherProcess">
{
  readonly blocked: BlockedPartitions
  /** on.source.gap is not `fail`. */
  readonly acceptsGaps: boolean
  /** Requests the flow's restart if a replay is due, such as a refill. Returns whether it has. */
  readonly restartForReplay: Effect.Effect<boolean>
}

/** Source topics that do not exist were reported when the end offsets were taken, so they are not reported again. */
const listGuardProblems = (guards: FlowGuards): ReadonlyArray<string> =>
  guards.listProblems((guard) => guard !== unknownTopics).map(describeForLog)

/** A topic that was just recreated takes a moment to get its leaders, and its refill cannot be ordered before that. */
const refreshUntilRefillsAreOrdered = ({ guards, topics }: GuardedTopics): Effect.Effect<void> =>
  Effect.repeat(topics.refresh, {
    schedule: Schedule.spaced(REFILL_POLL_MS),
    while: () => guards.listProblems(() => true).some(isRefilling)
  }).pipe(Effect.timeout(LAST_REFRESH_MS), Effect.ignore)

export class CatchUp {
  /** Completed when the flow has caught up, with one message for everything that it could not mirror. */
  readonly result: Deferred.Deferred<ReadonlyArray<string>> = Deferred.makeUnsafe()
  readonly #missed = new Set<string>()
  #goal: Goal | null = null

  #end(missed: ReadonlyArray<string>): Effect.Effect<void> {
    return Effect.asVoid(Deferred.succeed(this.result, [...new Set([...this.#missed, ...missed])]))
  }

  /** Waits briefly for missing topics, then stores the source's current end offsets as the goal, unless an earlier start did. */
  setGoal(
    progress: ProgressTracker,
    { guards, lastStep = NOTHING_MISSED, stopping, topics }: GuardedTopics & { readonly stopping: () => boolean }
  ): Effect.Effect<void, WireError> {
    return Effect.gen({ self: this }, function*() {
      if (this.#goal === null) {
        const missing = yield* awaitTopics({
          stopping,
          refresh: topics.refresh,
          withoutTarget: () => topics.blocked,
          unknown: Effect.sync(() => guards.listProblems((guard) => guard === unknownTopics).map(describeForLog))
        })
        this.#goal = yield* takeGoal(progress)
        for (const message of missing) this.#missed.add(message)
      }
      // Empty topics still need the offset map and a sync of their groups.
      if (this.#goal.size > 0 || topics.list.length > 0) return
      yield* this.#end([...yield* lastStep, ...listGuardProblems(guards)])
    })
  }

  /**
   * For a restarted flow that finds none of its topics: completes `result` once it has given up on every partition of the
   * goal.
   */
  endIfUnreachable(blocked: BlockedPartitions): Effect.Effect<void> {
    return Effect.flatMap(nowMs, (now) => {
      const names = [...this.#goal?.keys() ?? []]
      const reasons = names.flatMap((name) => blocked.abandonReason(name, now) ?? [])
      return reasons.length < names.length ? Effect.void : this.#end(reasons)
    })
  }

  awaitGoal<E>(progress: ProgressTracker, options: AwaitOptions<E>): Effect.Effect<void, WireError | E> {
    return Effect.gen({ self: this }, function*() {
      const { acceptsGaps, blocked, guards, lastStep = NOTHING_MISSED } = options
      const miss = (message: string): void => void this.#missed.add(message)
      yield* awaitGoal(progress, {
        ...options,
        goal: this.#goal ?? new Map(),
        abandonReason: (name, now) => blocked.abandonReason(name, now),
        onTruncated: acceptsGaps ? (message) => progress.log("warn", message) : miss,
        onAbandoned: miss
      })
      guards.expectLastPass()
      yield* refreshUntilRefillsAreOrdered(options)
      // The next start of the flow rewinds the group, and waits for the same goal.
      if (yield* options.restartForReplay) return
      for (const message of yield* lastStep) miss(message)
      yield* this.#end(listGuardProblems(guards))
    })
  }
}
