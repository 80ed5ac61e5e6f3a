/**
 * Prepares a flow's ledger before the first lane starts. Repair mirrors every passed offset that is not done, so the ledger has to
 * *adopt* what the flow has mirrored without it: list those offsets as done.
 *
 * - A new ledger adopts what the group has passed so far. A deleted ledger looks new too, so the flow first rules that out.
 * - A bypass period ends once the processes without the ledger have stopped. The ledger then adopts their work (ledger rule R13).
 */
import { Effect, type Scope } from "effect"
import { hasActiveMembers } from "../../kafka/group/groupType.ts"
import { BindingStopped } from "../../txn/binding.ts"
import { adoptProgress, isEmpty } from "../../txn/ledger/adopt.ts"
import { findLedgerTransaction, listFlowTransactions } from "../../txn/ledger/knownTransactions.ts"
import {
  endBypassPeriod,
  type EndBypassResult,
  slotsOf,
  writeDone,
  writeEntries
} from "../../txn/ledger/bypassPeriods.ts"
import { makeProducer, type Producer } from "../../txn/producer/producer.ts"
import { defaultProducerSettings } from "../../txn/producer/producerSettings.ts"
import { acquireProducerId } from "../../txn/producer/initProducerId.ts"
import { LogOnChange } from "../../util/logOnChange.ts"
import { rangeSet, subtract } from "../../util/offsetRanges.ts"
import { pluralize } from "../../util/plural.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { assertGroupKnown, storeFirstGroup } from "./knownGroups.ts"
import { readPassedPartitions, readMemberIds, type PassedPartition, type LedgerGroup } from "../repair/groupState.ts"
import { describeFinding } from "../../flow/findings/finding.ts"
import { reportLostLedger } from "./lostLedger.ts"
import { pinGroupToLedger } from "./group/latest.ts"
import type { Adopt } from "./group/startAt.ts"
import { readRedelivered } from "../../flow/state/repair.ts"

export interface PreparedLedger {
  /** True if all processes use the ledger. If the last process without it has stopped, this also ends the bypass period. */
  readonly checkAllUseLedger: Effect.Effect<boolean, WireError | BindingStopped>
  /** Adopts offsets that a lane finds to be mirrored without the ledger. */
  readonly adopt: Adopt
}

/** The pause before `adopt` repeats a ledger write that failed despite the producer's own retries. */
const ADOPT_RETRY_MS = 1_000

const stopped = (what: string, isPermanent = false): BindingStopped =>
  new BindingStopped({ binding: "ledger", what, isPermanent })

/** Fails if the ledger is empty but the target knows a transactional id that only ledger lanes use. */
const assertNotLost = ({ flow, ledger, target }: LedgerGroup): Effect.Effect<void, WireError | BindingStopped> =>
  Effect.gen(function*() {
    const ledgerTransaction = yield* findLedgerTransaction(target, flow)
    // Another process may have initialized the ledger in the meantime.
    if (ledgerTransaction === undefined || !(yield* isEmpty(ledger))) return
    return yield* stopped(describeFinding(reportLostLedger(flow, "is empty", ledgerTransaction.transactionalId)), true)
  })

/** An open KIP-1289 transaction can still acknowledge records, so it must end before the group's state is read. */
const endOpenTransactions = ({ flow, log, target }: LedgerGroup): Effect.Effect<void, WireError | BindingStopped> =>
  Effect.gen(function*() {
    for (const { binding, open, transactionalId } of yield* listFlowTransactions(target, flow)) {
      if (binding !== "kip-1289" || !open) continue
      log("info", `ledger: ending the open transaction of ${transactionalId} before reading the group's progress`)
      yield* acquireProducerId({
        ...defaultProducerSettings,
        cluster: target,
        transactionalId,
        purpose: `ledger-notes-${flow}`
      })
        .pipe(Effect.mapError((error) => stopped(error.message)))
    }
  })

/** The passed offsets, without the known holes, which are left to repair. A consumer group has no holes. */
const readOffsetsToAdopt = Effect.fnUntraced(function*(options: LedgerGroup) {
  const passed = yield* readPassedPartitions(options)
  if (options.mode === "consumer" || passed.length === 0) return passed
  const listRedelivered = readRedelivered(yield* options.controlLog.read)
  const listBacklog = yield* options.readBacklog ?? Effect.succeed(null)
  // Without a backlog, the only known holes are those that the control topic lists (flow/state/repair.ts).
  return passed.map((at) => ({
    ...at,
    ranges: subtract(at.ranges, listBacklog?.(at) ?? rangeSet(listRedelivered(at)))
  }))
})

/** Warns of passed offsets that the ledger cannot adopt, because the source does not report which they are. */
const warnOfUnknownOffsets = ({ groupId, log }: LedgerGroup, passed: ReadonlyArray<PassedPartition>): void => {
  const isCounted = passed.every(({ beyond }) => beyond !== null)
  const count = passed.reduce((sum, { beyond }) => sum + (beyond ?? 0), 0)
  if (isCounted && count === 0) return
  const records = pluralize(isCounted ? count : "some", "record")
  log(
    "warn",
    `ledger: group ${groupId} has acknowledged ${records} out of order, and the source does not report which (that needs the CLUSTER_ACTION ACL on the source cluster). They may be duplicated once`
  )
}

