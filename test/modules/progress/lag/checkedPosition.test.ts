import { assert, describe, it } from "@effect/vitest"
import { chooseCheckedPosition, type GapWatch, type PolledPartition } from "../../../../src/progress/lag/lag.ts"

type Case = PolledPartition & GapWatch & { readonly first: number | null; readonly ledgerEnd: number }

const UNBEGUN: Case = {
  at: { topic: "orders", topicId: "id", partition: 0 },
  end: 50,
  highWatermark: 50,
  logStart: 10,
  group: undefined,
  position: 30,
  previous: undefined,
  isWatched: true,
  first: 0,
  ledgerEnd: 0
}
const group = { position: 5, lag: 20 }

describe("chooseCheckedPosition", () => {
  it.each<[string, Partial<Case>, number | undefined]>([
    ["follows a watched group", { group, previous: 3 }, 30],
    ["stays before an unreported gap", { group, previous: 3, isWatched: false }, 3],
    ["begins after an unwatched group's acknowledgements", { group, isWatched: false }, 7],
    ["follows an unwatched group without lag", { group: { ...group, lag: 0 }, previous: 3, isWatched: false }, 30],
    ["begins at the log start offset", {}, 10],
    ["begins at a later first offset", { first: 15 }, 15],
    ["stays until the group has an offset", { previous: 3 }, 3],
    ["is unknown without the first offset", { first: null }, undefined],
    ["is unknown without the log start offset", { logStart: undefined }, undefined],
    ["is unknown if only the ledger has progress", { ledgerEnd: 1 }, undefined]
  ])("%s", (_, changes, expected) => {
    const facts = { ...UNBEGUN, ...changes }
    const state = { acknowledgedFrom: (_name: string, offset: number) => offset + 2 }
    const parts = { state, doneEnd: () => facts.ledgerEnd, firstOffset: () => facts.first }
    assert.strictEqual(chooseCheckedPosition(parts, facts, facts), expected)
  })
})
