/** Warns that a flow has a ledger, but that some of its processes run without it, or that it would itself. Changes nothing. */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import { aboutFlow, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import type { BindingName } from "../../txn/binding.ts"
import type { BypassPeriod } from "../../txn/ledger/ledgerState.ts"
import { ledgerTopicName } from "../../txn/ledger/ledgerTopic.ts"
import { LEDGER_READ_TIMEOUT_MS, readLedger } from "../../txn/ledger/readLedger.ts"
import { pluralize } from "../../util/plural.ts"
import { readMemberIds } from "../repair/groupState.ts"
import { findUsedLedger } from "./lostLedger.ts"

interface LedgerUser {
  readonly flow: ResolvedFlow
  readonly clusters: FlowClusters
  /** The binding that the flow would use. Null if the flow would not start. */
  readonly binding: BindingName | null
}

const warn = (flow: ResolvedFlow, message: string, ...remedies: ReadonlyArray<Remedy>): ReadonlyArray<Finding> => [
  makeFinding("ledger-at-risk", aboutFlow(flow.name), message, { remedies })
]

const STOP_OTHERS: Remedy = { text: "Stop every worker that is configured without the ledger" }

/** A bypass period is open once a process has recorded in the ledger that it runs without it (R13). */
const reportBypass = Effect.fnUntraced(function*({ binding, clusters, flow }: LedgerUser, bypass: BypassPeriod) {
  const { groupId, groupProtocol: { value: mode }, name } = flow
  const summary = `the ledger ${ledgerTopicName(name)} shows that workers of this flow run without it ` +
    `(${bypass.binding}), or did so until they stopped`
  if (binding === null) return warn(flow, `${summary}. This flow would not start`)
  if (binding !== "ledger") return warn(flow, `${summary}. This flow would run without it too (${binding})`)
  const message = `${summary}. Meanwhile repair is paused, and the records that they mirror may be duplicated`
  if (mode === "consumer") return warn(flow, message, STOP_OTHERS)
  const members = yield* readMemberIds({ groupId, mode, source: clusters.source })
  const unknown = members.filter((id) => !bypass.members.has(id)).length
  if (unknown > 0) {
    const others = `Group ${groupId} has ${pluralize(unknown, "member")} that may not use the ledger`
    return warn(flow, `${message}. ${others}`, STOP_OTHERS)
  }
  const restart = { text: "Start the flow with the ledger, which resolves this" }
  return warn(flow, `${message}. No member of group ${groupId} runs without it now`, restart)
})

const findRisks = Effect.fnUntraced(function*(user: LedgerUser) {
  const { binding, clusters: { target }, flow } = user
  const topic = yield* findUsedLedger(target, flow.name)
  if (topic === null) return []
  const state = yield* readLedger(target, topic)
  if (state === null) {
    return warn(flow, `the ledger ${topic.name} could not be read to its end within ${LEDGER_READ_TIMEOUT_MS / 1000} s`)
  }
  if (state.bypass !== null) return yield* reportBypass(user, state.bypass)
  if (binding === "ledger" || binding === null) return []
  return warn(
    flow,
    `the flow has a ledger from an earlier run, ${topic.name}, but would run without it (${binding}). Records that were mirrored but not yet acknowledged may be duplicated`
  )
})

/** A failed read is an error only for a flow that uses the ledger. Any other needs neither a readable ledger nor an ACL on it. */
export const checkLedger = (user: LedgerUser) =>
  Effect.catch(findRisks(user), (error) => {
    if (user.binding === "ledger") return Effect.fail(error)
    if (error._tag === "BrokerError" && error.class === "authorization") return Effect.succeed([])
    const message = `could not check whether the flow has a ledger from an earlier run: ${error.message}`
    return Effect.succeed(warn(user.flow, message))
  })
