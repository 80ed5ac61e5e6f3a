/** The topics that the running flow reports as stalled. Applications are stopped while `promote` works, so it does not wait those out. */
import { Effect } from "effect"
import { isTopicStall } from "../../catalog/catalog.ts"
import { readVerdict } from "../../checks/failover/readiness/readinessVerdict.ts"
import type { VerdictFinding } from "../../flow/state/storedVerdict.ts"
import { hasActiveMembers } from "../../kafka/group/groupType.ts"
import type { Promotion } from "./promotion.ts"

/** By topic. */
export type Stalls = ReadonlyMap<string, VerdictFinding>

/** Empty if the flow no longer runs, because the cause may have been fixed since it stored that. */
export const readStalls = Effect.fnUntraced(function*({ flow, sender, session }: Promotion) {
  const reported = readVerdict(yield* sender.read).findings.filter(isTopicStall)
  const isRunning = reported.length > 0 && (yield* hasActiveMembers((yield* session.clusters).source, flow.groupId))
  const stalls: Stalls = new Map(isRunning ? reported.map((stall) => [stall.subject.name, stall]) : [])
  return stalls
})
