/** The findings about mirroring promoted topics back. */
import type { FindingDefinitions } from "../definition.ts"

export const REVERSAL_FINDINGS = {
  "own-topic": {
    severity: "note",
    isAcceptable: true,
    about:
      "The new primary had this topic before the failover, and the flow never wrote it. It is not copied to the standby, although `topics` selects it. To mirror it, run `reverse --topic`."
  },
  "other-flow-topic": {
    severity: "note",
    isAcceptable: true,
    about:
      "Another flow writes this topic, so this flow does not adopt it after a `reverse`. Fail it over and back with the flow that writes it."
  },
  "deleted-topic-kept": {
    severity: "note",
    isAcceptable: true,
    about:
      "A mirrored topic was deleted on one cluster. The other cluster keeps its topic, and onceover does not bring the deleted one back by itself. Delete the remaining topic too or, once it is on the primary, mirror it again with `reverse --topic`."
  },
  "topic-on-both-sides": {
    severity: "risk",
    isAcceptable: true,
    about:
      "Both clusters have a topic of this name, and the standby's is not a copy of the primary's. onceover does not merge them, so the topic is not protected. Save what you need from the standby's topic, delete it, and run `reverse --topic`."
  },
  "topic-not-reversed": {
    severity: "risk",
    isAcceptable: true,
    about:
      "The primary has a topic that the file selects, but no direction mirrors it, for example because `reverse --topic` named only other topics. A failback would leave its records behind. Run `reverse --topic` for it."
  }
} as const satisfies FindingDefinitions
