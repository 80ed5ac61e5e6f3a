/** All micro benchmarks, with one file in cases/ per group. */
import type { MicroCase } from "./microCase.ts"

/** Add new groups at the end, where they cannot affect the figures of earlier ones. */
export const GROUPS = ["rewrite", "crc", "responses", "produce", "transform", "frames", "ledger", "metrics"] as const

export const casesOf = async (group: string): Promise<ReadonlyArray<MicroCase>> => {
  const file = await import(`./cases/${group}.ts`) as { readonly cases: ReadonlyArray<MicroCase> }
  return file.cases
}
