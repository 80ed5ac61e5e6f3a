/** Where the groups that lag among MirrorMaker 2's copies resume after a take-over. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { renderOffsets } from "../../../../src/cli/offsetsCommand.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { checkpointRecord } from "../../../../src/sync/mirrormaker/formats.ts"
import { importMm2Offsets } from "../../../../src/sync/mirrormaker/importOffsets.ts"
import { listCodes, makeRecoveryWorld, watchVerdict } from "../../commands/recoveryWorld.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { commitOffset } from "../../../kit/embedded/model/groupOffsets.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

const STORE = { source: "east", target: "west", offsetsTopic: "mm2-offsets.east.internal", workerGroup: "east-mm2" }
const CHECKPOINTS = "east.checkpoints.internal"

/** East has "trips" with a to j. MirrorMaker has mirrored a to h as `copies`, which may repeat or change them. */
const makeWorld = Effect.fnUntraced(function*(copies = "abcdefgh", settings: Plain = {}) {
  const world = yield* makeRecoveryWorld([], { topics: ["trips"], "group.protocol": "consumer", ...settings })
  const { east, west } = world
  const startMs = (yield* Effect.clockWith((clock) => clock.currentTimeMillis)) - 1_000
  const toRecords = (letters: string) =>
    letters.split("").map((value) => ({ value, timestampMs: startMs + value.toLowerCase().charCodeAt(0) }))
  for (const [cluster, letters] of [[east, "abcdefghij"], [west, copies]] as const) {
    cluster.createTopic("trips")
    for (const record of toRecords(letters)) cluster.append("trips", 0, [record])
  }
  for (const topic of [STORE.offsetsTopic, CHECKPOINTS]) west.createTopic(topic)
  const flush = (partition: number, offset: number) => {
    const key = JSON.stringify(["MirrorSourceConnector", { cluster: "east", partition, topic: "trips" }])
    west.append(STORE.offsetsTopic, 0, [{ key, value: JSON.stringify({ offset }) }])
  }
  flush(0, 7)
  const commit = Effect.fnUntraced(function*(cluster: typeof east, group: string, offset: number, partition = 0) {
    const client = yield* cluster.cluster("tool")
    yield* alterGroupOffsets(client, group, "consumer", [{ topic: "trips", partition, offset, metadata: "" }])
  })
  const checkpoint = (group: string, upstream: number, downstream: number, partition = 0) =>
    west.append(CHECKPOINTS, 0, [
      checkpointRecord({ group, topic: "trips", partition, upstream, downstream, metadata: "" })
    ])
  const warnings: Array<string> = []
  const logger = Logger.layer([Logger.make(({ message }) => void warnings.push(String(message)))])
  const importOffsets = Effect.gen(function*() {
    const { deferred } = yield* Effect.provide(importMm2Offsets(world.config(), [STORE]), logger)
    assert.deepStrictEqual(deferred, [])
  })
  return {
    ...world,
    warnings,
    flush,
    commit,
    checkpoint,
    /** The group is at `upstream` on east, and MirrorMaker has synced that as `downstream`. */
    sync: Effect.fnUntraced(function*(group: string, upstream: number, downstream: number) {
      yield* commit(east, group, upstream)
      checkpoint(group, upstream, downstream)
      yield* commit(west, group, downstream)
    }),
    importOffsets,
    takeOver: Effect.andThen(importOffsets, world.catchUp)
  }
})

const listGroupCodes = (report) => listCodes(report).filter((code: string) => /^(group|unread)-/.test(code))

