/** Remembers which topics the target had before a failover. Those are its own, and the reverse flow does not adopt them. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../config/types.ts"
import type { Cluster, TopicMetadata } from "../kafka/wire/cluster.ts"
import type { ControlRecord, ControlRecords } from "../flow/control/recordKind.ts"
import { OwnTopicsRecord } from "../flow/state/topicRecords.ts"
import { PromotedRecord } from "../flow/state/commandRecords.ts"
import { listStoredRoutes } from "./targetIds.ts"
import { hasSelection } from "../flow/state/directions.ts"
import type { CommandSender } from "../flow/commands/sender.ts"

/** Lists the topics of the target that the flow has never written. */
export const makeOwnTopicsRecord = (records: ControlRecords, onTarget: Iterable<TopicMetadata>): ControlRecord => {
  const written = new Set(listStoredRoutes(records).map(({ targetId }) => targetId))
  const own = [...onTarget].filter(({ id, name }) => !written.has(id) && !name.startsWith("__"))
  return OwnTopicsRecord.make([], own.map(({ name }) => name))
}

/** Call before topics are promoted. Only the first promotion of a failover counts: after it, the clients create topics. */
export const storeOwnTopics = Effect.fnUntraced(function*(target: Cluster, flow: ResolvedFlow, sender: CommandSender) {
  if (flow.reverses !== undefined || flow.replicationPolicy !== "identity") return
  if (!hasSelection(flow, sender.records) || PromotedRecord.list(sender.records).length > 0) return
  yield* sender.write([makeOwnTopicsRecord(sender.records, yield* target.retrying(target.allTopics))])
})
