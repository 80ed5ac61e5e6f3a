/**
 * R14, before a first write to partitions that may have been without a leader: a committed transaction that hangs there gets its
 * marker. Once something lies behind it, an abort loses the one or doubles the other. For transactions of version 2, where the
 * epoch tells whose records are open.
 */
import { Effect } from "effect"
import type { Cluster } from "../../wire/cluster.ts"
import { ConnectionError } from "../../wire/errors.ts"
import { nameOfPlace } from "../../wire/partitionName.ts"
import { passesByItself } from "../../wire/retry.ts"
import type { TopicPartition } from "../coordinator.ts"
import { CONCURRENT_TRANSACTIONS, NOT_ENOUGH_REPLICAS } from "../produceAnswers.ts"
import type { Withheld } from "../produceRequest.ts"
import { type Asked, hangingWords, type OpenThere, openTransactions, standingOf, writeMarker } from "./hanging.ts"

const LEADER_NOT_AVAILABLE = 5

export interface Way {
  readonly cluster: Cluster
  readonly purpose: string
  readonly transactionalId: string
  /** Of a look, milliseconds. */
  readonly timeoutMs: number
  /** Whether it is an earlier transaction, and was committed. */
  readonly isCommitted: (at: OpenThere) => boolean
  /** Nothing of this producer is open there. */
  readonly onClear: (at: TopicPartition) => void
  readonly log: (level: "warn", message: string) => void
}

/** Gives the partitions that are not to be written to yet, by name. Fails where a leader does not answer. */
export const clearWay = Effect.fnUntraced(function*(
  { cluster, isCommitted, log, onClear, purpose, timeoutMs, transactionalId }: Way,
  places: ReadonlyArray<Asked>
): Effect.fn.Return<ReadonlyMap<string, Withheld>, ConnectionError> {
  const withheld = new Map<string, Withheld>()
  const withhold = (some: ReadonlyArray<TopicPartition>, code: number, detail: string) => {
    for (const at of some) withheld.set(nameOfPlace(at), { code, detail })
    return withheld
  }
  const look = Effect.gen(function*() {
    const { later, open, silence } = yield* openTransactions(cluster, purpose, places, timeoutMs)
    if (silence !== undefined) {
      return yield* new ConnectionError({ address: cluster.name, kind: "timeout", outcome: "unsent", what: silence })
    }
    withhold(later, LEADER_NOT_AVAILABLE, "no leader tells whether a transaction hangs there")
    const unclear = new Set([...later, ...open].map(nameOfPlace))
    for (const at of places) if (!unclear.has(nameOfPlace(at))) onClear(at)
    return open.filter(isCommitted)
  })
  const open = yield* look
  if (open.length === 0) return withheld
  const state = yield* standingOf(cluster, purpose, transactionalId)
  // The code is what a leader answers that cannot reach the coordinator.
  if (state === null) return withhold(open, NOT_ENOUGH_REPLICAS, "the transaction's coordinator does not answer")
  if (state.transactionState.startsWith("Prepare")) {
    return withhold(open, CONCURRENT_TRANSACTIONS, "the markers of the transaction before are still being written")
  }
  for (const at of yield* look) {
    const what = `${hangingWords(cluster, at, transactionalId)}; it was committed`
    const written = yield* Effect.result(writeMarker(cluster, purpose, at, true, 2))
    if (written._tag === "Success") {
      log("warn", `${what}, which is written now`)
      onClear(at)
      continue
    }
    const why = `${what}, and that cannot be written: ${written.failure.message}`
    if (passesByItself(written.failure)) withhold([at], NOT_ENOUGH_REPLICAS, why)
    // Without the right to it, the commit of the next one is what ends both.
    else log("warn", why)
  }
  return withheld
})
