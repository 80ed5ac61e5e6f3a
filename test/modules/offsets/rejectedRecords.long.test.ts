/** An offset-map topic that stops accepting records while the flow runs, between two in-memory clusters. */
import { assert, describe } from "@effect/vitest"
import { Effect } from "effect"
import { isReadable, lastStableOffset } from "../../kit/embedded/model/partitionLog.ts"
import { offsetsTopicName } from "../../../src/offsets/offsetsTopic.ts"
import { decodeRecords } from "../../../src/kafka/wire/batch/records.ts"
import { produce } from "../../../src/kafka/wire/messages/produce.ts"
import type { RequestOf } from "../../../src/kafka/wire/protocol/schema.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"
import { removeTopic } from "../service/removeTopic.ts"
import { itVirtual } from "../../kit/virtualTime.ts"

const NOTES = offsetsTopicName("flow")
const TOPIC_AUTHORIZATION_FAILED = 29

/** A partition that accepts no records is skipped after a third of this time. */
const QUICK = { "producer.override.transaction.timeout.ms": 3_000 }

/** What read_committed consumers see. The log also holds aborted records. */
const readable = ({ west }: FlowWorld): ReadonlyArray<string> => {
  const log = west.log("east.orders", 0)
  return log.batches.filter((batch) => batch.base < lastStableOffset(log) && isReadable(log, batch))
    .flatMap(({ view }) => decodeRecords(view).map(({ value }) => String(value)))
}

const mirrored = (world: FlowWorld, value: string) =>
  Effect.suspend(() => {
    world.append("orders", 0, value)
    return world.until(`"${value}" to be there`, () => readable(world).includes(value))
  })

const begun = (...settings: Parameters<typeof makeFlowWorld>) =>
  Effect.gen(function*() {
    const world = yield* makeFlowWorld(...settings)
    world.east.createTopic("orders")
    world.append("orders", 0, "a")
    yield* world.run
    yield* world.until(
      "the first record",
      () => world.west.state.topics.has("east.orders") && readable(world).includes("a")
    )
    return world
  })

describe("an offset-map topic that is deleted while the flow runs", () => {
  for (
    const [mode, guarantee, transactionVersion] of [
      ["share", "exactly-once", 2],
      ["consumer", "exactly-once", 1],
      ["consumer", "at-least-once", 2]
    ] as const
  ) {
    itVirtual(
      `is recreated, and mirroring continues (${mode}, ${guarantee}, transactions v${transactionVersion})`,
      () =>
        Effect.gen(function*() {
          const settings = { "group.protocol": mode, "delivery.guarantee": guarantee, ...QUICK }
          const world = yield* begun(settings, {}, { transactionVersion })
          yield* removeTopic(world.west, NOTES)
          yield* mirrored(world, "b")
          yield* mirrored(world, "c")
          yield* world.until("the new topic", () => world.west.state.topics.has(NOTES))
          if (guarantee === "exactly-once") assert.deepStrictEqual(readable(world), ["a", "b", "c"])
        })
    )
  }
})

describe("map records that the target rejects while the flow runs", () => {
  const said = (world: FlowWorld, why: RegExp) =>
    world.until("the reason", () => world.lines.some((line) => line.includes("the flow failed") && why.test(line)))

  for (const guarantee of ["exactly-once", "at-least-once"]) {
    itVirtual(
      `for a missing ACL are logged, and mirroring resumes once it is granted (${guarantee})`,
      () =>
        Effect.gen(function*() {
          const world = yield* begun({ "delivery.guarantee": guarantee })
          const { id } = world.west.state.topics.get(NOTES) ?? { id: "" }
          world.west.control(produce, ({ request }) => {
            const { topicData } = request as RequestOf<typeof produce>
            if (!topicData.some(({ topicId }) => topicId === id)) return null
            const responses = topicData.map(({ partitionData, topicId }) => ({
              topicId,
              partitionResponses: partitionData.map(({ index }) => ({
                index,
                errorCode: topicId === id ? TOPIC_AUTHORIZATION_FAILED : 0,
                baseOffset: -1
              }))
            }))
            return { kind: "answer", response: { responses } }
          })
          yield* mirrored(world, "b")
          yield* mirrored(world, "c")
          yield* said(world, /__onceover_offsets_flow-0 accepts no records: TOPIC_AUTHORIZATION_FAILED/)
          // Without its map record, a record is not acknowledged.
          const read = guarantee === "exactly-once" ? readable(world) : [...new Set(readable(world))]
          assert.deepStrictEqual(read, ["a", "b", "c"])
        })
    )
  }

  const rejectUnderAtLeastOnce = Effect.fnUntraced(function*(mode: string) {
    const world = yield* begun({ "group.protocol": mode, "delivery.guarantee": "at-least-once" })
    // The flow corrects a cleanup.policy when it restarts, but not this config.
    world.west.configure("topic", NOTES, { "max.message.bytes": "10" })
    yield* mirrored(world, "b")
    return world
  })

  const countCopies = (world: FlowWorld, value: string): number => readable(world).filter((one) => one === value).length

  itVirtual("do not make an at-least-once flow write a record at every restart", () =>
    Effect.gen(function*() {
      const world = yield* rejectUnderAtLeastOnce("consumer")
      yield* world.until(
        "the task's problem",
        () => world.lines.some((line) => /^Warn group offsets are not synced.*without an offset map/.test(line))
      )
      yield* mirrored(world, "c")
      assert.isAtMost(countCopies(world, "b"), 2)
    }))

  itVirtual(
    "make an at-least-once flow in share mode wait, without writing a record at every restart",
    () =>
      Effect.gen(function*() {
        const world = yield* rejectUnderAtLeastOnce("share")
        yield* world.until("the refusal", () => world.lines.some((line) => line.includes("cannot use its offset map")))
        world.append("orders", 0, "c")
        yield* Effect.sleep("2 minutes")
        assert.deepStrictEqual(readable(world), ["a", "b"])
        world.west.configure("topic", NOTES, { "max.message.bytes": "1048588" })
        yield* world.until("the record that waited", () => readable(world).includes("c"))
        assert.isAtMost(countCopies(world, "b"), 2)
      })
  )

  itVirtual(
    "for a topic config are logged, and mirroring resumes once it is reverted",
    () =>
      Effect.gen(function*() {
        const world = yield* begun()
        world.west.configure("topic", NOTES, { "max.message.bytes": "10" })
        world.append("orders", 0, "b")
        yield* said(world, /__onceover_offsets_flow-0 rejected a batch: MESSAGE_TOO_LARGE/)
        world.west.configure("topic", NOTES, { "max.message.bytes": "1048588" })
        yield* world.until("the record that waited", () => readable(world).join() === "a,b")
      })
  )
})
