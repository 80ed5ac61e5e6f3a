/** On which cluster the clients of each topic and group belong. Pure. */
import type { FailoverStatus, GroupLocation, TopicLocation } from "../../metrics/failoverStatus.ts"
import { readCommands } from "../../flow/state/flowCommands.ts"
import { hasPartner } from "../../flow/state/homes.ts"
import { toTopicState } from "../../flow/state/topicStates.ts"
import { knownOr } from "../../flow/findings/observed.ts"
import { listTopicsOf } from "./groupInventory.ts"
import type { FailoverSnapshot } from "./snapshot.ts"

export type ClientLocations = Pick<FailoverStatus, "groups" | "topics">

type LocatedSnapshot = Pick<FailoverSnapshot, "groups" | "inventory" | "pending" | "promoted" | "records">

const listStates = ({ inventory, pending, promoted }: LocatedSnapshot): ReadonlyMap<string, TopicLocation["state"]> =>
  new Map([
    ...[...pending.filter(({ onSource }) => onSource !== "deleted"), ...promoted]
      .map(({ source, state }) => [source, toTopicState(state)] as const),
    ...inventory.others.filter(({ kind, name }) => kind === "opposite" && inventory.heartbeats?.has(name) !== true)
      .map(({ name }) => [name, "reversed"] as const)
  ])

/** Leaves out the topics and groups that the file does not select. */
export const locateClients = (snapshot: LocatedSnapshot): ClientLocations => {
  const commands = readCommands(snapshot.records)
  const hasMoved = (group: string, topic: string): boolean =>
    commands.hasMoved(group, topic) || commands.findHome(group, topic)?.at === "target"
  const states = listStates(snapshot)
  const isMoved = (topic: string): boolean => states.get(topic) === "promoted" || states.get(topic) === "reversed"
  const readers = new Map<string, Array<string>>(states.keys().map((topic) => [topic, []]))
  const groups: Array<GroupLocation> = []
  for (const group of knownOr(snapshot.groups, null)?.groups ?? []) {
    const topics = [...listTopicsOf(group)].filter((topic) => states.has(topic)).sort()
    if (group.exclusion !== null || topics.length === 0) continue
    const remaining = topics.filter((topic) => !isMoved(topic) && !hasMoved(group.id, topic))
    groups.push({ group: group.id, moved: remaining.length === 0, topics })
    // Members on the source read there, wherever their offsets have moved.
    for (const topic of group.empty === false ? topics : remaining) readers.get(topic)?.push(group.id)
  }
  // The source leaves a hidden topic out of the groups' offsets, so only the synced offsets show who reads it.
  for (const { source, target } of snapshot.pending.filter(({ onSource }) => onSource === "hidden")) {
    const synced = knownOr(snapshot.groups, null)?.targetGroups ?? []
    readers.set(
      source,
      synced.filter((one) => one.exclusion === null && listTopicsOf(one).has(target)).map(({ id }) => id)
    )
  }
  const topics = [...states].sort(([a], [b]) => a < b ? -1 : 1)
    .map(([topic, state]) => ({
      topic,
      state,
      moved: isMoved(topic),
      readers: readers.get(topic) ?? [],
      ...hasPartner(snapshot.records, topic) && { isTwoWay: true }
    }))
  return { groups, topics }
}
