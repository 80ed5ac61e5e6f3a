/** A source topic is deleted and recreated. The old topic's offsets must not be applied to the new one. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { deleteTopic } from "../../kit/embedded/model/topics.ts"
import { deleteTopics } from "../../../src/kafka/wire/messages/deleteTopics.ts"
import { fetch } from "../../../src/kafka/wire/messages/fetch.ts"
import { LATEST, listOffsets } from "../../../src/kafka/wire/messages/listOffsets.ts"
import { shareFetch } from "../../../src/kafka/wire/messages/shareFetch.ts"
import { ZERO_UUID } from "../../../src/kafka/wire/protocol/schema.ts"
import { type FlowWorld, makeFlowWorld } from "../service/flowWorld.ts"

const recreate = ({ east }: FlowWorld, name: string) =>
  Effect.gen(function*() {
    const cluster = yield* east.cluster("test")
    yield* cluster.request({ kind: "controller" }, deleteTopics, {
      topics: [{ name, topicId: ZERO_UUID }],
      topicNames: [name],
      timeoutMs: 5_000
    })
    east.createTopic(name)
  })

const modes = ["share", "consumer"] as const

describe("a recreated source topic", () => {
  for (const mode of modes) {
    it.live(
      `is not mistaken for a truncated log, even before a refresh has seen it (${mode} mode)`,
      () =>
        Effect.scoped(Effect.gen(function*() {
          const world = yield* makeFlowWorld({
            "group.protocol": mode,
            "on.source.gap": "fail",
            "refresh.topics.interval.seconds": 16
          })
          world.east.createTopic("orders")
          world.append("orders", 0, "a", "b", "c")
          yield* world.run
          yield* world.until("the first records", () => world.values("east.orders").length === 3)
          yield* recreate(world, "orders")
          let requests = 0
          world.east.faults(({ apiKey, request }) => {
            const text = apiKey === listOffsets.key ? JSON.stringify(request) : ""
            if (text.includes(`"isolationLevel":0`) && text.includes(`"timestamp":${LATEST}`)) requests++
            return null
          })
          // A poll of the lag requests the high watermark up to three times.
          yield* world.until("several polls of the lag", () => requests >= 6)
          assert.deepStrictEqual(world.lines.filter((line) => /log was truncated|failed:/.test(line)), [])
          world.append("orders", 0, "d")
          yield* world.until("the new topic's record", () => world.values("east.orders").length === 4)
          assert.deepStrictEqual(world.lines.filter((line) => /log was truncated|failed:/.test(line)), [])
        }))
    )

    it.live(
      `is mirrored before --until-caught-up ends, even if the old topic had higher offsets (${mode} mode)`,
      () =>
        Effect.scoped(Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode, "on.source.gap": "fail" })
          world.east.createTopic("orders")
          world.append("orders", 0, "a", "b", "c")
          yield* world.runAs({}, { untilCaughtUp: true })
          yield* recreate(world, "orders")
          world.append("orders", 0, "d")
          yield* world.runAs({}, { untilCaughtUp: true })
          assert.deepStrictEqual(world.values("east.orders"), ["a", "b", "c", "d"])
          assert.deepStrictEqual(world.lines.filter((line) => /log was truncated|failed:/.test(line)), [])
        }))
    )

    it.live(
      `is mirrored if it is recreated during --until-caught-up, and the old topic's records are reported as missing (${mode} mode)`,
      () =>
        Effect.scoped(Effect.gen(function*() {
          const world = yield* makeFlowWorld({ "group.protocol": mode })
          world.east.createTopic("orders")
          world.append("orders", 0, "a", "b", "c")
          let isRecreated = false
          world.east.faults(({ apiKey }) => {
            const old = world.east.state.topics.get("orders")
            if (![fetch.key, shareFetch.key].includes(apiKey) || isRecreated || old === undefined) return null
            isRecreated = true
            deleteTopic(world.east.state, old)
            world.east.createTopic("orders")
            world.append("orders", 0, "d")
            return null
          })
          yield* world.runAs({}, { untilCaughtUp: true })
          assert.match(
            world.lines.filter((line) => line.startsWith("failed:")).join(),
            /orders-0 is not mirrored to its end: topic orders was deleted and recreated on the source/
          )
          assert.deepStrictEqual(world.values("east.orders"), ["d"])
        }))
    )
  }
})
