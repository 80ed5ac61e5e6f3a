/**
 * `onceover reverse`: mirrors promoted topics the other way.
 *
 * 1. Read both directions of every flow (inventory.ts), and decide what becomes of each topic (plan.ts).
 * 2. Check the plans against the clusters' records and ACLs (checks.ts). No flow is changed unless all pass.
 * 3. Close the old direction, and then open the new one. An interrupted run is finished by running it again.
 */
import { Effect, type Scope } from "effect"
import { oppositeOf, whyIrreversible } from "../../config/reverseFlow.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { formatCommand } from "../../mirror/state/commandRecords/commandText.ts"
import { type FindingPolicy, mustStop, reportFindings } from "../../mirror/state/findings/verdict.ts"
import { listTopics } from "../../util/plural.ts"
import { beginRun, toFailures } from "../commandRun.ts"
import { refuse, selectFlows, unknownTopicError } from "../operate/selection.ts"
import { turnAccess } from "./access.ts"
import { checkReversal, type ReversalChecks } from "./checks.ts"
import { closeDirection } from "./closeDirection.ts"
import { readInventory } from "../../mirror/session/read/reversalInventory.ts"
import { openDirection } from "./openDirection.ts"
import { hasChanges, listOpening, planReversal, type ReversalPlan } from "./plan.ts"
import type { ReversedFlow, ReverseReport, ReverseRequest } from "./report.ts"
import { connectReversal, type Reversal, SECOND_FLOW, type StageResult } from "./reversal.ts"
import { carryChangesBack } from "./topicChanges.ts"
import type { CommandFailure } from "../../mirror/session/errors.ts"

interface PlannedReversal {
  readonly reversal: Reversal
  readonly plan: ReversalPlan
}

interface ReversalOutcome extends PlannedReversal, ReversalChecks, StageResult {
  readonly isOpened: boolean
}

const toPolicy = ({ flow, request }: Reversal): FindingPolicy => ({
  isStrict: flow.control.isFailoverStrict,
  allowed: request.allow ?? []
})

const isStopped = ({ findings, reversal }: ReversalOutcome): boolean => mustStop(toPolicy(reversal), findings)

const planBothDirections = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, request: ReverseRequest, onProgress: (line: string) => void) {
    const read = Effect.fnUntraced(function*(direction: ResolvedFlow) {
      const run = beginRun(config, direction, onProgress)
      const reversal = yield* run.watch(connectReversal(run, request))
      return { reversal, inventory: yield* run.watch(readInventory(reversal)) }
    })
    const [there, back] = [yield* read(flow), yield* read(oppositeOf(flow))]
    return [
      { reversal: there.reversal, plan: planReversal(there.inventory, back.inventory, request.topics) },
      { reversal: back.reversal, plan: planReversal(back.inventory, there.inventory, request.topics) }
    ]
  }
)

/** The topics that the command changes, or has to explain. */
const listAffected = (plan: ReversalPlan): ReadonlyArray<string> => [
  ...new Set([
    ...listOpening(plan),
    ...plan.promoted,
    ...plan.findings.flatMap(({ severity, subject }) => severity === "problem" ? [subject.name] : [])
  ])
]

/** Selects the directions to report: those with work or, for a repeated command, those that were reversed before. */
const selectPlans = Effect.fnUntraced(
  function*(all: ReadonlyArray<PlannedReversal>, flows: ReadonlyArray<ResolvedFlow>, { topics }: ReverseRequest) {
    const unpromoted = all.flatMap(({ plan }) => plan.unpromoted)
    const known = new Set([
      ...unpromoted,
      ...all.flatMap(({ plan }) => [...listAffected(plan), ...plan.reversedBefore])
    ])
    const [unknown] = new Set(topics).difference(known)
    if (unknown !== undefined) return yield* unknownTopicError(flows, unknown)
    const affected = all.filter(({ plan }) => plan.movesSelection || listAffected(plan).length > 0)
    const selected = affected.length > 0 ? affected : all.filter(({ plan }) => plan.reversedBefore.length > 0)
    if (selected.length > 0 && (topics === null || unpromoted.length === 0)) return selected
    const others = unpromoted.length === 0 ? "" : `, not ${listTopics(unpromoted)}`
    return yield* refuse(`only promoted topics can be reversed${others}. Run promote first`)
  }
)

