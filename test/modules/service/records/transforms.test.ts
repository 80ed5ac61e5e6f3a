import { Effect, Exit, Scope } from "effect"
import { TestClock } from "effect/testing"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, assert, beforeAll, describe, it } from "vitest"
import type { TransformSpec } from "../../../../src/config/types.ts"
import { openLaneChains } from "../../../../src/mirror/transforms/build.ts"
import type { MirrorRecord, TransformOutcome } from "../../../../src/mirror/transforms/transform.ts"

const record = (changes: Partial<MirrorRecord> = {}): MirrorRecord => ({
  topic: "east.orders",
  sourceTopic: "orders",
  partition: 0,
  offset: 7,
  timestamp: 1_700_000_000_000n,
  key: Buffer.from("k"),
  value: Buffer.from("v"),
  headers: [
    { key: Buffer.from("a"), value: Buffer.from("1") },
    { key: Buffer.from("b"), value: null },
    { key: Buffer.from("a"), value: Buffer.from("2") }
  ],
  ...changes
})
const spec = (
  type: string,
  params: Readonly<Record<string, string>>,
  more: Partial<TransformSpec> = {}
): TransformSpec => ({
  name: "t",
  type,
  params: new Map(Object.entries(params)),
  predicate: null,
  negate: false,
  ...more
})
const predicate = (type: string, params: Readonly<Record<string, string>> = {}) => ({
  name: "p",
  type,
  params: new Map(Object.entries(params))
})

const scope = Scope.makeUnsafe()
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))
const buildChain = (specs: ReadonlyArray<TransformSpec>) =>
  Scope.provide(Effect.map(openLaneChains(specs), (makeChain) => makeChain()), scope)

const run = async (specs: ReadonlyArray<TransformSpec>, given = record()): Promise<TransformOutcome> => {
  const chain = await Effect.runPromise(buildChain(specs))
  return await (chain as NonNullable<typeof chain>).apply(given)
}
const kept = async (specs: ReadonlyArray<TransformSpec>, given = record()): Promise<MirrorRecord> => {
  const outcome = await run(specs, given)
  if (outcome.kind !== "keep") throw new Error(`the record was not kept: ${outcome.kind}`)
  return outcome.record
}
const headers = (r: MirrorRecord) => r.headers.map((h) => [h.key.toString(), h.value?.toString() ?? null])
const refused = async (specs: ReadonlyArray<TransformSpec>): Promise<string> => {
  const exit = await Effect.runPromiseExit(buildChain(specs))
  return Exit.isFailure(exit)
    ? exit.cause.reasons.map((reason) => "error" in reason && reason.error instanceof Error ? reason.error.message : "")
      .join()
    : "built"
}

