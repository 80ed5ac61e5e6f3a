import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { CLUSTER_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import type { RecordedOutcome } from "../../../../src/txn/ledger/ledgerState.ts"
import { endOrphanedTransactions, type TransactionResult } from "../../../../src/txn/ledger/orphanedTransactions.ts"
import type { LedgerReader } from "../../../../src/txn/ledger/reader.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import { makeScriptedCluster, NO_RESPONSE, type Script } from "../../../kit/scriptedCluster.ts"
import { NONE_OPEN, PARTITION, reportMarker, reportOpen, reportState, TRANSACTIONAL_ID } from "./responses.ts"

interface Case {
  readonly when: string
  readonly steps: ReadonlyArray<"fence" | "commit" | "abort" | "warn">
  /** At the coordinator. By default, it has committed the hanging transaction last. */
  readonly state?: object
  readonly script?: Script
  readonly inLedger?: RecordedOutcome
  /** The transaction version of each epoch that has an entry. */
  readonly entries?: Readonly<Record<number, 1 | 2>>
  readonly isLedgerComplete?: false
  readonly remembered?: TransactionResult
  readonly isOrphaned?: false
  readonly version?: number
}

const HANGING = reportOpen(3)
const LATER = reportState("Ongoing", 5)

const CASES: ReadonlyArray<Case> = [
  { when: "it was committed last", steps: ["fence", "commit", "warn"] },
  { when: "it was aborted last", state: reportState("CompleteAbort"), steps: ["fence", "abort", "warn"] },
  { when: "the brokers use transaction version 1", version: 1, steps: [] },
  { when: "its lane may be alive", isOrphaned: false, steps: [] },
  { when: "it is still running", state: reportState("Ongoing", 3), steps: [] },
  { when: "its markers are in flight", state: reportState("PrepareCommit"), steps: [] },
  { when: "the coordinator is down", state: NO_RESPONSE, steps: [] },
  { when: "the id has another producer", state: reportState("CompleteCommit", 4, { producerId: 8 }), steps: [] },
  {
    when: "it is not the flow's",
    script: { ListTransactions: [reportState("Empty", 4, { producerId: 8 })] },
    steps: []
  },
  {
    when: "it is of the other binding",
    script: { ListTransactions: [reportState("Empty", 4, { transactionalId: `${TRANSACTIONAL_ID}.kip-1289` })] },
    steps: []
  },
  { when: "a later epoch is open by now", script: { DescribeProducers: [HANGING, reportOpen(4)] }, steps: [] },
  { when: "a later offset is open by now", script: { DescribeProducers: [HANGING, reportOpen(3, 9)] }, steps: [] },
  {
    when: "it ends during the fencing",
    script: { DescribeProducers: [HANGING, HANGING, NONE_OPEN] },
    steps: ["fence"]
  },
  {
    when: "fencing is denied",
    script: { InitProducerId: [{ errorCode: CLUSTER_AUTHORIZATION_FAILED }] },
    steps: ["fence", "warn"]
  },
  { when: "only the ledger has its commit", state: LATER, inLedger: "committed", steps: ["commit", "warn"] },
  { when: "only the process has its commit", state: LATER, remembered: "committed", steps: ["commit", "warn"] },
  { when: "a complete ledger lacks it", state: LATER, steps: ["abort", "warn"] },
  { when: "an incomplete ledger lacks it", state: LATER, isLedgerComplete: false, steps: ["warn"] },
  { when: "it is open in the ledger", state: LATER, inLedger: "open", steps: ["warn"] },
  { when: "the ledger is unsure", state: LATER, inLedger: "unsure", steps: ["warn"] },
  { when: "its entry of version 2 is open", inLedger: "open", entries: { 3: 2 }, steps: ["fence", "commit", "warn"] },
  { when: "its entry of version 1 is open", inLedger: "open", entries: { 3: 1 }, steps: ["warn"] },
  {
    when: "it has version 1, and the next one aborted without an entry",
    state: reportState("CompleteAbort"),
    inLedger: "committed",
    entries: { 3: 1 },
    steps: ["warn"]
  },
  { when: "a complete ledger has only the next one", entries: { 4: 1 }, steps: ["fence", "abort", "warn"] },
  { when: "an incomplete ledger has only the next one", entries: { 4: 1 }, isLedgerComplete: false, steps: ["warn"] },
  { when: "its epoch was renewed under version 1", state: reportState("Empty"), steps: ["fence", "abort", "warn"] }
]

describe("an orphaned transaction of epoch 3", () => {
  it.effect.each(CASES)("leads to $steps if $when", ({ steps, ...given }) =>
    Effect.gen(function*() {
      const { cluster, listBodies } = makeScriptedCluster(
        {
          DescribeProducers: [HANGING],
          ListTransactions: [reportState("Empty")],
          DescribeTransactions: [given.state ?? reportState("CompleteCommit")],
          InitProducerId: [{ errorCode: 0 }],
          WriteTxnMarkers: [reportMarker()],
          ...given.script
        },
        { features: Effect.succeed(new Map([["transaction.version", given.version ?? 2]])) }
      )
      const state = () => ({
        outcomeOf: () => given.inLedger ?? null,
        versionOf: (_producerId: number, epoch: number) => given.entries?.[epoch] ?? null,
        isComplete: given.isLedgerComplete ?? true
      })
      const ledger = {
        reader: { toEnd: Effect.void, state } as unknown as LedgerReader,
        hangingOutcomes: new Map<string, TransactionResult>(given.remembered && [["7/3", given.remembered]])
      }
      const levels: Array<string> = []
      const log = (level: string) => void levels.push(level)
      const isOrphaned = () => given.isOrphaned ?? true
      yield* endOrphanedTransactions({ cluster, flow: "flow", purpose: "check", ledger, isOrphaned, log }, [PARTITION])

      const markers = steps.filter((step) => step === "commit" || step === "abort")
        .map((step) => ({ markers: [{ producerEpoch: 4, coordinatorEpoch: 4, transactionResult: step === "commit" }] }))
      assertFields(listBodies("WriteTxnMarkers"), markers)
      assert.lengthOf(listBodies("InitProducerId"), steps.includes("fence") ? 1 : 0)
      assert.deepStrictEqual(levels, steps.filter((step) => step === "warn"))
    }))
})
