/** The flow commits copies between the two reads of a translation: that of the target's end offsets, and that of the offset map. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { offsetsOf } from "../../src/commands/offsets.ts"
import { LATEST, listOffsets } from "../../src/kafka/wire/messages/listOffsets.ts"
import { editResponses } from "../kit/embedded/intercept.ts"
import { makeFlowWorld } from "../service/flowWorld.ts"
import { hasRead } from "../service/worldGroups.ts"

const COPY = "east.orders"

/** `staleReads`: how many times the target reports the last stable offset from before the copies. */
const translate = Effect.fnUntraced(function*(staleReads: number) {
  const world = yield* makeFlowWorld({ "group.protocol": "share" })
  world.east.createTopic("orders")
  world.append("orders", 0, "a", "b", "c", "d")
  yield* world.runAs({}, { untilCaughtUp: true })
  yield* hasRead(world, "billing", "orders", 3)
  let left = staleReads
  editResponses(world.west, listOffsets, (response, { request }) => {
    const asked = request.topics.find(({ name }) => name === COPY)?.partitions[0]
    if (request.isolationLevel !== 1 || asked?.timestamp !== LATEST || left-- <= 0) return response
    const topics = response.topics.map((topic) =>
      topic.name === COPY ? { ...topic, partitions: topic.partitions.map((one) => ({ ...one, offset: 0 })) } : topic
    )
    return { ...response, topics }
  })
  const question = { kind: "group", group: "billing", commit: false } as const
  const rows = yield* offsetsOf(yield* world.config({}), { flow: null, question })
  return rows.map(({ readAgain, targetOffset }) => ({ readAgain, targetOffset }))
})

it.live("a group reads no record again only because its copies were committed during the translation", () =>
  Effect.map(translate(1), (rows) => assert.deepStrictEqual(rows, [{ readAgain: 0, targetOffset: 3 }])))

it.live("a group does read records again while an open transaction holds the last stable offset below their copies", () =>
  Effect.map(translate(Infinity), (rows) => assert.deepStrictEqual(rows, [{ readAgain: 3, targetOffset: 0 }])))
