/** Checks the records that a user's transforms return, against what the flow and its target allow. */
import type { ResolvedFlow } from "../../config/types.ts"
import { RecordBlocked, type TransformChain } from "./chain.ts"
import { listUnpredictable } from "./routed.ts"
import { copyShortLived } from "./shortLived.ts"
import type { MirrorRecord, TransformOutcome } from "./transform.ts"

type Original = Pick<MirrorRecord, "key" | "topic">
type FindError = (original: Original, result: MirrorRecord) => Error | null

const withGuard = (flow: ResolvedFlow, chain: TransformChain | null, findError: FindError): TransformChain | null => {
  const [transform] = listUnpredictable(flow)
  if (chain === null || transform === undefined) return chain
  const check = (original: Original, outcome: TransformOutcome): TransformOutcome => {
    const error = outcome.kind === "keep" ? findError(original, outcome.record) : null
    return error === null ? outcome : { kind: "failed", transform, retriable: error instanceof RecordBlocked, error }
  }
  return {
    ...chain,
    apply: (record) => {
      const outcome = chain.apply(record)
      if (!(outcome instanceof Promise)) return check(record, outcome)
      // The lane may reuse the record's memory while the call waits.
      const original = { topic: record.topic, key: record.key && copyShortLived(record.key) }
      return outcome.then((resolved) => check(original, resolved))
    }
  }
}

const KEY_CHANGED = "a transform changes its key, so equal keys could end up in different partitions. " +
  "Set partitioning: key to place each record by its new key, or partitioning: source to keep its partition"

/** A record without a key may be in any partition. */
const findChangedKey: FindError = (original, { key }) =>
  key === null || original.key?.equals(key) === true ? null : new RecordBlocked(KEY_CHANGED)

/**
 * Blocks a record whose key has changed, unless the file says where such a record belongs. In its source partition, the new key
 * would be apart from equal keys of other partitions, which breaks compaction and joins.
 */
export const withKeyGuard = (flow: ResolvedFlow, chain: TransformChain | null): TransformChain | null =>
  flow.partitioning === undefined ? withGuard(flow, chain, findChangedKey) : chain

const INVALID_ROUTE = "returned a topic that the target rejects as invalid, such as a_b where it has a topic a.b"

/** Fails a record whose topic the target will not create, because waiting for that topic would hold up the partition forever. */
export const withRouteGuard = (flow: ResolvedFlow, chain: TransformChain | null, invalid: ReadonlySet<string>) =>
  withGuard(
    flow,
    chain,
    (original, { topic }) => topic !== original.topic && invalid.has(topic) ? new TypeError(INVALID_ROUTE) : null
  )
