import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { flowOf, loadFlow, type Plain } from "../../kit/configFile.ts"

const NO_SYNCS = { "sync.group.offsets.enabled": false, "sync.topic.acls.enabled": false }

describe("failover.enabled", () => {
  it.effect.each<readonly [Plain, boolean]>([
    [{}, true],
    [NO_SYNCS, false],
    [{ "sync.group.offsets.enabled": false }, true],
    [{ "sync.topic.acls.enabled": false }, true],
    [{ ...NO_SYNCS, "emit.checkpoints.enabled": true }, true],
    [{ ...NO_SYNCS, "replication.policy": "identity" }, true],
    [{ ...NO_SYNCS, "standby.read.only": true }, true],
    [{ ...NO_SYNCS, "failover.enabled": true }, true],
    [{ "failover.enabled": false, "replication.policy": "identity" }, false]
  ])(
    "with %j is %s",
    ([settings, expected]) =>
      Effect.map(loadFlow(settings), (loaded) => assert.strictEqual(flowOf(loaded).isFailoverEnabled, expected))
  )

  it.effect.each([false, "False"])(
    "of %j turns off the syncs that the file does not ask for",
    (off) =>
      Effect.gen(function*() {
        const plain = flowOf(yield* loadFlow({ "failover.enabled": off }))
        assert.deepStrictEqual([plain.offsets.syncGroups, plain.control.syncAcls], [false, false])
        const withAcls = flowOf(yield* loadFlow({ "failover.enabled": off, "sync.topic.acls.enabled": true }))
        assert.deepStrictEqual([withAcls.offsets.syncGroups, withAcls.control.syncAcls], [false, true])
      })
  )

  it.effect.each<Plain>([{ "standby.read.only": true }, { "sync.acls": "all" }])(
    "of false conflicts with %j",
    (settings) =>
      Effect.map(
        loadFlow({ "failover.enabled": false, "replication.policy": "identity", ...settings }),
        ({ lines }) => assert.match(lines.join(), /but failover.enabled: false rules out a failover/)
      )
  )
})
