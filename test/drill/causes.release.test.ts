/** One seed for each cause in the table, which shows that the drill reaches the codes that causes/headlines.test.ts credits it with. */
import { it } from "@effect/vitest"
import { CAUSE_NAMES } from "./causes/table.ts"
import { assertPasses } from "./runDrill.ts"

// A single run of all seeds would come close to the timeout on a busy machine.
const COUNT = Math.ceil(CAUSE_NAMES.length / 3)

it.each([1, 1 + COUNT, 1 + 2 * COUNT])(
  "the drill finds one cause and a way out from seed %i",
  (seed) => assertPasses(`${COUNT} seeds from ${seed}`, "--theme", "causes", "--seed", seed, "--count", COUNT)
)
