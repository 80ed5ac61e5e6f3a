/** The offset-map topic has unlimited retention, so the leader compacts it. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../kit/embedded/embedded.ts"
import { makeCompaction } from "../../../src/offsets/compaction.ts"
import type { MapRecord } from "../../../src/offsets/record.ts"
import { ensureOffsetsTopic, openOffsetsTopic } from "../../../src/offsets/offsetsTopic.ts"
import { exactRun } from "../../../src/offsets/run.ts"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"
import { deleteRecords } from "../../../src/kafka/wire/messages/deleteRecords.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"
import { MemoryHistory } from "./memoryHistory.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const TOPIC_AUTHORIZATION_FAILED = 29

/** Map records that exceed the compaction threshold. */
const manyNotes = (clusterId: string): ReadonlyArray<MapRecord> =>
  Array.from({ length: 25 }, (_, partition) => {
    const targets = [{ topic: "x".repeat(200_000), partition, runs: [exactRun(0, 10, 0)] }]
    return { clusterId, sources: [{ topicId: "orders", partition, done: [{ first: 0, last: 9 }], targets }] }
  })

const written = (cluster: Cluster, sourceId: string) =>
  Effect.gen(function*() {
    const topic = yield* openOffsetsTopic(cluster, "flow", sourceId)
    yield* topic.append(manyNotes(sourceId))
    return topic
  })

describe("the offset-map topic", () => {
  itVirtual(
    "is compacted even if group sync is off",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({ "sync.group.offsets.enabled": false })
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        yield* world.runAs({}, { untilCaughtUp: true })
        yield* written(yield* world.west.cluster("writer"), "another source")
        yield* world.run
        yield* world.until(
          "the first notes are gone",
          () => world.west.log("__onceover_offsets_flow", 0).startOffset > 0
        )
      })
  )

  itVirtual(
    "is not rewritten repeatedly if DeleteRecords is denied, and the problem is reported",
    () =>
      Effect.gen(function*() {
        const west = yield* makeEmbedded()
        const cluster = yield* west.cluster("flow")
        assert.isNull(yield* ensureOffsetsTopic(cluster, "flow"))
        const topic = yield* written(cluster, "east")
        west.faults(({ apiKey }) => {
          const partitions = [{ partitionIndex: 0, lowWatermark: -1, errorCode: TOPIC_AUTHORIZATION_FAILED }]
          const response = { throttleTimeMs: 0, topics: [{ name: topic.name, partitions }] }
          return apiKey === deleteRecords.key ? { kind: "answer", response } : null
        })
        const compact = makeCompaction({
          flow: "f",
          source: cluster,
          topics: () => [],
          topic,
          history: new MemoryHistory(),
          indexPositions: () => () => [],
          starts: Effect.succeed({ source: new Map(), target: new Map() })
        })
        const pass = Effect.andThen(topic.read, compact)
        const end = () => west.log(topic.name, 0).endOffset
        const newBytes = end()
        assert.match(
          (yield* pass).map(({ message }) => message).join(),
          /cannot be compacted and keeps growing: .*TOPIC_AUTHORIZATION_FAILED/
        )
        const snapshotBytes = end()
        assert.isAbove(snapshotBytes, newBytes)
        for (let n = 0; n < 3; n++) assert.lengthOf(yield* pass, 1)
        assert.strictEqual(end(), snapshotBytes)
      })
  )
})
