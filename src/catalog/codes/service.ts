/** The findings about the running service. Each ends by itself when its cause does. */
import type { FindingDefinitions } from "../definition.ts"
import { SERVICE, STALL } from "../kinds.ts"

const GROUP_STATES = new Map<string | undefined, string>([["ahead", "ahead"], ["active", "in use"]])

export const SERVICE_FINDINGS = {
  "lag-unknown": {
    ...STALL,
    severity: "problem",
    accept: { flag: false, file: "missing-records" },
    follows: ["source"],
    headline: ({ source }) => `"${source}" does not report its offsets, so the lag is unknown`,
    remedy: "Check the source's brokers and the network to them",
    about:
      "The source has stopped reporting the offsets of some partitions. That has lasted for 20 seconds, so the target may lack any number of their records. A broker is down or silent, or rejects onceover's login. Fix that or, if the source is lost, run `promote --force`."
  },
  "partition-stalled": {
    ...STALL,
    severity: "problem",
    accept: { flag: false, file: "missing-records" },
    follows: ["source", "target"],
    stallsTopic: true,
    headline: ({ target, topics }) => `records of ${topics} are not reaching "${target}"`,
    remedy: "Fix the cause that the status and the log of the flow's processes give",
    about:
      "A partition has waiting records, and the flow has not advanced in it for a minute. A failover would lose those records. The finding names an open transaction on the source or a pause. It also reports, without that minute, a truncated source log whose replay has not started. If the flow cannot determine where that log diverges, it holds the partition until you run the printed `replay` command. If there is no such cause, it names the processes to which the partition is assigned. Their status and log give the cause, such as a record that the target rejects. If they report nothing in share mode, the source is not delivering the records, so check the log of the partition's leader."
  },
  "group-not-ready": {
    ...SERVICE,
    severity: "problem",
    isAboutGroupSync: true,
    accept: { flag: false, file: "group", synonyms: ["group-ahead", "group-not-movable"] },
    follows: [],
    headline: ({ cause, groups, is, target }) =>
      `${groups} ${is} ${GROUP_STATES.get(cause.groupState) ?? "ahead or in use"} on "${target}"`,
    remedy: "Stop the group's consumers on the standby, and rewind it with offsets translate --commit --rewind",
    about:
      "Group sync cannot give a group its offsets on the target, so `promote --force` would leave it at wrong ones. If the group is ahead on the target, rewind it with `offsets translate --commit --rewind`. If its application has moved to the target, record that with the printed `promote --group` command. If it has committed [offsets of its own](mirrored.md#one-group-id-on-both-clusters) there, add it to `groups.exclude` if its application runs on both clusters. Otherwise stop any test there, and give the group its translated offsets with the same `offsets translate` command. That also works after `promote --force`, without the source. With `--all-groups` in place of `--group`, it applies to every selected group, but in a promoted topic only to those left behind. A group that was left alone before a failover is left alone in both directions, unless it gets its translated offsets while its topics are promoted.\n\nIn `failover.accept`, this code also covers `group-ahead` and `group-not-movable`. Each of those covers this one too, whatever its cause."
  },
  "sync-stalled": {
    ...STALL,
    severity: "problem",
    accept: { flag: false, file: "group" },
    follows: ["source", "target"],
    headline: ({ groups, subjectKind, target }) =>
      subjectKind === "group"
        ? `the offsets of ${groups} on "${target}" are out of date`
        : `the flow no longer keeps "${target}" up to date`,
    remedy: "Fix that cause. The flow then resumes the sync by itself",
    about:
      "The standby is no longer kept up to date. The sync of group offsets, of one group, of topic configs, of ACLs or of schemas has not succeeded for three of its intervals plus 30 seconds, or the flow cannot start a selected topic, or its check for archived records has failed for a minute. The target may lack the changes since then. Fix the cause that the leader's status names, and the sync resumes by itself."
  },
  "leader-missing": {
    ...SERVICE,
    severity: "problem",
    accept: { flag: false, file: false },
    follows: ["target"],
    stopsSync: true,
    headline: () => "the flow has no working leader",
    remedy: "Check the logs of the flow's processes",
    about:
      "No leader of the flow has written its heartbeat to the control topic for 50 seconds, so groups, topic configs and ACLs may no longer be synced. Check the logs of the flow's processes. A leader that runs with `--until-caught-up` writes no heartbeat."
  },
  "control-topic-unusable": {
    ...SERVICE,
    severity: "problem",
    accept: { flag: false, file: false },
    follows: ["target"],
    stopsSync: true,
    explains: ["partition-stalled", "processes-unknown", "step-failed", "sync-stalled", "task-failed"],
    precedence: 1,
    headline: ({ target }) => `the flow's control topic on "${target}" cannot be used`,
    remedy: "Check the target's brokers, the mirror's ACLs on that topic, and this host's clock. The flow keeps trying",
    about:
      "This process cannot read or write the flow's control topic, so `promote` would fail, even with `--force`. The target is down, an ACL is missing, or the broker rejects the timestamps of a wrong clock. While it may not read the topic, it mirrors nothing. It keeps trying, and then writes what the topic has missed."
  },
  "process-stepped-aside": {
    ...SERVICE,
    severity: "risk",
    accept: { flag: false, file: false },
    follows: [],
    leavesReady: true,
    precedence: 6,
    headline: ({ cause: { process }, countAs }) =>
      `${process === undefined ? countAs("process has", "processes have") : `instance ${process} has`} stepped aside`,
    about:
      "A process cannot use a broker, and has left its partitions and the lead to the processes that can. The clusters are up and the flow continues, but with one process less. Check that process's network path and credentials. It returns by itself once it has reached every broker for a while."
  },
  "bootstrap-unusable": {
    ...SERVICE,
    severity: "problem",
    accept: { flag: false, file: false },
    follows: [],
    headline: () => "a new process could not connect through bootstrap.servers",
    remedy: "List running brokers in bootstrap.servers",
    about:
      "The flow still reaches a cluster at the addresses that it has learned, but a new connection through `bootstrap.servers` fails. So would a command such as `promote`, and a restarted process. Usually the listed brokers are down or were replaced, or a login has expired. List brokers that exist, preferably several, and reload the file."
  },
  "primary-unprotected": {
    ...SERVICE,
    severity: "problem",
    accept: { flag: false, file: false },
    follows: ["source"],
    headline: ({ target }) => `"${target}" is the primary, and it is unprotected`,
    remedy: "Run reverse once the old primary is back",
    about:
      "Every topic is promoted and the old primary does not respond, so new records exist on only one cluster. When the old primary is back, run `reverse`, or `resume` if its topics are [mirrored both ways](../guides/two-regions.md#lose-a-region). If it will not return, stop the flow."
  }
} as const satisfies FindingDefinitions
