/**
 * The simulation must detect each deliberate bug of mutations.ts; otherwise a passing run would prove nothing. Each scripted
 * test also runs its script on the unpatched code, as a control. W9 exists only in the model: test/modules/txn/ledger/simulatedRules.long.test.ts.
 */
import { assert, describe, it } from "@effect/vitest"
import { importWithCanary, type Mutations, mutationsOf } from "./mutations.ts"
import { makePlan, type Plan } from "./plan.ts"
import { report } from "./report.ts"
import * as scenarios from "./scenarios.ts"
import * as simulation from "./simulation.ts"

const TWICE = /is committed twice/
const LOST = /has no committed output/
const STUCK = /have no committed output|not acknowledged/
const REORDERED = /out of order/
const FOUND = new RegExp([TWICE, LOST, STUCK].map(({ source }) => source).join("|"))

const simulationWith = (canary: string) =>
  importWithCanary<typeof simulation>(canary, new URL("./simulation.ts", import.meta.url))

/** The seed that last detected the bug, then others, because a code change can move the failure to another seed. */
const seedsFrom = (first: number): ReadonlyArray<number> => [first, ...Array.from({ length: 40 }, (_, n) => n + 1)]

describe("random faults expose a deliberate bug", () => {
  const byChance = (
    name: string,
    mutation: string,
    first: number,
    expected: RegExp,
    ordering: Plan["ordering"] = "none",
    replays = false
  ): void => {
    it(`${mutation}: ${name}`, async () => {
      const { simulate } = await simulationWith(mutation)
      for (const seed of seedsFrom(first)) {
        const plan = makePlan({ seed, mode: "share", replays, mutations: mutationsOf(mutation) })
        const { problem } = await simulate({ ...plan, ordering, hasOldBrokers: false, livenessMs: 60_000 })
        if (problem === null) continue
        return assert.match(problem, expected)
      }
      assert.fail("no seed finds it: the simulation proves nothing about this rule")
    })
  }
  byChance("commits without checking for conflicts", "W1", 8, TWICE)
  byChance("accepts before the commit is confirmed", "W3", 8, LOST)
  byChance("reads the ledger from its end", "W4", 9, TWICE)
  byChance("matches markers by equal epoch", "W5b", 1, FOUND)
  byChance("a snapshot replaces the done offsets", "W6", 16, TWICE)
  byChance("prunes undecided entries", "W7b", 16, TWICE)
  byChance("prunes without a snapshot", "W7s", 16, TWICE)
  byChance("does not wait for earlier offsets", "W13", 1, REORDERED, "all")
  byChance("treats missing offsets as empty", "W14", 25, REORDERED, "all")
  byChance("never fetches missing offsets", "W15", 1, STUCK, "all")
  byChance("passes compacted offsets without committing them", "W16", 2044, REORDERED, "all")
  byChance("keeps running after a replay has begun", "W17", 4, FOUND, "all", true)
  byChance("a replay keeps the done offsets", "W18", 1, LOST, "all", true)
  byChance("writes evicted offsets without their records", "W20", 1, LOST, "all")
})

it.each(
  [
    ["U1", "at-least-once trusts the share group", { mode: "share", binding: "at-least-once" }, 1, STUCK],
    ["U1", "KIP-1289 trusts the share group", { mode: "kip-1289" }, 1, STUCK],
    ["U2", "KIP-1289 commits a repair unchecked", { mode: "kip-1289" }, 21, TWICE]
  ] as const
)("%s: quotas expose that %s", async (mutation, _, variant, first, expected) => {
  const { simulate } = await simulationWith(mutation)
  for (const seed of seedsFrom(first)) {
    const { problem } = await simulate({ ...makePlan({ seed, quotas: true, ...variant }), livenessMs: 60_000 })
    if (problem !== null) return assert.match(problem, expected)
  }
  assert.fail("no seed finds it: the simulation proves nothing about this rule")
})

it.each([1, 2] as const)(
  "W21: markers that repeat at random expose a kept epoch under transaction version %i",
  async (transactionVersion) => {
    const { simulate } = await simulationWith("W21")
    for (const seed of seedsFrom(1)) {
      const plan = { ...makePlan({ seed, mode: "consumer" }), transactionVersion, hasOldBrokers: true }
      const { problem } = await simulate({ ...plan, livenessMs: 60_000 })
      if (problem === null) continue
      assert.isNull((await simulation.simulate(plan)).problem)
      return assert.match(problem, new RegExp(`${FOUND.source}|${REORDERED.source}`))
    }
    assert.fail("no seed finds it: the simulation proves nothing about this rule")
  }
)

