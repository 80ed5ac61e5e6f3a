/** Remembers which topics the target had before a failover. Those are its own, and the reverse flow does not adopt them. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../config/types.ts"
import type { Cluster } from "../kafka/wire/cluster.ts"
import { hasSelection } from "../flow/state/directions.ts"
import type { CommandSender } from "../flow/commands/sender.ts"
import { planOwnTopics } from "../flow/state/ownership.ts"
import { readHistory } from "../flow/state/topicHistory.ts"

/** Call before topics are promoted. Only the first promotion of a failover counts: after it, the clients create topics. */
export const storeOwnTopics = Effect.fnUntraced(function*(target: Cluster, flow: ResolvedFlow, sender: CommandSender) {
  if (flow.reverses !== undefined || flow.replicationPolicy !== "identity") return
  if (!hasSelection(flow, sender.records) || readHistory(sender.records).promotions.size > 0) return
  yield* sender.write([planOwnTopics(sender.records, yield* target.retrying(target.allTopics))])
})
