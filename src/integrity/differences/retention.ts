/** What a topic's configs let the broker delete from the start of a log. */
import { Effect } from "effect"
import { describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"

export interface SizeLimit {
  readonly bytes: number
  /** A log with fewer offsets cannot fill it, even with batches of max.message.bytes. */
  readonly minOffsets: number
}

/** A limit that does not apply is Infinity. */
export interface Retention extends SizeLimit {
  readonly ms: number
}

export interface LogExtent {
  readonly offsets: number
  /** Null if unknown. */
  readonly bytes: number | null
}

export type Fill = "full" | "below" | "unknown"

/**
 * The broker deletes a segment only if the rest still fills retention.bytes, so the limit has deleted nothing of a smaller log. The
 * size must leave out what DeleteRecords has removed inside the first segment (readableBytes.ts).
 */
export const compareWithLimit = ({ bytes, offsets }: LogExtent, limit: SizeLimit): Fill => {
  if (offsets < limit.minOffsets) return "below"
  if (bytes === null) return "unknown"
  return bytes >= limit.bytes ? "full" : "below"
}

/** The retention to assume if the configs are unknown, because it explains no deletion. */
export const UNLIMITED: Retention = { ms: Infinity, bytes: Infinity, minOffsets: Infinity }

export const RETENTION_CONFIGS = ["cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes"]

export const toRetention = (valueOf: (config: string) => string | null | undefined): Retention => {
  const deletes = (valueOf("cleanup.policy") ?? "delete").includes("delete")
  const limitOf = (config: string): number => {
    const limit = Number(valueOf(config) ?? -1)
    return deletes && limit >= 0 ? limit : Infinity
  }
  return {
    ms: limitOf("retention.ms"),
    bytes: limitOf("retention.bytes"),
    minOffsets: limitOf("retention.bytes") / Number(valueOf("max.message.bytes") ?? Number.MAX_SAFE_INTEGER)
  }
}

/** Returns a function from a topic to its retention, or to null if its configs could not be read. */
export const readRetentions = (cluster: Cluster, topics: ReadonlyArray<string>) =>
  Effect.map(describeTopicConfigs(cluster, topics, RETENTION_CONFIGS), (described) => (topic: string) => {
    const result = described.get(topic)
    if (result?.ok !== true) return null
    const values = valuesOf(result.settings)
    return toRetention((name) => values.get(name))
  })