describe("a group that lags among MirrorMaker's copies", () => {
  for (const mode of ["consumer", "share"]) {
    itVirtual(
      `resumes exactly, whether it was synced, checkpointed or neither (${mode} mode)`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeWorld("abcdefgh", { "group.protocol": mode })
          yield* world.sync("synced", 5, 3)
          yield* world.commit(world.east, "checkpointed", 3)
          world.checkpoint("checkpointed", 3, 1)
          yield* world.commit(world.east, "neither", 7)
          yield* world.commit(world.east, "unstarted", 0)
          yield* world.takeOver
          assert.isEmpty(listGroupCodes(yield* world.run("promote")))
          assert.deepStrictEqual(
            ["synced", "checkpointed", "neither", "unstarted"].map((group) => world.west.unread(group, "trips")),
            ["fghij", "defghij", "hij", "abcdefghij"]
          )
        })
    )
  }

  itVirtual(
    "lacks no record if the target's retention has deleted only those that it has read",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* world.sync("slow", 5, 3)
        world.west.expireBefore("trips", "c")
        yield* world.takeOver
        assert.isEmpty(listGroupCodes(yield* world.run("promote --dry-run --allow copies-deleted")))
      })
  )

  itVirtual("keeps its offset among the duplicates of a MirrorMaker that was killed", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld("abcdecdefgh")
      yield* world.sync("slow", 3, 6)
      yield* world.takeOver
      assert.isEmpty(listGroupCodes(yield* world.run("promote --allow differences")))
      assert.strictEqual(world.west.unread("slow", "trips"), "defghij")
    }))

  itVirtual(
    "is synced although it has once run on the target, unless its consumer has made the last commit there",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const { east, west } = world
        for (const group of ["failed-back", "second-site"]) {
          yield* world.sync(group, 5, 3)
          west.state.groups.get(group)!.protocolType = "consumer"
        }
        const own = { topic: "trips", partition: 0, offset: 3, metadata: "", leaderEpoch: 0 }
        commitOffset(west.state.groups.get("second-site")!, own)
        yield* world.takeOver
        for (const group of ["failed-back", "second-site"]) yield* world.commit(east, group, 9)
        yield* world.catchUp
        assert.deepStrictEqual(
          [west.unread("failed-back", "trips"), west.unread("second-site", "trips")],
          ["j", "defghij"]
        )
      })
  )

  itVirtual("is not moved back, and is not ahead, when it reads on", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.sync("slow", 3, 2)
      yield* world.takeOver
      yield* world.commit(world.east, "slow", 6)
      yield* world.run("offsets translate --group slow --commit --rewind")
      assert.deepStrictEqual(listGroupCodes(yield* world.run("promote --allow group-rereads")), ["group-rereads"])
      assert.strictEqual(world.west.unread("slow", "trips"), "efghij")
    }))

  itVirtual.each([["MirrorMaker has synced too late an offset", false], ["it was reset on the source", true]] as const)(
    "is ahead, and is rewound to its next record, if %s",
    ([, wasReset]) =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* world.sync("slow", wasReset ? 6 : 2, 6)
        yield* world.commit(world.east, "slow", 2)
        yield* world.takeOver
        const finding = (yield* world.run("promote", 1)).find("group-ahead", "slow")
        assert.strictEqual(finding.records, 4)
        yield* world.follow(finding)
        yield* world.run("promote")
        assert.strictEqual(world.west.unread("slow", "trips"), "cdefghij")
      })
  )

  itVirtual("leaves the flow ready, and resumes exactly after a forced failover", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.sync("slow", 5, 3)
      yield* world.takeOver
      const ready = yield* Effect.scoped(Effect.flatMap(watchVerdict(world), (until) => until(true)))
      assert.isEmpty(listGroupCodes(ready))
      assert.isEmpty(listGroupCodes(yield* world.run("promote --force")))
      assert.strictEqual(world.west.unread("slow", "trips"), "fghij")
    }))

  itVirtual(
    "gets no unchecked checkpoint, but a warning, once the search has used up its time",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const partitions = Array.from({ length: 100 }, (_, partition) => partition)
        for (const cluster of [world.east, world.west]) cluster.grow("trips", partitions.length)
        for (const partition of partitions.slice(1)) {
          const records = ["a", "b", "c"].map((value, timestampMs) => ({ value, timestampMs }))
          for (const cluster of [world.east, world.west]) cluster.append("trips", partition, records)
          world.flush(partition, 2)
          world.checkpoint("slow", 2, 1, partition)
          yield* world.commit(world.east, "slow", 2, partition)
        }
        // Only the search fetches so little.
        world.east.faults(({ apiName, request }) =>
          apiName === "Fetch" && request.maxBytes === 16 * 1024
            ? { kind: "delay", requestMs: 0, responseMs: 15_000 }
            : null
        )
        yield* world.importOffsets
        world.east.faults(() => null)
        assert.match(world.warnings.join("\n"), /could not find where the groups that lag in trips-/)
        yield* world.catchUp
        const { offsets } = world.west.state.groups.get("slow")!
        assert.sameMembers([...new Set(offsets.values().map(({ offset }) => offset))], [0, 2])
        assert.strictEqual(offsets.size, partitions.length - 1)
      })
  )

  itVirtual(
    "skips nothing with too late a checkpoint if the target sets its own timestamps",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld("")
        world.west.configure("topic", "trips", { "message.timestamp.type": "LogAppendTime" })
        for (const value of "abcdefgh") world.west.append("trips", 0, [{ value }])
        for (const group of ["checkpointed", "neither"]) yield* world.commit(world.east, group, 3)
        world.checkpoint("checkpointed", 3, 6)
        yield* world.takeOver
        for (const group of ["checkpointed", "neither"]) assert.include(world.west.unread(group, "trips"), "defghij")
        assert.match(world.warnings.join("\n"), /could not find where the groups that lag in trips-0/)
      })
  )

  itVirtual("skips nothing if it is reset after the take-over", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.sync("slow", 6, 5)
      yield* world.takeOver
      yield* world.commit(world.east, "slow", 2)
      yield* world.run("promote --allow group-rereads")
      assert.include(world.west.unread("slow", "trips"), "cdefghij")
    }))
})

