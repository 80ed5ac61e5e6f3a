/** The applications' side of an upgrade under load. */
import { setTimeout as sleep } from "node:timers/promises"
import { type Bootstrap, makeRecords, openLoader } from "../../kit/loader.ts"
import type { Onceover } from "../../kit/onceover.ts"
import { until } from "../../kit/until.ts"

export const WAIT = { everyMs: 1_000, timeoutMs: 120_000 }

/** The producer does not wait for the mirror. Returns the function that stops it. */
export const startLoad = async (
  cluster: Bootstrap,
  topics: ReadonlyArray<string>,
  partitions: number
): Promise<() => Promise<void>> => {
  const loader = await openLoader(cluster)
  const stopping = new AbortController()
  const count = 20
  const produce = async () => {
    for (let from = 0; !stopping.signal.aborted; from += count) {
      const records = topics.flatMap((topic) => [...makeRecords({ topic, partitions, count, from })])
      await Promise.all([loader.send(records), sleep(100)])
    }
  }
  const ended = produce().finally(loader.close)
  return () => {
    stopping.abort()
    return ended
  }
}

const countMirrored = async (process: Onceover): Promise<number> =>
  (await process.status())?.flows[0]?.totals["recordsMirrored"] ?? 0

export const expectProgress = async (process: Onceover): Promise<void> => {
  const before = await countMirrored(process)
  await until(async () => await countMirrored(process) >= before + 100, {
    ...WAIT,
    what: () => `a process to mirror records\n${process.output()}`
  })
}
