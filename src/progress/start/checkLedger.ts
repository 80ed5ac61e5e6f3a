/** The findings of `check` about a flow's ledger topic. Changes nothing. */
import { Effect, type Scope } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { BindingName, BindingStopped } from "../../txn/binding.ts"
import { findLedgerTransaction } from "../../txn/ledger/knownTransactions.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import type { BypassPeriod } from "../../txn/ledger/ledgerState.ts"
import type { Cluster, TopicMetadata } from "../../kafka/wire/cluster.ts"
import { pluralize } from "../../util/plural.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { findTopic } from "../../kafka/admin/internalTopic.ts"
import { listReachableHighWatermarks, toTopicLogs } from "../../kafka/admin/listOffsets.ts"
import { readMemberIds } from "../repair/groupState.ts"
import { readLedger, LEDGER_READ_TIMEOUT_MS } from "../../txn/ledger/readLedger.ts"
import { START_OVER } from "../../flow/errors.ts"

export interface CheckLedgerOptions {
  readonly flow: ResolvedFlow
  readonly source: Cluster
  readonly target: Cluster
  /** The binding that the flow would use. Null if the flow would not start. */
  readonly binding: BindingName | null
}

export interface LedgerFindings {
  readonly warnings: ReadonlyArray<string>
  readonly problems: ReadonlyArray<string>
}

type ExamineOptions = Pick<CheckLedgerOptions, "binding" | "flow" | "target">

type ExaminedLedger =
  | { readonly state: "used"; readonly topic: TopicMetadata }
  /** The topic is missing or empty. It has findings only if the flow has lost its ledger. */
  | { readonly state: "unused"; readonly findings: LedgerFindings }

const NO_FINDINGS: LedgerFindings = { warnings: [], problems: [] }
const warn = (message: string): LedgerFindings => ({ warnings: [message], problems: [] })

/**
 * True if the ledger's first partition has never had an entry. A flow that created the topic and then refused to start leaves
 * it so.
 */
export const isLedgerUnused = (target: Cluster, { name }: TopicMetadata): Effect.Effect<boolean, WireError> =>
  Effect.map(
    listReachableHighWatermarks(target, toTopicLogs(new Map([[name, 1]]))),
    ({ found }) => found.get(partitionName(name, 0)) === 0
  )

/**
 * For a missing or empty ledger topic: reports it as lost if the target knows a transactional id that the flow uses only with
 * a ledger.
 */
const checkLostLedger = Effect.fnUntraced(function*(
  { binding, flow, target }: ExamineOptions,
  name: string,
  isEmpty: boolean
): Effect.fn.Return<LedgerFindings, WireError> {
  if (binding !== "ledger") return NO_FINDINGS
  const ledgerTransaction = yield* findLedgerTransaction(target, flow.name)
  if (ledgerTransaction === undefined) return NO_FINDINGS
  const message = `the ledger topic ${name} ${
    isEmpty ? "is empty" : "does not exist"
  }, but this flow has run with one before (the target knows its transactional id ${ledgerTransaction.transactionalId}). The old ledger was deleted, so it is unknown which records are mirrored`
  if (flow.onLedgerLost === "adopt") {
    return warn(
      `${message}. on.ledger.lost is adopt, so the records that the group has processed would count as mirrored`
    )
  }
  const problem = `${message}. Set on.ledger.lost: adopt to start a new ledger from the group's progress. ${START_OVER}`
  return { warnings: [], problems: [problem] }
})

export const examineLedger = Effect.fnUntraced(
  function*(options: ExamineOptions): Effect.fn.Return<ExaminedLedger, WireError> {
    const name = ledgerTopicName(options.flow.name)
    const topic = yield* findTopic(options.target, name)
    if (topic !== undefined && !(yield* isLedgerUnused(options.target, topic))) return { state: "used", topic }
    return { state: "unused", findings: yield* checkLostLedger(options, name, topic !== undefined) }
  }
)

/** Describes an open bypass period: a process has recorded that it runs without the ledger (R13). */
const describeBypass = Effect.fnUntraced(function*(
  options: CheckLedgerOptions,
  name: string,
  bypass: BypassPeriod
): Effect.fn.Return<string, WireError> {
  const { binding, flow, source } = options
  const mode = flow.groupProtocol.value
  const summary =
    `the ledger ${name} shows that workers of this flow run without it (${bypass.binding}), or did so until they stopped`
  if (binding !== "ledger") {
    return `${summary}. This flow would ${binding === null ? "not start" : `run without it too (${binding})`}`
  }
  const members = yield* readMemberIds({ groupId: flow.groupId, mode, source })
  const unknownMembers = members.filter((id) => !bypass.members.has(id)).length
  const remedy = mode === "consumer"
    ? `stop every worker that is configured without the ledger`
    : unknownMembers > 0
    ? `group ${flow.groupId} has ${
      pluralize(unknownMembers, "member")
    } that may not use the ledger; stop every worker that is configured without it`
    : `no member of group ${flow.groupId} runs without it now, so the next start with the ledger resolves this`
  return `${summary}. Meanwhile repair is paused, and the records that they mirror may be duplicated. What to do: ${remedy}`
})

const check = (options: CheckLedgerOptions): Effect.Effect<LedgerFindings, WireError | BindingStopped, Scope.Scope> =>
  Effect.gen(function*() {
    const { binding, flow, target } = options
    const name = ledgerTopicName(flow.name)
    const ledger = yield* examineLedger(options)
    if (ledger.state === "unused") return ledger.findings
    const state = yield* readLedger(target, ledger.topic)
    if (state === null) {
      return warn(`the ledger ${name} could not be read to its end within ${LEDGER_READ_TIMEOUT_MS / 1000} s`)
    }
    const { bypass } = state
    if (bypass !== null) return warn(yield* describeBypass(options, name, bypass))
    if (binding === "ledger" || binding === null) return NO_FINDINGS
    return warn(
      `the flow has a ledger from an earlier run, ${name}, but would run without it (${binding}). Records that were mirrored but not yet acknowledged may be duplicated`
    )
  })

/**
 * A flow that would run without a ledger needs no ACL on it and no readable ledger, so a failed read is at most a
 * warning. For a flow that uses the ledger it is an error.
 */
export const checkLedger = (
  options: CheckLedgerOptions
): Effect.Effect<LedgerFindings, WireError | BindingStopped, Scope.Scope> =>
  Effect.catch(check(options), (error) => {
    if (options.binding === "ledger") return Effect.fail(error)
    if (error._tag === "BrokerError" && error.class === "authorization") return Effect.succeed(NO_FINDINGS)
    const message = `could not check whether the flow has a ledger from an earlier run: ${error.message}`
    return Effect.succeed(warn(message))
  })
