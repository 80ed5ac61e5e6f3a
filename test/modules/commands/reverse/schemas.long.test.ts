/** `reverse` for a flow that mirrors schemas, with two registry doubles. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { framed, makeWorld, schema } from "../../sync/schemas/world.ts"
import { checkService, promoteService, reverseService } from "../../../kit/reports.ts"

const ALL = { flow: null, topics: null, dryRun: false }
const TRANSLATED = { "schemas.mode": "translate-ids" }

describe("reverse with schemas", () => {
  it.live(
    "refuses preserve-ids, and copies a conflicting id back once the file has translate-ids",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ "schemas.mode": "preserve-ids", "replication.policy": "identity" })
        const { from: east, to: west } = world
        const old = east.add("a-value", schema("Old"), { id: 10 })
        const current = east.add("a-value", schema("Current"), { id: 11 })
        world.write("a", [{ value: framed(current.id) }])
        const firstDay = yield* checkService(yield* world.config({}), { checksFailover: true })
        assert.include(firstDay.flows[0]!.findingDetails!.map(({ code }) => code), "flow-irreversible")
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.isTrue((yield* promoteService(yield* world.config({}), { ...ALL, force: false })).ok)

        old.deleted = true
        east.add("unrelated", schema("Unrelated"), { id: 12 })
        west.add("a-value", schema("New"), { id: 12 })
        west.levels.set("a-value", "BACKWARD")
        world.west.append("a", 0, [{ value: framed(11) }, { value: framed(12) }])
        const reverse = (flow = {}) =>
          Effect.flatMap(world.config(flow), (config) => reverseService(config, { ...ALL, stranded: null })).pipe(
            Effect.match({
              onSuccess: ({ flows }) => flows.flatMap((one) => one.problems).join(),
              onFailure: (error) => error.message
            })
          )
        assert.include(yield* reverse(), "translate-ids can be reversed")
        assert.strictEqual(yield* reverse(TRANSLATED), "")
        yield* world.runAs(TRANSLATED, { untilCaughtUp: true })

        const versions = east.subjects.get("a-value")!
        const read = world.east.log("a", 0).batches.flatMap(({ view }) => view.isControl ? [] : decodeRecords(view))
          .map(({ value }) => versions.find(({ id }) => id === value!.readInt32BE(1))?.schema)
        assert.deepStrictEqual(read, ["Current", "Current", "New"].map((name) => schema(name).schema))
        assert.deepStrictEqual(versions.map(({ deleted }) => deleted), [true, false, false])
        assert.isFalse(east.levels.has("a-value"))
      }).pipe(Effect.provide(Logger.layer([])))
  )
})
