/** When the result of an earlier comparison no longer applies. */
import { assert, it } from "vitest"
import {
  findTombstoneCheck,
  findVerifiedPrefix,
  planKeptPrefixes,
  planTombstoneCheck,
  planVerifiedPrefix
} from "../../../../src/flow/state/comparisons.ts"
import { ORDERS_0, store } from "./records.ts"

it("a check of tombstones says nothing once the topic has been reversed", () => {
  const check = { turn: 0, atMs: 1, ends: [10], deletedKeys: 0 }
  const records = store(planTombstoneCheck("orders", check))
  assert.deepStrictEqual([0, 2].map((turn) => findTombstoneCheck(records, "orders", turn)), [check, undefined])
})

it("a verified prefix belongs to one partition, and goes with its topic", () => {
  const position = [10, 9, 123, 0] as const
  const prefix = {
    basis: "digest",
    topic: "orders",
    source: position,
    target: position,
    counts: [10, 0, 0, 0],
    sinceMs: 1,
    atMs: 2
  } as const
  const keep = (topic: string) =>
    store(planVerifiedPrefix(ORDERS_0, prefix), (records) => planKeptPrefixes(records, new Set([topic])))
  assert.deepStrictEqual(
    [0, 1].map((partition) => findVerifiedPrefix(keep("orders"), { topic: "orders", partition })),
    [prefix, undefined]
  )
  assert.isEmpty(keep("clicks"))
})
