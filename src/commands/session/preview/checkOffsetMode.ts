/** What the flow's way of writing means for the target: padding with equal offsets, and markers with transactions. */
import { Clock, Effect } from "effect"
import {
  listHighWatermarks,
  listReachableHighWatermarks,
  listReachableOffsetsAtTime,
  listStartOffsets
} from "../../../kafka/admin/listOffsets.ts"
import { startOf } from "../../../config/flowStart.ts"
import { offsetModeOf } from "../../../config/offsetMode.ts"
import { readCommands } from "../../../flow/state/flowCommands.ts"
import { readMirroredOffsets } from "../../../checks/guards/mirroredOffsets.ts"
import type { ConnectedFlow } from "../../../topics/connectedFlow.ts"
import type { MirroredTopic } from "../../../topics/selectTopics.ts"
import { listTopics } from "../../../util/plural.ts"
import { partitionName, partitionNameOf } from "../../../kafka/wire/partitionName.ts"
import { MARKER_RISK } from "../../../checks/failover/markerClients.ts"
import { checkMarkerClients } from "./checkClients.ts"
import { describeIsolation } from "./isolation.ts"
import { aboutFlow, aboutTopic, type Finding, makeFinding, makeFindings } from "../../../flow/findings/finding.ts"
import { toNotes } from "../../../kafka/admin/changes.ts"
import { describeTopicConfigs } from "../../../kafka/admin/describeConfigs.ts"
import { fetchPartition } from "../../../kafka/group/fetch/fetchPartition.ts"
import { readExpirationMs } from "../../../integrity/equal/append.ts"
import { findObstacle } from "../../../integrity/equal/gaps.ts"
import {
  adviseOnOldRecords,
  describeOldRecords,
  describeOvertaken,
  describeTruncatedSource,
  findStartProblem
} from "../../../integrity/equal/messages.ts"
import { listCompacted } from "../../../integrity/equal/ownedPartitions.ts"
import { estimatePadding } from "../../../integrity/equal/padding.ts"
import { isUnbegun, listPartitions, readTargetLogs } from "../../../integrity/equal/targetLogs.ts"
import { deliveredBatches } from "../../../mirror/sources/delivery.ts"
import { planTargetConfigs } from "../../../topics/targetPlan.ts"
import { formatBytes } from "../../../util/byteSize.ts"
import { FetchSizeOnTimeout } from "../../../kafka/wire/client/fetchSize.ts"
import { toClusterAddress } from "../../../flow/findings/adminCommand.ts"

// For `offsets: equal`: whether each topic qualifies, and what its padding would cost.

const SAMPLE_BYTES = 256 * 1024
const CONCURRENCY = 8
const COMPRESSION = "compression.type"

const describeCost = (padding: number, compressionType = "producer"): string => {
  const { bytes, isRecompressed, seconds } = estimatePadding(padding, compressionType)
  const time = `${isRecompressed ? "at least" : "about"} ${seconds} s of broker CPU`
  const cause = isRecompressed ? ` with ${COMPRESSION}=${compressionType}` : ""
  return ` after ${padding} offsets of padding: ${time}, and ${formatBytes(bytes)} per replica${cause}`
}

export const checkEqualOffsets = Effect.fnUntraced(function*(
  { clusters, config, controlLog, flow }: ConnectedFlow,
  all: ReadonlyArray<MirroredTopic>,
  maxPadding: number
) {
  const { source, target, targetAdmin } = clusters
  const { stateOf } = readCommands(controlLog.cached())
  const topics = all.filter((topic) => stateOf(topic.source) !== "promoted")
  const logs = yield* readTargetLogs(target, controlLog.read, listPartitions(topics))
  const starts = yield* listStartOffsets(source, topics)
  const ends = yield* listHighWatermarks(source, topics)
  const compacted = yield* listCompacted(source, topics.map((topic) => topic.source))
  const fetching = { cluster: source, purpose: "check", readCommitted: false, maxBytes: SAMPLE_BYTES }

  /** Samples the first records to mirror, and the last. */
  const checkPartition = Effect.fnUntraced(function*([at, found]: typeof logs[number]) {
    const [start = 0, end = 0] = [starts.get(partitionNameOf(at)), ends.get(partitionNameOf(at))]
    const log = found.kind === "read" ? found.log : null
    const isNew = log === null || isUnbegun(log)
    const next = isNew ? start : log.end
    let problem = log?.problem ?? findStartProblem(compacted.has(at.topic), isNew ? start : 0, maxPadding)
    if (found.kind === "unreadable") problem ??= `could not read its target: ${found.reason}`
    if (next < start) problem ??= describeOvertaken(at, next, start)
    if (next > end) problem ??= describeTruncatedSource(at)
    let oldestMs = Infinity
    for (const first of problem === null && next < end ? [next, end - 1] : []) {
      const sample = fetchPartition({ ...fetching, line: new FetchSizeOnTimeout() }, at, first)
      const { batches, next: after } = yield* source.retrying(sample, { topic: at.topic })
      const ranges = [{ first, last: after - 1, deliveryCount: 1 }]
      problem ??= findObstacle({ batches: deliveredBatches(batches), ranges })?.reason ?? null
      oldestMs = Math.min(oldestMs, Number(batches[0]?.maxTimestamp ?? Infinity))
    }
    return { at, problem, oldestMs, padding: isNew ? Math.max(0, start - (log?.end ?? 0)) : 0 }
  })

  const checked = yield* Effect.forEach(logs, checkPartition, { concurrency: CONCURRENCY })
  const existing = yield* describeTopicConfigs(targetAdmin, topics.map((topic) => topic.target), [COMPRESSION])
  const configs = yield* planTargetConfigs({ clusters, flow }, topics, existing)
  const notes: Array<string> = []
  const findings: Array<Finding> = []
  for (const [topic, partitions] of Map.groupBy(checked, ({ at }) => at.topic)) {
    const blocked = partitions.find(({ problem }) => problem !== null)
    const padding = partitions.reduce((sum, one) => sum + one.padding, 0)
    const cost = describeCost(padding, configs.get(partitions[0]?.at.target ?? "")?.get(COMPRESSION))
    if (blocked === undefined) notes.push(`topic ${topic} qualifies for offsets: equal${padding > 0 ? cost : ""}`)
    else {
      const message = `${partitionNameOf(blocked.at)} does not qualify for offsets: equal: ${blocked.problem}`
      findings.push(makeFinding("equal-offsets-blocked", aboutTopic(topic), message))
    }
  }
  const [oldest] = checked.toSorted((a, b) => a.oldestMs - b.oldestMs)
  const ageMs = (yield* Clock.currentTimeMillis) - (oldest?.oldestMs ?? Infinity)
  const expirationMs = yield* readExpirationMs(targetAdmin)
  if (oldest !== undefined && ageMs >= expirationMs) {
    const remedies = [adviseOnOldRecords(toClusterAddress(config, flow.target), ageMs)]
    const message = describeOldRecords(oldest.at, expirationMs)
    findings.push(makeFinding("producer-id-expires", aboutTopic(oldest.at.topic), message, { remedies }))
  }
  return { changes: toNotes(flow.target, notes), findings }
})

