/**
 * Tracks unordered periods, in which a process mirrors at-least-once in share mode. Its copies can overtake earlier records, and
 * reach the target without their map record. Such a record is not acknowledged, so the map gets its next copy. Until then,
 * a translated offset must stay before the first copy, whichever settings the flow has by now.
 */
import { randomUUID } from "node:crypto"
import { Effect } from "effect"
import { listReachableHighWatermarks } from "../../kafka/admin/listOffsets.ts"
import type { BindingName } from "../../txn/binding.ts"
import type { SharedLedger } from "../../txn/ledger/sharedLedger.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNames } from "../../kafka/wire/partitionName.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import type { FlowGroup } from "../repair/groupState.ts"
import { findUnorderedPeriod, planUnorderedEnd, planUnorderedPeriod, readPeriods } from "../../flow/state/periods.ts"

type Process = FlowGroup & { readonly binding: BindingName }

export const isUnordered = ({ binding, mode }: Process): boolean => binding === "at-least-once" && mode === "share"

/** Call before the first record, and after each AWAY entry: the ledger's processes end the period if they see no bypass. */
export const beginUnorderedPeriod = (process: Process): Effect.Effect<void, WireError> =>
  isUnordered(process) ? process.controlLog.write([planUnorderedPeriod(randomUUID())]) : Effect.void

/** Ends the period for each selected topic whose end offsets the source reports, unless a process bypasses the ledger. */
export const endUnorderedPeriod = Effect.fnUntraced(function*(process: Process, ledger: SharedLedger | null) {
  const records = process.controlLog.cached()
  const period = findUnorderedPeriod(records)
  if (period === undefined || isUnordered(process)) return
  // A topic's partitions end the period together, so the first one shows whether it still has no end.
  const isOpen = (topic: MirroredTopic): boolean => readPeriods(records, topic)(0).unordered === Infinity
  const open = process.topics().filter(isOpen)
  if (open.length === 0) return
  if (ledger !== null) yield* ledger.reader.toEnd
  if (ledger?.reader.state().bypass) return
  const { found } = yield* listReachableHighWatermarks(process.source, open)
  yield* process.controlLog.write(open.flatMap(({ partitions, source, sourceId }) => {
    const offsets = partitionNames(source, partitions).flatMap((at) => found.get(at) ?? [])
    return offsets.length < partitions ? [] : [planUnorderedEnd({ source, sourceId }, period, offsets)]
  }))
})
