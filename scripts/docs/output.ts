/**
 * `npm run docs:output [-- NAME...]`: runs the runbooks' commands between embedded clusters, and writes what they print into
 * the pages. A NAME such as `recovery` selects one runbook.
 */
import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { projectRoot } from "../../test/kit/paths.ts"
import { refuse } from "../../test/kit/scriptOptions.ts"
import { replaceOutputs } from "./runbooks/page.ts"
import { readPage, type Walkthrough } from "./runbooks/reader.ts"
import { WALKTHROUGHS } from "./runbooks/walkthroughs.ts"

const refresh = async ({ page, run, setUpPage }: Walkthrough): Promise<void> => {
  try {
    const outputs = await Effect.runPromise(Effect.scoped(run))
    for (const section of setUpPage === undefined ? [page] : [setUpPage, page]) {
      const [path = ""] = section.split("#")
      writeFileSync(join(projectRoot, path), replaceOutputs(readPage(path), outputs))
      console.log(`Refreshed ${path}.`)
    }
  } catch (error) {
    console.error(`${page} was not refreshed:`, error instanceof Error ? error.message : error)
    process.exitCode = 1
  }
}

const names = process.argv.slice(2)
const known = Object.keys(WALKTHROUGHS)
const unknown = names.filter((name) => !known.includes(name))
if (unknown.length > 0) refuse(`There is no runbook ${unknown.join(", ")}. Choose from ${known.join(", ")}.`)
await Promise.all((names.length === 0 ? known : names).map((name) => refresh(WALKTHROUGHS[name]!)))
