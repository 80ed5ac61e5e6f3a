/** What is looked at and brought in order before a share group is joined: its settings, and that it is one. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { assertGroupType, findGroup } from "../../../src/kafka/group/groupType.ts"
import { prepareGroup } from "../../../src/share/groupConfig.ts"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"
import { kafkaError } from "../../../src/kafka/wire/protocol/kafkaErrors.ts"
import { consumerGroupHeartbeat } from "../../../src/kafka/wire/messages/consumerGroupHeartbeat.ts"
import { eventually } from "../../conformance/bench.ts"
import { createTopic, groupConfigs } from "../../kit/admin.ts"
import { sharedClusters, unique } from "../../kit/shared.ts"
import { connect, member } from "../../kit/shareMember.ts"

const { source } = sharedClusters()
const settingsOf = (groupId: string) => Effect.promise(() => groupConfigs(source, groupId))

/** The answer's code, once the group's coordinator is ready. */
const joinConsumerGroup = (cluster: Cluster, groupId: string, topic: string) =>
  Effect.map(
    eventually(
      cluster.request({ kind: "group", key: groupId }, consumerGroupHeartbeat, {
        groupId,
        memberId: unique("m"),
        memberEpoch: 0,
        rebalanceTimeoutMs: 60_000,
        subscribedTopicNames: [topic],
        topicPartitions: []
      }),
      ({ errorCode }) => !["coordinator", "retriable"].includes(kafkaError(errorCode).class)
    ),
    ({ errorCode }) => errorCode
  )

describe("a share group's configs", () => {
  it.live("are set to values that lose no records; each change is reported, and a second call changes nothing", () =>
    Effect.scoped(Effect.gen(function*() {
      const cluster = yield* connect(source.bootstrap)
      const groupId = unique("settings")
      const { changes, warnings } = yield* prepareGroup({ cluster, groupId })
      assert.deepStrictEqual(changes, [
        { key: "share.auto.offset.reset", from: "latest", to: "earliest" },
        { key: "share.isolation.level", from: "read_uncommitted", to: "read_committed" },
        { key: "share.delivery.count.limit", from: "5", to: "10" },
        { key: "share.partition.max.record.locks", from: "2000", to: "4000" },
        { key: "share.assignment.interval.ms", from: "1000", to: "0" }
      ])
      assert.deepStrictEqual(warnings, [])
      const now = yield* settingsOf(groupId)
      for (const { key, to } of changes) assert.strictEqual(now.get(key), to)
      const again = yield* prepareGroup({ cluster, groupId })
      assert.deepStrictEqual([again.changes, again.warnings], [[], []])
    })))

  it.live("take the user's overrides over the defaults, and client settings among the overrides are ignored", () =>
    Effect.scoped(Effect.gen(function*() {
      const cluster = yield* connect(source.bootstrap)
      const groupId = unique("pinned")
      const overrides = {
        "share.auto.offset.reset": "latest",
        "share.delivery.count.limit": "3",
        "share.record.lock.duration.ms": "20000",
        "share.acknowledgement.mode": "explicit"
      }
      const { warnings } = yield* prepareGroup({ cluster, groupId, overrides })
      assert.deepStrictEqual(warnings, [])
      const now = yield* settingsOf(groupId)
      assert.deepStrictEqual(
        ["share.delivery.count.limit", "share.record.lock.duration.ms", "share.auto.offset.reset"].map((k) =>
          now.get(k)
        ),
        ["3", "20000", "latest"]
      )
    })))

  it.live("are still set if the broker rejects one, which produces a warning with the reason and the risk", () =>
    Effect.scoped(Effect.gen(function*() {
      const cluster = yield* connect(source.bootstrap)
      const groupId = unique("refused")
      const { changes, warnings } = yield* prepareGroup({
        cluster,
        groupId,
        overrides: { "share.delivery.count.limit": "99" }
      })
      assert.deepStrictEqual(warnings.map((w) => [w.key, w.wanted, w.current]), [[
        "share.delivery.count.limit",
        "99",
        "5"
      ]])
      assert.match(warnings[0]?.why ?? "", /range 2 to 10/)
      assert.match(warnings[0]?.danger ?? "", /archive a record/)
      assert.strictEqual(changes.length, 4)
    })))

  it.live("are left unchanged in validate mode, which only reports the changes", () =>
    Effect.scoped(Effect.gen(function*() {
      const cluster = yield* connect(source.bootstrap)
      const groupId = unique("checked")
      const { changes } = yield* prepareGroup({ cluster, groupId, mode: "validate" })
      assert.strictEqual(changes.length, 5)
      assert.strictEqual((yield* settingsOf(groupId)).get("share.auto.offset.reset"), "latest")
    })))
})

describe("a group id", () => {
  it.live("of a consumer group is rejected for a share group before joining, and vice versa", () =>
    Effect.scoped(Effect.gen(function*() {
      const cluster = yield* connect(source.bootstrap)
      const topic = unique("kinds")
      yield* Effect.promise(() => createTopic(source, topic))
      const taken = unique("kind-consumer")
      yield* assertGroupType(cluster, taken, "share")
      const joined = yield* joinConsumerGroup(cluster, taken, topic)
      assert.strictEqual(joined, 0)
      const error = yield* Effect.flip(assertGroupType(cluster, taken, "share"))
      assert.strictEqual(error._tag, "GroupCollisionError")
      assert.match(
        error.message,
        /a consumer group of this name exists.*needs a share group.*set another group\.id/
      )
      yield* assertGroupType(cluster, taken, "consumer")

      const shared = unique("kind-share")
      yield* member(cluster, shared, [topic])
      assert.strictEqual((yield* findGroup(cluster, shared))?.type, "share")
      yield* assertGroupType(cluster, shared, "share")
      assert.strictEqual((yield* Effect.flip(assertGroupType(cluster, shared, "consumer")))._tag, "GroupCollisionError")
    })))

  it.live("of a consumer group also fails a share consumer's join, with the broker's error message", () =>
    Effect.scoped(Effect.gen(function*() {
      const cluster = yield* connect(source.bootstrap)
      const topic = unique("kinds")
      const taken = unique("kind-late")
      yield* Effect.promise(() => createTopic(source, topic))
      assert.strictEqual(yield* joinConsumerGroup(cluster, taken, topic), 0)
      const error = yield* Effect.flip(Effect.scoped(member(cluster, taken, [topic])))
      assert.match(error.message, /is not a share group/)
    })))
})
