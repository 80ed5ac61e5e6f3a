/** `onceover replay --cancel`: withdraws the requests that no process has claimed, and restores those that they replaced. */
import { Effect } from "effect"
import type { ResolvedConfig } from "../../config/types.ts"
import { findReplay, isClaimed, planCancellation, type Replay } from "../../flow/state/replays.ts"
import { lacksReplacedReplay } from "../../flow/state/upgrade.ts"
import { refuse, type SendResult } from "../../flow/commands/sender.ts"
import type { ControlRecord, ControlRecords } from "../../flow/control/recordKind.ts"
import { partitionIndexes, partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { planLostCopies, replacedBelow } from "../../flow/state/routes.ts"
import { applyInFlows, planInFlows, type TopicInFlow } from "../selection.ts"

export interface CancelReplayRequest {
  readonly command: "replay"
  readonly cancel: true
  readonly flow: string | null
  readonly topic: string
  /** Null: every partition. */
  readonly partition: number | null
}

export interface CancelReplayReport extends Omit<CancelReplayRequest, "flow" | "partition"> {
  readonly flows: ReadonlyArray<SendResult & { readonly flow: string; readonly partitions: ReadonlyArray<number> }>
}

const whyNotCancellable = (records: ControlRecords, replay: Replay): string | null =>
  isClaimed(records, replay)
    ? "a process has begun to start it"
    : lacksReplacedReplay(replay)
    ? "an older release requested it, and did not keep the replay before it"
    : null

/**
 * If a target topic was recreated, a control record holds the offsets that it lacks. The flow may delete that record once a replay is
 * requested, so a cancellation stores it again. This concerns the replays without an `earlierTargetId`, whose earlier copies are gone.
 */
const planStillMissing = (
  records: ControlRecords,
  { partitions, sourceId, target }: MirroredTopic,
  cancelled: ReadonlyArray<Replay>
): ReadonlyArray<ControlRecord> => {
  const ends = new Map(cancelled.filter((one) => one.earlierTargetId === null).map((one) => [one.partition, one.to]))
  const offsets = partitionIndexes(partitions).map((partition) =>
    Math.max(replacedBelow(records, { target, sourceId }, partition), ends.get(partition) ?? 0)
  )
  return ends.size === 0 ? [] : [planLostCopies({ target, sourceId }, offsets)]
}

const planCancel = Effect.fnUntraced(function*({ flow, mirrored, sender }: TopicInFlow, only: number | null) {
  const topic = mirrored.source
  const selected = partitionIndexes(mirrored.partitions).filter((partition) => only === null || partition === only)
  let cancelled: ReadonlyArray<Replay> = []
  const plan = Effect.fnUntraced(function*(records: ControlRecords) {
    const waiting = selected.flatMap((partition) => {
      const at = { topic, topicId: mirrored.sourceId, partition }
      const replay = findReplay(records, at)
      return replay?.start === null ? [{ at, replay }] : []
    })
    if (waiting.length === 0) return yield* refuse(`no replay of ${topic} is waiting to start`)
    for (const { at, replay } of waiting) {
      const reason = whyNotCancellable(records, replay)
      if (reason === null) continue
      const remedy = `It starts once group ${flow.groupId} has no other members`
      return yield* refuse(`the replay of ${partitionNameOf(at)} cannot be cancelled: ${reason}. ${remedy}`)
    }
    cancelled = waiting.map(({ replay }) => replay)
    return waiting.map(({ at, replay }) => planCancellation(at, replay))
  })
  // This call only refuses early. `apply` plans again, and its plan sets the final `cancelled`.
  yield* plan(sender.records)
  const apply = Effect.gen(function*() {
    const changes = yield* sender.order(plan)
    const sent = yield* sender.send([...changes, ...planStillMissing(sender.records, mirrored, cancelled)])
    return { flow: flow.name, partitions: cancelled.map(({ partition }) => partition), ...sent }
  })
  return { apply }
})

/** Checks every flow before it changes one. */
export const cancelReplay = Effect.fnUntraced(function*(config: ResolvedConfig, request: CancelReplayRequest) {
  const { cancel, command, partition, topic } = request
  const plans = yield* planInFlows(config, request, (found) => planCancel(found, partition))
  return { command, cancel, topic, flows: yield* applyInFlows(plans) } satisfies CancelReplayReport
}, Effect.scoped)