describe("a group that lags among copies that a transform has changed", () => {
  const makeMaskedWorld = makeWorld("ABCDEFGH", {
    transforms: "bare",
    "transforms.bare.type": "DropHeaders",
    "transforms.bare.headers": "trace"
  })
  const PROMOTE = "promote --allow group-rereads --allow contents-differ"

  itVirtual("gets a checkpoint that the timestamps confirm", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld
      yield* world.sync("synced", 5, 4)
      yield* world.commit(world.east, "checkpointed", 3)
      world.checkpoint("checkpointed", 3, 2)
      yield* world.takeOver
      assert.notMatch(world.warnings.join("\n"), /groups that lag/)
      assert.notInclude(listCodes(yield* world.run(PROMOTE)), "group-ahead")
      assert.strictEqual(world.west.unread("synced", "trips"), "EFGHij")
      assert.strictEqual(world.west.unread("checkpointed", "trips"), "CDEFGHij")
    }))

  itVirtual("does not get a checkpoint that the timestamps refute", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld
      yield* world.commit(world.east, "slow", 3)
      world.checkpoint("slow", 3, 6)
      yield* world.takeOver
      yield* world.run(PROMOTE)
      assert.strictEqual(world.west.unread("slow", "trips"), "DEFGHij")
    }))

  itVirtual(
    "keeps its offset without a checkpoint, which is reported until it has caught up",
    () =>
      Effect.gen(function*() {
        const world = yield* makeMaskedWorld
        yield* world.commit(world.east, "slow", 5)
        yield* world.commit(world.west, "slow", 4)
        yield* world.takeOver
        const { json: rows } = yield* world.run("offsets translate --group slow --commit --rewind")
        assert.include(rows[0], { committed: 4, unverified: true })
        assert.match(renderOffsets(rows, false), /4 +kept: .* could not be checked.* catch up on the source/)
        assert.strictEqual(world.west.unread("slow", "trips"), "EFGHij")
        assert.sameMembers(listGroupCodes(yield* world.run(PROMOTE, 1)), ["group-rereads", "group-unverified"])
        yield* world.commit(world.east, "slow", 9)
        assert.isEmpty(listGroupCodes(yield* world.run(PROMOTE)))
      })
  )

  itVirtual("is still ahead if its offset is past all of those copies", () =>
    Effect.gen(function*() {
      const world = yield* makeMaskedWorld
      yield* world.commit(world.east, "slow", 5)
      yield* world.commit(world.west, "slow", 8)
      yield* world.takeOver
      assert.include(listCodes(yield* world.run(PROMOTE, 1)), "group-ahead")
    }))
})

