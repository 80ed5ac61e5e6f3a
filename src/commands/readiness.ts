/** The failover check, as `check` reports it. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../config/types.ts"
import { openSession } from "./session/flowSession.ts"
import type { JudgedFinding } from "../flow/findings/policy.ts"
import { judgeForFlow, toUnchecked } from "../checks/failover/readiness.ts"
import { findIrreversible } from "../checks/failover/reversibility.ts"
import { findIrreversibleClusters } from "./session/preview/checkFailback.ts"
import { omitIfFailoverDisabled } from "../checks/failover/unplanned.ts"
import { readReadiness } from "./session/readiness.ts"
import type { FailoverSnapshot } from "../checks/failover/snapshot.ts"
import type { FlowReader } from "../checks/failover/reader.ts"
import { requireKnown } from "../flow/findings/observed.ts"
import { aboutFlow, makeFinding } from "../flow/findings/finding.ts"

/** A flow without control records must not seem ready, because `promote` refuses it. That is normal on its first day. */
const noteIfNotStarted = (
  { flow, records }: FailoverSnapshot,
  findings: ReadonlyArray<JudgedFinding>
): ReadonlyArray<JudgedFinding> => {
  if (records.size > 0 || findings.some(({ outcome }) => outcome === "stops")) return findings
  const message = `the flow has stored nothing on "${flow.target}" yet, and promote needs a flow that has run`
  return [...findings, ...judgeForFlow(flow, [makeFinding("flow-not-started", aboutFlow(flow.name), message)])]
}

const readWithReversibility = Effect.fnUntraced(function*(reader: FlowReader) {
  const { findings, snapshot } = yield* readReadiness(reader)
  const { clusters, flow } = reader
  if (!flow.isFailoverEnabled) return omitIfFailoverDisabled(flow, findings)
  const ofClusters = yield* findIrreversibleClusters(flow, yield* requireKnown(clusters))
  const ofFailback = judgeForFlow(flow, [...findIrreversible(flow), ...ofClusters])
  return noteIfNotStarted(snapshot, [...findings, ...ofFailback])
})

/** Without a failover, there is no command for a finding to stop. */
const toReported = (finding: JudgedFinding): JudgedFinding =>
  finding.outcome === "stops" ? { ...finding, outcome: "reported" } : finding

/** Also reports whether the flow could fail back. A failure is a finding too. */
export const readFindings = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  isTakenOver?: (topic: string) => boolean
): Effect.Effect<ReadonlyArray<JudgedFinding>> =>
  openSession({ config, flow }).pipe(
    Effect.flatMap((session) => readWithReversibility({ ...session.reader, isTakenOver })),
    Effect.scoped,
    Effect.catch((error) =>
      Effect.succeed(judgeForFlow(flow, [
        toUnchecked(flow, flow.isFailoverEnabled ? "whether the flow can fail over" : "the copies", error)
      ]))
    ),
    Effect.map((findings) => flow.isFailoverEnabled ? findings : findings.map(toReported))
  )
