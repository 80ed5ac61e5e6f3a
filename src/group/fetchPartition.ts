/** One fetch of one partition by offset, outside of any group: the batches that a consumer would see. */
import { Effect } from "effect"
import { splitBatches } from "../wire/batch/recordBatch.ts"
import { ProtocolError } from "../wire/bytes.ts"
import type { Cluster } from "../wire/cluster.ts"
import { BrokerError, type WireError } from "../wire/errors.ts"
import { nowMs } from "../wire/retry.ts"
import { sendFetch } from "../wire/sendFetch.ts"
import type { ThinLine } from "../wire/thinLine.ts"
import { visibleBatches } from "./visibleBatches.ts"

export interface PartitionFetch {
  readonly cluster: Cluster
  /** Names the connections. */
  readonly purpose: string
  readonly readCommitted: boolean
  readonly maxBytes: number
  /** Kept from fetch to fetch. */
  readonly line: ThinLine
}

const MAX_WAIT_MS = 500

/** Tries once, at the leader. Fails with the broker's code, OFFSET_OUT_OF_RANGE too, and where the bytes are no batches. */
export const fetchPartition = Effect.fnUntraced(function*(
  { cluster, line, purpose, readCommitted, ...options }: PartitionFetch,
  { partition, topic, topicId }: { readonly topic: string; readonly topicId: string; readonly partition: number },
  offset: number
): Effect.fn.Return<ReturnType<typeof visibleBatches>, WireError> {
  const { leader } = yield* cluster.leader(topic, partition)
  const maxBytes = line.of(options.maxBytes)
  const askedMs = yield* nowMs
  const answer = yield* sendFetch(cluster, { kind: "broker", id: leader }, {
    maxWaitMs: MAX_WAIT_MS,
    minBytes: 1,
    maxBytes,
    isolationLevel: readCommitted ? 1 : 0,
    topics: [{ topic, topicId, partitions: [{ partition, fetchOffset: offset, partitionMaxBytes: maxBytes }] }]
  }, { purpose }).pipe(Effect.tapError((error) => Effect.map(nowMs, (now) => line.failed(error, now - askedMs))))
  const found = answer.responses[0]?.partitions[0]
  const code = answer.errorCode !== 0 ? answer.errorCode : found?.errorCode ?? -1
  if (found === undefined || code !== 0) {
    yield* cluster.invalidate(topic)
    return yield* new BrokerError({ api: "Fetch", code, subject: `${topic}-${partition}`, detail: null })
  }
  const records = found.records ?? Buffer.alloc(0)
  line.answered(maxBytes, records.length, (yield* nowMs) - askedMs)
  return yield* Effect.try({
    try: () => visibleBatches(splitBatches(records), found.abortedTransactions ?? [], offset, readCommitted),
    catch: (cause) => cause instanceof ProtocolError ? cause : new ProtocolError({ what: String(cause) })
  })
})
