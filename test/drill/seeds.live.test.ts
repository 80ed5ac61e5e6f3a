import { it } from "@effect/vitest"
import { assertPasses } from "./runDrill.ts"

it("the drill finds that the invariants hold for its first seed", () =>
  assertPasses("1 seeds from 1", "--seed", 1, "--count", 1))
