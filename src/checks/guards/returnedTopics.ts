/**
 * Detects a topic that an operator has moved to another flow and back, together with its group's offsets. The flow trusts its own
 * progress over its group's, so it would mirror again what the other flow has mirrored meanwhile. It cannot count those offsets as
 * mirrored either, because the other flow may have had other transforms.
 *
 * The group's offsets are read before the flow's own progress, which therefore covers whatever its other processes have acknowledged.
 */
import { Effect } from "effect"
import { findReplay } from "../../flow/state/replays.ts"
import type { FlowRecords } from "../../flow/control/otherControlTopics.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import { isTopicId } from "../../kafka/wire/topicId.ts"
import { readStoredAsDone } from "../../progress/repair/storedAsDone.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { listWriters, readOtherFlows } from "../../topics/otherFlows.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { findTargetId } from "../../flow/state/routes.ts"
import { listsAllMirrored, mirroredEndOffset, readFlowLedger } from "../../txn/ledger/readLedger.ts"
import { endOf } from "../../util/offsetRanges.ts"
import { listTopics } from "../../util/plural.ts"
import type { Facts } from "./facts.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { listCheckingGroups } from "../../flow/state/repair.ts"
import { firstOffsetToMirror } from "../../flow/state/starts.ts"

type Topics = ReadonlyArray<MirroredTopic>

/** Returns the offset after the last one that a flow has stored as processed. Null if only its group knows that. */
const readProcessedEnds = Effect.fnUntraced(function*({ clusters }: Facts, { name, records }: FlowRecords) {
  // In share mode without the ledger, repair keeps the processed offsets in the control topic.
  const checked = listCheckingGroups(records).map((groupId) => readStoredAsDone(records, groupId))
  if (checked.length > 0) return (at: SourcePartition) => Math.max(...checked.map((list) => endOf(list(at))))
  const ledger = yield* readFlowLedger(clusters.target, name)
  if (ledger.kind !== "read" || !listsAllMirrored(ledger.state)) return null
  return (at: SourcePartition) => mirroredEndOffset(ledger.state, clusters.sourceId, at)
})

/** The topics in which both the flow's group and the other flow have passed the flow's own progress. */
const selectOvertaken = Effect.fnUntraced(function*(facts: Facts, other: FlowRecords, topics: Topics) {
  const { clusters, controlLog, flow } = facts
  const mode = flow.groupProtocol.value
  const progress = yield* readGroupProgress(mode, clusters.source, flow.groupId, topics)
  const records = yield* controlLog.read
  const ownEndOf = yield* readProcessedEnds(facts, { name: flow.name, records })
  const otherEndOf = yield* readProcessedEnds(facts, other)
  if (ownEndOf === null || otherEndOf === null) return []
  const isOvertaken = (at: SourcePartition): boolean => {
    // A consumer starts at its group's offset in a partition of which the ledger has nothing.
    if (mode === "consumer" && ownEndOf(at) === 0) return false
    const start = firstOffsetToMirror(records, "earliest", at) ?? 0
    const next = Math.max(ownEndOf(at), start, findReplay(records, at)?.to ?? 0)
    return next < Math.min(progress.get(partitionNameOf(at))?.position ?? 0, otherEndOf(at))
  }
  return topics.filter((topic) => listSourcePartitions(topic).some(isOvertaken))
})

const describeReturned = ({ flow }: Facts, other: string, topics: Topics): Finding => {
  const names = listTopics(topics.map(({ source }) => source))
  const message = `flow ${other} has mirrored records of ${names} since this flow last did. ` +
    `This flow continues at its own progress, and not at the offsets of group ${flow.groupId}, so it would duplicate them`
  if (flow.onAlreadyMirrored === "continue") {
    return makeFinding("duplicates-possible", aboutFlow(flow.name), message)
  }
  const text = `Leave ${names} with flow ${other}, or give its group's offsets to a flow with a new name`
  const remedies = [{ text }, { text: "Set on.already.mirrored: continue to accept the duplicates" }]
  return makeFinding("already-mirrored", aboutFlow(flow.name), message, { remedies })
}

export const returnedTopics: Guard = {
  task: "returned topics",
  subject: "whether another flow has mirrored the topics meanwhile",
  when: "start",
  isOnlyLogged: true,
  run: Effect.fnUntraced(function*(facts) {
    const { clusters, controlLog, flow } = facts
    const { may } = readCommands(controlLog.cached())
    const mirrored = facts.topics.flatMap((topic) => {
      const id = findTargetId(controlLog.cached(), topic.target, topic.sourceId)
      const isDue = isTopicId(topic.sourceId) && may("records", topic.source) && !isHeartbeatTopic(flow, topic.source)
      return isDue && id !== undefined ? [{ ...topic, copy: { name: topic.target, id } }] : []
    })
    if (mirrored.length === 0) return NO_FINDINGS
    const others = yield* readOtherFlows(clusters.target, { except: [flow.name] })
    const findings: Array<Finding> = []
    for (const other of others.flows) {
      const shared = mirrored.filter(({ copy, sourceId }) =>
        listWriters(others, copy).some((route) => route.flow === other.name && route.sourceId === sourceId)
      )
      const returned = shared.length === 0 ? [] : yield* selectOvertaken(facts, other, shared)
      if (returned.length > 0) findings.push(describeReturned(facts, other.name, returned))
    }
    return { findings }
  })
}
