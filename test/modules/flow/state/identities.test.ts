/** The source topics and the source cluster that a flow has seen. */
import { assert, describe, it } from "vitest"
import { planClosing } from "../../../../src/flow/state/directions.ts"
import {
  hasIdentities,
  isOtherCluster,
  listEverStoredTopics,
  listStoredTopics,
  listTracedTopics,
  planIdentity,
  planSourceChange,
  planSourceCluster,
  planSourceDeletion,
  readIdentities,
  readUndecided
} from "../../../../src/flow/state/identities.ts"
import { planPairing, planTargetPeriods } from "../../../../src/flow/state/routes.ts"
import { planAccountedStarts } from "../../../../src/flow/state/storedGaps.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { direction, NEW_ORDERS, ORDERS, ROUTE, store } from "./records.ts"

const SEEN = [planIdentity(ORDERS, "", "east"), planPairing(ROUTE)]

it("a recreated topic is listed once, with its newest id and its latest target topic", () => {
  const periods = planTargetPeriods(NEW_ORDERS, [{ target: "orders.2", from: [] }, { target: "renamed", from: [5] }])
  assert.deepStrictEqual(listEverStoredTopics(store(SEEN)), [{ ...ORDERS, clusterId: "east", target: "orders" }])
  assert.deepStrictEqual(listEverStoredTopics(store(SEEN, planIdentity(NEW_ORDERS, ".2", "east"), periods)), [
    { ...NEW_ORDERS, clusterId: "east", target: "renamed" }
  ])
})

it("a topic that is mirrored the other way is still stored, but not one of this direction's", () => {
  const records = store(SEEN, planClosing("orders", direction({ isOpen: false })))
  assert.lengthOf(listEverStoredTopics(records), 1)
  assert.isEmpty(listStoredTopics({}, records))
})

it("a deleted topic keeps its identity only with its copy, and needs no further decision", () => {
  const kept = store(SEEN, planSourceDeletion(ORDERS, { suffix: "", cluster: "east" }))
  assert.deepStrictEqual([store(SEEN), kept].map((records) => readUndecided(records).size), [1, 0])
  assert.isTrue(readIdentities(kept).has("orders"))
  const deleted = store(SEEN, planAccountedStarts(ORDERS, [0]), planSourceDeletion(ORDERS, null))
  assert.isFalse(hasIdentities(deleted))
  assert.deepStrictEqual(listTracedTopics(deleted), [ORDERS])
})

describe("the source cluster", () => {
  it("is another one only if a different id is stored", () => {
    assert.deepStrictEqual(["east", "north"].map((id) => isOtherCluster(store(SEEN), id)), [false, true])
    assert.isFalse(isOtherCluster(store(), "north"))
    // An earlier release has stored topics without their cluster.
    assert.isFalse(isOtherCluster(store(["[\"topic\",\"orders\",\"orders-1\"]", "{\"suffix\":\"\"}"]), "north"))
  })

  it("gets a record of its own only if its topics have no ids", () => {
    assert.isEmpty(planSourceCluster(store(), "east", [ORDERS]))
    assert.isTrue(
      isOtherCluster(store(planSourceCluster(store(), "east", [{ ...ORDERS, sourceId: ZERO_UUID }])), "north")
    )
  })

  it("takes its topics and routes along when it is replaced", () => {
    assert.isEmpty(planSourceChange(store(SEEN), "east"))
    assert.isEmpty(store(SEEN, (records) => planSourceChange(records, "north")))
  })
})
