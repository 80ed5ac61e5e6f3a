import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import {
  classifyAddPartitionsError,
  classifyEndTxnError,
  type Outcome,
  TransactionState
} from "../../../../src/txn/producer/transactionState.ts"
import { KAFKA_ERRORS } from "../../../../src/kafka/wire/protocol/kafkaErrors.ts"

const identity = { producerId: 1, epoch: 0 }
const endedAs = (commit: boolean) => ({ identity, commit, bumpsEpoch: false, sentAtMs: 0 })
const open = (): TransactionState => {
  const state = new TransactionState()
  state.initialised(identity)
  state.begin()
  state.touch()
  return state
}
const ended = (outcome: Outcome | { readonly kind: "ask" }): string => outcome.kind

describe("a transaction", () => {
  it("does not begin before InitProducerId", () => {
    assert.isFalse(new TransactionState().begin())
  })

  it("that sent nothing ends without a request", () => {
    const state = new TransactionState()
    state.initialised(identity)
    state.begin()
    assert.strictEqual(ended(state.end(true)), "committed")
    assert.isTrue(state.begin())
    assert.strictEqual(ended(state.end(false)), "aborted")
  })

  it("that must abort is aborted even if a commit is requested", () => {
    const state = open()
    state.fail("a batch is missing")
    assert.deepStrictEqual(state.end(true), { kind: "ask", commit: false, reason: "a batch is missing" })
  })

  it("takes the epoch from the EndTxn response, and keeps its own if the response has none", () => {
    const state = open()
    state.end(true)
    state.ended(endedAs(true), "", { producerId: 1, epoch: 1 })
    assert.deepStrictEqual(state.identity, { producerId: 1, epoch: 1 })
    state.begin()
    state.touch()
    state.end(true)
    state.ended(endedAs(true), "", null)
    assert.deepStrictEqual(state.identity, { producerId: 1, epoch: 1 })
  })

  it("whose commit gets no response is unknown, and InitProducerId precedes the next one", () => {
    const state = open()
    state.end(true)
    assert.strictEqual(state.noResponse(true, "silence").kind, "unknown")
    assert.isFalse(state.begin())
    state.initialised({ producerId: 1, epoch: 1 })
    assert.isTrue(state.begin())
  })

  it("is unknown if rejected after an attempt that may have succeeded, and aborted if rejected at once", () => {
    const first = open()
    first.end(true)
    assert.strictEqual(first.notEnded(true, "fenced", true, "").kind, "unknown")
    const second = open()
    second.end(true)
    assert.strictEqual(second.notEnded(true, "fenced", false, "").kind, "aborted")
  })

  it("that was fenced reports it with every outcome", () => {
    for (const maybeDone of [false, true]) {
      const state = open()
      state.end(true)
      assert.deepInclude(state.notEnded(true, "fenced", maybeDone, ""), { fenced: true })
      assert.notProperty(open().notEnded(true, "invalid", maybeDone, ""), "fenced")
    }
    const state = open()
    state.fail("", { fenced: true })
    assert.deepInclude(state.end(true), { kind: "aborted", fenced: true })
  })

  it("with a request that may still arrive commits, and InitProducerId precedes the next one", () => {
    const state = open()
    state.markRequestUnresolved()
    state.end(true)
    assert.strictEqual(state.ended(endedAs(true), "", null).kind, "committed")
    assert.isFalse(state.begin())
  })

  it("fenced twice in a row is fenced permanently, unless there was a commit in between", () => {
    const state = new TransactionState()
    const round = (fenced: boolean) => {
      state.initialised(identity)
      state.begin()
      state.touch()
      state.end(true)
      if (fenced) state.notEnded(true, "fenced", false, "")
      else state.ended(endedAs(true), "", null)
    }
    for (const fenced of [true, false, true]) round(fenced)
    assert.isFalse(state.isFencedPermanently)
    round(true)
    assert.isTrue(state.isFencedPermanently)
  })

  it("is committed only if the coordinator confirms it, and never begins after an unknown outcome", async () => {
    const step = fc.constantFrom(
      "init",
      "begin",
      "touch",
      "doubt",
      "fail",
      "fenced",
      "commit",
      "abort",
      "done",
      "refused",
      "unclear",
      "silence"
    )
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
        const state = new TransactionState()
        let clean = false
        let asked: boolean | null = null
        for (const name of steps) {
          const busy = state.phase.kind === "ending"
          if (name === "init" && !busy) {
            state.initialised(identity)
            clean = true
          } else if (name === "begin" && state.phase.kind !== "open" && state.phase.kind !== "mustAbort") {
            if (!busy && state.begin()) assert.isTrue(clean, "began with an unknown outcome")
          } else if (name === "touch") state.touch()
          else if (name === "doubt") {
            if (state.phase.kind === "open" || state.phase.kind === "mustAbort") clean = false
            state.markRequestUnresolved()
          } else if (name === "fail" || name === "fenced") {
            if (state.phase.kind === "open" && name === "fenced") clean = false
            state.fail("", { fenced: name === "fenced" })
          } else if ((name === "commit" || name === "abort") && !busy) {
            const touched = state.phase.kind === "open" && state.phase.touched
            const next = state.end(name === "commit")
            asked = next.kind === "ask" ? next.commit : null
            if (next.kind === "committed") assert.isFalse(touched, "committed without asking")
          } else if (busy && asked !== null) {
            if (name === "done") {
              assert.strictEqual(state.ended(endedAs(asked), "", null).kind, asked ? "committed" : "aborted")
            } else if (name === "refused" || name === "unclear" || name === "silence") {
              clean = false
              const outcome = name === "silence"
                ? state.noResponse(asked, "")
                : state.notEnded(asked, name === "refused" ? "invalid" : "unclear", false, "")
              assert.notStrictEqual(outcome.kind, "committed")
              if (name !== "refused" && asked) assert.strictEqual(outcome.kind, "unknown")
            }
          }
        }
      }),
      { numRuns: 2_000 }
    )
  })
})

describe("error codes", () => {
  it("only code 0 ends or extends a transaction", () => {
    const codes = [...KAFKA_ERRORS.keys()]
    assert.isAbove(codes.length, 130)
    assert.deepStrictEqual(codes.filter((code) => classifyEndTxnError(code) === "done"), [0])
    assert.deepStrictEqual(codes.filter((code) => classifyAddPartitionsError(code) === "added"), [0])
  })

  it("EndTxn codes that do not reveal the outcome are unclear, including codes from a newer Kafka", () => {
    for (const code of [-1, 42, 87, 9_999]) assert.strictEqual(classifyEndTxnError(code), "unclear")
  })
})
