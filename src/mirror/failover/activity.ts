/** Determines from two readings whether the source's clients still run. Pure. */
import { aboutGroup, type Finding, makeFinding } from "../findings/finding.ts"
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
const findActiveGroups = (
  snapshot: TopicSnapshot,
  before: ClientActivity,
  now: ClientActivity
): ReadonlyArray<Finding> => {
  const { flow, pending, scope } = snapshot
  const topics = new Set(toNames(pending))
  const listCommits = ({ id, kind, positions }: ListedGroup): ReadonlyArray<string> =>
    (positions ?? []).filter(({ topic }) => kind === "consumer" && (topics.has(topic) || scope.groups.has(id)))
      .map(({ offset, partition, topic }) => JSON.stringify([id, topic, partition, offset]))
  const known = new Set(before.groups.flatMap(listCommits))
  return listAffectedGroups(snapshot, now.groups)
    .filter(({ exclusion }) => exclusion === null)
    .filter((group) => group.empty === false || listCommits(group).some((commit) => !known.has(commit)))
    .map(({ id }) =>
      makeFinding("consumers-active", aboutGroup(id), `group ${id} is still active on "${flow.source}"`, {
        remedies: [{ text: "Stop its consumers" }]
      })
    )
}

export const findActiveClients = (
  snapshot: TopicSnapshot,
  before: ClientActivity,
  now: ClientActivity
): ReadonlyArray<Finding> => [
  ...findActiveProducers(snapshot.flow.source, before.ends, now.ends),
  ...findActiveGroups(snapshot, before, now)
]

export const isActiveClient = ({ code }: Finding): boolean => code === "producers-active" || code === "consumers-active"
