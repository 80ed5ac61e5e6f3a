/** Turns the outcome of one flow's promotion into its report. */
import type { ResolvedFlow } from "../../config/types.ts"
import { listTargetNames } from "../../mirror/transforms/routed.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { toFailures } from "../session/errors.ts"
import { readCommands, readMovedGroups } from "../../flow/state/flowCommands.ts"
import { findStoredHome } from "../../flow/state/homes.ts"
import { toClusterAddress } from "../../flow/findings/adminCommand.ts"
import { assessAbortedAhead } from "../../checks/failover/abortedAhead.ts"
import { listFindings } from "../../checks/failover/assess.ts"
import { forecastFindings } from "../../checks/failover/forecast.ts"
import { listLeftBehind } from "../../checks/failover/groupFindings.ts"
import { listHeartbeatTopics } from "../../checks/failover/heartbeatTopics.ts"
import { type FailoverSnapshot, listScopeTopics, type TopicSnapshot } from "../../checks/failover/snapshot.ts"
import { isPromoted, toNames } from "../../checks/failover/topicInventory.ts"
import { CATALOG, isTransient } from "../../catalog/catalog.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { judgeFindings } from "../../flow/findings/policy.ts"
import { identifyFinding } from "../../checks/failover/readiness/readinessVerdict.ts"
import { addReplacements } from "../../integrity/replay/replaceCopy.ts"
import { toRow } from "../../sync/groups/offsetRow.ts"
import { policyOf } from "../runner.ts"
import { listChecklist } from "./checklist.ts"
import { describeMissingOffsets, listMissingOffsets } from "./missingOffsets.ts"
import { isRemeasured, listEarlierFindings } from "./earlierFindings.ts"
import type { Promotion, PromotionOutcome } from "./promotion.ts"
import type { PromotedFlow } from "./report.ts"

export const listAbortedFindings = (
  { config, flow, request }: Promotion,
  { aborted, groupsMoved }: Pick<PromotionOutcome, "aborted" | "groupsMoved">
): ReadonlyArray<Finding> => {
  if (aborted === undefined) return []
  const move = {
    flow,
    address: toClusterAddress(config, flow.target),
    mayCatchUp: !request.force && groupsMoved !== true
  }
  if (aborted.isKnown) return assessAbortedAhead(move, aborted.value)
  const message = `could not read what lies ahead of the groups on "${flow.target}": ${aborted.reason}`
  return [makeFinding("aborted-not-counted", aboutFlow(flow.name), message)]
}

/** A group has one finding about the records that it reads again: that of the latest check. */
const omitOutdatedRereads = (
  earlier: ReadonlyArray<Finding>,
  later: ReadonlyArray<Finding>
): ReadonlyArray<Finding> => {
  const replaced = new Set(later.filter(isRemeasured).map(identifyFinding))
  return earlier.filter((finding) => !replaced.has(identifyFinding(finding)))
}

/** A dry run does not drain the flow, so it can only note what may clear by that. */
export const collectFindings = (promotion: Promotion, outcome: PromotionOutcome): ReadonlyArray<Finding> => {
  const { request } = promotion
  const { findings, recalled = [], snapshot } = outcome
  const isUndrained = request.dryRun && findings.some(({ code }) => code === "backlog-to-drain")
  const lasting = new Set(isUndrained && snapshot ? forecastFindings(snapshot).lasting.map(identifyFinding) : [])
  const soften = (finding: Finding): Finding =>
    isUndrained && isTransient(finding.code) && !lasting.has(identifyFinding(finding))
      ? { ...finding, severity: "note" }
      : finding
  const own = [
    ...findings,
    ...listAbortedFindings(promotion, outcome),
    ...snapshot === undefined ? [] : omitOutdatedRereads(listFindings(snapshot), findings).map(soften)
  ]
  // Two findings about the whole flow may have nothing but their code in common.
  const replaced = new Set(own.filter(({ subject }) => subject.kind !== "flow").map(identifyFinding))
  // A promotion either needs a killed attempt's write blocks, or removes them.
  return [...own, ...recalled.filter((finding) => !replaced.has(identifyFinding(finding)))]
    .filter(({ code }) => request.dryRun || CATALOG[code].resolvedBy !== "promote")
}

const NOTHING = {
  topics: [],
  renamed: [],
  leftOut: [],
  drained: false,
  verified: null,
  offsets: [],
  groups: [],
  leftBehind: [],
  groupMove: null,
  alreadyMoved: [],
  groupsMoved: false,
  paused: false,
  promoted: false,
  alreadyPromoted: [],
  endedTransactions: [],
  checklist: [],
  partitions: [],
  lastReport: null
} satisfies Partial<PromotedFlow>

/** The report of a flow that could not be opened. */
export const summarizeFailure = (flow: ResolvedFlow, error: Error): PromotedFlow => ({
  name: flow.name,
  source: flow.source,
  target: flow.target,
  ...NOTHING,
  findingDetails: judgeFindings({ isStrict: false, allowed: [] }, toFailures(flow, error))
})

const summarizeFindings = (promotion: Promotion, outcome: PromotionOutcome) => {
  const current = judgeFindings(
    policyOf(promotion),
    addReplacements(outcome.replacements ?? new Map(), collectFindings(promotion, outcome))
  )
  const earlier = judgeFindings(
    { isStrict: false, allowed: [], isForced: true },
    omitOutdatedRereads(listEarlierFindings(promotion.atStart), current)
  )
  return [...current, ...earlier]
}

