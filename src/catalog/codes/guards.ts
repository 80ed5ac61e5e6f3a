/** The findings of the guards, which `run` and `check` share. */
import type { FindingDefinitions } from "../definition.ts"
import { RUN } from "../kinds.ts"

export const GUARD_FINDINGS = {
  "already-mirrored": {
    ...RUN,
    lacks: "possibly",
    severity: "problem",
    headline: ({ target, topics }) => `"${target}" already has copies of ${topics}`,
    remedy: "Continue from the earlier mirror's offsets, or add the topic to topics.exclude",
    about:
      "The target topic already has copies of the source's records, or has been promoted, and the flow has no proof that it may continue there. A new flow refuses to start, and any other leaves the topic out. If you have changed the flow's `name` or `group.id`, restore it. Otherwise [continue from the earlier mirror's offsets](../guides/migrating-from-mirrormaker.md), or accept the duplicates with `on.already.mirrored: continue`. If that mirror has put keys into other partitions, the flow only leaves the topic out, and you replace the copy. A flow whose control topic was deleted no longer knows which topics were promoted, and its message has a `resume --pass-over` for all its topics. Remove the promoted topics from that command, and add them to `topics.exclude`. The flow then continues in the others without duplicates. It no longer knows where it began, so a later refill starts at the source's first record."
  },
  "duplicates-possible": {
    ...RUN,
    severity: "warning",
    about:
      "The flow is new to a topic whose target topic has copies of the source's records. It goes on because the file allows that, and may duplicate them."
  },
  "target-in-use": {
    ...RUN,
    lacks: "all",
    severity: "problem",
    accept: { flag: true, file: "missing-records" },
    headline: ({ is, target, topics }) => `${topics} ${is} not mirrored, because others use the name on "${target}"`,
    remedy: "Mirror the topic under another name with topic.mapping, or add it to topics.exclude",
    about:
      "Others use the target topic, so the flow leaves the topic out. Mirror it under another name, exclude it, or give it to the flow with `resume --topic TOPIC --pass-over`. The topic then keeps its records. The flow appends its own, and changes the topic's configs, ACLs and group offsets. With `on.target.in.use: continue`, it only appends."
  },
  "target-not-owned": {
    ...RUN,
    severity: "warning",
    about:
      "Others use the target topic, and the flow has `on.target.in.use: continue`. It appends records, but changes nothing else, so the topic's groups cannot fail over, unless another flow [mirrors it in the opposite direction under the same name](../guides/two-regions.md)."
  },
  "clusters-swapped": {
    ...RUN,
    severity: "problem",
    about:
      "The source has the flow's control topic, which a flow keeps on its target. The addresses of the two clusters may be swapped, so the flow refuses to start. Correct the addresses. To fail back, use `reverse`."
  },
  "source-cluster-changed": {
    ...RUN,
    severity: "problem",
    about:
      "The source has another cluster id than the cluster whose records the flow has mirrored. The address is wrong, or the cluster was replaced, and the target may have the only copy. A running flow mirrors nothing more. It refuses to start, and so does each command that needs the source. Correct the address, or [fail over](../guides/recovery.md#east-was-rebuilt) with `promote --force`. To append the new cluster's records instead, `retire` the flow, and start it with `on.target.in.use: continue`."
  },
  "origin-deleted": {
    ...RUN,
    severity: "problem",
    about:
      "The flow is to restore a deleted topic from its copy, but the provenance header would make it drop every record. It refuses to start until you choose whether to restore them. Stop the flow that made the copy, and follow the message."
  },
  "origin-ambiguous": {
    ...RUN,
    severity: "risk",
    about:
      "An application has passed on provenance headers that have no checksum, so the flow takes its records for copies and leaves them out. `verify` counts them."
  },
  "cluster-id-shared": {
    ...RUN,
    severity: "problem",
    about:
      "The target has the id of another cluster whose records the flow mirrors, so the provenance header would make the flow drop them. It refuses to start until the ids differ. If the other cluster is in another file, such a record blocks its partition. Without topic ids on both clusters, only `verify` finds such records. A cluster gets a new id only with empty storage."
  },
  "duplicate-routes": {
    ...RUN,
    severity: "risk",
    about:
      "Records reach a target topic through more than one cluster, and each route adds a copy. Remove a flow, or filter by the provenance header."
  },
  "second-route": {
    ...RUN,
    severity: "problem",
    about:
      "The flow leaves out a new topic, because its records would reach the copy through more than one cluster. Remove a flow, or [filter by the provenance header](loops.md#three-or-more-clusters)."
  },
  "target-empty": {
    ...RUN,
    severity: "problem",
    about:
      "The flow's group has consumed records that the target does not have, so the flow refuses to start. Use a new `group.id` to mirror everything."
  },
  "target-partly-empty": {
    ...RUN,
    severity: "risk",
    about:
      "The flow's group has consumed records of some topics whose target topics are empty. The flow runs, and skips those records."
  },
  "endless-loop": {
    ...RUN,
    severity: "risk",
    about:
      "Other flows copy a topic back to its source although its records get no provenance header. Follow the remedy of `loop-refused`, or exclude the topic from one flow."
  },
  "loop-refused": {
    ...RUN,
    severity: "problem",
    about:
      "The flow would close a loop, so it refuses to start. Either it or an opposite flow adds no provenance header, or it copies within one cluster as part of a ring. Set `provenance.header.enabled: true` on both flows. If they are in separate files and rename the topic, also set `replication.policy: identity`. In a ring, let the next flow read the original topic. A stopped opposite flow counts too, unless it is retired or has promoted the topic, or this flow has `auto.offset.reset: latest` or `on.already.mirrored: continue`. Without DESCRIBE on the opposite flow's group `__onceover_control_FLOW`, onceover takes that flow for stopped."
  },
  "start-ignored": {
    ...RUN,
    severity: "warning",
    about:
      "The flow has a new group and a start other than `earliest`, but it keeps the start that it stored when it first saw each topic. To skip a backlog, give the flow both a new `name` and a new `group.id`."
  },
  "start-skips-keys": {
    ...RUN,
    severity: "risk",
    about:
      "The flow starts after the first record of a compacted topic, so the copy lacks each key that was last written before that start. Before the first run, give the topic the start `earliest` in `topic.start`."
  },
  "start-ambiguous": {
    ...RUN,
    severity: "warning",
    about:
      "Two keys of `topic.start` give a new topic different starts. The first one applies, but Helm and other tools sort the keys of a map, so that may not be the one that you wrote first. Give the topic a key that is its name, which wins over every pattern, or use patterns that do not overlap. If the flow has already stored a start that is too late, `onceover replay` mirrors the earlier records."
  },
  "ledger-unusable": {
    ...RUN,
    severity: "problem",
    about:
      "The flow cannot create or trust its ledger, for example because the topic was deleted. It refuses to start, since it could duplicate or skip records. If the topic was deleted, start once with `on.ledger.lost: adopt` to continue at the group's offsets. If the flow's group has run without this ledger, restore the earlier `group.id`, or choose an unused one."
  },
  "topics-merged": {
    ...RUN,
    severity: "warning",
    about:
      "Several source topics go to one target topic. It [keeps records as long as any of them](mirrored.md#a-topic-with-several-sources), and otherwise gets only the configs that they agree on. Set and pin the others yourself."
  },
  "copy-unlimited": {
    ...RUN,
    severity: "warning",
    about:
      "A target topic with [several sources](mirrored.md#a-topic-with-several-sources) grows without limit, because only `retention.bytes` limits one of them. If it may lose a quiet source's records, pin that config, and set it."
  },
  "offsets-switched": {
    ...RUN,
    severity: "problem",
    about:
      "The setting `offsets` has changed in a way that would duplicate records or leave padding, so the flow refuses to start. Follow the steps to [change the mode](../guides/operating.md#change-a-flow)."
  },
  "route-ambiguous": {
    ...RUN,
    severity: "problem",
    about:
      "The flow leaves out a topic, because Kafka Connect's `RegexRouter` would give it another name. Connect replaces the first match, and onceover the whole name. End the `regex` with `$`, so that both agree."
  },
  "order-required": {
    ...RUN,
    severity: "problem",
    about:
      "The flow leaves out a compacted topic, because share mode keeps partition order only with the ledger. Use consumer mode, or accept the risk with `ordering: none`."
  },
  "partitioning-changed": {
    ...RUN,
    severity: "problem",
    about:
      "The flow leaves out a topic whose copy was written with another value of `partitioning`, because a key would then be in two partitions. Restore the setting, or delete the copy, which the flow then refills."
  },
  "key-mask-changed": {
    ...RUN,
    severity: "problem",
    about:
      "The flow leaves out a topic whose copy was written with another mask of the key, or whose fields were hashed with another `hash.secret`. New records and tombstones would miss the earlier records, or would not join with them. The copy stores the method, `key.format`, the paths of `key: fields`, and a fingerprint of `hash.secret`. A changed format or path is accepted if it gives the topic's oldest and newest keys the same masked keys. A copy of 0.13.0 has stored nothing, so it adopts the file's masks, unless a sample shows that its records have other keys. While one copy speaks against a secret, and none is known to have it, no other copy adopts it. Restore the settings, or stop every process and delete the copies, which the flow then refills."
  },
  "order-not-kept": {
    ...RUN,
    severity: "warning",
    about:
      "The flow can reorder the records of a partition. In a compacted topic, a key can then end with an old value."
  },
  "timestamps-not-kept": {
    ...RUN,
    severity: "warning",
    about:
      "A target topic overwrites timestamps, or rejects some that its source topic accepts. A rejected record blocks its partition. Change the config on the target."
  },
  "timestamp-defaults-differ": {
    ...RUN,
    severity: "note",
    about:
      "By default, Kafka 4 rejects timestamps that are more than an hour ahead, and Kafka 3 accepts them. The flow does not sync that limit for this topic. If your producers write such timestamps, raise the target's limit, or such a record blocks its partition."
  },
  "two-way-groups": {
    ...RUN,
    severity: "warning",
    about:
      "Group offsets cannot be synced in a topic that is mirrored both ways, and the message says why. They are synced only if [two flows mirror it under one name](../guides/two-regions.md), exactly-once and without transforms, if no third flow writes to it, and if each may READ the other's offset map. Otherwise, reset its groups by timestamp after a failover. An offset that was synced earlier may skip records."
  },
  "topic-not-selected": {
    ...RUN,
    headline: () => "the file names a topic that the flow cannot mirror",
    remedy: "Correct the entry in topics, or grant the mirror's principal DESCRIBE on the topic",
    severity: "problem",
    about:
      "`topics` names a topic that is missing, denied to the mirror, internal or excluded by default, or it matches nothing at all. The flow runs, but `run --until-caught-up` and `verify` fail. Correct the entry, or grant DESCRIBE on the topic."
  },
  "pattern-unused": {
    ...RUN,
    severity: "warning",
    about:
      "An entry of `topics` or `topics.exclude` has no effect. Correct or remove it, unless it is meant for future topics."
  },
  "weak-durability": {
    ...RUN,
    severity: "warning",
    // After `reverse`, the flow writes the teams' own topics, which often have Kafka's default min.insync.replicas.
    about:
      "A topic that the flow writes can lose acknowledged records when a broker fails. The printed commands add replicas or change its configs. onceover itself corrects `min.insync.replicas` and `unclean.leader.election.enable` on an existing ledger topic, but on no other topic that already exists."
  }
} as const satisfies FindingDefinitions
