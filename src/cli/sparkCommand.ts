/** `onceover offsets translate --spark-checkpoint`: writes a copy of a checkpoint from which the query continues on the other cluster. */
import { Effect } from "effect"
import { join } from "node:path"
import { findFlow } from "../config/reverseFlow.ts"
import type { ResolvedConfig } from "../config/types.ts"
import type { OffsetRow } from "../commands/offsets.ts"
import { UsageError } from "./arguments.ts"
import { listPositions } from "./checkpointSection.ts"
import { describeCheckpoint, renderCheckpoint } from "./offsetsCommand.ts"
import type { Pipeline } from "./ports.ts"
import {
  checkCopyPath,
  CLUSTER_FILE,
  readSparkCheckpoint,
  type SparkCheckpoint,
  writeSparkCopy
} from "./sparkFolder.ts"
import { type Failure, OutputError } from "./errors.ts"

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
  { offsetsOf }: Pick<Pipeline, "offsetsOf">,
  config: ResolvedConfig,
  checkpoint: SparkCheckpoint,
  { flow, out, reverse }: SparkRequest
): Effect.fn.Return<SparkReport, Failure> {
  const { batches } = checkpoint
  const positions = listPositions(batches.flatMap(({ sections }) => sections))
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
