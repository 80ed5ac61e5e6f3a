/** The findings about a flow as a whole, and about the steps of a command. */
import type { FindingDefinitions } from "../definition.ts"
import { FAILURE, RUN, STATE, UNREAD } from "../kinds.ts"

export const FLOW_FINDINGS = {
  "step-failed": {
    ...FAILURE,
    severity: "problem",
    accept: { flag: false, file: false },
    follows: ["source", "target"],
    headline: () => "a step or a check has failed",
    remedy: "Fix that cause. The flow repeats the check by itself",
    about:
      "A step of the command failed, for example because a cluster did not respond. Fix the cause, and run the command again. A running flow repeats its check by itself. If it prepares no failover, the finding is only a risk."
  },
  "not-checked": {
    ...UNREAD,
    severity: "risk",
    accept: { flag: true, file: false },
    follows: ["source", "target"],
    followsDenial: true,
    headline: () => "a part of the flow could not be checked",
    remedy: "Fix that cause. If the mirror lacks an ACL, check --print-acls prints the grants",
    about:
      "onceover could not read something that it compares, usually because its principal lacks an ACL. The message says what and why. Grant the ACL, or compare that part yourself. `retire` takes no `--allow`: if it could not check for stranded records or for running processes, it needs `--force`. That happens if the mirror lacks an ACL, a partition has no leader, or the source is unreachable or was replaced. With `failover.strict: false`, only the check for running processes stops it. A flow with `failover.enabled: false` needs no `--force` for an unreachable cluster."
  },
  "other-flows-not-checked": {
    ...RUN,
    severity: "note",
    about:
      "The mirror lacks READ on the `__onceover_control_*` topics of a cluster. The flow runs, but it cannot check what other flows do with its topics, and advises no deletion. If flows of other files use the cluster, [grant that ACL](loops.md#flows-in-separate-files). While a flow cannot read those topics, new topics and deletions may wait. It also lowers no limit of a topic that others might share, which is a routed topic or a copy with its source's name. If the mirror may not even describe them, no new topic waits, and only the aliases prevent a loop of prefixed copies. In either case, `sync.topic.deletes` and `keys --delete` delete nothing."
  },
  "internal-topic-unsafe": {
    ...STATE,
    severity: "problem",
    accept: { flag: true, file: false },
    headline: ({ target }) => `"${target}" may delete the flow's state`,
    remedy: "Grant the mirror's principal ALTER_CONFIGS on the internal topics, so that the flow corrects them",
    about:
      "An internal topic has configs under which the broker deletes the flow's state, such as a promotion or the offset map. Usually an administrator has created it with the cluster's defaults. The flow corrects them if its principal has ALTER_CONFIGS on the topic. Otherwise, run the printed commands. Until then, a new flow refuses to start, and a flow that has run keeps mirroring but is not ready."
  },
  "internal-topic-missing": {
    ...STATE,
    severity: "risk",
    accept: { flag: false, file: false },
    isOnlyInCommands: true,
    about:
      "The flow cannot create an internal topic. Grant its principal CREATE on the topic, or let an administrator run the printed commands. They set the configs that keep the flow's state."
  },
  "source-not-read": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: false },
    follows: ["source"],
    isOnlyInCommands: true,
    about:
      "The source is down, or `--force` did not contact it. A topic, config, group or ACL that changed there after the flow's last sync is missing on the target, and onceover cannot name it."
  },
  "not-fenced": {
    ...STATE,
    severity: "note",
    about:
      "`promote` could not make sure that every process of the flow has stopped: the flow runs without transactions, or a process did not confirm. Stop any process that is frozen or cut off before you start the clients."
  },
  "drain-incomplete": {
    ...STATE,
    severity: "note",
    about:
      "No service was running, so the command ran the flow itself to mirror the last records, and the flow reported an error. The error may concern a topic that you are not moving. If one of the topics that you are moving still has unmirrored records, the finding `backlog` names it."
  }
} as const satisfies FindingDefinitions