/** Adds a stage's result to the outcome. An error becomes a finding. */
const runStage = (
  before: ReversalOutcome,
  stage: Effect.Effect<Partial<ReversalOutcome>, CommandFailure, Scope.Scope>
): Effect.Effect<ReversalOutcome, never, Scope.Scope> =>
  Effect.match(before.reversal.watch(stage), {
    onFailure: (error) => ({ ...before, findings: [...before.findings, ...toFailures(before.reversal.flow, error)] }),
    onSuccess: ({ findings = [], processes = [], ...rest }) => ({
      ...before,
      ...rest,
      findings: [...before.findings, ...findings],
      processes: [...new Set([...before.processes, ...processes])]
    })
  })

const check = ({ plan, reversal }: PlannedReversal) => {
  const planned = { plan, reversal, findings: plan.findings, stranded: [], processes: [], isOpened: false }
  return hasChanges(plan) ? runStage(planned, checkReversal(reversal, plan)) : Effect.succeed(planned)
}

const apply = Effect.fnUntraced(function*(checked: ReversalOutcome) {
  const { plan, reversal, stranded } = checked
  if (!hasChanges(plan)) return checked
  const closed = yield* runStage(checked, closeDirection(reversal, plan, stranded))
  if (isStopped(closed)) return closed
  const blocked = yield* runStage(closed, turnAccess(reversal, plan))
  if (isStopped(blocked)) return blocked
  const open = Effect.andThen(
    carryChangesBack(reversal, plan, checked.keyChecks),
    openDirection(reversal, listOpening(plan))
  )
  return yield* Effect.matchEffect(reversal.watch(open), {
    onFailure: (error) => runStage(blocked, Effect.fail(error)),
    onSuccess: ({ confirm }) => runStage({ ...blocked, isOpened: true }, confirm)
  })
})

const toReversedFlow = (outcome: ReversalOutcome): ReversedFlow => {
  const { findings, isOpened, plan, processes, reversal, stranded } = outcome
  const { name, source, target } = reversal.opposite.flow
  const repeated = !hasChanges(plan) && plan.reversedBefore.length > 0
  const opening = isStopped(outcome) && !isOpened && !repeated ? listAffected(plan) : listOpening(plan)
  return {
    name,
    source,
    target,
    topics: opening.length > 0 ? opening : plan.reversedBefore,
    adoptedTopics: plan.adopted,
    reversed: isOpened || repeated,
    repeated,
    stranded,
    processes,
    ...reportFindings(toPolicy(reversal), findings)
  }
}

/** Fails, before it changes anything, if there is nothing to reverse. Other problems are in the report. */
export const reverseService = (
  config: ResolvedConfig,
  request: ReverseRequest,
  onProgress: (line: string) => void = () => {}
): Effect.Effect<ReverseReport, CommandFailure> =>
  Effect.scoped(Effect.gen(function*() {
    const { dryRun, stranded, topics } = request
    const named = selectFlows(config, request.flow).map((flow) => flow.reverses ?? flow)
    const candidates = named.filter((flow) => flow.replicationPolicy === "identity")
    const [first] = named
    if (candidates.length === 0 && first !== undefined) {
      return yield* refuse(
        `flow ${first.name} cannot be reversed, because ${whyIrreversible(first)}. ${SECOND_FLOW.text}`
      )
    }
    const planned = yield* Effect.forEach(candidates, (flow) => planBothDirections(config, flow, request, onProgress))
    const checked = yield* Effect.forEach(yield* selectPlans(planned.flat(), named, request), check)
    const outcomes = dryRun || checked.some(isStopped) ? checked : yield* Effect.forEach(checked, apply)
    const flows = outcomes.map(toReversedFlow)
    const next = [...new Set(flows.filter((flow) => flow.topics.length > 0).map(({ target }) => target))]
      .map((to) => formatCommand("promote", config.path, { flow: request.flow, topic: topics, to }))
    return { ok: !outcomes.some(isStopped), dryRun, stranded, next, flows }
  }))
