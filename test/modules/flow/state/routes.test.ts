/** The target topics that a source topic is written to. */
import { assert, it } from "vitest"
import {
  compareTargetIds,
  findDirectTargetId,
  findLostCopies,
  findTargetId,
  indexRoutes,
  listStoredRoutes,
  planEndOfLoss,
  planLostCopies,
  planPairing,
  replacedBelow
} from "../../../../src/flow/state/routes.ts"
import { ZERO_UUID } from "../../../../src/kafka/wire/protocol/schema.ts"
import { ROUTE, store } from "./records.ts"

const DIRECT = { target: "orders", sourceId: "orders-1", kind: "target" } as const

const compare = (id: string, records = store(planPairing(ROUTE)), route: object = DIRECT) =>
  compareTargetIds([route], new Map([["orders", { name: "orders", id }]]), records)

it("a target topic with a new id is reported as replaced, until that id is stored", () => {
  const { entries, replaced } = compare("copy-2")
  assert.deepStrictEqual(replaced, [DIRECT])
  assert.deepStrictEqual(compare("copy-2", store(planPairing(ROUTE), entries)), { replaced: [], entries: [] })
})

it("a target topic without an id is not taken for a replaced one", () => {
  assert.deepStrictEqual(compare(ZERO_UUID), { replaced: [], entries: [] })
})

it("nothing is missing if the source topic was recreated as well", () => {
  const { entries, replaced } = compare("copy-2", undefined, { ...DIRECT, sourceId: "orders-2" })
  assert.isEmpty(replaced)
  assert.strictEqual(findTargetId(store(entries), "orders", "orders-2"), "copy-2")
})

it("a route that a transform names is listed only on request", () => {
  const records = store(compare("copy-1", store(), { ...DIRECT, kind: "routed" }).entries)
  assert.isEmpty(listStoredRoutes(records))
  assert.isUndefined(findDirectTargetId(records, "orders", "orders-1"))
  assert.deepStrictEqual(listStoredRoutes(records, ["routed"]), [ROUTE])
  assert.deepStrictEqual(indexRoutes(records)("orders"), [ROUTE])
})

it("lost copies count in their own partitions, until a replay has ended the loss", () => {
  const loss = planLostCopies(ROUTE, [7])
  assert.deepStrictEqual([0, 1].map((partition) => replacedBelow(store(loss), ROUTE, partition)), [7, 0])
  assert.isUndefined(findLostCopies(store(loss, planEndOfLoss(ROUTE)), ROUTE))
})
