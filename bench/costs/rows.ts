/** The rows of the benchmark. Each names the row that its CPU time is compared with. */
import { join } from "node:path"
import type { Codec } from "../shapes.ts"
import { KEPT_EVERY, type SourceSpec } from "./sources.ts"

export type Settings = Readonly<Record<string, string | number | boolean | object>>

export interface Row {
  readonly source?: SourceSpec
  /** Default: `bin/onceover run`. */
  readonly program?: "library" | "mm2"
  /** The flow's or the connector's settings. */
  readonly settings?: Settings
  /** The process runs this many flows, which all mirror the source. */
  readonly flows?: number
  /** This many processes run the flows. */
  readonly processes?: number
  /** Where the records arrive, if not in the topic that the default replication policy names. */
  readonly arrives?: "routed" | "same name" | "dead letters"
  /** Default: as many as the source has. */
  readonly targetPartitions?: number
  readonly isMasked?: boolean
  /** The row measures this command, after the flow has run. It may have other settings. */
  readonly command?: {
    readonly args: ReadonlyArray<string>
    readonly needsTopic?: boolean
    readonly settings?: Settings
  }
  readonly baseline?: string
}

const transform = (type: string, params: Settings): Settings => ({
  transforms: "own",
  "transforms.own.type": type,
  ...Object.fromEntries(Object.entries(params).map(([key, value]) => [`transforms.own.${key}`, value]))
})

const module = (kind: string, more: Settings = {}): Settings =>
  transform("module", { path: join(import.meta.dirname, "modules.ts"), "params.kind": kind, ...more })

const HEADER = { header: "origin", "value.literal": "east" }
const INSERT = transform("InsertHeader", HEADER)
const MASK = transform("MaskJson", { fields: "customer.email" })
const HASHES = { fields: "customer.email, orderId", "replace.with": "hash", "hash.secret": "the benchmark's secret" }
const TOMBSTONES = { predicates: "gone", "predicates.gone.type": "RecordIsTombstone" }
const WITH_HEADERS: SourceSpec = { headers: 4 }
const FEW: SourceSpec = { fraction: 1 / 5 }
const CLEANED_LATER: SourceSpec = { cleaned: "after", keptEvery: KEPT_EVERY, partitions: 1 }
const CODECS: ReadonlyArray<Codec> = ["none", "lz4", "snappy", "zstd", "gzip"]

const BUILT_IN: Readonly<Record<string, Row>> = {
  copy: {},
  header: { settings: INSERT, baseline: "copy" },
  router: {
    settings: transform("RegexRouter", { regex: "(.*)-orders-0", replacement: "$1-routed-0" }),
    arrives: "routed",
    baseline: "header"
  },
  filter: { settings: { ...transform("Filter", { predicate: "gone" }), ...TOMBSTONES }, baseline: "header" },
  "key-3": { settings: { partitioning: "key" }, targetPartitions: 3, baseline: "header" },
  "key-48": { settings: { partitioning: "key" }, targetPartitions: 48, baseline: "header" },
  "header-4": { source: WITH_HEADERS, settings: INSERT, baseline: "header" },
  "drop-headers": { source: WITH_HEADERS, settings: transform("DropHeaders", { headers: "h1" }), baseline: "header-4" },
  "rename-header": {
    source: WITH_HEADERS,
    settings: transform("RenameHeader", { from: "h1", to: "trace" }),
    baseline: "header-4"
  }
}

const KEPT = { keep: "orderId, status, customer.id", key: "keep" }
const HASHED = { ...KEPT, "hash.fields": "customer.email", "hash.secret": HASHES["hash.secret"] }
/** The readers' benchmark spreads its records over this many topics. */
export const TABLE_TOPICS = 30
const TABLE = Object.fromEntries(Array.from({ length: TABLE_TOPICS }, (_, n) => [n === 0 ? ".*" : `orders-${n}`, KEPT]))
/** It drops no record, so that all arrive. */
const BY_FIELD = {
  ...transform("Filter", { predicate: "city" }),
  predicates: "city",
  "predicates.city.type": "FieldMatches",
  "predicates.city.field": "customer.city",
  "predicates.city.pattern": "Atlantis"
}

