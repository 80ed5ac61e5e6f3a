/** The findings with which `check` predicts what `run` would meet, apart from those of the guards. */
import type { FindingDefinitions } from "../definition.ts"
import { RUN } from "../kinds.ts"

export const CHECK_FINDINGS = {
  "flow-unsupported": {
    ...RUN,
    severity: "problem",
    about:
      "The clusters do not offer the delivery guarantee, the group protocol or the transaction timeout that the flow asks for, or an API that it needs. The message says what is missing."
  },
  "coordinator-unavailable": {
    ...RUN,
    severity: "problem",
    about:
      "The brokers respond, but cannot run a group, transaction or share coordinator that the flow needs, so it does not start. The coordinator's internal topic requires more replicas than the cluster can give it, as Kafka's defaults do on one or two brokers. Change the broker config that the message names."
  },
  "guarantee-lowered": {
    ...RUN,
    severity: "risk",
    headline: () => "the flow runs at-least-once instead of exactly-once",
    about: "The flow runs, or would run, with a weaker delivery guarantee than it asks for. The message says why."
  },
  "acl-missing": {
    ...RUN,
    severity: "problem",
    about:
      "onceover's principal lacks an ACL without which the flow cannot run. `check --print-acls` prints every grant."
  },
  "ledger-at-risk": {
    ...RUN,
    severity: "risk",
    about:
      "The flow would run, but something about its ledger could cause duplicates or a stall. The message says what to change."
  },
  "share-mode-unsafe": {
    ...RUN,
    severity: "problem",
    about:
      "In share mode, the flow could mirror aborted records because it cannot confirm `read_committed` for its group, or could lose records because it has no ledger and lacks its offset map or control topic. Follow the message, or set `group.protocol: consumer`. A file that asks for `read_uncommitted` needs no such confirmation."
  },
  "group-config-not-set": {
    ...RUN,
    severity: "risk",
    about:
      "onceover cannot set a config of its share group. Grant the ACL, or set the config yourself. Without ALTER_CONFIGS on its group, the flow cannot set where it starts in topics that are created later."
  },
  "share-group-slows": {
    ...RUN,
    severity: "note",
    about:
      "An application's share group has yet to read a backlog, so the flow mirrors those records in small batches and transactions. That is slower, and ends with the backlog. If the group will never read the copies, add it to `groups.exclude`, which also ends the sync of its offsets.\n\nA share group locks whole batches, and has 2,000 record locks for each partition by default. A lane therefore merges batches only up to 100 records, and puts at most 900 records into each target partition in one transaction. Larger batches would make workers lose their locks, and a longer run of aborted records could [stall the group](#share-group-stalls). Each process checks for share groups every 30 seconds, and misses those that an ACL hides, so a group [can still meet larger batches](guarantees.md#small-batches-for-share-groups)."
  },
  "advertised-address": {
    ...RUN,
    severity: "risk",
    about:
      "A broker does not respond at the address that it advertises. The bootstrap address may still work, and an advertised one may even lead to the other cluster. If it is running, correct its `advertised.listeners`."
  },
  "same-cluster": {
    ...RUN,
    severity: "risk",
    about: "The source and the target report the same cluster id. Check both addresses."
  },
  "other-processes": {
    ...RUN,
    severity: "risk",
    headline: () => "another process runs the flow with different settings",
    remedy: "Give every process of the flow the same file, and restart it or send it SIGHUP",
    about: "Another process runs this flow with different settings. That is normal only during a rolling change."
  },
  "source-recreated": {
    ...RUN,
    severity: "risk",
    about:
      "A source topic was deleted and recreated. `on.topic.recreated` decides whether the flow mirrors the new one. If another flow has refilled it, the topic waits instead of being duplicated."
  },
  "topic-left-out": {
    ...RUN,
    severity: "risk",
    about: "The flow does not mirror a topic that `topics` matches. The message says why."
  },
  "topic-not-creatable": {
    ...RUN,
    severity: "problem",
    about:
      "The target rejects a topic of the flow, or its dead-letter topic. Rename or exclude the topic, or fix what the broker reports."
  },
  "target-too-narrow": {
    ...RUN,
    severity: "problem",
    about:
      "A target topic has fewer partitions than its source topic, and the flow cannot add any, because others use the topic or the target rejects that. The source partitions without a target partition would be blocked. Add the partitions yourself, or mirror to another topic."
  },
  "config-left-out": {
    ...RUN,
    severity: "risk",
    about:
      "The target rejects a config of a source topic, or would store another value. The flow creates the copy all the same, which may then keep or accept fewer records than its source."
  },
  "topic-unavailable": {
    ...RUN,
    severity: "risk",
    follows: ["source", "target"],
    about: "The flow could not create, read or write a topic now. It would mirror the other topics, and keep trying."
  },
  "protection-incomplete": {
    ...RUN,
    severity: "risk",
    headline: ({ target }) => `access to a topic on "${target}" is wider or narrower than on the source`,
    about:
      "On [a target that is open by default](mirrored.md#a-target-that-is-open-by-default), more or fewer principals could use a topic of the flow than the source allows. The message says why, and what to do.\n\n**A topic cannot be closed** if the mirror may not create the ACL, or if [its principal](mirrored.md#the-mirrors-principal) is unknown. A new copy then gets no records, and a flow that would have to create its dead-letter topic does not start.\n\n**A topic may be closed without need.** If the mirror may not list the source's ACLs, every topic counts as protected. Brokers reveal that `allow.everyone.if.no.acl.found` is set, but not its value, so a mirror that is a super user assumes `true`. A mirror with ALL on every topic and group needs DESCRIBE on the cluster, to distinguish its grants from an open cluster.\n\n**A topic stays closed** until its sources are proven to be open. Every topic looks open to a super user, so that needs a source that denies the mirror something. Otherwise `check` prints the command that opens the topic. It also stays closed if one of its sources was deleted, another flow writes to it, or you have added an ACL."
  },
  "nothing-to-mirror": {
    ...RUN,
    severity: "risk",
    about: "The flow is disabled, or no source topic matches it."
  },
  "takeover-incomplete": {
    ...RUN,
    severity: "risk",
    about:
      "MirrorMaker 2's offsets cannot be imported just as they are. The message says what the flow would do instead. If a transform has changed the copies, or without READ on the target topics, onceover cannot compare the records to find where a killed MirrorMaker stopped, and may write duplicates. If it can compare them and finds no match, it refuses to start. If MirrorMaker ran with `auto.offset.reset=latest` and has stored no offset, onceover starts the partitions without copies at the time of the earliest copy in any topic. If it recognizes no copy, it refuses to start until you set `topic.start`."
  },
  "client-setting": {
    ...RUN,
    severity: "risk",
    about: "A client setting is valid, but does not suit this cluster or group protocol."
  },
  "dead-letters-unmasked": {
    ...RUN,
    severity: "risk",
    about:
      "The flow has `errors.deadletterqueue.content: record`, so if a transform fails, the original record goes to the dead-letter topic. To keep its payload off the target, remove that setting."
  },
  "mask-hides-nothing": {
    ...RUN,
    severity: "problem",
    precedence: 4,
    explains: ["partition-blocked", "partition-stalled"],
    headline: ({ topics }) => `a mask would hide nothing in ${topics}`,
    about:
      "The flow masks, and does not mirror a topic of which the file does not say what may leave. No mask selects the topic, no entry of a mask's `topics` names it, two patterns there match it, or two masks would change its keys in different ways. The remedies have the lines to add. A `MaskJson` with `fields` also holds a topic until one of those fields has occurred there. It tries the topic's oldest and newest 10,000 records, and then new ones. It stores the first match, so a field may be optional. See [what may leave](transforms.md#what-may-leave)."
  },
  "transform-fails": {
    ...RUN,
    severity: "problem",
    about:
      "A mask or a predicate has failed on every record of a topic that `check` gave it, up to 100 at each end of the topic's longest partition. Or the flow has yet to mirror one whose [key the mask does not cover](transforms.md#keys). The message has the first error, which never quotes a record. The flow would mirror its other topics. Correct the mask, or give the topic an [entry of its own](transforms.md#many-topics)."
  },
  "transform-fails-on-some": {
    ...RUN,
    severity: "risk",
    about:
      "A mask or a predicate has failed on some of the records that `check` gave it, and that the flow has yet to mirror. The flow's settings decide [what happens to such a record](transforms.md#failures)."
  },
  "mask-type-doubtful": {
    ...RUN,
    severity: "risk",
    about:
      "The types of the records that `check` has tried suggest that a masked copy will be hard to use. Either two hashed fields have the same name or value but types whose [hashes do not join](transforms.md#blanks-and-hashes), or a masked field has a named type whose valid values onceover does not know. It stops nothing. The blank of such a type is null if the schema allows that, and otherwise the field's default. If it has neither, or is hashed, it is masked as its underlying type, which its reader may reject."
  },
  "mask-path-unmatched": {
    ...RUN,
    severity: "risk",
    headline: () => "a mask does not match the records",
    about:
      "A mask matches nothing in a topic's recent records, or one of its paths has stopped matching there or matches in no topic. With `fields`, the field may be reaching the target unmasked. With `keep`, it is masked too. If the field of a `FieldMatches` is in no record, a filter drops all of them or none. Correct the path, or exempt the topic with a predicate. If data has leaked, [replace the copy](../guides/operating.md#replace-a-damaged-copy). `check` and the running flow report this, and it stops nothing."
  },
  "schemas-unusable": {
    ...RUN,
    severity: "problem",
    explains: ["partition-blocked"],
    precedence: 4,
    headline: ({ target }) => `schemas cannot be copied to "${target}"`,
    about: "The flow could not use a schema registry in the way that `schemas.mode` requires."
  },
  "schema-not-copied": {
    ...RUN,
    severity: "risk",
    headline: ({ target }) => `consumers on "${target}" may be unable to decode some records`,
    about: "A schema could not be copied or checked, so consumers on the target may be unable to decode some records."
  },
  "equal-offsets-blocked": {
    ...RUN,
    severity: "problem",
    about:
      "With `offsets: equal`, the flow could not write a partition's records at their source offsets. If the source topic is compacted, or its producers use transactions, mirror it in another flow, without `offsets: equal`. If another producer has written to the target partition, stop it. Or the source has deleted records before they were mirrored, recreated the topic, or truncated its log. In those cases, and after another producer's write, **the target topic may be [the only copy](mirrored.md#when-the-target-has-the-only-copy) of some records.** To keep it, add the topic to `topics.exclude`. To start over, save those records and delete the target topic. The flow then refills it with what the source has now.\n\nonceover detects two cases only after it has written a record at a wrong offset, and blocks the partition until you delete the target topic. Another producer has written less than a second before the flow did. Or a batch has arrived late, for example from a frozen process, and the broker had no state for the flow's producer, because the partition was empty or its [records were old](#producer-id-expires)."
  },
  "producer-id-expires": {
    ...RUN,
    severity: "risk",
    about:
      "With `offsets: equal`, records that are older than the target's `producer.id.expiration.ms` are written slowly, and a fault can block their partition. Raise that config with the printed command."
  },
  "old-backlog": {
    ...RUN,
    severity: "risk",
    about:
      "The flow has old records to mirror, and Kafka gives transaction markers the current time. On the target, their retention starts again, and a seek by time can land too early. For such a seek, [translate the source's offsets](mirrored.md#seeking-by-time)."
  },
  "read-committed-needed": {
    ...RUN,
    severity: "risk",
    about:
      "Consumers on the target need `isolation.level=read_committed`, or they also read the records of aborted transactions. onceover cannot see their settings, so `check` always says this. `promote` names the groups that have such records ahead of them. Unless the client ids of the source's groups rule it out, the finding also warns of [libraries that mishandle markers](guarantees.md#client-libraries)."
  }
} as const satisfies FindingDefinitions
