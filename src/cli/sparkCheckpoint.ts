/**
 * `onceover offsets translate --spark-checkpoint`: writes a copy of the checkpoint folder of a Spark Structured Streaming query, from which
 * the query continues on the other cluster. The original is never changed.
 */
import { Effect } from "effect"
import { lstatSync } from "node:fs"
import { cp, mkdtemp, readdir, realpath, rename, rm, writeFile } from "node:fs/promises"
import type * as Offsets from "../commands/offsets.ts"
import { basename, dirname, join, resolve, sep } from "node:path"
import type { OffsetRow } from "../commands/offsets.ts"
import { readText } from "../config/readText.ts"
import { findFlow } from "../config/reverseFlow.ts"
import type { ResolvedConfig } from "../config/types.ts"
import { UsageError } from "./arguments.ts"
import {
  describeCheckpoint,
  listDistinctPositions,
  parseCheckpoint,
  renderCheckpoint,
  type Section
} from "./checkpointFile.ts"
import type { CliFailure } from "./command.ts"
import { OutputError } from "./outputFile.ts"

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

export interface SparkRequest {
  readonly folder: string
  readonly out: string
  readonly flow: string | null
  readonly reverse: boolean
}

export interface SparkReport {
  /** False: nothing was written. */
  readonly ok: boolean
  readonly out: string
  /** Cluster aliases. */
  readonly from: string
  readonly to: string
  readonly batches: ReadonlyArray<number>
  readonly offsets: ReadonlyArray<OffsetRow>
  readonly problems: ReadonlyArray<string>
}

/** Checks both paths before any connection is made. */
export const openSparkCheckpoint = Effect.fnUntraced(function*({ folder, out }: SparkRequest) {
  const toError = (option: string) => (why: string) => new UsageError({ what: `${option} cannot be used: ${why}` })
  const checkpoint = yield* Effect.mapError(readSparkCheckpoint(folder), toError(`--spark-checkpoint ${folder}`))
  yield* Effect.mapError(checkCopyPath(checkpoint, out), toError(`--out ${out}`))
  return checkpoint
})

/** Offsets of the wrong cluster can look valid, and would skip records. */
const findWrongCluster = ({ cluster, folder }: SparkCheckpoint, from: string): ReadonlyArray<string> =>
  cluster === null || cluster === from ? [] : [
    `${folder} was translated for "${cluster}", but its offsets would be read as those of "${from}". ` +
    `To move the query back, run onceover reverse first. If both aliases name one cluster, delete ${
      join(folder, CLUSTER_FILE)
    }`
  ]

export const translateSparkCheckpoint = Effect.fnUntraced(function*(
  offsetsOf: typeof Offsets.offsetsOf,
  config: ResolvedConfig,
  checkpoint: SparkCheckpoint,
  { flow, out, reverse }: SparkRequest
): Effect.fn.Return<SparkReport, CliFailure> {
  const { batches } = checkpoint
  const positions = listDistinctPositions(batches.flatMap(({ sections }) => sections))
  const offsets = yield* offsetsOf(config, { flow, question: { kind: "checkpoint", positions, reverse } })
  const direction = findFlow(config, offsets[0]?.flow ?? "")
  if (direction === undefined || offsets.length !== positions.length) {
    return yield* new OutputError({
      what:
        "nothing was written: the flow does not mirror each partition of the checkpoint to exactly one partition. " +
        "Use offsets translate --from-file to see where they are"
    })
  }
  const [from, to] = reverse ? [direction.target, direction.source] : [direction.source, direction.target]
  const problems = [...findWrongCluster(checkpoint, from), ...new Set(describeCheckpoint(offsets, reverse))]
  if (problems.length === 0) {
    const logs = batches.map(({ id, sections }) =>
      [join("offsets", String(id)), renderCheckpoint(sections, offsets, reverse).trimEnd()] as const
    )
    yield* Effect.mapError(
      writeSparkCopy(checkpoint, out, new Map(logs).set(CLUSTER_FILE, `${to}\n`)),
      (why) => new OutputError({ what: `${out} was not written: ${why}` })
    )
  }
  return { ok: problems.length === 0, out, from, to, batches: batches.map(({ id }) => id), offsets, problems }
})

export const renderSpark = ({ batches, from, ok, out, problems, to }: SparkReport): string =>
  ok
    ? `Wrote ${out}, with the offsets of batch ${batches.join(" and ")} translated from "${from}" to "${to}".\n` +
      `Start the query on "${to}" with it as checkpointLocation, and with kafka.isolation.level=read_committed.\n`
    : [
      `Nothing was written: the query would not continue exactly on "${to}".`,
      ...problems.map((problem) => `  ${problem}`),
      "If the flow is lagging, run this again once it has caught up.\n"
    ].join("\n")
