/** With default settings, the flow revokes what it has granted. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { planGroupMove, planGroupReturn } from "../../../../src/flow/state/flowCommands.ts"
import { describeFinding } from "../../../../src/flow/findings/finding.ts"
import { parseAcl } from "../../../kit/embedded/acls.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import { makeAccessWorld } from "./accessWorld.ts"

const READS = "ALLOW billing READ topic orders"

const makeWorld = Effect.gen(function*() {
  const world = yield* makeAccessWorld({}, READS, "ALLOW audit READ topic *")
  const { clusters, sync, west } = world
  clusters.east.createTopic("news")
  clusters.append("orders", 0, "a")
  west.add("ALLOW local READ topic orders")
  yield* clusters.runAs({}, { untilCaughtUp: true })
  yield* sync()
  const readers = () => ["audit", "billing", "local"].filter((user) => west.allows(`${user} READ topic orders`)).join()
  assert.strictEqual(readers(), "audit,billing,local")
  return { ...world, readers }
})

itVirtual("a revoked READ ends on the copy, and the target's own ACLs stay", () =>
  Effect.gen(function*() {
    const { east, readers, sync } = yield* makeWorld
    east.change("remove", parseAcl(READS))
    yield* sync()
    assert.strictEqual(readers(), "audit,local")
  }))

itVirtual("the copy of a deleted topic keeps its readers until the source revokes them", () =>
  Effect.gen(function*() {
    const { clusters, east, readers, sync } = yield* makeWorld
    yield* removeTopic(clusters.east, "orders")
    yield* sync()
    assert.strictEqual(readers(), "audit,billing,local")
    east.change("remove", parseAcl(READS))
    yield* sync()
    assert.strictEqual(readers(), "audit,local")
  }))

itVirtual.each(["topics", "all"])(
  "a group that has moved ahead of its topic keeps its access, and no one else does (%s)",
  (mode) =>
    Effect.gen(function*() {
      const onGroup = "ALLOW billing READ group billing"
      const acls = [READS, onGroup, "ALLOW audit READ topic orders", "ALLOW audit READ group audit"]
      const { assess, clusters, east, sync, west } = yield* makeAccessWorld({ "sync.acls": mode }, ...acls)
      if (mode === "topics") west.add(onGroup)
      clusters.append("orders", 0, "a")
      yield* clusters.runAs({}, { untilCaughtUp: true })
      yield* sync()
      const controlLog = yield* makeControlLog({
        target: yield* clusters.west.cluster("test"),
        flow: "flow",
        log: () => {}
      })
      yield* controlLog.write([planGroupMove(yield* controlLog.read, "billing", "orders", [])])
      east.remove(...acls)
      assert.match((yield* sync()).notes.map(describeFinding).join(), /User:billing.* is kept although.*kafka-acls/)
      assert.deepStrictEqual(acls.filter((acl) => west.has(acl)), [READS, onGroup])
      assert.isEmpty((yield* assess()).filter(({ code }) => code === "access-too-wide"))

      yield* controlLog.write(planGroupReturn(yield* controlLog.read, new Set(["billing"])))
      yield* sync()
      assert.isFalse(west.has(READS))
    })
)