const HOUR_MS = 3_600_000

/** The source topics with records to mirror that are more than an hour old. */
const listOldBacklogs = Effect.fnUntraced(function*(connected: ConnectedFlow, all: ReadonlyArray<MirroredTopic>) {
  const { clusters: { source }, controlLog, flow } = connected
  const { stateOf } = readCommands(controlLog.cached())
  const topics = all.filter((topic) => stateOf(topic.source) !== "promoted")
  const ends = (yield* listReachableHighWatermarks(source, topics)).found
  // In a compacted topic, the first record may be far past the log start offset.
  const firstKept = (yield* listReachableOffsetsAtTime(source, topics, 0)).found
  const firstRecent =
    (yield* listReachableOffsetsAtTime(source, topics, (yield* Clock.currentTimeMillis) - HOUR_MS)).found
  const mirrored = yield* readMirroredOffsets(connected, topics, () => false)
  const hasOldBacklog = (topic: MirroredTopic): boolean =>
    mirrored(topic).some((position, partition) => {
      if (position === 0 && startOf(flow, topic.source) === "latest") return false
      const name = partitionName(topic.source, partition)
      const recent = firstRecent.get(name) ?? 0
      // The broker returns -1 if every record is older.
      const oldEnd = recent < 0 ? ends.get(name) ?? 0 : recent
      const first = firstKept.get(name) ?? -1
      return first >= 0 && Math.max(position, first) < oldEnd
    })
  return topics.filter(hasOldBacklog).map((topic) => topic.source)
})

const describeOldBacklog = ({ flow: { source, target } }: ConnectedFlow, topics: ReadonlyArray<string>): string =>
  `the backlog of ${
    listTopics(topics)
  } is more than an hour old, and Kafka gives transaction markers the current time. On "${target}", retention of these records starts again, and a seek to a time before they were copied lands too early. To start a group at such a time, find its offsets on "${source}", and convert them with offsets translate --from-file`

/** `guarantee`: the effective one. */
export const checkOffsetMode = Effect.fnUntraced(function*(
  connected: ConnectedFlow,
  topics: ReadonlyArray<MirroredTopic>,
  guarantee: string | null
) {
  const mode = offsetModeOf(connected.flow)
  if (mode.name === "equal") return yield* checkEqualOffsets(connected, topics, mode.maxPadding)
  if (guarantee !== "exactly-once") return { changes: [], findings: [] }
  // The other checks report a group or a topic that cannot be read.
  const old = yield* Effect.orElseSucceed(listOldBacklogs(connected, topics), () => [])
  const backlog = old.length === 0 ? [] : [describeOldBacklog(connected, old)]
  const { clusters: { source }, controlLog, flow } = connected
  const { name, target } = flow
  const clients = yield* checkMarkerClients(source, flow, topics.map((topic) => topic.source), controlLog.cached())
  const advice = [describeIsolation(target), ...clients.hasUnknown ? [`Note that ${MARKER_RISK}`] : []]
  const findings = [
    ...makeFindings("old-backlog", aboutFlow(name), backlog),
    makeFinding("read-committed-needed", aboutFlow(name), advice.join(". ")),
    ...clients.findings
  ]
  return { changes: [], findings }
})
