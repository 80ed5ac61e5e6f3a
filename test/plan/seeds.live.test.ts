import { it } from "vitest"
import { assertAgrees } from "./runPlan.ts"

it("run does what check has announced, for the first seeds", () => assertAgrees("3 seeds from 1", "--count", 3))
