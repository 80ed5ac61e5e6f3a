import { assert, describe, it } from "@effect/vitest"
import { ZERO_UUID } from "../../../src/kafka/wire/protocol/schema.ts"
import { CreatedTopicRecord } from "../../../src/flow/state/topicRecords.ts"
import { LAST_REFRESH, makePermission } from "../../../src/topics/permission.ts"

const ORDERS = { source: "orders", target: "orders" }
const ACTIONS = ["configs", "groups", "deletion", "management", "replacement"] as const

const listPermitted = (createdId: string, targetId: string | undefined | typeof LAST_REFRESH) => {
  const may = makePermission(new Map([CreatedTopicRecord.make(["orders"], createdId)]))
  return ACTIONS.filter((action) => may(action, ORDERS, targetId))
}

describe("the permission for a topic that the flow has created", () => {
  it("covers every action while the topic has that id", () => {
    assert.deepStrictEqual(listPermitted("id", "id"), [...ACTIONS])
    assert.deepStrictEqual(listPermitted("id", LAST_REFRESH), [...ACTIONS])
  })

  it("covers none if the topic's id could not be read", () => {
    assert.isEmpty(listPermitted("id", undefined))
  })

  it.each(["", ZERO_UUID])("covers every action on a broker without topic ids, which reports '%s'", (id) => {
    assert.deepStrictEqual(listPermitted(id, id), [...ACTIONS])
  })
})
