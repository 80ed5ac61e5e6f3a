/** Another tool deletes the ACLs that the flow has copied. */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Logger } from "effect"
import { isDeny } from "../../../../src/sync/acls/acl.ts"
import { countRestoration } from "../../../../src/sync/acls/deletedCopies.ts"
import { promoteService } from "../../../../src/commands/promote/promote.ts"
import { readFindings } from "../../../../src/commands/readiness.ts"
import { CLUSTER_AUTHORIZATION_FAILED } from "../../../../src/kafka/wire/protocol/errorCodes.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { parseAcl } from "../../../kit/embedded/acls.ts"
import { applyProfiles } from "../../../kit/embedded/serviceProfile.ts"
import { makeAccessWorld, runAclCommand } from "./accessWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { RestoredAclsRecord } from "../../../../src/flow/state/acls.ts"

const READS = "ALLOW billing READ topic orders"
const ACLS = [READS, "ALLOW billing READ group billing", "ALLOW shop ALL topic ord*", "DENY shop DELETE topic orders"]
const ALL = { "sync.acls": "all", "standby.read.only": true, "failover.strict": true }

const makeWorld = Effect.fnUntraced(function*(flow: Plain = ALL) {
  const world = yield* makeAccessWorld(flow, ...ACLS)
  const { clusters, west } = world
  clusters.east.createTopic("fares")
  clusters.append("orders", 0, "a")
  yield* clusters.runAs({}, { untilCaughtUp: true })
  yield* world.sync()
  const config = yield* clusters.config({})
  /** Returns the findings about ACLs. */
  const force = Effect.fnUntraced(function*(request = {}) {
    const report = yield* promoteService(config, { flow: null, topics: null, force: true, dryRun: false, ...request })
    assert.isTrue(report.ok, JSON.stringify(report))
    return report.flows[0]!.findingDetails.filter(({ code }) => code.startsWith("acl-"))
  }, Effect.provide(Logger.layer([])))
  const whyNotReady = Effect.map(
    readFindings(config, config.flows[0]!),
    (findings) => findings.filter(({ outcome }) => outcome === "stops").map(({ code }) => code)
  )
  return { ...world, force, whyNotReady, listMissing: () => ACLS.filter((acl) => !west.has(acl)) }
})

itVirtual(
  "a target that does not let Kafka clients change ACLs is not said to have lost copies",
  () =>
    Effect.gen(function*() {
      const { assess, clusters, sync, west } = yield* makeAccessWorld({}, READS)
      applyProfiles(clusters.west, [{ acls: { isReadOnly: true } }], west)
      yield* clusters.runAs({}, { untilCaughtUp: true })
      const { problems } = yield* sync()
      assert.lengthOf(problems, 1)
      assert.match(problems[0]!.message, /does not let Kafka clients change ACLs.*set sync.topic.acls.enabled: false/)
      assert.notInclude((yield* assess()).map(({ code }) => code), "acl-copy-deleted")
      assert.isEmpty((yield* sync({ "sync.topic.acls.enabled": false })).problems)
    })
)

