/** What an invocation measured, and on what. */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { cpus, totalmem } from "node:os"
import { join } from "node:path"
import { jdkCommand } from "../test/kit/broker.ts"
import { projectRoot, versions } from "../test/kit/paths.ts"
import type { Figures } from "./figures.ts"
import type { Peer } from "./shapes.ts"

export type Column = Peer | `baseline ${Peer}`

export interface Measurement {
  readonly shape: string
  readonly column: Column
  readonly figures: Figures
}

export interface Results {
  readonly conditions: string
  /** onceover's version. Results that were saved before 0.9.0 have it only in `conditions`. */
  readonly version?: string
  readonly measurements: Array<Measurement>
  readonly failures: Array<string>
}

export const readResults = (file: string): Results => JSON.parse(readFileSync(file, "utf8")) as Results

const outputOf = (command: string, ...args: ReadonlyArray<string>): string =>
  spawnSync(command, args, { cwd: projectRoot, encoding: "utf8" }).stdout?.trim() || "unknown"

export const readVersion = (): string =>
  (JSON.parse(readFileSync(join(projectRoot, "package.json"), "utf8")) as { readonly version: string }).version

export const describeConditions = (args: ReadonlyArray<string>, benchmark = "npm run bench --"): string => {
  const command = [benchmark, ...args].join(" ").replace(/ --$/, "")
  const java = /\d[\d.]*/.exec(outputOf(jdkCommand("java"), "--version"))?.[0] ?? "unknown"
  const version = readVersion()
  return [
    `Measured with \`${command}\` on ${cpus().length} cores (${cpus()[0]?.model})`,
    `with ${Math.round(totalmem() / 1e9)} GB of memory:`,
    `onceover ${version}, Node ${process.versions.node}, Kafka ${versions.kafka}, MirrorMaker ${versions.mirrorMaker}, Java ${java}.`
  ].join("\n")
}
