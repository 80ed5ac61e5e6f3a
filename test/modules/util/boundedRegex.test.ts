/** User patterns mean the same on every engine, and never block the event loop. */
import { assert, describe, it } from "@effect/vitest"
import * as fc from "fast-check"
import { makeBuiltin } from "../../../src/mirror/transforms/builtin.ts"
import { makePredicate } from "../../../src/mirror/transforms/predicates.ts"
import { boundedRegex, PatternTimeout } from "../../../src/util/boundedRegex.ts"

const LONG = `${"a".repeat(240)}-staging`

describe("boundedRegex", () => {
  for (
    const source of ["([a-z]+[.-]?)+-prod", "(a|a)*b", "(?i:(a+)+B)", `${".*".repeat(12)}x`, `${"a?".repeat(40)}a{40}`]
  ) {
    it(`answers for ${source.slice(0, 30)}, on which backtracking would not finish`, () => {
      assert.isFalse(boundedRegex(source).test(LONG))
    })
  }

  it("returns numbered and named groups from RE2", () => {
    assert.deepStrictEqual(boundedRegex("(?<team>(?:[a-z]+-?)+)\\.(x)?(.*)").exec("pay-eu.orders"), {
      numbered: ["pay-eu.orders", "pay-eu", undefined, "orders"],
      named: { team: "pay-eu" }
    })
  })

  it("supports lookarounds and backreferences, also beside a repeated group", () => {
    const regex = boundedRegex("(?!tmp)(\\w)(\\w|-)*\\1(?<!x)")
    assert.deepStrictEqual(["a-b-a", "tmp-t", "a-b", "x-x"].map(regex.test), [true, false, false, false])
  })

  it("throws with the pattern and the name if backtracking exceeds its limit, and still matches other names", () => {
    const regex = boundedRegex("(?!tmp)(a+)+-prod")
    assert.throws(
      () => regex.test(LONG),
      PatternTimeout,
      /"\(\?!tmp\)\(a\+\)\+-prod" took more than 250 ms to match "a+-staging"/
    )
    assert.isTrue(regex.test("aaa-prod"))
  })

  it("agrees with JavaScript's engine", async () => {
    const atoms = String
      .raw`a b . \. \w \W \s \d \b \a \pL \u0061 \x61 \1 \- [ab] [^a] [^] [] [[:alpha:]] [\w-.] [\b] ^ $ | a{,2} a{02} (?i:A) (?!a) (?<=a)`
    const piece = fc.tuple(fc.constantFrom(...atoms.split(" ")), fc.constantFrom("", "", "*", "+?", "?", "{1,2}"))
    const names = fc.array(fc.string({ unit: fc.constantFrom(..."abA.-1 ]pL\r\u00a0😀"), maxLength: 4 }), {
      minLength: 20,
      maxLength: 20
    })
    await fc.assert(
      fc.property(fc.array(piece, { minLength: 1, maxLength: 3 }), names, (pieces, all) => {
        const source = `(${
          pieces.map(([atom, repeat]) => /^(\\b|[$^|]|\(\?<.*|.*\})$/.test(atom) ? atom : atom + repeat).join("")
        })+`
        const native = new RegExp(`^(?:${source})$`)
        assert.deepStrictEqual(all.map(boundedRegex(source).test), all.map((name) => native.test(name)))
      }),
      { numRuns: 200 }
    )
  })

  it("bounds RegexRouter and TopicNameMatches", () => {
    const source = "((?:[a-z]+[.-]?)+)-prod"
    const record = (topic: string) => ({
      topic,
      partition: 0,
      offset: 0,
      timestamp: 0n,
      key: null,
      value: null,
      headers: []
    })
    const params = new Map([["regex", source], ["replacement", "live.$1"]])
    const router = makeBuiltin({ name: "r", type: "RegexRouter", params })
    const predicate = makePredicate({ name: "p", type: "TopicNameMatches", params: new Map([["pattern", source]]) })
    assert.deepStrictEqual(router.apply(record("pay-eu-prod")), record("live.pay-eu"))
    assert.deepStrictEqual(router.apply(record(LONG)), record(LONG))
    assert.isFalse(predicate(record(LONG)))
  })
})
