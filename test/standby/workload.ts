/** One application on the source, and the judgment of its copy on the standby. Each `list` method returns violations. */
import {
  type Application,
  findEnds,
  type OnError,
  PARTITIONS,
  startConsumer,
  startProducer,
  toIndexes,
  watchCopy
} from "./applications.ts"
import type { Site } from "./site.ts"

type Indexes = ReadonlyArray<number>

/** What the service reported about a group while it called the standby ready. */
export interface ReadyClaim {
  readonly syncedAtMs: number
  readonly behindRecords: number
  /** False if `behindRecords` is only an upper bound. */
  readonly isCount: boolean
}

interface ReadySample extends ReadyClaim {
  /** The group's offsets on the standby, read after the claim. */
  readonly offsets: Indexes
  readonly atMs: number
}

export const listShortfalls = (what: string, actual: Indexes, wanted: Indexes): ReadonlyArray<string> =>
  actual.flatMap((index, n) => index >= wanted[n]! ? [] : [`${what}-${n} is at record ${index}, not ${wanted[n]}`])

export const startWorkload = async ({ east, west }: Site, application: Application, onError: OnError) => {
  const { group, topic } = application
  const producer = await startProducer(east, application, PARTITIONS.map(() => 0), onError)
  const consumer = await startConsumer(east, application, onError)
  const copy = watchCopy(west, application, onError)
  const samples: Array<ReadySample> = []

  /** Judges a failover at `atMs`, after which the group resumes at these records. */
  const listResumeErrors = (claim: ReadyClaim, resumed: Indexes, atMs: number): ReadonlyArray<string> => {
    const synced = toIndexes(consumer.records, consumer.committedAt(claim.syncedAtMs))
    const copied = findEnds(copy.records, atMs)
    const reread = resumed.reduce((sum, index, n) => sum + Math.max(0, Math.min(synced[n]!, copied[n]!) - index), 0)
    const subject = `at ${new Date(atMs).toISOString()}, ${group}`
    const skips = listShortfalls(`${subject} would skip records: ${topic}`, findEnds(consumer.records, atMs), resumed)
    if (reread <= claim.behindRecords) return skips
    const sync = new Date(claim.syncedAtMs).toISOString()
    return [...skips, `${subject} would reread ${reread} records from before ${sync}, not ${claim.behindRecords}`]
  }

  return {
    application,
    producer,
    consumer,
    copy,
    samples: samples as ReadonlyArray<ReadySample>,
    listResumeErrors,
    sample: async (claim: ReadyClaim): Promise<void> => {
      samples.push({ ...claim, offsets: await copy.readCommitted(), atMs: Date.now() })
    },
    /** Call it once the copy has been read past the sampled offsets. */
    listFalseClaims: (sinceMs: number): ReadonlyArray<string> =>
      samples.filter(({ atMs }) => atMs >= sinceMs)
        .flatMap((one) => listResumeErrors(one, toIndexes(copy.records, one.offsets), one.atMs)),
    listCopyErrors: (): ReadonlyArray<string> =>
      copy.records.flatMap((own, partition) => {
        const wrong = own.findIndex(({ index }, n) => index !== n)
        return wrong < 0 ? [] : [`${topic}-${partition} has record ${own[wrong]?.index} in place of ${wrong}`]
      }),
    /** Returns a check that the copy and the group on the standby have passed a record that is yet to be written. */
    expectProgress: () => {
      const wanted = producer.ends().map((end) => end + 1)
      return async (): Promise<ReadonlyArray<string>> => [
        ...listShortfalls(topic, findEnds(copy.records), wanted),
        ...listShortfalls(`${group} in ${topic}`, toIndexes(copy.records, await copy.readCommitted()), wanted)
      ]
    }
  }
}

export type Workload = Awaited<ReturnType<typeof startWorkload>>
