/** How much two processes write to the control topic while a transform's service is unreliable. */
import { assert } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { ProcessReportRecord } from "../../../../src/service/processReports.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { PROVIDED } from "../../mirror/transforms/world.ts"
import { makeOutage, makeProcessWorld } from "../processWorld.ts"

const PARTITIONS = 8
const PERIOD_SECONDS = 240

itVirtual(
  "a lookup that fails now and then costs each process under 8 MB of reports a day",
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
      const feed = Effect.gen(function*() {
        for (let n = 0; n < 2 * PERIOD_SECONDS; n++) {
          world.append("sales", n % PARTITIONS, "a")
          yield* Effect.sleep("500 millis")
        }
      })
      // The first period uses up what a process may write at once.
      yield* feed
      const before = countBytes()
      yield* feed
      const megabytesPerDay = (countBytes() - before) / PERIOD_SECONDS * 86_400 / 1e6
      assert.isAbove(megabytesPerDay, 0)
      assert.isBelow(megabytesPerDay, 2 * 8)
      yield* world.until("the end of every report", () => both.every(({ flow }) => flow().state === "running"))
    })
)
