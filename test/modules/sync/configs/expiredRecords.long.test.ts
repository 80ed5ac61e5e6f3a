/** The control records of deleted topics and abandoned commands. */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { deleteTopic } from "../../../../src/kafka/admin/deleteTopic.ts"
import { OffsetMap } from "../../../../src/offsets/offsetMap.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { makeRecordExpiry } from "../../../../src/sync/configs/expiredRecords.ts"
import * as Records from "../../../kit/controlRecords.ts"
import { HOUR_MS, withJumpingClock } from "../../../kit/jumpingClock.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { listImports } from "../../../kit/imports.ts"
import { projectRoot } from "../../../kit/paths.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"

const deleteNamed = (cluster, name: string) => deleteTopic(cluster, { name, id: ZERO_UUID })

/** A flow has mirrored these topics, and has stopped. */
const makeWorld = Effect.fnUntraced(function*(names: ReadonlyArray<string>, prepare = (_: FlowWorld): void => {}) {
  const world = yield* makeFlowWorld({ "on.target.in.use": "fail" })
  prepare(world)
  const ids = new Map(names.map((name) => [name, world.east.createTopic(name).id]))
  for (const name of names) world.append(name, 0, "a")
  yield* world.runAs({}, { untilCaughtUp: true })
  const [source, target] = [yield* world.east.cluster("test"), yield* world.west.cluster("test")]
  const [sourceId, targetId] = [yield* source.clusterId, yield* target.clusterId]
  const controlLog = yield* makeControlLog({ target, flow: "flow", log: () => {} })
  const { flows: [flow] } = yield* world.config({ "topic.start": { late: "latest" } })
  const clusters = { source, target, targetAdmin: target, sourceId, targetId }
  const map = new OffsetMap(sourceId)
  const expire = makeRecordExpiry({ flow, clusters, controlLog, topics: () => [] })
  return {
    ...world,
    ...clusters,
    controlLog,
    ids,
    map,
    /** Checks once, and returns the keys that remain. */
    expire: Effect.map(Effect.andThen(expire(map), controlLog.read), (records) => [...records.keys()]),
    deleteBoth: (name: string) => Effect.andThen(deleteNamed(source, name), deleteNamed(target, `east.${name}`))
  }
})

describe("expired control records", () => {
  it.live(
    "a topic's records go an hour after both clusters have deleted it, unless something needs them",
    () =>
      withJumpingClock((jump) =>
        Effect.gen(function*() {
          const deleted = ["gone", "synced-deletion", "mapped", "halted", "granted", "late", "foreign", "flicker"]
          const world = yield* makeWorld([...deleted, "only-copy", "deselected"])
          const idOf = (name: string) => world.ids.get(name) ?? assert.fail(name)
          yield* Effect.forEach(deleted, world.deleteBoth)
          yield* deleteNamed(world.source, "only-copy")
          yield* deleteNamed(world.target, "east.deselected")
          const entry = { topicId: idOf("mapped"), partition: 0, done: [], targets: [] }
          world.map.add({ clusterId: world.sourceId, sources: [entry] })
          yield* world.controlLog.write([
            Records.SourceTopicRecord.tombstone(["synced-deletion", idOf("synced-deletion")]),
            Records.SourceTopicRecord.make(["foreign", idOf("foreign")], { suffix: "", cluster: "lost" }),
            Records.PauseRecord.make(["halted"], true),
            Records.CopiedAclRecord.make([JSON.stringify([2, 3, "east.granted", "User:app", "*", 3, 3])], true)
          ])
          const all = yield* world.expire
          jump(HOUR_MS / 2)
          world.east.createTopic("flicker")
          assert.sameMembers(yield* world.expire, all)

          yield* deleteNamed(world.source, "flicker")
          jump(HOUR_MS / 2)
          const words = ["gone", "synced-deletion"].flatMap((name) => [name, idOf(name)])
          const needed = all.filter((key) => !words.some((word) => key.includes(word)))
          assert.isBelow(needed.length, all.length)
          assert.sameMembers(yield* world.expire, needed)

          world.east.createTopic("gone")
          world.append("gone", 0, "b", "c")
          yield* world.runAs({ topics: ["gone"] }, { untilCaughtUp: true })
          assert.deepStrictEqual(world.values("east.gone"), ["b", "c"])
        }), { passes: true })
  )

  it.live("so do those of a target topic that existed before the flow, whether the flow took it or left it out", () =>
    withJumpingClock((jump) =>
      Effect.gen(function*() {
        const world = yield* makeWorld(["prepared", "occupied", "kept"], ({ west }) => {
          for (const name of ["prepared", "occupied", "kept"]) west.createTopic(`east.${name}`)
          for (const name of ["occupied", "kept"]) west.append(`east.${name}`, 0, [{ value: "other" }])
        })
        // A group may have a topic's name.
        const group = Records.LedgerGroupRecord.make(["prepared"], true)
        yield* world.controlLog.write([group])
        yield* Effect.forEach(["prepared", "occupied"], world.deleteBoth)
        const ownerships = (keys: ReadonlyArray<string>) => keys.filter(Records.OwnershipRecord.isKey)
        assert.lengthOf(ownerships(yield* world.expire), 3)
        jump(HOUR_MS)
        const keys = yield* world.expire
        assert.deepStrictEqual(keys.filter((key) => /prepared|occupied/.test(key)), [group[0]])
        assert.lengthOf(ownerships(keys), 1)
      }), { passes: true }))

  it("the service loads every kind that expires with its topic", () => {
    // Only a flow with schemas loads their sync, and only that writes their records.
    const entries = ["src/service/service.ts", "src/sync/schemas/flowSchemas.ts"]
    const loaded = new Set(entries.flatMap((entry) => [...listImports(projectRoot, entry)]))
    const defining = globSync("src/**/*.ts", { cwd: projectRoot })
      .filter((file) => readFileSync(join(projectRoot, file), "utf8").includes("withTopic(\""))
    assert.isNotEmpty(defining)
    assert.deepStrictEqual(defining.filter((file) => !loaded.has(file)), [])
  })

  it.live(
    "an abandoned command goes with the confirmations of departed processes",
    () =>
      withJumpingClock((jump) =>
        Effect.gen(function*() {
          const { controlLog, expire } = yield* makeWorld(["orders"])
          const before = yield* expire
          yield* controlLog.write([
            Records.PendingCommandRecord.make(["killed"], yield* Clock.currentTimeMillis),
            Records.ConfirmationRecord.make(["killed", "departed"], true)
          ])
          yield* expire
          jump(HOUR_MS)
          assert.lengthOf(yield* expire, before.length + 2)
          jump(HOUR_MS)
          assert.sameMembers(yield* expire, before)
        }), { passes: true })
  )
})
