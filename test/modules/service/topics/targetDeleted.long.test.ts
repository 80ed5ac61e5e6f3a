/** An operator deletes target topics while a flow writes to them, on two in-memory clusters. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { offsetsOf } from "../../../../src/commands/offsets.ts"
import { decodeRecords } from "../../../../src/kafka/wire/batch/records.ts"
import { abortedBetween, lastStableOffset } from "../../../kit/embedded/model/partitionLog.ts"
import { type FlowWorld, makeFlowWorld } from "../flowWorld.ts"
import { removeTopic } from "../removeTopic.ts"
import { hasRead, onTarget } from "../worldGroups.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

/** A transform that fails on every record. */
const refusing = Effect.acquireRelease(
  Effect.sync(() => {
    const folder = mkdtempSync(join(tmpdir(), "onceover-target-"))
    writeFileSync(
      join(folder, "no.mjs"),
      "export const transform = () => { throw new TypeError(\"no record, please\") }"
    )
    return folder
  }),
  (folder) => Effect.sync(() => rmSync(folder, { recursive: true, force: true }))
)

/** What a read_committed consumer gets, sorted. A write that meets a recreated topic or a missing partition is aborted. */
const readCommitted = ({ west }: FlowWorld): ReadonlyArray<string> =>
  (west.state.topics.get("east.orders")?.partitions ?? []).flatMap(({ log }) =>
    log.batches.filter(({ base, view }) =>
      !view.isControl && base < lastStableOffset(log) &&
      !abortedBetween(log, base, base + 1).some(({ producerId }) => producerId === view.producerId)
    ).flatMap(({ view }) => decodeRecords(view).map(({ value }) => String(value)))
  ).toSorted()

/** A blocked partition is left out of transactions after a third of this timeout. */
const QUICK = { "producer.override.transaction.timeout.ms": 3_000 }

const NO_REFILL = { "on.target.recreated": "fail" }

