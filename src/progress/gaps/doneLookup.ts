/**
 * Looks up the offsets that a flow's ledger lists as done. The detection of source gaps needs them, because the source may delete
 * such an offset without a loss, even if the flow's group has not passed it.
 */
import { Effect } from "effect"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { doneOffsets, ledgerViewOf } from "../../txn/ledger/positions.ts"
import type { SharedLedger } from "../../txn/ledger/sharedLedger.ts"
import { OperationFailed } from "../../kafka/wire/errors.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { DoneLookup } from "./logStartCheck.ts"
import { listsAllMirrored, readFlowLedger } from "../../txn/ledger/readLedger.ts"

/** Uses the ledger that a running flow has open. */
export const toDoneLookup = (ledger: SharedLedger | null): DoneLookup => ({
  doneIn: (at) => Effect.sync(() => ledger === null ? [] : doneOffsets(ledger, at)),
  isLedgerComplete: Effect.sync(() =>
    ledger !== null && ledger.reader.state().ready && listsAllMirrored(ledger.reader.state())
  )
})

/** Reads the ledger once, at the first lookup. An unreadable ledger counts as empty, unless it `isRequired`. */
export const makeDoneLookup = Effect.fnUntraced(function*(
  { sourceId, target }: Pick<FlowClusters, "sourceId" | "target">,
  flow: string,
  { isRequired }: { readonly isRequired: boolean }
): Effect.fn.Return<DoneLookup> {
  const ledger = yield* Effect.cached(
    Effect.flatMap(readFlowLedger(target, flow), (reading) =>
      reading.kind === "unreadable" && isRequired
        ? Effect.fail(new OperationFailed("unreadable", `${ledgerTopicName(flow)} cannot be read now`))
        : Effect.succeed(reading.kind === "read" ? reading.state : null))
  )
  return {
    doneIn: (at) => Effect.map(ledger, (state) => state === null ? [] : ledgerViewOf(state, sourceId).of(at).done),
    isLedgerComplete: Effect.map(ledger, (state) => state !== null && listsAllMirrored(state))
  }
})
