import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { deleteTopic } from "../../../../src/kafka/admin/deleteTopic.ts"
import { makeEmitter } from "../../../../src/sync/mirrormaker/tasks.ts"
import { makeProducer } from "../../../../src/txn/producer/producer.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"

describe("the emitter", () => {
  it.live("skips an unchanged checkpoint for as long as its group and the topic exist", () =>
    Effect.gen(function*() {
      const cluster = yield* (yield* makeEmbedded()).cluster("flow")
      const producer = yield* makeProducer({ cluster, purpose: "checkpoints" })
      const emit = makeEmitter({
        cluster,
        admin: cluster,
        flow: "f",
        producer,
        topic: "east.checkpoints.internal",
        replicas: 1
      })
      const checkpoint = { key: Buffer.from("app"), value: Buffer.from("7") }
      const written: Array<number> = []
      for (const records of [[checkpoint], [checkpoint], [], [checkpoint]]) written.push((yield* emit(records)).changed)
      assert.deepStrictEqual(written, [1, 0, 0, 1])
      yield* deleteTopic(cluster, { name: "east.checkpoints.internal", id: ZERO_UUID })
      assert.deepStrictEqual(yield* emit([checkpoint]), { changed: 1, findings: [] })
    }))
})
