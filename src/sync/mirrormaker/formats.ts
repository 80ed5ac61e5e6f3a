/**
 * MirrorMaker 2's heartbeats, checkpoints and offset syncs, byte for byte (org.apache.kafka.connect.mirror: Heartbeat,
 * Checkpoint, OffsetSync). RemoteClusterUtils, MirrorClient and Kafka's message formatters
 * read them. Pure.
 *
 *   heartbeat    key: source STRING, target STRING               value: version INT16 0, time INT64 ms
 *   checkpoint   key: group STRING, topic STRING, partition INT32
 *                value: version INT16 0, upstream INT64, downstream INT64, metadata STRING
 *   offset sync  key: topic STRING, partition INT32              value: upstream INT64, downstream INT64
 *
 * STRING is an int16 length and UTF-8. A checkpoint names the target topic, an offset sync the source topic.
 */
import type { TopicPartition } from "../../kafka/wire/partitionName.ts"
import { ProtocolError } from "../../kafka/wire/protocol/bytes.ts"

export interface EmittedRecord {
  readonly key: Buffer
  readonly value: Buffer
}

const MAX_STRING = 32_767

const string = (value: string): Buffer => {
  const bytes = Buffer.from(value, "utf8")
  if (bytes.length > MAX_STRING) {
    throw new ProtocolError({ what: `"${value.slice(0, 40)}..." exceeds ${MAX_STRING} bytes` })
  }
  return Buffer.concat([int(16, bytes.length), bytes])
}

const int = (bits: 16 | 32 | 64, value: number): Buffer => {
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64BE(BigInt(value))
  return bytes.subarray(8 - bits / 8)
}

const VERSION = int(16, 0)

export const heartbeatRecord = (source: string, target: string, timestampMs: number): EmittedRecord => ({
  key: Buffer.concat([string(source), string(target)]),
  value: Buffer.concat([VERSION, int(64, timestampMs)])
})

export interface OffsetSync extends TopicPartition {
  readonly upstream: number
  readonly downstream: number
}

export const offsetSyncRecord = ({ downstream, partition, topic, upstream }: OffsetSync): EmittedRecord => ({
  key: Buffer.concat([string(topic), int(32, partition)]),
  value: Buffer.concat([int(64, upstream), int(64, downstream)])
})

export interface Checkpoint extends OffsetSync {
  readonly group: string
  readonly metadata: string
}

export const checkpointRecord = (
  { downstream, group, metadata, partition, topic, upstream }: Checkpoint
): EmittedRecord => ({
  key: Buffer.concat([string(group), string(topic), int(32, partition)]),
  value: Buffer.concat([VERSION, int(64, upstream), int(64, downstream), string(metadata)])
})

/** Null if the record is no checkpoint of version 0. */
export const parseCheckpoint = (key: Buffer | null, value: Buffer | null): Omit<Checkpoint, "metadata"> | null => {
  if (key === null || value === null || key.length < 8 || value.length < 18 || value.readInt16BE(0) !== 0) return null
  const groupEnd = 2 + key.readUInt16BE(0)
  if (key.length < groupEnd + 6 || key.length !== groupEnd + 6 + key.readUInt16BE(groupEnd)) return null
  return {
    group: key.toString("utf8", 2, groupEnd),
    topic: key.toString("utf8", groupEnd + 2, key.length - 4),
    partition: key.readInt32BE(key.length - 4),
    upstream: Number(value.readBigInt64BE(2)),
    downstream: Number(value.readBigInt64BE(10))
  }
}
