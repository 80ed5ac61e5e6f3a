/** Runs the selected shapes: each workload is written once, and the mirrors take turns on it. */
import { projectRoot } from "../test/kit/paths.ts"
import type { Figures } from "./figures.ts"
import { makeFill } from "./fill.ts"
import type { Options } from "./options.ts"
import { mirrorMaker } from "./peers/mirrorMaker.ts"
import { onceover } from "./peers/onceover.ts"
import type { StartMirror } from "./peers/peer.ts"
import type { Measurement, Peer } from "./results.ts"
import { measureBacklog, measureSteady, type Run, warmUp } from "./run.ts"
import type { Session } from "./session.ts"
import { type Backlog, MODES, type Shape, type Variant, type Workload } from "./shapes.ts"
import { createTopics, deleteNamed } from "./topics.ts"

export interface Reporter {
  readonly progress: (message: string) => void
  readonly measured: (measurement: Measurement) => void
  readonly failed: (message: string) => void
}

interface Contender {
  readonly peer: Peer
  readonly variant: Variant
  readonly start: StartMirror
}

/**
 * Unmeasured mirroring, so that the JVMs have compiled their hot code. onceover's warms only the brokers, because each of
 * its runs is a new process. A Connect worker warms up again for each workload, because the codec may be new to it.
 */
const WARM_UP_MS = { onceover: { first: 4_000, later: 0 }, mm2: { first: 20_000, later: 2_000 } }

export const measureShapes = async (session: Session, options: Options, reporter: Reporter): Promise<void> => {
  const { baseline, flow, peers, profileFolder } = options
  const fill = makeFill(session)
  const [atLeastOnce, exactlyOnce] = [mirrorMaker(session, false), mirrorMaker(session, true)]
  const modes = MODES.filter((mode) => peers.has(mode))

  const contendersOf = ({ reference, variant }: Shape): ReadonlyArray<Contender> => {
    const contenders: Array<Contender> = []
    for (const mode of modes) {
      const start = onceover(session, { checkout: projectRoot, mode, flow, profileFolder })
      contenders.push({ peer: mode, variant, start })
      if (reference.program === "onceover") contenders.push({ peer: mode, variant: reference.variant, start })
      else if (baseline !== undefined) {
        const start = onceover(session, { checkout: baseline, mode, flow, profileFolder: undefined })
        contenders.push({ peer: `baseline-${mode}`, variant, start })
      }
    }
    if (reference.program === "mm2" && peers.has("mm2")) {
      const { start } = reference.variant === "exactly-once" ? exactlyOnce : atLeastOnce
      contenders.push({ peer: "mm2", variant: reference.variant, start })
    }
    return contenders
  }

  const attempt = (what: string, action: () => Promise<void>): Promise<void> =>
    action().catch((error: unknown) => reporter.failed(`${what}: ${(error as Error).message}`))

  const warmed = new Set<string>()
  const warmUpAll = async (contenders: ReadonlyArray<Contender>, load: Backlog, makeRun: (one: Contender) => Run) => {
    const byProcess = Map.groupBy(contenders, ({ peer, variant }) => variant === "exactly-once" ? variant : peer)
    for (const [name, [contender]] of byProcess) {
      if (contender === undefined || name.startsWith("baseline")) continue
      const { first, later } = WARM_UP_MS[contender.peer === "mm2" ? "mm2" : "onceover"]
      let remainingMs = (warmed.has(name) ? later : first) * options.warmUpFactor
      warmed.add(name)
      if (remainingMs > 0) reporter.progress(`warming up with ${name}`)
      await attempt(`warm-up with ${name}`, async () => {
        while (remainingMs > 0) remainingMs -= Math.max(2_000, await warmUp(makeRun(contender), load, remainingMs))
      })
    }
  }

  const measureWorkload = async (workload: Workload, contenders: ReadonlyArray<Contender>) => {
    const { load } = workload
    const sourcePrefix = `${session.uniqueName()}-${workload.name}-`
    const makeRun = ({ start, variant }: Contender, isWarmUp = false): Run => ({
      session,
      start,
      job: { name: session.uniqueName(), workload, sourcePrefix, variant, isWarmUp }
    })
    const runRounds = async (measure: (run: Run) => Promise<Figures>) => {
      for (let round = 0; round < options.rounds; round++) {
        for (const contender of contenders) {
          const { peer, variant } = contender
          await attempt(`${workload.name} ${variant} ${peer}`, async () => {
            reporter.measured({ workload: workload.name, peer, variant, figures: await measure(makeRun(contender)) })
          })
        }
      }
    }
    if (load.kind === "steady") return runRounds((run) => measureSteady(run, load))
    try {
      reporter.progress(`${workload.name}: writing ${load.records} records`)
      await createTopics(session.source, sourcePrefix, workload)
      const sent = await fill(sourcePrefix, workload, load)
      await warmUpAll(contenders, load, (contender) => makeRun(contender, true))
      await runRounds((run) => measureBacklog(run, load, sent))
    } finally {
      await exactlyOnce.stopWorker()
      await deleteNamed(session.source, [sourcePrefix])
    }
  }

  for (const [name, shapes] of Map.groupBy(options.shapes, ({ workload }) => workload.name)) {
    const distinct = new Map(shapes.flatMap(contendersOf).map((one) => [`${one.peer} ${one.variant}`, one]))
    const [{ workload }] = shapes as [Shape]
    if (distinct.size > 0) await attempt(name, () => measureWorkload(workload, [...distinct.values()]))
  }
}
