/** What an application could notice if it moved to the standby now. It reads only the clusters. */
import { Effect } from "effect"
import type { Rec } from "../../../src/kafka/wire/batch/records.ts"
import { measureLog } from "../../kit/embedded/model/segments.ts"
import type { Group, TopicPartition } from "../client.ts"
import { describeRecord, findSent, readCommitted, readSent, type SentRecord } from "../healthy/records.ts"
import type { HealthySite } from "../healthy/site.ts"
import { isExactlyOnce, MINUTE_MS, type Role } from "../healthy/steps.ts"
import { listAssigned, readPositions } from "../healthy/teams.ts"
import { isLeftOut } from "../healthy/transforms.ts"
import { APPLICATION, STRAY } from "./harms.ts"

export type DifferenceKind =
  /** The standby lacks a record that no retention of the primary has ever given up on. */
  | "lost records"
  /** It lacks one that the primary keeps now, but which a retention or a purge may explain. */
  | "missing records"
  | "further records"
  /** A client has written them to the standby, in a flow whose offset map lists every copy exactly. */
  | "foreign records"
  | "other keys"
  | "a group that skips records"
  /** It has never been moved, and the primary has deleted none of its unread records, so nothing shows that it is abandoned. */
  | "a sound group that skips records"
  | "a group that reads further records"
  | "an application that is locked out"

export interface Difference {
  readonly kind: DifferenceKind
  /** A topic, by its name on east, or a group. */
  readonly subject: string
  readonly detail: string
}

/** No application relies on a record that is about to expire. */
const EXPIRY_MARGIN_MS = 2 * MINUTE_MS

const hasOutlived = (site: HealthySite, { original, sentAtMs }: SentRecord, retentionMs: number): boolean =>
  site.nowMs - (original.timestamp < 0 ? sentAtMs : Number(original.timestamp)) > retentionMs - EXPIRY_MARGIN_MS

const isWanted = (site: HealthySite, record: SentRecord): boolean =>
  !isLeftOut(site.transforms, String(record.original.key)) &&
  !hasOutlived(site, record, site.readRetentionMs("primary", record.topic))

const isCompacted = (site: HealthySite, topic: string): boolean =>
  site.readConfig("primary", topic, "cleanup.policy").includes("compact")

/** Empty if that cluster lacks the partition. */
const readLog = (site: HealthySite, role: Role, at: TopicPartition, from = 0): ReadonlyArray<Rec> =>
  site.listPartitions(role, at.topic).length > at.partition ? readCommitted(site.log(role, at), from) : []

const readOriginals = (site: HealthySite, role: Role, at: TopicPartition, from = 0): ReadonlySet<SentRecord> =>
  new Set(readLog(site, role, at, from).flatMap((record) => findSent(site, record) ?? []))

const isStray = ({ value }: Rec): boolean => value?.equals(STRAY) === true

const isAtSizeLimit = (site: HealthySite, at: TopicPartition): boolean => {
  const limit = Number(site.readConfig("standby", at.topic, "retention.bytes"))
  if (limit < 0 || readLog(site, "standby", at).length === 0) return false
  const log = site.log("standby", at)
  return measureLog(log) - log.deletedBytes >= limit
}

/**
 * A warning is enough for a record that has no timestamp, that a retention of the primary has given up on, that a cluster has deleted
 * while it was the primary, or that has outlived the retention which the operator has chosen for the standby, or its size limit.
 */
const isExplained = (site: HealthySite, record: SentRecord): boolean =>
  record.original.timestamp < 0 || hasOutlived(site, record, record.retentionMs) || record.deletedOn.has("primary") ||
  isAtSizeLimit(site, record) ||
  ("topic.settings.pinned" in site.scene.settings &&
    hasOutlived(site, record, site.readRetentionMs("standby", record.topic)))

const compareRecords = (site: HealthySite, at: TopicPartition): ReadonlyArray<Difference> => {
  const [onPrimary, onStandby] = [readOriginals(site, "primary", at), readOriginals(site, "standby", at)]
  const listOnly = (one: ReadonlySet<SentRecord>, other: ReadonlySet<SentRecord>) =>
    [...one.difference(other)].filter((record) => isWanted(site, record))
  const toDifference = (kind: DifferenceKind, detail: string): Difference => ({ kind, subject: at.topic, detail })
  const isRecent = ({ timestamp }: Rec): boolean =>
    site.nowMs - Number(timestamp) < site.readRetentionMs("primary", at.topic) - EXPIRY_MARGIN_MS
  const hasExactMap = isExactlyOnce(site.scene) && Object.keys(site.scene.budgets ?? {}).length === 0
  return [
    ...listOnly(onPrimary, onStandby).map((record) =>
      toDifference(isExplained(site, record) ? "missing records" : "lost records", describeRecord(record))
    ),
    ...listOnly(onStandby, onPrimary).map((record) => toDifference("further records", describeRecord(record))),
    ...readLog(site, "standby", at).filter((record) => isStray(record) && isRecent(record))
      .map(({ offset }) =>
        toDifference(hasExactMap ? "foreign records" : "further records", `a stray record at ${offset}`)
      )
  ]
}

