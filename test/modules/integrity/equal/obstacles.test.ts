/** `offsets: equal`: an obstacle is reported truthfully, and holds up only its own partition. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { rewriteForProduce } from "../../../../src/kafka/wire/batch/rewrite.ts"
import { deleteRecords } from "../../../../src/kafka/wire/messages/deleteRecords.ts"
import { fetch } from "../../../../src/kafka/wire/messages/fetch.ts"
import { listOffsets } from "../../../../src/kafka/wire/messages/listOffsets.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { truncate } from "../../../kit/embedded/model/partitionLog.ts"
import { hasRead } from "../../service/worldGroups.ts"
import { makeEqualWorld, readLog } from "./equalWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

/** Appends a record to a-0 as another process of the flow would. */
const appendAsFlow = (west: Embedded, value: string): void => {
  const log = west.log("a", 0)
  const { producerId } = log.batches[0]!.view
  const offset = west.append("a", 0, [{ value }])
  const { view } = log.batches.at(-1)!
  rewriteForProduce(view, { producerId, producerEpoch: 0, baseSequence: offset, transactional: false })
  view.bytes.writeBigInt64BE(BigInt(offset))
  log.producers.clear()
}

describe("offsets: equal", () => {
  itVirtual("pads the other topics while many partitions reject their padding", () =>
    Effect.gen(function*() {
      const world = yield* makeEqualWorld({ "sync.topic.configs.enabled": false })
      world.createTopic("a", ...Array.from({ length: 9 }, () => 5))
      world.west.createTopic("a", { partitions: 9, settings: { "cleanup.policy": "compact" } })
      world.createTopic("b", 20_000)
      world.append("b", 0, "x")
      yield* world.run
      yield* world.untilEqual("b")
      // The last partition starts after the others, and the log names it only if its error comes too late for their line.
      const lastBlocked = /a-8 is blocked: could not write padding|could not write padding.*affects 9 partitions/
      yield* world.until("all partitions are blocked", () => world.lines.some((line) => lastBlocked.test(line)))
    }))

  itVirtual("does not blame an ACL if the leader cannot delete the padding for now", () =>
    Effect.gen(function*() {
      const world = yield* makeEqualWorld()
      world.createTopic("a", 5)
      world.append("a", 0, "x")
      const topics = [{ name: "a", partitions: [{ partitionIndex: 0, lowWatermark: -1, errorCode: 6 }] }]
      world.west.control(deleteRecords, () => ({ kind: "answer", response: { throttleTimeMs: 0, topics } }))
      yield* world.catchUp()
      assert.deepStrictEqual(readLog(world.west, "a"), ["5=x"])
      assert.notInclude(world.lines.join("\n"), "ACL")
    }))

  itVirtual(
    "keeps records that another process has mirrored while this one was about to extend the padding",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 5)
        world.append("a", 0, "x", "y")
        world.east.control(listOffsets, () => {
          const log = world.west.state.topics.get("a")?.partitions[0]?.log
          if (log?.endOffset !== 5) return null
          appendAsFlow(world.west, "x")
          world.west.deleteRecords("a", 0, 5)
          world.east.deleteRecords("a", 0, 6)
          return { kind: "delay", requestMs: 0, responseMs: 0 }
        })
        yield* world.catchUp()
        assert.deepStrictEqual(readLog(world.west, "a"), ["5=x", "6=y"])
      })
  )

  itVirtual(
    "reports a target partition that it cannot read, although there is no record to mirror",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld()
        world.createTopic("a", 0)
        world.append("a", 0, "x")
        yield* world.catchUp()
        const { id: topicId } = world.west.state.topics.get("a")!
        const responses = [{
          topic: "a",
          topicId,
          partitions: [{ partitionIndex: 0, errorCode: 29, highWatermark: -1 }]
        }]
        world.west.faults(({ apiKey, request }) =>
          apiKey === fetch.key && JSON.stringify(request).includes(topicId)
            ? { kind: "answer", response: { responses } }
            : null
        )
        assert.include((yield* world.check({})).flows[0]?.problems.join(), "TOPIC_AUTHORIZATION_FAILED")
        yield* world.run
        yield* world.untilLogged("a-0 is blocked: could not read a-0 on the target")
        world.west.faults(() => null)
        yield* world.untilLogged("a-0 is no longer blocked")
      })
  )

  itVirtual("blocks if the source was truncated and has grown again since a crash", () =>
    Effect.gen(function*() {
      const world = yield* makeEqualWorld()
      world.createTopic("a", 0)
      for (const value of ["a", "b"]) world.append("a", 0, value)
      yield* world.catchUp()
      // The flow mirrored c, and was killed before its group committed.
      world.append("a", 0, "c")
      appendAsFlow(world.west, "c")
      truncate(world.east.log("a", 0), 1)
      world.east.state.topics.get("a")!.partitions[0]!.leaderEpoch++
      world.append("a", 0, "B", "C", "D")
      yield* world.run
      yield* world.untilLogged("a-0 is blocked: the source's log was truncated")
      assert.deepStrictEqual(readLog(world.west, "a"), ["0=a", "1=b", "2=c"])
    }))

  itVirtual(
    "never takes another source topic's batch in the same target topic for its own",
    () =>
      Effect.gen(function*() {
        const world = yield* makeEqualWorld({ "topic.mapping": { a: "b" } })
        world.west.createTopic("b")
        for (const topic of ["a", "b"]) {
          world.createTopic(topic, 0)
          world.append(topic, 0, topic)
        }
        yield* world.run
        yield* world.untilLogged("a-0 is blocked: b-0 on the target is also the target of topic b")
        yield* world.untilLogged("b-0 is blocked: b-0 on the target is also the target of topic a")
        assert.deepStrictEqual(readLog(world.west, "b"), [])
      })
  )

  itVirtual("blocks a topic that another flow would mirror back", () =>
    Effect.gen(function*() {
      const world = yield* makeEqualWorld()
      world.createTopic("a", 0)
      world.append("a", 0, "x")
      yield* world.catchUp()
      const back = { source: "west", target: "east", topics: ["a"], "replication.policy": "identity" }
      world.append("a", 0, "y")
      yield* world.runAs({}, { others: [{ ...back, "group.protocol": "consumer", "replication.factor": 1 }] })
      yield* world.untilLogged("a-0 is blocked: another flow of this file mirrors a back")
      assert.deepStrictEqual(readLog(world.west, "a"), ["0=x"])
    }))

  itVirtual("blocks a repartition topic whose records Kafka Streams has purged", () =>
    Effect.gen(function*() {
      const topic = "app-join-repartition"
      const world = yield* makeEqualWorld()
      world.createTopic(topic, 0)
      world.append(topic, 0, "a")
      yield* world.catchUp()
      world.append(topic, 0, "b", "c")
      yield* hasRead(world, "app", topic, 3)
      world.east.deleteRecords(topic, 0, 3)
      yield* world.run
      yield* world.untilLogged("is blocked: the source deleted offsets 1 to 2 before they were mirrored")
    }))
})
