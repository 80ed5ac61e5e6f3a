/**
 * `onceover promote`: fails flows over to their target. It reads both clusters, derives the findings, and acts only if none
 * stops it. Every stage can be repeated, so an interrupted run is finished by running it again.
 */
import { Effect } from "effect"
import { type OnProgress, showProgress } from "../progress.ts"
import type { ResolvedConfig } from "../../config/types.ts"
import { isActiveClient } from "../../checks/failover/activity.ts"
import { nowMs } from "../../kafka/wire/retry.ts"
import {
  blockSource,
  predictDenials,
  releaseSubjects,
  restoreAcls,
  unblockSourceAtEnd,
  unblockTarget
} from "./access.ts"
import { checkFailback, checkTarget, findDuplicates, findStranded, takeSnapshot } from "./account.ts"
import { drainAndVerify, drainEarly } from "./catchUp.ts"
import { checkClients, confirmQuiet, recheckClients } from "./clients.ts"
import {
  awaitRequests,
  checkGaps,
  checkTimestampType,
  findDeletedKeys,
  planTimestampType,
  setShortRetentions,
  setTimestampType,
  syncAccess,
  syncTopics
} from "./sync.ts"
import {
  listOpenTransactions,
  moveToOriginals,
  readTarget,
  recallGroupsAhead,
  recallTransactions,
  refusePadding
} from "./forced.ts"
import { advanceGroups } from "./advanceGroups.ts"
import { storeForcedHandOvers, storeHandOvers } from "./handOverGroups.ts"
import { awaitMirror, moveGroups, storeMoves } from "./moveGroups.ts"
import { forceHomes, moveHomes } from "./moveHomes.ts"
import { openPromotions, type PromoteCommand } from "./open.ts"
import { promoteTopics, promoteUnchecked } from "./promoteTopics.ts"
import type { Promotion, PromotionOutcome, PromotionPhase } from "./promotion.ts"
import { checkLibraries, findAborted, predictAborted, recallLibraries } from "./readers.ts"
import type { PromoteReport, PromoteRequest } from "./report.ts"
import { checkReturning, forgetMoves, returnGroups } from "./returnGroups.ts"
import { recallVerdict } from "./serviceVerdict.ts"
import { EMPTY_PLAN, type StagePlan } from "./stagePlan.ts"
import { awaitClients, checkWaitLength, findLasting, preloadMap } from "./wait.ts"
import type { CommandError } from "../../flow/commands/sender.ts"
import { readReplacementsIn } from "../../checks/failover/readiness.ts"
import { movesAnything } from "../../checks/failover/snapshot.ts"
import { makeRunner } from "../runner.ts"
import { keepReads } from "../session/keptReads.ts"
import { collectFindings, summarizeFailure, summarizePromotion } from "./summary.ts"
import { listStopping } from "../../flow/findings/policy.ts"

/** Flows that are promoted at the same time. */
const CONCURRENCY = 4

const runner = makeRunner(collectFindings)

/** Whether a copy may be replaced depends on its topic's final state. A forced promotion's operator has no source to rely on. */
const summarize = Effect.fnUntraced(function*(run: Promotion, outcome: PromotionOutcome) {
  const topics = { ...outcome.topics, records: run.sender.records }
  const findings = run.request.force ? [] : collectFindings(run, outcome)
  const replacements = yield* readReplacementsIn(run.session.reader, topics, findings)
  return summarizePromotion(run, { ...outcome, replacements })
})

/**
 * One attempt: opens the flows, takes them through the phases, and builds the report. With `isWaiting`, the phases wait for the
 * clients, which all flows must do at once.
 */
const promoteFlows = Effect.fnUntraced(
  function*(command: PromoteCommand, phases: ReadonlyArray<PromotionPhase>, { isWaiting = false } = {}) {
    const { dryRun, force } = command.request
    const { failures, promotions } = yield* openPromotions(command)
    const isRepeated = !promotions.some(({ atStart }) => movesAnything(atStart))
    const opened = promotions.map((promotion) => ({
      run: promotion,
      outcome: { topics: promotion.atStart, isRepeated, findings: [] }
    }))
    // Under --force, a flow that cannot be opened does not keep the others from their failover.
    const isBlocked = failures.length > 0 && !force && !dryRun
    const concurrency = isWaiting ? "unbounded" : CONCURRENCY
    const all = isBlocked ? opened : yield* runner.runPhases(opened, phases, concurrency)
    const flows = [
      ...yield* Effect.forEach(all, ({ outcome, run }) => summarize(run, outcome)),
      ...failures.map(({ error, flow }) => summarizeFailure(flow, error))
    ]
    const ok = flows.every(({ findingDetails }) => listStopping(findingDetails).length === 0)
    const report: PromoteReport = { ok, force, dryRun, flows }
    return report
  },
  Effect.scoped
)

