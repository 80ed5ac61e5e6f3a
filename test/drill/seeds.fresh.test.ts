import { describe, it } from "@effect/vitest"
import { FRESH_SEED } from "../kit/freshSeed.ts"
import { assertPasses } from "./runDrill.ts"

describe("the drill", () => {
  it(`finds that the invariants hold from seed ${FRESH_SEED}`, () =>
    assertPasses(`30 seeds from ${FRESH_SEED}`, "--seed", FRESH_SEED, "--count", 30))

  it(`finds that the theme neighbors does no damage from seed ${FRESH_SEED}`, () =>
    assertPasses(`10 seeds from ${FRESH_SEED}`, "--theme", "neighbors", "--seed", FRESH_SEED, "--count", 10))

  it(`finds that groups move between two regions from seed ${FRESH_SEED}`, () =>
    assertPasses(`20 seeds from ${FRESH_SEED}`, "--theme", "regions", "--seed", FRESH_SEED, "--count", 20))

  it(`finds that late requests do no harm from seed ${FRESH_SEED}`, () =>
    assertPasses(`20 seeds from ${FRESH_SEED}`, "--theme", "late", "--seed", FRESH_SEED, "--count", 20))

  it(`finds that a healthy site is left alone from seed ${FRESH_SEED}`, () =>
    assertPasses(`40 seeds from ${FRESH_SEED}`, "--theme", "healthy", "--seed", FRESH_SEED, "--count", 40))

  it(`finds that promote hides no harm from seed ${FRESH_SEED}`, () =>
    assertPasses(`30 seeds from ${FRESH_SEED}`, "--theme", "injured", "--seed", FRESH_SEED, "--count", 30))

  it(`finds one cause and a way out from seed ${FRESH_SEED}`, () =>
    assertPasses(`30 seeds from ${FRESH_SEED}`, "--theme", "causes", "--seed", FRESH_SEED, "--count", 30))
})
