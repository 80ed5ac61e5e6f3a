/** Produces the demo's records to east, only a little ahead of the mirror. */
import { endOffsets, listTopics } from "../../test/kit/admin.ts"
import type { Bootstrap } from "../../test/kit/loader.ts"
import { openProducer } from "../../test/kit/portableClients.ts"
import { makeRecords } from "../../test/kit/records.ts"
import { until } from "../../test/kit/until.ts"
import { type DemoContext, formatCount } from "./context.ts"
import { type Endpoints, TARGET_TOPICS, TOPICS } from "./variant.ts"

const CHUNK_RECORDS_PER_TOPIC = 500

/** Sums the target's end offsets. This includes markers and aborted records, but is accurate enough to pace the producer. */
const sumEndOffsets = async (west: Bootstrap): Promise<number> => {
  const present = await listTopics(west)
  const ends = await Promise.all(
    TARGET_TOPICS.filter((name) => present.has(name)).map((name) => endOffsets(west, name))
  )
  return ends.flat().reduce((sum, end) => sum + end, 0)
}

export interface Feed {
  /** Continues until east has this fraction of all records. */
  readonly produceUpTo: (fraction: number) => Promise<void>
  readonly countProduced: () => number
}

export const openFeed = ({ defer }: DemoContext, { east, west }: Endpoints, total: number): Feed => {
  const producer = openProducer(east)
  defer(producer.close)
  const maxAhead = total / 10
  let produced = 0
  return {
    countProduced: () => produced,
    produceUpTo: async (fraction) => {
      while (produced < fraction * total) {
        await until(async () => produced < maxAhead + await sumEndOffsets(west), {
          what: `the mirror to come within ${formatCount(maxAhead)} records of the producer`,
          timeoutMs: 120_000
        })
        const chunk = { from: produced / TOPICS.length, count: CHUNK_RECORDS_PER_TOPIC, valueBytes: 200 }
        const records = TOPICS.flatMap((topic) => [...makeRecords({ ...topic, ...chunk })])
        await producer.send(records)
        produced += records.length
      }
    }
  }
}
