/** What must hold before a direction is closed and the opposite one opened. Changes nothing. */
import { REMOVE_DENY } from "../../checks/failover/aclRemedies.ts"
import { Effect } from "effect"
import { whyIrreversible } from "../../config/reverseFlow.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { findReplay } from "../../flow/state/replays.ts"
import { CommandError } from "../../flow/commands/sender.ts"
import { findActiveProducers, QUIET_PERIOD, readSourceEnds } from "../../checks/failover/sourceEnds.ts"
import { countStranded, findCompacted } from "../../checks/failover/stranded.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding, describeFinding } from "../../flow/findings/finding.ts"
import { observe } from "../../flow/findings/observed.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { listSourcePartitions } from "../../topics/selectTopics.ts"
import { SECOND_FLOW } from "../../topics/withheldTopics.ts"
import { pluralize } from "../../util/plural.ts"
import { verifyTopics } from "../verifyTopics.ts"
import { listOpening, type ReversalPlan } from "./plan.ts"
import type { Reversal, ReversalStage } from "./reversal.ts"
import { judgeStranded } from "./strandedFindings.ts"
import { listStoppedReaders, listStrandedReaders } from "./strandedReaders.ts"
import { findUnmovedClients } from "./unmovedClients.ts"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import { offsetsTopicName } from "../../offsets/offsetsTopic.ts"
import { describeMissingAcl, type MissingAcl } from "../../sync/acls/missingAcls.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { type CheckedFlow, checkService } from "../check/check.ts"
import { readDirections } from "../session/read/openings.ts"
import { readUnshared } from "../session/read/unsharedRecords.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"
import { toSteps } from "../../flow/findings/remedy.ts"
import { listStopping } from "../../flow/findings/policy.ts"

// Runs `check` for the direction that will open, so that a missing ACL is found before the other one closes.

/** A flow can run without its internal topics, with a weaker guarantee. A reversal stores its start in them. */
const isRequired = (
  flow: string,
  topics: ReadonlyArray<string>,
  { names, operation, resource }: MissingAcl
): boolean => {
  if (resource !== "TOPIC") return resource === "TRANSACTIONAL_ID"
  const used = new Set([...topics, controlTopicName(flow), ledgerTopicName(flow), offsetsTopicName(flow)])
  return ["READ", "WRITE", "CREATE"].includes(operation) && names.some((name) => used.has(name))
}

/** Pure. */
export const judgeOppositeFlow = (
  file: string,
  { name, rights, runFindings }: Pick<CheckedFlow, "name" | "rights" | "runFindings">,
  topics: ReadonlyArray<string>
): ReadonlyArray<Finding> => {
  const problems = listStopping(runFindings).map(describeFinding)
  const remedies = [{
    text: "Grant that ACL. To list the others that the flow needs",
    command: makeCommand("check", file, { "print-acls": true })
  }]
  return [
    ...problems.map((problem) => makeFinding("reverse-flow-blocked", aboutFlow(name), `flow ${name}: ${problem}`)),
    ...rights.filter((acl) => !problems.includes(describeMissingAcl(acl))).map((acl) =>
      makeFinding(
        isRequired(name, topics, acl) ? "reverse-flow-blocked" : "reverse-flow-limited",
        aboutFlow(name),
        `flow ${name}: ${describeMissingAcl(acl)}`,
        { remedies: acl.removals === undefined ? remedies : toSteps(REMOVE_DENY, acl.removals) }
      )
    )
  ]
}

const checkOppositeFlow = ({ config, opposite }: Reversal, topics: ReadonlyArray<string>) =>
  Effect.map(
    checkService({ ...config, flows: [{ ...opposite.flow, enabled: true, opensTopics: topics }] }),
    ({ flows }) =>
      flows.flatMap((checked) => {
        const found = judgeOppositeFlow(config.path, checked, topics)
        // `check` covers the opposite direction only after the reversal, so its commands must be printed here.
        const missing = checked.runFindings.filter(({ code }) => code === "internal-topic-missing")
        return found.some(({ severity }) => severity === "problem") ? [...found, ...missing] : found
      })
  )

const checkFlow = ({ flow }: Reversal): ReadonlyArray<Finding> => {
  const why = whyIrreversible(flow.reverses ?? flow)
  if (why === null) return []
  const message = `flow ${flow.name} cannot be reversed, because ${why}`
  return [makeFinding("reverse-flow-blocked", aboutFlow(flow.name), message, { remedies: [SECOND_FLOW] })]
}

