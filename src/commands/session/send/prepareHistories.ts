/**
 * Appends an empty record, outside a transaction, to each promoted schema history that ends with a marker, so that Debezium can
 * recover it. Debezium skips that record. It follows the cut, so the topic keeps its guarantee and its failback. Needs only the target.
 */
import { Clock, Effect, Option } from "effect"
import { reportDeniedHistories } from "../../../checks/failover/debeziumRecovery.ts"
import type { ResolvedFlow } from "../../../config/types.ts"
import { aboutFlow, type Finding, makeFinding } from "../../../flow/findings/finding.ts"
import { encodeBatch } from "../../../kafka/wire/batch/records.ts"
import type { Cluster, TopicMetadata } from "../../../kafka/wire/cluster.ts"
import { endsWithMarker, findHistoryTopics } from "../../../topics/schemaHistories.ts"
import { makeProducer, produceWithin } from "../../../txn/producer/producer.ts"
import { listTopics } from "../../../util/plural.ts"

const WRITE_TIMEOUT_MS = 30_000

const appendEmptyRecord = Effect.fnUntraced(function*(cluster: Cluster, topic: string) {
  const producer = yield* makeProducer({ cluster, purpose: "debezium" })
  const record = { offset: 0, timestamp: BigInt(yield* Clock.currentTimeMillis), key: null, value: null, headers: [] }
  const batch = { topic, partition: 0, bytes: encodeBatch([record], { codec: "none" }) }
  const [outcome] = yield* produceWithin(producer, [batch], WRITE_TIMEOUT_MS)
  if (outcome?.ok === false) return yield* outcome.error
}, Effect.scoped)

const REPEAT = { text: "Repeat this command before you start Debezium" }
const READ_COMMITTED = {
  text:
    "Set schema.history.internal.consumer.isolation.level=read_committed on the connector, so that it skips aborted copies"
}

const prepareHistory = (target: Cluster, flow: ResolvedFlow, history: TopicMetadata) => {
  const what = `an empty record to Debezium's schema history ${history.name} on "${flow.target}"`
  const subject = aboutFlow(flow.name)
  const done = makeFinding("debezium-prepared", subject, `onceover has appended ${what}`, {
    remedies: [READ_COMMITTED]
  })
  return Effect.match(Effect.when(appendEmptyRecord(target, history.name), endsWithMarker(target, history)), {
    onSuccess: (appended) => Option.isSome(appended) ? [done] : [],
    onFailure: (
      { message }
    ) => [makeFinding("step-failed", subject, `could not append ${what}: ${message}`, { remedies: [REPEAT] })]
  })
}

/** Call it once these target topics have their cuts. It can be repeated, and reports its errors as findings. */
export const prepareHistories = (
  target: Cluster,
  flow: ResolvedFlow,
  topics: ReadonlyArray<string>
): Effect.Effect<ReadonlyArray<Finding>> => {
  if (!flow.control.preparesDebezium || topics.length === 0) return Effect.succeed([])
  const reportUnread = (why: string): ReadonlyArray<Finding> => {
    const message = `could not check "${flow.target}" for Debezium's schema histories: ${why}`
    return [makeFinding("not-checked", aboutFlow(flow.name), message, { remedies: [REPEAT] })]
  }
  return Effect.matchEffect(findHistoryTopics(target, topics), {
    onFailure: ({ message }) => Effect.succeed(reportUnread(message)),
    onSuccess: ({ denied, histories, unread }) =>
      Effect.map(Effect.forEach(histories, (history) => prepareHistory(target, flow, history)), (findings) => [
        ...findings.flat(),
        ...reportDeniedHistories(flow, denied),
        ...unread.length === 0 ? [] : reportUnread(`${listTopics(unread)} could not be read`)
      ])
  })
}
