/** Refuses a flow whose ledger was deleted, or whose group has committed offsets that the ledger does not cover. */
import { Effect } from "effect"
import { OperationFailed } from "../../kafka/wire/errors.ts"
import { findLostLedger, findUsedLedger } from "../../progress/start/lostLedger.ts"
import { checkLedgerGroup } from "../../progress/start/knownGroups.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { aboutFlow, makeFinding } from "../../flow/findings/finding.ts"

export const ledgerMismatch: Guard = {
  task: "ledger",
  subject: "whether the flow can continue with its ledger",
  when: "start",
  run: Effect.fnUntraced(function*({ binding, clusters, controlLog, flow, topics }) {
    if (binding !== "ledger") return NO_FINDINGS
    const { source, sourceId, target } = clusters
    const topic = yield* findUsedLedger(target, flow.name)
    if (topic === null) {
      const findings = flow.onLedgerLost === "fail" ? yield* findLostLedger(target, flow) : []
      return { findings, isProvisional: findings.length > 0 }
    }
    const refusal = yield* checkLedgerGroup({
      source,
      sourceId,
      target,
      groupId: flow.groupId,
      mode: flow.groupProtocol.value,
      readCommitted: flow.isolationLevel === "read_committed",
      topics: () => topics,
      controlRecords: controlLog.cached()
    }, topic).pipe(
      Effect.catchTag("BindingStopped", ({ message }) => new OperationFailed("unreadable", message))
    )
    if (refusal === null) return NO_FINDINGS
    const { message, remedies } = refusal
    return { findings: [makeFinding("ledger-unusable", aboutFlow(flow.name), message, { remedies })] }
  })
}
