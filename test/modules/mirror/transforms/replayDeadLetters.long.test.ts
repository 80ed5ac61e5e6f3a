/** `replay --dead-letters`, on in-memory clusters. The drill kills it and races it with `promote`. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { offsetsOf } from "../../../../src/commands/offsets.ts"
import { isOperateOk, operate, renderOperate } from "../../commands/operate.ts"
import { verifyService } from "../../../../src/commands/verify/verify.ts"
import * as library from "../../../../src/index.ts"
import { endTxn } from "../../../../src/kafka/wire/messages/endTxn.ts"
import { produce } from "../../../../src/kafka/wire/messages/produce.ts"
import type { RequestOf } from "../../../../src/kafka/wire/protocol/schema.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { controlTopicName } from "../../../../src/flow/control/controlLog.ts"
import { offsetsTopicName } from "../../../../src/offsets/offsetsTopic.ts"
import { format } from "../../../../src/util/offsetRanges.ts"
import type { Plain } from "../../../kit/configFile.ts"
import { deleteTopic } from "../../../kit/embedded/model/topics.ts"
import type { FlowWorld } from "../../service/flowWorld.ts"
import { removeTopic } from "../../service/removeTopic.ts"
import {
  DEAD_LETTERS,
  makeOrdersWorld,
  mirror,
  numbers,
  PROVIDED,
  readTarget,
  readValues,
  verify,
  withLookup
} from "./world.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"
import { DeadLetterStartRecord } from "../../../../src/flow/state/knownEnds.ts"
import { addLines, checkService } from "../../../kit/reports.ts"

const failingOn = (...offsets: ReadonlyArray<number>) =>
  withLookup((record) =>
    offsets.includes(record.offset) ? Effect.fail(new Error("no such customer")) : Effect.succeed(record)
  )
const fixed = failingOn()

/** Of ten records, 2, 5 and 9 are dead-lettered. */
const makeWorld = Effect.fnUntraced(function*(flow: Plain = {}) {
  const world = yield* makeOrdersWorld({ ...PROVIDED, ...DEAD_LETTERS, ...flow })
  world.append("orders", 0, ...numbers(10))
  yield* mirror(world).pipe(failingOn(2, 5, 9))
  return world
})

const replay = Effect.fnUntraced(function*(world: FlowWorld, { flow = {} as Plain, yes = true } = {}) {
  const report = yield* library.replayDeadLetters(yield* world.config(flow), { topic: "orders", yes })
  return { ...report.flows[0]!.partitions[0]!, text: renderOperate(report), isOk: isOperateOk(report) }
})

const replayFrom = (world: FlowWorld, offset: number) =>
  Effect.flatMap(
    world.config({}),
    (config) =>
      operate(config, {
        command: "replay",
        flow: null,
        topic: "orders",
        partition: null,
        from: { offset },
        generation: null,
        yes: true
      })
  )

/** What a group at this source offset would read on the target. */
const readAfterMove = Effect.fnUntraced(function*(world: FlowWorld, offset: number) {
  const question = { kind: "position", topic: "orders", partition: 0, offset, reverse: false } as const
  const [row] = yield* offsetsOf(yield* world.config({}), { flow: null, question })
  assert.isNumber(row?.targetOffset)
  return readTarget(world, "east.orders").filter((one) => one.offset >= row!.targetOffset!).map(({ value }) => value)
    .join("")
})

const assertEqual = (world: FlowWorld) =>
  Effect.map(verify(world), ({ equal, partition }) => assert.isTrue(equal, JSON.stringify(partition)))

