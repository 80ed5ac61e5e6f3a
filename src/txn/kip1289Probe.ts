/**
 * Finds out which draft of KIP-1289 a cluster implements. The drafts' API keys are not allocated (Kafka 4.4 uses 93 for another
 * API), so a listed key proves nothing: every broker must respond to a probe as that draft does.
 *
 * The probe is harmless whichever API owns the key. A flexible request ends with a varint, its count of tagged fields, and a broker
 * rejects a varint of more than five bytes. Every byte of the probe's ids and numbers has the continuation bit set, so a schema
 * with another layout fails to parse it, and the broker only closes the connection. A schema with the draft's layout finds a
 * group, a transactional id and a topic that do not exist.
 */
import { Effect } from "effect"
import type { Cluster } from "../kafka/wire/cluster.ts"
import type { WireError } from "../kafka/wire/errors.ts"
import { kafkaError } from "../kafka/wire/protocol/kafkaErrors.ts"
import {
  type AcknowledgeRequest,
  type AcknowledgeResponse,
  ACKNOWLEDGE_TYPES,
  type Draft,
  DRAFTS
} from "../kafka/wire/protocol/kip1289.ts"

/** 126 bytes of UTF-8, all above 0x7f: the longest such string whose length fits in one byte. */
const UNUSED_ID = "ÿ".repeat(63)
/** Sixteen bytes of 0xff. */
const UNUSED_TOPIC_ID = "_____________________w"

export const PROBE: AcknowledgeRequest = {
  transactionalId: UNUSED_ID,
  groupId: UNUSED_ID,
  producerId: -1,
  producerEpoch: -1,
  memberId: UNUSED_ID,
  memberEpoch: -1,
  // With the acknowledgement type "reject", a broker of one draft cannot parse the other draft's request.
  partitions: [{
    topicId: UNUSED_TOPIC_ID,
    partition: -1,
    batches: [{ first: -1, last: -1, type: ACKNOWLEDGE_TYPES.reject }]
  }]
}

const PURPOSE = "kip1289-probe"
const TIMEOUT_MS = 5_000

/** Errors which show that the broker looked up the probe's group, member or transactional id. */
const EXPECTED_ERRORS: ReadonlySet<string> = new Set([
  "GROUP_ID_NOT_FOUND",
  "UNKNOWN_MEMBER_ID",
  "STALE_MEMBER_EPOCH",
  "INVALID_PRODUCER_ID_MAPPING",
  "TRANSACTIONAL_ID_NOT_FOUND",
  "GROUP_AUTHORIZATION_FAILED",
  "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"
])

const isExpected = ({ errorCode, partitions }: AcknowledgeResponse): boolean =>
  errorCode === 0
    ? partitions.some((one) => one.topicId === UNUSED_TOPIC_ID && one.errorCode !== 0)
    : EXPECTED_ERRORS.has(kafkaError(errorCode).name)

export interface ProbeFailure {
  readonly reason: string
  /**
   * True if the probe may have reached the broker. It is then not repeated, because a broker logs each request it cannot
   * parse.
   */
  readonly isPermanent: boolean
}

/** Null if the broker responds as the draft does. */
const probeBroker = (cluster: Cluster, draft: Draft, id: number): Effect.Effect<ProbeFailure | null> => {
  const failure = (detail: string, isPermanent: boolean): ProbeFailure => ({
    reason: `broker ${id} did not confirm that API key ${draft.api.key} is TxnShareAcknowledge (${detail})`,
    isPermanent
  })
  return Effect.match(draft.send(cluster, id, PROBE, { purpose: PURPOSE, timeoutMs: TIMEOUT_MS }), {
    onSuccess: (response) =>
      isExpected(response)
        ? null
        : failure(`it responded to a probe with ${kafkaError(response.errorCode).name}`, true),
    onFailure: (error) =>
      failure(
        error.message,
        error._tag !== "UnsupportedError" && !(error._tag === "ConnectionError" && error.outcome === "unsent")
      )
  })
}

const isListed = (cluster: Cluster, { api }: Draft): Effect.Effect<boolean, WireError> =>
  cluster.retrying(cluster.negotiate({ kind: "any" }, api)).pipe(
    Effect.as(true),
    Effect.catchTag("UnsupportedError", () => Effect.succeed(false))
  )

/** The newest draft that every broker confirms, or why there is none. */
export const probeDraft = (cluster: Cluster): Effect.Effect<Draft | ProbeFailure, WireError> =>
  Effect.gen(function*() {
    const failures: Array<ProbeFailure> = []
    for (const draft of DRAFTS) {
      if (!(yield* isListed(cluster, draft))) continue
      const brokers = yield* cluster.retrying(cluster.brokers)
      const results = yield* Effect.forEach(brokers, ({ id }) => probeBroker(cluster, draft, id), {
        concurrency: "unbounded"
      })
      const failure = results.find((result) => result !== null)
      if (failure === undefined) return draft
      failures.push(failure)
    }
    if (failures.length === 0) return { reason: "the brokers do not offer TxnShareAcknowledge", isPermanent: false }
    return {
      reason: failures.map(({ reason }) => reason).join("; "),
      isPermanent: failures.every(({ isPermanent }) => isPermanent)
    }
  }).pipe(Effect.ensuring(Effect.suspend(() => cluster.release(PURPOSE))))
