/** An operator of a lifecycle world, who runs command lines. The flow has the settings that `init` writes. */
import { assert } from "@effect/vitest"
import { Effect } from "effect"
import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parseCommandLine } from "../../../src/cli/commandLine.ts"
import { loadPipeline } from "../../../src/cli/commands.ts"
import { program } from "../../../src/cli/program.ts"
import { loadConfig } from "../../../src/config/load.ts"
import type { Plain } from "../../kit/configFile.ts"
import { makeWorkFolder } from "../../kit/paths.ts"
import { makeLifecycleWorld } from "./lifecycleWorld.ts"

/** `words` start with the program's name, as a printed command does. */
export const runWords = Effect.fnUntraced(function*(words: ReadonlyArray<string>, isTerminal = false) {
  const printed = { out: "", err: "" }
  const code = yield* program(parseCommandLine(words.slice(1)), {
    env: {},
    out: (text) => void (printed.out += text),
    err: (text) => void (printed.err += text),
    terminals: { out: isTerminal, err: false },
    screen: null,
    pipeline: loadPipeline,
    setShutdownTimeout: () => {}
  })
  return { code, ...printed }
})

/** Returns the output of a command that must succeed. */
export const succeed = Effect.fnUntraced(function*(words: ReadonlyArray<string>, isTerminal = false) {
  const { code, err, out } = yield* runWords(words, isTerminal)
  assert.strictEqual(code, 0, [words.join(" "), err, out].join("\n"))
  return out
})

export const makeOperatedWorld = Effect.fnUntraced(function*(settings: Plain = {}) {
  const flow = {
    name: "flow",
    source: "east",
    target: "west",
    "group.id": "flow",
    "group.protocol": "consumer",
    "tasks.max": 1,
    "replication.factor": 1,
    "replication.policy": "identity",
    "provenance.header.enabled": false,
    ...settings
  }
  const world = yield* makeLifecycleWorld(flow)
  const folder = yield* Effect.acquireRelease(
    Effect.sync(() => makeWorkFolder("operator")),
    (path) => Effect.sync(() => rmSync(path, { recursive: true }))
  )
  const file = join(folder, "onceover.yaml")
  const clusters = Object.fromEntries([...world.loaded.clusters].map(([alias, cluster]) => [alias, cluster.settings]))
  writeFileSync(file, JSON.stringify({ clusters, flows: [flow] }))
  /** Adds the file to a line such as "retire --yes". */
  const toWords = (line: string) => ["onceover", ...line.split(" ").toSpliced(1, 0, file)]
  return { ...world, loaded: yield* loadConfig(file, {}), toWords }
})
