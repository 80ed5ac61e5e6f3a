/** `onceover import-mm2`. */
import { Effect } from "effect"
import { importFile } from "../config/mm2/load.ts"
import { type OffsetStore, readOffsetStores } from "../config/mm2/offsetStores.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { type FlowStopped, Unavailable } from "../flow/errors.ts"
import type { OffsetImport } from "../sync/mirrormaker/importOffsets.ts"
import { escapeDocument } from "../util/escapeControls.ts"
import { pluralize } from "../util/plural.ts"
import { parseFile } from "./arguments.ts"
import { type CommandIo, defineCommand, runWithLog, EXIT_FAILED, EXIT_OK, loadFile, printError } from "./command.ts"
import { writeImport } from "./outputFile.ts"

export interface ImportArgs {
  readonly file: string
  readonly out: string | null
  readonly takeOver: boolean
}

const load = async () => ({ importMm2Offsets: (await import("../sync/mirrormaker/importOffsets.ts")).importMm2Offsets })

type ImportCode = Awaited<ReturnType<typeof load>>

/** Imports MirrorMaker 2's offsets before the flows start. Returns the flows for which that must be retried. */
export const takeOver = (
  { importMm2Offsets }: ImportCode,
  config: ResolvedConfig,
  stores: ReadonlyArray<OffsetStore>,
  report: (line: string) => void,
  options?: { readonly isForYaml: boolean }
): Effect.Effect<OffsetImport["deferred"], FlowStopped> =>
  stores.length === 0
    ? Effect.succeed([])
    : Effect.map(importMm2Offsets(config, stores, options), ({ deferred, imported }) => {
      for (const { flow, offsetsTopic, partitions, reason } of imported) {
        report(
          reason === null
            ? `flow ${flow} resumes where MirrorMaker 2 stopped: ${
              pluralize(partitions, "partition")
            } from ${offsetsTopic}`
            : `flow ${flow}: nothing to take over from MirrorMaker 2: ${reason}`
        )
      }
      return deferred
    })

const importMm2 = Effect.fnUntraced(function*({ file, out, ...args }: ImportArgs, io: CommandIo<ImportCode>) {
  const imported = yield* importFile(file)
  if (out === null) io.out(escapeDocument(imported.yaml))
  const message = out === null ? null : writeImport(out, imported)
  if (message !== null) {
    printError(io, message)
    return EXIT_FAILED
  }
  for (const warning of imported.warnings) printError(io, `warning: ${warning}`)
  if (!args.takeOver) return EXIT_OK
  // Imports MirrorMaker 2's offsets as `run` does, for operators who will run the generated YAML instead.
  const config = yield* loadFile(file, io)
  const stores = yield* readOffsetStores(file, config.flows)
  const work = Effect.gen(function*() {
    const report = (step: string) => printError(io, step)
    const [deferred] = yield* takeOver(yield* io.pipeline, config, stores, report, { isForYaml: true })
    return deferred === undefined ||
      (yield* new Unavailable({ what: `flow ${deferred.flow}: ${deferred.error.message}` }))
  })
  return yield* runWithLog(work, io, { ...config.log, level: "warn" })
})

export const importMm2Command = defineCommand({
  argument: "FILE",
  text: "convert a MirrorMaker 2 configuration",
  options: {
    out: { value: "PATH", text: "write to this file instead of standard output" },
    "take-over": { value: null, text: "copy MirrorMaker's offsets to the flows' groups, as run does" }
  },
  parse: ({ has, text }, positionals): ImportArgs => ({
    file: parseFile("import-mm2", positionals),
    out: text("out"),
    takeOver: has("take-over")
  }),
  load,
  run: importMm2
})
