import { it } from "@effect/vitest"
import { assertQuarterPasses } from "./runDrill.ts"

it("the drill finds that the invariants hold in the third quarter of the scripts", () => assertQuarterPasses(3))
