/** The findings of the checks that do not compare records: the service's, and those of `check`, `plan` and `retire`. */
import type { FindingDefinitions } from "../definition.ts"

export const WATCH_FINDINGS = {
  "records-on-standby": {
    severity: "problem",
    isAcceptable: false,
    about:
      "A mirrored topic has records on the standby that the flow did not write: a producer has moved too early, was left behind, or ran in a test. The primary's consumers never see them. Stop the producer, write the records that you need to the primary, and accept the rest with `resume --pass-over`. `promote` compares records, and reports the same ones as `differences`."
  },
  "retired-unpromoted": {
    severity: "note",
    isAcceptable: false,
    about:
      "`retire` ends a flow whose topics were not promoted. The target lacks what their producers and groups have done since the flow stopped. If the source is to be shut down, run `promote` first."
  }
} as const satisfies FindingDefinitions
