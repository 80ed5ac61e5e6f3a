/**
 * `onceover reverse`: mirrors promoted topics the other way.
 *
 * 1. Read both directions of every flow, and decide what becomes of each topic (plan.ts).
 * 2. Check the plans against the clusters' records and ACLs (checks.ts). No flow is changed unless all pass.
 * 3. Close the old direction, and then open the new one. An interrupted run is finished by running it again.
 */
import { Effect } from "effect"
import { CATALOG } from "../../catalog/catalog.ts"
import { oppositeOf, whyIrreversible } from "../../config/reverseFlow.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { formatCommand, toOptionWords } from "../../flow/findings/commandText.ts"
import type { Finding } from "../../flow/findings/finding.ts"
import { judgeFindings } from "../../flow/findings/policy.ts"
import { listTopics } from "../../util/plural.ts"
import { beginRun } from "../commandRun.ts"
import { showProgress } from "../progress.ts"
import { selectFlows, unknownTopicError } from "../selection.ts"
import { checkReversible, checkStranded, compareClusters } from "./checks.ts"
import { closeDirection } from "./closeDirection.ts"
import { confirmOpening, openDirection } from "./openDirection.ts"
import { hasChanges, listOpening, planReversal, type ReversalPlan } from "./plan.ts"
import type { ReversedFlow, ReverseReport, ReverseRequest } from "./report.ts"
import {
  connectReversal,
  type PlannedReversal,
  type Reversal,
  type ReversalOutcome,
  type ReversalStage
} from "./reversal.ts"
import type { CommandFailure } from "../session/errors.ts"
import { refuse } from "../../flow/commands/sender.ts"
import { SECOND_FLOW } from "../../topics/withheldTopics.ts"
import { listFindings } from "../../checks/failover/assess.ts"
import { type FailoverScope, WHOLE_FLOW } from "../../checks/failover/scope.ts"
import { asFindings, makeRunner, type PhaseOf, policyOf, type StagedFlow } from "../runner.ts"
import { requireKnown } from "../../flow/findings/observed.ts"
import { toNames } from "../../checks/failover/topicInventory.ts"
import { readSnapshot, readTopicSnapshot } from "../../checks/failover/snapshot.ts"
import { readInventory } from "../session/read/reversalInventory.ts"
import { compareDoubtfulKeys } from "../session/keys/compareKeys.ts"
import { syncConfigs } from "../session/send/syncNow.ts"
import { applyAppendTime, keepTimestampsOnWayBack, validateAppendTime } from "../session/send/timestampType.ts"
import { allowWrites, blockReversed } from "../session/send/standbyAccess.ts"

// What has changed in the new primary's topics besides their records: configs, partitions and deleted keys.

const toOpeningScope = (topics: ReadonlyArray<string>): FailoverScope => ({
  ...WHOLE_FLOW,
  topics: new Set(topics),
  isOpening: true,
  areKeysCompared: true
})

const takeOpeningSnapshot: ReversalStage = Effect.fnUntraced(function*({ opposite: { session }, plan }) {
  const snapshot = yield* readSnapshot(session.reader, toOpeningScope(toNames(plan.continued)))
  yield* requireKnown(snapshot.configs)
  const { checks, findings } = yield* compareDoubtfulKeys(session, snapshot, snapshot.records)
  return { snapshot, findings, keyChecks: checks }
})

/** Precedes the opening, because the standby's old limits could reject or expire the first copies. */
const carryChangesBack: ReversalStage = Effect.fnUntraced(function*({ opposite, plan, session }, { keyChecks = [] }) {
  const names = [...toNames(plan.continued), ...plan.unopened]
  yield* keepTimestampsOnWayBack(session, opposite.session, names)
  const topics = yield* readTopicSnapshot(opposite.session.reader, toOpeningScope(names))
  const findings = yield* syncConfigs(opposite.session, topics)
  yield* opposite.sender.write(keyChecks)
  return { findings }
})

const listClosing = (plan: ReversalPlan): ReadonlySet<string> => new Set([...listOpening(plan), ...plan.dropped])

const checkTimestampType: ReversalStage = ({ plan, session }) =>
  asFindings(validateAppendTime(session, listClosing(plan)))

/** Sets the LogAppendTime that an interrupted `promote` has not set. `promote` cannot be repeated once the direction is closed. */
const finishTimestampType: ReversalStage = ({ plan, session }) =>
  asFindings(applyAppendTime(session, listClosing(plan)))

/** The stage that makes the old primary a read-only standby. It runs between closing one direction and opening the other. */
const turnAccess: ReversalStage = Effect.fnUntraced(function*(reversal) {
  const { opposite, plan, sender, session } = reversal
  const closed = listClosing(plan)
  // An interrupted `promote` may have left blocks on the new primary, and cannot be repeated once the direction is closed.
  yield* sender.read
  yield* allowWrites(session, "target", (topic) => closed.has(topic))
  return { findings: yield* blockReversed(opposite.session, reversal, listOpening(plan)) }
})

type ReversalPhase = PhaseOf<PlannedReversal, ReversalOutcome>

const ifComparing = (stage: ReversalStage): ReversalStage => (reversal, before) =>
  before.comparesRecords ? stage(reversal, before) : Effect.succeed({})

const CHECKS: ReversalPhase = Object.entries({
  checkReversible,
  checkTimestampType,
  checkStranded: ifComparing(checkStranded),
  takeOpeningSnapshot: ifComparing(takeOpeningSnapshot),
  compareClusters: ifComparing(compareClusters)
})

