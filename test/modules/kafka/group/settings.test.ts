import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { parseCommitMetadata, writeCommitMetadata } from "../../../../src/kafka/admin/commitMetadata.ts"
import { librdkafkaConf } from "../../../../src/kafka/group/membership/librdkafkaConf.ts"
import { parseGroupSettings } from "../../../../src/kafka/group/settings.ts"

const base = { "bootstrap.servers": "127.0.0.1:9092" }
const conf = (settings: Record<string, string | number | boolean>) =>
  librdkafkaConf({ ...base, ...settings }, { groupId: "g", member: "lane-0", metadataRefreshMs: 5_000 })

describe("consumer settings", () => {
  it.effect("default to read_committed and earliest", () =>
    Effect.gen(function*() {
      const settings = yield* parseGroupSettings(base)
      assert.deepInclude(settings, { readCommitted: true, offsetReset: "earliest" })
      const other = yield* parseGroupSettings({
        ...base,
        "isolation.level": "read_uncommitted",
        "auto.offset.reset": "by_duration:P1DT2H"
      })
      assert.deepInclude(other, { readCommitted: false, offsetReset: { backMs: 26 * 3_600_000 } })
    }))

  for (
    const [key, value] of [
      ["isolation.level", "dirty"],
      ["auto.offset.reset", "newest"],
      ["fetch.max.bytes", "many"],
      ["max.partition.fetch.bytes", 0],
      ["fetch.max.wait.ms", -1]
    ] as const
  ) {
    it.effect(`${key}=${value} is rejected with the key, the value and the allowed values`, () =>
      Effect.gen(function*() {
        const error = yield* Effect.flip(parseGroupSettings({ ...base, [key]: value }))
        assert.strictEqual(error.key, key)
        assert.strictEqual(error.value, String(value))
        assert.notStrictEqual(error.allowed, "")
      }))
  }
})

describe("librdkafka's configuration", () => {
  it("disables auto-commit and topic auto-creation", () => {
    assert.deepInclude(conf({ "enable.auto.commit": true }), {
      "enable.auto.commit": false,
      "enable.auto.offset.store": false,
      "allow.auto.create.topics": false
    })
  })
  it("defaults to cooperative rebalancing and accepts Java assignor names", () => {
    assert.strictEqual(conf({})["partition.assignment.strategy"], "cooperative-sticky")
    const java =
      "org.apache.kafka.clients.consumer.RangeAssignor, org.apache.kafka.clients.consumer.CooperativeStickyAssignor"
    assert.strictEqual(
      conf({ "partition.assignment.strategy": java })["partition.assignment.strategy"],
      "range,cooperative-sticky"
    )
  })
  it("has the classic protocol's own settings, and none of KIP-848", () => {
    const settings = {
      "session.timeout.ms": 10_000,
      "heartbeat.interval.ms": 1_000,
      "partition.assignment.strategy": "range",
      "group.remote.assignor": "uniform"
    }
    const classic = conf(settings)
    assert.deepStrictEqual(Object.keys(settings).filter((key) => key in classic), [
      "session.timeout.ms",
      "heartbeat.interval.ms",
      "partition.assignment.strategy"
    ])
  })
  it("caps the metadata refresh interval at librdkafka's maximum of one hour", () => {
    const refresh = (ms: number) =>
      librdkafkaConf(base, { groupId: "g", member: "lane-0", metadataRefreshMs: ms })[
        "topic.metadata.refresh.interval.ms"
      ]
    assert.deepStrictEqual([refresh(5_000), refresh(3_600_000), refresh(86_400_000)], [5_000, 3_600_000, 3_600_000])
  })
  it("gives each member of a process its own instance id", () => {
    assert.strictEqual(conf({ "group.instance.id": "mirror" })["group.instance.id"], "mirror-lane-0")
    assert.isFalse("group.instance.id" in conf({}))
  })
})

describe("commit metadata", () => {
  it("survives a round trip", () => {
    for (const topicId of [null, "kTbvp9yIRY-wZmyy6oCvIw"]) {
      for (const partitions of [null, 12]) {
        for (const withoutLedger of [true, false]) {
          const one = { topicId, partitions, withoutLedger }
          assert.deepStrictEqual(parseCommitMetadata(writeCommitMetadata(one)), one)
        }
      }
    }
    // As the add-on commits it.
    assert.strictEqual(
      parseCommitMetadata("topic.id=kTbvp9yIRY-wZmyy6oCvIw\0").topicId,
      "kTbvp9yIRY-wZmyy6oCvIw"
    )
  })
  it("is unknown if another application wrote it or the broker has no topic ids", () => {
    for (const text of ["", "leader_epoch: 3", "topic.id=short", "xpartitions=3"]) {
      assert.deepStrictEqual(parseCommitMetadata(text), { topicId: null, partitions: null, withoutLedger: false })
    }
    assert.strictEqual(
      writeCommitMetadata({ topicId: "AAAAAAAAAAAAAAAAAAAAAA", partitions: null, withoutLedger: false }),
      ""
    )
  })
})
