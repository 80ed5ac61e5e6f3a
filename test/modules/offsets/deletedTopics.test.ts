/** What happens to the map entries of topics that were deleted on the source. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeCompaction } from "../../../src/offsets/compaction.ts"
import { OffsetMap } from "../../../src/offsets/offsetMap.ts"
import type { Cluster } from "../../../src/kafka/wire/cluster.ts"
import { BrokerError } from "../../../src/kafka/wire/errors.ts"
import { listOffsets } from "../../../src/kafka/wire/messages/listOffsets.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"
import { removeTopic } from "../service/removeTopic.ts"
import { MemoryHistory } from "./memoryHistory.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

describe("a topic that was deleted on the source", () => {
  itVirtual(
    "is no longer requested from the target, by group sync or by the check for hanging transactions",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          "refresh.groups.interval.seconds": 1,
          "sync.group.offsets.interval.seconds": 1
        })
        const asked: Array<string> = []
        world.west.faults(({ apiKey, request }) => {
          const text = apiKey === listOffsets.key ? JSON.stringify(request) : ""
          if (text.includes("east.orders")) asked.push(text)
          return null
        })
        for (const topic of ["orders", "daily"]) {
          world.east.createTopic(topic)
          world.append(topic, 0, "a")
        }
        yield* world.run
        yield* world.until(
          "both records",
          () => ["orders", "daily"].every((one) => world.values(`east.${one}`).length > 0)
        )
        yield* removeTopic(world.east, "daily")
        yield* world.until(
          "it is missed",
          () => world.lines.some((line) => line.includes("topic daily no longer exists"))
        )
        const before = asked.length
        // The check for hanging transactions also requests the ledger topic.
        const hanging = () => asked.slice(before).filter((text) => text.includes("__onceover_ledger_"))
        // Each check sends several requests, and one may be in flight.
        yield* world.until("more looks", () => asked.length > before + 20 && hanging().length > 2)
        // Group sync requests last stable offsets. The failover check, which does cover deleted topics, requests other ones.
        const ofGroupSync = asked.filter((text) => text.includes(`"isolationLevel":1`))
        const last = [...ofGroupSync.slice(-3), ...hanging().slice(-1)]
        assert.deepStrictEqual(last.filter((text) => text.includes("east.daily")), [])
      })
  )

  it.effect("is dropped when the map is compacted, unlike topics that may still exist", () =>
    Effect.gen(function*() {
      const id = (letter: string) => `${letter.repeat(21)}A`
      const [mirrored, leftOut, hidden, deleted] = ["a", "b", "c", "d"].map(id) as [string, string, string, string]
      const map = new OffsetMap("east")
      const ids = [mirrored, leftOut, hidden, deleted, "by-name"]
      const done = [{ first: 0, last: 9 }]
      map.add({ clusterId: "east", sources: ids.map((topicId) => ({ topicId, partition: 0, done, targets: [] })) })
      const refused = new BrokerError({ api: "Metadata", code: 29, subject: hidden, detail: null })
      const there = { name: "left-out", id: leftOut, internal: false, partitions: [] }
      const topicById: Cluster["topicById"] = (asked) =>
        asked === hidden ? Effect.fail(refused) : Effect.succeed(asked === leftOut ? there : null)
      const compact = makeCompaction({
        flow: "f",
        source: { topicById },
        topics: () => [{ source: "orders", sourceId: mirrored, target: "east.orders", partitions: 1 }],
        topic: {
          map,
          size: () => ({ newBytes: 2 ** 30, snapshotBytes: 0 }),
          compact: (prune) => prune(map, 0)
        },
        history: new MemoryHistory(),
        indexPositions: () => () => [],
        starts: Effect.succeed({ source: new Map(), target: new Map() })
      })
      const kept = () => [...map.sources].map(({ topicId }) => topicId)
      yield* compact
      assert.deepStrictEqual(kept(), ids, "one answer is not enough")
      yield* compact
      assert.deepStrictEqual(kept(), [mirrored, leftOut, hidden, "by-name"])
    }))
})
