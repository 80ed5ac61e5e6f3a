/** A reload of a MirrorMaker 2 file imports offsets before the service gets the new configuration. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { runCommand } from "../../../src/cli/runCommand.ts"
import { BASE } from "../../kit/mm2File.ts"

it.effect("a reload imports MirrorMaker's offsets for a flow whose topics were widened, and for no unchanged flow", () =>
  Effect.gen(function*() {
    const folder = mkdtempSync(join(tmpdir(), "onceover-reload-"))
    yield* Effect.addFinalizer(() => Effect.sync(() => rmSync(folder, { recursive: true })))
    const file = join(folder, "mm2.properties")
    const write = (topics: string) =>
      writeFileSync(file, `${BASE}west->east.enabled = true\neast->west.topics = ${topics}\n`)
    write("fares")
    const imports: Array<ReadonlyArray<string>> = []
    const code = yield* runCommand.run(
      { file, untilCaughtUp: false, waitsForClusters: false },
      {
        env: {},
        out: () => {},
        err: () => {},
        terminals: { out: false, err: false },
        screen: null,
        setShutdownTimeout: () => {},
        awaitReload: Effect.sync(() => write("fares, trips")),
        pipeline: Effect.succeed({
          importMm2Offsets: ({ flows }) =>
            Effect.as(Effect.sync(() => imports.push(flows.map(({ name }) => name).sort())), {
              imported: [],
              deferred: []
            }),
          runService: (_, { nextConfig }) => Effect.asVoid(nextConfig ?? Effect.void)
        })
      }
    )
    assert.strictEqual(code, 0)
    assert.deepStrictEqual(imports, [["east->west", "west->east"], ["east->west"]])
  }))
