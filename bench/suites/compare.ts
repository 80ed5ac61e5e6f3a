/** The same records through every peer, in turns, so that noise meets all of them alike: the suites cost, long, transform, distance, replicated and cells. */
import { fill } from "../fill.ts"
import { mirrorMaker } from "../peers/mirrorMaker.ts"
import { mirrorMakerWorker } from "../peers/mirrorMakerWorker.ts"
import { onceover } from "../peers/onceover.ts"
import type { Peer } from "../peers/peer.ts"
import { bareLoop, recordByRecord } from "../peers/scripts.ts"
import { fingerprint, measureRun, type Run, warmUp } from "../run.ts"
import { allCells, makeShape, type Shape, topicsOf } from "../shape.ts"
import { deleteMany } from "../topics.ts"
import type { Context } from "./context.ts"

export interface Comparison {
  readonly rounds: number
  readonly shapes: ReadonlyArray<Shape>
  readonly runs: ReadonlyArray<Run>
}

/** From here on others on the machine spoil what is measured. */
const SPOILT_CORES = 0.3

const told = ({ peer, running, whole }: Run): string => {
  const part = running ?? whole
  const figures = `${part.cpuSecondsPerGb.toFixed(2)} CPU s/GB, ${part.mbPerSecond.toFixed(1)} MB/s`
  const others = part.otherCores < SPOILT_CORES ? "" : `; OTHERS USED ${part.otherCores.toFixed(1)} CORES MEANWHILE`
  return `${peer}: ${figures}${running === null ? " (whole)" : ""}${others}`
}

/** Peers whose way through the brokers was gone already, by target. */
const warm = new Set<string>()

const warmAll = async (context: Context, shape: Shape, peers: ReadonlyArray<Peer>): Promise<void> => {
  for (const peer of peers) {
    const way = `${context.target.name}/${peer.id}`
    if (warm.has(way)) continue
    context.say(`  ${peer.name}: turns that do not count, for the brokers to warm up`)
    // Where it does not work, its first turn that counts tells why.
    await warmUp(context, shape, peer).catch(() => undefined)
    warm.add(way)
  }
}

/** The peers in the order of a round, from 1 on: each begins at another one, so that nobody is always first, or behind the same. */
export const turnsOf = <A>(peers: ReadonlyArray<A>, round: number, rounds: number): ReadonlyArray<A> => {
  const from = Math.floor((round - 1) * peers.length / rounds)
  return [...peers.slice(from), ...peers.slice(0, from)]
}

/** Fills the source, runs every peer once a round, and removes what was filled. A run that fails is told and is in no figure. */
const comparePeers = async (
  context: Context,
  shape: Shape,
  peers: ReadonlyArray<Peer>,
  rounds: number
): Promise<ReadonlyArray<Run>> => {
  const { fail, say, source } = context
  const topics = topicsOf(shape)
  const runs: Array<Run> = []
  try {
    await fill(source, shape)
    const wanted = await fingerprint(source, topics)
    await warmAll(context, shape, peers)
    for (let round = 1; round <= rounds; round++) {
      if (round > 1 && !context.inTime()) return runs
      for (const peer of turnsOf(peers.filter((one) => round <= (one.rounds ?? rounds)), round, rounds)) {
        const what = `${shape.name} ${round}/${rounds}`
        try {
          const run = await measureRun({ ...context, peer, shape, wanted })
          runs.push(run)
          if (run.doubts.length === 0) say(`  ${what} ${told(run)}`)
          else fail(`${what} ${peer.name} is not believed: ${run.doubts.slice(0, 3).join("; ")}`)
        } catch (error) {
          fail(`${what} ${peer.name} failed: ${(error as Error).message}`)
        }
      }
    }
  } catch (error) {
    fail(`${shape.name} failed: ${(error as Error).message}`)
  } finally {
    await deleteMany(source, topics)
  }
  return runs
}

const compareShapes = async (
  context: Context,
  shapes: ReadonlyArray<Shape>,
  peers: ReadonlyArray<Peer>,
  rounds: number
): Promise<Comparison> => {
  const runs: Array<Run> = []
  try {
    for (const shape of shapes) {
      const taking = peers.filter((peer) => peer.takes?.(shape) ?? true)
      if (context.inTime()) runs.push(...await comparePeers(context, shape, taking, rounds))
      else context.fail(`${shape.name} is left out: the time of --minutes is up`)
    }
  } finally {
    for (const peer of peers) await peer.end?.()
  }
  return { rounds, shapes, runs }
}

