/**
 * Finds what would make a group behave differently on the target, although its offsets are right: it has other configs there, or it
 * gets records that were purged on the source.
 */
import { Effect } from "effect"
import type { ResolvedFlow } from "../../config/types.ts"
import { makeAdminCommand, makeGroupCommand } from "../../flow/findings/adminCommand.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { aboutFlow, aboutGroup, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { inOrder, toSteps } from "../../flow/findings/remedy.ts"
import { describeGroupConfigs, GROUP_OVERRIDE, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import type { Group } from "../../kafka/admin/groups.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import { partitionNameOf } from "../../kafka/wire/partitionName.ts"
import type { StoredGap } from "../../flow/state/storedGaps.ts"
import { listTruncations } from "../../integrity/differences/onlyCopies.ts"
import { type ExpiryQuery, readExpiry } from "../../integrity/differences/expiry.ts"
import { judgeDifference } from "../../integrity/differences/judge.ts"
import { readRetentions, UNLIMITED } from "../../integrity/differences/retention.ts"
import { between } from "../../util/offsetRanges.ts"
import type { AssessedOffset, DeletedUnread } from "../../sync/groups/groupPass.ts"
import { pluralize } from "../../util/plural.ts"
import { sum } from "../../util/sum.ts"
import { listFirst } from "../../util/text.ts"

type PurgedOffset = AssessedOffset & { readonly deletedUnread: DeletedUnread }

interface GroupConfigDifference {
  readonly name: string
  readonly source: string
  /** Null if the target's version lacks the config. */
  readonly target: string | null
}

export interface GroupDifferences {
  readonly purged: ReadonlyArray<PurgedOffset>
  /** By group id. */
  readonly configs: ReadonlyMap<string, ReadonlyArray<GroupConfigDifference>>
  /** The groups whose configs could not be compared. */
  readonly uncompared: ReadonlyArray<string>
}

interface BothClusters {
  readonly source: Cluster
  readonly target: Cluster
}

/** Each cluster applies a retention at its own time, so the records that it has given up on are no difference. */
const readPurged = Effect.fnUntraced(function*({ source, target }: BothClusters, all: ReadonlyArray<AssessedOffset>) {
  const offsets = all.filter((one): one is PurgedOffset => one.deletedUnread !== undefined)
  const findRetention = yield* readRetentions(source, offsets.map(({ topic }) => topic))
  const toQuery = ({ deletedUnread, targetPartition, targetTopic, topic }: PurgedOffset): ExpiryQuery => ({
    at: { topic: targetTopic, topicId: deletedUnread.targetId, partition: targetPartition },
    limit: { retentionMs: (findRetention(topic) ?? UNLIMITED).ms },
    end: deletedUnread.targetOffset
  })
  const findExpiry = yield* readExpiry(target, offsets.map(toQuery))
  return offsets.filter((offset) => {
    const onlyOnCopy = between(0, offset.deletedUnread.targetOffset)
    return judgeDifference({ onlyOnCopy }, { onCopy: findExpiry(toQuery(offset)) }).onlyOnCopy.kept.length > 0
  })
})

/** Exactly-once needs this value on the target, whatever the source has. */
const isRequiredOnTarget = ({ name, target }: GroupConfigDifference): boolean =>
  name === "share.isolation.level" && target === "read_committed"

/** The topic that gets the records which a share group rejects. Empty for none. */
const isDeadLetterTopic = ({ name, source }: GroupConfigDifference): boolean =>
  name === "errors.deadletterqueue.topic.name" && source !== ""

/** Compares the configs that the source's groups override. A classic group has none. */
const readConfigs = Effect.fnUntraced(function*({ source, target }: BothClusters, all: ReadonlyArray<Group>) {
  const groups = all.filter(({ isClassic }) => !isClassic)
  const onSource = yield* describeGroupConfigs(source, groups.map(({ id }) => id))
  const overriding = [...onSource]
    .map(([id, configs]) =>
      [id, valuesOf(configs.filter(({ configSource }) => configSource === GROUP_OVERRIDE))] as const
    )
    .filter(([, overrides]) => overrides.size > 0)
  const onTarget = yield* describeGroupConfigs(target, overriding.map(([id]) => id))
  const configs = new Map<string, ReadonlyArray<GroupConfigDifference>>()
  // The mirror is granted DESCRIBE_CONFIGS only where there may be share groups, and only their configs decide what is read.
  const uncompared = groups.filter(({ id, kind }) => kind === "share" && !onSource.has(id)).map(({ id }) => id)
  for (const [id, overrides] of overriding) {
    const described = onTarget.get(id)
    if (described === undefined) {
      uncompared.push(id)
      continue
    }
    const values = valuesOf(described)
    const differences = [...overrides].map(([name, value]) => ({
      name,
      source: value,
      target: values.get(name) ?? null
    }))
      .filter((one) =>
        (one.target !== null || isDeadLetterTopic(one)) && one.source !== one.target && !isRequiredOnTarget(one)
      )
    if (differences.length > 0) configs.set(id, differences)
  }
  return { configs, uncompared }
})

/** `groups` are the source's, and `offsets` are those that move. */
export const readGroupDifferences = Effect.fnUntraced(
  function*(clusters: BothClusters, groups: ReadonlyArray<Group>, offsets: ReadonlyArray<AssessedOffset>) {
    const moving = new Set(offsets.map(({ group }) => group))
    const differences: GroupDifferences = {
      purged: yield* readPurged(clusters, offsets),
      ...yield* readConfigs(clusters, groups.filter(({ id }) => moving.has(id)))
    }
    return differences
  }
)

/** On the target, the records that the source has lost in a truncation lie before the copies of those that have reused their offsets. */
const mayPrecedeLostRecords = (
  truncations: ReadonlyArray<StoredGap>,
  { partition, position, topic }: PurgedOffset
): boolean => truncations.some((gap) => gap.topic === topic && gap.partition === partition && (position ?? 0) < gap.to)

const reportPurged = (
  { source, target }: ResolvedFlow,
  address: ClusterAddress,
  group: string,
  offsets: ReadonlyArray<PurgedOffset>,
  truncations: ReadonlyArray<StoredGap>
): Finding => {
  const records = sum(offsets.map(({ deletedUnread }) => deletedUnread.records))
  const what = `${pluralize(records, "record")} of ${listFirst(offsets.map(partitionNameOf))}`
  const message =
    `group ${group} would read ${what} on "${target}" that "${source}" has deleted before the group read them`
  const resets = offsets.map(({ deletedUnread, kind, targetPartition, targetTopic }) =>
    makeGroupCommand(kind, address, {
      "reset-offsets": true,
      group,
      topic: `${targetTopic}:${targetPartition}`,
      "to-offset": deletedUnread.targetOffset,
      execute: true
    })
  )
  const move = toSteps(`To move it past them while it has no members on "${target}"`, resets)
  const truncated = offsets.filter((offset) => mayPrecedeLostRecords(truncations, offset)).map(partitionNameOf)
  if (truncated.length === 0) {
    return makeFinding("group-reads-deleted", aboutGroup(group), message, { records, remedies: move })
  }
  // The warning is part of the message, because a forced promotion repeats only the remedies that have a command.
  const where = listFirst(truncated)
  const warning =
    `Moving it may also skip the records that "${source}" has lost in the truncation of ${where}, which only "${target}" has`
  const remedies = [{ text: "Leave the group where it is if it needs the lost records" }, ...move]
  return makeFinding("group-reads-deleted", aboutGroup(group), `${message}. ${warning}`, { records, remedies })
}

const reportConfigs = (
  flow: ResolvedFlow,
  address: ClusterAddress,
  group: string,
  configs: ReadonlyArray<GroupConfigDifference>
): Finding => {
  const deadLetters = configs.find(isDeadLetterTopic)
  const what = listFirst(
    configs.map(({ name, source, target }) => `${name} is ${target || "empty"}, not ${source}`),
    3,
    "; "
  )
  const message = `group ${group} has other configs on "${flow.target}" than on "${flow.source}": ${what}`
  const command = makeAdminCommand("kafka-configs.sh", address, {
    alter: true,
    "entity-type": "groups",
    "entity-name": group,
    // The tool splits at the commas outside brackets.
    "add-config": configs.map(({ name, source }) => `${name}=${source.includes(",") ? `[${source}]` : source}`).join()
  })
  if (deadLetters === undefined) {
    return makeFinding("group-config-differs", aboutGroup(group), message, {
      remedies: [{ text: "To copy them", command }]
    })
  }
  const prepare = deadLetters.target === null
    ? `Upgrade "${flow.target}" to a version that has dead-letter topics for share groups`
    : `Make sure that "${flow.target}" has the topic ${deadLetters.source}, with its configs on "${flow.source}"`
  const harm = `After a failover, the records that it rejects would not reach the topic ${deadLetters.source}`
  return makeFinding("group-dead-letters-differ", aboutGroup(group), `${message}. ${harm}`, {
    remedies: inOrder({ text: prepare }, { text: "To copy the group's configs", command })
  })
}

const findUncompared = (
  { name, source, target }: ResolvedFlow,
  groups: ReadonlyArray<string>
): ReadonlyArray<Finding> => {
  if (groups.length === 0) return []
  const message = `could not compare the configs of ${pluralize(groups.length, "group")}: ${listFirst(groups)}`
  const text = `Grant the mirror DESCRIBE_CONFIGS on the groups on "${source}" and "${target}"`
  return [makeFinding("group-configs-not-checked", aboutFlow(name), message, { remedies: [{ text }] })]
}

/** Pure. `address` is the target's. */
export const assessGroupDifferences = (
  { flow, records }: { readonly flow: ResolvedFlow; readonly records: ControlRecords },
  address: ClusterAddress,
  { configs, purged, uncompared }: GroupDifferences
): ReadonlyArray<Finding> => {
  const truncations = purged.length === 0 ? [] : listTruncations(records)
  return [
    ...[...Map.groupBy(purged, ({ group }) => group)].map(([id, offsets]) =>
      reportPurged(flow, address, id, offsets, truncations)
    ),
    ...[...configs].map(([id, differences]) => reportConfigs(flow, address, id, differences)),
    ...findUncompared(flow, uncompared)
  ]
}
