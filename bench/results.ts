/** What an invocation measured, and on what. */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { cpus, loadavg, totalmem } from "node:os"
import { jdkCommand } from "../test/kit/broker.ts"
import { projectRoot, versions } from "../test/kit/paths.ts"
import type { Figures } from "./figures.ts"
import type { Mode, Variant } from "./shapes.ts"

export type Peer = Mode | "mm2" | `baseline-${Mode}`

export interface Measurement {
  readonly workload: string
  readonly peer: Peer
  readonly variant: Variant
  readonly figures: Figures
}

export interface Results {
  readonly conditions: string
  readonly measurements: Array<Measurement>
  readonly failures: Array<string>
}

/** Runs of the same mirror and shape in several files count as rounds. */
export const readResults = (files: ReadonlyArray<string>): Results => {
  const all = files.map((file) => JSON.parse(readFileSync(file, "utf8")) as Results)
  return {
    conditions: all.map(({ conditions }) => conditions).join("\n\n"),
    measurements: all.flatMap(({ measurements }) => measurements),
    failures: all.flatMap(({ failures }) => failures)
  }
}

const outputOf = (command: string, ...args: ReadonlyArray<string>): string =>
  spawnSync(command, args, { cwd: projectRoot, encoding: "utf8" }).stdout?.trim() || "unknown"

export const describeConditions = (args: ReadonlyArray<string>): string => {
  const command = ["npm run bench", ...args.length > 0 ? ["--", ...args] : []].join(" ")
  const java = /\d[\d.]*/.exec(outputOf(jdkCommand("java"), "--version"))?.[0] ?? "unknown"
  const commit = outputOf("git", "describe", "--always", "--dirty")
  return [
    `Measured with \`${command}\` on ${new Date().toISOString().slice(0, 10)}, on ${cpus().length} cores (${
      cpus()[0]?.model
    })`,
    `with ${Math.round(totalmem() / 1e9)} GB of memory and a prior load average of ${loadavg()[0]?.toFixed(1)}.`,
    `onceover ${commit}, Node ${process.versions.node}, Kafka ${versions.kafka}, MirrorMaker ${versions.mirrorMaker}, Java ${java}.`
  ].join("\n")
}
