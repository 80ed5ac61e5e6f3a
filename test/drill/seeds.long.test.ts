import { it } from "@effect/vitest"
import { assertPasses } from "./runDrill.ts"

it("the drill finds that the invariants hold from seed 2", () =>
  assertPasses("6 seeds from 2", "--seed", 2, "--count", 6))
