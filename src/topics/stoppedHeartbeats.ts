/** A failover of the whole flow leaves its heartbeat topics paused. Nothing waits for them, so the service sets them aside. */
import type { ResolvedFlow } from "../config/types.ts"
import { hasSelectionMoved } from "../flow/state/directions.ts"
import { readCommands } from "../flow/state/flowCommands.ts"
import type { ControlRecords } from "../flow/control/recordKind.ts"
import { recallApplicationTopics } from "./naming.ts"
import { isHeartbeatTopic } from "../flow/heartbeatTopics.ts"
import { readHistory } from "../flow/state/topicHistory.ts"

/** Returns a test for those topics. They return with `resume`, or with a failback. */
export const makeStoppedHeartbeatFilter = (flow: ResolvedFlow, records: ControlRecords): (topic: string) => boolean => {
  recallApplicationTopics(flow, records)
  const { defaultState, stateOf } = readCommands(records)
  const hasFailedOver = defaultState === "paused" &&
    (hasSelectionMoved(records) || readHistory(records).promotions.size > 0)
  return (topic) => hasFailedOver && isHeartbeatTopic(flow, topic) && stateOf(topic) === "paused"
}