const makeFormatRows = (name: string, source?: SourceSpec): Readonly<Record<string, Row>> => {
  const common = { ...source && { source }, baseline: "header" }
  return {
    [`mask-${name}`]: { ...common, settings: transform("Mask", KEPT), isMasked: true },
    [`mask-${name}-hash`]: { ...common, settings: transform("Mask", HASHED), isMasked: true },
    [`field-${name}`]: { ...common, settings: BY_FIELD }
  }
}

const FIELDS: Readonly<Record<string, Row>> = {
  mask: { settings: MASK, isMasked: true, baseline: "header" },
  "mask-keep": {
    settings: transform("MaskJson", { keep: "orderId, status, customer.id", replacement: "****" }),
    isMasked: true,
    baseline: "header"
  },
  "mask-hashes": { settings: transform("MaskJson", HASHES), isMasked: true, baseline: "header" },
  ...makeFormatRows("json"),
  "mask-table": { settings: transform("Mask", { topics: TABLE }), isMasked: true, baseline: "mask-json" },
  ...makeFormatRows("json-schema", { format: "json-schema", schemaId: 7 }),
  ...makeFormatRows("avro", { format: "avro", schemaId: 7 }),
  ...makeFormatRows("protobuf", { format: "protobuf", schemaId: 7 })
}

const DEPLOYMENTS: Readonly<Record<string, Row>> = {
  "header-library": { program: "library", settings: INSERT, baseline: "header" },
  "mask-library": { program: "library", settings: MASK, isMasked: true, baseline: "header-library" },
  "mask-2-processes": { processes: 2, settings: MASK, isMasked: true, baseline: "mask" }
}

const OWN_CODE: Readonly<Record<string, Row>> = {
  module: { settings: module("same"), baseline: "header" },
  "module-4": { source: WITH_HEADERS, settings: module("same"), baseline: "header-4" },
  "module-json": { settings: module("json"), isMasked: true, baseline: "header" },
  async: { settings: module("async"), baseline: "header" },
  "async-waiting": { settings: module("waiting", { concurrency: 64 }), baseline: "header" },
  effect: { program: "library", settings: transform("provided", {}), baseline: "header" },
  "dead-letters": { source: FEW, settings: module("failing"), arrives: "dead letters", baseline: "module" }
}

const FEATURES: Readonly<Record<string, Row>> = {
  schemas: { source: { schemaId: 7 }, settings: { "schemas.mode": "translate-ids" }, baseline: "header" },
  ...Object.fromEntries(CODECS.map((codec): [string, Row] => [`provenance-${codec}`, {
    ...codec !== "lz4" && { source: { codec } },
    settings: { "replication.policy": "identity", "provenance.header.enabled": true },
    arrives: "same name",
    baseline: "header"
  }])),
  compacted: { source: { cleaned: "before", keptEvery: KEPT_EVERY }, baseline: "copy" },
  transactional: { source: { transactionRecords: 2_000 }, baseline: "copy" }
}

const withKeys = (keys: number): SourceSpec => ({ ...CLEANED_LATER, records: KEPT_EVERY * keys, valueBytes: 100 })

const VERIFY = { args: ["verify"] }
const COMMANDS: Readonly<Record<string, Row>> = {
  verify: { command: VERIFY, baseline: "copy" },
  "verify-header": { settings: INSERT, command: VERIFY, baseline: "verify" },
  "verify-mask": { settings: MASK, command: VERIFY, baseline: "verify" },
  "verify-compacted": { source: CLEANED_LATER, command: VERIFY, baseline: "verify" },
  "verify-100k-keys": { source: withKeys(100_000), command: VERIFY },
  "verify-1m-keys": { source: withKeys(1_000_000), command: VERIFY, baseline: "verify-100k-keys" },
  keys: { source: CLEANED_LATER, command: { args: ["keys"], needsTopic: true }, baseline: "verify" },
  replay: {
    source: FEW,
    settings: module("failing"),
    arrives: "dead letters",
    command: { args: ["replay", "--dead-letters", "--yes"], needsTopic: true, settings: module("same") },
    baseline: "module"
  }
}

