/** Refuses a flow whose ledger was deleted, or whose group has committed offsets that the ledger does not cover. */
import { Effect } from "effect"
import { OperationFailed } from "../../kafka/wire/errors.ts"
import { examineLedger } from "../../progress/start/checkLedger.ts"
import { checkLedgerGroup } from "../../progress/start/knownGroups.ts"
import { type Guard, NO_FINDINGS } from "./guard.ts"
import { aboutFlow, makeFinding, makeFindings } from "../../flow/findings/finding.ts"

export const ledgerMismatch: Guard = {
  task: "ledger",
  subject: "whether the flow can continue with its ledger",
  when: "start",
  run: Effect.fnUntraced(function*({ binding, clusters, controlLog, flow, topics }) {
    if (binding !== "ledger") return NO_FINDINGS
    const { source, sourceId, target } = clusters
    const ledger = yield* examineLedger({ binding, flow, target })
    if (ledger.state === "unused") {
      const { problems } = ledger.findings
      return {
        findings: makeFindings("ledger-unusable", aboutFlow(flow.name), problems),
        isProvisional: problems.length > 0
      }
    }
    const message = yield* checkLedgerGroup({
      source,
      sourceId,
      target,
      groupId: flow.groupId,
      mode: flow.groupProtocol.value,
      readCommitted: flow.isolationLevel === "read_committed",
      topics: () => topics,
      controlRecords: controlLog.cached()
    }, ledger.topic).pipe(
      Effect.catchTag("BindingStopped", ({ message }) => new OperationFailed("unreadable", message))
    )
    return { findings: message === null ? [] : [makeFinding("ledger-unusable", aboutFlow(flow.name), message)] }
  })
}
