/** These seeds have their own file, so that no slice of the release suite has all of the drill's seeds. */
import { describe, it } from "@effect/vitest"
import { assertPasses } from "./runDrill.ts"

describe("the drill", () => {
  it("finds that the theme neighbors does no damage from seed 3", () =>
    assertPasses("8 seeds from 3", "--theme", "neighbors", "--seed", 3, "--count", 8))

  it("finds that a healthy site is left alone from seed 3", () =>
    assertPasses("20 seeds from 3", "--theme", "healthy", "--seed", 3, "--count", 20))

  it("finds that promote hides no harm from seed 4", () =>
    assertPasses("12 seeds from 4", "--theme", "injured", "--seed", 4, "--count", 12))
})
