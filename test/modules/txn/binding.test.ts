import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import {
  type BindingCandidate,
  type BindingName,
  chooseBinding,
  unsupported,
  unsupportedAfter
} from "../../../src/txn/binding.ts"
import { ConnectionError } from "../../../src/kafka/wire/errors.ts"

const candidate = (name: BindingName, reason: string | null, isPermanent = true): BindingCandidate => ({
  name,
  guarantee: name === "at-least-once" ? "at-least-once" : "exactly-once",
  support: Effect.succeed(reason === null ? { supported: true } : unsupported(reason, { isPermanent })),
  make: () => Effect.die("not made here")
})
const choose = (
  wanted: "exactly-once" | "at-least-once",
  fallback: "if-unsupported" | "at-least-once" | "fail",
  candidates: ReadonlyArray<BindingCandidate>,
  order: ReadonlyArray<BindingName> = ["kip-1289", "ledger"]
) =>
  Effect.map(
    chooseBinding({ wanted, order, fallback, candidates }),
    ({ candidate: chosen, denied: _, ...rest }) => ({ ...rest, name: chosen?.name ?? null })
  )

describe("the choice of a binding", () => {
  it.effect("is the first in the configured order that can hold, with a reason for each before it", () =>
    Effect.gen(function*() {
      const candidates = [
        candidate("ledger", null),
        candidate("kip-1289", "source and target are two clusters"),
        candidate("at-least-once", null)
      ]
      assert.deepStrictEqual(yield* choose("exactly-once", "at-least-once", candidates), {
        name: "ledger",
        wanted: "exactly-once",
        effective: "exactly-once",
        reasons: [{ binding: "kip-1289", reason: "source and target are two clusters" }],
        improvable: false
      })
      assert.strictEqual((yield* choose("exactly-once", "fail", candidates, ["ledger"])).reasons.length, 0)
    }))

  it.effect("falls back by default where the clusters cannot give exactly-once, but not where the mirror may not", () =>
    Effect.gen(function*() {
      const cannot = candidate("ledger", "the target has no transactions")
      const mayNot = { ...cannot, support: Effect.succeed(unsupported("an ACL is missing", { isDenied: true })) }
      const last = candidate("at-least-once", null)
      assert.strictEqual((yield* choose("exactly-once", "if-unsupported", [cannot, last])).name, "at-least-once")
      assert.isNull((yield* choose("exactly-once", "if-unsupported", [mayNot, last])).name)
      assert.strictEqual((yield* choose("exactly-once", "at-least-once", [mayNot, last])).name, "at-least-once")
    }))

  it.effect("falls back to at-least-once, and reports the wanted and the effective guarantee, with the reason", () =>
    Effect.gen(function*() {
      const candidates = [
        candidate("ledger", "a right is missing", false),
        candidate("at-least-once", null)
      ]
      assert.deepStrictEqual(yield* choose("exactly-once", "at-least-once", candidates), {
        name: "at-least-once",
        wanted: "exactly-once",
        effective: "at-least-once",
        reasons: [
          { binding: "kip-1289", reason: "this version of onceover does not implement it" },
          { binding: "ledger", reason: "a right is missing" }
        ],
        improvable: true
      })
    }))

  it.effect("is none where the fallback is to fail, at-least-once in the order or not", () =>
    Effect.gen(function*() {
      const candidates = [candidate("ledger", "no"), candidate("at-least-once", null)]
      const choice = yield* choose("exactly-once", "fail", candidates, ["ledger", "at-least-once"])
      assert.deepStrictEqual(
        [choice.name, choice.effective, choice.reasons],
        [null, null, [{
          binding: "ledger",
          reason: "no"
        }]]
      )
    }))

  it.effect("waits for an unreachable cluster instead of choosing a weaker guarantee", () =>
    Effect.gen(function*() {
      const away = new ConnectionError({ address: "b:9092", kind: "refused", outcome: "unsent", what: "refused" })
      const candidates = [
        { ...candidate("ledger", null), support: unsupportedAfter(away) },
        candidate("at-least-once", null)
      ]
      assert.strictEqual(yield* Effect.flip(choose("exactly-once", "at-least-once", candidates)), away)
    }))

  it.effect("is at-least-once at once, without reasons, where that is wanted", () =>
    Effect.gen(function*() {
      const choice = yield* choose("at-least-once", "fail", [
        candidate("ledger", null),
        candidate("at-least-once", null)
      ])
      assert.deepStrictEqual([choice.name, choice.effective, choice.reasons], ["at-least-once", "at-least-once", []])
    }))
})
