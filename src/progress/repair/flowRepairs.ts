/**
 * Creates a flow's repair (repairs.ts). The passed offsets always come from the share group (passedOffsets.ts). The evidence is the
 * ledger or, in a flow without one, the backlog (backlog.ts).
 */
import { Effect, type Scope } from "effect"
import type { BindingName, BindingStopped } from "../../txn/binding.ts"
import { readLedgerView } from "../../txn/ledger/positions.ts"
import type { SharedLedger } from "../../txn/ledger/sharedLedger.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { subtract } from "../../util/offsetRanges.ts"
import { EVERY_OFFSET, type RepairBacklog } from "./backlog.ts"
import { readPartitionStates } from "./passedOffsets.ts"
import { ledgerOrdering } from "./ledgerOrdering.ts"
import { makeRepairs, type Repairs } from "./repairs.ts"
import type { Ordering } from "../../mirror/sources/delivery.ts"
import { countPartitions, type FlowGroup } from "./groupState.ts"

interface GroupRepairOptions extends Omit<FlowGroup, "mode">, Pick<Ordering, "reportDeleted"> {
  readonly onRepaired: (records: number) => void
  /** The longest interval between two checks for archived records. Default: 30,000. */
  readonly intervalMs?: number
}

/** Bounds how long an archived record goes unnoticed once the group reports it. */
const INTERVAL_MS = 30_000
const MAX_BYTES = 4 * 1024 * 1024

const toRepairOptions = (options: GroupRepairOptions & { readonly mayOvertakeGroup: boolean }) => ({
  ...options,
  cluster: options.source,
  purpose: `repair-${options.flow}`,
  maxBytes: MAX_BYTES,
  intervalMs: options.intervalMs ?? INTERVAL_MS,
  partitions: () => countPartitions(options),
  partitionStates: readPartitionStates({ ...options, lastPositions: new Map(), idleSince: new Map() })
})

interface LedgerRepairOptions extends GroupRepairOptions {
  readonly ledger: SharedLedger
  /** False during a bypass period. Repair then checks no partition, because the ledger may lack offsets that are mirrored. */
  readonly checkAllUseLedger: Effect.Effect<boolean, WireError | BindingStopped>
  /** Present if the flow keeps partition order: how long a lane waits for earlier records that another member has acquired. */
  readonly takeoverMs?: number | undefined
}

/** Call after `prepareLedger`, and before the first lane starts. */
export const makeRepairsWithLedger = (options: LedgerRepairOptions): Effect.Effect<Repairs, never, Scope.Scope> => {
  const { checkAllUseLedger, ledger, takeoverMs } = options
  // Repair may fetch a record that the group can still deliver, because the ledger lets only one of the two commit it.
  const common = toRepairOptions({ ...options, mayOvertakeGroup: true })
  return makeRepairs({
    ...common,
    ordering: takeoverMs === undefined ? undefined : ledgerOrdering(common, ledger, takeoverMs),
    partitionStates: Effect.flatMap(checkAllUseLedger, (allDo) => allDo ? common.partitionStates : Effect.succeed([])),
    readEvidence: readLedgerView(ledger)
  })
}

interface BacklogRepairOptions extends GroupRepairOptions {
  readonly backlog: RepairBacklog
  readonly binding: BindingName
  readonly isLeader: () => boolean
}

/** Call after the group's start offsets are set, and before the first lane starts. */
export const makeRepairsWithoutLedger = Effect.fnUntraced(function*(
  options: BacklogRepairOptions
): Effect.fn.Return<Repairs, WireError, Scope.Scope> {
  const { binding, isLeader, reportDeleted, backlog } = options
  yield* backlog.begin()
  // A KIP-1289 lane mirrors whatever the group delivers, so it would duplicate a record that repair has fetched first.
  const common = toRepairOptions({ ...options, mayOvertakeGroup: binding === "at-least-once" })
  return yield* makeRepairs({
    ...common,
    isResponsible: isLeader,
    // A gone hole may have held no record, because the group also passes aborted and compacted offsets.
    reportGone: reportDeleted && ((at, offsets) => reportDeleted(at, { ...offsets, mayBeEmpty: true })),
    // Every offset outside the backlog is done. Each read also lets the backlog store its checked offsets.
    readEvidence: Effect.map(Effect.tap(backlog.read(), () => backlog.store()), ({ isComplete, of }) => ({
      isBypassed: () => false,
      of: (at) => ({ done: subtract(EVERY_OFFSET, of(at)), undecided: isComplete ? [] : [EVERY_OFFSET] })
    }))
  })
})
