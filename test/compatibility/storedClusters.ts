/** Saves the logs and group offsets of an embedded cluster as JSON, and restores them. */
import { Clock, Effect } from "effect"
import { type GroupKind, type GroupPosition, readGroupOffsets } from "../../src/kafka/admin/groupOffsets.ts"
import { alterGroupOffsets, listAllGroups } from "../../src/kafka/admin/groups.ts"
import { BatchView } from "../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords } from "../../src/kafka/wire/batch/records.ts"
import type { Embedded } from "../kit/embedded/embedded.ts"
import { appendBatch, appendMarker, type Log } from "../kit/embedded/model/partitionLog.ts"
import { settingsOf } from "../kit/embedded/model/settings.ts"
import { newUuid } from "../kit/embedded/model/state.ts"
import { HOUR_MS, withJumpingClock } from "../kit/jumpingClock.ts"

export interface StoredTopic {
  readonly name: string
  readonly id: string
  readonly configs: Readonly<Record<string, string>>
  /** The batches of each partition, in base64. */
  readonly partitions: ReadonlyArray<ReadonlyArray<string>>
  readonly logStarts?: ReadonlyArray<number>
}

export interface StoredCluster {
  readonly topics: ReadonlyArray<StoredTopic>
  readonly groups: ReadonlyArray<
    { readonly id: string; readonly kind: GroupKind; readonly offsets: ReadonlyArray<GroupPosition> }
  >
}

export const toBatch = (base64: string): BatchView => new BatchView(Buffer.from(base64, "base64"), 0)

export const saveCluster = Effect.fnUntraced(function*(embedded: Embedded) {
  const topics = [...embedded.state.topics.values()].map(({ id, name, partitions }): StoredTopic => ({
    name,
    id,
    configs: Object.fromEntries(settingsOf(embedded.state, "topic", name)),
    partitions: partitions.map(({ log }) => log.batches.map(({ view }) => Buffer.from(view.bytes).toString("base64"))),
    logStarts: partitions.map(({ log }) => log.startOffset)
  }))
  const client = yield* embedded.cluster("save")
  const logs = topics.map(({ name, partitions }) => ({ source: name, partitions: partitions.length }))
  const groups: Array<StoredCluster["groups"][number]> = []
  for (const { id, kind } of (yield* listAllGroups(client)).values()) {
    const found = yield* readGroupOffsets(client, id, kind, {
      topics: logs,
      requireStable: false,
      isRequired: () => false
    })
    const offsets = [...found.values()].filter(({ offset }) => offset >= 0)
      .map(({ metadata, offset, partition, topic }) => ({ topic, partition, offset, metadata }))
    if (offsets.length > 0) groups.push({ id, kind, offsets })
  }
  return { topics, groups } satisfies StoredCluster
})

/**
 * Sets the clock to a day after the topics' last batch, until the scope closes. On the real clock, the saved records would pass
 * their retention as the release gets older.
 */
export const setClockAfter = Effect.fnUntraced(function*(topics: ReadonlyArray<StoredTopic>) {
  const batches = topics.flatMap(({ partitions }) => partitions.flat().map(toBatch))
  const savedAtMs = Math.max(...batches.map(({ maxTimestamp }) => Number(maxTimestamp)))
  const nowMs = yield* Clock.currentTimeMillis
  const clock = yield* withJumpingClock((jump) => {
    jump(savedAtMs + 24 * HOUR_MS - nowMs)
    return Effect.clockWith(Effect.succeed)
  })
  yield* Effect.updateServiceScoped(Clock.Clock, () => clock)
})

const COMMIT = 1

const restoreLog = (log: Log, batches: ReadonlyArray<BatchView>, startOffset: number, nowMs: number): void => {
  const options = { leaderEpoch: 0, nowMs, logAppendTime: false }
  Object.assign(log, { startOffset, endOffset: batches[0]?.baseOffset ?? startOffset })
  for (const batch of batches) {
    if (batch.isControl) {
      const committed = decodeRecords(batch)[0]?.key?.readInt16BE(2) === COMMIT
      appendMarker(
        log,
        { producerId: batch.producerId, epoch: batch.producerEpoch, committed, transactionVersion: 2 },
        options
      )
    } else appendBatch(log, Buffer.from(batch.bytes), options)
  }
}

export const restoreTopics = Effect.fnUntraced(function*(embedded: Embedded, topics: ReadonlyArray<StoredTopic>) {
  const nowMs = yield* Clock.currentTimeMillis
  const { state } = embedded
  // Ids are seeded, so new ones would repeat those that were saved.
  state.nextProducerId += 1_000
  for (let n = 0; n < 1_000; n++) newUuid(state)
  for (const { configs, id, logStarts, name, partitions } of topics) {
    Object.assign(embedded.createTopic(name, { partitions: partitions.length, settings: configs }), { id })
    partitions.forEach((batches, n) =>
      restoreLog(embedded.log(name, n), batches.map(toBatch), logStarts?.[n] ?? 0, nowMs)
    )
  }
  state.topicsById.clear()
  for (const topic of state.topics.values()) state.topicsById.set(topic.id, topic)
})

export const restoreCluster = Effect.fnUntraced(function*(embedded: Embedded, { groups, topics }: StoredCluster) {
  yield* restoreTopics(embedded, topics)
  const client = yield* embedded.cluster("restore")
  for (const { id, kind, offsets } of groups) yield* alterGroupOffsets(client, id, kind, offsets)
})
