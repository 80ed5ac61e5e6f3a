/** What must hold before a direction is closed and the opposite one opened. Changes nothing. */
import { Effect } from "effect"
import { whyIrreversible } from "../../config/reverseFlow.ts"
import { makeCommand } from "../../mirror/state/commandRecords/commandText.ts"
import { CommandError, nameProcesses } from "../../mirror/state/commandRecords/sender.ts"
import type { ControlRecord } from "../../mirror/state/controlTopic/recordKind.ts"
import { findActiveProducers, QUIET_PERIOD, readSourceEnds } from "../../mirror/tasks/failover/sourceEnds.ts"
import { countStranded, findCompacted } from "../../mirror/tasks/failover/stranded.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding } from "../../mirror/state/findings/finding.ts"
import { observe } from "../../mirror/state/findings/observed.ts"
import { listTopicReplays } from "../../mirror/flow/startReplays.ts"
import { pluralize } from "../../util/plural.ts"
import { verifyTopics } from "../../mirror/session/send/drain.ts"
import { readDirections } from "../../mirror/session/read/openings.ts"
import { checkOppositeFlow } from "./oppositeFlow.ts"
import { listOpening, type ReversalPlan } from "./plan.ts"
import type { StrandedPartition } from "./report.ts"
import { type Reversal, SECOND_FLOW } from "./reversal.ts"
import { judgeStranded } from "./strandedFindings.ts"
import { listStoppedReaders, listStrandedReaders } from "./strandedReaders.ts"
import { checkTopicChanges } from "./topicChanges.ts"

export interface ReversalChecks {
  readonly findings: ReadonlyArray<Finding>
  readonly stranded: ReadonlyArray<StrandedPartition>
  readonly keyChecks?: ReadonlyArray<ControlRecord>
}

const checkFlow = Effect.fnUntraced(function*({ flow, sender }: Reversal) {
  yield* sender.assertSupported
  const older = (yield* sender.processes)?.filter(({ hasStates }) => !hasStates) ?? []
  if (older.length > 0) {
    return yield* new CommandError({
      what: `an older release runs this flow (${nameProcesses(older)}). Upgrade or stop it`
    })
  }
  const why = whyIrreversible(flow.reverses ?? flow)
  if (why === null) return []
  const message = `flow ${flow.name} cannot be reversed, because ${why}`
  return [makeFinding("reverse-flow-blocked", aboutFlow(flow.name), message, { remedies: [SECOND_FLOW] })]
})

export const findWaitingReplays = (
  { continued, inventory: { file, flow, records } }: ReversalPlan
): ReadonlyArray<Finding> =>
  listTopicReplays(records, continued).filter(({ replay }) => replay.start === null).map((
    { topic: { source: topic } }
  ) =>
    makeFinding("replay-waiting", aboutTopic(topic), `${topic} has a replay that has not started`, {
      remedies: [{
        text: "To withdraw it",
        command: makeCommand("replay", file, { flow: flow.name, topic, cancel: true })
      }]
    })
  )

/** Finds the topics that have grown on the old source since the inventory. */
export const checkProducers = ({ clusters, flow }: Reversal, { continued, inventory }: ReversalPlan) =>
  Effect.map(readSourceEnds(clusters.source, continued), (now) => findActiveProducers(flow.source, inventory.ends, now))

const checkStranded = Effect.fnUntraced(function*(reversal: Reversal, { continued, inventory }: ReversalPlan) {
  const { clusters: { source, target }, flow, request } = reversal
  const counts = yield* countStranded(source, continued, inventory.records)
  const stranded = counts.filter(({ records }) => records > 0).map(({ expired: _, ...partition }) => partition)
  const names = [...new Set(stranded.map(({ topic }) => topic))]
  const compacted = names.length === 0 ? [] : yield* findCompacted([source, target], names)
  const directions = yield* readDirections(reversal, inventory, continued)
  const readers = request.stranded === "leave" ? [] : yield* listStoppedReaders(reversal, stranded, directions)
  // These only add notes, so a cluster that cannot list its groups does not stop the command.
  const oldReaders = yield* observe(listStrandedReaders(reversal, stranded))
  const facts = { file: inventory.file, flow, request, counts, compacted, readers, oldReaders }
  return { stranded, findings: judgeStranded(facts) }
})

/** Records of another producer before the cut are not mirrored back, and a failback moves groups past them. */
const checkTargetOnlyRecords = Effect.fnUntraced(function*(reversal: Reversal, { continued }: ReversalPlan) {
  const { source, target } = reversal.flow
  const verified = yield* verifyTopics(reversal, new Set(continued.map((topic) => topic.source)), { stores: false })
  const problem = verified?.problem ?? verified?.partitions.find((one) => one.problem !== null)?.problem ?? null
  if (problem !== null) return yield* new CommandError({ what: `could not compare the clusters: ${problem}` })
  const affected = verified?.partitions.filter(({ foreign }) => foreign > 0) ?? []
  return [...Map.groupBy(affected, ({ sourceTopics }) => sourceTopics.join())].map(([topic, partitions]) => {
    const records = partitions.reduce((sum, { foreign }) => sum + foreign, 0)
    const count = pluralize(records, "record")
    const message =
      `another producer wrote to ${topic} on "${target}" before the promotion, so "${source}" will lack ${count}`
    const text = `If the applications need them after a failback, produce them again on "${target}"`
    return makeFinding("target-only-records", aboutTopic(topic), message, { records, remedies: [{ text }] })
  })
})

/** The later checks read records, so they run only if the earlier ones have found no problem. */
export const checkReversal = Effect.fnUntraced(function*(reversal: Reversal, plan: ReversalPlan) {
  const ofFlow = yield* checkFlow(reversal)
  if (ofFlow.length > 0) return { findings: ofFlow, stranded: [] }
  reversal.onStep("checking the topics")
  const opening = [...listOpening(plan), ...plan.adopted]
  const [ofOpposite] = yield* Effect.all([checkOppositeFlow(reversal, opening), Effect.sleep(QUIET_PERIOD)], {
    concurrency: 2
  })
  const early = [...ofOpposite, ...findWaitingReplays(plan), ...yield* checkProducers(reversal, plan)]
  if (plan.continued.length === 0 || early.some(({ severity }) => severity === "problem")) {
    return { findings: early, stranded: [] }
  }
  const { findings, stranded } = yield* checkStranded(reversal, plan)
  const { findings: ofChanges, keyChecks } = yield* checkTopicChanges(reversal, plan)
  return {
    stranded,
    keyChecks,
    findings: [...early, ...findings, ...ofChanges, ...yield* checkTargetOnlyRecords(reversal, plan)]
  }
})