/** By the key that its producer has sent. A deleted or expired key is absent. */
const readLastValues = (
  site: HealthySite,
  role: Role,
  at: TopicPartition
): ReadonlyMap<string, SentRecord | "stray"> => {
  const values = new Map<string, SentRecord | "stray">()
  for (const record of readLog(site, role, at)) {
    const sent = findSent(site, record)
    const key = String((sent?.original ?? record).key)
    if (isStray(record)) values.set(key, "stray")
    else if (sent !== undefined && record.value !== null && isWanted(site, sent)) values.set(key, sent)
    else values.delete(key)
  }
  return values
}

const compareKeys = (site: HealthySite, at: TopicPartition): ReadonlyArray<Difference> => {
  const [onPrimary, onStandby] = [readLastValues(site, "primary", at), readLastValues(site, "standby", at)]
  return [...new Set([...onPrimary.keys(), ...onStandby.keys()])].flatMap((key): ReadonlyArray<Difference> => {
    const [value, copy] = [onPrimary.get(key), onStandby.get(key)]
    if (value === copy) return []
    const detail = `key ${key} of ${at.topic}-${at.partition}`
    if (copy !== undefined || typeof value !== "object") return [{ kind: "other keys", subject: at.topic, detail }]
    return [{ kind: isExplained(site, value) ? "missing records" : "lost records", subject: at.topic, detail }]
  })
}

/** A new consumer reads each record of a topic, and an application that rebuilds its state each key's last value. */
export const compareTopics = (site: HealthySite): ReadonlyArray<Difference> =>
  site.listPartitions("primary").flatMap((at) =>
    isCompacted(site, at.topic) ? compareKeys(site, at) : compareRecords(site, at)
  )

const listGroups = (site: HealthySite): ReadonlyArray<readonly [Group, ReadonlyArray<TopicPartition>]> => [
  ...site.groups.map((group) => [group, listAssigned(site, "primary", group)] as const),
  ...[...site.abandonedGroups].map(([name, topic]) =>
    [{ name, kind: "consumer" }, site.listPartitions("primary", topic)] as const
  )
]

const isSound = (site: HealthySite, at: TopicPartition, position: number): boolean =>
  site.primary === "east" &&
  !site.records.values().some(({ deletedOn, original, partition, side, topic }) =>
    side !== "east" ||
    (topic === at.topic && partition === at.partition && original.offset >= position && deletedOn.has("primary"))
  )

/** Call it once the groups have moved. A group without an offset in a partition is a new consumer there. */
export const compareGroups = Effect.fnUntraced(function*(site: HealthySite) {
  const found: Array<Difference> = []
  for (const [group, partitions] of listGroups(site)) {
    const committed = yield* site.clients[site.primary].committed(group)
    const findPosition = yield* readPositions(site, "standby", group)
    for (const at of partitions) {
      const position = committed.find(({ partition, topic }) => topic === at.topic && partition === at.partition)
      if (position === undefined || position.offset < 0) continue
      const before = readOriginals(site, "primary", at, position.offset)
      const after = readOriginals(site, "standby", at, findPosition(at))
      // Each log cleaner removes a superseded record at its own time.
      const lastValues = new Set(readLastValues(site, "primary", at).values())
      const counts = (record: SentRecord): boolean =>
        isCompacted(site, at.topic) ? lastValues.has(record) : isWanted(site, record)
      const add = (kind: DifferenceKind, records: ReadonlySet<SentRecord>): void => {
        for (const record of [...records].filter(counts)) {
          found.push({ kind, subject: group.name, detail: describeRecord(record) })
        }
      }
      const skipped = before.difference(after)
      const isHarmed = skipped.size > 0 && isSound(site, at, position.offset)
      add(isHarmed ? "a sound group that skips records" : "a group that skips records", skipped)
      add("a group that reads further records", after.difference(before))
    }
  }
  return found
})

/** Call it before the promotion, which blocks the primary. It returns the function to call afterwards. */
export const compareAccess = (site: HealthySite): () => ReadonlyArray<Difference> => {
  const allows = (role: Role, operation: string, topic: string): boolean =>
    site.cluster(role).acls.allows(`${APPLICATION} ${operation} topic ${site.nameOn(role, topic)}`)
  const allowed = [...site.topics.keys()].flatMap((topic) =>
    ["READ", "WRITE"].filter((operation) => allows("primary", operation, topic)).map((operation) => ({
      operation,
      topic
    }))
  )
  return () =>
    allowed.filter(({ operation, topic }) => !allows("standby", operation, topic))
      .map(({ operation, topic }) => ({ kind: "an application that is locked out", subject: topic, detail: operation }))
}

/** Whether the standby lacks the first record that a new consumer would want. Log start offsets show that. */
export const listLostStarts = (site: HealthySite): ReadonlyArray<string> =>
  site.listPartitions("standby").filter((at) => {
    if (isCompacted(site, at.topic) || site.listPartitions("primary", at.topic).length <= at.partition) return false
    const onStandby = readOriginals(site, "standby", at)
    const wanted = readSent(site, site.log("primary", at)).filter((record) => isWanted(site, record))
    return wanted.some((record) =>
      !onStandby.has(record) && record.deletedOn.has("standby") && !isExplained(site, record)
    )
  }).map(({ topic }) => topic)
