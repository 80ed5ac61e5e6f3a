/** How much two processes write to the control topic while a transform's service is unreliable. */
import { assert } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { ProcessReportRecord } from "../../../../src/service/processReports.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { PROVIDED } from "../../mirror/transforms/world.ts"
import { makeOutage, makeProcessWorld } from "../processWorld.ts"

const PARTITIONS = 8
const SECONDS = 480
const BYTES_AT_ONCE = 100_000
const BYTES_PER_DAY = 8_000_000

itVirtual(
  "a lookup that fails now and then costs each process 100 kB of reports at once, and then under 8 MB a day",
  () =>
    Effect.gen(function*() {
      const world = yield* makeProcessWorld({ ...PROVIDED, "group.protocol": "consumer" }, PARTITIONS)
      const firstCallsMs = new Map<string, number>()
      // Every other record fails for its first five seconds.
      const lookup = (record) =>
        Effect.flatMap(Clock.currentTimeMillis, (nowMs) => {
          const sinceMs = firstCallsMs.getOrInsert(`${record.partition} ${record.offset}`, nowMs)
          return record.offset % 2 === 1 && nowMs < sinceMs + 5_000 ? Effect.fail(makeOutage()) : Effect.succeed(record)
        })
      const both = [yield* world.start(lookup), yield* world.start(lookup)]
      const countBytes = () =>
        [...world.west.state.topics.values()].filter(({ name }) => name.startsWith("__onceover_control_"))
          .flatMap(({ partitions }) => partitions[0].log.batches.map(({ view }) => view))
          .filter((view) => decodeRecords(view).some(({ key }) => ProcessReportRecord.isKey(`${key}`)))
          .reduce((sum, view) => sum + view.sizeInBytes, 0)
      for (let n = 0; n < 2 * SECONDS; n++) {
        world.append("sales", n % PARTITIONS, "a")
        yield* Effect.sleep("500 millis")
      }
      const bytesOfEach = countBytes() / both.length
      assert.isAbove(bytesOfEach, BYTES_AT_ONCE, "the reports are too few to test the budget")
      assert.isBelow(bytesOfEach, BYTES_AT_ONCE + BYTES_PER_DAY * SECONDS / 86_400)
      yield* world.until("the end of every report", () => both.every(({ flow }) => flow().state === "running"))
    })
)
