/** Looks up a flow's mirrored offsets outside a running flow. */
import { Effect } from "effect"
import { LedgerState } from "../../txn/ledger/ledgerState.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { ledgerViewOf } from "../../txn/ledger/positions.ts"
import type { RangeSet } from "../../util/offsetRanges.ts"
import type { SourcePartition } from "../../wire/partitionName.ts"
import { ProtocolError } from "../../wire/protocol/bytes.ts"
import type { FlowClusters } from "../connect.ts"
import { readFlowLedger } from "./otherFlows.ts"

/** Reads the ledger at the first lookup. An unreadable ledger counts as empty, unless it `isRequired`. */
export const makeDoneLookup = Effect.fnUntraced(function*(
  { sourceId, target }: Pick<FlowClusters, "sourceId" | "target">,
  flow: string,
  { isRequired }: { readonly isRequired: boolean }
) {
  const ledger = yield* Effect.cached(readFlowLedger(target, flow))
  return (partition: SourcePartition): Effect.Effect<RangeSet, ProtocolError> =>
    Effect.flatMap(ledger, (tail) => {
      if (tail instanceof LedgerState) return Effect.succeed(ledgerViewOf(tail, sourceId).of(partition).done)
      return tail === null && isRequired
        ? Effect.fail(new ProtocolError({ what: `${ledgerTopicName(flow)} cannot be read now` }))
        : Effect.succeed([])
    })
})
