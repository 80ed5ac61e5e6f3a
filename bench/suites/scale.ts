/**
 * What a member costs as there are more of them, and as topics and partitions grow: processor time and memory of one process
 * at a steady trickle of records. Lanes share a topic in share mode, and each lane more brings its own records; partitions
 * grow under one lane in consumer mode, and the records stay as many.
 */
import { setTimeout as delay } from "node:timers/promises"
import { until } from "../../test/kit/until.ts"
import { onceover } from "../peers/onceover.ts"
import { type Mirror, targetTopic } from "../peers/peer.ts"
import { openProgress } from "../progress.ts"
import type { Measured, ScalePoint, Scales } from "../results.ts"
import { makeJob, tidyUp, watchTree } from "../run.ts"
import { makeShape } from "../shape.ts"
import { median } from "../stats.ts"
import { doubtsAfter, type Load, startLoad } from "../steadyLoad.ts"
import { createMany, deleteMany } from "../topics.ts"
import type { Context } from "./context.ts"

/** What is steady: the records, and how they are spread. */
type Place = Pick<ScalePoint, "lanes" | "topics" | "partitions" | "recordsPerSecond">

export const LANES = [1, 4, 16, 64]
const LANE_PARTITIONS = 64
const RECORDS_A_LANE = 2

export const PARTITIONS = [10, 100, 1_000, 10_000]
const PARTITIONS_A_TOPIC = 10
const RECORDS = 100

/** From the first record in the target on: what was started compiles, groups settle. */
const WARM_SECONDS = 15
/** Settings and rights of topics are compared each minute: there is one such time in every window. */
const WINDOW_SECONDS = 60

const measurePoint = async (context: Context, mode: "consumer" | "share", place: Place): Promise<ScalePoint> => {
  const { source, target } = context
  const { lanes, partitions, recordsPerSecond, topics } = place
  const each = partitions / topics
  const shape = makeShape({ name: `scale-${mode}-${lanes}-${partitions}`, topics, partitions: each }, 1)
  const job = makeJob(context, shape, onceover({ mode }))
  const mirrored = job.topics.map((topic) => targetTopic(job.run, topic))
  let started: Mirror | undefined
  let load: Load | undefined
  try {
    await Promise.all([createMany(source, job.topics, each), createMany(target, mirrored, each)])
    const mirror = started = await onceover({ mode, flow: { "tasks.max": lanes } }).start(job)
    load = await startLoad({ cluster: source, topics: job.topics, partitions: each, recordsPerSecond })
    const progress = await openProgress(target, mirrored)
    await until(async () => !mirror.running() || await progress.stable() > 0, {
      what: () => `the first record: ${mirror.output().slice(-2_000)}`,
      timeoutMs: 300_000,
      everyMs: 200
    }).finally(progress.close)
    await delay(WARM_SECONDS * 1000)
    const usage = watchTree(mirror.pid)
    const before = usage().cpuSeconds
    const begun = performance.now()
    const resident: Array<number> = []
    while (performance.now() - begun < WINDOW_SECONDS * 1000) {
      await delay(1_000)
      resident.push(usage().rssMb)
    }
    const minutes = (performance.now() - begun) / 60_000
    const cpuSecondsPerMinute = (usage().cpuSeconds - before) / minutes
    await load.stop()
    const doubts = await doubtsAfter(job, load.sent())
    if (!mirror.running()) throw new Error(`the mirror ended by itself: ${mirror.output().slice(-2_000)}`)
    if (doubts.length > 0) throw new Error(`it is not believed: ${doubts.slice(0, 3).join("; ")}`)
    return { ...place, cpuSecondsPerMinute, residentMb: median(resident) }
  } finally {
    await load?.stop()
    await started?.stop()
    await Promise.all([deleteMany(source, job.topics), tidyUp(context, job, mirrored)])
  }
}

/** What the smaller ones need together is a part of a core, so they share their minute; the largest has its own. */
const measureAll = async (
  context: Context,
  mode: "consumer" | "share",
  places: ReadonlyArray<Place>
): Promise<ReadonlyArray<ScalePoint>> => {
  const measure = async (place: Place): Promise<ReadonlyArray<ScalePoint>> => {
    const what = `${place.lanes} lanes, ${place.partitions} partitions, ${mode} mode`
    try {
      const found = await measurePoint(context, mode, place)
      context.say(
        `  ${what}: ${found.cpuSecondsPerMinute.toFixed(2)} CPU s a minute, ${found.residentMb.toFixed(0)} MB`
      )
      return [found]
    } catch (error) {
      context.fail(`${what} failed: ${(error as Error).message}`)
      return []
    }
  }
  const small = await Promise.all(places.slice(0, -1).map(measure))
  const large = await Promise.all(places.slice(-1).map(measure))
  return [...small, ...large].flat()
}

export const scale = async (context: Context): Promise<Omit<Scales, keyof Measured>> => ({
  windowSeconds: WINDOW_SECONDS,
  lanes: await measureAll(
    context,
    "share",
    LANES.map((lanes) => ({ lanes, topics: 1, partitions: LANE_PARTITIONS, recordsPerSecond: RECORDS_A_LANE * lanes }))
  ),
  partitions: await measureAll(
    context,
    "consumer",
    PARTITIONS.map((partitions) => ({
      lanes: 1,
      topics: partitions / PARTITIONS_A_TOPIC,
      partitions,
      recordsPerSecond: RECORDS
    }))
  )
})
