import { it } from "@effect/vitest"
import { assertPasses } from "./runDrill.ts"

it("the drill finds that the invariants hold for its first seeds", () =>
  assertPasses("3 seeds from 1", "--seed", 1, "--count", 3))

it("the drill finds one cause and a way out in the first seeds of the theme causes", () =>
  assertPasses("3 seeds from 1", "--theme", "causes", "--seed", 1, "--count", 3))
