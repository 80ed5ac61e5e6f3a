/**
 * Warns an operator who tries to skip a backlog with a later start and a new group.id. The flow keeps the start that it stored when
 * it first saw a topic, so that a new group never skips records by accident.
 */
import { Effect } from "effect"
import { startOf } from "../../config/flowStart.ts"
import { isFailoverRuledOut } from "../../config/purpose.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"
import { fetchStartedOffsets } from "../../kafka/admin/groupOffsets.ts"
import { listAllGroups } from "../../kafka/admin/groups.ts"
import { checkHasHadRecords } from "../../kafka/admin/hasHadRecords.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listTopics } from "../../util/plural.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { readHistory } from "../../flow/state/topicHistory.ts"

const SKIP_BACKLOG = "To skip the waiting records, stop the flow, and give it both a new name and a new group.id. " +
  "The target keeps its copies"
const AT_PROMOTE = ", so promote later reports the skipped records, and needs --allow differences"

export const ignoredStart: Guard = {
  task: "start position",
  subject: "whether the flow starts where its file says",
  when: "start",
  run: Effect.fnUntraced(function*({ clusters: { source, target }, controlLog, flow, topics }) {
    const readStart = (topic: MirroredTopic) => readHistory(controlLog.cached()).source(topic).start
    const known = topics.filter((topic) => startOf(flow, topic.source) !== "earliest" && readStart(topic) !== undefined)
    if (known.length === 0) return NO_FINDINGS
    const hasHadRecords = yield* checkHasHadRecords(target, known.map((topic) => topic.target))
    // Otherwise another process of the flow may just have stored the start that the file has.
    const begun = known.filter((topic) => readStart(topic) === "earliest" || hasHadRecords(topic.target) !== "never")
    const isNewGroup = begun.length > 0 && (yield* listAllGroups(source)).get(flow.groupId)?.empty !== false &&
      (yield* fetchStartedOffsets(source, flow.groupId, flow.groupProtocol.value)).size === 0
    if (!isNewGroup) return NO_FINDINGS
    const message = `group ${flow.groupId} is new, but auto.offset.reset and topic.start do not apply to ${
      listTopics(begun.map((topic) => topic.source))
    }: flow ${flow.name} has stored an earlier start, and skips no record after it`
    const text = isFailoverRuledOut(flow) ? SKIP_BACKLOG : SKIP_BACKLOG + AT_PROMOTE
    return { findings: [makeFinding("start-ignored", aboutFlow(flow.name), message, { remedies: [{ text }] })] }
  })
}