/** The flow's periodic tasks, once more. A dry run only compares. */
const SYNC_TASKS = {
  awaitRequests,
  checkGaps,
  syncConfigs: syncTopics("configs"),
  syncSchemas: syncTopics("schemas"),
  syncAccess
}

const CHECKS = EMPTY_PLAN
  .run({ checkTarget, findStranded, checkReturning, checkLibraries, checkFailback })
  .learn({ checkClients })
  .nextPhase()
  .run({ ...SYNC_TASKS, awaitMirror })
  .learn({ drainAndVerify })
  .run({ findDuplicates, findDeletedKeys })
  .learn({ takeSnapshot })
  .run({ planTimestampType, predictAborted, confirmQuiet })

const PLANNED = CHECKS
  .nextPhase()
  .run({ blockSource })
  .nextPhase()
  .run({ moveGroups, returnGroups, recheckClients })
  .nextPhase()
  .run({ storeHandOvers, storeMoves, moveHomes, forgetMoves, promoteTopics })
  .run({ setTimestampType, unblockTarget, releaseSubjects, advanceGroups, findStranded, findAborted })
  .run({ setShortRetentions })

const PLANNED_PHASES = [...EMPTY_PLAN.run({ unblockSourceAtEnd }).phases, ...PLANNED.phases]

/** A dry run has a single phase, so that one finding does not hide the later ones. */
const DRY_RUN_PHASES = CHECKS.run({ predictDenials }).inOnePhase().phases

/** No operator is asked to stop the clients while a flow has a finding that this would not clear. Each check above belongs here too. */
const BEFORE_WAITING = EMPTY_PLAN
  .run({ checkWaitLength })
  .nextPhase()
  .run({ checkTarget, findStranded, predictDenials, checkLibraries, checkFailback, ...SYNC_TASKS })
  .run({ drainEarly, findDuplicates, findDeletedKeys, checkTimestampType, findLasting, preloadMap })

const BEFORE_FORCING = EMPTY_PLAN
  .run({ refusePadding, awaitRequests, recallGroupsAhead })
  .learn({ recallVerdict })
  .run({ restoreAcls, planTimestampType })

/** Adds what a forced promotion and its dry run end with: the groups' offsets in the originals, and the report's facts. */
const finishForced = (plan: StagePlan<"processes" | "recalled">) =>
  plan
    .learn({ moveToOriginals })
    .learn({ takeSnapshot })
    .learn({ readTarget })
    .run({ storeForcedHandOvers, forceHomes, recallTransactions, findDuplicates, recallLibraries, findAborted })

/** No finding stops a forced promotion, so it acts first, and then reads what there is to report. */
const FORCED = finishForced(
  BEFORE_FORCING.learn({ promoteUnchecked }).run({ setTimestampType, unblockTarget, releaseSubjects })
)

const FORCED_DRY_RUN = finishForced(BEFORE_FORCING.learn({ listOpenTransactions }).run({ predictDenials }))

/** Each attempt connects again, because topics and commands may have changed during the wait. */
const promoteOnceStopped = Effect.fnUntraced(function*(command: PromoteCommand, phases: ReadonlyArray<PromotionPhase>) {
  const { deadlineMs, onProgress, request } = command
  for (let isFirst = true;; isFirst = false) {
    const waiting = (isFirst ? BEFORE_WAITING : EMPTY_PLAN).nextPhase().run({ awaitClients })
    const waited = yield* promoteFlows(command, waiting.phases, { isWaiting: true })
    if (!waited.ok) return waited
    const report = yield* promoteFlows(command, phases)
    const hasChanged = report.flows.some(({ groupsMoved }) => groupsMoved)
    if (hasChanged || !report.flows.some(({ findingDetails }) => findingDetails.some(isActiveClient))) return report
    if ((yield* nowMs) < deadlineMs) continue
    onProgress(`the clients have not stopped within ${(request.waitMs ?? 0) / 1000} s`)
    return report
  }
}, keepReads)

/** Fails, before it changes anything, if no flow mirrors a requested topic. Other problems are in the report. */
export const promoteService = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  request: PromoteRequest,
  onProgress: OnProgress = () => {}
): Effect.fn.Return<PromoteReport, CommandError> {
  const { dryRun, force, waitMs } = request
  const deadlineMs = (yield* nowMs) + (waitMs ?? Infinity)
  const command: PromoteCommand = { config, request, onProgress, deadlineMs, memories: new Map() }
  const show = showProgress(onProgress)
  if (force) return yield* show(promoteFlows(command, (dryRun ? FORCED_DRY_RUN : FORCED).phases))
  const phases = dryRun ? DRY_RUN_PHASES : PLANNED_PHASES
  return yield* show(waitMs === undefined ? promoteFlows(command, phases) : promoteOnceStopped(command, phases))
})
