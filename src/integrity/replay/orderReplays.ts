/**
 * Lets a running flow order replays itself. It stores the same request as `onceover replay`, so every process restarts the flow
 * and follows it (service/startReplays.ts).
 *
 * Any number of processes may order a replay for the same cause, at any time. An order names the generation in which its cause
 * was found, and a later generation that starts early enough fulfills it. The requests are ordered records, so only one is stored.
 */
import { Effect } from "effect"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { findReplay, selectRequests } from "../../flow/state/replays.ts"
import { orderRecords } from "../../flow/commands/sender.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { listHighWatermarks, listStartOffsets } from "../../kafka/admin/listOffsets.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf, type SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { ConnectedFlow } from "../../topics/connectedFlow.ts"
import { listSourcePartitions, type MirroredTopic } from "../../topics/selectTopics.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { plainError } from "../../util/plainError.ts"
import { findGeneration, planRequest } from "./planRequest.ts"
import { describeSharedGroup, readMirroredParts, readReplayTarget } from "./replayFacts.ts"
import { toSourcePartition } from "../../offsets/snapshot.ts"
import { listReplayHistory } from "../../flow/state/upgrade.ts"

export interface ReplayOrder {
  readonly topic: MirroredTopic
  readonly partition: number
  /** The first source offset to mirror again. */
  readonly from: number | "earliest"
  /** The partition's generation in which the cause was found: 0 before its first replay. */
  readonly foundIn: number
  /** The source has lost the records that the flow has mirrored from `from` on, and reuses their offsets. */
  readonly isTruncated?: boolean
}

/** No replay can be ordered now. The message is the reason, without a subject. */
export class ReplayRefused extends plainError("ReplayRefused") {}

type OrderingFlow = Pick<ConnectedFlow, "clusters" | "config" | "controlLog" | "flow">

const refuseIf = (what: string | null): Effect.Effect<void, ReplayRefused> =>
  what === null ? Effect.void : Effect.fail(new ReplayRefused({ what }))

const assertReplayable = Effect.fnUntraced(function*(connected: OrderingFlow) {
  const { flow } = connected
  yield* refuseIf(offsetModeOf(flow).resumesFromTarget ? "with offsets: equal, a record has only one offset" : null)
  // The source has lost records, so the replay must not depend on this read. If the flow then waits, it reports the members.
  yield* refuseIf(yield* Effect.orElseSucceed(describeSharedGroup(connected), () => null))
})

/** Plans the requests for the orders that no replay fulfills yet. */
const planOrders = Effect.fnUntraced(function*(
  connected: OrderingFlow,
  orders: ReadonlyArray<ReplayOrder>,
  records: ControlRecords
) {
  const { clusters: { source }, flow } = connected
  const { may } = readCommands(records)
  const permitted = orders.filter(({ topic }) => may("replays", topic.source))
  const starts = yield* listStartOffsets(source, [...new Set(permitted.map(({ topic }) => topic))])
  const logStartOf = (at: SourcePartition): number => starts.get(partitionNameOf(at)) ?? 0
  const open = permitted.flatMap((order) => {
    const at = toSourcePartition(order)
    const wanted = Math.max(order.from === "earliest" ? 0 : order.from, logStartOf(at))
    const isFulfilled = listReplayHistory(findReplay(records, at))
      .some(({ from, generation }) => generation > order.foundIn && from !== null && from <= wanted)
    return isFulfilled ? [] : [{ ...order, at, wanted }]
  })
  if (open.length === 0) return []
  yield* assertReplayable(connected)
  const byTopic = Map.groupBy(open, ({ topic }) => topic)
  const topics = [...byTopic.keys()]
  const ends = yield* listHighWatermarks(source, topics)
  const readPart = yield* readMirroredParts(connected, topics, records)
  if (readPart === null) return yield* new ReplayRefused({ what: `could not read ${ledgerTopicName(flow.name)}` })
  const progressOf = (at: SourcePartition) =>
    readPart(at, { logStart: logStartOf(at), logEnd: ends.get(partitionNameOf(at)) ?? 0 })
  const planTopic = ([topic, ofTopic]: readonly [MirroredTopic, typeof open]) =>
    Effect.map(readReplayTarget(connected, topic, records), (copy) => {
      const last = Math.max(...listSourcePartitions(topic).map((at) => findGeneration(records, at, progressOf(at))))
      return ofTopic.flatMap((order) => {
        const wanted = { ...order, generation: last + 1, requested: String(order.from) }
        return planRequest(records, wanted, progressOf(order.at), copy).changes
      })
    })
  return (yield* Effect.forEach(byTopic, planTopic, { concurrency: 4 })).flat()
})

/**
 * Returns once a stored replay fulfills each order, except those of promoted topics. The result is true if this call has stored
 * one. It stores all requests or none.
 */
export const orderReplays = Effect.fnUntraced(function*(
  connected: OrderingFlow,
  orders: ReadonlyArray<ReplayOrder>
): Effect.fn.Return<boolean, WireError | ReplayRefused> {
  if (orders.length === 0) return false
  const { controlLog } = connected
  // A request that is kept in memory would reach no other process.
  const read = Effect.tap(controlLog.read, () => refuseIf(controlLog.problem()))
  let changes: ReadonlyArray<ControlRecord> = []
  yield* orderRecords<WireError | ReplayRefused, WireError | ReplayRefused>(
    { read, write: controlLog.write },
    (records) =>
      Effect.map(planOrders(connected, orders, records), (planned) => {
        changes = planned
        return selectRequests(planned)
      })
  )
  yield* controlLog.write(changes)
  return changes.length > 0
})
