/** Whole flows that change their guarantee, group or start offsets on one ledger. Nothing is lost or mirrored again. */
import { assert, describe } from "@effect/vitest"
import { Effect, Exit, Metric, Scope } from "effect"
import { deleteTopic } from "../../../kit/embedded/model/topics.ts"
import { parseCommitMetadata } from "../../../../src/kafka/admin/commitMetadata.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { makeControlLog } from "../../../../src/flow/control/controlLog.ts"
import { prometheusText } from "../../../../src/metrics/text.ts"
import { makeShareConsumer } from "../../../../src/share/consumer.ts"
import { ledger } from "../../../../src/txn/ledger/ledgerBinding.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { createPartitions } from "../../../../src/kafka/wire/messages/createPartitions.ts"
import { describeShareGroupOffsets } from "../../../../src/kafka/wire/messages/describeShareGroupOffsets.ts"
import { offsetCommit } from "../../../../src/kafka/wire/messages/offsetCommit.ts"
import { deleteTopics } from "../../../../src/kafka/wire/messages/deleteTopics.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { type FlowWorld, makeFlowWorld } from "../../service/flowWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { toRedeliveredRecords } from "../../../../src/flow/state/repair.ts"

const TOPIC = "orders"
const COPY = "east.orders"

const record = (from: number, count: number): ReadonlyArray<string> =>
  Array.from({ length: count }, (_, n) => `v${from + n}`.padEnd(5, "-"))

/** The records that are duplicated on the target, and those that are missing. */
const judged = (world: FlowWorld, count: number) => {
  const got = world.values(COPY)
  const all = record(0, count)
  return {
    lost: all.filter((value) => !got.includes(value)),
    doubled: all.filter((value) => got.filter((one) => one === value).length > 1)
  }
}

const caughtUp = { untilCaughtUp: true }
const EXACT = { "exactly.once.fallback": "fail" }

for (const mode of ["share", "consumer"] as const) {
  describe(`${mode} mode: exactly-once, at-least-once, exactly-once`, () => {
    itVirtual(
      "records of the at-least-once period are neither mirrored again nor lost",
      () =>
        Effect.scoped(Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode, ...EXACT })
          world.east.createTopic(TOPIC, { partitions: 2 })
          const more = (from: number) => {
            world.append(TOPIC, 0, ...record(from, 10))
            world.append(TOPIC, 1, ...record(from + 10, 10))
          }
          more(0)
          yield* world.runAs({}, caughtUp)
          more(20)
          yield* world.runAs({ "delivery.guarantee": "at-least-once" }, caughtUp)
          more(40)
          yield* world.runAs({}, caughtUp)
          assert.deepStrictEqual(judged(world, 60), { lost: [], doubled: [] }, world.lines.join("\n"))
          assert.include(world.lines.join("\n"), `${ledgerTopicName("flow")}, and runs without it now (at-least-once)`)
          assert.match(world.lines.join("\n"), /the ledger is active again: 20 offsets/)
          // An idle flow stops without waiting.
          assert.notInclude(world.lines.join("\n"), "not finished within")
        }))
    )
  })
}

itVirtual.each(["earliest", "latest"])(
  "a consumer flow's commits show whether it has a ledger (%s)",
  (reset) =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "group.protocol": "consumer", "auto.offset.reset": reset })
      world.east.createTopic(TOPIC)
      for (const [n, guarantee] of ["at-least-once", "at-least-once", "exactly-once"].entries()) {
        world.append(TOPIC, 0, ...record(n, 1))
        yield* world.runAs({ "delivery.guarantee": guarantee }, caughtUp)
        const [commit] = world.east.state.groups.get("flow")!.offsets.values()
        if (n > 0) assert.strictEqual(parseCommitMetadata(commit!.metadata ?? "").withoutLedger, n === 1)
      }
    })
)

