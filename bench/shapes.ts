/** The rows of the benchmark: which records are mirrored, over what distance, and by which mirrors. */

export type Codec = "none" | "lz4" | "snappy" | "zstd" | "gzip"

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
  /** Cuts the values to this size. Default: `VALUE_BYTES`. */
  readonly valueBytes?: number
  /** The Java producer's `batch.size`, which limits the estimated compressed size. */
  readonly batchSize: number
  /** Applies `batchSize` to the uncompressed size instead, which fixes the number of records per batch. */
  readonly uncompressedLimit?: boolean
  /** If set, values start with a zero byte and this id, as a Schema Registry serializer writes them. */
  readonly schemaId?: number
  /** A file with one value in each line. Default: the values of records.ts. */
  readonly valuesFile?: string
  /** How many headers each record has. */
  readonly headers?: number
  /** Writes transactions of this many records. */
  readonly transactionRecords?: number
  /** Only one record in this many has a key of its own, and a last record closes each segment, so that the cleaner removes the others. */
  readonly keptEvery?: number
  /** Fills one partition after another, so that large batches become full. */
  readonly isSequential?: boolean
}

export interface Steady {
  readonly kind: "steady"
  readonly recordsPerSecond: number
  readonly seconds: number
  /** The cost matters more than the latency, so MirrorMaker 2 is tuned as for a backlog. */
  readonly isHeavy?: boolean
}

/**
 * The exactly-once mirrors: onceover with the ledger in either group mode or with `offsets: equal`, and MirrorMaker 2. Then the
 * at-least-once ones: onceover in consumer mode, and MirrorMaker 2.
 */
export const PEERS = ["share", "consumer", "equal", "mm2-eos", "at-least-once", "mm2"] as const
export type Peer = typeof PEERS[number]

/** How onceover's settings differ from those that `onceover init` writes. */
export type Variant =
  | "plain"
  | "provenance"
  | "6000-records"
  | "1-ms"
  | "10-ms"
  | "25-ms"
  | "header"
  | "preserve-ids"
  | "translate-ids"

export const ROUND_TRIP_MS = 80

export interface Shape {
  /** For `--shapes`. */
  readonly name: string
  readonly title: string
  readonly workload: Workload
  readonly variant: Variant
  /** The cluster that the mirror reaches over a link with `ROUND_TRIP_MS`. */
  readonly far?: "source" | "target"
  /** The target has three brokers, three replicas and `min.insync.replicas=2`, and the mirror uses TLS to both clusters. */
  readonly isReplicated?: boolean
  /** An application's share group on the source has read all of the backlog, or none of it. */
  readonly shareGroup?: "read" | "unread"
  readonly peers: ReadonlyArray<Peer>
  /** Runs only if `--shapes` selects it. The other shapes are the published ones. */
  readonly optional?: boolean
}

const OTHER_CODECS: ReadonlyArray<Codec> = ["none", "snappy", "zstd", "gzip"]
const DEFAULT_BATCH_SIZE = 16_384
const THREE_RECORDS = 1_720
const LEDGER_PEERS: ReadonlyArray<Peer> = ["share", "consumer"]
const REPLICATED = { isReplicated: true }

const backlog = (name: string, codec: Codec, partitions: number, load: Partial<Backlog> = {}): Workload => ({
  name,
  codec,
  topics: 1,
  partitions,
  load: { kind: "backlog", records: 1_500_000, batchSize: DEFAULT_BATCH_SIZE, ...load }
})

const shape = (name: string, title: string, workload: Workload, rest: Partial<Shape> = {}): Shape => ({
  name,
  title,
  workload,
  variant: "plain",
  peers: PEERS.filter((peer) => peer !== "equal"),
  ...rest
})

const fullBatches = (codec: Codec): Workload => backlog(`16k-${codec}`, codec, 12)
const tinyBatches = (codec: Codec): Workload =>
  backlog(`3rec-${codec}`, codec, 24, { records: 600_000, batchSize: THREE_RECORDS, uncompressedLimit: true })

