/** A source that drops records as soon as they are mirrored, between two clusters of this process. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { shareFetch } from "../../../../src/kafka/wire/messages/shareFetch.ts"
import { makeFlowWorld } from "../../service/flowWorld.ts"
import { transaction } from "../../mirror/transaction.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

describe("records of aborted transactions that the source drops soon after those around them were mirrored", () => {
  for (const guarantee of ["at-least-once", "exactly-once"]) {
    itVirtual(
      `may be a gap by what is known, and end no flow for it (${guarantee})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "on.source.gap": "fail", "delivery.guarantee": guarantee })
          world.east.createTopic("orders")
          yield* world.run
          const said = () => world.lines.find((line) => line.includes("the source no longer has offsets"))
          const mirrored = (value: string) =>
            Effect.gen(function*() {
              world.append("orders", 0, value)
              yield* world.until(`${value} on the target`, () => world.values("east.orders").includes(value))
            })
          // A look at the offsets may fall between what was mirrored and its end: then nothing is seen of it.
          for (let n = 0; said() === undefined; n++) {
            yield* mirrored(`before ${n}`)
            yield* Effect.orDie(transaction(world.east, "orders", "aborted", false))
            yield* mirrored(`behind ${n}`)
            world.east.deleteRecords(
              "orders",
              0,
              world.east.state.topics.get("orders")?.partitions[0]?.log.endOffset ?? 0
            )
          }
          assert.match(said() ?? "", /^Warn .* could not be determined/)
          yield* mirrored("last")
          assert.notInclude(world.lines.join(), "the flow has stopped")
        }).pipe(Effect.scoped)
    )
  }
})

itVirtual(
  "reports records that the source deletes between a share group's first fetch and the next check",
  () =>
    Effect.gen(function*() {
      const world = yield* makeFlowWorld({ "on.source.gap": "fail" })
      world.east.createTopic("orders")
      world.append("orders", 0, "a")
      yield* world.run
      yield* world.until("a is mirrored", () => world.values("east.orders").length === 1)
      let isDeleted = false
      // Between two fetches: one that is waiting would get the records as soon as they are appended.
      world.east.faults(({ apiKey }) => {
        if (apiKey !== shareFetch.key || isDeleted) return null
        isDeleted = true
        world.append("orders", 0, "b", "c")
        world.east.deleteRecords("orders", 0, 3)
        world.append("orders", 0, "d")
        return null
      })
      const isReported = (line: string) => /^Error .*the source no longer has offsets \d to 2/.test(line)
      yield* world.until("the gap is reported", () => world.lines.some(isReported))
    }).pipe(Effect.scoped)
)
