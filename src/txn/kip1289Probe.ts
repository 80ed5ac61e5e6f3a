/**
 * Checks that every broker implements our draft of KIP-1289. The draft's API key is not allocated, so a listed key proves nothing.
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
import { ACKNOWLEDGE_TYPES, MAX_MEMBER_ID_LENGTH, txnShareAcknowledge } from "../kafka/wire/protocol/kip1289.ts"
import type { ResponseOf } from "../kafka/wire/protocol/schema.ts"
import { type Support, unsupported } from "./binding.ts"

/** 126 bytes of UTF-8, all above 0x7f: the longest such string whose length fits in one byte. */
const UNUSED_ID = "ÿ".repeat(63)
/** The longest valid member id whose bytes are all above 0x7f: each character has three. */
const UNUSED_MEMBER_ID = "€".repeat(MAX_MEMBER_ID_LENGTH)
/** Sixteen bytes of 0xff. */
const UNUSED_TOPIC_ID = "_____________________w"

export const PROBE = {
  transactionalId: UNUSED_ID,
  groupId: UNUSED_ID,
  producerId: -1,
  producerEpoch: -1,
  memberId: UNUSED_MEMBER_ID,
  memberEpoch: -1,
  topics: [{
    topicId: UNUSED_TOPIC_ID,
    partitions: [{
      partitionIndex: -1,
      acknowledgementBatches: [{ firstOffset: -1, lastOffset: -1, acknowledgeTypes: [ACKNOWLEDGE_TYPES.reject] }]
    }]
  }]
}

const PURPOSE = "kip1289-probe"
const TIMEOUT_MS = 5_000

/** A broker with ACLs checks the probe's ids before it looks up the topic. */
const DENIALS: ReadonlySet<string> = new Set(["TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "GROUP_AUTHORIZATION_FAILED"])

const isExpected = ({ errorCode, responses }: ResponseOf<typeof txnShareAcknowledge>): boolean =>
  errorCode === 0
    ? responses.some(({ partitions, topicId }) =>
      topicId === UNUSED_TOPIC_ID && partitions.some((one) => kafkaError(one.errorCode).name === "UNKNOWN_TOPIC_ID")
    )
    : DENIALS.has(kafkaError(errorCode).name)

/** True if the broker certainly did not receive the request. */
export const isUnsent = (error: WireError): boolean =>
  error._tag === "UnsupportedError" || (error._tag === "ConnectionError" && error.outcome === "unsent")

const probeBroker = (cluster: Cluster, id: number): Effect.Effect<Support> => {
  // The result is permanent, because a broker logs each request that it cannot parse.
  const reportMismatch = (detail: string): Support =>
    unsupported(
      `broker ${id} did not accept a test request in the draft of KIP-1289 that onceover implements (${detail}). ` +
        `It may implement another draft, or use API key ${txnShareAcknowledge.key} for another API`,
      { isPermanent: true }
    )
  const options = { purpose: PURPOSE, timeoutMs: TIMEOUT_MS }
  return Effect.match(cluster.request({ kind: "broker", id }, txnShareAcknowledge, PROBE, options), {
    onSuccess: (response) =>
      isExpected(response)
        ? { supported: true }
        : reportMismatch(`the response had the error code ${kafkaError(response.errorCode).name}`),
    onFailure: (error) =>
      isUnsent(error)
        ? unsupported(`a test request could not be sent to broker ${id}: ${error.message}`)
        : reportMismatch(error.message)
  })
}

export const probeBrokers = (cluster: Cluster): Effect.Effect<Support, WireError> =>
  Effect.gen(function*() {
    yield* cluster.retrying(cluster.negotiate({ kind: "any" }, txnShareAcknowledge))
    const brokers = yield* cluster.retrying(cluster.brokers)
    const results = yield* Effect.forEach(brokers, ({ id }) => probeBroker(cluster, id), { concurrency: "unbounded" })
    return results.find(({ supported }) => !supported) ?? { supported: true } as const
  }).pipe(
    Effect.catchTag(
      "UnsupportedError",
      () => Effect.succeed(unsupported("the brokers do not offer TxnShareAcknowledge"))
    ),
    Effect.ensuring(Effect.suspend(() => cluster.release(PURPOSE)))
  )