/** A group that moves alone may read any topic of the flow. */
const listRenamed = ({ flow, inventory, pending, promoted }: TopicSnapshot): PromotedFlow["renamed"] => {
  const inScope = new Set([...pending, ...promoted])
  return inventory.topics
    .filter((topic) => (inScope.size === 0 || inScope.has(topic)) && !isHeartbeatTopic(flow, topic.source))
    .map((topic) => ({ topic: topic.source, targets: listTargetNames(topic) }))
    .filter(({ targets, topic }) => targets.some((name) => name !== topic))
}

/** The states are those that the control topic has now, so they are true even if a stage has failed halfway. */
const summarizeTopics = ({ atStart, sender }: Promotion, snapshot: TopicSnapshot) => {
  const { may, stateOf } = readCommands(sender.records)
  const topics = listScopeTopics(snapshot)
  const leftOut = snapshot.inventory.others
    .filter(({ kind, name }) => kind === "left-out" && snapshot.scope.topics?.has(name) !== false)
  const heartbeats = listHeartbeatTopics(snapshot).map((topic) => ({
    topic,
    reason: "it is named like a heartbeat topic"
  }))
  return {
    topics,
    renamed: listRenamed(snapshot),
    leftOut: [...leftOut.map(({ name, reason }) => ({ topic: name, reason })), ...heartbeats],
    alreadyPromoted: toNames([...atStart.promoted, ...atStart.pending.filter(isPromoted)]),
    paused: topics.length > 0 && topics.every((topic) => !may("records", topic)),
    promoted: topics.length > 0 && topics.every((topic) => stateOf(topic) === "promoted")
  }
}

const summarizeGroups = (snapshot: FailoverSnapshot | undefined): Partial<PromotedFlow> => {
  if (snapshot?.groups.isKnown !== true) return {}
  const { offsets } = snapshot.groups.value
  const kinds = new Map(offsets.map(({ group, kind }) => [group, kind]))
  return {
    offsets: offsets.map((offset) => toRow(snapshot.flow.name, offset)),
    groups: [...kinds].map(([id, kind]) => ({ id, kind })).sort((a, b) => a.id < b.id ? -1 : 1),
    leftBehind: listLeftBehind(snapshot, snapshot.groups.value)
  }
}

const summarizeMoves = ({ atStart, groupMove, sender }: Promotion) => {
  const movedNow = readMovedGroups(sender.records)
  const pending = new Set(toNames(atStart.pending))
  const movedBefore = readMovedGroups(atStart.records)
  // A group whose move has ended in one topic is still moved in the others.
  const hasNewHome = (id: string, topic: string): boolean => {
    const [before, now] = [atStart.records, sender.records].map((records) => findStoredHome(records, id, topic))
    return now?.at === "target" && now.turn !== before?.turn
  }
  const isMovedNow = (id: string): boolean =>
    (movedNow.get(id)?.size ?? 0) > (movedBefore.get(id)?.size ?? 0) ||
    [...atStart.scope.readTopics ?? []].some((topic) => hasNewHome(id, topic))
  const earlier = [...movedBefore].filter(([, topics]) => !pending.isDisjointFrom(topics))
  return {
    alreadyMoved: earlier.map(([id]) => id).sort(),
    groupMove: groupMove &&
      { ...groupMove, isDone: groupMove.groups.every((id) => groupMove.isBack ? !movedNow.has(id) : isMovedNow(id)) }
  }
}

/** If the users were not listed, as in a forced promotion, any cluster with logins may have some. */
const mayUsePasswords = ({ config, flow }: Promotion, { snapshot }: PromotionOutcome): boolean => {
  const users = snapshot?.access?.users
  return users?.isKnown === true ? users.value.source.size > 0 : !toClusterAddress(config, flow.target).isPlaintext
}

export const summarizePromotion = (promotion: Promotion, outcome: PromotionOutcome): PromotedFlow => {
  const { flow, request } = promotion
  const report: PromotedFlow = {
    name: flow.name,
    source: flow.source,
    target: flow.target,
    ...NOTHING,
    drained: outcome.drained ?? false,
    verified: outcome.comparison?.verified ?? null,
    groupsMoved: outcome.groupsMoved ?? false,
    endedTransactions: outcome.endedTransactions ?? [],
    partitions: outcome.partitions ?? [],
    lastReport: outcome.lastReport ?? null,
    groups: outcome.syncedGroups?.map(({ id, kind }) => ({ id, kind })) ?? [],
    leftBehind: outcome.leftBehind ?? [],
    ...summarizeGroups(outcome.snapshot),
    ...summarizeMoves(promotion),
    ...summarizeTopics(promotion, outcome.topics),
    findingDetails: summarizeFindings(promotion, outcome)
  }
  const listed = outcome.snapshot?.groups.isKnown === true ? outcome.snapshot.groups.value.groups : []
  const streams = new Set(listed.filter(({ protocolType }) => protocolType === "streams").map(({ id }) => id))
  const hasStreamsGroup = report.groups.some(({ id }) => streams.has(id))
  // While the flow still writes to a group's topics, it may abort another transaction.
  const isFinal = report.groupMove === null && report.alreadyPromoted.length === 0
  const isAbortedKnown = isFinal && outcome.aborted?.isKnown === true &&
    outcome.aborted.value.starts.every(({ isComplete }) => isComplete)
  return {
    ...report,
    checklist: [
      ...describeMissingOffsets(listMissingOffsets(outcome), !request.force && report.groupMove === null),
      ...listChecklist(flow, report, {
        ...request,
        hasStreamsGroup,
        isAbortedKnown,
        isTwoWay: outcome.snapshot?.groups.isKnown === true &&
          outcome.snapshot.groups.value.offsets.some(({ hasHome }) => hasHome),
        mayUsePasswords: mayUsePasswords(promotion, outcome)
      })
    ]
  }
}
