/** The rows of the benchmark: which records are mirrored, what onceover is compared with, and the goal. */

export type Codec = "none" | "lz4" | "snappy" | "zstd"

/** The source topics. Shapes that have the same workload share one copy of it. */
export interface Workload {
  readonly name: string
  readonly codec: Codec
  readonly topics: number
  /** Per topic. */
  readonly partitions: number
  readonly load: Backlog | Steady
}

export interface Backlog {
  readonly kind: "backlog"
  readonly records: number
  /** The Java producer's `batch.size`, which limits the estimated compressed size. */
  readonly batchSize: number
  /** Applies `batchSize` to the uncompressed size instead, which fixes the number of records per batch. */
  readonly uncompressedLimit?: boolean
  /** If set, values start with a zero byte and this id, as a Schema Registry serializer writes them. */
  readonly schemaId?: number
}

export interface Steady {
  readonly kind: "steady"
  readonly recordsPerSecond: number
  readonly seconds: number
}

export const MODES = ["consumer", "share"] as const
export type Mode = typeof MODES[number]

/** How a mirror's settings differ from its defaults. */
export type Variant = "plain" | "identity" | "exactly-once" | "header" | "preserve-ids" | "translate-ids"

export interface Goal {
  /** The lowest throughput and the highest CPU time per GB, as ratios to the reference. */
  readonly throughput?: number
  readonly cpu?: number
  /** Limits under steady load. `shareLatency` is the ratio of share mode's median to consumer mode's. */
  readonly medianMs?: number
  readonly shareLatency?: number
  readonly cores?: number
}

export const MAX_PEAK_MB = 250

export interface Shape {
  /** For `--shapes`. */
  readonly name: string
  readonly title: string
  readonly workload: Workload
  readonly variant: Variant
  /** MirrorMaker 2, or onceover in the same mode with other settings. */
  readonly reference: { readonly program: "mm2" | "onceover"; readonly variant: Variant }
  readonly goal: Goal
  /** Runs only if `--shapes` selects it, to keep the default run under 20 minutes. */
  readonly optional?: boolean
}

const CODECS: ReadonlyArray<Codec> = ["lz4", "none", "snappy", "zstd"]
const DEFAULT_BATCH_SIZE = 16_384
const THREE_RECORDS = 1_720

const backlog = (name: string, codec: Codec, partitions: number, load: Partial<Backlog> = {}): Workload => ({
  name,
  codec,
  topics: 1,
  partitions,
  load: { kind: "backlog", records: 1_500_000, batchSize: DEFAULT_BATCH_SIZE, ...load }
})

const shape = (title: string, workload: Workload, goal: Goal, rest: Partial<Shape> = {}): Shape => ({
  name: workload.name,
  title,
  workload,
  variant: "plain",
  reference: { program: "mm2", variant: "plain" },
  goal,
  ...rest
})

const fullBatches = (codec: Codec): Workload => backlog(`16k-${codec}`, codec, 12)

const withSchemaIds = backlog("schemas", "lz4", 12, { schemaId: 1 })

export const SHAPES: ReadonlyArray<Shape> = [
  ...CODECS.map((codec) =>
    shape(`16 KB batches, 12 partitions, ${codec}`, fullBatches(codec), { throughput: 1.3, cpu: 0.5 })
  ),
  ...CODECS.map((codec) =>
    shape(
      `3 records per batch, 24 partitions, ${codec}`,
      backlog(`3rec-${codec}`, codec, 24, { records: 600_000, batchSize: THREE_RECORDS, uncompressedLimit: true }),
      { throughput: 1.3, cpu: 0.5 }
    )
  ),
  ...CODECS.map((codec) =>
    shape(`16 KB batches, ${codec}, identity policy`, fullBatches(codec), { throughput: 1.2, cpu: 0.6 }, {
      name: `identity-${codec}`,
      optional: codec !== "lz4",
      variant: "identity",
      reference: { program: "mm2", variant: "identity" }
    })
  ),
  shape("16 KB batches, lz4, against exactly-once MirrorMaker 2", fullBatches("lz4"), {}, {
    name: "exactly-once",
    reference: { program: "mm2", variant: "exactly-once" }
  }),
  shape("1,000 topics, 16 KB batches, lz4", { ...backlog("topics", "lz4", 1), topics: 1_000 }, { throughput: 1.1 }),
  shape(
    "500 KB batches, 4 partitions, lz4",
    backlog("large", "lz4", 4, { records: 3_000_000, batchSize: 500_000 }),
    {},
    { optional: true }
  ),
  shape("1,000 keyed records/s, 120 partitions, lz4", {
    name: "steady",
    codec: "lz4",
    topics: 1,
    partitions: 120,
    load: { kind: "steady", recordsPerSecond: 1_000, seconds: 15 }
  }, { medianMs: 100, shareLatency: 1.2, cores: 0.22 }),
  // Runs of one program differ by about a tenth.
  shape("`preserve-ids` against a plain flow, 16 KB batches, lz4", withSchemaIds, { throughput: 0.9 }, {
    name: "schemas-preserve",
    optional: true,
    variant: "preserve-ids",
    reference: { program: "onceover", variant: "plain" }
  }),
  shape("`translate-ids` against one header transform, 16 KB batches, lz4", withSchemaIds, { throughput: 0.8 }, {
    name: "schemas-translate",
    optional: true,
    variant: "translate-ids",
    reference: { program: "onceover", variant: "header" }
  })
]
