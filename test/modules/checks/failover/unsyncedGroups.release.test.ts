/** A standby whose groups are not synced says so before the outage. */
import { inVirtualTime } from "../../../kit/virtualTime.ts"
import { assert, describe, it } from "vitest"
import { Effect, Logger } from "effect"
import { writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { loadConfig } from "../../../../src/config/load.ts"
import { startService } from "../../../../src/service/service.ts"
import { runWords } from "../../commands/operator.ts"
import { listCodes, makeRecoveryWorld, watchVerdict } from "../../commands/recoveryWorld.ts"

describe("a standby whose groups are not synced", () => {
  const UNSYNCED = { "sync.group.offsets.enabled": false, "emit.checkpoints.enabled": true }

  it("names them before the outage, and gives no time of a last sync", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...UNSYNCED, "failover.strict": false })
      const { failover, findings } = yield* (yield* watchVerdict(world))(true)
      assert.deepStrictEqual(listCodes({ findings }), ["groups-not-synced"])
      assert.include(findings[0].message, "app")
      assert.isNull(failover.groupsSyncedAt)
      assert.include(listCodes(yield* world.run("check")), "groups-not-synced")
      const forced = yield* world.run("promote --force")
      assert.deepStrictEqual(listCodes(forced).filter((code) => code === "groups-not-synced"), ["groups-not-synced"])
      assert.isNull(forced.flows[0].lastReport.groupsSyncedAt)
    })))

  it("names them with a MirrorMaker file that leaves group sync at its default", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], {}, 3)
      const file = join(dirname(world.config().path), "mm2.properties")
      const lines = [
        "clusters = east, west",
        `east.bootstrap.servers = ${world.east.bootstrap}`,
        `west.bootstrap.servers = ${world.west.bootstrap}`,
        "east->west.enabled = true",
        "replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy"
      ]
      writeFileSync(file, lines.join("\n"))
      const { err, out } = yield* runWords(["onceover", "check", file])
      assert.match(out, /\[groups-not-synced\].*group app/, out + err)
      const config = { ...yield* loadConfig(file, {}), http: null }
      const start = Effect.provide(startService(config, { untilCaughtUp: false }), Logger.layer([]))
      const { failover, findings } = yield* (yield* watchVerdict({ ...world, start }))(false)
      assert.include(listCodes({ findings }), "groups-not-synced")
      assert.isNull(failover.groupsSyncedAt)
    })))

  it("is ready if the file selects no group, and a planned promotion moves the groups without a finding", () =>
    inVirtualTime(Effect.gen(function*() {
      const world = yield* makeRecoveryWorld([], { ...UNSYNCED, "groups.exclude": ["app"] })
      const { findings } = yield* Effect.scoped(Effect.flatMap(watchVerdict(world), (verdict) => verdict(true)))
      assert.deepStrictEqual(findings, [])
      yield* world.configure({ "groups.exclude": [] })
      assert.deepStrictEqual(listCodes(yield* world.run("promote")), [])
    })))
})
