/** The report of `onceover check`, which lists all problems in one run. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { renderCheck } from "../../../src/cli/checkCommand.ts"
import { type CheckReport, checkService } from "../../../src/commands/check/check.ts"
import { load } from "../../kit/configFile.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"

const flow: CheckReport["flows"][number] = {
  name: "orders",
  enabled: true,
  source: "east",
  target: "west",
  mode: "share",
  groupId: "g",
  guarantee: { wanted: "exactly-once", effective: "exactly-once", binding: "ledger", reasons: ["kip-1289: not here"] },
  topics: [],
  rights: [],
  changes: [],
  runFindings: []
}

describe("onceover check", () => {
  it("explains rejected bindings only if the effective guarantee differs from the configured one", () => {
    const report = { ok: true, clusters: [], flows: [flow] }
    assert.notInclude(renderCheck(report), "kip-1289")
    const less = { ...flow, guarantee: { ...flow.guarantee, effective: "at-least-once" } }
    assert.include(renderCheck({ ...report, flows: [less] }), "kip-1289: not here")
  })

  it("does not say that every flow would run if one is disabled", () => {
    const text = renderCheck({ ok: true, clusters: [], flows: [flow, { ...flow, enabled: false }] })
    assert.match(text, /Every enabled flow would run.\n$/)
  })

  it.live("fails if no flow is enabled, as run does", () =>
    Effect.gen(function*() {
      const report = yield* (yield* makeFlowWorld()).check({ enabled: false })
      assert.isFalse(report.ok)
      assert.match(renderCheck(report), /No flow is enabled, so run would not start.\n$/)
    }))

  it.live("reports the problems of both clusters of a flow", () =>
    Effect.gen(function*() {
      const { config } = yield* load({
        clusters: { east: { "bootstrap.servers": "127.0.0.1:1" }, west: { "bootstrap.servers": "127.0.0.1:2" } },
        flows: [{ source: "east", target: "west" }]
      })
      if (config === null) throw new Error("the configuration is refused")
      const text = renderCheck(yield* checkService(config))
      assert.match(text, /^east +unreachable +0 +127\.0\.0\.1:1: connection refused/m)
      assert.match(text, /^west +unreachable +0 +127\.0\.0\.1:2: connection refused/m)
      assert.match(text, /\[broker-unusable\] the source "east" cannot be used/)
    }))
})
