/** A few seeds for `npm test`, after those of the other suites. */
import { it } from "@effect/vitest"
import { runSeeds } from "./runSeeds.ts"

it.each(["share", "consumer"] as const)(
  "%s mode mirrors every record exactly once under seeded faults",
  (mode) => runSeeds(mode, 61, 4)
)