describe("built-in transforms", () => {
  it("build no chain if none is configured, so batches pass through without decoding", async () => {
    assert.isNull(await Effect.runPromise(buildChain([])))
  })
  it("InsertHeader adds a header and keeps an existing one with that key", async () => {
    assert.deepStrictEqual(headers(await kept([spec("InsertHeader", { header: "a", "value.literal": "x" })])), [
      ["a", "1"],
      ["b", null],
      ["a", "2"],
      ["a", "x"]
    ])
  })
  it("DropHeaders drops every header with a listed key", async () => {
    assert.deepStrictEqual(headers(await kept([spec("DropHeaders", { headers: "a, c" })])), [["b", null]])
  })
  it("RenameHeader preserves order, duplicates and null values", async () => {
    assert.deepStrictEqual(headers(await kept([spec("RenameHeader", { renames: "a:z,b:y" })])), [
      ["z", "1"],
      ["y", null],
      ["z", "2"]
    ])
  })
  it("RegexRouter renames when the whole name matches, with Java's groups", async () => {
    assert.strictEqual(
      (await kept([spec("RegexRouter", { regex: "(.*)\\.orders", replacement: "$1-sales" })])).topic,
      "east-sales"
    )
    assert.strictEqual(
      (await kept([spec("RegexRouter", { regex: "(?<origin>.*)\\.orders", replacement: "x-${origin}" })])).topic,
      "x-east"
    )
    assert.strictEqual((await kept([spec("RegexRouter", { regex: "orders", replacement: "x" })])).topic, "east.orders")
  })
  it("RegexRouter expands $0, multi-digit groups and escapes as Java does", async () => {
    const routed = async (regex: string, replacement: string) =>
      (await kept([spec("RegexRouter", { regex, replacement })])).topic
    assert.strictEqual(await routed(".*", "acme_$0"), "acme_east.orders")
    assert.strictEqual(await routed("(.*)\\.(.*)", "$2.$10"), "orders.east0")
    assert.strictEqual(await routed("(.*)\\.(.*)", "$01-$00"), "east-east.orders")
    assert.strictEqual(await routed("(.*)\\.orders", "$1\\.\\$1\\\\"), "east.$1\\")
  })
  it("Filter drops matching records, or the others if negated", async () => {
    const tombstone = { predicate: predicate("RecordIsTombstone") }
    assert.strictEqual((await run([spec("Filter", {}, tombstone)], record({ value: null }))).kind, "drop")
    assert.strictEqual((await run([spec("Filter", {}, tombstone)], record({ value: Buffer.alloc(0) }))).kind, "keep")
    assert.strictEqual(
      (await run([spec("Filter", {}, { predicate: predicate("HasHeaderKey", { name: "b" }), negate: true })])).kind,
      "keep"
    )
    assert.strictEqual(
      (await run([spec("Filter", {}, { predicate: predicate("TopicNameMatches", { pattern: "east\\..*" }) })])).kind,
      "drop"
    )
    assert.strictEqual(
      (await run([spec("Filter", {}, { predicate: predicate("TopicNameMatches", { pattern: "orders" }) })])).kind,
      "keep"
    )
  })
  it("pass each transform's output to the next", async () => {
    const specs = [
      spec("RegexRouter", { regex: ".*", replacement: "x" }),
      spec("Filter", {}, { predicate: predicate("TopicNameMatches", { pattern: "x" }) })
    ]
    assert.strictEqual((await run(specs)).kind, "drop")
  })
})

