/** The findings of the checks that do not compare records: the service's, and those of `check`, `plan` and `retire`. */
import type { FindingDefinitions } from "../definition.ts"
import { STATE, STRANDED } from "../kinds.ts"

export const WATCH_FINDINGS = {
  "records-on-standby": {
    ...STRANDED,
    isForFailover: true,
    severity: "problem",
    accept: { flag: false, file: false },
    countsForeignRecords: true,
    headline: ({ target, topics }) => `a client has written to ${topics} on the standby "${target}"`,
    remedy: "Move the producer to the primary, and then accept its records with resume --pass-over",
    about:
      "A mirrored topic has records on the standby that the flow did not write. A producer has moved too early, was left behind, or ran in a test. The primary's consumers never see them. Stop that producer. If you need its records, produce them to the primary. Then run `resume --pass-over`, which accepts those records. They stay on the standby, so a group that lags or starts from the beginning still reads them after a failover. In a compacted topic they have also replaced the values of their keys, which `copy-changed` then reports. When `promote` compares the clusters, it reports the same records under the code `differences`."
  },
  "flow-not-started": {
    ...STATE,
    severity: "note",
    about:
      "The flow has no control records on the target, so `promote` would refuse it. That is normal before its first run. If the flow has run, check its name."
  },
  "retired-unmirrored": {
    ...STATE,
    severity: "note",
    about:
      "`retire` ends a flow that has `failover.enabled: false`, or places records by key. The target lacks what the producers have written since the flow last caught up."
  },
  "retired-unpromoted": {
    ...STATE,
    severity: "note",
    about:
      "`retire` ends a flow whose topics were not promoted. The target lacks what their producers and groups have done since the flow stopped. If the source is to be shut down, run `promote` first."
  }
} as const satisfies FindingDefinitions
