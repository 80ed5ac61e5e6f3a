import { describe, it } from "@effect/vitest"
import { assertPasses } from "./runDrill.ts"

describe("the drill", () => {
  it("finds one cause and a way out in the first seeds of the theme causes", () =>
    assertPasses("3 seeds from 1", "--theme", "causes", "--seed", 1, "--count", 3))

  it("finds that the first seeds of the theme neighbors do no damage", () =>
    assertPasses("2 seeds from 1", "--theme", "neighbors", "--seed", 1, "--count", 2))

  it("finds that late requests do no harm in the first seeds of their theme", () =>
    assertPasses("3 seeds from 1", "--theme", "late", "--seed", 1, "--count", 3))

  it("finds that the first seeds of the theme healthy are left alone", () =>
    assertPasses("2 seeds from 1", "--theme", "healthy", "--seed", 1, "--count", 2))

  it("finds that promote names the harm in the first seeds of the theme injured", () =>
    assertPasses("3 seeds from 1", "--theme", "injured", "--seed", 1, "--count", 3))
})
