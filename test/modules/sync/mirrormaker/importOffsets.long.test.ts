import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { fetchStartedOffsets } from "../../../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { leaderGroupId, makeLeadership } from "../../../../src/flow/control/leader.ts"
import { importMm2Offsets } from "../../../../src/sync/mirrormaker/importOffsets.ts"
import { parseNextOffset, parseOffsetKey } from "../../../../src/sync/mirrormaker/storedOffsets.ts"
import { alterShareGroupOffsets } from "../../../../src/kafka/wire/messages/alterShareGroupOffsets.ts"
import { OFFSETS_PER_COMMIT } from "../../../../src/kafka/admin/chunkRequests.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { checkService } from "../../../kit/reports.ts"

const GROUP_AUTHORIZATION_FAILED = 30
const NON_EMPTY_GROUP = 68

const [A, B] = [{ value: "a", timestampMs: 1_000 }, { value: "b", timestampMs: 2_000 }]
const key = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

describe("MirrorMaker's offsets", () => {
  it("have keys that are parsed regardless of connector name and field order", () => {
    const at = { topic: "orders", partition: 3 }
    assert.deepStrictEqual(
      parseOffsetKey(
        Buffer.from("[\"MirrorSourceConnector\",{\"cluster\":\"east\",\"partition\":3,\"topic\":\"orders\"}]"),
        "east"
      ),
      at
    )
    assert.deepStrictEqual(
      parseOffsetKey(key(["mine", { topic: "orders", cluster: "east", partition: 3 }]), "east"),
      at
    )
  })

  it("are ignored for other clusters, other connectors and keys that are not JSON", () => {
    for (
      const other of [
        key(["MirrorSourceConnector", { cluster: "west", partition: 3, topic: "orders" }]),
        key(["MirrorHeartbeatConnector", { sourceClusterAlias: "east", targetClusterAlias: "west" }]),
        key(["file", null]),
        key({ cluster: "east", partition: 3, topic: "orders" }),
        key(["x", { cluster: "east", partition: "3", topic: "orders" }]),
        Buffer.from("no JSON"),
        null
      ]
    ) assert.isNull(parseOffsetKey(other, "east"))
  })

  it("resume after the last record sent; a tombstone or malformed value gives no offset", () => {
    assert.strictEqual(parseNextOffset(key({ offset: 41 })), 42)
    assert.strictEqual(parseNextOffset(key({ offset: 0 })), 1)
    for (const value of [null, key({}), key({ offset: "41" }), key({ offset: 1.5 }), Buffer.from("x")]) {
      assert.isNull(parseNextOffset(value))
    }
  })

  itVirtual(
    "are imported for no flow while MirrorMaker still runs one of them, so that it can be restarted for all",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ name: "there", "group.id": "there" })
        const sides = [["east", world.east, "west", world.west], ["west", world.west, "east", world.east]] as const
        const stores = sides.map(([source, from, target, to]) => {
          const offsetsTopic = `mm2-offsets.${source}.internal`
          from.createTopic("orders")
          from.append("orders", 0, [A, B])
          to.createTopic(`${source}.orders`)
          to.append(`${source}.orders`, 0, [A])
          to.createTopic(offsetsTopic)
          to.append(offsetsTopic, 0, [{
            key: key(["MirrorSourceConnector", { cluster: source, partition: 0, topic: "orders" }]).toString(),
            value: key({ offset: 0 }).toString()
          }])
          return { source, target, offsetsTopic, workerGroup: leaderGroupId(`mm2-${source}`) }
        })
        const config = yield* world.config({}, [{ name: "back", "group.id": "back", source: "west", target: "east" }])
        const worker = yield* world.east.cluster("worker")
        const at = yield* world.east.cluster("operator")
        const imported = Effect.map(
          fetchStartedOffsets(at, "there", "share"),
          (positions) => [...positions.values()].map(({ offset }) => offset)
        )
        yield* Effect.scoped(Effect.gen(function*() {
          const { leads } = yield* makeLeadership({ cluster: worker, flow: "mm2-west", log: () => undefined })
          yield* world.until("a MirrorMaker worker has joined", leads)
          const refused = yield* Effect.flip(importMm2Offsets(config, stores))
          assert.match(refused.message, /^flow back: MirrorMaker 2 is still running/)
          assert.deepStrictEqual(yield* imported, [])
        }))
        assert.deepStrictEqual(
          (yield* importMm2Offsets(config, stores)).imported.map(({ partitions }) => partitions),
          [1, 1]
        )
        assert.deepStrictEqual(yield* imported, [1])
      }))
  )

  itVirtual(
    "that are not flushed yet do not let a flow start while MirrorMaker runs",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({})
        const offsetsTopic = "mm2-offsets.east.internal"
        world.west.createTopic(offsetsTopic)
        const stores = [{ source: "east", target: "west", offsetsTopic, workerGroup: leaderGroupId("mm2-east") }]
        const config = yield* world.config({})
        const worker = yield* world.west.cluster("worker")
        yield* Effect.scoped(Effect.gen(function*() {
          const { leads } = yield* makeLeadership({ cluster: worker, flow: "mm2-east", log: () => undefined })
          yield* world.until("a MirrorMaker worker has joined", leads)
          const refused = yield* Effect.flip(importMm2Offsets(config, stores))
          assert.match(refused.message, /^flow flow: MirrorMaker 2 is still running/)
          assert.deepStrictEqual((yield* checkService(config, { offsetStores: stores })).flows[0]?.problems, [
            refused.message
          ])
        }))
        assert.isTrue((yield* checkService(config, { offsetStores: stores })).ok)
        const { imported: [imported] } = yield* importMm2Offsets(config, stores)
        assert.match(imported?.reason ?? "", /has no MirrorMaker 2 offsets/)
      }))
  )

  const STORE = { source: "east", target: "west", offsetsTopic: "mm2-offsets.east.internal", workerGroup: "east-mm2" }

  /** A world in which MirrorMaker has sent the first record of each partition of `orders`. */
  const mirrored = (partitions: number) =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({}, { clusters: { north: { "bootstrap.servers": "127.0.0.1:1" } } })
      world.east.createTopic("orders", { partitions })
      world.west.createTopic(STORE.offsetsTopic)
      world.west.createTopic("east.orders", { partitions })
      for (let partition = 0; partition < partitions; partition++) {
        world.east.append("orders", partition, [A, B])
        world.west.append("east.orders", partition, [A])
      }
      world.west.append(
        STORE.offsetsTopic,
        0,
        Array.from({ length: partitions }, (_, partition) => ({
          key: key(["MirrorSourceConnector", { cluster: "east", partition, topic: "orders" }]).toString(),
          value: key({ offset: 0 }).toString()
        }))
      )
      return world
    })

  itVirtual(
    "are found by source.cluster.alias, and the connector's own topic overrides the worker's",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* mirrored(2)
        const record = (partition: number, offset: number) => ({
          key: key(["MirrorSourceConnector", { cluster: "site", partition, topic: "orders" }]).toString(),
          value: key({ offset }).toString()
        })
        world.west.append(STORE.offsetsTopic, 0, [record(0, 1), record(1, 1)])
        world.west.createTopic("site.orders", { partitions: 2 })
        world.west.append("site.orders", 0, [A, B])
        world.west.append("site.orders", 1, [A])
        world.west.createTopic("own")
        world.west.append("own", 0, [record(1, 0)])
        const config = yield* world.config({ "source.cluster.alias": "site" })
        yield* importMm2Offsets(config, [{ ...STORE, connectorOffsetsTopic: "own" }])
        const offsets = yield* fetchStartedOffsets(yield* world.east.cluster("operator"), "flow", "share")
        assert.deepStrictEqual([...offsets.values()].map(({ offset, partition }) => [partition, offset]).toSorted(), [
          [0, 2],
          [1, 1]
        ])
      }))
  )

  itVirtual(
    "that are not found stop a flow whose target topics already have records",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({})
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        world.west.createTopic("east.orders")
        world.west.append("east.orders", 0, [{ value: "a" }])
        const refused = yield* Effect.flip(importMm2Offsets(yield* world.config({}), [STORE]))
        assert.match(
          refused.message,
          /^flow flow: there are already records in east\.orders on "west".*offset\.storage\.topic/
        )
        const accepted = yield* world.config({ "on.already.mirrored": "continue" })
        assert.match(
          (yield* importMm2Offsets(accepted, [STORE])).imported[0]?.reason ?? "",
          /has no MirrorMaker 2 offsets/
        )
      }))
  )

  itVirtual(
    "are imported for the remaining partitions after a failed import",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const partitions = OFFSETS_PER_COMMIT + 1
        const world = yield* mirrored(partitions)
        const config = yield* world.config({})
        let requests = 0
        const refusal = { errorCode: GROUP_AUTHORIZATION_FAILED, errorMessage: null, responses: [], throttleTimeMs: 0 }
        const second = world.east.control(
          alterShareGroupOffsets,
          () => ++requests === 2 ? { kind: "answer", response: refusal } : null
        )
        const refused = yield* Effect.flip(importMm2Offsets(config, [STORE]))
        assert.match(refused.message, /could not commit MirrorMaker 2's offsets for group flow/)
        assert.isTrue(second.used)
        assert.strictEqual((yield* importMm2Offsets(config, [STORE])).imported[0]?.partitions, 1)
      }))
  )

  itVirtual(
    "are imported for the remaining partitions after an interrupted import",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const partitions = OFFSETS_PER_COMMIT + 1
        const world = yield* mirrored(partitions)
        const config = yield* world.config({ "consumer.override.default.api.timeout.ms": 2_000 })
        let requests = 0
        world.east.faults(({ apiKey }) =>
          apiKey === alterShareGroupOffsets.key && ++requests > 1
            ? { kind: "loseRequest", then: "close" }
            : null
        )
        const { deferred } = yield* importMm2Offsets(config, [STORE])
        assert.deepStrictEqual(deferred.map(({ flow }) => flow), ["flow"])
        // The source is still unreachable.
        const { deferred: still } = yield* importMm2Offsets(config, [STORE])
        assert.deepStrictEqual(still.map(({ flow }) => flow), ["flow"])
        world.east.faults(() => null)
        assert.strictEqual((yield* importMm2Offsets(config, [STORE])).imported[0]?.partitions, 1)
      }))
  )

  itVirtual(
    "are left alone if another process has imported them meanwhile",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* mirrored(1)
        const config = yield* world.config({})
        const refusal = { errorCode: NON_EMPTY_GROUP, errorMessage: null, responses: [], throttleTimeMs: 0 }
        world.east.control(alterShareGroupOffsets, () => ({ kind: "answer", response: refusal }))
        const { deferred } = yield* importMm2Offsets(config, [STORE])
        assert.deepStrictEqual(deferred.map(({ flow }) => flow), ["flow"])
        const other = yield* world.east.cluster("other")
        yield* alterGroupOffsets(other, "flow", "share", [{ topic: "orders", partition: 0, offset: 2, metadata: "" }])
        const { imported } = yield* importMm2Offsets(config, [STORE])
        assert.match(imported[0]?.reason ?? "", /already has committed offsets/)
      }))
  )

  it.live("are deferred for a flow whose target is unreachable, and imported for the others", () =>
    Effect.scoped(Effect.gen(function*() {
      const world = yield* mirrored(1)
      const config = yield* world.config({}, [
        { name: "far", "group.id": "far", source: "east", target: "north" }
      ])
      const { deferred, imported } = yield* importMm2Offsets(config, [STORE, { ...STORE, target: "north" }])
      assert.deepStrictEqual(imported.map(({ flow, partitions }) => [flow, partitions]), [["flow", 1]])
      assert.deepStrictEqual(deferred.map(({ flow }) => flow), ["far"])
    })))
})
