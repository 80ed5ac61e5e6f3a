import { it } from "@effect/vitest"
import { assertQuarterPasses } from "./runDrill.ts"

it("the drill finds that the invariants hold in the last quarter of the scripts", () => assertQuarterPasses(4))
