/**
 * What one process knows about a source partition's log, and how each event changes that. Pure.
 *
 * A lane may mirror a log only while it is known not to be truncated. A lost connection (an "interruption") or an election ends
 * that, until a check gives its verdict:
 *
 *     intact -> unchecked or elected -> (check) -> intact, suspect, truncated or doubtful
 *
 * A suspect log is checked again. A truncated one is replayed by the flow, and a doubtful one, whose loss could not be located, by
 * an operator. `log` has the last checked leader epoch, the `end` that the log has reached in it, where the `earlier` epoch ended,
 * and the fingerprint of the last batch that a lane has taken. `applyLogEvent` is the entry point.
 */
import { chooseLater } from "../../offsets/batchFingerprint.ts"
import type { BatchFingerprint } from "../../offsets/record.ts"
import type { DoubtfulLog, LogVerdict, Truncation } from "./judgeLog.ts"
import { compareEpochs, type KnownLog, type LostOffsets, mergeProgress } from "./knownLogs.ts"

/** What a check vouches for, if it finds the log intact. */
export interface CheckScope {
  /** The last interruption before it began (`Cluster.findInterruption`). */
  readonly afterMs: number
  /** The epoch of the batch that a lane was holding, or -1. Some brokers report a lower epoch than their batches have. */
  readonly batchEpoch: number
  /** The epoch that a group had committed, or -1. A client may commit one that the log never has. */
  readonly committedEpoch: number
}

/** The lanes mirror a partition only in the first three states. */
export type LogState =
  /** The flow has stored nothing to check the log against. */
  | { readonly kind: "new"; readonly log?: undefined; readonly lastBatch: BatchFingerprint | undefined }
  | { readonly kind: "intact"; readonly log: KnownLog; readonly passed: CheckScope }
  /** Since the check, a lane has taken records that it had fetched before the interruption. Later ones wait for another check. */
  | { readonly kind: "draining"; readonly log: KnownLog; readonly passed: CheckScope }
  /** The log has a later epoch, and the process has stayed connected. So the epochs can decide. */
  | { readonly kind: "elected"; readonly log: KnownLog; readonly passed: CheckScope }
  /** The process has started or lost a connection, so the broker may have been restored. */
  | { readonly kind: "unchecked"; readonly log: KnownLog }
  /** A consumer has reported a truncation, or a check has found a loss that the next one must confirm. */
  | {
    readonly kind: "suspect"
    readonly log: KnownLog | undefined
    readonly reported: LostOffsets | null
    readonly wasShort: boolean
  }
  /** Lasts until the flow restarts for the replay. `refusal`: why the flow could not order that. */
  | {
    readonly kind: "truncated"
    readonly log: KnownLog | undefined
    readonly truncation: Truncation
    readonly isGapStored: boolean
    readonly refusal: string | null
  }
  /** Lasts until an operator requests a replay, or the source proves the log intact. */
  | { readonly kind: "doubtful"; readonly log: DoubtfulLog; readonly isReviewed: boolean }

export type LogEvent =
  /** The time of the last lost connection to the leader. */
  | { readonly kind: "interruption"; readonly atMs: number }
  /** A lane is about to mirror the offsets below `end`. */
  | {
    readonly kind: "delivery"
    readonly epoch: number
    readonly end: number
    readonly lastBatch: BatchFingerprint | undefined
    readonly acquiredAtMs: number
  }
  | { readonly kind: "lag-poll"; readonly epoch: number; readonly end: number }
  /** A consumer has validated its position, and found a truncation. */
  | { readonly kind: "consumer-report"; readonly lost: LostOffsets }
  /** `before`: the state in which the check began. Checks overlap each other and the lanes. */
  | { readonly kind: "verdict"; readonly verdict: LogVerdict; readonly before: LogState; readonly scope: CheckScope }
  /** Another process has stored a later epoch or a doubt. */
  | { readonly kind: "later-log"; readonly log: KnownLog }
  | { readonly kind: "replay-order"; readonly refusal: string | null }

type EventOf<Kind> = Extract<LogEvent, { readonly kind: Kind }>
export type StateOf<Kind> = Extract<LogState, { readonly kind: Kind }>

export const isIntact = (state: LogState): state is StateOf<"intact" | "draining"> =>
  state.kind === "intact" || state.kind === "draining"

export const awaitsReplay = (state: LogState): state is StateOf<"truncated" | "doubtful"> =>
  state.kind === "truncated" || state.kind === "doubtful"

/** Whether the process has stayed connected since it read or checked the last batch. */
export const trustsLastBatch = ({ kind }: LogState): boolean => kind === "intact" || kind === "elected"

export const getLastBatch = (state: LogState): BatchFingerprint | undefined =>
  state.kind === "new" ? state.lastBatch : state.log?.lastBatch

/** `generation` is that of this run of the flow. A replay ends the doubts of earlier ones. */
export const toInitialState = (log: KnownLog | undefined, generation: number): LogState => {
  if (log === undefined) return { kind: "new", lastBatch: undefined }
  if (log.doubt === undefined || log.generation < generation) return { kind: "unchecked", log }
  return { kind: "doubtful", log: { ...log, doubt: log.doubt }, isReviewed: false }
}

const toTruncated = (log: KnownLog | undefined, truncation: Truncation): LogState => ({
  kind: "truncated",
  log,
  truncation,
  isGapStored: false,
  refusal: null
})