/** The members of the flow's group that have an assignment. */
const members = ({ east: { state } }: FlowWorld): number => {
  const group = state.groups.get("flow")
  return state.shareGroups.get("flow")?.members.size ?? group?.consumers?.members.size ?? 0
}

for (const mode of ["share", "consumer"] as const) {
  describe(`${mode} mode: a rolling switch to a flow's first ledger`, () => {
    itVirtual(
      "does not duplicate records that other processes mirrored without the ledger in the meantime",
      () =>
        Effect.scoped(Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode, ...EXACT })
          world.east.createTopic(TOPIC, { partitions: 2 })
          let sent = 0
          const more = Effect.suspend(() => {
            world.append(TOPIC, 0, ...record(sent, 10))
            world.append(TOPIC, 1, ...record(sent + 10, 10))
            sent += 20
            return world.until("all is mirrored", () => judged(world, sent).lost.length === 0)
          })
          yield* Effect.scoped(Effect.gen(function*() {
            const old = yield* Scope.make()
            yield* Scope.provide(world.runAs({ "delivery.guarantee": "at-least-once" }), old)
            yield* more
            yield* world.runAs({})
            yield* world.until("both are at work", () => members(world) === 2)
            yield* more
            yield* Scope.close(old, Exit.void)
            yield* more
          }))
          yield* world.runAs({}, caughtUp)
          assert.deepStrictEqual(judged(world, sent), { lost: [], doubled: [] }, world.lines.join("\n"))
          assert.match(world.lines.join("\n"), /the ledger is active again/)
        }))
    )
  })
}

/** A broker's response while a share group's state is unavailable. */
const unread = (world: FlowWorld) => {
  const topic = world.east.state.topics.get(TOPIC)
  const partitions = topic?.partitions.map(({ index }) => ({
    partitionIndex: index,
    startOffset: -1,
    leaderEpoch: 0,
    lag: -1,
    errorCode: 0
  }))
  return { groups: [{ groupId: "flow", topics: [{ topicName: TOPIC, topicId: topic?.id, partitions }] }] }
}

describe("share mode: the group's state is briefly unavailable when the flow returns to its ledger", () => {
  itVirtual("records of the bypass period are not mirrored again", () =>
    Effect.scoped(Effect.gen(function*() {
      const world = yield* makeFlowWorld(EXACT)
      world.east.createTopic(TOPIC)
      world.append(TOPIC, 0, ...record(0, 10))
      yield* world.runAs({}, caughtUp)
      world.append(TOPIC, 0, ...record(10, 10))
      yield* world.runAs({ "delivery.guarantee": "at-least-once" }, caughtUp)
      let answers = 0
      world.east.faults(({ apiKey, request }) => {
        // Only the request for all of the group's partitions, which reads its progress.
        const isAll = apiKey === describeShareGroupOffsets.key && JSON.stringify(request).includes("\"topics\":null")
        return isAll && ++answers <= 4 ? { kind: "answer", response: unread(world) } : null
      })
      world.append(TOPIC, 0, ...record(20, 10))
      yield* world.runAs({}, caughtUp)
      assert.isAbove(answers, 4)
      assert.deepStrictEqual(judged(world, 30), { lost: [], doubled: [] }, world.lines.join("\n"))
      assert.match(world.lines.join("\n"), /the ledger is active again: 10 offsets/)
    })))
})

/** An outside member of the flow's share group: acquires the available records, accepts these offsets, releases the rest. */
const acceptOnly = (world: FlowWorld, first: number, last: number) =>
  Effect.scoped(Effect.gen(function*() {
    const cluster = yield* world.east.cluster("stranger")
    const consumer = yield* makeShareConsumer({ cluster, groupId: "flow", topics: [TOPIC], mode: "explicit" })
    let acquired = yield* consumer.poll({ maxWaitMs: 1_000, maxBytes: 1_000_000, maxRecords: 100 })
    while (acquired.length === 0) {
      acquired = yield* consumer.poll({ maxWaitMs: 1_000, maxBytes: 1_000_000, maxRecords: 100 })
    }
    for (const one of acquired) yield* consumer.acknowledge(one, [{ first, last, type: "accept" }])
    for (const got of consumer.holding()) {
      yield* consumer.acknowledge(got, got.held.map((range) => ({ ...range, type: "release" })))
    }
  }))

