/**
 * What a cluster has on its disks: topics with their logs and leader epochs, configs, group offsets, share state and transactions.
 * A restore takes all of it back together. The cluster id and the topic ids stay, so clients see the same cluster.
 *
 * Unlike in Kafka, producer ids and ACLs do not go back, a restored group has no members, and a transaction that the backup has
 * open is aborted at once.
 */
import type { Group } from "./group.ts"
import { tryMarker } from "./markers.ts"
import type { ShareGroup } from "./shareGroup.ts"
import type { ClusterState, Topic } from "./state.ts"
import type { Transaction } from "./transaction.ts"
import { abortByCoordinator } from "./transactions.ts"

export type Backup = Pick<ClusterState, "groups" | "settings" | "shareGroups" | "topics" | "transactions">

const mapValues = <A>(map: ReadonlyMap<string, A>, copy: (value: A) => A): Map<string, A> =>
  new Map([...map].map(([key, value]) => [key, copy(value)]))

/** The batches are shared, because they never change. */
const copyTopic = (topic: Topic): Topic => ({
  ...topic,
  partitions: topic.partitions.map(({ log: { batches, ...log }, ...partition }) => ({
    ...partition,
    log: { ...structuredClone(log), batches: [...batches] }
  }))
})

const copyGroup = ({ consumers, ...group }: Group): Group => ({
  ...structuredClone({ ...group, phase: "Empty", leader: "", members: new Map(), pendingIds: new Set() }),
  ...consumers && { consumers: { epoch: consumers.epoch, owners: new Map(), members: new Map() } }
})

const copyShareGroup = (group: ShareGroup): ShareGroup => structuredClone({ ...group, members: new Map() })

const copyDisks = ({ groups, settings, shareGroups, topics, transactions }: Backup): Backup => ({
  topics: mapValues(topics, copyTopic),
  groups: mapValues(groups, copyGroup),
  shareGroups: mapValues(shareGroups, copyShareGroup),
  settings: structuredClone(settings),
  transactions: structuredClone(transactions)
})

/** Call while the partitions have leaders, so that no transaction is between its decision and its markers in the backup. */
export const writePendingMarkers = (state: ClusterState, nowMs: number): void => {
  for (const marker of [...state.markers]) tryMarker(state, marker, nowMs)
}

export const takeBackup = (state: ClusterState): Backup => copyDisks(state)

export const takeEmptyBackup = ({ settings }: ClusterState): Backup => ({
  topics: new Map(),
  groups: new Map(),
  shareGroups: new Map(),
  transactions: new Map(),
  settings: new Map(settings.entries().filter(([resource]) => resource === "broker:"))
})

const refill = <A>(map: Map<string, A>, entries: Iterable<readonly [string, A]>): void => {
  map.clear()
  for (const [key, value] of entries) map.set(key, value)
}

const isOpen = ({ phase }: Transaction): boolean => phase === "Ongoing"

/** Call while no broker runs. The backup can be restored again. */
export const restoreBackup = (state: ClusterState, backup: Backup, nowMs: number): void => {
  const disks = copyDisks(backup)
  // The timeouts of the lost transactions must not write markers into the restored logs.
  for (const transaction of state.transactions.values()) transaction.serial++
  state.markers.clear()
  refill(state.topics, disks.topics)
  refill(state.topicsById, disks.topics.values().map((topic) => [topic.id, topic]))
  refill(state.groups, disks.groups)
  refill(state.shareGroups, disks.shareGroups)
  refill(state.settings, disks.settings)
  refill(state.transactions, disks.transactions)
  for (const transaction of state.transactions.values().filter(isOpen)) abortByCoordinator(state, transaction, nowMs)
}
