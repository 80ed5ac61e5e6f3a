/** surface.txt is a snapshot of `listSurface`. Delete a line only if the manual never had the name, or the changelog has the step. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import { listSurface } from "./surface.ts"

it.live(
  "every command, flag, config key, metric, finding code, route, /status field and export of the snapshot still exists",
  () =>
    Effect.gen(function*() {
      const snapshot = readFileSync(new URL("surface.txt", import.meta.url), "utf8").trimEnd().split("\n")
      const today = new Set(yield* listSurface)
      assert.isAbove(snapshot.length, 300)
      assert.deepStrictEqual(snapshot.filter((name) => !today.has(name)), [])
    })
)