describe("share mode: records that the group has archived unmirrored", () => {
  const LEAST = { "delivery.guarantee": "at-least-once" }
  /** Moves the group past five new records, as their archiving does. */
  const archive = Effect.fnUntraced(function*(world: FlowWorld) {
    world.append(TOPIC, 0, ...record(5, 5))
    const position = { topic: TOPIC, partition: 0, offset: 10, metadata: "" }
    yield* alterGroupOffsets(yield* world.east.cluster("test"), "flow", "share", [position])
    world.append(TOPIC, 0, ...record(10, 5))
  })

  itVirtual.each([["no ledger", []], ["a ledger", [{}]]] as const)(
    "are repaired after a switch to exactly-once, by a flow that had %s",
    ([, earlier]) =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld(EXACT)
        world.east.createTopic(TOPIC)
        world.append(TOPIC, 0, ...record(0, 5))
        for (const settings of [...earlier, LEAST]) yield* world.runAs(settings, caughtUp)
        yield* archive(world)
        const at = { topic: TOPIC, topicId: world.east.state.topics.get(TOPIC)!.id, partition: 0 }
        const control = yield* makeControlLog({
          target: yield* world.west.cluster("test"),
          flow: "flow",
          log: () => {}
        })
        yield* control.write(toRedeliveredRecords(at, [{ first: 5, last: 9 }]))
        yield* world.runAs({}, caughtUp)
        assert.deepStrictEqual(judged(world, 15), { lost: [], doubled: [] }, world.lines.join("\n"))
      })
  )

  itVirtual.each(["earliest", "latest"])(
    "are repaired once after a switch to at-least-once (%s)",
    (reset) =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ ...EXACT, "auto.offset.reset": reset })
        world.east.createTopic(TOPIC)
        world.append(TOPIC, 0, ...record(0, 5))
        yield* world.runAs({}, caughtUp)
        yield* archive(world)
        const expected = { lost: reset === "latest" ? record(0, 5) : [], doubled: [] }
        for (const settings of [LEAST, LEAST, {}]) {
          yield* world.runAs(settings, caughtUp)
          assert.deepStrictEqual(judged(world, 15), expected, world.lines.join("\n"))
        }
      })
  )
})

describe("the first ledger of a flow whose group already has progress", () => {
  itVirtual("adopts each record that was acknowledged out of order", () =>
    Effect.scoped(Effect.gen(function*() {
      const world = yield* makeFlowWorld(EXACT)
      world.east.createTopic(TOPIC)
      world.east.configure("group", "flow", { "share.auto.offset.reset": "earliest" })
      for (const value of record(0, 10)) world.append(TOPIC, 0, value)
      yield* acceptOnly(world, 5, 7)
      yield* world.runAs({ "on.target.recreated": "continue" }, caughtUp)
      assert.deepStrictEqual(world.values(COPY), [...record(0, 5), ...record(8, 2)], world.lines.join("\n"))
      assert.match(
        world.lines.join("\n"),
        /the ledger is new: records that group flow has already processed count as mirrored/
      )
    })))
})

