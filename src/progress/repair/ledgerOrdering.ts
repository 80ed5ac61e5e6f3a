/**
 * Connects a lane's sequencer, which keeps partition order (ledger rule R15), to the flow's ledger, and to the source's
 * log outside the share group.
 */
import { slotKeyOf } from "../../txn/ledger/positions.ts"
import type { SharedLedger } from "../../txn/ledger/sharedLedger.ts"
import type { SourcePartition } from "../../kafka/wire/partitionName.ts"
import type { Ordering, PartitionProgress } from "../../mirror/sources/delivery.ts"
import { openSourceLog } from "../../mirror/sources/fetchHole.ts"
import type { RepairOptions } from "./repairs.ts"

type FetchOptions =
  & Pick<RepairOptions, "cluster" | "purpose" | "readCommitted" | "firstOffset">
  & Pick<Ordering, "reportDeleted">

const progressOf = ({ firstOffset }: FetchOptions, ledger: SharedLedger, at: SourcePartition): PartitionProgress => {
  const { reader, sourceClusterId } = ledger
  const key = slotKeyOf(sourceClusterId, at)
  return {
    isReady: () => reader.state().ready,
    isBypassed: () => reader.state().bypass !== null,
    // Ordering starts at the same offset as repair (holes.ts). If it started later, repair would mirror the earlier
    // records out of order.
    start: () => {
      const start = Math.min(firstOffset(at) ?? Infinity, reader.state().done(key)[0]?.first ?? Infinity)
      return start === Infinity ? null : start
    },
    doneWithin: (ranges) => reader.state().doneOf(key, ranges),
    doneEnd: () => reader.state().doneEnd(key) + 1
  }
}

export const ledgerOrdering = (options: FetchOptions, ledger: SharedLedger, takeoverMs: number): Ordering => ({
  ...openSourceLog(options),
  takeoverMs,
  reportDeleted: options.reportDeleted,
  progressOf: (at) => progressOf(options, ledger, at)
})
