/** Runs `onceover init`, so that histories test the settings that new users get. */
import { Deferred, Effect } from "effect"
import { parse } from "yaml"
import { Process } from "./process.ts"
import type { Settings } from "./setup.ts"
import type { World } from "./world.ts"

const OUT = "/etc/onceover/first.yaml"
/** The setup decides these. */
const DRAWN = new Set(["name", "source", "target", "topics", "group.id", "replication.policy"])

/** The setup's own settings replace those of `init`, as an operator's edits do. */
export const applyFirstFile = Effect.fnUntraced(function*(world: World, purpose: string) {
  const { east, west } = world.clusters.bootstrap
  const mode = world.settings["offsets"] === "equal" ? ["--offsets", "equal"] : []
  const logins = [...world.site.passLogin("source", "east"), ...world.site.passLogin("target", "west")]
  const args = ["init", "--source", east, "--target", west, "--for", purpose, "--out", OUT, ...mode, ...logins]
  const process = new Process(world, "init", args)
  yield* process.start
  if ((yield* Deferred.await(process.exited)) !== 0) return yield* Effect.die(new Error(process.lines.join("\n")))
  const { flows: [flow] } = parse(world.files.get(OUT)!) as { readonly flows: readonly [Settings] }
  world.configure({ ...Object.fromEntries(Object.entries(flow).filter(([key]) => !DRAWN.has(key))), ...world.settings })
})