describe("replay --dead-letters", () => {
  for (const flow of [{ "group.protocol": "share" }, { "errors.deadletterqueue.content": "record" }]) {
    itVirtual(
      `appends only those records, once, and no group skips one: ${JSON.stringify(flow)}`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeWorld(flow)
          const listed = yield* replay(world, { yes: false })
          assert.match(listed.text, /orders-0: 3 to mirror: offsets 2, 5, 9\n.*out of order/)
          assert.strictEqual(readValues(world).join(""), "0134678")

          const partly = yield* replay(world).pipe(failingOn(5))
          assert.isFalse(partly.isOk)
          assert.match(partly.text, /1 failed again: offset 5\n.*offset 5: transform "lookup" failed: no such customer/)
          const lost = world.west.control(endTxn, () => ({ kind: "loseAnswer", then: "close" }))
          assert.isTrue((yield* replay(world)).isOk && lost.used)
          assert.strictEqual(format((yield* replay(world)).replayedEarlier), "2, 5, 9")
          assert.strictEqual(readValues(world).join(""), "0134678295")
          const { equal, partition } = yield* verify(world)
          assert.deepStrictEqual([equal, partition?.explained.deadLettered], [true, 0])
          const moved = yield* Effect.forEach([5, 9, 10], (offset) => readAfterMove(world, offset))
          assert.deepStrictEqual(moved, ["678295", "95", ""])
        }).pipe(fixed)
    )
  }

  itVirtual(
    "stops no running flow, and promote then accepts a topic that was verified before",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        const config = yield* world.config({})
        const everything = { flow: null, topics: null, from: null, to: null, sample: null }
        assert.isTrue((yield* verifyService(config, { ...everything, incremental: { stores: true } }, () => {})).equal)
        yield* Effect.scoped(Effect.gen(function*() {
          yield* world.run
          world.append("orders", 0, "x")
          yield* world.until("the flow runs", () => readValues(world).includes("x"))
          const logged = world.lines.length
          assert.isTrue((yield* replay(world)).isOk)
          world.append("orders", 0, "y")
          yield* world.until("the next record", () => readValues(world).includes("y"))
          assert.notMatch(world.lines.slice(logged).join(), /restart|pause|fence/)
        }))
        assert.strictEqual(readValues(world).join(""), "0134678x259y")
        const report = yield* library.promote(config)
        assert.isTrue(report.ok, JSON.stringify(report))
        assert.notMatch(report.flows.map(addLines).flatMap(({ warnings }) => warnings).join(), /dead-letter/)
      }).pipe(fixed)
  )

  itVirtual(
    "moves no group past a lane's copy that the map lacks and that precedes a late one",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        world.append("orders", 0, "x")
        yield* mirror(world, { "offset.map.enabled": false })
        yield* replay(world)
        assert.strictEqual(yield* readAfterMove(world, 10), "x259")
      }).pipe(fixed)
  )

  for (const side of ["source", "target"] as const) {
    itVirtual(`leaves verify equal while retention advances on the ${side}`, () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* replay(world)
        world.append("orders", 0, "x", "y")
        yield* mirror(world)
        const copies = readTarget(world, "east.orders")
        world.east.configure("topic", "orders", { "retention.ms": "1" })
        world.west.configure("topic", "east.orders", { "retention.ms": "1" })
        for (const n of [2, 7, 9, 10]) {
          if (side === "source") world.east.deleteRecords("orders", 0, n)
          else world.west.deleteRecords("east.orders", 0, copies[n]!.offset)
          yield* assertEqual(world)
        }
        world.west.append("east.orders", 0, [{ value: "foreign" }])
        assert.strictEqual((yield* verify(world)).partition?.foreign, 1)
      }).pipe(fixed))
  }

  itVirtual(
    "leaves out what any later replay has covered, and mirrors a record that failed twice once",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        for (const from of [4, 7, 8]) {
          yield* replayFrom(world, from)
          if (from === 4) {
            assert.include((yield* Effect.flip(replay(world))).message, "once the flow has started that replay")
          }
          yield* mirror(world).pipe(failingOn(9))
        }
        const before = readValues(world).length
        assert.isTrue((yield* replay(world)).isOk)
        assert.deepStrictEqual(readValues(world).slice(before), ["2", "9"])
        yield* assertEqual(world)
      }).pipe(fixed)
  )

  itVirtual("reports deleted, rejected, dropped and unidentified records", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      world.append("orders", 0, "x".repeat(9_000))
      yield* mirror(world).pipe(failingOn(10))
      world.east.deleteRecords("orders", 0, 3)
      world.west.configure("topic", "east.orders", { "max.message.bytes": "5000" })
      world.west.append("dead", 0, [{ value: "of an earlier release" }])
      const result = yield* replay(world).pipe(
        withLookup((record) => Effect.succeed(record.offset === 5 ? null : record))
      )
      assert.deepStrictEqual([result.deleted, result.filtered, result.mirrored, result.failed].map(format), [
        "2",
        "5",
        "9",
        "10"
      ])
      assert.match(result.text, /MESSAGE_TOO_LARGE.*1 older dead-letter record cannot be replayed.*--from earliest/s)
      assert.isFalse(result.isOk)
      assert.strictEqual(readValues(world).join(""), "01346789")
    }))

  itVirtual(
    "takes several transactions for many records, and gives them the provenance header",
    () =>
      Effect.gen(function*() {
        const world = yield* makeOrdersWorld({ ...PROVIDED, ...DEAD_LETTERS, "replication.policy": "identity" })
        for (const n of numbers(8)) world.append("orders", 0, n.repeat(200_000))
        yield* mirror(world).pipe(failingOn(1, 2, 3, 4, 5, 6, 7))
        yield* replay(world)
        const copies = readTarget(world, "orders")
        assert.deepStrictEqual(copies.map(({ value }) => String(value)[0]), numbers(8))
        assert.isTrue(copies.every(({ headers }) => headers.length === 1))
        yield* assertEqual(world)
      }).pipe(fixed)
  )

  itVirtual("writes nothing to a target topic that is recreated while it runs", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const { west } = world
      const original = west.state.topics.get("east.orders")!
      west.faults(({ apiKey, request }) => {
        const isCopy = apiKey === produce.key && (request as RequestOf<typeof produce>).transactionalId !== null
        if (isCopy && west.state.topics.get("east.orders") === original) {
          deleteTopic(west.state, original)
          west.createTopic("east.orders")
        }
        return null
      })
      const outcome = yield* Effect.match(replay(world), {
        onSuccess: ({ text }) => text,
        onFailure: ({ message }) => message
      })
      assert.deepStrictEqual(readValues(world), [])
      assert.include(outcome, "not the one that these records were meant for")
    }).pipe(fixed))

  itVirtual("is refused where it would do harm, and names the alternative", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      const assertRefused = (pattern: RegExp, flow: Plain = {}) =>
        Effect.map(Effect.flip(replay(world, { flow })), ({ message }) => assert.match(message, pattern))
      yield* assertRefused(/does not use the ledger.*--from earliest/s, { "delivery.guarantee": "at-least-once" })
      yield* assertRefused(/no offset map.*--from earliest/s, { "offset.map.enabled": false })
      for (const [cluster, topic] of [[world.east, "orders"], [world.west, "east.orders"]] as const) {
        cluster.configure("topic", topic, { "cleanup.policy": "compact" })
        yield* assertRefused(/is compacted.*--from earliest/s)
        cluster.configure("topic", topic, { "cleanup.policy": "delete" })
      }
      const config = yield* world.config({})
      yield* operate(config, { command: "pause", flow: null, topics: null })
      yield* assertRefused(/orders is paused.*onceover resume/s)
      yield* library.promote(config, { force: true })
      yield* assertRefused(/orders is promoted.*produce the records again/s)
      assert.strictEqual(readValues(world).join(""), "0134678")
    }).pipe(fixed))
})