const usual = fullBatches("lz4")
/** A fetch takes all record locks of these partitions, so share mode cannot fetch more until it has committed. */
const smallRecords = backlog("small-records", "snappy", 3, { records: 3_000_000, valueBytes: 200 })
const withSchemaIds = backlog("schemas", "lz4", 12, { schemaId: 1 })
const steady: Workload = {
  name: "steady",
  codec: "lz4",
  topics: 1,
  partitions: 120,
  load: { kind: "steady", recordsPerSecond: 1_000, seconds: 10 }
}
const heavy: Workload = {
  ...steady,
  name: "heavy",
  partitions: 24,
  load: { kind: "steady", recordsPerSecond: 10_000, seconds: 10, isHeavy: true }
}

const away = (cluster: string): string => `${cluster} ${ROUND_TRIP_MS} ms away`

/** In the order in which they run: the replicated ones first, and then the most important. */
export const SHAPES: ReadonlyArray<Shape> = [
  shape("replicas", "16 KB batches, three replicas", usual, REPLICATED),
  shape("replicas-3rec", "3 records per batch, three replicas", tinyBatches("lz4"), REPLICATED),
  shape("steady-heavy", "5 MB/s, three replicas", heavy, REPLICATED),
  shape("16k-lz4", "16 KB batches", usual),
  shape("small-records", "small records in three partitions", smallRecords),
  shape("far-target", away("target"), usual, { far: "target" }),
  shape("steady-one-replica", "0.5 MB/s", steady, { peers: PEERS }),
  shape("steady-1-ms", "0.5 MB/s, `transaction.max.latency.ms: 1`", steady, { variant: "1-ms", peers: LEDGER_PEERS }),
  ...[
    shape("steady", "0.5 MB/s, three replicas", steady, { ...REPLICATED, peers: PEERS }),
    ...([["read", "all"], ["unread", "none"]] as const).map(([shareGroup, part]) =>
      shape(`share-group-${shareGroup}`, `three replicas, a share group has read ${part}`, usual, {
        ...REPLICATED,
        shareGroup,
        peers: LEDGER_PEERS
      })
    ),
    shape("small-records-6000", "small records, 6,000 in a transaction", smallRecords, {
      variant: "6000-records",
      peers: ["share"]
    }),
    shape("far-source", away("source"), usual, { far: "source" }),
    shape("equal", "16 KB batches, equal offsets", usual, { peers: ["equal"] }),
    shape("provenance", "provenance header", usual, { variant: "provenance", peers: LEDGER_PEERS }),
    shape("topics", "1,000 topics", { ...backlog("topics", "lz4", 1), topics: 1_000 }),
    ...(["source", "target"] as const).map((far) =>
      shape(`steady-far-${far}`, `0.5 MB/s, ${away(far)}`, steady, { far, peers: ["consumer", "mm2"] })
    ),
    ...(["10-ms", "25-ms"] as const).map((variant) =>
      shape(`steady-${variant}`, `0.5 MB/s, ${variant}`, steady, { variant, peers: LEDGER_PEERS })
    ),
    shape("3rec-lz4", "3 records per batch", tinyBatches("lz4")),
    shape("one-partition", "one partition", backlog("one-partition", "lz4", 1, { records: 600_000 })),
    ...OTHER_CODECS.flatMap((codec) => [
      shape(`16k-${codec}`, `16 KB batches, ${codec}`, fullBatches(codec)),
      shape(`3rec-${codec}`, `3 records per batch, ${codec}`, tinyBatches(codec))
    ]),
    shape(
      "large",
      "500 KB batches, 4 partitions",
      backlog("large", "lz4", 4, { records: 3_000_000, batchSize: 500_000 })
    ),
    shape("header", "one header transform", withSchemaIds, { variant: "header", peers: LEDGER_PEERS }),
    ...(["preserve-ids", "translate-ids"] as const).map((variant) =>
      shape(`schemas-${variant}`, `\`${variant}\``, withSchemaIds, { variant, peers: LEDGER_PEERS })
    )
  ].map((one) => ({ ...one, optional: true }))
]
