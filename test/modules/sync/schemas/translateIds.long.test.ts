/** `translate-ids` and `verify`, on two in-memory clusters and two registry doubles. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Logger } from "effect"
import { parseCommandLine } from "../../../../src/cli/commandLine.ts"
import { replayDeadLetters } from "../../../../src/commands/library.ts"
import { operateLine } from "../../commands/operate.ts"
import { at } from "../../../../src/kafka/wire/batch/recordBatch.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { errorReply } from "../../../kit/registry.ts"
import { framed, long, makeWorld, schema } from "./world.ts"
import { promoteService } from "../../../kit/reports.ts"

const MODES = [{ "group.protocol": "share" }, { "group.protocol": "consumer" }]
const nameCase = (flow: Plain): string => JSON.stringify(flow).slice(0, 70)

const INSERT_HEADER = {
  transforms: "tag",
  "transforms.tag.type": "InsertHeader",
  "transforms.tag.header": "tag",
  "transforms.tag.value.literal": "x"
}

describe.concurrent("translate-ids", () => {
  for (const flow of [...MODES, INSERT_HEADER, { "replication.policy": "identity" }]) {
    it.live(`rewrites keys, values and headers, and nothing else: ${nameCase(flow)}`, () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(flow)
        const copy = "replication.policy" in flow ? "a" : "east.a"
        const [key, value] = [world.from.add("a-key", schema("Key")), world.from.add("a-value", schema("Value"))]
        const other = world.from.add("not-mirrored-value", schema("Other"))
        const header = (id: number | string) => [{ key: Buffer.from("__value_schema_id"), value: framed(id, "\0") }]
        const contents = [
          { key: framed(key.id, "key"), value: framed(value.id) },
          { key: framed(key.id), value: null },
          { key: long(7), value: framed(other.id) },
          { value: framed(value.id), headers: header(value.guid) },
          { value: framed(value.id), headers: header(value.id) },
          { value: Buffer.from("plain") }
        ]
        world.east.createTopic("a", { partitions: 2 })
        world.write("a", contents, "none", 1)
        yield* world.run
        yield* world.untilCount(copy, 6)
        // Now every id is cached.
        world.write("a", contents, "lz4", 1)
        yield* world.untilCount(copy, 12)
        const seen = world.records(copy).map(({ headers, key, value }) =>
          headers[0]?.key.toString() === "__value_schema_id"
            ? [headers[0].value?.length, world.nameOf(headers[0].value), value?.equals(contents[3]!.value!)]
            : [world.nameOf(key) ?? key?.toString("hex"), world.nameOf(value) ?? value?.toString()]
        )
        const expected = [
          ["Key", "Value"],
          ["Key", undefined],
          ["0000000000000007", "Other"],
          [18, "Value", true],
          [6, "Value", true],
          [undefined, "plain"]
        ]
        assert.deepStrictEqual(seen, [...expected, ...expected])
        assert.isEmpty(world.west.log(copy, 0).batches)
        const verified = yield* world.verify()
        assert.isTrue(verified.equal, JSON.stringify(verified))
      }))
  }

  it.live("passes batches of a topic without a subject through, until a subject appears", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "schemas.sync.interval.seconds": 3_600 })
      world.from.add("other-value", schema("Other"), { id: 1 })
      const written = world.write("a", [{ key: long(2 ** 24 + 5), value: framed(2) }], "gzip")
      yield* world.run
      yield* world.untilCount("east.a", 1)
      assert.deepStrictEqual(world.batches("east.a")[0]?.recordBytes, written.subarray(at.records))
      assert.strictEqual(world.from.add("a-value", schema("Late")).id, 2)
      world.to.nextId = 9
      world.write("a", [{ key: long(2 ** 24 + 5), value: framed(2) }])
      yield* world.untilCount("east.a", 2)
      assert.deepStrictEqual(world.decoded("east.a"), ["undefined:body", "Late:body"])
      assert.deepStrictEqual(world.records("east.a")[1]?.key, long(2 ** 24 + 5))
    }))

  it.live("distinguishes long keys from serialized ones under record-name subjects", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "schemas.subjects": [".*"] })
      const ids = [world.from.add("a-shop.Order", schema("Order")).id, world.from.add("shop.Item", schema("Item")).id]
      const longs = [...ids, 900].map((id) => long(id * 2 ** 24 + 12_345))
      world.write("a", [...longs, ...ids.map((id) => framed(id, "\x04ab"))].map((key) => ({ key, value: framed(2) })))
      yield* world.runAs({}, { untilCaughtUp: true })
      const keys = world.records("east.a").map(({ key }) => key)
      assert.deepStrictEqual(keys.slice(0, 3), longs)
      assert.deepStrictEqual(keys.slice(3).map(world.nameOf), ["Order", "Item"])
      assert.deepStrictEqual(new Set(world.decoded("east.a")), new Set(["Item:body"]))
      assert.isTrue((yield* world.verify()).equal)
    }))

  for (const flow of [...MODES, { ordering: "none" }]) {
    for (const side of ["from", "to"] as const) {
      it.live(
        `blocks only partitions with a new id while the registry "${side}" fails: ${nameCase(flow)}`,
        () =>
          Effect.gen(function*() {
            const world = yield* makeWorld({ ...flow, "errors.tolerance": "all" })
            const [old, known] = [world.from.add("a-value", schema("Old")), world.from.add("b-value", schema("Known"))]
            const writeOthers = () => {
              world.write("b", [{ key: long(5 * 2 ** 24), value: framed(known.id) }])
              world.write("plain", [{ value: Buffer.from("text") }])
            }
            world.write("a", [{ value: framed(old.id, "0") }])
            writeOthers()
            yield* world.run
            for (const topic of ["a", "b", "plain"]) yield* world.untilCount(`east.${topic}`, 1)

            world[side].intercept = () => side === "to" ? errorReply(50003, "The store is down") : "hang"
            const { id } = world.from.add("a-value", schema("New"))
            world.write("a", [{ value: framed(id, "1") }, { value: framed(old.id, "2") }])
            yield* world.untilLogged(side === "to" ? /a-0 .*The store is down/ : /a-0 .*schema registr/)
            writeOthers()
            for (const topic of ["b", "plain"]) yield* world.untilCount(`east.${topic}`, 2)
            assert.lengthOf(world.records("east.a"), 1)
            if (!("group.protocol" in flow) || flow["group.protocol"] === "share") {
              assert.deepStrictEqual(
                world.east.sharePartition("flow", "a", 0)?.records.slice(-2).map((one) => one.deliveries),
                [1, 1]
              )
            }

            world[side].intercept = () => undefined
            yield* world.untilCount("east.a", 3)
            assert.deepStrictEqual(world.decoded("east.a"), ["Old:0", "New:1", "Old:2"])
          })
      )
    }
  }

  it.live("translates a retried batch once", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const ids = ["First", "Second"].map((name) => world.from.add("a-value", schema(name)).id)
      world.west.createTopic("east.a", { settings: { "max.message.bytes": "1000" } })
      world.write("a", ids.map((id) => ({ value: framed(id) })))
      yield* world.run
      yield* world.untilCount("east.a", 2)
      // The target rejects this batch, so the transaction is aborted and the fetched bytes are copied again.
      world.write("a", ids.map((id) => ({ value: framed(id, "x".repeat(600)) })))
      yield* world.untilCount("east.a", 4)
      assert.deepStrictEqual(world.records("east.a").map(({ value }) => world.nameOf(value)).slice(2), [
        "First",
        "Second"
      ])
    }))

  const writeUnknown = (world: Effect.Success<ReturnType<typeof makeWorld>>) => {
    const [key, value] = [world.from.add("a-key", schema("Key")), world.from.add("a-value", schema("Value"))]
    const unknown = { key: framed(key.id), value: framed(77) }
    world.write("a", [{ value: framed(value.id, "0") }, unknown, { value: framed(value.id, "2") }])
    return unknown
  }

  it.live("stops at an unknown id by default", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      writeUnknown(world)
      yield* world.run
      yield* world.untilLogged(
        /a-0 offset 1: the value has schema id 77, which the source's schema registry does not know/
      )
      assert.notInclude(world.records("east.a").map(({ value }) => value?.readInt32BE(1)), 77)
    }))

  for (const flow of [{ "errors.tolerance": "all" }, { "errors.deadletterqueue.topic.name": "dead" }]) {
    it.live(`moves past an unknown id with ${nameCase(flow)}`, () =>
      Effect.gen(function*() {
        const world = yield* makeWorld(flow)
        const unknown = writeUnknown(world)
        yield* world.runAs({}, { untilCaughtUp: true })
        const dead = "errors.tolerance" in flow ? [] : [unknown]
        assert.deepStrictEqual(world.decoded("east.a"), ["Value:0", "Value:2"])
        assert.deepStrictEqual(world.records("dead").map(({ key, value }) => ({ key, value })), dead)
        const { equal, partitions } = yield* world.verify()
        assert.isTrue(equal)
        assert.include(partitions[0]?.explained, { deadLettered: dead.length, skipped: 1 - dead.length })
      }))
  }
})

describe.concurrent("commands with translate-ids", () => {
  it.live("replay --dead-letters copies and translates a schema that was unknown", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "errors.deadletterqueue.topic.name": "dead" })
      const { id } = world.from.add("a-value", schema("Value"))
      world.write("a", [{ value: framed(id + 1, "0") }, { value: framed(id, "1") }])
      yield* world.runAs({}, { untilCaughtUp: true })
      world.from.add("a-value", schema("Late"))
      yield* replayDeadLetters(yield* world.config({}), { topic: "a", yes: true })
      assert.deepStrictEqual(world.decoded("east.a"), ["Value:1", "Late:0"])
    }))

  it.live(
    "a job abandons a partition whose registry stays unavailable, and mirrors the others",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        world.write("a", [{ value: framed(world.from.add("a-value", schema("Value")).id) }])
        world.write("plain", [{ value: Buffer.from("text") }])
        // Only the lane's requests fail, so the job does not also wait for its last copy.
        world.from.intercept = ({ path }) =>
          path.startsWith("/schemas/ids") ? errorReply(50001, "store down") : undefined
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.match(world.lines.at(-1) ?? "", /^failed: .*a-0 is not mirrored to its end: .*"east" is unavailable/s)
        assert.deepStrictEqual([world.values("east.a"), world.values("east.plain")], [[], ["text"]])
      })
  )

  it.live.each([false, true])("promote (force: %s)", (force) =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "group.protocol": "consumer" })
      world.write("a", [{ value: framed(world.from.add("a-value", schema("Old")).id) }])
      yield* world.runAs({}, { untilCaughtUp: true })
      world.write("a", [{ value: framed(world.from.add("a-value", schema("New")).id) }])
      world.from.add("a-value", schema("Unused"))
      const sent = world.from.requests.length
      const { flows } = yield* promoteService(yield* world.config({}), {
        flow: null,
        topics: null,
        force,
        dryRun: false
      })
        .pipe(Effect.provide(Logger.layer([])))
      assert.deepStrictEqual(flows.map(({ paused, problems }) => [paused, problems]), [[true, []]])
      assert.deepStrictEqual(world.decoded("east.a"), force ? ["Old:body"] : ["Old:body", "New:body"])
      assert.lengthOf(world.to.ids["east.a-value"] ?? [], force ? 1 : 3)
      assert.strictEqual(world.from.requests.length === sent, force)
    }))

  it.live("replay translates a record whose id was unknown the first time", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "errors.tolerance": "all" })
      world.write("a", [{ value: framed(world.from.add("a-value", schema("Old")).id) }, { value: framed(77) }])
      yield* world.run
      yield* world.untilCount("east.a", 1)
      world.from.add("a-value", schema("Restored"), { id: 77 })
      const line = parseCommandLine(["replay", "file", "--topic", "a", "--from", "earliest", "--yes"])
      yield* operateLine(yield* world.config({}), line)
      yield* world.untilCount("east.a", 3)
      assert.deepStrictEqual(world.decoded("east.a"), ["Old:body", "Old:body", "Restored:body"])
    }))

  it.live("check warns of a mirrored topic's subject that is not selected", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.east.createTopic("a")
      for (const name of ["a-value", "other-value", "shop.Item"]) world.from.add(name, schema("Value"))
      const warningsWith = (flow: Plain) => Effect.map(world.check(flow), ({ flows }) => flows[0]?.warnings.join())
      const warnings = yield* warningsWith({ "schemas.subjects": ["shop\\..*"] })
      assert.include(warnings, "subject a-value is not selected")
      assert.notInclude(warnings, "other-value")
      assert.notInclude(yield* warningsWith({}), "not selected")
    }))
})

describe.concurrent("verify", () => {
  for (const mode of ["translate-ids", "preserve-ids"]) {
    it.live(
      `${mode}: fails if the target's registry lacks a schema or is unreachable, and registers nothing`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeWorld({ "schemas.mode": mode })
          const { id } = world.from.add("a-value", schema("Value"), { id: 10 })
          world.write("a", [{ value: framed(id) }])
          // Without schemas.mode, the record arrives with an id that the target does not know.
          yield* world.runAs({ "schemas.mode": "off" }, { untilCaughtUp: true })
          const lacking = yield* world.verify()
          assert.isFalse(lacking.equal)
          assert.include(lacking.problem, "no equivalent schema for source schema id 10 (values of a)")

          world.to.add("taken", schema("Taken"), { id })
          assert.include((yield* world.verify()).problem, "no equivalent schema")

          world.to.intercept = () => errorReply(40301, "Access denied")
          assert.include((yield* world.verify()).problem, "with HTTP 403")
          assert.deepStrictEqual([...world.from.writes, ...world.to.writes], [])
        })
    )

    it.live(`${mode}: passes after the flow has run`, () =>
      Effect.gen(function*() {
        const world = yield* makeWorld({ "schemas.mode": mode })
        world.write("a", [{
          key: long(10 * 2 ** 24),
          value: framed(world.from.add("a-value", schema("V"), { id: 10 }).id)
        }])
        yield* world.runAs({}, { untilCaughtUp: true })
        assert.deepStrictEqual(world.decoded("east.a"), ["V:body"])
        assert.isTrue((yield* world.verify()).equal)
      }))
  }

  it.live("finds a record whose id was not translated", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.write("a", [{ key: Buffer.from("k"), value: framed(world.from.add("a-value", schema("Value")).id) }])
      world.to.add("east.a-value", schema("Value"))
      yield* world.runAs({ "schemas.mode": "off" }, { untilCaughtUp: true })
      const { equal, partitions } = yield* world.verify()
      assert.deepStrictEqual([equal, partitions[0]?.altered], [false, 1])
    }))
})
