/** The verdict of a process that waits for a cluster: what the control topic has stored, and why that is no longer current. Pure. */
import type { ResolvedFlow } from "../../../config/types.ts"
import type { TopicState } from "../../../metrics/status.ts"
import { listTopics, pluralize } from "../../../util/plural.ts"
import { sum } from "../../../util/sum.ts"
import { formatTime } from "../../../util/text.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import type { ControlRecords } from "../../../flow/control/recordKind.ts"
import { aboutFlow, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import type { ClientLocations } from "../locations.ts"
import { judgeForFlow } from "../readiness.ts"
import { reportUnprotected, reportUnusableControlTopic } from "./serviceFindings.ts"
import { type ReadinessVerdict, readVerdict, recallFindings } from "./readinessVerdict.ts"
import { readStoredVerdict } from "../../../flow/state/storedVerdict.ts"
import { readKnownEnds } from "../../../flow/state/knownEnds.ts"

export interface WaitingView {
  readonly file: string
  readonly flow: ResolvedFlow
  /** As last read. Empty if the target has not responded yet. */
  readonly records: ControlRecords
  /** By source topic, according to `records`. */
  readonly topicStates: ReadonlyMap<string, TopicState>
  /** Why the flow's last start failed. */
  readonly reason: string
  /** The cluster at which it failed, or null if the failure names none. */
  readonly failedEnd: "source" | "target" | null
  /** Why the control topic cannot be read now, or null. */
  readonly controlProblem: string | null
}

/** No leader may have run since the last command, so the commands override the stored locations. */
const updateLocations = ({ records, topicStates }: WaitingView, stored: ClientLocations): ClientLocations => {
  const { hasMoved, stateOf } = readCommands(records)
  const states = new Map([
    ...stored.topics.filter(({ state, topic }) => state === "reversed" || stateOf(topic) === "closed")
      .map(({ topic }) => [topic, "reversed"] as const),
    ...topicStates
  ] as ReadonlyArray<readonly [string, TopicState | "reversed"]>)
  const isMoved = (topic: string): boolean => states.get(topic) === "promoted" || states.get(topic) === "reversed"
  const readsOnTarget = (group: string, topic: string): boolean => isMoved(topic) || hasMoved(group, topic)
  const readers = new Map(stored.topics.map((one) => [one.topic, one.readers]))
  return {
    topics: [...states].sort(([a], [b]) => a < b ? -1 : 1).map(([topic, state]) => ({
      topic,
      state,
      moved: isMoved(topic),
      readers: readers.get(topic)?.filter((group) => !readsOnTarget(group, topic)) ?? []
    })),
    groups: stored.groups.map((one) => ({
      ...one,
      moved: one.topics.every((topic) => readsOnTarget(one.group, topic))
    }))
  }
}

/**
 * For the partitions of each topic that is not promoted and whose lag is stored. A leader stores that only if it outlives the
 * source, and not for a topic that was deleted before.
 */
export const listStoredLags = ({ records, topicStates }: Pick<WaitingView, "records" | "topicStates">) =>
  [...topicStates].filter(([, state]) => state !== "promoted").flatMap(([topic]) => {
    const { atMs = 0, partitions = [] } = readKnownEnds(records).ofSource(topic) ?? {}
    const readings = partitions.flatMap(([, lag]) => lag === null ? [] : [{ topic, lag, atMs }])
    return readings.length === partitions.length ? readings : []
  })

const describeLastKnown = ({ records, topicStates }: WaitingView): string => {
  const readings = listStoredLags({ records, topicStates })
  if (readings.length > 0) {
    const oldestMs = readings.reduce((oldest, { atMs }) => Math.min(oldest, atMs), Infinity)
    const total = pluralize(sum(readings.map(({ lag }) => lag)), "record")
    const read = new Set(readings.map(({ topic }) => topic))
    const others = [...topicStates].flatMap(([topic, state]) => state === "promoted" || read.has(topic) ? [] : [topic])
    const scope = others.length === 0 ? "" : `, without ${listTopics(others)}`
    return `the last known lag is ${total}, as of ${formatTime(oldestMs)}${scope}`
  }
  const reportedAtMs = readStoredVerdict(records).findHeartbeat()?.atMs
  return reportedAtMs === undefined
    ? "the lag is unknown"
    : `the lag is unknown, and the flow's leader last reported at ${formatTime(reportedAtMs)}`
}

const reportUnknownLag = (view: WaitingView): Finding => {
  const { flow, reason } = view
  const message = `${describeLastKnown(view)}. "${flow.target}" may lack every later record: ${reason}`
  return makeFinding("lag-unknown", aboutFlow(flow.name), message, {
    remedies: [{ text: "Fix that error. The flow then starts by itself" }]
  })
}

/** Never ready. Null if the flow has no topics in this direction, and so nothing to fail over. */
export const judgeWhileWaiting = (view: WaitingView, wallMs: number): ReadinessVerdict | null => {
  const { controlProblem, failedEnd, file, flow, reason, records, topicStates } = view
  if (topicStates.size === 0 && controlProblem === null) return null
  const stored = readVerdict(records)
  const locations = updateLocations(view, stored.locations)
  const targetProblem = controlProblem ?? (failedEnd === "target" ? reason : null)
  const ofTarget = targetProblem === null ? [] : [reportUnusableControlTopic(flow, targetProblem)]
  const hasPendingTopics = topicStates.values().some((state) => state !== "promoted")
  if (failedEnd === "source" && topicStates.size > 0 && !hasPendingTopics) {
    // The findings about moving the clients no longer matter.
    const findings = judgeForFlow(flow, [...ofTarget, reportUnprotected(file, flow, records)])
    return { ...stored, checkedAtMs: wallMs, findings, locations }
  }
  const own = [...ofTarget, ...failedEnd !== "target" && hasPendingTopics ? [reportUnknownLag(view)] : []]
  if (own.length === 0) return null
  const findings = [...judgeForFlow(flow, own), ...recallFindings(stored)]
  // Locations would suggest that there has been a check.
  return stored.checkedAtMs === null ? { ...stored, findings } : { ...stored, findings, locations }
}
