/**
 * Detects a group that has already consumed records which the target never got, because the flow now points to another
 * cluster or the target was rebuilt. The flow would skip those records without an error.
 *
 * A flow is new to a target if it has no control records there; it writes them before its first record. After a
 * migration from MirrorMaker 2 the target topics are not empty. If only some are empty, the result is a warning. So it is for the
 * topics that are added to a flow which has run before.
 *
 * Ignores heartbeats, and topics whose records a filter drops by the topic's name.
 */
import { Effect } from "effect"
import { findTopics } from "../../kafka/admin/findTopics.ts"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { listTopics } from "../../util/plural.ts"
import { adviseOnNewTarget } from "../../topics/freshStart.ts"
import { isHeartbeatTopic } from "../../flow/heartbeatTopics.ts"
import { dropsAll, listTargetNames } from "../../mirror/transforms/routed.ts"
import type { Facts } from "./facts.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { checkHasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import { isRetained, readMirroredOffsets } from "./mirroredOffsets.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { hasRunBefore, listKnownTopics, selectAddedTopics } from "../../topics/targetEvidence.ts"

/** A control topic that was emptied while the flow ran may have later records, but lists no topic. */
const isNewToTarget = (facts: Facts, records: ControlRecords) =>
  records.size > 0 && listKnownTopics(records) === null ? hasRunBefore(facts) : Effect.succeed(records.size === 0)

const selectUnmirrored = (isNew: boolean, records: ControlRecords, topics: ReadonlyArray<MirroredTopic>) =>
  isNew ? topics : selectAddedTopics(records, topics)

export const emptyTarget: Guard = {
  task: "mirrored before",
  subject: "whether the target has the records that the group has consumed",
  when: "start",
  run: Effect.fnUntraced(function*(facts) {
    const { clusters: { source, target }, config, controlLog, flow } = facts
    if (flow.onTargetRecreated === "continue") return NO_FINDINGS
    const isNewFlow = yield* isNewToTarget(facts, controlLog.cached())
    const topics = selectUnmirrored(isNewFlow, controlLog.cached(), facts.topics).filter((topic) =>
      !dropsAll(flow, topic) && !isHeartbeatTopic(flow, topic.source)
    )
    if (topics.length === 0) return NO_FINDINGS
    const offsets = yield* readMirroredOffsets(facts, topics, () => false)
    const started = topics.filter((topic) => offsets(topic).some((offset) => offset > 0))
    if (started.length === 0) return NO_FINDINGS
    const logStarts = (yield* listReachableStartOffsets(source, started)).found
    const retained = started.filter((topic) => isRetained(topic, offsets(topic), logStarts))
    if (retained.length === 0) return NO_FINDINGS
    // Read the control topic again, after the group's offsets: another process of this flow writes control records before it
    // moves them.
    const records = yield* controlLog.read
    const consumed = selectUnmirrored(yield* isNewToTarget(facts, records), records, retained)
    if (consumed.length === 0) return NO_FINDINGS
    const existing = yield* findTopics(target, consumed.flatMap(listTargetNames))
    const hasHadRecords = yield* checkHasHadRecords(target, [...existing.keys()])
    const isEmpty = (name: string): boolean => !existing.has(name) || hasHadRecords(name) === "never"
    const empty = consumed.filter((topic) => listTargetNames(topic).every(isEmpty))
    if (empty.length === 0) return NO_FINDINGS
    // Only warn if the control topic is unavailable, because every start would then look like the first.
    const refuses = isNewFlow && empty.length === consumed.length && controlLog.problem() === null
    const message = `group ${flow.groupId} has already consumed records of ${
      listTopics(empty.map((topic) => topic.source))
    } on "${flow.source}", but "${flow.target}" has none of them, so they would be skipped. The target was changed or rebuilt, or the group's offsets were set by hand`
    const text = isNewFlow
      ? "Use a new group.id to mirror everything, or set on.target.recreated: continue for this first start"
      : "If the target needs those records, replay the topics from earliest once the flow has started"
    const code = refuses ? "target-empty" : "target-partly-empty"
    const remedies = [...refuses && !flow.isFailoverEnabled ? adviseOnNewTarget(config, flow) : [], { text }]
    return {
      findings: [makeFinding(code, aboutFlow(flow.name), message, { remedies })],
      isProvisional: refuses
    }
  })
}
