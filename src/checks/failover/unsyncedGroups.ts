/** Without the source: the groups that did not have their translated offsets when group sync last compared them. Pure. */
import { makeGroupCommand } from "../../flow/findings/adminCommand.ts"
import type { ControlRecords } from "../../flow/control/recordKind.ts"
import { findStoredHome, findTwoWay } from "../../flow/state/homes.ts"
import { listTopics } from "../../util/plural.ts"
import { aboutFlow, aboutGroup, type Finding, makeFinding, type Remedy } from "../../flow/findings/finding.ts"
import { inOrder } from "../../flow/findings/remedy.ts"
import { readMovedGroups } from "../../flow/state/flowCommands.ts"
import { readStoredGroups } from "../../flow/state/groups.ts"
import type { GroupKind } from "../../kafka/admin/groupOffsets.ts"
import type { ClusterAddress } from "../../kafka/wire/clusterAddress.ts"
import { makeExclusion } from "./groupInventory.ts"
import { makeRewindCommand } from "./offsetFindings.ts"
import type { TopicSnapshot } from "./snapshot.ts"
import { toNames } from "./topicInventory.ts"

const KEEP_SECOND_INSTANCE: Remedy = {
  text: "If it is an application that runs on both clusters, leave its offsets as they are"
}

/** For a local group whose translated offsets are stored (sync/groups/withheldOffsets.ts). */
const adviseOnWithheld = ({ file, flow }: Pick<TopicSnapshot, "file" | "flow">, id: string): ReadonlyArray<Remedy> => [
  KEEP_SECOND_INSTANCE,
  {
    text: `Otherwise, to give it its last known offsets from "${flow.source}" before it starts`,
    command: makeRewindCommand(file, flow, id)
  }
]

export const findLastKnownAhead = (snapshot: TopicSnapshot): ReadonlyArray<Finding> => {
  const { flow, pending, records } = snapshot
  const topics = new Set(toNames(pending))
  const { listAhead, listWithheld } = readStoredGroups(records)
  const withheld = new Set(listWithheld().map(({ group }) => group))
  const stored = listAhead().filter(({ topic }) => topics.has(topic))
  return [...Map.groupBy(stored, ({ group }) => group)].map(([group, ofGroup]) => {
    const where = ofGroup.flatMap(({ offsets }) => offsets).map(([name, offset]) => `${name} from offset ${offset}`)
    const message =
      `at the last sync, group ${group} had later offsets on "${flow.target}" than on "${flow.source}", so it may skip records of ${
        where.join(", ")
      }`
    const text =
      `To skip none, reset it to those offsets on "${flow.target}" before it starts. It then repeats what it has read since it was first found ahead`
    const remedies = withheld.has(group) ? adviseOnWithheld(snapshot, group) : [{ text }]
    return makeFinding("group-ahead", aboutGroup(group), message, { remedies })
  })
}

/** A group whose translated offsets group sync has withheld. */
export interface UnsyncedGroup {
  readonly id: string
  /** Otherwise its id belongs to a group of another type on the target, unless it is `isTwoWay`. */
  readonly isLocal: boolean
  /** It was synced before the flow knew that its topic is mirrored both ways, and can no longer be. */
  readonly isTwoWay?: true
  /** Null if no translated offsets are stored, as by an earlier release. */
  readonly kind: GroupKind | null
  readonly reason: string
}

/** `targets` are the target topics that are promoted. */
export const listUnsyncedGroups = (
  { flow, records }: Pick<TopicSnapshot, "flow" | "records">,
  targets: ReadonlySet<string>
): ReadonlyArray<UnsyncedGroup> => {
  const stored = readStoredGroups(records)
  const verdicts = stored.listLocalVerdicts()
  const kinds = new Map<string, GroupKind | null>([
    ...[...verdicts].flatMap(([id, { topic }]) => targets.has(topic) ? [[id, null] as const] : []),
    ...stored.listWithheld().flatMap(({ group, kind, target }) => targets.has(target) ? [[group, kind] as const] : [])
  ])
  const [exclusionOf, moved] = [makeExclusion(flow.offsets), readMovedGroups(records)]
  const outdated = stored.listSynced().flatMap(({ group: id, target }) => {
    const obstacle = targets.has(target) ? findTwoWay(records, target)?.obstacle ?? null : null
    if (obstacle === null || findStoredHome(records, id, target) !== undefined) return []
    const reason =
      `its offsets in ${target} on "${flow.target}" may be past records that were produced there: ${obstacle}`
    return [{ id, isLocal: false, isTwoWay: true, kind: null, reason } as const]
  })
  const withheld = [...kinds].map(([id, kind]) => {
    const isLocal = verdicts.has(id)
    const reason = isLocal
      ? `the group has committed offsets of its own on "${flow.target}"`
      : `"${flow.target}" has a group of another type with this id`
    return { id, isLocal, kind, reason }
  })
  const byId = new Map([...withheld, ...outdated].map((group) => [group.id, group]))
  return [...byId.values()].filter(({ id }) => exclusionOf(id) === null && !moved.has(id))
}

/** The two-way topics in which no group was synced. The target may not even list those groups. */
export const findUnsyncedTopics = (
  flow: TopicSnapshot["flow"],
  records: ControlRecords,
  topics: ReadonlyArray<string>
): ReadonlyArray<Finding> =>
  [...Map.groupBy(topics, (topic) => findTwoWay(records, topic)?.obstacle ?? null)].flatMap(([obstacle, names]) => {
    if (obstacle === null) return []
    const message = `group offsets were not synced in ${
      listTopics(names)
    }, so a group may skip records on "${flow.target}": ${obstacle}`
    const remedies = [{
      text: `Before a group of "${flow.source}" starts, reset it to a time before the last record that it has read`
    }]
    return [makeFinding("groups-not-synced", aboutFlow(flow.name), message, { remedies })]
  })

export const reportUnsyncedGroup = (
  { file, flow }: Pick<TopicSnapshot, "file" | "flow">,
  address: ClusterAddress,
  { id, isLocal, isTwoWay, kind, reason }: UnsyncedGroup
): Finding => {
  const reset = { text: `Otherwise, before it starts, reset it to a time before its last commit on "${flow.source}"` }
  const ofLocal = kind === null ? [KEEP_SECOND_INSTANCE, reset] : adviseOnWithheld({ file, flow }, id)
  const ofOtherType = inOrder(
    {
      text: `If no application uses that group on "${flow.target}", to delete it there`,
      command: makeGroupCommand(kind === "share" ? "consumer" : "share", address, { delete: true, group: id })
    },
    {
      text: `Then, to give the group its last known offsets from "${flow.source}"`,
      command: makeRewindCommand(file, flow, id)
    }
  )
  const message = `group ${id} was not synced, so it may skip records or read them again: ${reason}`
  const byTime = [{ text: "Before it starts, reset it to a time before the last record that it has read" }]
  const remedies = isTwoWay === true ? byTime : isLocal ? ofLocal : ofOtherType
  return makeFinding("group-not-movable", aboutGroup(id), message, { remedies })
}
