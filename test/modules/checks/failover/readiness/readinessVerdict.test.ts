import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import {
  applyCheck,
  readVerdict,
  toFailoverStatus
} from "../../../../../src/checks/failover/readiness/readinessVerdict.ts"
import { VerdictWriter } from "../../../../../src/checks/failover/readiness/verdictWriter.ts"
import { confirmFindings } from "../../../../../src/checks/failover/readiness/readinessWatch.ts"
import { planVerdict, VerdictRecord } from "../../../../../src/flow/state/storedVerdict.ts"

const NOWHERE = { topics: [], groups: [] }

const makeFinding = (code: string, name = "a", message = "m") => ({
  code,
  severity: "risk",
  subject: { kind: "group", name },
  message,
  records: null,
  remedies: [],
  outcome: "stops",
  allow: null
})

const makeVerdict = (findings, locations = NOWHERE) => ({ checkedAtMs: 1, groupsSyncedAtMs: 2, findings, locations })

const openWriter = () => {
  const records = new Map()
  const log = { characters: 0 }
  const write = (entries) =>
    Effect.sync(() => {
      for (const [key, value] of entries) {
        records.set(key, value)
        log.characters += value.length
      }
    })
  return { log, records, writer: new VerdictWriter({ cached: () => records, write }, "flow") }
}

describe("an earlier finding", () => {
  it.each([
    ["is cleared by a complete check", [], [], NOWHERE, false, false],
    ["survives a check that failed", [], ["step-failed"], null, false, true],
    ["survives a check during an outage", ["not-checked"], ["not-checked"], NOWHERE, true, true],
    ["survives a check that could read less", [], ["not-checked"], NOWHERE, false, true],
    ["is cleared although a part is never readable", ["not-checked"], ["not-checked"], NOWHERE, false, false]
  ])("%s", (_, before, now, locations, hasOutage, isKept) => {
    const verdict = makeVerdict(["user-missing", "lag-unknown", ...before].map((code) => makeFinding(code)))
    const check = { atMs: 9, findings: now.map((code) => makeFinding(code)), locations }
    const kept = isKept ? [{ ...makeFinding("user-missing"), foundAtMs: 1 }] : []
    assert.deepStrictEqual(applyCheck(verdict, check, hasOutage).findings, [...check.findings, ...kept])
  })
})

describe("the stored verdict", () => {
  it.effect("has these bytes, and a code of a later release counts too", () =>
    Effect.gen(function*() {
      const { records, writer } = openWriter()
      const verdict = makeVerdict([{ ...makeFinding("later"), foundAtMs: 0 }], {
        topics: [{ topic: "t", state: "mirroring", moved: false, readers: ["a"] }],
        groups: [{ group: "a", moved: false, topics: ["t"] }]
      })
      yield* writer.store(verdict)
      assert.deepStrictEqual([...records].map((record) => record.join(" ")), [
        `["verdict"] [{"code":"later","severity":"risk","subject":{"kind":"group","name":"a"},"message":"m","records":null,"remedies":[],"outcome":"stops","allow":null,"foundAtMs":0}]`,
        `["locations"] {"topics":[{"topic":"t","state":"mirroring","moved":false,"readers":["a"]}],"groups":[{"group":"a","moved":false,"topics":["t"]}]}`,
        `["leader-heartbeat"] {"atMs":0,"isCurrent":true,"checkedAtMs":1,"groupsSyncedAtMs":2}`
      ])
      assert.deepStrictEqual(readVerdict(records), verdict)
      assert.isFalse(toFailoverStatus(readVerdict(records), 0).ready)
    }))

  it.effect("is bounded, keeps every code, and counts what it leaves out", () =>
    Effect.gen(function*() {
      const { log, records, writer } = openWriter()
      const names = Array.from({ length: 30_000 }, (_, n) => `group-${n}`)
      const findings = [...names.map((name) => makeFinding("group-rereads", name)), makeFinding("user-missing")]
      const groups = names.map((group) => ({ group, moved: false, topics: ["t"] }))
      yield* writer.store(makeVerdict(findings, { topics: [], groups }))
      const stored = readVerdict(records).findings
      assert.isBelow(log.characters, 110_000)
      assert.strictEqual(stored.at(-1)?.code, "user-missing")
      assert.include(stored.at(-2)?.message, `${findings.length - (stored.length - 1)} more findings`)
    }))

  it.effect("follows a growing count within its budget, and a new finding at once", () =>
    Effect.gen(function*() {
      const { log, records, writer } = openWriter()
      const atCount = (n: number) => makeFinding("records-past-cut", "a", `${n} `.padEnd(10_000, "x"))
      for (let check = 0; check < 120; check++) {
        yield* writer.store(makeVerdict([atCount(check)]))
        yield* TestClock.adjust("30 seconds")
      }
      assert.isBelow(log.characters, 100_000)
      assert.isAbove(parseInt(readVerdict(records).findings[0]!.message), 100)
      yield* writer.store(makeVerdict([atCount(120), makeFinding("user-missing")]))
      assert.lengthOf(readVerdict(records).findings, 2)
    }))
})

