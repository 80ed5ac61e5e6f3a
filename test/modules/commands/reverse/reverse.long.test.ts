/** Failback with the same topic names: `reverse`, then `promote --to`. */
import { assert, describe } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { alterGroupOffsets } from "../../../../src/kafka/admin/groups.ts"
import { renderReverse } from "../../../../src/cli/reverseCommand.ts"
import { operate } from "../operate.ts"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import type { Plain } from "../../../kit/configFile.ts"
import type { Embedded } from "../../../kit/embedded/embedded.ts"
import { offsetKey } from "../../../kit/embedded/model/groupOffsets.ts"
import { makeLifecycleWorld } from "../lifecycleWorld.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { promoteService, reverseService } from "../../../kit/reports.ts"

const recordsOf = (cluster: Embedded) =>
  cluster.log("orders", 0).batches.filter(({ view }) => !view.isControl).flatMap(({ view }) => decodeRecords(view))
const valuesFrom = (cluster: Embedded, from = 0): string =>
  recordsOf(cluster).filter(({ offset }) => offset >= from).map(({ value }) => String(value)).join("")
const unread = (cluster: Embedded, group: string): string =>
  valuesFrom(cluster, cluster.state.groups.get(group)?.offsets.get(offsetKey("orders", 0))?.offset)

/** The group commits the offset after this value. */
const readUpTo = (cluster: Embedded, group: string, last: string) =>
  Effect.flatMap(cluster.cluster("app"), (client) => {
    const offset = recordsOf(cluster).find(({ value }) => String(value) === last)!.offset + 1
    return alterGroupOffsets(client, group, "consumer", [{ topic: "orders", partition: 0, offset, metadata: "" }])
  })

const makeWorld = (flow: Plain = {}) =>
  Effect.map(makeLifecycleWorld(flow), (world) => ({
    ...world,
    reverse: (request = {}) =>
      reverseService(world.loaded, { flow: null, topics: null, stranded: null, dryRun: false, ...request }).pipe(
        Effect.map((report) => ({ ...report, text: renderReverse(report) })),
        Effect.provide(Logger.layer([]))
      )
  }))

const assertOk = ({ ok, text }: { readonly ok: boolean; readonly text: string }) => assert.isTrue(ok, text)

