/**
 * Tells a new ledger from one that was deleted. Both are missing or empty, but a flow that has had a ledger has also used a
 * transactional id that the target still knows. Changes nothing.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { START_OVER } from "../../flow/errors.ts"
import { aboutFlow, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { listReachableHighWatermarks, toTopicLogs } from "../../kafka/admin/listOffsets.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { findLedgerTransaction } from "../../txn/ledger/knownTransactions.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"

/**
 * True if the ledger's first partition has never had an entry. A flow that created the topic and then refused to start leaves
 * it so.
 */
export const isLedgerUnused = (target: Cluster, { name }: TopicMetadata): Effect.Effect<boolean, WireError> =>
  Effect.map(
    listReachableHighWatermarks(target, toTopicLogs(new Map([[name, 1]]))),
    ({ found }) => found.get(partitionName(name, 0)) === 0
  )

/** Null if the flow's ledger topic is missing, or has never had an entry. */
export const findUsedLedger = Effect.fnUntraced(function*(target: Cluster, flow: string) {
  const topic = yield* findTopic(target, ledgerTopicName(flow))
  return topic === undefined || (yield* isLedgerUnused(target, topic)) ? null : topic
})

const ADOPT =
  "Set on.ledger.lost: adopt to start a new ledger from the group's progress (mirrored but unacknowledged records are duplicated, and archived records are not repaired)"

export const reportLostLedger = (flow: string, state: "does not exist" | "is empty", transactionalId: string) => {
  const message = `the ledger topic ${ledgerTopicName(flow)} ${state}, but this flow has run with one before ` +
    `(the target knows its transactional id ${transactionalId}). ` +
    "The old ledger was deleted, so it is unknown which records are mirrored"
  return makeFinding("ledger-unusable", aboutFlow(flow), message, { remedies: [{ text: ADOPT }, { text: START_OVER }] })
}

/** For a flow that uses the ledger. The finding is a problem, or only a risk if the file has `on.ledger.lost: adopt`. */
export const findLostLedger = Effect.fnUntraced(function*(
  target: Cluster,
  flow: ResolvedFlow
): Effect.fn.Return<ReadonlyArray<Finding>, WireError> {
  const topic = yield* findTopic(target, ledgerTopicName(flow.name))
  if (topic !== undefined && !(yield* isLedgerUnused(target, topic))) return []
  const earlier = yield* findLedgerTransaction(target, flow.name)
  if (earlier === undefined) return []
  const lost = reportLostLedger(flow.name, topic === undefined ? "does not exist" : "is empty", earlier.transactionalId)
  if (flow.onLedgerLost === "fail") return [lost]
  const message =
    `${lost.message}. on.ledger.lost is adopt, so the records that the group has processed would count as mirrored`
  return [makeFinding("ledger-at-risk", lost.subject, message)]
})