describe("a group that lags in a copy of a two-way mirror", () => {
  const BACK = { source: "west", target: "east", offsetsTopic: "mm2-offsets.west.internal", workerGroup: "west-mm2" }

  /** West has "orders" with `originals`, of which MirrorMaker has mirrored eight. Group "app" on east is at `position`. */
  const takeOver = Effect.fnUntraced(function*(copies: string, position: number, originals = "abcdefghij") {
    const world = yield* makeRecoveryWorld([], { "replication.policy": "default" })
    const { east, west } = world
    const startMs = (yield* Effect.clockWith((clock) => clock.currentTimeMillis)) - 1_000
    for (const [cluster, topic, letters] of [[west, "orders", originals], [east, "west.orders", copies]] as const) {
      cluster.createTopic(topic)
      for (const value of letters) cluster.append(topic, 0, [{ value, timestampMs: startMs + value.charCodeAt(0) }])
    }
    east.createTopic(BACK.offsetsTopic)
    const key = JSON.stringify(["MirrorSourceConnector", { cluster: "west", partition: 0, topic: "orders" }])
    east.append(BACK.offsetsTopic, 0, [{ key, value: JSON.stringify({ offset: 7 }) }])
    const tool = yield* east.cluster("tool")
    const commit = (offset: number) =>
      alterGroupOffsets(tool, "app", "consumer", [{ topic: "west.orders", partition: 0, offset, metadata: "" }])
    yield* commit(position)
    yield* world.addOppositeFlow
    yield* importMm2Offsets(world.config(), [BACK])
    yield* world.catchUp
    return { ...world, commit }
  })

  itVirtual.each(["promote --to west", "promote --to west --force"])(
    "resumes at its next record in the original after %s",
    (line) =>
      Effect.gen(function*() {
        const world = yield* takeOver("abcdefgh", 5)
        const { groups } = yield* Effect.scoped(Effect.flatMap(watchVerdict(world), (until) => until(true)))
        assert.include(groups!.find(({ group }) => group === "app"), { behindRecords: 0 })
        assert.notProperty(groups!.find(({ group }) => group === "app"), "isBehindUnknown")
        assert.isEmpty(listGroupCodes(yield* world.run(line)))
        assert.strictEqual(world.west.unread("app", "orders"), "fghij")
      })
  )

  itVirtual.each(
    [
      ["past the duplicates of a killed MirrorMaker", "abcbcdefgh", 7, "abcdefghij", "fghij"],
      ["among those duplicates", "abcdecdefgh", 6, "abcdefghij", "efghij"],
      ["at the second of two identical records", "abcddfgh", 4, "abcddfghij", "ddfghij"]
    ] as const
  )("skips nothing %s", ([, copies, position, originals, unread]) =>
    Effect.gen(function*() {
      const world = yield* takeOver(copies, position, originals)
      yield* world.run("promote --to west --allow group-rereads")
      assert.strictEqual(world.west.unread("app", "orders"), unread)
    }))

  itVirtual("has no count of records to read again in the status once it has read on", () =>
    Effect.gen(function*() {
      const world = yield* takeOver("abcdefgh", 2)
      yield* world.commit(6)
      const hasRereads = (flow) => listGroupCodes(flow.failover).includes("group-rereads")
      const flow = yield* Effect.scoped(Effect.flatMap(watchVerdict(world), (until) => until(false, hasRereads)))
      assert.include(flow.groups!.find(({ group }) => group === "app"), { isBehindUnknown: true })
      yield* world.run("promote --to west --allow group-rereads")
      assert.strictEqual(world.west.unread("app", "orders"), "defghij")
    }))
})
