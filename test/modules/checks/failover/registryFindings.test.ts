import { assert, it } from "vitest"
import { findUnmirroredSchemas } from "../../../../src/checks/failover/registryFindings.ts"
import { makeSnapshot, summarize } from "./snapshots.ts"

const LEFT_OUT = { others: [{ name: "_schemas", kind: "left-out" }] }
const PROMOTED = { state: "promoted" }

const find = (changes: object) =>
  summarize(findUnmirroredSchemas(makeSnapshot({ flow: { schemas: null }, ...changes })))

it.each([
  ["the file leaves its log out", LEFT_OUT],
  ["only one topic moves", { ...LEFT_OUT, scope: { topics: new Set(["orders"]) } }],
  ["the copy of its log has a prefix", { topics: { _schemas: { target: "east._schemas" } } }]
])("a schema registry is reported if %s", (_, changes) => {
  assert.deepStrictEqual(find(changes), ["schemas-not-mirrored _schemas"])
})

it.each([
  ["the source has none", { others: [{ name: "audit", kind: "left-out" }] }],
  ["the flow copies the schemas", { ...LEFT_OUT, flow: { schemas: { mode: "translate-ids" } } }],
  ["its log is mirrored under its own name", { topics: { _schemas: {} } }],
  ["another flow mirrors its log", { others: [{ name: "_schemas", kind: "other-flow" }] }],
  ["every topic has moved", { ...LEFT_OUT, topics: { orders: PROMOTED, refunds: PROMOTED } }]
])("no schema registry is reported if %s", (_, changes) => {
  assert.deepStrictEqual(find(changes), [])
})

it.each([["translate-ids", {}], ["preserve-ids", { equalOffsets: {} }]])("%s is advised with %j", (advised, flow) => {
  const [finding] = findUnmirroredSchemas(makeSnapshot({ ...LEFT_OUT, flow: { schemas: null, ...flow } }))
  assert.include(finding?.remedies[0]?.text, `schemas.mode: ${advised}`)
})
