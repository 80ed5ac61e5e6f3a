/** What the views make of records that a later release may write during a rolling upgrade. */
import { assert, it } from "vitest"
import { listCuts, planCut } from "../../../../src/flow/state/cuts.ts"
import { listStoredGroups, planLocalVerdict, planVerdictEnd } from "../../../../src/flow/state/groups.ts"
import { hasIdentities, planForgetting } from "../../../../src/flow/state/identities.ts"
import { indexOwnership, listExamined } from "../../../../src/flow/state/ownership.ts"
import { readStoredVerdict } from "../../../../src/flow/state/storedVerdict.ts"
import { readHistory } from "../../../../src/flow/state/topicHistory.ts"
import { assertFields } from "../../../kit/assertFields.ts"
import { COPY, cutAt, ORDERS, store } from "./records.ts"

it("a record of an unknown kind changes no view, also if its name begins like that of a known one", () => {
  const records = store([
    ["[\"promoted-later\",\"orders\"]", "1"],
    ["[\"paused until\",\"orders\"]", "true"],
    ["[\"topic-v2\",\"orders\",\"orders-1\"]", "{\"suffix\":\"\"}"],
    ["not JSON", "true"]
  ])
  const history = readHistory(records)
  assertFields(history.source(ORDERS), { state: "mirroring", promotedAt: undefined, ids: [], wasSeen: false })
  assert.isEmpty(history.promotions)
  assert.isFalse(hasIdentities(records))
  assert.isEmpty(planForgetting(records, () => true))
})

it("a record with a new field keeps the meaning of the others", () => {
  const [key, value] = planCut(cutAt(1))
  const records = store([key, JSON.stringify({ ...JSON.parse(value!), reason: "new" })])
  assert.deepStrictEqual(listCuts(records), [cutAt(1)])
})

it.each([
  ["an unknown use", "[\"ownership\",\"orders\"]", "{\"id\":\"copy-1\",\"use\":\"leased\"}"],
  ["a value that is not JSON", "[\"ownership\",\"orders\"]", "owned"],
  ["a longer key", "[\"ownership\",\"orders\",\"north\"]", "{\"id\":\"copy-1\",\"use\":\"owned\"}"]
])("a claim with %s gives the flow no topic", (_, key, value) => {
  const records = store([key, value])
  assert.isNull(indexOwnership(records)(COPY))
  assert.isEmpty(listExamined(records))
})

it("a record that cannot be decoded hides no other of its kind, and is not deleted with them", () => {
  const unknown = ["[\"local-group\",\"later\"]", "{\"topics\":[\"orders\"]}"] as const
  const known = planLocalVerdict("app", { topic: "orders", partition: 0 })
  assert.deepStrictEqual([...listStoredGroups(store(unknown, known))], ["app"])
  const left = store(unknown, known, (records) => planVerdictEnd(records, new Set(["app", "later"])))
  assert.deepStrictEqual([...left], [unknown])
})

it("a verdict keeps a finding whose code this release does not know", () => {
  const finding = {
    code: "of-a-later-release",
    severity: "problem",
    subject: { kind: "topic", name: "orders" },
    message: "orders has a new kind of problem",
    records: null,
    remedies: [],
    outcome: "stops",
    allow: null
  }
  assertFields(readStoredVerdict(store(["[\"verdict\"]", JSON.stringify([finding])])).listFindings(), [finding])
})
