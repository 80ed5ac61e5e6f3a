/** The findings about topic configs, compaction and schemas. */
import type { FindingDefinitions } from "../definition.ts"
import { APPLICATION, STATE } from "../kinds.ts"

export const CONFIG_FINDINGS = {
  "config-not-synced": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "topic" },
    headline: ({ target, topics }) => `a config of ${topics} is not synced to "${target}"`,
    remedy: "Give the config the same value on both clusters",
    acceptableIf: "the applications work with either value",
    about:
      "A topic config could not be copied to the standby. The standby rejects the value, onceover may not change the config, or the topic is paused. After a failover, the topic could delete or reject records that it keeps or accepts today. Fix the cause, or set the config with the printed command."
  },
  "config-conflict": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "topic" },
    headline: ({ topics }) => `the clusters disagree on a config of ${topics}`,
    remedy: "Give the config the same value on both clusters",
    acceptableIf: "the applications work with either value",
    about:
      "After `reverse`, a topic config differs between the clusters. Either it was changed on the standby, or onceover cannot determine where it was changed. onceover overwrites neither value. The finding prints two commands, so run the one that sets the value that you want."
  },
  "config-deletes-records": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "topic" },
    followsRecreation: true,
    headline: ({ target, topics }) => `a config of ${topics} would delete records that only "${target}" has`,
    remedy: "Give the primary the standby's value until those records have expired",
    acceptableIf: "the standby is to keep those records",
    about:
      "A topic config of the primary would delete records that only the standby has. The topic was recreated, truncated or restored on the primary, or clients have written to it on the standby, as they have before a `reverse`. It now has a shorter retention or another cleanup policy on the primary, and onceover waits until they have expired. The first printed command gives the primary the standby's value. If you do not need the records, run the second."
  },
  "config-pending": {
    ...APPLICATION,
    severity: "note",
    resolvedBy: "reverse",
    about:
      "A topic config or partition count has changed since the last sync. The next sync applies the change, and so does a planned `promote`."
  },
  "config-differs": {
    ...APPLICATION,
    severity: "note",
    about:
      "A topic config stays different on the two clusters: the file excludes or pins it, the clusters have different defaults, or it is a limit that onceover never lowers. If your applications depend on it, set it on the standby. A copy also keeps a [minimum retention](mirrored.md#purges-and-short-retentions) until the last step of a planned `promote`. After `promote --force`, or if `promote` was interrupted before that step, set the retention yourself. If a purge was under way, do that at once."
  },
  "partitions-differ": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: "topic" },
    followsRecreation: true,
    headline: ({ has, target, topics }) => `${topics} ${has} another partition count on "${target}"`,
    remedy: "Add partitions on the cluster that has fewer",
    acceptableIf: "no application relies on a key's partition",
    about:
      "A topic has different partition counts on the two clusters, so after a failover producers may send a key to another partition than before. If the standby has fewer, add them. If it has more, replace its copy with the printed steps. If no application relies on a key's partition, you can instead add the partitions on the primary, or accept the finding."
  },
  "keys-not-compared": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    headline: ({ target, topics }) => `"${target}" may have missed tombstones of ${topics}`,
    remedy: "Compare the keys with the command keys",
    about:
      "A compacted topic may have waited longer than its `delete.retention.ms` to be mirrored, so the standby may have missed tombstones. Or the topic was purged, which deletes keys without tombstones. Raising the retention of a `compact,delete` topic can cause the finding too, for keys that had expired only on the source. Compare the keys with `onceover keys`. A planned `promote` and `reverse` do that by themselves. A comparison reads the whole topic, so run `keys` before the downtime if the topic is large.\n\n`keys` does not support modules, or a topic that several flows write to. It supports routers, filters and renamed topics with translated schema ids only in a flow that has a `Mask` or places records by key. Masked keys cannot be compared either if the flow splits the topic, or if the copy has other source topics. For masked keys that cannot be compared, the finding has the steps that replace the copy. Until you take them, `keys` exits with 1, and `run --until-caught-up` warns. In the other cases, `verify` reports the keys of missed tombstones as stale, and a purge gets only the warning `copy-starts-earlier`."
  },
  "deleted-keys": {
    ...STATE,
    severity: "risk",
    accept: { flag: true, file: "missing-records" },
    headline: ({ target, topics }) => `"${target}" still has deleted keys of ${topics}`,
    remedy: "List them with the command keys, which prints how to remove them",
    about:
      "Keys of a compacted topic have a value on the standby and none on the primary, so they would come back at a failover. Their tombstones have expired, or were dead-lettered or skipped. Stop the topic's producers, and write the tombstones again with `onceover keys --delete`. For a [derived copy](mirrored.md#deleted-keys), stop or pause the flow instead. If that flow keeps the source's partitions and has `failover.enabled`, the command prints the steps that replace the copy. If the producers cannot stop before a `reverse`, run it with `--allow deleted-keys`, and delete the keys at the failback."
  },
  "clusters-irreversible": {
    ...APPLICATION,
    severity: "risk",
    accept: { flag: true, file: false },
    isOnlyInCommands: true,
    about:
      "`reverse` will not work with these clusters. One of them has no topic ids, as before Kafka 2.8, or the source cannot run transactions. Without topic ids, a second flow can mirror back if the first one has added the provenance header from its first run, as it does with the file that `init` writes. This finding is then only a note. If you will not move back, allow it."
  },
  "flow-irreversible": {
    ...APPLICATION,
    severity: "note",
    about:
      "`reverse` will refuse this flow, for example because it has transforms, equal offsets or `schemas.mode: preserve-ids`. You can still fail over. To fail back, change the setting or add a second flow."
  }
} as const satisfies FindingDefinitions
