/**
 * The ledger partition, as its reader sees it. `clusterLog` implements it on a cluster.
 *
 * `read` starts at the requested offset (or in the batch that contains it), has no holes, and stops at the high
 * watermark. `end` covers every write that was acknowledged before the call: a new leader returns a retriable error
 * until it knows its high watermark (KIP-207).
 */
import { Effect } from "effect"
import { awaitTopic, internalTopic } from "../../kafka/admin/internalTopic.ts"
import type { BatchView } from "../../kafka/wire/batch/recordBatch.ts"
import type { Cluster } from "../../kafka/wire/cluster.ts"
import type { WireError } from "../../kafka/wire/errors.ts"
import {
  INCONSISTENT_TOPIC_ID,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION
} from "../../kafka/wire/protocol/errorCodes.ts"
import { wasRecreated } from "../../kafka/wire/topicId.ts"
import { plainError } from "../../util/plainError.ts"

/** The only partition of the ledger topic that is used. Conflicts are detected by the order of its entries (R5). */
export const LEDGER_PARTITION = 0

export type Read =
  | { readonly kind: "batches"; readonly batches: ReadonlyArray<BatchView>; readonly lastStable: number }
  /** Before the log start offset (pruned), or past the end offset (lost). */
  | { readonly kind: "outOfRange" }

/** The verified ledger topic no longer exists, so what has been mirrored is unknown. Fatal. */
export class LedgerLost extends plainError("LedgerLost") {}

export type LogError = WireError | LedgerLost

/** `isRecreated`: another topic now has the ledger's name. */
export const ledgerLost = (topic: string, isRecreated: boolean): LedgerLost =>
  new LedgerLost({
    what: `the ledger topic ${topic} was deleted${
      isRecreated ? " and recreated" : ""
    } while this flow ran. The flow has stopped, because it no longer knows which records are mirrored and could duplicate some. Set on.ledger.lost: adopt to start a new ledger that treats the group's progress as mirrored`
  })

export interface LedgerLog {
  /** The log start offset. */
  readonly start: Effect.Effect<number, LogError>
  /** The high watermark. */
  readonly end: Effect.Effect<number, LogError>
  /** Reads from an offset. At the end of the log it waits briefly, then returns no batches. */
  readonly read: (offset: number) => Effect.Effect<Read, LogError>
  /** Deletes the records before `offset` (DeleteRecords). */
  readonly deleteBelow: (offset: number) => Effect.Effect<void, LogError>
}

export interface ClusterLogOptions {
  readonly cluster: Cluster
  readonly topic: string
  /** The topic id when the ledger was opened. If the topic has another id later, the ledger counts as lost. */
  readonly topicId: string
  /** A label for the broker connections. Requests with different labels use different connections. */
  readonly purpose: string
}

const UNKNOWN: ReadonlySet<number> = new Set([UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, INCONSISTENT_TOPIC_ID])
/**
 * How often metadata is polled before the ledger topic counts as deleted. One response is not enough, because it may be
 * stale.
 */
const POLL_MS = 200
/** New entries end a Fetch at once, so this only sets how often an idle ledger is polled. */
const MAX_WAIT_MS = 5_000
const MAX_BYTES = 4 * 1024 * 1024

export const clusterLog = ({ cluster, purpose, topic, topicId }: ClusterLogOptions): LedgerLog => {
  /** Refreshes the metadata after a partition error, and tells a deleted ledger from a stale broker. */
  const diagnose = Effect.fnUntraced(function*(error: WireError): Effect.fn.Return<never, LogError> {
    if (error._tag !== "BrokerError" || error.api === "Metadata") return yield* Effect.fail(error)
    yield* cluster.invalidate(topic)
    if (!UNKNOWN.has(error.code)) return yield* error
    const now = yield* awaitTopic(cluster, topic, POLL_MS)
    return yield* now === undefined || wasRecreated(topicId, now.id) ? ledgerLost(topic, now !== undefined) : error
  })
  const { deleteBelow, end, read, start } = internalTopic<LogError>({
    cluster,
    name: topic,
    partition: LEDGER_PARTITION,
    purpose,
    controlPurpose: `${purpose}-control`,
    maxWaitMs: MAX_WAIT_MS,
    maxBytes: MAX_BYTES,
    run: (request) => Effect.catch(request, diagnose)
  })
  return {
    start,
    end,
    deleteBelow,
    read: (offset) =>
      Effect.map(read(topicId, offset), (fetched): Read =>
        fetched === null
          ? { kind: "outOfRange" }
          : { kind: "batches", batches: fetched.batches, lastStable: fetched.lastStable })
  }
}
