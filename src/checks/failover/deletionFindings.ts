/** What users have deleted on the source, and applications would still find on the target. Pure. */
import { listFirst } from "../../util/text.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"
import { aboutGroup, aboutTopic, type Finding, IF_INTENDED, makeFinding } from "../../flow/findings/finding.ts"
import type { DeletedTopicCopy } from "../../offsets/deletedTopics.ts"
import type { GroupInventory, ListedGroup } from "./groupInventory.ts"
import { listMovingOffsets, type TopicSnapshot } from "./snapshot.ts"
import type { FlowTopic } from "./topicInventory.ts"
import { makeGroupCommand } from "../../flow/findings/adminCommand.ts"
import { readMovedGroups } from "../../flow/state/flowCommands.ts"

const reportDeletedRecords = (snapshot: TopicSnapshot, copy: DeletedTopicCopy): Finding => {
  const { flow } = snapshot
  const { source: topic, target } = copy
  const message =
    `${topic} was deleted and recreated on "${flow.source}", but ${target} on "${flow.target}" still has records of the deleted topic, which groups may read there`
  const text =
    `If this was an accident, keep that copy, and recover the records from it (docs/guides/recovery.md, "A topic was deleted")`
  return makeFinding("deleted-records-kept", aboutTopic(topic), message, { remedies: [{ text }] })
}

interface ExtraOffsets {
  /** On the target. */
  readonly topic: string
  /** Null if the group has no offset in the topic on the source. */
  readonly partitions: ReadonlyArray<number> | null
}

/** Where a group has offsets on the target, and none on the source. `sources` is by target topic. */
const listExtraOffsets = (
  sources: ReadonlyMap<string, ReadonlyArray<FlowTopic>>,
  onTarget: ListedGroup,
  onSource: ListedGroup | undefined
): ReadonlyArray<ExtraOffsets> => {
  const sourceOffsets = Map.groupBy(onSource?.positions ?? [], ({ topic }) => topic)
  const targetOffsets = Map.groupBy(onTarget.positions ?? [], ({ topic }) => topic)
  return [...targetOffsets.keys()].sort().flatMap((topic): ReadonlyArray<ExtraOffsets> => {
    const origins = sources.get(topic) ?? []
    const read = new Set(origins.flatMap(({ source }) => sourceOffsets.get(source) ?? []).map((at) => at.partition))
    if (read.size === 0) return [{ topic, partitions: null }]
    const partitions = (targetOffsets.get(topic) ?? [])
      .filter(({ offset, partition }) => offset > 0 && !read.has(partition))
      .map(({ partition }) => partition)
      .filter((partition) => origins.some((origin) => partition < origin.partitions))
    return partitions.length === 0 ? [] : [{ topic, partitions: partitions.sort((a, b) => a - b) }]
  })
}

/** A group that runs on the target, or was moved there, has offsets of its own. */
const findOffsetsOnTarget = (snapshot: TopicSnapshot, inventory: GroupInventory): ReadonlyArray<Finding> => {
  const { flow, inventory: { topics }, records } = snapshot
  const moving = listMovingOffsets(snapshot)
  const moved = readMovedGroups(records)
  const onSource = new Map(inventory.groups.map((group) => [group.id, group]))
  const sources = Map.groupBy(topics, ({ target }) => target)
  const report = (group: ListedGroup): ReadonlyArray<Finding> => {
    const { id, kind } = group
    const there = onSource.get(id)
    if (group.exclusion !== null || group.empty === false || moved.has(id) || there?.positions === null) return []
    const covered = moving.groups.has(id) ? moving.groupTopics : moving.topics
    const extra = listExtraOffsets(sources, group, there)
      .filter(({ topic }) => sources.get(topic)?.every(({ source }) => covered.has(source)))
    if (extra.length === 0) return []
    const names = extra.flatMap(({ partitions, topic }) => partitions?.map((n) => partitionName(topic, n)) ?? [topic])
    const what = `group ${id} has offsets in ${listFirst(names)} on "${flow.target}"`
    const effect = "It would resume at them, and not at its auto.offset.reset"
    // A share group's offsets can be deleted only for a whole topic. The promotion commits the others again.
    const topic = extra.map((one) =>
      kind === "share" || one.partitions === null ? one.topic : `${one.topic}:${one.partitions.join()}`
    )
    const command = makeGroupCommand(kind, inventory.targetAddress, { "delete-offsets": true, group: id, topic })
    // A deleted topic or a restore takes the source's offsets along, and only these show which lost records the group has read.
    // A flow that is new, or has lost its control topic, knows of no such accident, so keeping them always comes first.
    const keep = {
      text:
        `If "${flow.source}" has lost them, as with a deleted topic or a restore, keep them, so that the group resumes where it was`
    }
    if (there === undefined) {
      const message =
        `${what}, but "${flow.source}" has no such group, or the mirror may not DESCRIBE it there. ${effect}, so it may skip records`
      const remedies = [
        keep,
        { text: `${IF_INTENDED}, to let the group start over on "${flow.target}" too`, command },
        { text: `If its application consumes only on "${flow.target}", add the group to groups.exclude` }
      ]
      return [makeFinding("group-only-on-target", aboutGroup(id), message, { remedies })]
    }
    return [makeFinding("offsets-only-on-target", aboutGroup(id), `${what}, but none on "${flow.source}". ${effect}`, {
      remedies: [keep, {
        text: `${IF_INTENDED}, to remove them on "${flow.target}" too`,
        command
      }]
    })]
  }
  return inventory.targetGroups.filter(({ id }) => !inventory.targetApplications.has(id)).flatMap(report)
}

export const assessDeletions = (snapshot: TopicSnapshot, inventory: GroupInventory): ReadonlyArray<Finding> => [
  ...inventory.deletedTopicCopies.map((copy) => reportDeletedRecords(snapshot, copy)),
  ...findOffsetsOnTarget(snapshot, inventory)
]