/** How many records `check` reports as lacking. */
const countLacking = Effect.fnUntraced(function*(world: FlowWorld) {
  const { flows } = yield* checkService(yield* world.config({}), { checksFailover: true })
  return flows[0]!.findingDetails!.find(({ code }) => code === "records-left-out")?.records ?? 0
})

const retireAndDeleteCopy = Effect.fnUntraced(function*(world: FlowWorld) {
  yield* operate(yield* world.config({}), { command: "retire", flow: null, yes: true })
  yield* removeTopic(world.west, "east.orders")
})

describe("the dead-letter records of an earlier ledger", () => {
  itVirtual("do not count for a flow that was retired and runs again", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld()
      assert.strictEqual(yield* countLacking(world), 3)
      yield* retireAndDeleteCopy(world)
      assert.strictEqual(yield* countLacking(world), 0)
      yield* mirror(world).pipe(failingOn(5))
      assert.strictEqual(yield* countLacking(world), 1)
      assert.isTrue((yield* replay(world)).isOk)
      assert.strictEqual(readValues(world).join(""), "0123467895")
      assert.strictEqual(yield* countLacking(world), 0)
      yield* assertEqual(world)
      world.west.punchHole("east.orders", 0, 0, 8)
      assert.deepInclude((yield* verify(world)).partition, { lost: 9 })
    }).pipe(fixed))

  itVirtual(
    "get no second copy if a release that did not separate them has run the flow again",
    () =>
      Effect.gen(function*() {
        const world = yield* makeWorld()
        yield* retireAndDeleteCopy(world)
        yield* mirror(world).pipe(failingOn(5))
        const [key] = DeadLetterStartRecord.tombstone([world.west.state.topics.get("dead")!.id])
        world.west.append(controlTopicName("flow"), 0, [{ key, value: null }])
        assert.strictEqual(yield* countLacking(world), 1)
        const { isOk, mirrored, replayedEarlier } = yield* replay(world)
        assert.deepStrictEqual([isOk, format(mirrored), format(replayedEarlier)], [true, "5", "2, 9"])
        yield* assertEqual(world)
      }).pipe(fixed)
  )

  itVirtual(
    "are replayed once after the ledger was lost, and not at all if the offset map was lost too",
    () =>
      Effect.gen(function*() {
        const flow = { "on.ledger.lost": "adopt" }
        const world = yield* makeWorld(flow)
        yield* replay(world).pipe(failingOn(5, 9))
        yield* removeTopic(world.west, ledgerTopicName("flow"))
        yield* mirror(world)
        assert.strictEqual(yield* countLacking(world), 2)
        yield* replay(world).pipe(failingOn(9))
        assert.strictEqual(readValues(world).join(""), "013467825")

        for (const topic of [ledgerTopicName("flow"), offsetsTopicName("flow")]) yield* removeTopic(world.west, topic)
        yield* mirror(world)
        const { isOk, outdated } = yield* replay(world)
        assert.deepStrictEqual([isOk, format(outdated)], [false, "2, 5, 9"])
        assert.strictEqual(readValues(world).join(""), "013467825")
      }).pipe(fixed)
  )

  itVirtual("are not replayed after the ledger was lost if records are placed by key", () =>
    Effect.gen(function*() {
      const world = yield* makeWorld({ "on.ledger.lost": "adopt", partitioning: "key" })
      yield* replay(world).pipe(failingOn(5, 9))
      yield* removeTopic(world.west, ledgerTopicName("flow"))
      yield* mirror(world)
      const { isOk, outdated } = yield* replay(world)
      assert.deepStrictEqual([isOk, format(outdated)], [false, "2, 5, 9"])
      assert.strictEqual(readValues(world).join(""), "01346782")
    }).pipe(fixed))
})
