import { assert, describe, it } from "@effect/vitest"
import {
  ClusterUnusable,
  FlowStopped,
  GuaranteeChanged,
  RequirementsUnmet,
  RestartRequested
} from "../../../../src/flow/errors.ts"
import { decideOnFailure, type FailureReaction } from "../../../../src/service/flowSupervisor.ts"
import { PackageUnavailable } from "../../../../src/util/lazyRequire.ts"

const what = "a reason"
const makeUnusable = (isOutage: boolean) => new ClusterUnusable({ end: "source", alias: "east", what, isOutage })

describe("decideOnFailure", () => {
  it.each<[name: string, error: unknown, byDefault: FailureReaction, whenWaiting: FailureReaction]>([
    ["a refusal", new FlowStopped({ what }), "await-operator", "await-operator"],
    ["a missing package", new PackageUnavailable({ what }), "await-operator", "await-operator"],
    ["another guarantee", new GuaranteeChanged({ what }), "change-guarantee", "change-guarantee"],
    ["a replay", new RestartRequested({ what }), "restart-at-once", "restart-at-once"],
    ["an outage", makeUnusable(true), "back-off", "await-cluster"],
    ["too few brokers", new RequirementsUnmet({ what }), "back-off", "await-cluster"],
    ["a rejected login", makeUnusable(false), "back-off", "back-off"],
    ["a defect", new TypeError(what), "back-off", "back-off"]
  ])("reacts to %s", (_, error, byDefault, whenWaiting) => {
    assert.strictEqual(decideOnFailure(error, {}), byDefault)
    assert.strictEqual(decideOnFailure(error, { waitsForClusters: true }), whenWaiting)
  })
})
