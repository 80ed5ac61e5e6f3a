/** `onceover skip`: leaves out one source record, in every selected flow that has yet to mirror it. */
import { Effect } from "effect"
import { readGroupProgress } from "../../kafka/admin/groupProgress.ts"
import { listHighWatermarks, logStartOffset } from "../../kafka/admin/listOffsets.ts"
import type { ResolvedConfig } from "../../config/types.ts"
import { planSkippedRecord, readCommands } from "../../flow/state/flowCommands.ts"
import { findReplay } from "../../flow/state/replays.ts"
import { refuse, type SendResult } from "../../flow/commands/sender.ts"
import { readStoredAsDone } from "../../progress/repair/storedAsDone.ts"
import { ledgerViewOf } from "../../txn/ledger/positions.ts"
import { contains, rangeSet } from "../../util/offsetRanges.ts"
import { partitionName, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { applyInFlows, assertPartition, inFlow, planInFlows, type TopicInFlow } from "../selection.ts"
import { offsetModeOf } from "../../config/offsetMode.ts"
import { readOffsetMap } from "../session/read/mirroredTopics.ts"
import { readSessionLedger } from "../session/read/flowParts.ts"
import { isChecking, readRedelivered } from "../../flow/state/repair.ts"

export interface SkipRequest extends TopicPartition {
  readonly command: "skip"
  readonly flow: string | null
  readonly offset: number
}

export interface SkipReport extends Omit<SkipRequest, "flow"> {
  readonly flows: ReadonlyArray<SendResult & { readonly flow: string }>
}

const assertInLog = Effect.fnUntraced(
  function*({ clusters: { source }, mirrored }: TopicInFlow, { offset, partition, topic }: SkipRequest) {
    yield* assertPartition(mirrored, partition)
    const name = partitionName(topic, partition)
    const start = yield* logStartOffset(source, topic, partition)
    const end = (yield* listHighWatermarks(source, [{ ...mirrored, partitions: partition + 1 }])).get(name) ?? 0
    // A blocked lane keeps its record even after retention has deleted it.
    if (offset < end) return
    return yield* refuse(
      `${name} has no offset ${offset}: ${start < end ? `it holds ${start} to ${end - 1}` : "it is empty"}`
    )
  }
)

/** The ledger decides if there is one, and else the evidence for repair has to agree: a share group also moves past records that it archives. */
const isProcessed = Effect.fnUntraced(function*(
  { clusters: { source, sourceId }, flow, mirrored, sender, session }: TopicInFlow,
  { offset, partition, topic }: SkipRequest
) {
  const reading = yield* readSessionLedger(session)
  const ledger = reading.kind === "read" ? ledgerViewOf(reading.state, sourceId) : null
  if (ledger !== null && !ledger.isBypassed()) {
    return contains(ledger.of({ topic, topicId: mirrored.sourceId, partition }).done, offset)
  }
  const mode = flow.groupProtocol.value
  const progress = yield* readGroupProgress(mode, source, flow.groupId, [mirrored])
  const isPassed = offset < (progress.get(partitionName(topic, partition))?.position ?? 0)
  if (!isPassed || mode !== "share") return isPassed
  const isChecked = isChecking(sender.records, flow.groupId)
  const listStored = readStoredAsDone(sender.records, flow.groupId)
  if (isChecked && contains(listStored({ topicId: mirrored.sourceId, partition }), offset)) return true
  const { hasMap, map } = yield* readOffsetMap(session.target, flow, sender.records)
  return (!hasMap && !isChecked) || contains(map.sourcePartition(mirrored.sourceId, partition)?.done ?? [], offset)
})

const planSkip = Effect.fnUntraced(function*(found: TopicInFlow, request: SkipRequest) {
  const { flow, mirrored: { sourceId: topicId }, sender } = found
  const { offset, partition, topic } = request
  const refusal = offsetModeOf(flow).refusals.skip
  if (refusal !== undefined) return yield* refuse(refusal)
  const at = { topic, topicId, partition }
  const isRepeated = contains(readCommands(sender.records).skippedIn(at), offset)
  const replay = findReplay(sender.records, at)
  const willBeReplayed = replay?.start === null && offset >= replay.from
  const awaitsRepair = contains(rangeSet(readRedelivered(sender.records)(at)), offset)
  const send = sender.send([planSkippedRecord(at, offset)])
  return {
    check: isRepeated ? Effect.void : assertInLog(found, request),
    isTooLate: !isRepeated && !willBeReplayed && !awaitsRepair && (yield* isProcessed(found, request)),
    apply: Effect.map(send, (sent) => ({ flow: flow.name, ...sent }))
  }
})

export const skipRecord = Effect.fnUntraced(function*(config: ResolvedConfig, request: SkipRequest) {
  const { command, offset, partition, topic } = request
  const plans = yield* planInFlows(config, request, (found) => planSkip(found, request))
  for (const { check, flow } of plans) yield* inFlow(flow, check)
  const pending = plans.filter(({ isTooLate }) => !isTooLate)
  if (pending.length === 0) {
    return yield* refuse(`offset ${offset} of ${partitionName(topic, partition)} has already been processed`)
  }
  return { command, topic, partition, offset, flows: yield* applyInFlows(pending) } satisfies SkipReport
}, Effect.scoped)
