import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { Effect, Metric } from "effect"
import { assert, it } from "vitest"
import { omitIfFailoverDisabled } from "../../../../src/checks/failover/unplanned.ts"
import { renderCheck } from "../../../../src/cli/checkCommand.ts"
import { renderStatus } from "../../../../src/cli/statusCommand.ts"
import { aboutFlow, makeFinding } from "../../../../src/flow/findings/finding.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { makeRecoveryWorld } from "../../commands/recoveryWorld.ts"

const LEFT_OUT = ["user-missing", "access-lost", "group-rereads", "groups-left-behind"]
const KEPT = ["copy-unprotected", "target-without-acls", "source-gap-passed", "not-checked"]

const listCodes = (isFailoverEnabled: boolean) => {
  const findings = [...LEFT_OUT, ...KEPT].map((code) => makeFinding(code, aboutFlow("flow"), code))
  return omitIfFailoverDisabled({ isFailoverEnabled }, findings).map(({ code }) => code)
}

it("a flow that only collects records keeps the findings about what exposes or loses records, or is unknown", () => {
  assert.sameMembers(listCodes(false), KEPT)
})

it("a flow whose applications may move keeps every finding", () => {
  assert.sameMembers(listCodes(true), [...LEFT_OUT, ...KEPT])
})

const MERGING = {
  "replication.policy": "default",
  "sync.group.offsets.enabled": false,
  "sync.topic.acls.enabled": false,
  "emit.checkpoints.enabled": false,
  transforms: "merge",
  "transforms.merge.type": "RegexRouter",
  "transforms.merge.regex": ".*",
  "transforms.merge.replacement": "all"
}

it.each([["inferred", {}], ["written", { "failover.enabled": false }]])(
  "no screen or metric judges a failover if failover.enabled is %s as false",
  (_, settings) =>
    inVirtualTime(
      Effect.gen(function*() {
        const world = yield* makeRecoveryWorld(["invoices"], { ...MERGING, ...settings })
        const { status } = yield* world.start
        yield* Effect.sleep("60 seconds")
        const document = yield* status
        assert.deepInclude(document.flows[0].summary, { causes: [] })
        assert.include(document.flows[0].summary.loss, { severity: "ok" })
        for (const screen of [renderStatus(document), renderCheck((yield* world.run("check")).json)]) {
          assert.notMatch(screen, /failover|fail over|NOT ready/)
        }
        // The alert rules recognize such a flow by the second metric.
        assert.notMatch(yield* prometheusText, /^onceover_failover_ready/m)
        assert.match(yield* prometheusText, /^onceover_cluster_is_site\{.*"west".*\} 0$/m)
      }).pipe(Effect.provideService(Metric.MetricRegistry, new Map()))
    )
)
