/** What a run of the benchmark has found: the document of .work/bench/latest.json. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { projectRoot } from "../test/kit/paths.ts"
import type { Machine } from "./machine.ts"
import type { Run } from "./run.ts"
import type { Shape } from "./shape.ts"
import type { Bin } from "./stats.ts"

/** Of every suite: when, of which revision, how loaded the machine was before (a minute's mean), how long it took. */
export interface Measured {
  readonly date: string
  readonly commit?: string
  /** The processor, as its maker calls it. */
  readonly cpu?: string
  readonly load: number
  readonly seconds: number
  /** Sentences on what did not work; they belong to the result. */
  readonly failures: ReadonlyArray<string>
}

export interface Compared extends Measured {
  readonly rounds: number
  readonly shapes: ReadonlyArray<Shape>
  readonly runs: ReadonlyArray<Run>
  /** Shapes whose runs are older than `date` and `commit` say. */
  readonly kept?: ReadonlyArray<string>
}

export interface Latency {
  readonly peer: string
  readonly records: number
  /** Milliseconds. */
  readonly median: number
  readonly p99: number
  readonly max: number
  readonly bins: ReadonlyArray<Bin>
  /** Medians and 99th percentiles of all rounds, in their order; the rest is of the one in the middle. */
  readonly rounds?: ReadonlyArray<readonly [median: number, p99: number]>
}

export interface Latencies extends Measured {
  readonly recordsPerSecond: number
  readonly valueBytes: number
  readonly partitions: number
  readonly measured: ReadonlyArray<Latency>
}

export interface Starts extends Measured {
  /** Seconds from the start of the process until the first record was readable, one a round. */
  readonly measured: ReadonlyArray<{ readonly peer: string; readonly seconds: ReadonlyArray<number> }>
}

export interface MemoryFigure {
  readonly peer: string
  readonly peakMb: number
  /** After all was mirrored and it was quiet for `idleSeconds`. */
  readonly idleMb: number
}

export interface Memories extends Measured {
  readonly what: string
  readonly idleSeconds: number
  readonly measured: ReadonlyArray<MemoryFigure>
}

export interface Peaks extends Measured {
  readonly measured: ReadonlyArray<
    {
      readonly tool: string
      readonly mbPerSecond: ReadonlyArray<number>
      readonly cpuSecondsPerGb: ReadonlyArray<number>
    }
  >
}

/** One mirror at a steady load. */
export interface ScalePoint {
  /** Members of the group, all in one process. */
  readonly lanes: number
  readonly topics: number
  /** Of all topics. */
  readonly partitions: number
  readonly recordsPerSecond: number
  /** Of the whole process. */
  readonly cpuSecondsPerMinute: number
  readonly residentMb: number
}

export interface Scales extends Measured {
  readonly windowSeconds: number
  /** Share mode, as many partitions as the most lanes, and as many records a lane. */
  readonly lanes: ReadonlyArray<ScalePoint>
  /** Consumer mode, one lane, the same records a second. */
  readonly partitions: ReadonlyArray<ScalePoint>
}

export interface LedgerStarts extends Measured {
  readonly entries: number
  readonly fillSeconds: number
  readonly measured: Starts["measured"]
}

export interface Soaked {
  readonly peer: string
  /** MB an hour, without the first quarter of the time. */
  readonly growth: number
  /** The growth lies within this much of it (95 %). */
  readonly noise: number
  /** Resident MB of each minute, the middle one. */
  readonly residentMb: ReadonlyArray<number>
}

export interface Soak extends Measured {
  readonly minutes: number
  readonly recordsPerSecond: number
  readonly measured: ReadonlyArray<Soaked>
}

export interface Suites {
  readonly cost?: Compared
  readonly long?: Compared
  readonly transform?: Compared
  readonly cells?: Compared
  readonly distance?: Compared
  readonly replicated?: Compared
  readonly latency?: Latencies
  readonly start?: Starts
  readonly memory?: Memories
  readonly topics?: Memories
  readonly peak?: Peaks
  readonly scale?: Scales
  readonly ledger?: LedgerStarts
  /** Of a command of its own: bench/soak.ts. */
  readonly soak?: Soak
}

export interface Results {
  readonly date: string
  readonly command: string
  readonly machine: Machine
  readonly suites: Suites
}

export const RESULTS_NAME = ".work/bench/latest.json"
/** Its own file: an hour's run and others beside it do not write over each other. */
export const SOAK_NAME = ".work/bench/soak.json"

const read = (name: string): unknown => {
  try {
    return JSON.parse(readFileSync(join(projectRoot, name), "utf8"))
  } catch {
    return undefined
  }
}

const write = (name: string, found: object): void => {
  mkdirSync(join(projectRoot, ".work/bench"), { recursive: true })
  writeFileSync(join(projectRoot, name), `${JSON.stringify(found, null, 1)}\n`)
}

/** Of the last run; undefined: there is none that can be read. */
export const readResults = (): Results | undefined => read(RESULTS_NAME) as Results | undefined
export const writeResults = (results: Results): void => write(RESULTS_NAME, results)
export const writeSoak = (soak: Soak): void => write(SOAK_NAME, soak)

/** With what `npm run bench:soak` has found last. */
export const withSoak = (results: Results): Results => {
  const soak = read(SOAK_NAME) as Soak | undefined
  return soak === undefined ? results : { ...results, suites: { ...results.suites, soak } }
}

/** Cells that were measured anew replace their old figures, the others stay, but those of another machine. */
const mergeCells = (old: Compared, fresh: Compared): Compared => {
  if (old.cpu !== fresh.cpu) return fresh
  // One that was asked for and left out has no runs.
  const anew = new Set(fresh.runs.map(({ shape }) => shape))
  const runs = old.runs.filter(({ shape }) => !anew.has(shape))
  const kept = new Set(runs.map(({ shape }) => shape))
  const asked = new Set(fresh.shapes.map(({ name }) => name))
  const older = new Map(old.shapes.map((shape) => [shape.name, shape]))
  return {
    ...fresh,
    // What is told of a cell begins with its name.
    failures: [...old.failures.filter((line) => !asked.has(line.split(" ", 1)[0] ?? "")), ...fresh.failures],
    shapes: [
      ...old.shapes.filter(({ name }) => !asked.has(name)),
      ...fresh.shapes.map((shape) => kept.has(shape.name) ? older.get(shape.name) ?? shape : shape)
    ],
    runs: [...runs, ...fresh.runs],
    kept: [...kept]
  }
}

/** The suites of both; of a suite that both have, the fresh one, of cells the union. */
export const mergeSuites = (old: Suites, fresh: Suites): Suites => ({
  ...old,
  ...fresh,
  ...(old.cells !== undefined && fresh.cells !== undefined ? { cells: mergeCells(old.cells, fresh.cells) } : {})
})
