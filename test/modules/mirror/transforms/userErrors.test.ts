import { assert, describe, expect, it } from "@effect/vitest"
import {
  concealThrown,
  describeThrown,
  revealError,
  summarizeError,
  unwrapThrown,
  UserCodeError
} from "../../../../src/mirror/transforms/userErrors.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import { rec } from "../batches.ts"

class LookupError extends Error {}

const RECORD = { ...rec(9), topic: "orders", partition: 0 }
const makeError = (fields: object, type: new(message: string) => Error = Error) =>
  Object.assign(new type("secret"), { stack: "", ...fields })
const nest = (depth: number): object => ({ message: `m${depth}`, cause: depth === 0 ? undefined : nest(depth - 1) })

describe("what a user's code throws", () => {
  it.each([
    ["text", "text"],
    ["m1: m0", nest(1)],
    ["m9: m8: m7: m6: m5", nest(9)],
    ["no route", { message: "no route", cause: "route" }],
    ["Missing", { _tag: "Missing" }],
    ["Missing { message: 1 }: why", { _tag: "Missing", name: "n", "~internal": 1, message: 1, cause: "why" }]
  ])("is described as %s", (text, thrown) => {
    assert.strictEqual(describeThrown(thrown), text)
  })

  it.each([
    ["thrown string", "secret"],
    ["thrown object", { name: "secret", code: "SECRET" }],
    ["LookupError", makeError({}, LookupError)],
    ["Named", makeError({ name: "Named" })],
    ["Error ECONNREFUSED", makeError({ code: "ECONNREFUSED" })],
    ["Error", makeError({ code: "A secret B" })],
    [
      "Error at mask.ts:12, caused by thrown number",
      makeError({ cause: 1, stack: "Error\n    at /app/mask.ts:12:34" })
    ],
    [
      "Error at my-mask.mjs:3",
      makeError({
        stack: "Error\n  at f (/node_modules/a.js:1:1)\n  at g (node:x/b.js:2:2)\n  at h (C:\\app\\my-mask.mjs:3:3)"
      })
    ],
    ["Error", makeError({ message: "\n  at /secret.js:1:1", stack: "Error: \n  at /secret.js:1:1" })]
  ])("is summarized without its data as %s (%#)", (summary, thrown) => {
    assert.strictEqual(summarizeError(new UserCodeError(thrown)), summary)
  })

  it.each([[{ retriable: true }, true], [{ retriable: "yes" }, false], [null, false]])(
    "as %j is retriable: %s",
    (thrown, retriable) => {
      assertFields(new UserCodeError(thrown), { name: "Error", retriable })
    }
  )

  it("is found among an error's causes", () => {
    const thrown = makeError({ stack: "trace" })
    const outer = new Error("exhausted", { cause: new UserCodeError(thrown, "summary") })
    assert.strictEqual(unwrapThrown(outer), thrown)
    assert.deepStrictEqual(revealError(outer), { message: "secret", stack: "trace" })
  })

  it("is not confused with other errors", () => {
    const error = new Error("own")
    assert.strictEqual(unwrapThrown(error), error)
    assert.strictEqual(revealError(error), error)
    assert.strictEqual(summarizeError(error), "own")
  })

  it.each([
    { mayQuoteRecords: true, record: RECORD, logged: [/^warn .*mask.* 9 .*orders-0.*secret/] },
    { mayQuoteRecords: false, record: null, logged: [/^warn .*mask.*secret/] },
    { mayQuoteRecords: false, record: RECORD, logged: [] }
  ])("is logged only if it may quote a record, or there is none (%#)", ({ logged, mayQuoteRecords, record }) => {
    const lines: Array<string> = []
    const log = (level: string, message: string) => void lines.push(`${level} ${message}`)
    const { message } = concealThrown("mask", { log, mayQuoteRecords, nowMs: () => 0 })(
      makeError({}, TypeError),
      record
    )
    assertFields(lines, logged.map((pattern) => expect.stringMatching(pattern)))
    assert.include(message, "TypeError")
    assert.notInclude(message, "secret")
  })

  it.each([[true, [5, 10_005]], [false, [5, 10_004, 10_005]]])(
    "with retriable %s is logged at %j ms",
    (retriable, times) => {
      const logged: Array<number> = []
      let nowMs = 0
      const wrap = concealThrown("mask", {
        log: () => void logged.push(nowMs),
        mayQuoteRecords: true,
        nowMs: () => nowMs
      })
      for (nowMs of [5, 10_004, 10_005]) wrap({ retriable }, RECORD)
      assert.deepStrictEqual(logged, times)
    }
  )

  it("is logged ten times a minute when every record fails, and no stack is formatted", () => {
    const lines: Array<string> = []
    let nowMs = 0
    const wrap = concealThrown("mask", {
      log: (_, line) => void lines.push(line),
      mayQuoteRecords: true,
      nowMs: () => nowMs
    })
    const thrown = {
      message: "no",
      get stack() {
        return assert.fail("the stack was read")
      }
    }
    for (; nowMs <= 60_000; nowMs += 10) wrap(thrown, RECORD)
    assert.lengthOf(lines, 11)
    assert.match(lines.at(-1) ?? "", /no \(after 5,?990 such lines/)
  })
})
