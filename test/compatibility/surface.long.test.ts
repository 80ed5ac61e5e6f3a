/**
 * surface.txt is a snapshot of `listSurface`, and jsonFields.tsv has each `--json` field with the histories that print it. Delete a line
 * only if the manual never had the name, or the changelog has the step.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import { HISTORIES } from "./histories.ts"
import { makeOperatorWorld } from "./operatorWorld.ts"
import { listSurface } from "./surface.ts"

const readLines = (file: string) => readFileSync(new URL(file, import.meta.url), "utf8").trimEnd().split("\n")

it.live(
  "every command, flag, config key, metric, finding code, route, /status field and export of the snapshot still exists",
  () =>
    Effect.gen(function*() {
      const snapshot = readLines("surface.txt")
      const today = new Set(yield* listSurface)
      assert.isAbove(snapshot.length, 300)
      assert.deepStrictEqual(snapshot.filter((name) => !today.has(name)), [])
    })
)

const PRINTED = Map.groupBy(
  readLines("jsonFields.tsv").flatMap((line) => {
    const [field, histories] = line.split("\t") as [string, string]
    return histories.split(",").map((history) => ({ field, history: history as keyof typeof HISTORIES }))
  }),
  ({ history }) => history
)

describe.concurrent("commands keep their exit codes and --json fields", () => {
  it.live.each([...PRINTED.keys()])("in the history %s", (name) =>
    Effect.gen(function*() {
      const world = yield* makeOperatorWorld(HISTORIES[name])
      yield* HISTORIES[name].play(world)
      const today = new Set([...world.fields].flatMap((field) => [field, field.replace(/: \w+$/, "")]))
      assert.deepStrictEqual(PRINTED.get(name)!.map(({ field }) => field).filter((field) => !today.has(field)), [])
    }))
})