const CHANGES: ReadonlyArray<ReversalPhase> = [
  Object.entries({ finishTimestampType }),
  Object.entries({ closeDirection }),
  Object.entries({ turnAccess }),
  Object.entries({ carryChangesBack, openDirection, confirmOpening })
]

/** If these topics have stranded records, the others are likely to have some too, and `reverse` refuses without a choice. */
const adviseCopyingRest = ({ stranded }: ReverseRequest, finding: Finding): Finding =>
  stranded === null || finding.code !== "flow-partly-reversed" ? finding : {
    ...finding,
    remedies: finding.remedies.map(({ command = [], text }) => ({
      text: `${text}, and copy any other stranded records`,
      command: [...command, ...toOptionWords({ stranded: "mirror" })]
    }))
  }

/**
 * The config sync holds every shorter retention until the direction is open. If the new primary has all of the topic's records, the
 * flow's first sync then applies it.
 */
const endsWithOpening = ({ code, subject }: Finding, unshared: ReversalOutcome["unshared"]): boolean =>
  code === "config-deletes-records" && unshared?.get(subject.name)?.every(({ source }) => source === 0) === true

const explainUselessAllow = ({ isAllowUseless, request }: PlannedReversal, finding: Finding): Finding =>
  isAllowUseless === true && request.allow?.includes(finding.code) === true
    ? { ...finding, message: `${finding.message}. --allow has no effect, because there is no other topic to reverse` }
    : finding

/** The command applies the pending config changes itself, so only a dry run reports them. */
const collectFindings = (run: PlannedReversal, { findings, snapshot, unshared }: ReversalOutcome) =>
  [
    ...run.plan.findings.map((finding) => explainUselessAllow(run, adviseCopyingRest(run.request, finding))),
    ...findings,
    ...snapshot === undefined ? [] : listFindings(snapshot).filter((one) => !endsWithOpening(one, unshared))
  ]
    .filter(({ code }) => run.request.dryRun || CATALOG[code].resolvedBy !== "reverse")

const runner = makeRunner(collectFindings)

type StagedReversal = StagedFlow<PlannedReversal, ReversalOutcome>

/** Takes one flow at a time through all phases, so that the failure of another does not leave it closed in both directions. */
const runEach = (all: ReadonlyArray<StagedReversal>, phases: ReadonlyArray<ReversalPhase>) =>
  Effect.map(
    Effect.forEach(all, (one) => runner.runPhases([one], hasChanges(one.run.plan) ? phases : [])),
    (done) => done.flat()
  )

const readDirection = Effect.fnUntraced(function*({ opposite, request, session }: Reversal) {
  const topics = yield* readTopicSnapshot(session.reader, WHOLE_FLOW)
  return yield* readInventory(session.reader, {
    topics,
    oppositeRecords: yield* opposite.sender.read,
    named: request.topics
  })
})

const planBothDirections = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, request: ReverseRequest, onProgress: (line: string) => void) {
    const read = Effect.fnUntraced(function*(direction: ResolvedFlow) {
      const run = beginRun(config, direction, onProgress)
      const reversal = yield* run.watch(connectReversal(run, request))
      return { reversal, inventory: yield* run.watch(readDirection(reversal)) }
    })
    const [there, back] = [yield* read(flow), yield* read(oppositeOf(flow))]
    return [
      { ...there.reversal, plan: planReversal(there.inventory, back.inventory, request.topics) },
      { ...back.reversal, plan: planReversal(back.inventory, there.inventory, request.topics) }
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

/** `--allow` reverses the other topics without one. If there are none, success would hide that the topic has no standby. */
const markUselessAllow = (all: ReadonlyArray<PlannedReversal>): ReadonlyArray<PlannedReversal> => {
  if (all.some(({ plan }) => hasChanges(plan))) return all
  const repeated = all.filter(({ plan }) => plan.reversedBefore.length > 0)
  return all.map((one) => ({ ...one, isAllowUseless: !repeated.some(({ flow }) => flow.source === one.flow.source) }))
}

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

const toReversedFlow = ({ outcome, run }: StagedReversal): ReversedFlow => {
  const { opened, processes = [], stranded = [] } = outcome
  const { opposite, plan } = run
  const isOpened = opened !== undefined
  const { name, source, target } = opposite.flow
  const repeated = !hasChanges(plan) && plan.reversedBefore.length > 0
  const opening = runner.isStopped({ outcome, run }) && !isOpened && !repeated ? listAffected(plan) : listOpening(plan)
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
    findingDetails: judgeFindings(policyOf(run), collectFindings(run, outcome))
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
    const selected = yield* selectPlans(markUselessAllow(planned.flat()), named, request)
    const checked = yield* runEach(selected.map((run) => ({ run, outcome: { findings: [] } })), [CHECKS])
    const outcomes = dryRun || checked.some(runner.isStopped) ? checked : yield* runEach(checked, CHANGES)
    const flows = outcomes.map(toReversedFlow)
    const next = [...new Set(flows.filter((flow) => flow.topics.length > 0).map(({ target }) => target))]
      .map((to) => formatCommand("promote", config.path, { flow: request.flow, topic: topics, to }))
    return { ok: !outcomes.some(runner.isStopped), dryRun, stranded, next, flows }
  })).pipe(showProgress(onProgress))
