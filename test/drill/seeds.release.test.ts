import { describe, it } from "@effect/vitest"
import { assertPasses } from "./runDrill.ts"

describe("the drill", () => {
  // A single run of all seeds would come close to the timeout on a busy machine.
  it.each([8, 27])(
    "finds that the invariants hold from seed %i",
    (seed) => assertPasses(`19 seeds from ${seed}`, "--seed", seed, "--count", 19)
  )
})
