/** A flow owns a target topic only by stored proof that is bound to its id. */
import { assert, it } from "vitest"
import { planPassOver } from "../../../../src/flow/state/cuts.ts"
import { planClosing } from "../../../../src/flow/state/directions.ts"
import { planIdentity } from "../../../../src/flow/state/identities.ts"
import {
  applyConsent,
  hasUseChanged,
  indexOwnership,
  isWritable,
  listGivenTargets,
  makePromotedTargetFilter,
  OWNED,
  planClaim,
  planCreatedTarget
} from "../../../../src/flow/state/ownership.ts"
import { planPairing } from "../../../../src/flow/state/routes.ts"
import { TARGET_USES } from "../../../../src/flow/state/topicStates.ts"
import { command, COPY, direction, NEW_COPY, ORDERS, ROUTE, store } from "./records.ts"

const find = (...steps: Parameters<typeof store>) => indexOwnership(store(...steps))(COPY)

const USED = planClaim(COPY, { use: "records" })

it("a topic about which nothing is stored is not the flow's", () => {
  assert.isNull(find())
})

it.each([
  ["has created it", planCreatedTarget(COPY)],
  ["has found it unused", planClaim(COPY, OWNED)],
  ["was given it by the operator", [USED, planPassOver(COPY, [5])]],
  ["was given it by reverse", [USED, planClosing("orders", direction())]]
])("a topic is the flow's if the flow %s, and its successor is not", (_, proof) => {
  assert.strictEqual(find(proof)?.use, "owned")
  assert.isNull(indexOwnership(store(proof))(NEW_COPY))
})

it("a closed direction is no proof", () => {
  assert.strictEqual(find(USED, planClosing("orders", direction({ isOpen: false })))?.use, "records")
})

it("another flow's promotion ends the proof, until the operator gives the topic back at its cut or later", () => {
  const promoted = [planCreatedTarget(COPY), planClaim(COPY, { use: "promoted", by: "other", cut: [5, 5] })]
  const given = [[], planPassOver(COPY, [5, 4]), planPassOver(COPY, [5]), planPassOver(COPY, [5, 5])]
  assert.deepStrictEqual(given.map((step) => find(promoted, step)?.use), ["promoted", "promoted", "promoted", "owned"])
})

it("a flow has joined a shared topic once it has a route to that id", () => {
  const shared = planClaim(COPY, { use: "shared", by: "other" })
  const routes = [[], planPairing({ ...ROUTE, targetId: "copy-0" }), planPairing(ROUTE)]
  assert.deepStrictEqual(routes.map((route) => find(shared, route)?.hasJoined), [undefined, undefined, true])
})

it("a topic that was given to the flow keeps the record of its earlier use", () => {
  const given = store(USED, planPassOver(COPY, [5]))
  assert.deepStrictEqual(listGivenTargets(given), [COPY])
  assert.deepStrictEqual([store(USED), given].map((records) => hasUseChanged(records, COPY, OWNED)), [true, false])
  assert.isEmpty(listGivenTargets(store(planCreatedTarget(COPY), planPassOver(COPY, [5]))))
})

it("a promoted target topic is closed to a new source topic that is routed to it", () => {
  const mirrored = [planIdentity(ORDERS, "", "east"), planPairing(ROUTE)]
  const other = { source: "returns", sourceId: "returns-1" }
  const isClosed = makePromotedTargetFilter(store(mirrored, command("promote")))
  assert.deepStrictEqual(
    [isClosed(other, COPY), isClosed(ORDERS, COPY), isClosed(other, NEW_COPY)],
    [true, false, false]
  )
  assert.isFalse(makePromotedTargetFilter(store(mirrored))(other, COPY))
})

it.each(
  [
    [{ use: "copies" }, "owned"],
    [{ use: "copies", hasLaterRecords: true }, "records"],
    [{ use: "copies", hasMovedKeys: true }, "copies"],
    [{ use: "originals" }, "shared"],
    [{ use: "promoted" }, "promoted"],
    [{ use: "forgotten" }, "forgotten"]
  ] as const
)("on.already.mirrored: continue makes %j a topic whose use is %s", (ownership, use) => {
  assert.strictEqual(applyConsent({ onAlreadyMirrored: "continue" }, ownership).use, use)
  assert.deepStrictEqual(applyConsent({ onAlreadyMirrored: "fail" }, ownership), ownership)
})

it("on.target.in.use: continue never allows duplicates, or writes to a promoted topic", () => {
  const listWritable = (onTargetInUse: string) =>
    TARGET_USES.filter((use) => isWritable({ flows: [] }, { onTargetInUse, control: { provenance: false } }, { use }))
  assert.deepStrictEqual(listWritable("fail"), ["owned"])
  assert.deepStrictEqual(listWritable("continue"), ["owned", "two-way", "shared", "records", "group"])
})