describe("a flow is not ready", () => {
  itVirtual("while a copy is missing in the default mode, whose sync does not stall", () =>
    Effect.gen(function*() {
      const { east, whyNotReady } = yield* makeWorld({ "failover.strict": true })
      east.add("ALLOW late READ topic orders")
      assert.include(yield* whyNotReady, "acl-copy-missing")
    }))

  itVirtual(
    "after a deletion and between repeated ones, but ready while a new ACL awaits its sync",
    () =>
      Effect.gen(function*() {
        const { east, force, listMissing, sync, west, whyNotReady } = yield* makeWorld()
        east.add("ALLOW late READ topic orders")
        assert.deepStrictEqual(yield* whyNotReady, [])
        yield* sync()
        west.stored.clear()
        assert.deepStrictEqual(yield* whyNotReady, ["acl-copy-deleted"])
        yield* sync()
        assert.deepStrictEqual(yield* whyNotReady, [])
        west.stored.clear()
        yield* sync()
        assert.deepStrictEqual([listMissing(), yield* whyNotReady], [[], ["acl-copy-deleted"]])
        assert.include((yield* force())[0]!.message, "keeps deleting")
      })
  )

  itVirtual(
    "for an hour by the time of day, which a leader on another machine knows too",
    () =>
      Effect.gen(function*() {
        const { sync, west, whyNotReady } = yield* makeWorld()
        for (let deletion = 0; deletion < 2; deletion++) {
          west.stored.clear()
          yield* sync()
        }
        const clock = yield* Clock.Clock
        const currentTimeMillis = Effect.map(clock.currentTimeMillis, (ms) => ms + 3_600_000)
        yield* Effect.provideService(sync(), Clock.Clock, Object.assign(Object.create(clock), { currentTimeMillis }))
        assert.isEmpty(yield* whyNotReady)
      })
  )

  itVirtual("while the target rejects a revocation, which makes each pass partial", () =>
    Effect.gen(function*() {
      const { east, sync, west } = yield* makeAccessWorld(ALL, READS)
      assert.isFalse((yield* sync()).isPartial)
      east.remove(READS)
      west.reject = () => CLUSTER_AUTHORIZATION_FAILED
      assert.isTrue((yield* sync()).isPartial)
    }))

  it("until an hour has passed without a deletion", () => {
    const stored = [
      `["acls-restored"]`,
      `{"passes":1,"atMs":5,"example":"ALLOW User:billing from * to READ topic orders"}`
    ] as const
    const [records, restored] = [new Map([stored]), [parseAcl(READS)]]
    assert.deepStrictEqual(countRestoration(new Map(), restored, 5), [stored])
    assert.deepStrictEqual(countRestoration(records, [], 3_600_004), [])
    assert.deepStrictEqual(countRestoration(records, [], 3_600_005), [RestoredAclsRecord.tombstone([])])
    assert.include(countRestoration(records, restored, 3_600_004)[0]![1], `"passes":2`)
    assert.include(countRestoration(records, restored, 3_600_005)[0]![1], `"passes":1`)
  })
})

describe("promote --force", () => {
  itVirtual("restores the copies without the source's ACLs, but not in a dry run", () =>
    Effect.gen(function*() {
      const { east, force, listMissing, west } = yield* makeWorld()
      east.stored.clear()
      west.stored.clear()
      assert.deepStrictEqual([(yield* force({ dryRun: true }))[0]?.code, west.list()], ["acl-copy-missing", []])
      assert.include((yield* force())[0]!.message, "promote has restored")
      assert.deepStrictEqual([listMissing(), west.allows("shop WRITE topic orders")], [[], true])
    }))

  itVirtual("does not undo a revocation on the new primary", () =>
    Effect.gen(function*() {
      const { force, west } = yield* makeWorld()
      assert.isEmpty(yield* force({ topics: ["orders"] }))
      west.stored.clear()
      assert.deepStrictEqual([(yield* force())[0]?.code, west.list()], ["acl-copy-missing", []])
    }))

  itVirtual("restores no ALLOW without its DENY, and prints the commands for both", () =>
    Effect.gen(function*() {
      const { force, listMissing, west } = yield* makeWorld({ "sync.acls": "all" })
      west.stored.clear()
      west.reject = (acl) => isDeny(acl) ? CLUSTER_AUTHORIZATION_FAILED : 0
      const { remedies } = (yield* force()).find(({ code }) => code === "acl-copy-missing")!
      assert.deepStrictEqual(listMissing(), ACLS.slice(2))
      for (const { command } of remedies) runAclCommand({ west }, command!)
      assert.isEmpty(listMissing())
    }))

  itVirtual("only names the copies of the default mode, whose originals may be revoked", () =>
    Effect.gen(function*() {
      const { force, west } = yield* makeWorld({})
      west.remove(READS)
      assert.include((yield* force())[0]!.message, "ALLOW User:billing")
      assert.isFalse(west.has(READS))
    }))
})
