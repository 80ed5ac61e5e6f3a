/** The applications of the theme `healthy`, and their teams' everyday work. All of it happens on the primary. */
import { Effect } from "effect"
import { decodeRecords, type Rec } from "../../../src/kafka/wire/batch/records.ts"
import { encodeBatch } from "../../kit/batches.ts"
import { appendBatch, appendMarker, lastStableOffset } from "../../kit/embedded/model/partitionLog.ts"
import { growTopic } from "../../kit/embedded/model/topics.ts"
import type { Group, TopicPartition } from "../client.ts"
import { FILE } from "../setup.ts"
import { markValue } from "../site/leaks.ts"
import { isMasked } from "../site/table.ts"
import { findSent, ID_HEADER, readCommitted, readSent } from "./records.ts"
import type { HealthySite } from "./site.ts"
import { MINUTE_MS, type Role, type TopicShape } from "./steps.ts"
import { purge } from "./storage.ts"
import { isLeftOut, KEYS } from "./transforms.ts"

const LARGE_RECORD_BYTES = 12_000

const drawTimestamp = ({ dice, nowMs }: HealthySite, { timestamps }: TopicShape): number => {
  switch (timestamps) {
    case "absent":
      return -1
    case "equal":
      return nowMs - nowMs % 30_000
    case "unordered":
      return nowMs - dice.int(0, 30_000)
    case "future":
      return nowMs + dice.pick([0, MINUTE_MS, 50 * MINUTE_MS])
    default:
      return nowMs
  }
}

/** As Confluent's serializers write it. Empty if the topic has no schema. */
const encodeSchemaId = (site: HealthySite, topic: string): Buffer => {
  const id = site.registries[site.primary].subjects.get(`${topic}-value`)?.at(-1)?.id
  return id === undefined ? Buffer.of() : Buffer.of(0, 0, 0, id >> 8, id & 255)
}

const drawRecord = (site: HealthySite, shape: TopicShape, id: number, ageMs: number): Rec => {
  const key = site.dice.pick(KEYS)
  const secret = isMasked(site.shared.values) ? markValue(site.primary, id) : "s"
  const text = JSON.stringify({ id, secret, notes: "n".repeat(shape.hasLargeBatches ? LARGE_RECORD_BYTES : 0) })
  const isTombstone = shape.isCompacted === true && site.dice.chance(0.15)
  return {
    offset: 0,
    timestamp: BigInt(ageMs > 0 ? site.nowMs - ageMs : drawTimestamp(site, shape)),
    key: Buffer.from(key),
    value: isTombstone ? null : Buffer.concat([encodeSchemaId(site, shape.name), Buffer.from(text)]),
    // Predicates cannot read the key, so a header repeats it.
    headers: [{ key: Buffer.from(ID_HEADER), value: Buffer.from(`${id}`) }, { key: Buffer.from(key), value: null }]
  }
}

/** Writes one batch. It takes no time, so that it can come between any two requests. `ageMs` backdates its records. */
export const write = (site: HealthySite, at: TopicPartition, ageMs = 0): void => {
  const shape = site.topics.get(at.topic)!
  const { state, wake } = site.cluster("primary")
  const { leader, leaderEpoch, log } = state.topics.get(at.topic)!.partitions[at.partition]!
  if (leader < 0 || site.member === null) return
  const { dice, nowMs } = site
  const ids = Array.from({ length: dice.int(1, 5) }, () => site.next())
  const producer = shape.isTransactional && { producerId: state.nextProducerId++, producerEpoch: 0, baseSequence: 0 }
  const isAborted = shape.isTransactional === true && dice.chance(0.25)
  const records = ids.map((id) => drawRecord(site, shape, id, ageMs))
  const logAppendTime = site.readConfig("primary", at.topic, "message.timestamp.type") === "LogAppendTime"
  const options = { leaderEpoch, nowMs, logAppendTime }
  appendBatch(
    log,
    encodeBatch(records, { codec: "none", ...producer && { ...producer, transactional: true } }),
    options
  )
  for (const [index, original] of decodeRecords(log.batches.at(-1)!.view).entries()) {
    site.records.set(ids[index]!, {
      ...at,
      side: site.primary,
      original,
      sentAtMs: nowMs,
      isAborted,
      needsCopy: !isAborted && !isLeftOut(site.transforms, String(original.key)),
      copies: 0,
      isMirrored: false,
      isConsumed: false,
      mayRepeat: false,
      deletedOn: new Set(),
      retentionMs: site.readRetentionMs("primary", at.topic)
    })
  }
  if (producer) appendMarker(log, { ...producer, epoch: 0, committed: !isAborted, transactionVersion: 1 }, options)
  site.note(`    ${at.topic}-${at.partition} ends at ${log.endOffset}${isAborted ? ", after an abort" : ""}`, true)
  wake()
}

export const produce = (site: HealthySite): void => {
  for (const at of site.listPartitions("primary")) {
    const { isIdle, retentionBytes } = site.topics.get(at.topic)!
    if (!isIdle && site.dice.chance(0.8)) write(site, at)
    if (retentionBytes !== undefined) write(site, at)
  }
}

/** Returns where the group would resume in a partition. */
export const readPositions = (site: HealthySite, role: Role, group: Group) =>
  Effect.map(site.clients[site[role]].committed(group), (offsets) => (at: TopicPartition): number => {
    const name = site.nameOn(role, at.topic)
    return offsets.find(({ partition, topic }) => topic === name && partition === at.partition)?.offset ?? 0
  })

/** `workers` reads only the first topic. */
export const listAssigned = (site: HealthySite, role: Role, { name }: Group): ReadonlyArray<TopicPartition> =>
  site.listPartitions(role, name === "workers" ? site.scene.topics[0]!.name : undefined)

