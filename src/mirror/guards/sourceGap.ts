/**
 * Detects records that the source deleted or truncated before the flow mirrored them. The check precedes the first fetch,
 * because a share group then skips the gap silently.
 */
import { Deferred, Effect } from "effect"
import { findReplay, mirroredBefore } from "../commands/replays.ts"
import { makeDoneLookup } from "../ledger/doneLookup.ts"
import { makeGapRules } from "../progress/gapRules.ts"
import { observeLag, type SourceMonitor } from "../progress/lag.ts"
import { findUnseenGaps, NO_GAPS } from "../progress/unseenGaps.ts"
import type { GuardContext } from "./facts.ts"
import type { Guard } from "./guard.ts"

/**
 * Builds `findSourceGap` from one lag check, without reporting the lag. The listeners in `monitor` complete `stop` if a gap
 * stops the flow.
 */
export const watchSourceGaps =
  (monitor: SourceMonitor, stop: Deferred.Deferred<string>): GuardContext["findSourceGap"] =>
  (topics, mirrored, unseen) =>
    Effect.matchEffect(
      Effect.suspend(() => {
        for (const gap of unseen) monitor.onGap(gap, gap.isAccepted)
        return observeLag({ ...monitor, ...mirrored, doneEnd: () => 0, topics: () => topics, onLag: () => undefined })
      }),
      {
        onSuccess: () => Deferred.isDoneUnsafe(stop) ? Deferred.await(stop) : Effect.succeed(null),
        // A gap in one partition counts even if a later request fails.
        onFailure: (error) => Deferred.isDoneUnsafe(stop) ? Deferred.await(stop) : Effect.fail(error)
      }
    )

export const sourceGap: Guard = {
  task: "source gap",
  subject: "the source for deleted records",
  when: "start",
  run: Effect.fnUntraced(
    function*(facts) {
      const { binding, clusters, controlLog, findSourceGap, flow, topics } = facts
      // The ledger may show that an earlier group of this flow mirrored the deleted records. It is read only if there is a gap.
      const doneIn = yield* makeDoneLookup(clusters, flow.name, { isRequired: binding === "ledger" })
      // The flow repeats this check before its lanes start, and reports a failure then.
      const { gaps: unseen, records } = yield* Effect.orElseSucceed(
        findUnseenGaps({ ...facts, doneIn }, controlLog.cached(), topics),
        () => NO_GAPS
      )
      const gap = yield* findSourceGap(topics, {
        doneIn,
        gapRules: makeGapRules(controlLog.cached),
        mirroredBefore: (at) => mirroredBefore(findReplay(controlLog.cached(), at))
      }, unseen)
      return { findings: gap === null ? [] : [{ severity: "refuse", message: gap }], records }
    }
  )
}
