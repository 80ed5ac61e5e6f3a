import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { vi } from "vitest"
import * as Code from "../../src/kafka/wire/protocol/errorCodes.ts"
import { initProducerId } from "../../src/kafka/wire/messages/initProducerId.ts"
import { makeEmbedded } from "./embedded/embedded.ts"
import { serve } from "./embedded/server.ts"
import { load, makeRecords } from "./loader.ts"
import { Producer } from "./rdkafka.ts"

it.live("a loader that is denied a producer id fails with that cause, even if its record is never reported", () =>
  Effect.gen(function*() {
    const embedded = yield* makeEmbedded()
    embedded.createTopic("orders")
    const response = { errorCode: Code.CLUSTER_AUTHORIZATION_FAILED, producerId: -1, producerEpoch: -1 }
    embedded.faults(({ apiKey }) => apiKey === initProducerId.key ? { kind: "answer", response } : null)
    const cluster = yield* serve(embedded)
    // This is how a record looks that librdkafka has queued just after its purge.
    vi.spyOn(Producer.prototype, "produce").mockReturnValue(true)

    const records = makeRecords({ topic: "orders", count: 1 })
    const outcome = yield* Effect.promise(() => load(cluster, records).then(() => "loaded", String))

    assert.include(outcome, "Cluster authorization failed")
  }))
