/** The bytes that a flow stores about its source topics. Never change the expected bytes. */
import { assert, it } from "vitest"
import { ApplicationTopicRecord, InheritedStartRecord, MaskProofRecord } from "../kit/controlRecords.ts"

it("keeps the bytes of a start that the flow has inherited with its group", () => {
  assert.deepStrictEqual(InheritedStartRecord.make(["id"], true), [`["inherited-start","id"]`, "true"])
})

it("keeps the bytes of an application's topic that is named like a heartbeat topic", () => {
  assert.deepStrictEqual(ApplicationTopicRecord.make(["heartbeats"], true), [
    `["application-topic","heartbeats"]`,
    "true"
  ])
})

it("keeps the bytes of the proof that a mask hides something in a topic", () => {
  assert.deepStrictEqual(MaskProofRecord.make(["orders", "id", "mask"], { path: "card", predicate: null }), [
    `["mask-proof","orders","id","mask"]`,
    `{"path":"card","predicate":null}`
  ])
})
