/**
 * Records what a release stores and prints. Copy this folder into a checkout of the release, run
 * `node test/compatibility/capture.ts VERSION` there, and copy the new folder, surface.txt and jsonFields.tsv back.
 * Never capture a release again with later code.
 */
import { Effect } from "effect"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { HISTORIES } from "./histories.ts"
import { makeOperatorWorld } from "./operatorWorld.ts"
import { saveCluster } from "./storedClusters.ts"
import { listSurface } from "./surface.ts"

const [release] = process.argv.slice(2)
if (release === undefined) throw new Error("usage: capture.ts VERSION")
const folder = join(import.meta.dirname, release)
mkdirSync(folder)

/** The histories that print each `--json` field. */
const printedIn = new Map<string, ReadonlyArray<string>>()

for (const [name, history] of Object.entries(HISTORIES)) {
  const captured = await Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const world = yield* makeOperatorWorld(history)
    yield* history.play(world)
    const { east, fields, west } = world
    for (const field of fields) printedIn.set(field, [...printedIn.get(field) ?? [], name])
    return {
      acls: { east: [...east.acls.stored.values()], west: [...west.acls.stored.values()] },
      east: yield* saveCluster(east.embedded),
      west: yield* saveCluster(west.embedded)
    }
  })))
  writeFileSync(join(folder, `${name}.json`), `${JSON.stringify(captured, null, 1)}\n`)
}

const writeLines = (file: string, lines: ReadonlyArray<string>): void =>
  writeFileSync(join(import.meta.dirname, file), `${lines.toSorted().join("\n")}\n`)

writeLines("jsonFields.tsv", [...printedIn].map(([field, names]) => `${field}\t${names.toSorted().join()}`))
writeLines("surface.txt", await Effect.runPromise(listSurface))
