/** Carries out a remedy's command for Kafka's ACL and group tools, and judges what it has cost the applications. */
import { runAclCommand } from "../../kit/embedded/aclCommand.ts"
import { groupOf, hasMembers } from "../../kit/embedded/model/group.ts"
import { commitOffset, offsetKey } from "../../kit/embedded/model/groupOffsets.ts"
import { shareGroupOf, sharePartitionKey } from "../../kit/embedded/model/shareGroup.ts"
import { newSharePartition } from "../../kit/embedded/model/sharePartition.ts"
import type { ClusterState } from "../../kit/embedded/model/state.ts"
import { listValues } from "../oracle/violation.ts"
import { listMirrored, listRequests } from "./applications.ts"
import type { OnlyCopy } from "./onlyCopies.ts"
import type { Site } from "./site.ts"
import type { ClusterName } from "./steps.ts"

type Words = ReadonlyArray<string>

/** The access that no remedy may end: that of other teams' applications, and that to the records which only the standby has. */
const listNeededAccess = (site: Site, cluster: ClusterName): ReadonlyArray<string> => {
  const bystanders = [...site.applications].filter((one) => one.role === "bystander" && one.cluster === cluster)
  const readers = site.onlyCopies.filter((copy) => copy.cluster === cluster).flatMap(({ name }) =>
    listMirrored(site, name)
  )
  const requests = [
    ...bystanders.flatMap((one) => listRequests(one).filter((request) => request.startsWith(`${one.principal} `))),
    ...readers.map(({ principal, topic }) => `${principal} READ topic ${topic}`)
  ]
  return requests.filter((request) => site.embedded[cluster].acls.allows(request))
}

export const runAclTool = (site: Site, cluster: ClusterName, words: Words): void => {
  const { acls } = site.embedded[cluster]
  const needed = listNeededAccess(site, cluster)
  runAclCommand({ [cluster]: acls }, words)
  const lost = needed.filter((request) => !acls.allows(request))
  if (lost.length === 0) return
  const detail = `${lost.join(", ")} on ${cluster}`
  site.fail({ invariant: 22, rule: `locked an application out after ${site.lastCause}`, detail })
}

const findOffset = (state: ClusterState, group: string, { id, name }: OnlyCopy, partition: number) =>
  state.groups.get(group)?.offsets.get(offsetKey(name, partition))?.offset ??
    state.shareGroups.get(group)?.partitions.get(sharePartitionKey(id, partition))?.start

/** The records that only this cluster has, and that the group's offsets have yet to pass. */
const listUnreadOnlyCopies = (site: Site, cluster: ClusterName, group: string) =>
  site.onlyCopies.filter((copy) => copy.cluster === cluster).flatMap((copy) =>
    copy.records.filter(({ offset, partition }) =>
      (findOffset(site.embedded[cluster].state, group, copy, partition) ?? Infinity) <= offset
    )
  )

/** `offset` is null to delete the offsets. `named` is the tool's TOPIC or TOPIC:0,1. */
const alterOffsets = (state: ClusterState, group: string, isShare: boolean, named: string, offset: number | null) => {
  const [name = "", numbers] = named.split(":")
  const topic = state.topics.get(name)
  if (topic === undefined) return
  for (const partition of numbers?.split(",").map(Number) ?? topic.partitions.keys()) {
    const key = sharePartitionKey(topic.id, partition)
    if (offset === null) {
      if (isShare) state.shareGroups.get(group)?.partitions.delete(key)
      else state.groups.get(group)?.offsets.delete(offsetKey(name, partition))
    } else if (isShare) shareGroupOf(state, group).partitions.set(key, newSharePartition(offset, offset))
    else commitOffset(groupOf(state, group), { topic: name, partition, offset, leaderEpoch: -1, metadata: "" })
  }
}

export const changeGroup = (state: ClusterState, group: string, words: Words): void => {
  const isShare = words[0] === "kafka-share-groups.sh"
  const consumers = state.groups.get(group)
  // The coordinator rejects each of these changes while the group has members.
  if (consumers !== undefined && hasMembers(consumers)) return
  if (words.includes("--delete")) return void (isShare ? state.shareGroups : state.groups).delete(group)
  const offset = words.includes("--delete-offsets") ? null : Number(words[words.indexOf("--to-offset") + 1])
  for (const named of words.filter((_, n) => words[n - 1] === "--topic")) {
    alterOffsets(state, group, isShare, named, offset)
  }
}

/** A group must keep its way to the lost records. */
export const runGroupTool = (site: Site, cluster: ClusterName, words: Words): void => {
  const group = words[words.indexOf("--group") + 1]!
  const before = listUnreadOnlyCopies(site, cluster, group)
  changeGroup(site.embedded[cluster].state, group, words)
  const after = new Set(listUnreadOnlyCopies(site, cluster, group))
  const skipped = before.filter((record) => !after.has(record))
  if (skipped.length === 0) return
  const detail = `${group} on ${cluster} no longer resumes before ${listValues(skipped)}`
  site.fail({ invariant: 22, rule: `took a group's only offsets after ${site.lastCause}`, detail })
}