const toSuspect = (state: LogState): StateOf<"suspect"> =>
  state.kind === "suspect" ? state : { kind: "suspect", log: state.log, reported: null, wasShort: false }

/** The offsets that a lane has fetched in the previous epoch, and that the new leader lacks. */
const findOverrun = ({ earlier, generation }: KnownLog, read: Pick<KnownLog, "end" | "epoch">): Truncation | null =>
  read.epoch === earlier?.epoch && read.end > earlier.end
    ? { from: earlier.end, to: read.end, foundIn: generation }
    : null

/** The epochs cannot vouch for a batch that no check has seen. */
const applyElection = (state: StateOf<"intact" | "draining">): LogState =>
  state.kind === "intact" ? { ...state, kind: "elected" } : { kind: "unchecked", log: state.log }

const applyDelivery = (state: LogState, delivery: EventOf<"delivery">): LogState => {
  const lastBatch = chooseLater(getLastBatch(state), delivery.lastBatch)
  if (state.kind === "new") return { kind: "new", lastBatch }
  if (!isIntact(state)) return state
  const { log, passed } = state
  const isFromBefore = delivery.acquiredAtMs <= passed.afterMs
  if (state.kind === "draining" && !isFromBefore) return { kind: "unchecked", log }
  const overrun = findOverrun(log, delivery)
  if (overrun !== null) return toTruncated(log, overrun)
  if (log.epoch >= 0 && delivery.epoch > Math.max(log.epoch, passed.batchEpoch)) return applyElection(state)
  const end = delivery.epoch === log.epoch ? Math.max(delivery.end, log.end) : log.end
  const kind = isFromBefore && lastBatch !== log.lastBatch ? "draining" : state.kind
  return { kind, passed, log: { ...log, end, ...lastBatch && { lastBatch } } }
}

/** A lower epoch or end offset changes nothing, because the lanes may have overtaken the poll. */
const applyLagPoll = (state: LogState, { end, epoch }: EventOf<"lag-poll">): LogState => {
  if (!isIntact(state)) return state
  if (epoch > state.log.epoch) return applyElection(state)
  const hasGrown = state.kind === "intact" && epoch === state.log.epoch && end > state.log.end
  return hasGrown ? { ...state, log: { ...state.log, end } } : state
}

/** Whether the process has learned something since `before` that a check which began then cannot know. */
const hasMovedOn = (state: LogState, before: LogState): boolean => {
  if (state.kind === "suspect") return state !== before
  if (state.log === undefined || before.log === undefined) return state.log !== before.log
  return compareEpochs(state.log, before.log) !== 0
}

const applyIntact = (state: LogState, checked: KnownLog, { before, scope }: EventOf<"verdict">): LogState => {
  if (hasMovedOn(state, before)) return state
  if (state.kind === "new") {
    const lastBatch = chooseLater(checked.lastBatch, state.lastBatch)
    return { kind: "intact", log: { ...checked, ...lastBatch && { lastBatch } }, passed: scope }
  }
  const overrun = state.log === undefined ? null : findOverrun(checked, state.log)
  if (overrun !== null) return toTruncated(state.log, overrun)
  const hasUnseenBatch = !trustsLastBatch(state) && getLastBatch(state) !== getLastBatch(before)
  // After a restore, the broker uses the passed epochs again.
  const passed = checked.restores === state.log?.restores ? scope : { ...scope, batchEpoch: -1 }
  return { kind: hasUnseenBatch ? "draining" : "intact", log: mergeProgress(checked, state.log), passed }
}

const applyVerdict = (state: LogState, event: EventOf<"verdict">): LogState => {
  const { before, verdict } = event
  switch (verdict.kind) {
    case "intact":
      return applyIntact(state, verdict.log, event)
    case "short":
      return state.kind === "doubtful" ? state : { ...toSuspect(state), wasShort: true }
    case "truncated":
      return toTruncated(state.log, verdict.truncation)
    case "doubtful":
      if (before.kind === "doubtful" && state.kind !== "doubtful") return state
      return { kind: "doubtful", log: verdict.log, isReviewed: true }
  }
}

export const applyLogEvent = (state: LogState, event: LogEvent): LogState => {
  if (state.kind === "truncated") {
    return event.kind === "replay-order" ? { ...state, isGapStored: true, refusal: event.refusal } : state
  }
  switch (event.kind) {
    case "interruption":
      return "passed" in state && state.passed.afterMs !== event.atMs ? { kind: "unchecked", log: state.log } : state
    case "delivery":
      return applyDelivery(state, event)
    case "lag-poll":
      return applyLagPoll(state, event)
    case "consumer-report":
      return state.kind === "doubtful" ? state : { ...toSuspect(state), reported: event.lost }
    case "verdict":
      return applyVerdict(state, event)
    case "later-log": {
      if (state.kind === "suspect" && state.reported !== null) return state
      if (state.log !== undefined && compareEpochs(event.log, state.log) <= 0) return state
      const overrun = state.log === undefined || "doubt" in event.log ? null : findOverrun(event.log, state.log)
      if (overrun !== null) return toTruncated(state.log, overrun)
      return toInitialState(mergeProgress(event.log, state.log), event.log.generation)
    }
    case "replay-order":
      return state
  }
}
