/** The cost of a group sync, which must handle thousands of groups and partitions. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import type { ControlLog } from "../../../../src/flow/control/controlLog.ts"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { syncGroups } from "../../../../src/sync/groups/groupSync.ts"
import { SyncedOffsets } from "../../../../src/sync/groups/syncedOffsets.ts"
import type { MirroredTopic } from "../../../../src/topics/selectTopics.ts"
import { ensureOffsetsTopic, openOffsetsTopic } from "../../../../src/offsets/offsetsTopic.ts"
import { OtherDirection } from "../../../../src/offsets/otherDirection.ts"
import { Translator } from "../../../../src/offsets/translator.ts"

const controlLog: ControlLog = {
  cached: () => new Map(),
  read: Effect.succeed(new Map()),
  write: () => Effect.void,
  problem: () => null
}

describe("a group sync", () => {
  it.live("iterates the mirrored topics no more often for many groups than for one", () =>
    Effect.gen(function*() {
      const [east, west] = [yield* makeEmbedded(), yield* makeEmbedded()]
      const [source, target] = [yield* east.cluster("flow"), yield* west.cluster("flow")]
      for (const { createTopic } of [east, west]) createTopic("orders")
      yield* ensureOffsetsTopic(target, "flow")
      let walks = 0
      const topics = (): ReadonlyArray<MirroredTopic> => {
        walks++
        return [{ source: "orders", sourceId: "", target: "orders", partitions: 1 }]
      }
      const translator = new Translator({
        source,
        target,
        offsets: yield* openOffsetsTopic(target, "flow", "east"),
        other: new OtherDirection(source, yield* Effect.scope),
        controlLog,
        rule: "order",
        transactional: false,
        groupId: "flow",
        topics,
        findTwoWay: () => Effect.succeed(() => false),
        readPairs: () => Effect.succeed(new Map()),
        findSharedTargets: () => Effect.succeed(() => false)
      })
      const ids = Array.from({ length: 20 }, (_, n) => `app-${n}`)
      for (const id of ids) {
        yield* alterGroupOffsets(source, id, "consumer", [{ topic: "orders", partition: 0, offset: 0, metadata: "" }])
      }
      const walksFor = (some: ReadonlyArray<string>) =>
        Effect.gen(function*() {
          walks = 0
          const groups = some.map((id) => ({ id, kind: "consumer" as const, empty: true, broker: 0 }))
          const options = {
            source,
            target,
            translator,
            topics,
            findIntact: () => Effect.succeed(new Set(["orders-0"])),
            readHandOvers: () => Effect.succeed(() => []),
            matches: () => true,
            synced: new SyncedOffsets(controlLog),
            policy: "background" as const,
            commit: false,
            hasEqualOffsets: false,
            includesMoved: false
          }
          const { rows } = yield* syncGroups(options, { groups, ends: new Map(), since: new Map() })
          assert.deepStrictEqual(rows.map(({ group }) => group), some)
          return walks
        })
      const one = yield* walksFor(ids.slice(0, 1))
      assert.strictEqual(yield* walksFor(ids), one)
    }))
})
