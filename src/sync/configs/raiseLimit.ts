/**
 * Raises a limit of a copy that has rejected a record which its source has accepted. Equal configs do not prevent that: the target's
 * clock may be behind, the source may have lowered its limit since, and the flow adds a header. The config sync keeps the higher value.
 */
import { Effect } from "effect"
import { alterTopicConfigs } from "../../kafka/admin/alterConfigs.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { INVALID_TIMESTAMP, MESSAGE_TOO_LARGE } from "../../kafka/wire/protocol/errorCodes.ts"
import { findOriginal, measurePayload, type Rejection } from "../../mirror/rejectedRecord.ts"
import { isRerouted } from "../../mirror/transforms/routed.ts"
import { type ConfigChange, describeConfigChange } from "../../topics/configs.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import type { FlowTopics } from "../../topics/flowTopics.ts"
import { makePermission } from "../../topics/permission.ts"
import { findUnlimitedValue, FUTURE_LIMIT, isUnlimited, PAST_LIMIT } from "../../kafka/admin/timestampLimits.ts"
import type { Log } from "../../util/log.ts"

const SIZE_LIMIT = "max.message.bytes"
/** Spares the next records of about the same size a rejection each. */
const SIZE_HEADROOM = 1.05
/** The lane waits for the result. */
const TIMEOUT_MS = 5_000

export interface RaiseOptions extends Pick<ConnectedFlow, "clusters" | "controlLog" | "flow"> {
  readonly topics: Pick<FlowTopics, "list" | "rules">
  readonly log: Log
}

/** Null if a transform may be the cause, or a difference that the config sync ends. */
const findNeededChange = (rejection: Rejection): ConfigChange | null => {
  const { bytes, configs, error: { code }, record, wallMs } = rejection
  const raise = (name: string, to: string): ConfigChange => ({ name, from: configs.get(name) ?? null, to })
  const original = findOriginal(rejection)
  if (original === null) return null
  if (code === INVALID_TIMESTAMP) {
    const isTooNew = isUnlimited(configs.get(PAST_LIMIT)) && record.timestamp === original.record.timestamp
    const highest = findUnlimitedValue(configs)
    return isTooNew && Number(record.timestamp) - wallMs <= Number(highest) ? raise(FUTURE_LIMIT, highest) : null
  }
  const limit = Number(configs.get(SIZE_LIMIT))
  const hasOutgrown = code === MESSAGE_TOO_LARGE && original.batchBytes <= limit && limit < bytes &&
    measurePayload(record) <= measurePayload(original.record)
  return hasOutgrown ? raise(SIZE_LIMIT, String(Math.ceil(bytes * SIZE_HEADROOM))) : null
}

/** Returns whether the target topic now has a limit that admits the record. Its leader may need a moment to apply that. */
export const raiseLimit = Effect.fnUntraced(
  function*({ clusters: { targetAdmin }, controlLog, flow, log, topics }: RaiseOptions, rejection: Rejection) {
    const [source, target] = [rejection.delivery.topic, rejection.record.topic]
    const change = flow.control.syncSettings ? findNeededChange(rejection) : null
    const topic = topics.list.find((one) => one.source === source)
    if (change === null || topic === undefined || !topics.rules.copies(target, change.name)) return false
    const route = topic.target === target && !isRerouted(topic) ? topic : { source, target, needsCreation: true }
    const id = (yield* findTopic(targetAdmin, target))?.id
    if (!makePermission(controlLog.cached())("limits", route, id)) return false
    if (change.from === change.to) return true
    const errors = yield* alterTopicConfigs(targetAdmin, [{ topic: target, changes: [change] }])
    if (errors.size > 0) return false
    log("info", `${describeConfigChange(target, change)}, because it rejected a record that ${source} has accepted`)
    return true
  },
  Effect.timeout(TIMEOUT_MS),
  Effect.orElseSucceed(() => false)
)
