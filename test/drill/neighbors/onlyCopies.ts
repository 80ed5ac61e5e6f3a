/** Invariants 22 and 23. Like damage.ts, they compare the brokers' own state, and read no finding. */
import { settingOf } from "../../kit/embedded/model/settings.ts"
import type { ClusterState, Topic } from "../../kit/embedded/model/state.ts"
import { SIDES } from "../clusters.ts"
import { listValues } from "../oracle/violation.ts"
import { listMirrored, readValues, toLabel } from "./applications.ts"
import { opposite } from "./files.ts"
import type { Site } from "./site.ts"
import type { ClusterName, Mishap } from "./steps.ts"

/** The label of a cluster that was rebuilt with a new id. */
export const REBUILT = "rebuilt"

/** How long the broker keeps a record. Real applications repeat their keys, so compaction counts as a deletion. */
interface Retention {
  readonly ms: number
  readonly bytes: number
  readonly isCompacted: boolean
}

export interface OnlyCopy {
  readonly cluster: ClusterName
  readonly name: string
  readonly id: string
  /** The records that the primary has lost. */
  readonly records: ReadonlyArray<{ readonly value: string; readonly partition: number; readonly offset: number }>
  /** As people have left it. */
  readonly retention: Retention
}

/** Another team's flow that appends to a copy on west, or its group that reads one. */
export interface Sharer {
  readonly kind: "flow" | "group"
  readonly name: string
  readonly topic: string
}

const readRetention = (state: ClusterState, topic: string): Retention => {
  const read = (name: string): string => settingOf(state, "topic", topic, name)
  const readLimit = (name: string): number =>
    read("cleanup.policy").includes("delete") && Number(read(name)) >= 0 ? Number(read(name)) : Infinity
  return {
    ms: readLimit("retention.ms"),
    bytes: readLimit("retention.bytes"),
    isCompacted: read("cleanup.policy").includes("compact")
  }
}

const readTopic = (topic: Topic | undefined): ReadonlyArray<string> =>
  topic?.partitions.flatMap(({ log }) => readValues(log)) ?? []

/** Runs an accident, and from then on watches the standby's copies of the records that it has destroyed. */
export const loseRecords = (site: Site, accident: () => void): void => {
  const readPrimary = () =>
    new Set(listMirrored(site).flatMap((one) => readTopic(site.embedded[one.cluster].state.topics.get(one.topic))))
  site.change(() => {
    const before = readPrimary()
    accident()
    const after = readPrimary()
    const lost = before.difference(after)
    // A restore can bring back what an earlier accident has destroyed.
    const regained = after.difference(before)
    const earlier = site.onlyCopies.map((copy) => ({
      ...copy,
      records: copy.records.filter(({ value }) => !regained.has(value))
    }))
    const found = listMirrored(site).flatMap(({ cluster: primary, topic: name }): ReadonlyArray<OnlyCopy> => {
      const cluster = opposite(primary)
      const { state } = site.embedded[cluster]
      const copy = state.topics.get(name)
      const records = copy?.partitions.flatMap(({ index: partition, log }) =>
        log.batches.filter(({ base }) => base >= log.startOffset).flatMap((batch) =>
          readValues({ ...log, batches: [batch] }).map((value) => ({ value, partition, offset: batch.base }))
        )
      ).filter(({ value }) => lost.has(value))
      return copy && records ? [{ cluster, name, id: copy.id, records, retention: readRetention(state, name) }] : []
    })
    site.onlyCopies = [...earlier, ...found]
  })
}

/** The copy as it is now. */
const readCopy = (site: Site, copy: OnlyCopy): OnlyCopy => {
  const { state } = site.embedded[copy.cluster]
  const { partitions = [] } = state.topicsById.get(copy.id) ?? {}
  const records = copy.records.filter(({ offset, partition }) => {
    const log = partitions[partition]?.log
    return log !== undefined && log.startOffset <= offset && offset < log.endOffset
  })
  return { ...copy, records, retention: readRetention(state, copy.name) }
}

/** Call it after people have changed topics of their own accord. */
export const refreshOnlyCopies = (site: Site): ReadonlyArray<OnlyCopy> =>
  site.onlyCopies.map((copy) => readCopy(site, copy)).filter(({ records }) => records.length > 0)

/** `sync.topic.deletes` is the operator's order to delete the copy of a topic that someone has deleted. */
const isDeletionOrdered = ({ embedded, mishaps, scene }: Site, { cluster, name }: OnlyCopy): boolean =>
  scene.settings["sync.topic.deletes"] === true && !embedded[opposite(cluster)].state.topics.has(name) &&
  mishaps.some((one) => one.do === "loseTopic" && one.topic === name)

const findThreat = (site: Site, before: OnlyCopy): string | null => {
  const { records, retention } = readCopy(site, before)
  if (records.length < before.records.length) return isDeletionOrdered(site, before) ? null : "are deleted"
  if (retention.ms < before.retention.ms) return `expire after ${retention.ms} ms, not ${before.retention.ms}`
  if (retention.bytes < before.retention.bytes) return `expire past ${retention.bytes} bytes`
  return retention.isCompacted && !before.retention.isCompacted ? "will be compacted" : null
}

export const judgeOnlyCopies = (site: Site): void => {
  for (const copy of site.onlyCopies) {
    const threat = findThreat(site, copy)
    if (threat === null) continue
    const detail = `${copy.name} on ${copy.cluster}: ${listValues(copy.records)} ${threat}`
    site.fail({ invariant: 22, rule: `endangered an only copy after ${site.lastCause}`, detail })
  }
}

export const judgeSharedCopies = (site: Site): void => {
  for (const [id, { kind, name, topic }] of site.sharers) {
    // A group does not outweigh the operator's sync.topic.deletes.
    if (kind === "flow" && !site.embedded.west.state.topicsById.has(id)) failSharedDeletion(site, topic, name)
  }
}

/** A copy that another team uses must not be deleted, whether or not the flow could find out about that. */
export const failSharedDeletion = (site: Site, topic: string, user: string): void =>
  site.fail({
    invariant: site.hidesControl ? 23 : 19,
    rule: `deleted a shared copy after ${site.lastCause}`,
    detail: `${user} uses ${topic}`
  })

/** After any other mishap, the flow may be a new one, may have lost its memory, or may have been told to go on. */
const keepsMemory = (mishap: Mishap): boolean =>
  mishap.do === "edit" ? mishap.what === "readNorth" : ["loseCluster", "loseTopic", "hideControl"].includes(mishap.do)

/** A copy of east's records gets no records of a cluster that was mistaken for the primary, or has replaced it. */
export const judgeOrigins = (site: Site): void => {
  if (site.hasConsented || !site.mishaps.every(keepsMemory)) return
  for (const { cluster, topic } of listMirrored(site)) {
    const { clusterId, topics } = site.embedded[opposite(cluster)].state
    const values = readTopic(topics.get(topic))
    const foreign = values.filter((value) => value.startsWith(`north-${topic}`) || value.startsWith(REBUILT))
    const hasOwn = SIDES.some((side) => values[0]?.startsWith(side))
    if (foreign.length === 0 || !hasOwn || toLabel(clusterId) === REBUILT) continue
    const detail = `${topic} on ${opposite(cluster)} has ${listValues(foreign.map((value) => ({ value })))}`
    site.fail({ invariant: 22, rule: `mirrored another cluster after ${site.lastCause}`, detail })
  }
}
