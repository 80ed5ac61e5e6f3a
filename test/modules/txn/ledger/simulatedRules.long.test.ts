/** Runs the ledger's rules in a model with every kind of fault, and checks that the model detects each deliberate bug. */
import { assert, describe, it } from "@effect/vitest"
import { FencingTimers } from "../../../../src/txn/ledger/fencing.ts"
import * as rules from "../../../../src/txn/ledger/rules.ts"
import { LedgerState } from "../../../../src/txn/ledger/ledgerState.ts"
import { importWithCanary } from "../../../simulation/mutations.ts"
import * as actors from "./actors.ts"
import { claimOf, type ModelBugs, rangesOf, SLOT } from "./world.ts"

const SEEDS = 400

/** The first violation among some seeds. */
const firstViolation = (
  options: Omit<actors.SimulationOptions, "seed">,
  seeds = 3_000,
  { simulate } = actors
): { readonly seed: number; readonly what: string } | null => {
  for (let seed = 0; seed < seeds; seed++) {
    const what = simulate({ ...options, seed })
    if (what !== null) return { seed, what }
  }
  return null
}

describe("under crashes, lost and late requests, fencing, lost locks, late markers and pruning", () => {
  for (const version of [2, 1] as const) {
    it(`each record has one committed output and is acknowledged (transaction version ${version})`, () => {
      const found = firstViolation({ records: 6, version }, SEEDS)
      assert.isNull(found, found === null ? "" : `seed ${found.seed}: ${found.what}`)
    })
  }

  it("the same holds for three single-lane processes that compete for two records", () => {
    const found = firstViolation({ records: 2, version: 2, workers: 3, lanesPerWorker: 1 }, SEEDS)
    assert.isNull(found, found === null ? "" : `seed ${found.seed}: ${found.what}`)
  })
})

describe("the model detects a deliberate bug", () => {
  const caught = (
    name: string,
    /** The name of a source patch, or bugs in the model. */
    bug: string | ModelBugs,
    expected: RegExp,
    options: Partial<actors.SimulationOptions> = {}
  ): void => {
    it(name, async () => {
      const base = { records: 4, version: 2, ...options } as const
      const found = typeof bug === "string"
        ? firstViolation(base, 3_000, await importWithCanary(bug, new URL("./actors.ts", import.meta.url)))
        : firstViolation({ ...base, mutations: bug })
      assert.isNotNull(found, "no seed finds it: the simulation proves nothing about this rule")
      assert.match(found.what, expected)
    })
  }
  const DUPLICATE = /two committed outputs/
  const LOSS = /no committed output|two committed outputs/

  caught("W1: no check before the commit", { skipCheck: true }, DUPLICATE)
  caught("W2: an undecided earlier entry counts as absent", "W2", DUPLICATE)
  caught("W3: acknowledged before the commit is confirmed", { acceptBeforeCommit: true }, /no committed output/)
  caught("W4: reads the ledger from its end", { startAtEnd: true }, DUPLICATE)
  caught("W5: matches markers by producer id alone", "W5", LOSS)
  caught("W5b: matches markers by equal epoch", "W5b", /stuck|two committed outputs/)
  caught("W6: a snapshot replaces the done offsets", "W6", DUPLICATE)
  caught("W7b: prunes undecided entries", "W7b", DUPLICATE)
  // Either rule alone is sufficient: see the control test below.
  caught(
    "W7: prunes before the last stable offset has passed the snapshot, and commits despite unread pruned entries",
    {
      pruneEarly: true,
      goOnWhenPruned: true
    },
    DUPLICATE
  )
  caught("W7s: prunes without a snapshot", { pruneWithoutSnapshot: true }, DUPLICATE)
  // With a single worker, every other lane is a sibling.
  caught("W8: a sibling's undecided entry counts as own", "W8", DUPLICATE, {
    workers: 1,
    lanesPerWorker: 3
  })
  caught("W9: skips InitProducerId after an abort without a response", { beginWithoutInit: true }, DUPLICATE)
  caught("W11: waits for later entries too", "W11", /stuck/, { steps: 100 })
})

it("early pruning and committing despite pruned entries are each harmless alone", () => {
  assert.isNull(firstViolation({ records: 4, version: 2, mutations: { goOnWhenPruned: true } }, SEEDS))
  assert.isNull(firstViolation({ records: 4, version: 2, mutations: { pruneEarly: true } }, SEEDS))
})

/** Two lanes take turns: each writes its entry while the other's last abort has no marker yet. */
const turns = (rounds: number, { checkClaims }: typeof rules): number => {
  const state = new LedgerState(0)
  let offset = 0
  const epochs = [0, 0]
  const commits: Array<number> = []
  const entryOf = (lane: number) => ({
    kind: "done" as const,
    slot: SLOT,
    ranges: rangesOf([lane === 0 ? 0 : 1, 2]),
    transactionalId: `l${lane}`,
    transactionVersion: 2 as const,
    targets: []
  })
  const write = (lane: number): number => {
    state.feed({
      kind: "data",
      baseOffset: offset,
      lastOffset: offset,
      producerId: lane,
      epoch: epochs[lane] as number,
      transactional: true,
      entries: [{ offset, size: 1, entry: entryOf(lane) }]
    })
    return offset++
  }
  const abortMarker = (lane: number): void => {
    epochs[lane] = (epochs[lane] as number) + 1
    state.feed({
      kind: "marker",
      baseOffset: offset,
      lastOffset: offset++,
      producerId: lane,
      epoch: epochs[lane] as number,
      commit: false
    })
  }
  write(1)
  for (let round = 0; round < rounds && commits.length === 0; round++) {
    const lane = round % 2
    const x = write(lane)
    const own = { producerId: lane, epoch: epochs[lane] as number }
    const check = () => checkClaims(state, x, own, [claimOf([lane === 0 ? 0 : 1, 2])])
    let verdict = check()
    // The other one's abort gets its marker only now.
    abortMarker(1 - lane)
    if (verdict.kind === "wait") verdict = check()
    if (verdict.kind === "commit") commits.push(lane)
  }
  return commits.length
}

/** Two lanes that need `neededMs` from entry to commit, and fence each other when the fencing timeout expires. */
const fencings = (baseMs: number, neededMs: number, most: number): number | null => {
  const patience = new FencingTimers(baseMs)
  for (let fenced = 0; fenced < most; fenced++) {
    const id = `l${fenced % 2}`
    if (patience.of(id) >= neededMs) return fenced
    patience.fenced(id)
  }
  return null
}

describe("two lanes that compete for the same records make progress", () => {
  it("by waiting for the earlier entry; aborting instead (W10) livelocks", async () => {
    const source = new URL("../../../../src/txn/ledger/rules.ts", import.meta.url)
    assert.strictEqual(turns(1_000, rules), 1)
    assert.strictEqual(turns(1_000, await importWithCanary("W10", source)), 0)
  })

  it("by doubling the fencing timeout; fencing immediately (W12) livelocks", () => {
    assert.isAtMost(fencings(100, 60_000, 10_000) ?? Infinity, 24)
    assert.isNull(fencings(0, 60_000, 10_000))
  })
})
