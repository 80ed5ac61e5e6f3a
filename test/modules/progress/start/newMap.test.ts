import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { readAwaitingRepair } from "../../../../src/progress/start/newMap.ts"
import { ledgerTopicName } from "../../../../src/txn/ledger/ledgerTopic.ts"
import { between } from "../../../../src/util/offsetRanges.ts"
import { makeEmbedded } from "../../../kit/embedded/embedded.ts"
import { itVirtual } from "../../../kit/virtualTime.ts"

itVirtual("a new offset map waits for an unreadable ledger, but not for a missing one", () =>
  Effect.gen(function*() {
    const broker = yield* makeEmbedded()
    const clusters = { sourceId: "source", target: yield* broker.cluster("test") }
    const flow = { name: "f", groupId: "g", groupProtocol: { value: "share" } }
    const read = () => readAwaitingRepair(clusters, flow, new Map())
    assert.isEmpty((yield* read())({ topic: "orders", topicId: "id", partition: 0 }, between(0, 5)))
    broker.createTopic(ledgerTopicName("f"))
    broker.append(ledgerTopicName("f"), 0, [{ value: "no ledger entry" }])
    assert.include(yield* Effect.flip(read()), { reason: "unreadable" })
  }))