describe("a user-defined transform", () => {
  let folder = ""
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), "transform-"))
  })
  afterAll(() => rmSync(folder, { recursive: true, force: true }))
  let count = 0
  const module = (text: string): TransformSpec => {
    const path = join(folder, `t${count++}.mjs`)
    writeFileSync(path, text)
    return spec("module", { path })
  }
  it("changes returned fields and preserves omitted ones, including non-UTF-8 headers and 64-bit timestamps", async () => {
    const odd = record({ timestamp: 9_007_199_254_740_993n, headers: [{ key: Buffer.from([0xff]), value: null }] })
    const made = await kept([
      module(`export const transform = (r) => ({ ...r, value: r.value.toString() + "!", topic: "x" })`)
    ], odd)
    assert.deepStrictEqual({ ...made, value: made.value?.toString() }, { ...odd, value: "v!", topic: "x" })
  })
  it("may mutate the record and may be asynchronous", async () => {
    const made = await kept([
      module(
        `export const transform = async (r) => { r.headers.push({ key: "new", value: Buffer.from("1") }); r.key = null; return r }`
      )
    ])
    assert.isNull(made.key)
    assert.deepStrictEqual(headers(made).at(-1), ["new", "1"])
  })
  it("drops the record by returning null", async () => {
    assert.strictEqual((await run([module(`export const transform = () => null`)])).kind, "drop")
  })
  it("fails as retriable if its promise is still pending after a minute", async () => {
    const { waiting } = await Effect.runPromise(
      Effect.gen(function*() {
        const chain = yield* buildChain([module("export const transform = () => new Promise(() => {})")])
        const waiting = chain?.apply(record())
        yield* TestClock.adjust(60_000)
        return { waiting }
      }).pipe(Effect.provide(TestClock.layer()))
    )
    const late = await waiting
    assert.isTrue(late?.kind === "failed" && late.retriable && /did not complete within 60 s/.test(late.error.message))
  })
  it("produces a failed outcome when it throws, retriable if the error is marked so", async () => {
    const fatal = await run([module(`export const transform = () => { throw new TypeError("bad record") }`)])
    assert.deepInclude(fatal, { kind: "failed", retriable: false, transform: "t" })
    const again = await run([
      module(`export const transform = async () => { throw Object.assign(new Error("later"), { retriable: true }) }`)
    ])
    assert.isTrue(again.kind === "failed" && again.retriable)
    const strange = await run([module(`export const transform = () => 7`)])
    assert.isTrue(
      strange.kind === "failed" && /returned a number; expected a record or null/.test(strange.error.message)
    )
    const nothing = await run([module(`export const transform = () => {}`)])
    assert.isTrue(nothing.kind === "failed" && /returned nothing/.test(nothing.error.message))
  })
  it("fails if it returns an object that is not a record, instead of mirroring the original", async () => {
    for (
      const [result, what] of [
        ["Buffer.from('masked')", "bytes"],
        ["Promise.resolve(new Uint8Array(3))", "bytes"],
        ["[r]", "a list"],
        ["({ card: '****' })", "an object with no record field"],
        ["({ card: '****', timestamp: 5 })", "an object with unknown fields and no value"],
        ["Promise.resolve({ card: '****', key: 'k', offset: 1 })", "an object with unknown fields and no value"],
        ["new Map([['value', 'masked']])", "an object with no record field"]
      ] as const
    ) {
      const made = await run([module(`export const transform = (r) => ${result}`)])
      assert.strictEqual(
        made.kind === "failed" ? made.error.message : made.kind,
        `returned ${what}; expected a record or null`
      )
    }
  })
  it("may return only some fields of a record, or a record with additional fields", async () => {
    for (const result of ["{ timestamp: 5 }", "{ ...r, timestamp: 5, extra: 1 }"]) {
      const made = await kept([module(`export const transform = (r) => (${result})`)])
      assert.deepStrictEqual(made, record({ timestamp: 5n }))
    }
  })
  it("may return any thenable", async () => {
    const made = await kept([
      module("export const transform = (r) => ({ then: (done) => done({ ...r, value: 'masked' }) })")
    ])
    assert.strictEqual(made.value?.toString(), "masked")
  })
  it("fails only its record if it returns an invalid timestamp", async () => {
    for (const value of ["NaN", "1e30", "-Infinity", "undefined", `"now"`, "5n"]) {
      const made = await run([module(`export const transform = (r) => ({ ...r, timestamp: ${value} })`)])
      assert.isTrue(
        made.kind === "failed" && /as the timestamp; expected milliseconds/.test(made.error.message),
        value
      )
    }
  })
  it("receives a copy that it may modify and keep after the fetch buffer is reused", async () => {
    const chain = await Effect.runPromise(buildChain([
      module(
        `let last = null
         export const transform = (r) => {
           const before = last ?? r.value
           last = r.value
           const value = Buffer.from(before)
           r.value.fill(33, 0, 1)
           return { ...r, value }
         }`
      )
    ]))
    const value = Buffer.from("first")
    const first = record({ value })
    await chain?.apply(first)
    assert.strictEqual(value.toString(), "first")
    value.fill(0)
    const second = await chain?.apply(record({ value: Buffer.from("second") }))
    assert.strictEqual(second?.kind === "keep" ? second.record.value?.toString() : null, "!irst")
  })

  it("is rejected at startup with a clear error if its module is unusable", async () => {
    assert.match(await refused([module(`export const other = 1`)]), /exports no function named transform/)
    assert.match(await refused([spec("module", { path: join(folder, "missing.mjs") })]), /cannot be loaded/)
    assert.match(await refused([module("export const createTransform = () => {}")]), /must return { transform, close }/)
    assert.match(
      await refused([module("export const createTransform = () => Promise.reject(new Error('down'))")]),
      /cannot be opened: Error at t\d+\.mjs:1 \(the log has its message\)/
    )
  })

  it("is opened with its parameters, and closed after its calls are aborted", async () => {
    const path = module(`export const events = []
      export const createTransform = async ({ url }) => ({
        transform: (_, { signal }) => new Promise(() => signal.addEventListener("abort", () => events.push("aborted"))),
        close: () => events.push("closed " + url)
      })`).params.get("path") ?? ""
    const { chain, pending } = await Effect.runPromise(Effect.scoped(Effect.gen(function*() {
      const chain = (yield* openLaneChains([spec("module", { path, "params.url": "db" })]))()
      return { chain, pending: chain?.apply(record()) }
    })))
    assert.deepInclude(await pending, { kind: "failed", retriable: true })
    assert.deepInclude(await chain?.apply(record()), { kind: "failed", retriable: true })
    assert.deepStrictEqual((await import(path)).events, ["aborted", "closed db"])
  })
})
