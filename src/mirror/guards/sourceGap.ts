/**
 * Detects records that the source deleted or truncated before the flow mirrored them. The check precedes the first fetch,
 * because a share group then skips the gap silently.
 */
import { Deferred, Effect } from "effect"
import { LedgerState } from "../../txn/ledger/ledgerState.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { ledgerViewOf } from "../../txn/ledger/positions.ts"
import type { SourcePartition } from "../../wire/partitionName.ts"
import { ProtocolError } from "../../wire/protocol/bytes.ts"
import { findReplay, mirroredBefore } from "../commands/replays.ts"
import { readFlowLedger } from "../ledger/otherFlows.ts"
import { reportCommittedGaps, type Unfetched } from "../progress/committedGaps.ts"
import { makeGapRules } from "../progress/gapRules.ts"
import { observeLag, type SourceMonitor } from "../progress/lag.ts"
import { findUnseenGaps } from "../progress/unseenGaps.ts"
import type { GuardContext } from "./facts.ts"
import type { Guard } from "./guard.ts"

/**
 * Builds `findSourceGap` from one lag check, without reporting the lag. The listeners in `monitor` complete `stop` if a gap
 * stops the flow.
 */
export const watchSourceGaps = (
  monitor: SourceMonitor,
  stop: Deferred.Deferred<string>,
  unfetched: Unfetched | null
): GuardContext["findSourceGap"] =>
(topics, mirrored, unseen) =>
  Effect.matchEffect(
    Effect.gen(function*() {
      for (const gap of unseen) monitor.onGap(gap, gap.isAccepted)
      if (monitor.mode === "consumer" && unfetched !== null) {
        yield* reportCommittedGaps({ ...monitor, ...mirrored }, topics, unfetched)
      }
      yield* observeLag({ ...monitor, ...mirrored, doneEnd: () => 0, topics: () => topics, onLag: () => undefined })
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
      const { binding, clusters: { sourceId, target }, controlLog, findSourceGap, flow, topics } = facts
      // The ledger may show that an earlier group of this flow mirrored the deleted records. It is read only if there is a gap.
      const ledger = yield* Effect.cached(readFlowLedger(target, flow.name))
      const doneIn = (partition: SourcePartition) =>
        Effect.flatMap(ledger, (tail) => {
          if (tail instanceof LedgerState) return Effect.succeed(ledgerViewOf(tail, sourceId).of(partition).done)
          return tail === null && binding === "ledger"
            ? Effect.fail(new ProtocolError({ what: `${ledgerTopicName(flow.name)} cannot be read now` }))
            : Effect.succeed([])
        })
      const { gaps: unseen, records } = yield* findUnseenGaps({ ...facts, doneIn }, controlLog.cached(), topics)
      // Without the ledger, a consumer resumes at its committed offset.
      const ignoresLedger = flow.groupProtocol.value === "consumer" && binding !== "ledger"
      const gap = yield* findSourceGap(topics, {
        doneIn: ignoresLedger ? () => Effect.succeed([]) : doneIn,
        gapRules: makeGapRules(controlLog.cached),
        mirroredBefore: (at) => mirroredBefore(findReplay(controlLog.cached(), at))
      }, unseen)
      return { findings: gap === null ? [] : [{ severity: "refuse", message: gap }], records }
    }
  )
}
