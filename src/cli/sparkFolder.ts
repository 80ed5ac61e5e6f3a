/** Reads and copies the checkpoint folder of a Spark Structured Streaming query. The original is never changed. */
import { Effect } from "effect"
import { lstatSync } from "node:fs"
import { cp, mkdtemp, readdir, realpath, rename, rm, writeFile } from "node:fs/promises"
import { basename, dirname, join, resolve, sep } from "node:path"
import { readText } from "../config/readText.ts"
import { parseCheckpoint } from "./checkpointFile.ts"
import type { Section } from "./checkpointSection.ts"

/** Names the cluster that a copy was translated for. Spark ignores the file. */
export const CLUSTER_FILE = ".onceover-cluster"

export interface SparkCheckpoint {
  readonly folder: string
  /** The last finished batch, where the query resumes, and any later one, which Spark runs again up to its stored offsets. */
  readonly batches: ReadonlyArray<{ readonly id: number; readonly sections: ReadonlyArray<Section> }>
  /** The alias in `CLUSTER_FILE`, or null. */
  readonly cluster: string | null
}

const attempt = <A>(run: () => Promise<A>): Effect.Effect<A, string> =>
  Effect.tryPromise({ try: run, catch: (error) => error instanceof Error ? error.message : String(error) })

const listBatches = (folder: string, log: "commits" | "offsets") =>
  Effect.map(
    attempt(() => readdir(join(folder, log))),
    (names) => names.filter((name) => /^\d+$/.test(name)).map(Number).toSorted((a, b) => a - b)
  )

const listCurrentBatches = Effect.fnUntraced(function*(folder: string) {
  const finished = (yield* listBatches(folder, "commits")).at(-1)
  if (finished === undefined) return yield* Effect.fail("it has no finished batch; let the query finish one first")
  return [finished, ...(yield* listBatches(folder, "offsets")).filter((id) => id > finished)]
})

/** Fails with the reason why the folder is not a usable checkpoint. */
export const readSparkCheckpoint = Effect.fnUntraced(
  function*(folder: string): Effect.fn.Return<SparkCheckpoint, string> {
    const batches = yield* Effect.forEach(
      yield* listCurrentBatches(folder),
      (id) =>
        readText(join(folder, "offsets", String(id))).pipe(
          Effect.flatMap((text) => Effect.fromResult(parseCheckpoint(text))),
          Effect.mapBoth({ onSuccess: (sections) => ({ id, sections }), onFailure: (why) => `offsets/${id}: ${why}` })
        )
    )
    const cluster = yield* Effect.orElseSucceed(readText(join(folder, CLUSTER_FILE)), () => null)
    return { folder, batches, cluster: cluster?.trim() ?? null }
  }
)

/** Fails with the reason why the copy cannot be at `out`. */
export const checkCopyPath = Effect.fnUntraced(function*({ folder }: SparkCheckpoint, out: string) {
  const [original, parent] = yield* attempt(() => Promise.all([realpath(folder), realpath(dirname(resolve(out)))]))
  const existing = yield* attempt(async () => lstatSync(out, { throwIfNoEntry: false }))
  if (existing !== undefined) return yield* Effect.fail("it already exists; name a new folder")
  if ((parent + sep).startsWith(original + sep)) return yield* Effect.fail("it is inside the checkpoint")
})

/** Also removes Hadoop's checksum of the file, which Spark would otherwise find wrong. */
const replaceFile = async (path: string, text: string): Promise<void> => {
  for (const old of [path, join(dirname(path), `.${basename(path)}.crc`)]) await rm(old, { force: true })
  await writeFile(path, text)
}

/** `files`: the new text of some files, by their path in the folder. The copy gets its name only once it is complete. */
export const writeSparkCopy = Effect.fnUntraced(
  function*({ batches, folder }: SparkCheckpoint, out: string, files: ReadonlyMap<string, string>) {
    const staging = yield* Effect.acquireRelease(
      attempt(() => mkdtemp(`${resolve(out)}.partial-`)),
      (path) => Effect.ignore(attempt(() => rm(path, { recursive: true })))
    )
    const copy = join(staging, "checkpoint")
    // A copied link would lead our changes, and later the query's, into the original.
    yield* attempt(() => cp(folder, copy, { recursive: true, dereference: true }))
    if ((yield* listCurrentBatches(folder)).join() !== batches.map(({ id }) => id).join()) {
      return yield* Effect.fail(`${folder} changed meanwhile; stop the query first`)
    }
    for (const [path, text] of files) yield* attempt(() => replaceFile(join(copy, path), text))
    yield* attempt(() => rename(copy, out))
  },
  Effect.scoped
)