const MIRROR_MAKER: Readonly<Record<string, Row>> = {
  "mm2-copy": { program: "mm2", baseline: "copy" },
  "mm2-header": {
    program: "mm2",
    settings: transform("org.apache.kafka.connect.transforms.InsertHeader", HEADER),
    baseline: "header"
  },
  "mm2-mask": { program: "mm2", settings: transform("MaskEmail", {}), isMasked: true, baseline: "mask" }
}

/** Each of its partitions has one batch of 900 kB, which takes about 20 kB on disk. */
const COMPRESSIBLE: SourceSpec = {
  codec: "zstd",
  partitions: 600,
  records: 600 * 1_700,
  valueBytes: 500,
  distinctValues: 97,
  batchSize: 950_000,
  uncompressedLimit: true,
  isSequential: true
}
/** 60 MB on disk. */
const BACKLOG: SourceSpec = { partitions: 3, records: 280_000, valueBytes: 500 }
const HUGE_RECORDS: SourceSpec = {
  codec: "none",
  partitions: 32,
  records: 64,
  valueBytes: 20_000_000,
  distinctValues: 1
}

const MEMORY: Readonly<Record<string, Row>> = {
  partitions: { source: COMPRESSIBLE, settings: module("same") },
  "partitions-waiting": { source: COMPRESSIBLE, settings: module("waiting", { concurrency: 64 }) },
  flows: { source: BACKLOG, flows: 50 },
  "flows-mask": { source: BACKLOG, flows: 50, settings: MASK, isMasked: true },
  "promote-huge": {
    source: HUGE_RECORDS,
    settings: { "sync.group.offsets.enabled": true, "sync.topic.acls.enabled": true },
    command: { args: ["promote", "--dry-run"] }
  }
}

const ENLARGING: Readonly<Record<string, Row>> = {
  enlarged: { settings: module("enlarging") },
  "enlarged-async": { settings: module("enlarging-async") },
  "enlarged-waiting": { settings: module("enlarging-waiting", { concurrency: 64 }) },
  "enlarged-effect": {
    program: "library",
    settings: { transforms: "enlarge", "transforms.enlarge.type": "provided", "transforms.enlarge.concurrency": 64 }
  }
}

/** Each row writes 2 GB: 20 kB for each record. */
const ENLARGED: Readonly<Record<string, Row>> = Object.fromEntries(
  [1, 50].flatMap((flows) =>
    Object.entries(ENLARGING).map(([name, row]) => [
      `${name}-${flows}`,
      { ...row, flows, source: { partitions: 3, records: 102_000 / flows, valueBytes: 200 } }
    ])
  )
)

const BY_KIND: Readonly<Record<string, Readonly<Record<string, Row>>>> = {
  "built-in": BUILT_IN,
  fields: FIELDS,
  deployments: DEPLOYMENTS,
  "own-code": OWN_CODE,
  features: FEATURES,
  commands: COMMANDS,
  mm2: MIRROR_MAKER,
  memory: MEMORY,
  enlarged: ENLARGED
}

export const ROWS: ReadonlyMap<string, Row> = new Map(Object.values(BY_KIND).flatMap((rows) => Object.entries(rows)))

/** The names of the rows that one argument selects. */
export const GROUPS: Readonly<Record<string, ReadonlyArray<string>>> = {
  ...Object.fromEntries(Object.entries(BY_KIND).map(([group, rows]) => [group, Object.keys(rows)])),
  published: [
    ["copy", "header", "mask", "mask-keep", "module", "async", "effect", "mm2-mask", "compacted"],
    ["mask-json", "mask-avro", "mask-protobuf", "field-json", "key-3", "key-48", "mask-2-processes"],
    ["verify-100k-keys", "verify-1m-keys", "partitions", "flows", "promote-huge"]
  ].flat()
}