/**
 * Members that joined before the ledger existed run without it, so this opens a bypass period for them (R13). They may never write
 * the AWAY entry themselves: they may exit first, or have no ledger support.
 */
const openBypassForOthers = Effect.fnUntraced(function*(
  { groupId, ledger, log }: LedgerGroup,
  producer: Producer,
  passed: ReadonlyArray<PassedPartition>
): Effect.fn.Return<void, BindingStopped> {
  const entry = { kind: "away", binding: "at-least-once", slots: slotsOf(ledger.sourceClusterId, passed) } as const
  const problem = yield* writeEntries(producer, ledger.topic.name, [entry])
  if (problem !== null) {
    return yield* stopped(`could not record in ${ledger.topic.name} that other workers run without it: ${problem}`)
  }
  yield* ledger.reader.toEnd
  log("info", `the ledger is new, and group ${groupId} has members that run without it; recorded that in the ledger`)
})

/** Adopts the passed offsets. They are read first: if the ledger is still empty afterwards, no lane with a ledger has passed any. */
const initializeLedger = Effect.fnUntraced(function*(options: LedgerGroup, producer: Producer) {
  const { groupId, ledger, log, source } = options
  yield* endOpenTransactions(options)
  const hasOtherMembers = yield* hasActiveMembers(source, groupId)
  const passed = yield* readOffsetsToAdopt(options)
  const adopted = yield* adoptProgress(ledger, producer, passed)
  // The flow must not start if this write failed: repair would take the passed offsets for holes, and duplicate their records.
  if (adopted === null) {
    return yield* stopped(`could not record the existing progress of group ${groupId} in ${ledger.topic.name}`)
  }
  // Another process has initialized the ledger first.
  if (!adopted) return
  if (hasOtherMembers) yield* openBypassForOthers(options, producer, passed)
  if (passed.length === 0) return
  log("warn", `the ledger is new: records that group ${groupId} has already processed count as mirrored`)
  warnOfUnknownOffsets(options, passed)
})

/** The result is "away" while a member may still run without the ledger, and "back" once the period has ended. */
const tryEndBypass = Effect.fnUntraced(function*(
  options: LedgerGroup,
  producer: Producer
): Effect.fn.Return<EndBypassResult, WireError | BindingStopped> {
  const { groupId, ledger, log, ownMembers } = options
  let passed: ReadonlyArray<PassedPartition> = []
  const progress = Effect.gen(function*() {
    yield* endOpenTransactions(options)
    passed = yield* readOffsetsToAdopt(options)
    return passed
  })
  const result = yield* endBypassPeriod({
    ledger,
    producer,
    members: readMemberIds(options),
    own: ownMembers,
    progress
  })
  if (result.kind === "back" && result.since !== null) {
    log(
      "warn",
      `the ledger is active again: ${
        pluralize(result.adopted, "offset")
      } that group ${groupId} processed without it (binding ${result.since}) will count as mirrored`
    )
    warnOfUnknownOffsets(options, passed)
  }
  return result
})

/** Call before the flow's first lane starts. Fails if an existing ledger does not cover the group's progress (knownGroups.ts). */
export const prepareLedger = Effect.fnUntraced(function*(
  options: LedgerGroup
): Effect.fn.Return<PreparedLedger, WireError | BindingStopped, Scope.Scope> {
  const { flow, ledger, log, onLedgerLost, target } = options
  const producer = yield* makeProducer({ cluster: target, purpose: `ledger-notes-${flow}` })
  const isNew = yield* isEmpty(ledger)
  if (isNew) {
    if (onLedgerLost === "fail") yield* assertNotLost(options)
    yield* initializeLedger(options, producer)
    yield* storeFirstGroup(options)
  } else if (ledger.reader.state().bypass === null) yield* assertGroupKnown(options)
  const bypassLog = new LogOnChange(log)
  const checkAllUseLedger = Effect.gen(function*() {
    const { bypass } = ledger.reader.state()
    const result = bypass === null ? null : yield* tryEndBypass(options, producer)
    if (result?.kind !== "away") {
      bypassLog.clear("bypass")
      return true
    }
    bypassLog.report(
      "bypass",
      "warn",
      `some workers may be running without the ledger (${result.binding}: ${result.reason}). Repair is paused until they stop, and the records that they mirror may be duplicated`
    )
    return false
  })
  // A new ledger's bypass period must not end yet: the processes without it need time to find it, and write AWAY (bypass.ts).
  if (!isNew) yield* checkAllUseLedger
  // Under auto.offset.reset latest, a share group would otherwise skip what follows the ledger's done offsets.
  yield* pinGroupToLedger(options)
  // Retries forever, because records that are missing from the ledger would later be mirrored again.
  const adopt: Adopt = Effect.fnUntraced(function*(done) {
    for (;;) {
      const problem = yield* writeDone(ledger, producer, slotsOf(ledger.sourceClusterId, done))
      if (problem === null) return
      log("warn", `could not add records that were mirrored without the ledger to it; retrying: ${problem}`)
      yield* Effect.sleep(ADOPT_RETRY_MS)
    }
  })
  return { checkAllUseLedger, adopt }
})
