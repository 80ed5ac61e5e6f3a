/**
 * Writes an AWAY entry when a flow that has a ledger runs without it, which opens a bypass period (ledger rule R13). The
 * entry precedes the first record, so that a later start with the ledger does not mirror these records again. If it cannot be
 * written, the flow does not start. If another process creates the first ledger later, the entry is written once this process
 * sees it.
 *
 * The entry's `slots` list the offsets that the group had passed by then, for each partition. When the period ends, the ledger
 * counts the group's later progress as mirrored. `bypassLedger` is the entry point.
 */
import { Effect } from "effect"
import { listReachableStartOffsets } from "../../kafka/admin/listOffsets.ts"
import { BindingStopped, type BindingName } from "../../txn/binding.ts"
import type { AwayEntry } from "../../txn/ledger/entry.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { type LedgerView, ledgerViewOf } from "../../txn/ledger/positions.ts"
import { slotsOf, writeEntries } from "../../txn/ledger/bypassPeriods.ts"
import { makeProducer } from "../../txn/producer/producer.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { orIfDenied } from "../../kafka/wire/denied.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { firstUncovered, subtract } from "../../util/offsetRanges.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import { findHoles } from "../repair/holes.ts"
import { isLedgerUnused } from "./lostLedger.ts"
import { toUpperBound, readPassedPartitions, type FlowGroup, type PassedPartition } from "../repair/groupState.ts"
import { followLedger } from "../../txn/ledger/readLedger.ts"
import { beginUnorderedPeriod } from "./unorderedPeriods.ts"
import { pollForResult } from "../../kafka/wire/poll.ts"
import { planStartOfCheck, toRedeliveredRecords } from "../../flow/state/repair.ts"

interface BypassOptions extends FlowGroup {
  /** The source cluster's id. */
  readonly sourceId: string
  readonly binding: BindingName
}

/**
 * How often to check whether another process has created a ledger. It is shorter than that process's wait for an AWAY entry
 * (lifecycle.ts).
 */
const POLL_MS = 2_000

export type LedgerLookup =
  | { readonly kind: "found"; readonly topic: TopicMetadata }
  /** The topic is missing or empty. An empty ledger will count the group's progress as mirrored, as a new one does. */
  | { readonly kind: "unused" }
  /** The principal may not access the topic, so the flow may have a ledger. */
  | { readonly kind: "denied" }

export const findLedger = (target: Cluster, name: string): Effect.Effect<LedgerLookup, WireError> => {
  const find = Effect.gen(function*() {
    const topic = (yield* target.retrying(target.topics([name]))).get(name)
    if (topic === undefined || (yield* isLedgerUnused(target, topic))) return { kind: "unused" } as const
    return { kind: "found", topic } as const
  })
  return orIfDenied(find, { kind: "denied" } as const)
}

/**
 * Repair from the ledger stops during a bypass period. So this stores the archived, unmirrored offsets in the control topic, where
 * repair without the ledger finds them, and begins that repair's check at the group's progress. Returns the progress for the AWAY
 * entry. It leaves those offsets out, so that the ledger records the repaired ones as mirrored when the period ends.
 */
const handOverRepairs = Effect.fnUntraced(function*(
  options: BypassOptions,
  ledger: LedgerView,
  passed: ReadonlyArray<PassedPartition>
) {
  if (options.mode !== "share" || ledger.isBypassed()) return toUpperBound(passed)
  const starts = (yield* listReachableStartOffsets(options.source, options.topics())).found
  const archived = passed.map((at) => {
    const bounds = { firstOffset: options.firstOffset(at), logStart: starts.get(partitionNameOf(at)) ?? 0 }
    return findHoles({ ...bounds, passed: at.ranges, done: ledger.of(at).done, undecided: [] }).missing
  })
  const positions = passed.map((at) => ({ ...at, offset: firstUncovered(at.ranges, 0) }))
  yield* options.controlLog.write([
    ...passed.flatMap((at, n) => toRedeliveredRecords(at, archived[n] ?? [])),
    // A new group has yet to get its start offsets.
    ...positions.length === 0 ? [] : planStartOfCheck(options.controlLog.cached(), options.groupId, positions)
  ])
  return toUpperBound(passed).map((at, n) => ({ ...at, ranges: subtract(at.ranges, archived[n] ?? []) }))
})