it("a stored finding keeps its cause, and a field that a later release adds to it does no harm", () => {
  const finding = { ...makeFinding("lag-unknown"), cause: { cluster: "source", errorCode: 56 } }
  const [key, value] = VerdictRecord.make([], [finding])
  assert.strictEqual(
    value,
    `[{"code":"lag-unknown","severity":"risk","subject":{"kind":"group","name":"a"},"message":"m","records":null,` +
      `"remedies":[],"cause":{"cluster":"source","errorCode":56},"outcome":"stops","allow":null}]`
  )
  const later = value.replace(`"cause":{`, `"cause":{"rack":"a",`)
  assert.deepStrictEqual(readVerdict(new Map([[key, later]])).findings, [finding])
})

it("a warning is stored as a risk, and read as a warning", () => {
  const findings = [{ ...makeFinding("copy-starts-later"), severity: "warning" } as const, makeFinding("access-lost")]
  const [key, value] = planVerdict(findings)
  assert.notInclude(value, "warning")
  assert.deepStrictEqual(readVerdict(new Map([[key, value]])).findings, findings)
})

describe("a check with a new finding", () => {
  const toResult = (...names: ReadonlyArray<string>) => ({
    atMs: 0,
    findings: names.map((name) => makeFinding("target-topic-missing", name)),
    locations: { topics: [], groups: [] }
  })
  const listFound = Effect.fnUntraced(function*(results, { hasOutage = false, known = toResult() } = {}) {
    const check = Effect.sync(() => toResult(...results.shift()))
    const fiber = yield* Effect.forkChild(confirmFindings(check, known.findings, () => hasOutage))
    yield* TestClock.adjust("10 seconds")
    const { findings } = yield* Fiber.join(fiber)
    assert.isEmpty(results)
    return findings.map(({ subject }) => subject.name)
  })

  it.effect("is repeated, and only a finding that lasts is reported", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual(yield* listFound([["b"], []]), [])
      assert.deepStrictEqual(yield* listFound([["a"], ["a"]]), ["a"])
      assert.deepStrictEqual(yield* listFound([["a", "b"], ["a", "c"], ["a"]]), ["a"])
    }))

  it.effect("counts at the third attempt, even if each has other findings", () =>
    Effect.map(listFound([["a"], ["b"], ["c"]]), (found) => assert.deepStrictEqual(found, ["c"])))

  it.effect("counts at once during an outage, or if its findings are known", () =>
    Effect.gen(function*() {
      assert.deepStrictEqual(yield* listFound([["a"]], { hasOutage: true }), ["a"])
      assert.deepStrictEqual(yield* listFound([["a"]], { known: toResult("a", "b") }), ["a"])
    }))
})