export const findWaitingReplays = (
  { continued, inventory: { file, flow, records } }: ReversalPlan
): ReadonlyArray<Finding> =>
  continued.filter((topic) => listSourcePartitions(topic).some((at) => findReplay(records, at)?.start === null)).map((
    { source: topic }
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

/**
 * A direction that has lost its control topic looks as if an interrupted command had never opened it. It may have been promoted
 * since, so the old source must still end where it did when its direction was closed.
 */
const checkUnopened = Effect.fnUntraced(function*({ clusters, flow, opposite }: Reversal, plan: ReversalPlan) {
  const { onSource, oppositeRecords, records } = plan.inventory
  const doubtful = plan.unopened.flatMap((source) => {
    const [closed, topic] = [readHistory(records).topic(source).direction, onSource.get(source)]
    const isKnown = readHistory(oppositeRecords).topic(source).wasReversed
    return isKnown || topic === undefined || closed?.targetId !== topic.id
      ? []
      : [{ source, partitions: topic.partitions, openings: closed.partitions }]
  })
  const { high } = yield* readSourceEnds(clusters.source, doubtful)
  const grown = doubtful.filter(({ openings, source }) =>
    openings.some(({ targetOffset }, partition) => (high.get(partitionName(source, partition)) ?? 0) > targetOffset)
  )
  return grown.map(({ source: topic }) => {
    const message =
      `${topic} has grown on "${flow.source}" since an earlier reverse stopped mirroring it from there, ` +
      `and ${controlTopicName(opposite.flow.name)} does not say whether its clients have moved back`
    const text =
      `If they use "${flow.source}", that control topic has lost its records. Retire the flow, and set up a new one from "${flow.source}"`
    return makeFinding("written-since-reversal", aboutTopic(topic), message, { remedies: [{ text }] })
  })
})

export const checkStranded: ReversalStage = Effect.fnUntraced(function*(reversal) {
  const { clusters: { source, target }, flow, plan, request, sender, session } = reversal
  const { continued, feeders, inventory } = plan
  const counts = yield* countStranded(source, continued, inventory.records)
  const stranded = counts.filter(({ records }) => records > 0).map(({ offset, partition, records, topic }) => ({
    topic,
    partition,
    offset,
    records
  }))
  const names = [...new Set(stranded.map(({ topic }) => topic))]
  const compacted = names.length === 0 ? [] : yield* findCompacted([source, target], names)
  const directions = yield* readDirections(session.reader, inventory, continued, yield* sender.read)
  const readers = request.stranded === "leave" ? [] : yield* listStoppedReaders(reversal, stranded, directions)
  // These only add notes, so a cluster that cannot list its groups does not stop the command.
  const oldReaders = yield* observe(listStrandedReaders(reversal, stranded))
  const facts = { file: inventory.file, flow, request, counts, compacted, feeders, readers, oldReaders }
  return { stranded, findings: judgeStranded(facts) }
})

/**
 * Finds the records that only one cluster has. Those of another producer before the cut are not mirrored back, and a failback moves
 * groups past them.
 */
export const compareClusters: ReversalStage = Effect.fnUntraced(function*(reversal, { stranded = [] }) {
  const { clusters, flow: { source, target }, plan: { continued, inventory }, request } = reversal
  const verified = yield* verifyTopics(reversal, new Set(continued.map((topic) => topic.source)), {
    incremental: { stores: false }
  })
  const problem = verified?.problem ?? verified?.partitions.find((one) => one.problem !== null)?.problem ?? null
  if (problem !== null) return yield* new CommandError({ what: `could not compare the clusters: ${problem}` })
  const affected = verified?.partitions.filter(({ foreign }) => foreign > 0) ?? []
  const findings = [...Map.groupBy(affected, ({ sourceTopics }) => sourceTopics.join())].map(([topic, partitions]) => {
    const records = partitions.reduce((sum, { foreign }) => sum + foreign, 0)
    const count = pluralize(records, "record")
    const message =
      `another producer wrote to ${topic} on "${target}" before the promotion, so "${source}" will lack ${count}`
    const text = `If the applications need them after a failback, produce them again on "${target}"`
    return makeFinding("target-only-records", aboutTopic(topic), message, { records, remedies: [{ text }] })
  })
  const unshared = yield* readUnshared(clusters, inventory, {
    topics: continued,
    verified: verified?.partitions ?? [],
    stranded: request.stranded === "mirror" ? [] : stranded
  })
  return { findings, unshared }
})

/** Reads no records. */
export const checkReversible: ReversalStage = Effect.fnUntraced(function*(reversal) {
  const { onStep, plan } = reversal
  const ofFlow = checkFlow(reversal)
  if (ofFlow.length > 0) return { findings: ofFlow }
  onStep("checking the topics")
  const opening = [...listOpening(plan), ...plan.adopted]
  const [ofOpposite] = yield* Effect.all([checkOppositeFlow(reversal, opening), Effect.sleep(QUIET_PERIOD)], {
    concurrency: 2
  })
  const findings = [
    ...ofOpposite,
    ...findWaitingReplays(plan),
    ...yield* checkProducers(reversal, plan),
    ...yield* findUnmovedClients(reversal),
    ...yield* checkUnopened(reversal, plan)
  ]
  return {
    findings,
    comparesRecords: plan.continued.length > 0 && findings.every(({ severity }) => severity !== "problem")
  }
})
