/** The command line of the benchmark. */
import { parseArgs } from "node:util"
import { allCells, someCells } from "./shape.ts"

/** In the order in which they run: where time is up, what comes last is left out. */
export const SUITES = [
  "cost",
  "transform",
  "latency",
  "distance",
  "start",
  "ledger",
  "memory",
  "cells",
  "long",
  "replicated",
  "scale",
  "peak",
  "topics"
] as const
export type SuiteName = typeof SUITES[number]

export interface Options {
  readonly suites: ReadonlyArray<SuiteName>
  readonly rounds: number
  /** Of the suite cells. */
  readonly cellRounds: number
  readonly cells: ReadonlyArray<string>
  /** Record bytes of a run of the cost suite, MB: the same for all peers, whatever they cost falls as a run gets longer. */
  readonly megabytes: number
  /** Of transform, distance, replicated, memory and peak. */
  readonly shortMegabytes: number
  /** Record bytes of a cell, MB; of small records a quarter, of large ones in zstd four times as many. */
  readonly cellMegabytes: number
  readonly latencySeconds: number
  /** Records a second, of the suite latency. */
  readonly latencyRate: number
  readonly idleSeconds: number
  /** Nothing is begun when this many minutes are over. */
  readonly minutes: number
  readonly topics: number
  readonly partitions: number
  /** Of the suite ledger. */
  readonly ledgerEntries: number
  readonly merge: boolean
  readonly publish: boolean
  readonly help: boolean
}

export const HELP = `npm run bench -- [OPTIONS]

  --suite NAMES       which, with commas: ${SUITES.join(", ")}; or all (default: all, with some of the cells)
  --cells NAMES       which cells, with commas, or all (default: ${someCells.join(", ")})
  --rounds N          how often each peer runs, in turns (3)
  --megabytes N       record bytes of a run of cost (1500); of transform, distance, replicated, memory and peak a third,
                      of long four times as many
  --cell-megabytes N  record bytes of a cell (800), which runs --cell-rounds N times (as --rounds)
  --latency-seconds N measured seconds of latency (10)
  --latency-rate N    records a second of latency (1000)
  --idle-seconds N    quiet seconds before memory is read (20)
  --topics N          topics of the suite topics (1000), with --partitions N each (10)
  --ledger-entries N  entries of the suite ledger (10000000)
  --minutes N         begin nothing after so many (90; give more for all cells: 150)
  --quick             one round of less; a few minutes, for a look at whether all works
  --merge             keep what .work/bench/latest.json has of other suites and cells
  --publish           write docs/performance.json, the plots and the tables in docs/performance.md;
                      with --suite none, from .work/bench/latest.json
`

const number = (name: string, text: string, lowest: number): number => {
  const found = Number(text)
  if (Number.isInteger(found) && found >= lowest) return found
  throw new Error(`--${name} is ${JSON.stringify(text)}: a whole number from ${lowest} is wanted`)
}

const names = <A extends string>(option: string, text: string, allowed: ReadonlyArray<A>): ReadonlyArray<A> => {
  if (text === "all") return allowed
  if (text === "none") return []
  return text.split(",").map((name) => {
    const found = allowed.find((one) => one === name.trim())
    if (found !== undefined) return found
    throw new Error(`--${option} has no ${JSON.stringify(name.trim())}: it takes ${allowed.join(", ")}, all or none`)
  })
}

/** @throws Error in one sentence when an option is not as it has to be */
export const parseOptions = (args: ReadonlyArray<string>): Options => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      suite: { type: "string", default: "all" },
      cells: { type: "string" },
      rounds: { type: "string" },
      megabytes: { type: "string" },
      "cell-megabytes": { type: "string" },
      "cell-rounds": { type: "string" },
      "latency-seconds": { type: "string" },
      "latency-rate": { type: "string", default: "1000" },
      "idle-seconds": { type: "string" },
      minutes: { type: "string" },
      topics: { type: "string" },
      partitions: { type: "string", default: "10" },
      "ledger-entries": { type: "string" },
      quick: { type: "boolean", default: false },
      merge: { type: "boolean", default: false },
      publish: { type: "boolean", default: false },
      help: { type: "boolean", default: false }
    }
  })
  const { quick } = values
  const allNames = allCells(1).map(({ name }) => name)
  const count = (name: string, text: string | undefined, usual: number, short: number) =>
    number(name, text ?? String(quick ? short : usual), 1)
  const megabytes = count("megabytes", values.megabytes, 1_500, 150)
  const rounds = count("rounds", values.rounds, 3, 1)
  return {
    suites: names("suite", values.suite, SUITES),
    rounds,
    cells: values.cells === undefined
      ? (quick ? ["1KB-lz4", "100B-lz4"] : someCells)
      : names("cells", values.cells, allNames),
    cellRounds: count("cell-rounds", values["cell-rounds"], rounds, rounds),
    megabytes,
    shortMegabytes: Math.ceil(megabytes / 3),
    cellMegabytes: count("cell-megabytes", values["cell-megabytes"], 800, 50),
    latencySeconds: count("latency-seconds", values["latency-seconds"], 10, 5),
    latencyRate: number("latency-rate", values["latency-rate"], 1),
    idleSeconds: count("idle-seconds", values["idle-seconds"], 20, 5),
    minutes: count("minutes", values.minutes, 90, 10),
    topics: count("topics", values.topics, 1_000, 100),
    partitions: number("partitions", values.partitions, 1),
    ledgerEntries: count("ledger-entries", values["ledger-entries"], 10_000_000, 100_000),
    merge: values.merge,
    publish: values.publish,
    help: values.help
  }
}
