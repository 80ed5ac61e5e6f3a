/** Findings about a whole flow, as its parts report them while it runs. */
import type { FindingCode } from "../../src/catalog/catalog.ts"
import { aboutFlow, type Finding, makeFinding } from "../../src/flow/findings/finding.ts"

const bindCode = (code: FindingCode) => (message: string, details: Partial<Finding> = {}): Finding =>
  makeFinding(code, aboutFlow("flow"), message, details)

export const makeFailure = bindCode("task-failed")
export const makeBlockage = bindCode("flow-blocked")
export const makeStateReason = bindCode("flow-not-running")
