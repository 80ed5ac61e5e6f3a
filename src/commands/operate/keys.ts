/** `onceover keys`: finds the keys of a compacted topic that only the standby still has, and deletes them again. */
import { Effect } from "effect"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { listDirections, oppositeOf } from "../../config/reverseFlow.ts"
import type { ResolvedConfig } from "../../config/types.ts"
import { readCommands } from "../../mirror/state/commandRecords/flowCommands.ts"
import { toTopicState } from "../../mirror/state/commandRecords/topicStates.ts"
import { connectFlow } from "../../mirror/connect.ts"
import { TombstoneCheckRecord } from "../../mirror/tasks/sync/controlRecords.ts"
import { readOppositeRecords } from "../../mirror/tasks/sync/configHistory.ts"
import { hasSameKeys, readCompactedTopics } from "../../mirror/tasks/sync/tombstones.ts"
import { applyInFlows, planInFlows, refuse, type TopicInFlow } from "./selection.ts"
import { formatKey } from "../verify/lastValues.ts"
import { LISTED } from "../verify/report.ts"
import { compareKeys, readKeyContext } from "../../mirror/session/keys/compareKeys.ts"
import { writeTombstones } from "../../mirror/session/keys/writeTombstones.ts"

export interface KeysRequest {
  readonly command: "keys"
  readonly flow: string | null
  readonly topic: string
  /** Writes the missing tombstones. */
  readonly deletes: boolean
}

export interface KeysResult {
  readonly flow: string
  readonly primary: string
  readonly standby: string
  /** How many keys have a value on the standby, and no record on the primary. */
  readonly count: number
  /** The first of them. */
  readonly keys: ReadonlyArray<{ readonly partition: number; readonly key: string }>
}

export interface KeysReport extends Omit<KeysRequest, "flow"> {
  readonly flows: ReadonlyArray<KeysResult>
}

/** The direction that `reverse` will open for a promoted topic. */
const connectOpposite = Effect.fnUntraced(function*(config: ResolvedConfig, { clusters, flow, mirrored }: TopicInFlow) {
  const primary = yield* findTopic(clusters.target, mirrored.source)
  if (
    primary === undefined || mirrored.source !== mirrored.target || listDirections(flow.reverses ?? flow).length < 2
  ) {
    return yield* refuse(`${mirrored.source} is promoted and cannot be reversed, so it has no standby`)
  }
  const opposite = { ...oppositeOf(flow), opensTopics: [mirrored.source] }
  return {
    flow: opposite,
    clusters: yield* connectFlow(config, opposite),
    records: yield* readOppositeRecords(flow, clusters.source),
    mirrored: { ...mirrored, sourceId: primary.id, partitions: primary.partitions.length }
  }
})

const planKeys = Effect.fnUntraced(function*(config: ResolvedConfig, request: KeysRequest, found: TopicInFlow) {
  const { sender } = found
  if (sender.records.size === 0) return yield* refuse("the flow has not run yet")
  const isPromoted = toTopicState(readCommands(sender.records).stateOf(request.topic)) === "promoted"
  const { clusters, flow, mirrored, records } = isPromoted
    ? yield* connectOpposite(config, found)
    : { ...found, records: sender.records }
  if (!hasSameKeys(config, found.flow, mirrored)) {
    return yield* refuse(
      `the flow may change the keys of ${request.topic}, or another flow writes to its copy. Use verify`
    )
  }
  const parts = { config, flow, clusters }
  const [topic] = yield* readCompactedTopics(parts, records, [mirrored])
  if (topic === undefined) {
    return yield* refuse(`${request.topic} is not compacted on "${flow.source}", or its configs may not be described`)
  }
  const apply = Effect.gen(function*() {
    const { check, deleted } = yield* compareKeys(yield* readKeyContext(parts, records, [topic]), topic)
    const writes = request.deletes && check.deletedKeys > 0
    if (writes) yield* writeTombstones(clusters.source, topic, deleted)
    const stored = writes ? { ...check, deletedKeys: 0 } : check
    if (!isPromoted) yield* sender.write([TombstoneCheckRecord.make([topic.source], stored)])
    const keys = deleted.flatMap((all, partition) =>
      all.slice(0, LISTED).map((key) => ({ partition, key: formatKey(key.toString("latin1")) }))
    ).slice(0, LISTED)
    return { flow: flow.name, primary: flow.source, standby: flow.target, count: check.deletedKeys, keys }
  })
  return { apply }
})

export const checkKeys = Effect.fnUntraced(function*(config: ResolvedConfig, request: KeysRequest) {
  const { command, deletes, topic } = request
  const plans = yield* planInFlows(config, request, (found) => planKeys(config, request, found))
  const report: KeysReport = { command, topic, deletes, flows: yield* applyInFlows(plans) }
  return report
}, Effect.scoped)
