/** Refuses a change of `offsets` that would mix the two kinds of progress, duplicate records, or leave padding. */
import { Effect } from "effect"
import { readGroupProgress } from "../kafka/admin/groupProgress.ts"
import { ledgerTopicName } from "../txn/ledger/ledgerTopic.ts"
import { listFirst } from "../util/text.ts"
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { makeCommand } from "../flow/commands/commandText.ts"
import { controlTopicName } from "../flow/control/controlLog.ts"
import {
  hasPadding,
  listPartitions,
  MISSING,
  findStoredProducerId,
  readTargetLogs
} from "../offsets/equal/targetLogs.ts"
import { offsetsTopicName } from "../offsets/map/offsetsTopic.ts"
import type { Facts } from "./facts.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { offsetModeOf } from "../config/offsetMode.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"

const findRefusal = Effect.fnUntraced(
  function*({ clusters: { source, target }, config, controlLog, flow, topics }: Facts) {
    const isEqual = offsetModeOf(flow).name === "equal"
    if (!isEqual && findStoredProducerId(controlLog.cached()) === null) return null
    const names = [ledgerTopicName(flow.name), offsetsTopicName(flow.name)]
    // With the control topic, because a request fails if the principal may describe none of its topics.
    const existing = yield* target.retrying(target.topics([...names, controlTopicName(flow.name)]))
    const found = names.find((name) => existing.has(name))
    if (isEqual && found !== undefined) {
      const message =
        `flow ${flow.name} has run with translated offsets ("${flow.target}" has ${found}). offsets: equal needs a new flow name, a new group.id, and target topics that are new`
      return makeFinding("offsets-switched", aboutFlow(flow.name), message)
    }
    if (isEqual || found !== undefined || flow.groupProtocol.value !== "consumer") return null
    // Other bindings continue from the group's offsets, which trail the target after a crash.
    const progress = yield* readGroupProgress("consumer", source, flow.groupId, topics)
    const open = (yield* readTargetLogs(target, controlLog.read, listPartitions(topics))).filter(([at, log]) =>
      typeof log === "string"
        ? log !== MISSING
        : hasPadding(log) ||
          log.equalEnd > Math.max(log.firstOffset ?? 0, progress.get(partitionNameOf(at))?.position ?? 0)
    ).map(([at]) => partitionNameOf(at))
    if (open.length === 0) return null
    const message = `offsets: equal may have left padding in ${
      listFirst(open)
    }, or records that group ${flow.groupId} has not committed, so they would be duplicated`
    const command = makeCommand("run", config.path, { "until-caught-up": true })
    const text = "Stop every process, and restore that setting for one more run. To finish what it has begun"
    return makeFinding("offsets-switched", aboutFlow(flow.name), message, { remedies: [{ text, command }] })
  }
)

export const offsetsSwitch: Guard = {
  task: "offsets",
  subject: "whether the setting offsets has changed",
  when: "start",
  required: true,
  run: Effect.fnUntraced(function*(facts) {
    const refusal = yield* findRefusal(facts)
    return refusal === null ? NO_FINDINGS : { findings: [refusal] }
  })
}
