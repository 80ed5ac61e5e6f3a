/**
 * A new offset map lists as done what the flow's group has passed. That must not hide from repair what a share group has archived.
 *
 * A flow that has run before starts its map with the group's progress. Repair trusts the map, so the
 * offsets that may still need repair must stay out of it. Which those are depends on how the flow has last run.
 */
import { Effect } from "effect"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { ResolvedFlow } from "../../config/types.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import { findHoles } from "../repair/holes.ts"
import { ledgerViewOf } from "../../txn/ledger/positions.ts"
import { readFlowLedger } from "../../txn/ledger/readLedger.ts"
import { EMPTY, type RangeSet, rangeSet, subtract, union } from "../../util/offsetRanges.ts"
import { readStoredAsDone } from "../repair/storedAsDone.ts"
import { OperationFailed, type WireError } from "../../kafka/wire/errors.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { findLedger } from "./bypass.ts"
import { isChecking, readRedelivered } from "../../flow/state/repair.ts"

/** Returns those of the offsets that the group has passed which repair may yet have to mirror. */
type SelectAwaitingRepair = (at: SourcePartition, passed: RangeSet) => RangeSet

export const readAwaitingRepair = Effect.fnUntraced(function*(
  { sourceId, target }: FlowClusters,
  flow: ResolvedFlow,
  records: ControlRecords
): Effect.fn.Return<SelectAwaitingRepair, WireError> {
  if (flow.groupProtocol.value !== "share") return () => EMPTY
  const reading = yield* readFlowLedger(target, flow.name)
  const name = ledgerTopicName(flow.name)
  // A flow runs without a ledger that the target hides from it.
  if (reading.kind === "unreadable" && (yield* findLedger(target, name)).kind === "found") {
    return yield* new OperationFailed("unreadable", `${name} cannot be read now, so the new offset map has to wait`)
  }
  const ledger = reading.kind === "read" ? ledgerViewOf(reading.state, sourceId) : null
  // It has run without the ledger, and the control topic shows what is done.
  if (isChecking(records, flow.groupId)) {
    const listStored = readStoredAsDone(records, flow.groupId)
    return (at, passed) => subtract(passed, union(listStored(at), ledger?.of(at).done ?? EMPTY))
  }
  // It has run with the ledger, which lists all that it has mirrored.
  if (ledger !== null && !ledger.isBypassed()) {
    return (at, passed) => findHoles({ ...ledger.of(at), passed, logStart: 0, firstOffset: null }).missing
  }
  // Otherwise only the offsets that were stored as redelivered are known to be at risk.
  const listRedelivered = readRedelivered(records)
  return (at) => rangeSet(listRedelivered(at))
})
