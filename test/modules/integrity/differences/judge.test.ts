import { assert, describe, it } from "@effect/vitest"
import { type Expiry, judgeDifference, type Observations } from "../../../../src/integrity/differences/judge.ts"
import { between, format, type RangeSet, size } from "../../../../src/util/offsetRanges.ts"
import { Dice } from "../../../simulation/dice.ts"

const expiry = (end: number, rest: Expiry["rest"] = "kept"): Expiry => ({ end, rest })

const describeSets = (sets: Record<string, RangeSet>) =>
  Object.fromEntries(Object.entries(sets).flatMap(([name, set]) => set.length > 0 ? [[name, format(set)]] : []))

/** The source had reached offset 6 when it still had the old retention, and the copy started at 20 after the raise. */
const RAISE = { sourceEnd: 6, copyStart: 20, expiry: expiry(100) }

describe("of the source offsets 0 to 9, whose copies are gone", () => {
  it.each<[string, Observations, object]>([
    ["all are lost without an observation", {}, { lost: "0-9" }],
    [
      "the source's retention excuses what it has given up on",
      { onSource: expiry(4) },
      { expired: "0-3", lost: "4-9" }
    ],
    ["a sample is no proof of their age", { onSource: expiry(4, "sampled") }, { expired: "0-3", unknownAge: "4-9" }],
    ["records without timestamps have not expired", { onSource: expiry(0, "ageless") }, { unknownAge: "0-9" }],
    [
      "records without timestamps excuse no newer record after them",
      { onSource: { ...expiry(0, "ageless"), keptFrom: 4 } },
      { unknownAge: "0-3", lost: "4-9" }
    ],
    [
      "a raise covers nothing that was written after the old retention was last seen",
      { copyStart: 20, raises: [RAISE] },
      { raisedRetention: "0-5", lost: "6-9" }
    ],
    [
      "a raise covers nothing that was too young for the old retention",
      { copyStart: 20, raises: [{ ...RAISE, expiry: expiry(2) }] },
      { raisedRetention: "0-1", lost: "2-9" }
    ],
    ["a raise ends when the copy deletes more", { copyStart: 21, raises: [RAISE] }, { lost: "0-9" }],
    ["a raise does not apply if the copy's start is unknown", { raises: [RAISE] }, { lost: "0-9" }],
    [
      "the widest raise applies",
      { copyStart: 20, raises: [RAISE, { ...RAISE, sourceEnd: 8 }, { ...RAISE, sourceEnd: 10, copyStart: 19 }] },
      { raisedRetention: "0-7", lost: "8-9" }
    ],
    [
      "a shorter retention on the copy covers only records of that age",
      { onSource: expiry(2), byCopyRetention: expiry(5) },
      { expired: "0-1", shorterRetention: "2-4", lost: "5-9" }
    ],
    ["a size limit covers them if the rest fills it", { copyFill: "full" }, { sizeLimit: "0-9" }],
    ["a size limit covers none if the rest is smaller", { copyFill: "below" }, { lost: "0-9" }],
    ["an unknown size is an excuse of its own", { copyFill: "unknown" }, { unknownSize: "0-9" }],
    ["the flow's start covers those before it", { flowStart: 3 }, { beforeStart: "0-2", lost: "3-9" }],
    [
      "a reversal covers those that were gone by then",
      { deletedEarlier: between(0, 7) },
      { beforeReversal: "0-6", lost: "7-9" }
    ],
    ["the copy's age excuses none", { onCopy: expiry(100) }, { lost: "0-9" }]
  ])("%s", (_, observed, expected) => {
    const { onlyOnSource } = judgeDifference({ onlyOnSource: between(0, 10) }, observed)
    assert.deepStrictEqual(describeSets(onlyOnSource), expected)
  })
})

describe("of the target offsets 0 to 9, whose originals are gone", () => {
  it.each<[string, Observations, object]>([
    ["a log start offset alone proves no expiry", {}, { kept: "0-9" }],
    ["the source's retention excuses the old ones", { onCopy: expiry(4) }, { expired: "0-3", kept: "4-9" }],
    ["a sample stands for a backlog", { onCopy: expiry(4, "sampled") }, { expired: "0-9" }],
    ["records without timestamps have not expired", { onCopy: expiry(0, "ageless") }, { kept: "0-9" }],
    [
      "no excuse for a missing copy applies",
      { onSource: expiry(100), copyFill: "full", flowStart: 100 },
      { kept: "0-9" }
    ]
  ])("%s", (_, observed, expected) => {
    assert.deepStrictEqual(describeSets(judgeDifference({ onlyOnCopy: between(0, 10) }, observed).onlyOnCopy), expected)
  })
})

it("counts every measured offset exactly once", () => {
  for (let seed = 0; seed < 300; seed++) {
    const dice = new Dice(seed, "judge")
    const draw = () => dice.int(0, 20)
    const drawExpiry = () => expiry(draw(), dice.pick(["kept", "kept", "sampled", "ageless"] as const))
    const measured = { onlyOnSource: between(draw(), draw()), onlyOnCopy: between(draw(), draw()) }
    const judged = judgeDifference(measured, {
      onSource: drawExpiry(),
      onCopy: drawExpiry(),
      byCopyRetention: drawExpiry(),
      copyStart: draw(),
      raises: [{ sourceEnd: draw(), copyStart: draw(), expiry: drawExpiry() }],
      copyFill: dice.pick(["full", "unknown", "below", "below", "below"] as const),
      flowStart: draw(),
      deletedEarlier: between(draw(), draw())
    })
    for (const side of ["onlyOnSource", "onlyOnCopy"] as const) {
      const counted = Object.values(judged[side]).reduce((sum, set) => sum + size(set), 0)
      assert.strictEqual(counted, size(measured[side]), `seed ${seed}`)
    }
  }
})