export const listUnread = (site: HealthySite, role: Role, group: Group) =>
  Effect.map(
    readPositions(site, role, group),
    (findPosition) =>
      listAssigned(site, role, group).flatMap((at) => readSent(site, site.log(role, at), findPosition(at)))
  )

const noteConsumed = (site: HealthySite, at: TopicPartition, end: number): void => {
  for (const record of readCommitted(site.log("primary", at)).filter(({ offset }) => offset < end)) {
    const sent = findSent(site, record)
    if (sent !== undefined) sent.isConsumed = true
  }
  if (site.topics.get(at.topic)!.isRepartition) purge(site, at, end)
}

/** Each group reads all but at most two records of each partition. */
export const consume = Effect.fnUntraced(function*(site: HealthySite) {
  for (const group of site.groups) {
    const isBilling = group === site.groups[0]
    const findPosition = yield* readPositions(site, "primary", group)
    for (const at of listAssigned(site, "primary", group)) {
      const log = site.log("primary", at)
      const unread = readCommitted(log, findPosition(at))
      const offset = unread[unread.length - site.dice.pick([0, 0, 1, 2])]?.offset ?? lastStableOffset(log)
      if (offset === findPosition(at)) continue
      site.note(`    ${group.name} commits ${at.topic}-${at.partition}@${offset}`, true)
      yield* site.clients[site.primary].commit(group, isBilling ? site.member! : undefined, at, offset)
      if (isBilling) noteConsumed(site, at, offset)
    }
  }
})

export const startApplications = Effect.fnUntraced(function*(site: HealthySite) {
  site.member = yield* site.clients[site.primary].join(site.groups[0].name, site.scene.topics.map(({ name }) => name))
})

export const stopApplications = Effect.fnUntraced(function*(site: HealthySite) {
  const member = site.member!
  site.member = null
  yield* site.clients[site.primary].leave(site.groups[0].name, member)
})

export const evolveSchema = (site: HealthySite, topic: string): void => {
  if (!("schemas.mode" in site.scene.settings)) return
  const schema = JSON.stringify({ type: "object", title: `${topic} ${site.next()}` })
  site.registries[site.primary].add(`${topic}-value`, { schema, schemaType: "JSON" })
}

const BACKLOG_BATCHES = 10

/** What a topic has from before the history began. */
const writePast = (site: HealthySite, { hasOldBacklog, retentionBytes }: TopicShape, at: TopicPartition): void => {
  if (retentionBytes !== undefined) {
    site.cluster("primary").append(at.topic, at.partition, [{ value: "deleted long ago" }])
    site.cluster("primary").rollSegment(at.topic, at.partition)
    site.cluster("primary").deleteRecords(at.topic, at.partition, 1)
  } else if (!hasOldBacklog) return
  for (let n = 1; n <= BACKLOG_BATCHES; n++) {
    write(site, at, hasOldBacklog ? site.readRetentionMs("primary", at.topic) - n * 10_000 : 0)
  }
}

export const createTopic = (site: HealthySite, shape: TopicShape): void => {
  const { appendTime, isCompacted, name, partitions, retentionBytes, retentionMs } = shape
  const create = (role: Role): void => {
    const settings = {
      ...retentionMs !== undefined && { "retention.ms": `${retentionMs}` },
      ...retentionBytes !== undefined && { "retention.bytes": `${retentionBytes}` },
      ...isCompacted && { "cleanup.policy": retentionMs === undefined ? "compact" : "compact,delete" },
      ...(appendTime === role || appendTime === "both") && { "message.timestamp.type": "LogAppendTime" }
    }
    site.cluster(role).createTopic(site.nameOn(role, name), { partitions, settings })
  }
  site.topics.set(name, shape)
  site.shared.access.addTopic({ ...site.toSiteTopic(name), home: site.primary })
  if (site.files.has(FILE)) site.shared.access.grantUncopied()
  create("primary")
  if (appendTime === "standby" || appendTime === "both") create("standby")
  evolveSchema(site, name)
  for (const at of site.listPartitions("primary", name)) {
    writePast(site, shape, at)
    for (let batches = site.dice.pick([0, 2, 3, 4]); batches > 0; batches--) write(site, at)
  }
}

export const addPartition = (site: HealthySite, name: string): void => {
  const { state } = site.cluster("primary")
  const topic = state.topics.get(name)!
  growTopic(state, topic, topic.partitions.length + 1)
  write(site, { topic: name, partition: topic.partitions.length - 1 })
}

export const setRetention = (site: HealthySite, topic: string, retentionMs: number): void => {
  site.cluster("primary").configure("topic", topic, { "retention.ms": `${retentionMs}` })
  const effectiveMs = site.readRetentionMs("primary", topic)
  for (const record of site.records.values()) {
    if (record.topic === topic) record.retentionMs = Math.min(record.retentionMs, effectiveMs)
  }
}

export const abandonGroup = Effect.fnUntraced(function*(site: HealthySite, topic: string) {
  const group: Group = { name: `experiment-${site.next()}`, kind: "consumer" }
  site.abandonedGroups.set(group.name, topic)
  for (const at of site.listPartitions("primary", topic)) {
    const log = site.log("primary", at)
    // The standby's size limit may have deleted records already, which only a group that is overtaken would not miss.
    const isOvertaken = site.topics.get(topic)!.retentionBytes !== undefined
    if (isOvertaken && log.startOffset === 0) continue
    const offset = isOvertaken ? 0 : readCommitted(log)[1]?.offset ?? log.startOffset
    yield* site.clients[site.primary].commit(group, undefined, at, offset)
  }
})