export const COST_SHAPE = "1KB-lz4"

/** The peers of the suite cost, by name: goals are read from these. */
export const costPeers = {
  consumer: onceover({ mode: "consumer" }),
  share: onceover({ mode: "share" }),
  consumerAtLeastOnce: onceover({ mode: "consumer", guarantee: "at-least-once" }),
  shareAtLeastOnce: onceover({ mode: "share", guarantee: "at-least-once" }),
  shareFewLocks: onceover({
    mode: "share",
    flow: { "consumer.override.share.partition.max.record.locks": 4_000 },
    name: "onceover, share mode, exactly-once, no more locks than brokers allow by default"
  }),
  mirrorMaker: mirrorMaker({ tuned: true }),
  bareLoop,
  recordByRecord
}

export const transformPeers = {
  consumer: onceover({ mode: "consumer", transform: true }),
  share: onceover({ mode: "share", transform: true }),
  mirrorMaker: mirrorMaker({ tuned: true, transform: true })
}

export const cellPeers = {
  consumer: onceover({ mode: "consumer" }),
  share: onceover({ mode: "share" }),
  mirrorMaker: mirrorMakerWorker(),
  bareLoop
}

/** Every peer as a fresh process. */
export const cost = (context: Context): Promise<Comparison> =>
  compareShapes(
    context,
    [makeShape({ name: COST_SHAPE }, context.options.megabytes)],
    Object.values(costPeers),
    context.options.rounds
  )

/** So many times the records of the suite cost. */
export const LONG_TIMES = 4

/** What a mirror that has run for a while costs: of a short run much is compiling, for a JVM most of all. */
export const long = (context: Context): Promise<Comparison> =>
  compareShapes(
    context,
    [makeShape({ name: COST_SHAPE }, LONG_TIMES * context.options.megabytes)],
    [costPeers.consumer, costPeers.share, costPeers.shareAtLeastOnce, costPeers.mirrorMaker],
    context.options.rounds
  )

/** With Connect's InsertHeader on both sides: every record is decoded and encoded. */
export const transform = (context: Context): Promise<Comparison> =>
  compareShapes(
    context,
    [makeShape({ name: COST_SHAPE }, context.options.shortMegabytes)],
    Object.values(transformPeers),
    context.options.rounds
  )

const plainPeers = {
  consumer: costPeers.consumer,
  share: costPeers.share,
  mirrorMaker: costPeers.mirrorMaker
}

/** Each way, milliseconds: from one side of an ocean to the other. */
export const WAY_MS = 40

/** The source is far away, as that of most mirrors. */
export const distance = async (context: Context): Promise<Comparison> => {
  const far = context.session.farAway(context.source, WAY_MS)
  const { rounds, shortMegabytes } = context.options
  const shapes = [4, 64].map((partitions) =>
    makeShape({ name: `far-${partitions}-partitions`, partitions }, shortMegabytes)
  )
  try {
    return await compareShapes({ ...context, reached: far.source }, shapes, Object.values(plainPeers), rounds)
  } finally {
    await far.stop("SIGTERM")
  }
}

/** Clusters as they are run: each side has three brokers, and each partition a replica on all of them. */
export const replicated = async (context: Context): Promise<Comparison> => {
  const [source, target] = await context.session.replicated()
  const { rounds, shortMegabytes } = context.options
  const shape = makeShape({ name: "replicated", partitions: 12 }, shortMegabytes)
  try {
    return await compareShapes({ ...context, source, target }, [shape], Object.values(plainPeers), rounds)
  } finally {
    await Promise.all([source.stop(), target.stop()])
  }
}

/** Throughput by size, codec, partitions, topics and batches. */
export const cells = (context: Context): Promise<Comparison> => {
  const { cellMegabytes, cellRounds, cells: wanted } = context.options
  const shapes = allCells(cellMegabytes).filter(({ name }) => wanted.includes(name))
  return compareShapes(context, shapes, Object.values(cellPeers), cellRounds)
}
