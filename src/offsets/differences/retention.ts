/** What a topic's configs let the broker delete from the start of a log. */
import { Effect } from "effect"
import { describeTopicConfigs, valuesOf } from "../../kafka/admin/describeConfigs.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"

/** A limit that does not apply is Infinity. */
export interface Retention {
  readonly ms: number
  /** A log with fewer offsets cannot fill retention.bytes, even with batches of max.message.bytes. */
  readonly minOffsets: number
}

/** The retention to assume if the configs are unknown, because it explains no deletion. */
export const UNLIMITED: Retention = { ms: Infinity, minOffsets: Infinity }

export const RETENTION_CONFIGS = ["cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes"]

export const toRetention = (valueOf: (config: string) => string | null | undefined): Retention => {
  const deletes = (valueOf("cleanup.policy") ?? "delete").includes("delete")
  const limitOf = (config: string): number => {
    const limit = Number(valueOf(config) ?? -1)
    return deletes && limit >= 0 ? limit : Infinity
  }
  return {
    ms: limitOf("retention.ms"),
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
