/**
 * Records what a release stores and prints. Copy this folder into a checkout of the release, run
 * `node test/compatibility/capture.ts VERSION` there, and copy the new folder and surface.txt back.
 * Never capture a release again with later code.
 */
import { Effect } from "effect"
import { globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { HISTORIES } from "./histories.ts"
import { makeOperatorWorld } from "./operatorWorld.ts"
import { saveCluster } from "./storedClusters.ts"
import { listSurface } from "./surface.ts"

const [release] = process.argv.slice(2)
if (release === undefined) throw new Error("usage: capture.ts VERSION")
const folder = join(import.meta.dirname, release)
mkdirSync(folder)

/** The `--json` fields that the earlier releases have printed in this history. */
const readEarlierFields = (name: string): ReadonlySet<string> =>
  new Set(
    globSync(join(import.meta.dirname, `*/${name}.json`))
      .flatMap((file) => (JSON.parse(readFileSync(file, "utf8")) as { readonly fields: ReadonlyArray<string> }).fields)
  )

for (const [name, history] of Object.entries(HISTORIES)) {
  const captured = await Effect.runPromise(Effect.scoped(Effect.gen(function*() {
    const world = yield* makeOperatorWorld(history)
    yield* history.play(world)
    const { east, fields, west } = world
    return {
      fields: [...fields.difference(readEarlierFields(name))].sort(),
      acls: { east: [...east.acls.stored.values()], west: [...west.acls.stored.values()] },
      east: yield* saveCluster(east.embedded),
      west: yield* saveCluster(west.embedded)
    }
  })))
  writeFileSync(join(folder, `${name}.json`), `${JSON.stringify(captured, null, 1)}\n`)
}

const surface = await Effect.runPromise(listSurface)
writeFileSync(join(import.meta.dirname, "surface.txt"), `${surface.toSorted().join("\n")}\n`)
