import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { findCentres, isCollecting } from "../../../src/config/purpose.ts"
import { load } from "../../kit/configFile.ts"

const loadFlow = (settings) =>
  load({
    clusters: { east: { "bootstrap.servers": "east:9092" }, west: { "bootstrap.servers": "west:9092" } },
    flows: [{ source: "east", target: "west", partitioning: "key", ...settings }]
  })

it.effect("a flow that places by key prepares no failover, and syncs neither groups nor ACLs", () =>
  Effect.gen(function*() {
    const [flow] = (yield* loadFlow({})).config.flows
    assert.deepStrictEqual(
      [flow.isFailoverEnabled, flow.offsets.syncGroups, flow.control.syncAcls],
      [false, false, false]
    )
  }))

for (
  const [key, value] of Object.entries({
    "offsets": "equal",
    "failover.enabled": true,
    "sync.group.offsets.enabled": true,
    "emit.checkpoints.enabled": true,
    "emit.offset-syncs.enabled": true
  })
) {
  it.effect(`placing by key is refused with ${key}: ${value}`, () =>
    Effect.gen(function*() {
      const { config, lines } = yield* loadFlow({ [key]: value })
      assert.isNull(config)
      assert.include(lines.join("\n"), `flows[0].${key} cannot be combined with partitioning: key`)
    }))
}

it.effect("placing by key makes the source a site only together with failover.enabled: false", () =>
  Effect.gen(function*() {
    const { flows } = (yield* loadFlow({})).config
    assert.isFalse(isCollecting(flows[0]))
    assert.isEmpty(findCentres(flows))
    assert.deepStrictEqual([...findCentres((yield* loadFlow({ "failover.enabled": false })).config.flows)], ["west"])
  }))

it.effect.each([{ "standby.read.only": true }, { "sync.acls": "all" }])(
  "the conflict of %j with placing by key names the setting that the file has",
  (settings) =>
    Effect.gen(function*() {
      const { lines } = yield* loadFlow({ "replication.policy": "identity", ...settings })
      assert.include(lines.join("\n"), "but partitioning: key rules out a failover")
      assert.notInclude(lines.join("\n"), "failover.enabled")
    })
)