describe("a target topic that is deleted while the flow runs", () => {
  for (
    const [guarantee, transactionVersion] of [["exactly-once", 2], ["exactly-once", 1], ["at-least-once", 2]] as const
  ) {
    itVirtual(
      `is recreated if a transform named it, and receives later records (${guarantee}, transactions v${transactionVersion})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld(
            {
              "delivery.guarantee": guarantee,
              transforms: "route",
              "transforms.route.type": "RegexRouter",
              "transforms.route.regex": "east\\.orders",
              "transforms.route.replacement": "elsewhere",
              // The lane must notice the deletion, before a refresh does.
              "refresh.topics.interval.seconds": 3_600,
              ...QUICK,
              ...NO_REFILL
            },
            {},
            { transactionVersion }
          )
          world.east.createTopic("orders", { partitions: 2 })
          world.append("orders", 0, "a")
          yield* world.run
          yield* world.until("the first record", () => world.values("elsewhere").length === 1)
          yield* removeTopic(world.west, "elsewhere")
          world.append("orders", 0, "b", "c")
          world.append("orders", 1, "d")
          yield* world.until("the others", () => world.values("elsewhere").length === 3)
          assert.deepStrictEqual(world.values("elsewhere"), ["b", "c", "d"])
          assert.strictEqual(world.west.state.topics.get("elsewhere")?.partitions.length, 2)
          assert.isTrue(
            world.lines.some((line) =>
              line.startsWith("Warn topic elsewhere or some of its partitions no longer exist")
            )
          )
        })
    )
  }

  itVirtual(
    "is recreated if it is the dead-letter topic, and the flow continues",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          transforms: "strict",
          "transforms.strict.type": "module",
          "transforms.strict.path": join(yield* refusing, "no.mjs"),
          "errors.deadletterqueue.topic.name": "letters",
          "errors.deadletterqueue.topic.replication.factor": 1,
          "errors.deadletterqueue.content": "record",
          ...QUICK
        })
        world.east.createTopic("orders")
        world.append("orders", 0, "a")
        yield* world.run
        yield* world.until("the first letter", () => world.values("letters").length === 1)
        yield* removeTopic(world.west, "letters")
        world.append("orders", 0, "b", "c")
        yield* world.until("the others", () => world.values("letters").length === 2)
        assert.deepStrictEqual(world.values("letters"), ["b", "c"])
      })
  )
})

describe("a target topic that is recreated while the flow runs without refilling", () => {
  for (const [mode, guarantee] of [["share", "exactly-once"], ["consumer", "at-least-once"]] as const) {
    itVirtual(
      `is reported as a gap, and receives later records (${mode}, ${guarantee})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({
            "group.protocol": mode,
            "delivery.guarantee": guarantee,
            ...QUICK,
            ...NO_REFILL
          })
          world.east.createTopic("orders", { partitions: 2 })
          world.append("orders", 0, "a")
          yield* world.run
          yield* world.until("the first record", () => readCommitted(world).length === 1)
          yield* removeTopic(world.west, "east.orders")
          world.west.createTopic("east.orders")
          world.append("orders", 0, "b")
          world.append("orders", 1, "c")
          yield* world.until("the others", () => readCommitted(world).length === 2)
          assert.deepStrictEqual(readCommitted(world), ["b", "c"])
          const says = (line: string) => line.startsWith("Error target topic east.orders was deleted and recreated")
          yield* world.until("the gap is said", () => world.lines.some(says))
          world.append("orders", 0, "d")
          yield* world.until("what comes then", () => readCommitted(world).length === 3)
          assert.strictEqual(world.lines.filter(says).length, 1)
          assert.deepStrictEqual(world.lines.filter((line) => line.includes("the flow failed")), [])
        })
    )
  }

  for (
    const [mode, guarantee] of [
      ["share", "exactly-once"],
      ["share", "at-least-once"],
      ["consumer", "exactly-once"],
      ["consumer", "at-least-once"]
    ] as const
  ) {
    itVirtual(
      `translates caught-up groups to its own end offset, not to that of the deleted topic (${mode}, ${guarantee})`,
      () =>
        Effect.gen(function*() {
          const world = yield* makeFlowWorld({
            ...NO_REFILL,
            "group.protocol": mode,
            "delivery.guarantee": guarantee,
            "sync.group.offsets.interval.seconds": 1,
            "refresh.groups.interval.seconds": 1,
            ...QUICK
          })
          const offsetOf = (group: string) => onTarget(world, group, "east.orders")
          const atTheEnd = (group: string) =>
            Effect.andThen(
              hasRead(world, group, "orders", world.east.log("orders", 0).endOffset),
              world.until(`group ${group} on the target`, () => offsetOf(group) !== null)
            )
          world.east.createTopic("orders")
          world.append("orders", 0, ...Array.from({ length: 50 }, (_, n) => `old ${n}`))
          yield* world.run
          yield* world.until("the old records", () => world.values("east.orders").length === 50)
          yield* atTheEnd("early")
          assert.isAtLeast(offsetOf("early") ?? 0, 50)
          yield* removeTopic(world.west, "east.orders")
          world.west.createTopic("east.orders")
          world.append("orders", 0, "new")
          yield* world.until("the new record", () => world.values("east.orders").length === 1)
          yield* atTheEnd("late")
          assert.isAtMost(offsetOf("late") ?? Infinity, world.west.log("east.orders", 0).endOffset)
        })
    )
  }

  itVirtual(
    "translates offsets back to the source without skipping records, even after it was refilled",
    () =>
      Effect.gen(function*() {
        const world = yield* makeFlowWorld({
          "group.protocol": "consumer",
          "delivery.guarantee": "at-least-once",
          ...NO_REFILL
        })
        const mirror = world.runAs({}, { untilCaughtUp: true })
        world.east.createTopic("orders")
        world.append("orders", 0, "a", "b", "c", "d", "e")
        yield* mirror
        yield* removeTopic(world.west, "east.orders")
        world.append("orders", 0, "f", "g")
        yield* mirror
        // The operator mirrors everything again. Those records follow the two that are already there.
        yield* hasRead(world, "flow", "orders", 0)
        yield* mirror
        assert.lengthOf(world.values("east.orders"), 9)
        const question = { kind: "position", topic: "east.orders", partition: 0, offset: 4, reverse: true } as const
        const rows = yield* offsetsOf(yield* world.config({}), { flow: null, question })
        assert.isAtMost(rows[0]?.sourceOffset ?? Infinity, 2, "c is at 4 there")
      })
  )
})
