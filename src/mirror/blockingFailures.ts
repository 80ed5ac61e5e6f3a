/**
 * A record on which a transform fails blocks its partition, unless the flow can dead-letter or skip it. It then waits in the queue
 * like a record that the target rejects, but its retries make no call: a transform may have side effects, and would fail again.
 */
import { partitionNameOf } from "../kafka/wire/partitionName.ts"
import { contains } from "../util/offsetRanges.ts"
import type { FailedRecord } from "../flow/status/flowState.ts"
import type { LaneOptions } from "./laneContext.ts"
import type { QueueItem, WaitReason } from "./queueItem.ts"
import { type Skips, suggestSkip } from "./skips.ts"
import { type Delivery, firstOffsetOf } from "./sources/delivery.ts"
import { RecordBlocked, type TransformChain } from "./transforms/chain.ts"
import { IncompleteKeyMask } from "./transforms/fields/unreadable.ts"
import { RetriesExhausted } from "./transforms/retries.ts"
import type { TransformOutcome } from "./transforms/transform.ts"

/** Marks a transform's error as one that blocks the partition. */
export class BlockingFailure extends RecordBlocked {
  override readonly cause: Error

  constructor(cause: Error) {
    super()
    this.cause = cause
  }
}

/** Makes the chain's failures block their partition, unless the flow may leave their records out. */
export const withBlockingFailures = <E>(
  { deadLetter, errorsTolerance }: LaneOptions<E>,
  chain: TransformChain | null
): TransformChain | null => {
  if (chain === null) return chain
  const mayLeaveOut = (error: Error): boolean => {
    if (error instanceof IncompleteKeyMask) return false
    return deadLetter !== null || (errorsTolerance === "all" && !(error instanceof RetriesExhausted))
  }
  const block = (outcome: TransformOutcome): TransformOutcome => {
    if (outcome.kind !== "failed" || outcome.retriable || mayLeaveOut(outcome.error)) return outcome
    return { ...outcome, retriable: true, error: new BlockingFailure(outcome.error) }
  }
  return {
    ...chain,
    apply: (record) => {
      const outcome = chain.apply(record)
      return outcome instanceof Promise ? outcome.then(block) : block(outcome)
    }
  }
}

export const describeFailure = (delivery: Delivery, { error, offset, transform }: FailedRecord): string =>
  `transform "${transform}" failed on ${partitionNameOf(delivery)} offset ${offset}: ${error.message}`

/** `why` follows the error's message. */
const explainBlock = (error: Error): { readonly why: string; readonly fix: string } => {
  if (error instanceof IncompleteKeyMask) return { why: "", fix: "Correct the mask" }
  return error instanceof RetriesExhausted
    ? { why: ", and there is no dead-letter topic", fix: "Restore the service that the transform calls" }
    : { why: " (errors.tolerance is none and there is no dead-letter topic)", fix: "Correct the transform" }
}

/** Returns why the record waits, and reports it as rejected, because only the operator can help. */
export const reportBlockingFailure = <E>(
  { events, reloadAdvice = "restart the flow", skips }: LaneOptions<E>,
  delivery: Delivery,
  failedRecord: FailedRecord
): WaitReason => {
  const { error, offset } = failedRecord
  const { fix, why } = explainBlock(error)
  const advice = {
    message: describeFailure(delivery, failedRecord) + why,
    remedies: [{ text: `${fix}, and ${reloadAdvice}` }]
  }
  events.rejected(delivery, offset)
  return { ...suggestSkip(skips, advice, delivery, offset), failedRecord }
}

/** The item's first record, if a transform has failed on it and no operator has skipped it since. */
export const findFailedRecord = (skips: Skips | null | undefined, item: QueueItem): FailedRecord | undefined => {
  const failed = item.failure?.failedRecord
  if (failed === undefined || failed.offset !== firstOffsetOf(item.delivery)) return undefined
  return contains(skips?.of(item.delivery) ?? [], failed.offset) ? undefined : failed
}
