/** Reads and writes bench/baseline.json. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { FiguresOf } from "./compare.ts"

export interface Baseline {
  /** The Node version and architecture, such as "26.15.1 x64". Instruction counts depend on both. */
  readonly counted: string
  readonly figures: FiguresOf
}

const file = join(import.meta.dirname, "../baseline.json")

export const currentPlatform = (): string => `${process.versions.node} ${process.arch}`

export const readBaseline = (): Baseline => JSON.parse(readFileSync(file, "utf8")) as Baseline

/** Units that were not measured keep their figures. */
export const writeBaseline = (figures: FiguresOf): void => {
  let known: FiguresOf = {}
  try {
    known = readBaseline().figures
  } catch {
    // There is no baseline yet.
  }
  const baseline: Baseline = { counted: currentPlatform(), figures: { ...known, ...figures } }
  writeFileSync(file, `${JSON.stringify(baseline, null, 2)}\n`)
}