for (const mode of ["share", "consumer"] as const) {
  describe(`${mode} mode: a ledger topic that was deleted while the flow was down`, () => {
    itVirtual(
      "is distinguished from a first start, and on.ledger.lost: adopt starts a new ledger",
      () =>
        Effect.scoped(Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode, ...EXACT })
          world.east.createTopic(TOPIC)
          world.append(TOPIC, 0, ...record(0, 10))
          yield* world.runAs({}, caughtUp)
          const ledger = ledgerTopicName("flow")
          const west = yield* world.west.cluster("operator")
          yield* west.request({ kind: "controller" }, deleteTopics, {
            topics: [{ name: ledger, topicId: ZERO_UUID }],
            topicNames: [],
            timeoutMs: 1_000
          })
          world.append(TOPIC, 0, ...record(10, 10))
          yield* world.runAs({}, caughtUp)
          assert.match(
            world.lines.join("\n"),
            /failed: .*does not exist, but this flow has run with one before.*Set on.ledger.lost: adopt/
          )
          assert.lengthOf(world.values(COPY), 10)
          yield* world.runAs({ "on.ledger.lost": "adopt" }, caughtUp)
          assert.deepStrictEqual(judged(world, 20), { lost: [], doubled: [] }, world.lines.join("\n"))
        }))
    )
  })
}

/** An operator's `kafka-consumer-groups --reset-offsets`. */
const moveGroup = (world: FlowWorld, offset: number) =>
  Effect.scoped(Effect.gen(function*() {
    const cluster = yield* world.east.cluster("operator")
    const partition = { partitionIndex: 0, committedOffset: offset, committedMetadata: "" }
    yield* cluster.request(
      { kind: "group", key: "flow" },
      offsetCommit,
      { groupId: "flow", memberId: "", topics: [{ name: TOPIC, partitions: [partition] }] },
      { maxVersion: 9 }
    )
  }))

describe("consumer mode: the ledger decides where a partition starts", () => {
  itVirtual(
    "resetting the group forward loses no record, and resetting it back duplicates none",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": "consumer", ...EXACT })
        world.east.createTopic(TOPIC)
        world.append(TOPIC, 0, ...record(0, 10))
        yield* world.runAs({}, caughtUp)
        world.append(TOPIC, 0, ...record(10, 10))
        yield* moveGroup(world, 20)
        yield* world.runAs({}, caughtUp)
        yield* moveGroup(world, 0)
        yield* world.runAs({}, caughtUp)
        assert.deepStrictEqual(world.values(COPY), record(0, 20).toSorted(), world.lines.join("\n"))
        assert.match(
          world.lines.join("\n"),
          /committed offset is 20, but the ledger shows records as mirrored below offset 10/
        )
      }))
  )

  itVirtual(
    "--until-caught-up reports records lost with their topic, even if the group was reset past them",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": "consumer", ...EXACT })
        world.east.createTopic(TOPIC)
        world.append(TOPIC, 0, ...record(0, 10))
        yield* world.runAs({}, caughtUp)
        world.append(TOPIC, 0, ...record(10, 10))
        yield* moveGroup(world, 20)
        world.east.faults(({ apiKey }) => {
          const topic = world.east.state.topics.get(TOPIC)
          if (apiKey === fetch.key && topic !== undefined) deleteTopic(world.east.state, topic)
          return null
        })
        yield* world.runAs({}, caughtUp)
        assert.match(world.lines.join("\n"), /failed:.* orders-0 is not mirrored to its end: the source has no topic/)
      }))
  )

  itVirtual("a gap that blocks a partition is counted in the metric", () =>
    Effect.scoped(Effect.gen(function*() {
      const registry = new Map()
      const world = yield* makeFlowWorld({ "group.protocol": "consumer", ...EXACT })
      world.east.createTopic(TOPIC)
      world.append(TOPIC, 0, ...record(0, 10))
      yield* world.runAs({}, caughtUp)
      world.append(TOPIC, 0, ...record(10, 10))
      world.east.deleteRecords(TOPIC, 0, 14)
      yield* Effect.provideService(world.runAs({}, caughtUp), Metric.MetricRegistry, registry)
      const text = yield* Effect.provideService(prometheusText, Metric.MetricRegistry, registry)
      assert.match(world.lines.join("\n"), /failed: .*offsets 10 to 13/)
      assert.match(text, /^onceover_source_gap_records_total\{.*\} 4$/m)
    })))
})

