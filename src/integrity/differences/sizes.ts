/** Finds out how large some copies are, which decides whether their retention.bytes can have deleted anything (retention.ts). */
import { Effect } from "effect"
import { describeTopicConfigs } from "../../kafka/admin/describeConfigs.ts"
import { hasTieredStorage, TIERING_CONFIGS } from "../../kafka/admin/emptyFetch.ts"
import { readLogSizes } from "../../kafka/admin/logSizes.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import { partitionNameOf, type TopicPartition } from "../../kafka/wire/partitionName.ts"
import { isRetriable } from "../../kafka/wire/retry.ts"

/** Bytes by `partitionName`. Null if the topic is tiered, the mirror lacks an ACL, or the broker does not report sizes. */
export type CopySizes = ReadonlyMap<string, number | null>

/** Does not retry. `sizes` leaves out the partitions whose request has failed with a retriable error. */
export const requestCopySizes = Effect.fnUntraced(function*(target: Cluster, copies: ReadonlyArray<TopicPartition>) {
  const configs = yield* describeTopicConfigs(target, [...new Set(copies.map(({ topic }) => topic))], TIERING_CONFIGS)
  const isLocal = ({ topic }: TopicPartition): boolean => {
    const described = configs.get(topic)
    return described?.ok === true && !hasTieredStorage(described)
  }
  const { found, missing } = yield* readLogSizes(target, copies.filter(isLocal))
  const errors = new Map([...missing].filter(([, error]) => isRetriable(error)))
  const names = copies.map(partitionNameOf).filter((name) => !errors.has(name))
  const sizes: CopySizes = new Map(names.map((name) => [name, found.get(name) ?? null]))
  return { sizes, errors: [...errors.values()] }
})

/** It fails while a broker is unreachable, because an unknown size would turn a loss into a warning. */
export const readCopySizes = (
  target: Cluster,
  copies: ReadonlyArray<TopicPartition>
): Effect.Effect<CopySizes, WireError> => {
  if (copies.length === 0) return Effect.succeed(new Map())
  return target.retrying(Effect.gen(function*() {
    const { errors: [error], sizes } = yield* requestCopySizes(target, copies)
    if (error === undefined) return sizes
    for (const topic of new Set(copies.map(({ topic }) => topic))) yield* target.invalidate(topic)
    return yield* Effect.fail(error)
  }))
}
