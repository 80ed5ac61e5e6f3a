/**
 * Fills in a week without waiting. The offset map needs an entry wherever the offsets of the two clusters drift apart, which
 * normally happens at each transaction's marker. Here the source lacks every second offset, as after compaction, so that each
 * record costs an entry. The mirror copies these records, and builds the map and its history itself.
 */
import { crc32c } from "@node-rs/crc32"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { encodeBatch } from "../../src/kafka/wire/batch/records.ts"
import type { KafkaCluster } from "../../test/kit/kafka.ts"
import { segmentBatches } from "../../test/kit/segments.ts"

const RECORD_EVERY_MS = 180_000
export const DAY_RECORDS = 24 * 3_600_000 / RECORD_EVERY_MS
export const WEEK_RECORDS = 7 * DAY_RECORDS
/** Positions in the header of a record batch. */
const HEADER = { length: 8, leaderEpoch: 12, crc: 17, attributes: 21, recordCount: 57, end: 61 }

/** The source offset of the week's `n`th record. */
export const offsetOfRecord = (n: number): number => 2 * n + 1

const encodeSparseBatch = (first: number): Buffer => {
  const timestamp = BigInt(Date.now() - (WEEK_RECORDS - first) * RECORD_EVERY_MS)
  const record = { timestamp, key: null, value: Buffer.from("old"), headers: [] }
  const dense = encodeBatch(Array.from({ length: 2 * DAY_RECORDS }, (_, offset) => ({ ...record, offset })), {
    codec: "none"
  })
  const kept = [dense.subarray(0, HEADER.end)]
  for (let at = HEADER.end, offset = 0; at < dense.length; offset++) {
    // Such a short record has its length in one zigzag byte.
    const end = at + 1 + dense.readUInt8(at) / 2
    if (offset % 2 === 1) kept.push(dense.subarray(at, end))
    at = end
  }
  const batch = Buffer.concat(kept)
  batch.writeBigInt64BE(BigInt(2 * first))
  batch.writeInt32BE(batch.length - HEADER.leaderEpoch, HEADER.length)
  batch.writeInt32BE(0, HEADER.leaderEpoch)
  batch.writeInt32BE(DAY_RECORDS, HEADER.recordCount)
  batch.writeUInt32BE(crc32c(batch.subarray(HEADER.attributes)), HEADER.crc)
  return batch
}

/** Fills partition 0 of these empty topics. No producer can leave out offsets, so this replaces the broker's segments. */
export const writeWeek = async (source: KafkaCluster, topics: ReadonlyArray<string>): Promise<void> => {
  const days = Array.from({ length: WEEK_RECORDS / DAY_RECORDS }, (_, day) => day * DAY_RECORDS)
  const segment = Buffer.concat(days.map(encodeSparseBatch))
  await source.kill("SIGKILL")
  for (const topic of topics) {
    writeFileSync(join(source.logDir, "data-1", `${topic}-0`, `${"0".repeat(20)}.log`), segment)
  }
  await source.restart()
}

/** Counts the records before an offset of the target's partition 0, in the broker's segments. */
export const countRecordsBefore = (target: KafkaCluster, topic: string, offset: number): number =>
  segmentBatches(target, topic, 0).filter(({ baseOffset, isControl }) => !isControl && baseOffset < offset)
    .reduce((sum, { baseOffset, recordCount }) => sum + Math.min(recordCount, offset - baseOffset), 0)
