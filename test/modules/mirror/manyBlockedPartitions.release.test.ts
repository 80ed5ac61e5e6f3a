/** A topic whose blocked partitions have more records than a lane may keep in memory. */
import { inVirtualTime } from "../../kit/virtualTime.ts"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { visibleBatches } from "../../../src/kafka/group/fetch/readCommitted.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { abortedBetween, type Log } from "../../kit/embedded/model/partitionLog.ts"
import { makeRecoveryWorld } from "../commands/recoveryWorld.ts"

const PARTITIONS = Array.from({ length: 80 }, (_, n) => n)
const LARGE = "x".repeat(900_000)

const readCommittedKeys = (log: Log): string =>
  visibleBatches(log.batches.map(({ view }) => view), abortedBetween(log, 0, log.endOffset), 0, true).batches
    .flatMap((view) => decodeRecords(view)).map(({ key }) => String(key)).join("")

it.each(["share", "consumer"])(
  "in %s mode only that topic waits, and each of its records is then mirrored or reported as deleted",
  (mode) =>
    inVirtualTime(Effect.gen(function*() {
      const settings = { "group.protocol": mode, "sync.topic.configs.enabled": false, "on.source.gap": "continue" }
      const { east, start, until, west } = yield* makeRecoveryWorld([], settings)
      east.createTopic("photos", { partitions: PARTITIONS.length })
      const service = yield* start
      const context = yield* Effect.context<never>()
      const flow = () => Effect.runSyncWith(context)(service.status).flows[0]
      yield* until(() => west.read("orders") === "abc" && west.has("photos"))
      west.configure("topic", "photos", { "max.message.bytes": "1000" })
      for (const partition of PARTITIONS) {
        for (const key of "abc") east.append("photos", partition, [{ key, value: key === "b" ? LARGE : key }])
      }
      yield* until(() => flow().partitions.filter(({ state }) => state === "blocked").length === PARTITIONS.length)
      east.write("orders", "de")
      yield* until(() => west.read("orders") === "abcde")

      const odd = PARTITIONS.filter((partition) => partition % 2 === 1)
      for (const partition of odd) east.deleteRecords("photos", partition, 2)
      west.configure("topic", "photos", { "max.message.bytes": "1000000" })
      yield* until(() => flow().partitions.every(({ state }) => state !== "blocked"))
      yield* Effect.sleep("10 seconds")
      const lost = PARTITIONS.filter((partition) => readCommittedKeys(west.log("photos", partition)) !== "abc")
      // The lane still had the bytes of a few.
      assert.isAbove(lost.length, odd.length / 2)
      assert.includeMembers(odd, lost)
      for (const partition of lost) assert.strictEqual(readCommittedKeys(west.log("photos", partition)), "ac")
      assert.isAtLeast(flow().totals.sourceGapRecords, lost.length)
    }))
)
