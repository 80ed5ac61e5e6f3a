/**
 * Detects records that the source deleted before the flow mirrored them. The check precedes the first fetch, because a share
 * group then skips the gap silently. Unlike other guards it writes at once: it stores the gap, which then blocks its partition.
 */
import { Effect } from "effect"
import { makeDoneLookup } from "../../progress/gaps/doneLookup.ts"
import { observeLag } from "../../progress/lag/lag.ts"
import { loadDone } from "../../progress/gaps/doneOffsets.ts"
import type { GapMonitor } from "../../progress/gaps/sourceMonitor.ts"
import type { GuardContext } from "./facts.ts"
import type { Guard } from "./guard.ts"

/**
 * Runs both detectors once: the check of the log start offsets against what is stored, and a lag poll, which checks the group's
 * offsets. They report to the gap policy, which decides whether a partition is blocked.
 */
export const watchSourceGaps = (monitor: GapMonitor): GuardContext["findSourceGap"] =>
  Effect.fnUntraced(function*(context, topics) {
    const readDone = Effect.flatMap(
      context.isLedgerComplete,
      (isComplete) => isComplete ? Effect.succeed(null) : loadDone(monitor, context)
    )
    const tracker = {
      ...monitor,
      doneIn: context.doneIn,
      readDone,
      doneEnd: () => 0,
      topics: () => topics,
      onLag: () => {}
    }
    // The lag poll's gaps count even if the first check has failed.
    const checked = yield* Effect.exit(monitor.checkLogStarts(context, topics))
    yield* observeLag(tracker)
    return (yield* checked).records
  })

export const sourceGap: Guard = {
  task: "source gap",
  subject: "the source for deleted records",
  when: "start",
  run: Effect.fnUntraced(
    function*(facts) {
      const { binding, clusters, findSourceGap, flow, topics } = facts
      const lookup = yield* makeDoneLookup(clusters, flow.name, { isRequired: binding === "ledger" })
      return { findings: [], records: yield* findSourceGap({ ...facts, ...lookup }, topics) }
    }
  )
}
