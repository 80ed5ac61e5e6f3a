/** The findings about a flow as a whole, and about the steps of a command. */
import type { FindingDefinitions } from "../definition.ts"

export const FLOW_FINDINGS = {
  "step-failed": {
    severity: "problem",
    isAcceptable: false,
    about:
      "A step of the command failed, for example because a cluster did not respond. Fix the cause, and run the command again."
  },
  "not-checked": {
    severity: "risk",
    isAcceptable: true,
    about:
      "onceover could not read something that it compares, usually because its principal lacks an ACL. The message says what and why. Grant the ACL, or compare that part yourself."
  }
} as const satisfies FindingDefinitions