it("W26: late requests expose an abort that keeps the epoch", async () => {
  const { simulate } = await simulationWith("W26")
  for (const seed of seedsFrom(85)) {
    const plan = { ...makePlan({ seed, mode: "consumer", late: true }), livenessMs: 60_000 }
    const { problem } = await simulate(plan)
    if (problem === null) continue
    assert.isNull((await simulation.simulate(plan)).problem)
    return assert.match(problem, new RegExp(`${TWICE.source}|has an open transaction`))
  }
  assert.fail("no seed finds it: the simulation proves nothing about this rule")
})

it.each(["share", "consumer"] as const)("lanes that evict all waiting records stay exact in %s mode", async (mode) => {
  const { simulate } = await simulationWith("evict")
  for (let seed = 1; seed <= 6; seed++) {
    const result = await simulate(makePlan({ seed, mode }))
    assert.isNull(result.problem, report(result, 100).join("\n"))
  }
})

/** Two workers of one lane each on one partition, with only the script's faults. */
const scripted = (mutations: Mutations, changes: Partial<Plan>): Plan => ({
  ...makePlan({ seed: changes.seed ?? 11, mode: "share", calm: true, mutations }),
  deliveryLimit: null,
  ordering: "none",
  sourceGaps: false,
  workers: [1, 1],
  partitions: 1,
  transactionVersion: 2,
  hasOldBrokers: false,
  patienceMs: 1_500,
  transactionTimeoutMs: 5_000,
  livenessMs: 60_000,
  ...changes
})

/** No fencing and no transaction timeout, so a deadlock is permanent. */
const NO_WAY_OUT: Partial<Plan> = { patienceMs: 300_000, transactionTimeoutMs: 300_000 }

describe("a script that the correct code survives exposes a deliberate bug", () => {
  const byScript = (
    name: string,
    mutation: string,
    scenario: keyof typeof scenarios,
    expected: RegExp,
    changes: Partial<Plan> = {}
  ): void => {
    it(`${mutation}: ${name}`, async () => {
      const { [scenario]: script } = { ...scenarios }
      const right = await simulation.simulate(scripted({}, changes), { script })
      assert.isNull(right.problem, report(right, 100).join("\n"))
      const { simulate } = await simulationWith(mutation)
      const patched = await importWithCanary<typeof scenarios>(mutation, new URL("./scenarios.ts", import.meta.url))
      const wrong = await simulate(scripted(mutationsOf(mutation), changes), { script: patched[scenario] })
      assert.match(wrong.problem ?? "nothing was found", expected)
    })
  }
  byScript("an undecided earlier entry counts as absent", "W2", "bothAtOnce", TWICE, NO_WAY_OUT)
  byScript("matches markers by producer id alone", "W5", "staleMarkers", LOST)
  const slow = { patienceMs: 20_000, transactionTimeoutMs: 30_000, snapshotEntries: 1 }
  byScript("prunes before the last stable offset has passed the snapshot", "W7", "slowReader", TWICE, slow)
  byScript("a sibling's undecided entry counts as own", "W8", "bothAtOnce", TWICE, { ...NO_WAY_OUT, workers: [3] })
  byScript("aborts and retries instead of waiting for an undecided entry", "W10", "ghosts", STUCK)
  byScript("waits for later entries too", "W11", "bothAtOnce", STUCK, NO_WAY_OUT)
  byScript("fences at once", "W12", "thieves", STUCK, { seed: 5 })
  const stalled = { ordering: "all", transactionTimeoutMs: 60_000 } as const
  byScript("writes expired records after later ones", "W19", "expiredWhileStalled", REORDERED, stalled)
  for (const transactionVersion of [1, 2] as const) {
    const old = { transactionVersion, hasOldBrokers: true, workers: [1] }
    const under = `under transaction version ${transactionVersion}`
    byScript(`keeps its epoch ${under}`, "W21", "repeatedOutputMarkers", TWICE, old)
    byScript(`renews its epoch long after its commit ${under}`, "W24", "zombie", /its successor/, old)
  }
  byScript("trusts transaction version 2", "W22", "repeatedOutputMarkers", TWICE, { hasOldBrokers: true })
  byScript("renews its epoch only after an abort", "W23", "repeatedLedgerMarkers", LOST, { transactionVersion: 1 })
})
