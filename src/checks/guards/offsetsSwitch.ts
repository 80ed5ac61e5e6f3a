/**
 * Refuses a change of the setting `offsets` that would damage the copy. Each direction has its own rule:
 *
 * - To equal offsets: the flow must never have run with translated ones, because those copies are at other offsets.
 * - To translated offsets: the last run with equal ones must have finished, or it would leave padding or cause duplicates.
 */
import { Effect } from "effect"
import { readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { listFirst } from "../../util/text.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { makeCommand } from "../../flow/findings/commandText.ts"
import { controlTopicName } from "../../flow/control/controlLog.ts"
import {
  hasPadding,
  listPartitions,
  type LogReading,
  findStoredProducerId,
  readTargetLogs
} from "../../integrity/equal/targetLogs.ts"
import { offsetsTopicName } from "../../offsets/offsetsTopic.ts"
import type { Facts } from "./facts.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"

/** Finds the ledger or the offset map. Only a run with translated offsets creates those topics. */
const findTopicOfTranslatedRun = Effect.fnUntraced(function*({ clusters: { target }, flow }: Facts) {
  const names = [ledgerTopicName(flow.name), offsetsTopicName(flow.name)]
  // The request includes the control topic, because it fails if the principal may describe none of its topics.
  const existing = yield* target.retrying(target.topics([...names, controlTopicName(flow.name)]))
  return names.find((name) => existing.has(name)) ?? null
})

const checkSwitchToEqual = Effect.fnUntraced(function*(facts: Facts) {
  const { flow } = facts
  const found = yield* findTopicOfTranslatedRun(facts)
  if (found === null) return NO_FINDINGS
  const message =
    `flow ${flow.name} has run with translated offsets ("${flow.target}" has ${found}). offsets: equal needs a new flow name, a new group.id, and target topics that are new`
  return { findings: [makeFinding("offsets-switched", aboutFlow(flow.name), message)] }
})

/**
 * Whether a run with equal offsets may have left padding in a target partition, or records past the group's `committed` offset.
 * A crash leaves such records, and the other bindings would mirror them again.
 */
export const mayBeUnfinished = (reading: LogReading, committed: number): boolean => {
  switch (reading.kind) {
    case "missing":
      return false
    case "unreadable":
      return true
    case "read":
      return hasPadding(reading.log) || reading.log.equalEnd > Math.max(reading.log.firstOffset ?? 0, committed)
  }
}

const checkSwitchToTranslated = Effect.fnUntraced(function*(facts: Facts) {
  const { clusters: { source, target }, config, controlLog, flow, topics } = facts
  const hasRunWithEqualOffsets = findStoredProducerId(controlLog.cached()) !== null
  if (!hasRunWithEqualOffsets) return NO_FINDINGS
  const hasSwitchedEarlier = (yield* findTopicOfTranslatedRun(facts)) !== null
  // A share group does not continue from the consumer group's offsets.
  if (hasSwitchedEarlier || flow.groupProtocol.value !== "consumer") return NO_FINDINGS

  const progress = yield* readGroupProgress("consumer", source, flow.groupId, topics)
  const readings = yield* readTargetLogs(target, controlLog.read, listPartitions(topics))
  const unfinished = readings
    .filter(([at, reading]) => mayBeUnfinished(reading, progress.get(partitionNameOf(at))?.position ?? 0))
    .map(([at]) => partitionNameOf(at))
  if (unfinished.length === 0) return NO_FINDINGS

  const names = listFirst(unfinished)
  const message =
    `offsets: equal may have left padding in ${names}, or records that group ${flow.groupId} has not committed, so they would be duplicated`
  const command = makeCommand("run", config.path, { "until-caught-up": true })
  const text = "Stop every process, and restore that setting for one more run. To finish what it has begun"
  return {
    findings: [makeFinding("offsets-switched", aboutFlow(flow.name), message, { remedies: [{ text, command }] })]
  }
})

export const offsetsSwitch: Guard = {
  task: "offsets",
  subject: "whether the setting offsets has changed",
  when: "start",
  required: true,
  run: (facts) => offsetModeOf(facts.flow).name === "equal" ? checkSwitchToEqual(facts) : checkSwitchToTranslated(facts)
}
