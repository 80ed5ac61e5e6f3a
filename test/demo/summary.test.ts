/** The demo's verdict, which is its exit code. */
import { assert, it } from "vitest"
import { type DemoResult, printSummary, type Rollback } from "../../scripts/demo/summary.ts"
import type { DemoBinding } from "../../scripts/demo/variant.ts"
import type { Comparison } from "../kit/compare.ts"

const makeResult = (binding: DemoBinding, found: Partial<Comparison> = {}): DemoResult => {
  const guarantee = binding === "at-least-once" ? binding : "exactly-once"
  const faults = { lost: [], doubled: [], altered: [], misplaced: [], outOfOrder: [], foreign: [] }
  return {
    variant: { binding, kafka: "embedded" },
    auditor: "a client",
    produced: 10,
    abortedRecords: 1,
    comparison: { source: 10, target: 10, ...faults, ...found },
    guarantee: { wanted: guarantee, effective: guarantee, binding, reasons: [] },
    kills: [],
    abortedTransactions: 0,
    duplicatesPrevented: 0,
    rollback: null
  }
}

const passes = (result: DemoResult): boolean => {
  const lines: Array<string> = []
  const hasPassed = printSummary((text) => lines.push(text), result)
  assert.match(lines.at(-1)!, hasPassed ? /^\nPASSED: / : /^\nFAILED: /)
  return hasPassed
}

it.each(["ledger", "kip-1289", "at-least-once"] as const)("%s is held to its own promise", (binding) => {
  assert.isTrue(passes(makeResult(binding)))
  assert.strictEqual(passes(makeResult(binding, { doubled: ["orders:1"] })), binding === "at-least-once")
  for (const fault of ["lost", "altered", "misplaced", "foreign"]) {
    assert.isFalse(passes(makeResult(binding, { [fault]: ["orders:1"] })), fault)
  }
})

it("an audit that has not read the whole source proves nothing", () => {
  assert.isFalse(passes(makeResult("ledger", { source: 0, target: 0 })))
})

it("only KIP-1289 on Apache Kafka may fall back", () => {
  const fallback = makeResult("at-least-once", { doubled: ["orders:1"] })
  assert.isTrue(passes({ ...fallback, variant: { binding: "kip-1289", kafka: "broker" } }))
  assert.isFalse(passes({ ...fallback, variant: { binding: "kip-1289", kafka: "embedded" } }))
  assert.isFalse(passes({ ...fallback, variant: { binding: "ledger", kafka: "broker" } }))
})

it("KIP-1289 fails unless the whole transaction was rolled back and repeated", () => {
  const all = { copies: 4, acknowledgements: 4 }
  const judge = (found: Partial<Rollback>) =>
    passes({
      ...makeResult("kip-1289"),
      rollback: { open: all, rolledBack: all, redelivered: 4, copiedOnce: 4, ...found }
    })
  assert.isTrue(judge({}))
  assert.isFalse(judge({ rolledBack: { ...all, copies: 3 } }))
  assert.isFalse(judge({ rolledBack: { ...all, acknowledgements: 3 } }))
  assert.isFalse(judge({ redelivered: 3 }))
  assert.isFalse(judge({ copiedOnce: 3 }))
})