/** Whether the ledger has an entry of a committed transaction. */
/** Commits a ledger entry for one offset of partition 0, without a copy. */
const markAsDone = Effect.fnUntraced(function*(world: FlowWorld, offset: number) {
  const binding = yield* ledger({
    source: yield* world.east.cluster("earlier"),
    target: yield* world.west.cluster("earlier"),
    flow: "flow",
    patienceMs: 10_000,
    memory: { topicId: null },
    transactionalId: (lane) => lane,
    log: () => {}
  }).make({ name: "earlier" })
  const transaction = yield* binding.begin
  const topicId = world.east.state.topics.get(TOPIC)!.id
  yield* transaction.stage([{ topic: TOPIC, topicId, partition: 0, first: offset, last: offset }], [])
  assert.strictEqual((yield* transaction.commit).kind, "committed")
}, Effect.scoped)

describe("consumer mode: the target rejects a partition's first record, and a later one is filtered out", () => {
  itVirtual("the partition starts at the rejected record after a restart", () =>
    Effect.scoped(Effect.gen(function*() {
      const world = yield* makeFlowWorld({
        "group.protocol": "consumer",
        ...EXACT,
        "sync.topic.configs.enabled": false,
        predicates: "empty",
        "predicates.empty.type": "RecordIsTombstone",
        transforms: "drop",
        "transforms.drop.type": "Filter",
        "transforms.drop.predicate": "empty"
      })
      const large = "x".repeat(500)
      world.east.createTopic(TOPIC)
      world.east.append(TOPIC, 0, [{ value: large }, { value: null }])
      world.west.createTopic(COPY, { settings: { "max.message.bytes": "300" } })
      const isBlocked = () => world.lines.some((line) => line.includes("is blocked"))
      yield* Effect.scoped(Effect.andThen(world.run, world.until("the partition is blocked", isBlocked)))
      // Earlier releases committed the filtered record while the one before it was blocked.
      yield* markAsDone(world, 1)
      assert.deepStrictEqual(world.values(COPY), [])
      world.west.configure("topic", COPY, { "max.message.bytes": "1000000" })
      yield* world.runAs({}, caughtUp)
      assert.deepStrictEqual(world.values(COPY), [large], world.lines.join("\n"))
    })))
})

for (const mode of ["share", "consumer"] as const) {
  describe(`${mode} mode with auto.offset.reset: latest`, () => {
    itVirtual("mirrors a topic that appears later from its beginning", () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "group.protocol": mode, "auto.offset.reset": "latest", ...EXACT })
        world.east.createTopic("old")
        world.append("old", 0, "before")
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.run
          yield* world.until("the flow runs", () => members(world) === 1)
          world.east.createTopic(TOPIC)
          world.append(TOPIC, 0, ...record(0, 10))
          // A share group reports its start offset only with the next record.
          const begun = () => mode === "consumer" || world.east.sharePartition("flow", TOPIC, 0)?.start === 10
          yield* world.until("the group has begun", begun)
          world.append(TOPIC, 0, ...record(10, 1))
          yield* world.until("it goes on", () => world.values(COPY).includes(String(record(10, 1)[0])))
        }))
        yield* world.runAs({}, caughtUp)
        assert.deepStrictEqual(judged(world, 11), { lost: [], doubled: [] }, world.lines.join("\n"))
        assert.deepStrictEqual(world.values("east.old"), [])
      })))
  })
}

