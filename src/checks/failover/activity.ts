/** Determines from two readings whether the source's clients still run. Pure. */
import { CATALOG } from "../../catalog/catalog.ts"
import { aboutGroup, aboutTopic, type Finding, makeFinding } from "../../flow/findings/finding.ts"
import { listAffectedGroups } from "./groupFindings.ts"
import type { ListedGroup } from "./groupInventory.ts"
import type { TopicSnapshot } from "./snapshot.ts"
import { findActiveProducers, type SourceEnds } from "./sourceEnds.ts"
import { toNames } from "./topicInventory.ts"

export interface ClientActivity {
  readonly ends: SourceEnds
  readonly groups: ReadonlyArray<ListedGroup>
}

/** A consumer that assigns its own partitions is no member, so a commit between the readings counts too. */
export const findActiveGroups = (
  alias: string,
  before: ReadonlyArray<ListedGroup>,
  now: ReadonlyArray<ListedGroup>
): ReadonlyArray<Finding> => {
  const listCommits = ({ id, kind, positions }: ListedGroup): ReadonlyArray<string> =>
    kind === "share"
      ? []
      : (positions ?? []).map(({ offset, partition, topic }) => JSON.stringify([id, topic, partition, offset]))
  const known = new Set(before.flatMap(listCommits))
  const remedies = [{ text: "Stop the consumers" }]
  return now.filter((group) => group.empty === false || listCommits(group).some((commit) => !known.has(commit)))
    .map(({ id }) =>
      makeFinding("consumers-active", aboutGroup(id), `group ${id} is still active on "${alias}"`, { remedies })
    )
}

export const keepOffsetsIn = (group: ListedGroup, topics: ReadonlySet<string>): ListedGroup => ({
  ...group,
  positions: group.positions?.filter(({ topic }) => topics.has(topic)) ?? null
})

/** The groups that move, with only those of their offsets that do. */
export const listMovingGroups = (
  snapshot: TopicSnapshot,
  groups: ReadonlyArray<ListedGroup>
): ReadonlyArray<ListedGroup> => {
  const topics = new Set(toNames(snapshot.pending))
  return listAffectedGroups(snapshot, groups).filter(({ exclusion }) => exclusion === null).map((group) =>
    snapshot.scope.groups.has(group.id) ? group : keepOffsetsIn(group, topics)
  )
}

export const findActiveClients = (
  snapshot: TopicSnapshot,
  before: ClientActivity,
  now: ClientActivity
): ReadonlyArray<Finding> => [
  ...findActiveProducers(snapshot.flow.source, before.ends, now.ends),
  ...findActiveGroups(snapshot.flow.source, before.groups, listMovingGroups(snapshot, now.groups))
]

/** A topic that appears after the drain has no copy, even if it is still empty. */
export const findNewTopics = (before: TopicSnapshot, now: TopicSnapshot): ReadonlyArray<Finding> =>
  [...new Set(toNames(now.pending)).difference(new Set(toNames(before.pending)))].map((topic) =>
    makeFinding("producers-active", aboutTopic(topic), `${topic} has just been created on "${now.flow.source}"`, {
      remedies: [{ text: "Stop the client that creates topics" }]
    })
  )

export const isActiveClient = ({ code }: Finding): boolean => CATALOG[code].kind === "active-client"
