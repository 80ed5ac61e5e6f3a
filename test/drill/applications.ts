/** Producers and consumer groups, and what an operator does to their topics and offsets with Kafka's own tools. */
import { Effect } from "effect"
import type { Group } from "./client.ts"
import type { Side } from "./clusters.ts"
import { makeSecret } from "./masks.ts"
import { judgeAbortedRead } from "./oracle/aborted.ts"
import type { Oracle } from "./oracle/oracle.ts"
import type { Log } from "./view.ts"
import type { World } from "./world.ts"

/** More than a broker's default message.timestamp.after.max.ms, which the source topics raise and the file pins on the target. */
const POISON_AHEAD_MS = 2 * 3_600_000
export const TOPIC_CONFIGS = { "message.timestamp.after.max.ms": String(2 * POISON_AHEAD_MS) }
const METADATA_TIMEOUT_MS = 30_000

export const logsOn = (oracle: Oracle, side: Side): ReadonlyArray<Log> =>
  side === oracle.route.source ? oracle.sources : oracle.targets

/** The partition that a topic's applications use now. On the target they wait unless the topic is known to be promoted. */
export const findLog = (world: World, oracle: Oracle, partition: number): Log | undefined => {
  const side = world.sides.get(oracle)!
  const logs = logsOn(oracle, side)
  const isUsable = !world.down.has(side) && (side === oracle.route.source || oracle.is("promoted"))
  return isUsable ? logs[partition % logs.length] : undefined
}

export interface Batch {
  readonly count: number
  readonly transaction?: "commit" | "abort" | "open" | undefined
  /** Copies the headers of the partition's last record, as an application that passes on its input's headers does. */
  readonly copiesHeaders?: boolean
  readonly isPoison?: boolean
}

export const produce = Effect.fnUntraced(function*(world: World, oracle: Oracle, log: Log, batch: Batch) {
  // With a prefix, the target's producers write to another topic than the mirrored one.
  if (log.topic !== oracle.route.topic) return
  const client = world.clients[log.side]
  const isPoison = batch.isPoison === true && log.side === oracle.route.source
  const headers = batch.copiesHeaders === true ? log.entries.at(-1)?.headers ?? [] : []
  const messages = Array.from({ length: batch.count }, () => `${log.side[0]}${world.next()}`).map((value) => ({
    value,
    secret: makeSecret(world, log.side, value),
    headers,
    aheadMs: isPoison ? POISON_AHEAD_MS : 0
  }))
  const transaction = batch.transaction === undefined || (oracle.hasEqualOffsets && log.side === oracle.route.source)
    ? null
    : yield* client.beginTransaction(`producer-${world.next()}`, log)
  const first = yield* client.produce(log, messages, transaction)
  for (const [index, { value }] of messages.entries()) oracle.wrote(log, first + index, value, isPoison)
  const how = [
    ...transaction === null ? [] : [`transaction: ${batch.transaction}`],
    ...headers.length > 0 ? ["with copied headers"] : [],
    ...isPoison ? ["which the target rejects"] : []
  ]
  world.note([`produce ${messages[0]?.value}..${messages.at(-1)?.value} to ${log} at ${first}`, ...how].join(", "))
  if (transaction === null) return
  if (batch.transaction === "open") world.transactions.set(transaction, log.side)
  else yield* client.endTransaction(transaction, batch.transaction === "commit")
})

export const endTransactions = Effect.fnUntraced(function*(world: World, commit: boolean) {
  for (const [transaction, side] of world.transactions) {
    world.note(`${commit ? "commit" : "abort"} the open transaction on ${side}`)
    yield* world.clients[side].endTransaction(transaction, commit)
    world.transactions.delete(transaction)
  }
})

/** Reads up to `count` records from the committed offset, or from the earliest if there is none, and commits. */
export const consume = Effect.fnUntraced(
  function*(world: World, oracle: Oracle, log: Log, group: Group, count: number) {
    const committed = log.committed.get(group.name) ?? 0
    const unread = log.slice(committed > log.end ? 0 : committed)
    const read = unread.slice(0, count)
    // A consumer that has caught up is past the last transaction marker too.
    const offset = read.length === unread.length ? log.next : read.at(-1)!.offset + 1
    if (offset === log.committed.get(group.name) || (offset < committed && committed <= log.end)) return
    const member = world.members.get(group)
    yield* world.clients[log.side].commit(group, member?.side === log.side ? member : undefined, log, offset)
    if (group.readsAborted === true) judgeAbortedRead(oracle, group.name, log, log.sliceAborted(committed, offset))
    oracle.committed(group.name, log, offset, read)
    const records = read.length === 0 ? "nothing" : `${read[0]?.value}..${read.at(-1)?.value}`
    world.note(`${group.name} reads ${records} from ${log}, and commits ${offset}`)
  }
)

