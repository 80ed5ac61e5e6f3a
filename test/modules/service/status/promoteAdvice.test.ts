/** Advice names `promote` for every flow that the command accepts, and for no other. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { retireFlow } from "../../../../src/commands/operate/retire.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"

const NO_SYNCS = { "sync.group.offsets.enabled": false, "sync.topic.acls.enabled": false }

const mirrorOnce = Effect.fnUntraced(function*(settings: Plain) {
  const world = yield* makeFlowWorld({ "group.protocol": "consumer", ...settings })
  world.east.createTopic("a")
  world.append("a", 0, "1")
  yield* world.runAs({}, { untilCaughtUp: true })
  return world
})

const listRunFindings = (world: FlowWorld, settings: Plain = {}) =>
  Effect.map(world.check(settings), ({ flows }) => flows[0]!.runFindings)

describe.each<[string, Plain, boolean]>([
  ["a flow that only syncs no groups or ACLs", NO_SYNCS, true],
  ["a flow with failover.enabled: false", { "failover.enabled": false }, false]
])("whether promote is named to %s", (_, settings, isNamed) => {
  const assertAdvice = (findings, code: string): void => {
    const finding = findings.find((one) => one.code === code)
    assert.isDefined(finding, JSON.stringify(findings))
    assert.strictEqual(JSON.stringify(finding.remedies).includes("promote"), isNamed)
  }

  itVirtual("when its source is replaced", () =>
    Effect.gen(function*() {
      const world = yield* mirrorOnce(settings)
      world.east.state.clusterId = "rebuilt"
      assertAdvice(yield* listRunFindings(world), "source-cluster-changed")
    }))

  itVirtual("when it is retired", () =>
    Effect.gen(function*() {
      const world = yield* mirrorOnce(settings)
      const report = yield* retireFlow(yield* world.config({}), { command: "retire", flow: "flow", yes: false })
      assertAdvice(report.findingDetails, isNamed ? "retired-unpromoted" : "retired-unmirrored")
    }))

  itVirtual("when a new group is to skip its backlog", () =>
    Effect.gen(function*() {
      const world = yield* mirrorOnce(settings)
      const findings = yield* listRunFindings(world, { "auto.offset.reset": "latest", "group.id": "second" })
      assertAdvice(findings, "start-ignored")
    }))

  itVirtual("when the target overwrites the timestamps, as the source does", () =>
    Effect.gen(function*() {
      const world = yield* mirrorOnce(settings)
      world.east.configure("topic", "a", { "message.timestamp.type": "LogAppendTime" })
      world.west.configure("topic", "east.a", { "message.timestamp.type": "LogAppendTime" })
      assertAdvice(yield* listRunFindings(world), "timestamps-not-kept")
    }))
})
