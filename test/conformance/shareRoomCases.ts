/** How a broker fills the answer to a share group's fetch of several partitions, and when it has no locks left. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { shareFetch } from "../../src/kafka/wire/messages/shareFetch.ts"
import { type Case, claim, eventually } from "./bench.ts"
import { ack, shareGroup, shareMember } from "./shareBench.ts"

export const shareRoomCases: ReadonlyArray<Case> = [
  claim(
    "the room of an answer is shared out evenly, in whole batches: of larger ones there are one or two",
    (b) =>
      Effect.gen(function*() {
        const topic = yield* b.topic(4)
        const { groupId, leader, memberId, topicId } = yield* shareMember(yield* shareGroup(b, topic))
        let epoch = 0
        /** How many partitions give something. */
        const giving = (maxBytes: number) =>
          Effect.gen(function*() {
            const partitions = [0, 1, 2, 3].map((partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }))
            const limits = { maxWaitMs: 0, minBytes: 1, maxBytes, maxRecords: 500, batchSize: 500 }
            const answer = yield* b.cluster.request(
              leader,
              shareFetch,
              {
                groupId,
                memberId,
                shareSessionEpoch: epoch++,
                ...limits,
                topics: [{ topicId, partitions }],
                forgottenTopicsData: []
              },
              { purpose: memberId }
            )
            return (answer.responses[0]?.partitions ?? []).filter((p) => p.acquiredRecords.length > 0).length
          })
        const sendAll = (value: string) =>
          Effect.forEach([0, 1, 2, 3], (partition) => b.send(topic, [value], { partition }), { discard: true })
        yield* sendAll("small")
        // From then on the broker knows all share partitions.
        let known = 0
        yield* eventually(giving(8_000), (count) => (known += count) === 4)
        yield* sendAll("x".repeat(1_000))
        // Kafka may read twice for one answer, and of each reading the first batch may be a larger one.
        const few = yield* giving(2_000)
        assert.deepStrictEqual([few === 1 || few === 2, few + (yield* giving(8_000))], [true, 4])
      })
  ),
  claim("an aborted transaction that uses all record locks stalls the partition", (b) =>
    Effect.gen(function*() {
      const [txn, topic] = [b.unique("txn"), yield* b.topic()]
      const configs = { "share.isolation.level": "read_committed", "share.partition.max.record.locks": "100" }
      const member = yield* shareMember(yield* shareGroup(b, topic, configs))
      yield* b.send(topic, ["a"])
      assert.deepStrictEqual((yield* member.take()).ranges, [[0, 0, 1]])
      assert.strictEqual(yield* member.acknowledge([[0, 0, ack.accept]]), "NONE")
      const id = yield* b.initDone(txn)
      yield* b.sendIn(txn, id, topic, Array.from({ length: 150 }, () => "x"))
      yield* b.end(txn, id, false)
      yield* b.settled(topic)
      yield* b.send(topic, ["b"])
      for (let n = 0; n < 3; n++) assert.deepStrictEqual((yield* member.fetch({ maxWaitMs: 100 })).ranges, [])
    }))
]
