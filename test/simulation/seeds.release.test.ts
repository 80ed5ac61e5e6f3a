import { it } from "@effect/vitest"
import { runSeeds, testSeeds } from "./runSeeds.ts"

testSeeds(16, 45)

it("a delayed fetch that replaces a share session stalls no partition", () =>
  runSeeds("kip-1289", 814401845, 1, { quotas: true }))
