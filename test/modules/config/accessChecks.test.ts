import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { load, type Plain } from "../../kit/configFile.ts"

const loadFlows = (...flows: ReadonlyArray<Plain>) =>
  load({
    clusters: { east: { "bootstrap.servers": "east:9092" }, west: { "bootstrap.servers": "west:9092" } },
    flows: flows.map((flow) => ({ source: "east", target: "west", "replication.policy": "identity", ...flow }))
  })

describe("the access settings", () => {
  it.effect.each<readonly [Plain, RegExp]>([
    [{ "sync.acls": "all", "replication.policy": "default" }, /set replication.policy: identity/],
    [{ "sync.acls": "all", "topic.mapping": { a: "b" } }, /remove topic.mapping/],
    [{ "sync.acls": "all", "sync.topic.acls.enabled": false }, /remove one of them/],
    [{ "acls.principal.mapping": { "User:a": "User:c", "User:b": "User:c" } }, /maps several principals/],
    [{ "acls.principal.mapping": { "User:a": "User:*" } }, /not a valid name/],
    [{ "acls.principal.mapping": { alice: "User:a" } }, /not a valid name/]
  ])(
    "refuse %j",
    ([settings, message]) => Effect.map(loadFlows(settings), ({ lines }) => assert.match(lines.join(), message))
  )

  it.effect("refuse a read-only standby only if a topic is mirrored both ways", () =>
    Effect.gen(function*() {
      const withBack = (topic: string) =>
        loadFlows(
          { topics: ["shop\\..*"], "standby.read.only": true },
          { source: "west", target: "east", topics: [topic] }
        )
      assert.match((yield* withBack("shop.orders")).lines.join(), /mirrors the same topics back/)
      assert.isTrue((yield* withBack("clicks")).config?.flows[0]?.control.isStandbyReadOnly)
    }))
})