/** Opens the bypass period, and returns an effect that keeps it open. `passed`: the group's progress when this process started. */
const openBypass = Effect.fnUntraced(function*(
  options: BypassOptions,
  topic: TopicMetadata,
  passed: ReadonlyArray<PassedPartition>
) {
  const { binding, flow, log, sourceId, target } = options
  const { name } = topic
  const producer = yield* makeProducer({ cluster: target, purpose: `ledger-leave-${flow}` })
  const writeAway = Effect.fnUntraced(function*(slots: AwayEntry["slots"]) {
    const problem = yield* writeEntries(producer, name, [{ kind: "away", binding, slots }])
    if (problem === null) return yield* beginUnorderedPeriod(options)
    return yield* new BindingStopped({
      binding,
      what:
        `the flow has a ledger, ${name}, and could not record there that it now runs without it: ${problem}. Without that entry, its records would be mirrored again when the ledger is next used. Allow the flow to write to ${name}, or use another flow name and group.id with on.already.mirrored: continue`
    })
  })
  const reader = yield* followLedger(target, topic, `ledger-leave-${flow}-log`)
  const ownSlots = slotsOf(sourceId, yield* handOverRepairs(options, ledgerViewOf(reader.state(), sourceId), passed))
  yield* writeAway(ownSlots)
  log(
    "warn",
    `the flow has a ledger, ${name}, and runs without it now (${binding}). Records that were mirrored but not yet acknowledged may be duplicated`
  )
  yield* reader.toEnd
  // If a bypass period was already open, reopen it with the group progress from its first AWAY entry.
  const slots = reader.state().bypass?.slots ?? ownSlots
  // Another process may end the bypass period while this one still runs without the ledger.
  return Effect.forever(Effect.gen(function*() {
    yield* reader.until((state) => state.bypass === null)
    yield* writeAway(slots)
    log(
      "warn",
      `another worker of this flow uses the ledger ${name}, but this one runs without it; recorded that in the ledger again`
    )
    yield* reader.until((state) => state.bypass !== null)
  }))
})

/** Polls until the flow has a ledger. Errors are retried at the next poll. */
const awaitLedger = ({ flow, target }: BypassOptions): Effect.Effect<TopicMetadata> => {
  const check = Effect.match(Effect.suspend(() => findLedger(target, ledgerTopicName(flow))), {
    onSuccess: (ledger) => ledger.kind === "found" ? ledger.topic : null,
    onFailure: () => null
  })
  return Effect.delay(pollForResult(check, POLL_MS), POLL_MS)
}

/** Call before the flow's first lane starts. Returns an effect that runs alongside the lanes, and ends only by failing. */
export const bypassLedger = Effect.fnUntraced(function*(options: BypassOptions) {
  const { flow, log, target } = options
  const name = ledgerTopicName(flow)
  const ledger = yield* findLedger(target, name)
  const passed = readPassedPartitions(options)
  if (ledger.kind === "found") return yield* openBypass(options, ledger.topic, yield* passed)
  yield* beginUnorderedPeriod(options)
  if (ledger.kind === "denied") {
    log(
      "warn",
      `this flow is not authorized to check whether it has a ledger (${name}) from an earlier run. If it has, the records that it mirrors now are duplicated when the ledger is next used`
    )
  }
  // A ledger created later counts all earlier progress as mirrored, so it needs no offsets from now. But if access was
  // denied, a ledger may already exist, and its AWAY entry needs the group's progress at this moment.
  const before = ledger.kind === "denied" ? yield* Effect.catch(passed, () => Effect.succeed([])) : []
  return Effect.flatMap(awaitLedger(options), (found) => Effect.flatten(openBypass(options, found, before)))
})
