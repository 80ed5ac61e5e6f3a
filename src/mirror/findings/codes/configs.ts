/** The findings about topic configs, compaction and schemas. */
import type { FindingDefinitions } from "../definition.ts"

export const CONFIG_FINDINGS = {
  "config-not-synced": {
    severity: "risk",
    isAcceptable: true,
    about:
      "The standby rejects a topic config of the primary, onceover may not change it, or the topic is paused. After a failover, the topic may keep or accept other records than before. Fix the cause, or set the config with the printed command."
  },
  "config-conflict": {
    severity: "risk",
    isAcceptable: true,
    about:
      "A config of a reversed topic was changed on the standby, or onceover cannot determine which cluster changed it. Neither value is overwritten. Choose one with one of the two printed commands."
  },
  "config-deletes-records": {
    severity: "risk",
    isAcceptable: true,
    about:
      "The primary of a reversed topic has a shorter retention or another cleanup policy, and the standby has records from before the `reverse` that the primary may lack. The change is not applied until those records have expired. If you do not need them, apply it with the printed command."
  },
  "config-pending": {
    severity: "note",
    isAcceptable: false,
    about:
      "A topic config or partition count has changed since the last sync. The next sync applies the change, and so does a planned `promote`."
  },
  "config-differs": {
    severity: "note",
    isAcceptable: false,
    about:
      "A topic config stays different on the two clusters: the file excludes or pins it, the clusters have different defaults, or it is a limit that onceover never lowers. If your applications depend on it, set it on the standby."
  },
  "partitions-differ": {
    severity: "risk",
    isAcceptable: true,
    about:
      "A topic has different partition counts on the two clusters, so after a failover producers may send a key to another partition than before. If the standby has fewer, add them. If it has more, make sure that no application relies on a key's partition."
  },
  "keys-not-compared": {
    severity: "risk",
    isAcceptable: true,
    about:
      "A compacted topic may have waited longer than its `delete.retention.ms` to be mirrored, so the standby may have missed tombstones. Compare the keys with `onceover keys`. A planned `promote` and `reverse` do that by themselves."
  },
  "deleted-keys": {
    severity: "risk",
    isAcceptable: true,
    about:
      "Keys of a compacted topic have a value on the standby and no record on the primary, so they would come back at a failover. Stop the topic's producers, and write the tombstones again with `onceover keys --delete`."
  },
  "flow-irreversible": {
    severity: "note",
    isAcceptable: false,
    about:
      "`reverse` will refuse this flow, for example because it has transforms, equal offsets or `schemas.mode: preserve-ids`. You can still fail over. To fail back, change the setting or add a second flow."
  }
} as const satisfies FindingDefinitions