for (const mode of ["share", "consumer"] as const) {
  const other = mode === "share" ? "consumer" : "share"
  describe(`${mode} mode with auto.offset.reset: latest, then ${other} mode with a new group`, () => {
    itVirtual(
      "mirrors records that arrived in an idle partition, and none from before the first start",
      () =>
        Effect.scoped(Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "auto.offset.reset": "latest", ...EXACT })
          world.east.createTopic(TOPIC, { partitions: 3 })
          world.append(TOPIC, 0, "old-0")
          world.append(TOPIC, 2, "old-2")
          yield* Effect.scoped(Effect.gen(function*() {
            yield* world.runAs({ "group.protocol": mode })
            yield* world.until("the group has begun", () => members(world) === 1)
            // Every record from now on must be mirrored, whether or not the group has fetched the partition yet.
            world.append(TOPIC, 0, "a")
            yield* world.until("what came then is mirrored", () => world.values(COPY).includes("a"))
          }))
          world.append(TOPIC, 1, "b")
          world.append(TOPIC, 2, "c")
          yield* world.runAs({ "group.protocol": other, "group.id": "another" })
          yield* world.until("the quiet partitions are mirrored", () => world.values(COPY).length >= 3)
          world.append(TOPIC, 0, "d")
          yield* world.until("it goes on", () => world.values(COPY).includes("d"))
          assert.deepStrictEqual(world.values(COPY), ["a", "b", "c", "d"], world.lines.join("\n"))
        }))
    )
  })
}

describe("share mode", () => {
  itVirtual(
    "returns to an earlier group even if retention has deleted the records that another group mirrored since",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld({ ...EXACT, "on.source.gap": "fail" })
        world.east.createTopic(TOPIC)
        world.append(TOPIC, 0, ...record(0, 10))
        yield* world.runAs({}, caughtUp)
        world.append(TOPIC, 0, ...record(10, 10))
        yield* world.runAs({ "group.protocol": "consumer", "group.id": "in-order" }, caughtUp)
        world.east.deleteRecords(TOPIC, 0, 15)
        world.append(TOPIC, 0, ...record(20, 10))
        yield* world.runAs({}, caughtUp)
        assert.deepStrictEqual(judged(world, 30), { lost: [], doubled: [] }, world.lines.join("\n"))
        assert.notInclude(world.lines.join("\n"), "the source no longer has")
      }))
  )

  itVirtual(
    "a flow that started at latest does not mirror older records after auto.offset.reset changes",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld(EXACT)
        world.east.createTopic(TOPIC)
        world.append(TOPIC, 0, ...record(0, 10))
        const start = () => world.east.sharePartition("flow", TOPIC, 0)?.start ?? null
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.runAs({ "auto.offset.reset": "latest" })
          yield* world.until("the group has begun", () => start() === 10)
          world.append(TOPIC, 0, ...record(10, 10))
          yield* world.until("what came then is mirrored", () => start() === 20)
        }))
        yield* world.runAs({ "auto.offset.reset": "earliest" }, caughtUp)
        assert.deepStrictEqual(world.values(COPY), record(10, 10), world.lines.join("\n"))
      }))
  )

  itVirtual(
    "adding partitions to the ledger topic causes no duplicates",
    () =>
      Effect.scoped(Effect.gen(function*() {
        const world = yield* makeFlowWorld(EXACT)
        world.east.createTopic(TOPIC, { partitions: 6 })
        const more = (from: number) => {
          for (let partition = 0; partition < 6; partition++) {
            world.append(TOPIC, partition, ...record(from + 5 * partition, 5))
          }
        }
        more(0)
        yield* world.runAs({}, caughtUp)
        const west = yield* world.west.cluster("operator")
        yield* west.request({ kind: "controller" }, createPartitions, {
          topics: [{ name: ledgerTopicName("flow"), count: 3, assignments: null }],
          timeoutMs: 1_000,
          validateOnly: false
        })
        more(30)
        yield* world.runAs({}, caughtUp)
        assert.deepStrictEqual(judged(world, 60), { lost: [], doubled: [] }, world.lines.join("\n"))
        assert.match(
          world.lines.join("\n"),
          /__onceover_ledger_flow has 2 added partitions, which the ledger does not use/
        )
      }))
  )
})