export const startConsumer = Effect.fnUntraced(function*(world: World, { side, topic }: Log, group: Group) {
  if (group.kind === "share" || world.members.has(group)) return
  world.members.set(group, { ...yield* world.clients[side].join(group.name, [topic]), side })
  world.note(`${group.name} has a member on ${side}`)
})

export const stopConsumers = Effect.fnUntraced(function*(world: World) {
  for (const [group, member] of world.members) {
    yield* world.clients[member.side].leave(group.name, member)
    world.members.delete(group)
    world.note(`${group.name} stops its member on ${member.side}`)
  }
})

/** Moves each topic's applications to the side that the reports name. */
export const followReports = Effect.fnUntraced(function*(world: World) {
  for (const oracle of world.oracles) {
    const { source, target, topic } = oracle.route
    if (oracle.isReversing) continue
    const side = oracle.is("promoted") ? target : oracle.is("mirroring") ? source : undefined
    if (side === undefined || side === world.sides.get(oracle)) continue
    world.sides.set(oracle, side)
    yield* stopConsumers(world)
    world.note(`the applications of ${topic} move to ${side}`)
  }
})

export const resetOffset = Effect.fnUntraced(
  function*(world: World, oracle: Oracle, log: Log, group: Group, fraction: number) {
    yield* stopConsumers(world)
    const offset = log.start + Math.round(Math.max(0, log.next - log.start) * fraction)
    yield* world.clients[log.side].commit(group, undefined, log, offset)
    oracle.committed(group.name, log, offset, null)
    world.note(`reset ${group.name} to ${offset} in ${log}`)
  }
)

export const createTopic = Effect.fnUntraced(function*(world: World, oracle: Oracle) {
  const { source, topic } = oracle.route
  if (oracle.sources.length > 0) return
  world.note(`create ${topic} on ${source}`)
  oracle.isSettled = false
  yield* world.clients[source].createTopic(topic, world.setup.partitions, TOPIC_CONFIGS)
  yield* world.until(() => oracle.sources.length > 0, METADATA_TIMEOUT_MS, 50)
})

export const deleteTopic = Effect.fnUntraced(function*(world: World, oracle: Oracle, side: Side) {
  const [log] = logsOn(oracle, side)
  if (log === undefined) return
  world.note(`delete ${log.topic} on ${side}`)
  oracle.deletingTopic(side)
  yield* world.clients[side].deleteTopic(log.topic, log.topicId)
  world.view.forget(side, log.topic)
})

export const growTopic = Effect.fnUntraced(function*(world: World, oracle: Oracle, side: Side) {
  const logs = logsOn(oracle, side)
  if (logs[0] === undefined) return
  world.note(`grow ${logs[0].topic} on ${side} to ${logs.length + 1} partitions`)
  oracle.isSettled = false
  if (side === oracle.route.target) oracle.incidents.add("target-grown")
  oracle.grownTo = side === oracle.route.target ? logs.length + 1 : oracle.grownTo
  yield* world.clients[side].growTopic(logs[0].topic, logs.length + 1)
  yield* world.until(() => logsOn(oracle, side).length !== logs.length, METADATA_TIMEOUT_MS, 50)
})

/** Deletes the first records of a partition, as retention or DeleteRecords does. */
export const deleteRecords = Effect.fnUntraced(function*(world: World, oracle: Oracle, log: Log, fraction: number) {
  const offset = log.start + Math.round((log.next - log.start) * fraction)
  if (offset <= log.start) return
  world.note(`delete the records before ${offset} of ${log}`)
  oracle.deletingRecords(log, offset)
  if ((log.side === oracle.route.source) !== oracle.is("promoted")) {
    for (const entry of log.entries) if (entry.offset < offset) oracle.purged.add(entry.value)
  }
  yield* world.clients[log.side].deleteRecords(log, offset)
  log.start = offset
})

/** Neither cluster enforces the retention, so the source keeps the records, as one with larger segments does. */
export const expireCopies = Effect.fnUntraced(function*(world: World, oracle: Oracle, log: Log) {
  const target = oracle.targets[log.partition]
  if (target === undefined || !oracle.is("mirroring") || world.clusters.isReal === true) return
  for (const group of world.groups) {
    if (!oracle.readers.get(group.name)!.hasMoved) yield* consume(world, oracle, log, group, Infinity)
  }
  world.note(`set retention.ms of ${log.topic} to 1 on both clusters`)
  for (const { side, topic, topicId } of [log, target]) {
    yield* world.clients[side].setConfig(topic, "retention.ms", "1")
    oracle.shortRetentionIds.add(topicId)
  }
  yield* deleteRecords(world, oracle, target, 1)
})
