/**
 * Writes the tombstones of deleted keys. Those of a plain copy go to the primary, where they change no value, and reach the standby like
 * any other record. Those of a derived copy go to the copy itself, because nothing shows the source's key of an image.
 *
 * Such a key could get a new value at any time, so the topic must not grow meanwhile.
 */
import { Clock, Effect } from "effect"
import { CommandError, refuse } from "../../../flow/commands/sender.ts"
import { splitIntoChunks } from "../../../kafka/admin/chunkRequests.ts"
import { listHighWatermarks } from "../../../kafka/admin/listOffsets.ts"
import { encodeBatch } from "../../../kafka/wire/batch/records.ts"
import type { Cluster } from "../../../kafka/wire/cluster.ts"
import { partitionName } from "../../../kafka/wire/partitionName.ts"
import type { PlacedKey } from "../../../sync/keys/compareLogs.ts"
import { makeProducer, produceWithin } from "../../../txn/producer/producer.ts"

const QUIET_PERIOD = "2 seconds"
const WRITE_TIMEOUT_MS = 30_000
const BATCH_BYTES = 16_000
const RECORD_OVERHEAD_BYTES = 16

export interface QuietTopic {
  readonly cluster: Cluster
  readonly name: string
  /** The last stable offsets from before the comparison. */
  readonly ends: ReadonlyArray<number>
  /** Completes "Stop". */
  readonly writers: string
}

const hasGrown = ({ cluster, name }: QuietTopic, expected: ReadonlyArray<number>) =>
  Effect.map(
    listHighWatermarks(cluster, [{ source: name, partitions: expected.length }]),
    (ends) => expected.some((end, partition) => (ends.get(partitionName(name, partition)) ?? 0) > end)
  )

export const writeTombstones = Effect.fnUntraced(function*(topic: QuietTopic, keys: ReadonlyArray<PlacedKey>) {
  const { cluster, name, writers } = topic
  const producer = yield* makeProducer({ cluster, purpose: "keys" })
  const ends = [...topic.ends]
  yield* Effect.sleep(QUIET_PERIOD)
  if (yield* hasGrown(topic, ends)) {
    return yield* refuse(`${name} has new records or an open transaction. Stop ${writers}, and run the command again`)
  }
  const timestamp = BigInt(yield* Clock.currentTimeMillis)
  for (const [partition, own] of Map.groupBy(keys, (one) => one.partition)) {
    for (const chunk of splitIntoChunks(own, ({ key }) => key.length + RECORD_OVERHEAD_BYTES, BATCH_BYTES)) {
      const records = chunk.map(({ key }, offset) => ({ offset, timestamp, key, value: null, headers: [] }))
      const batch = { topic: name, partition, bytes: encodeBatch(records, { codec: "none" }) }
      const [outcome] = yield* produceWithin(producer, [batch], WRITE_TIMEOUT_MS)
      if (outcome?.ok === false) {
        return yield* new CommandError({ what: `could not write tombstones to ${name}: ${outcome.error.message}` })
      }
      const first = ends[partition] ?? 0
      ends[partition] = first + chunk.length
      if (!(yield* hasGrown(topic, ends))) continue
      const what =
        `a producer has written to ${name} during this command. Check that no tombstone in partition ${partition}, ` +
        `from offset ${first} on, follows a new value of its key. Then stop ${writers}, and run the command again`
      return yield* new CommandError({ what })
    }
  }
}, Effect.scoped)