describe("reverse", () => {
  itVirtual.each(["share", "consumer"])(
    "keeps groups exact over two round trips while the service runs (%s)",
    (protocol) =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ "group.protocol": protocol })
        yield* readUpTo(world.east, "idle", "a")
        yield* world.run
        yield* world.until("the first records", () => world.values("orders").length === 3)
        assertOk(yield* world.promote())
        let all = "abc"
        const legs = [["west", "east", "de"], ["east", "west", "fg"], ["west", "east", "hi"]] as const
        for (const [from, to, values] of legs) {
          // The application copies the headers of its input, with the provenance header.
          const { headers } = recordsOf(world.west)[0]!
          world[from].append("orders", 0, [...values].map((value) => ({ value, headers })))
          all += values
          yield* readUpTo(world[from], "app", values[1]!)
          yield* readUpTo(world[from], "lagging", all.at(-4)!)
          assertOk(yield* world.reverse())
          assert.isTrue((yield* world.reverse()).flows[0]!.repeated)
          assert.include((yield* world.promote()).text, `--to ${to}`)
          yield* world.until(`the records on ${to}`, () => valuesFrom(world[to]) === all)
          const promoted = yield* world.promote({ to })
          assertOk(promoted)
          assert.notInclude(promoted.text, "again")
          assert.deepStrictEqual(["app", "lagging", "idle"].map((group) => unread(world[to], group)), [
            "",
            all.slice(-3),
            all.slice(1)
          ])
        }
        assert.deepStrictEqual([valuesFrom(world.east), valuesFrom(world.west)], [all, all])
      })
  )

  itVirtual.each(["mirror", "leave"])(
    "counts stranded records, and with --stranded %s skips nothing else",
    (stranded) =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* world.catchUp
        assertOk(yield* world.promote({ force: true }))
        world.append("orders", 0, "s", "t")
        world.produceOnTarget("x", "y")
        yield* readUpTo(world.west, "app", "y")
        const refused = yield* world.reverse()
        assert.deepStrictEqual(refused.flows[0]!.stranded, [{ topic: "orders", partition: 0, offset: 3, records: 2 }])
        assert.include(refused.text, "2 stranded records")
        assert.include((yield* world.reverse({ topics: ["orders"] })).text, "--topic orders --stranded leave")
        // The stopped group will read x and y again.
        const accept = (code: string) => stranded === "mirror" ? [code] : []
        const allow = accept("stranded-reread")
        assertOk(yield* world.reverse({ stranded, allow, dryRun: true }))
        assert.isEmpty([...world.east.state.topics.keys()].filter((name) => name.includes("onceover")))
        assertOk(yield* world.reverse({ stranded, allow }))
        yield* world.catchUp
        const options = { flow: null, topics: null, from: null, to: null, sample: null }
        assert.isTrue((yield* verifyService(world.loaded, options, () => {})).equal)
        assertOk(yield* world.promote({ to: "east", allow: accept("group-rereads") }))
        assert.deepStrictEqual(
          [valuesFrom(world.east), valuesFrom(world.west), unread(world.east, "app")],
          stranded === "mirror" ? ["abcstxy", "abcxyst", "stxy"] : ["abcstxy", "abcxy", ""]
        )
        const retired = yield* operate(world.loaded, { command: "retire", flow: "flow", yes: true })
        assert.deepInclude(retired, { problems: [] })
        assert.isEmpty(
          [world.east, world.west].flatMap(({ state }) => [...state.topics.keys()]).filter((name) =>
            name.includes("onceover")
          )
        )
      })
  )

  itVirtual("pauses a reversed topic while its source is down", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* world.catchUp
      assertOk(yield* world.promote({ force: true }))
      assertOk(yield* world.reverse())
      world.west.faults(() => ({ kind: "refuse" }))
      const { flows } = yield* world.command("pause", { topics: ["orders"] })
      assert.deepStrictEqual(flows.map(({ flow, pausedTopics }) => [flow, pausedTopics]), [["flow.reverse", [
        "orders"
      ]]])
    }))

  itVirtual("does not advise resuming another topic that is promoted", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.east.createTopic("payments")
      yield* world.catchUp
      assertOk(yield* world.promote({ force: true }))
      for (const topic of ["orders", "payments"]) world.append(topic, 0, "s")
      const reversed = yield* world.reverse({ topics: ["orders"], stranded: "mirror" })
      assertOk(reversed)
      assert.include(reversed.text, "payments and new topics on \"west\" are not mirrored to \"east\" yet")
      assert.notInclude(reversed.text, "is not mirrored to its end")
      assert.notInclude(reversed.text, "resume")
    }))

  itVirtual(
    "refuses a topic that is not promoted, has foreign records, or has no ledger",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* world.catchUp
        assert.include((yield* Effect.flip(world.reverse())).message, "Run promote first")
        assert.include((yield* Effect.flip(world.promote({ to: "east" }))).message, "run reverse")
        assert.include((yield* Effect.flip(world.promote({ to: "old" }))).message, "have the aliases east, west")
        world.produceOnTarget("x")
        world.append("orders", 0, "d")
        assertOk(yield* world.promote({ allow: ["differences"] }))
        assert.include((yield* world.reverse()).text, "another producer wrote to orders")

        const weak = yield* makeWorld({ "delivery.guarantee": "at-least-once" })
        yield* weak.catchUp
        yield* weak.promote({ force: true })
        assert.match((yield* weak.reverse()).text, /without the ledger.*Failback without reverse/)
      })
  )
})

describe("a file with source and target swapped", () => {
  itVirtual("translates through the first flow's offset map", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      yield* readUpTo(world.east, "lagging", "a")
      yield* world.catchUp
      assertOk(yield* world.promote())
      world.produceOnTarget("x", "y")
      yield* readUpTo(world.west, "lagging", "b")
      yield* readUpTo(world.west, "app", "y")
      const swapped = { name: "back", source: "west", target: "east", "group.id": "back" }
      yield* world.runAs(swapped, { untilCaughtUp: true })
      const request = { flow: null, topics: null, force: false, dryRun: false }
      const report = yield* promoteService(yield* world.config(swapped), request)
      assert.deepStrictEqual(report.flows[0]!.problems, [])
      assert.deepStrictEqual([unread(world.east, "lagging"), unread(world.east, "app")], ["cxy", ""])
    }))
})
