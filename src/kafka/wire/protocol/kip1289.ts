/**
 * KIP-1289, transactional acknowledgements for share groups: the wire format of its two drafts. No released broker implements
 * it; when one does, this is the file to change.
 *
 * The API keys are not allocated, so a broker that lists one may mean another API. See src/txn/kip1289Probe.ts.
 */
import { Effect } from "effect"
import type { Cluster, RequestOptions } from "../cluster.ts"
import type { WireError } from "../errors.ts"
import {
  type ApiHead,
  arr,
  defineApi,
  int16,
  int32,
  int64,
  int8,
  nstr,
  producerId,
  type ResponseOf,
  str,
  uuid
} from "./schema.ts"
import type { ProducerId } from "./bytes.ts"

/** The finalized feature, and its lowest level that supports acknowledgements in transactions. */
export const SHARE_FEATURE = "share.version"
export const SHARE_VERSION = 3

/** The acknowledge types (KIP-932) that a transaction may hold. Release is not one of them. */
export const ACKNOWLEDGE_TYPES = { gap: 0, accept: 1, reject: 3 } as const

const NAME = "TxnShareAcknowledge"
const range = { firstOffset: int64("0+"), lastOffset: int64("0+") }
const requestWith = <const Batch extends object>(batch: Batch) => ({
  transactionalId: nstr("0+", "0+"),
  groupId: str("0+"),
  producerId: producerId("0+"),
  producerEpoch: int16("0+"),
  memberId: str("0+"),
  memberEpoch: int32("0+"),
  topics: arr("0+", {
    topicId: uuid("0+"),
    partitions: arr("0+", { partitionIndex: int32("0+"), acknowledgementBatches: arr("0+", batch) })
  })
})

/** Draft A: one type for each range. */
export const txnShareAcknowledgeA = defineApi({
  key: 93,
  name: NAME,
  versions: "0",
  flexible: 0,
  request: requestWith({ ...range, acknowledgeType: int8("0+") }),
  response: {
    throttleTimeMs: int32("0+", { default: 0 }),
    errorCode: int16("0+"),
    topics: arr("0+", {
      topicId: uuid("0+"),
      partitions: arr("0+", { partitionIndex: int32("0+"), errorCode: int16("0+") })
    })
  }
})

/** Draft B, the newer one: a list of types (a single one covers the whole range), and error messages. */
export const txnShareAcknowledgeB = defineApi({
  key: 95,
  name: NAME,
  versions: "0",
  flexible: 0,
  request: requestWith({ ...range, acknowledgeTypes: arr("0+", int8("0+")) }),
  response: {
    throttleTimeMs: int32("0+", { default: 0 }),
    errorCode: int16("0+"),
    responses: arr("0+", {
      topicId: uuid("0+"),
      partitions: arr("0+", {
        partitionIndex: int32("0+"),
        errorCode: int16("0+"),
        errorMessage: nstr("0+", "0+", { default: null })
      })
    })
  }
})

interface AcknowledgementBatch {
  readonly first: number
  readonly last: number
  readonly type: number
}

/** A request, independent of the draft. */
export interface AcknowledgeRequest {
  readonly transactionalId: string
  readonly groupId: string
  readonly producerId: ProducerId
  readonly producerEpoch: number
  readonly memberId: string
  readonly memberEpoch: number
  readonly partitions: ReadonlyArray<
    { readonly topicId: string; readonly partition: number; readonly batches: ReadonlyArray<AcknowledgementBatch> }
  >
}

/** A response, independent of the draft. */
export interface AcknowledgeResponse {
  readonly errorCode: number
  readonly partitions: ReadonlyArray<
    { readonly topicId: string; readonly partition: number; readonly errorCode: number }
  >
}

export interface Draft {
  readonly api: ApiHead
  readonly send: (
    cluster: Pick<Cluster, "request">,
    broker: number,
    request: AcknowledgeRequest,
    options: RequestOptions
  ) => Effect.Effect<AcknowledgeResponse, WireError>
}

const toRequest = <T>({ partitions, ...ids }: AcknowledgeRequest, typeField: (type: number) => T) => ({
  ...ids,
  topics: partitions.map(({ batches, partition, topicId }) => ({
    topicId,
    partitions: [{
      partitionIndex: partition,
      acknowledgementBatches: batches.map(({ first, last, type }) => ({
        firstOffset: first,
        lastOffset: last,
        ...typeField(type)
      }))
    }]
  }))
})

const toResponse = (
  errorCode: number,
  topics: ResponseOf<typeof txnShareAcknowledgeA>["topics"]
): AcknowledgeResponse => ({
  errorCode,
  partitions: topics.flatMap(({ partitions, topicId }) =>
    partitions.map((one) => ({ topicId, partition: one.partitionIndex, errorCode: one.errorCode }))
  )
})

/** Newest first. */
export const DRAFTS: ReadonlyArray<Draft> = [{
  api: txnShareAcknowledgeB,
  send: (cluster, id, request, options) =>
    cluster.request(
      { kind: "broker", id },
      txnShareAcknowledgeB,
      toRequest(request, (type) => ({ acknowledgeTypes: [type] })),
      options
    ).pipe(Effect.map(({ errorCode, responses }) => toResponse(errorCode, responses)))
}, {
  api: txnShareAcknowledgeA,
  send: (cluster, id, request, options) =>
    cluster.request(
      { kind: "broker", id },
      txnShareAcknowledgeA,
      toRequest(request, (acknowledgeType) => ({ acknowledgeType })),
      options
    ).pipe(Effect.map(({ errorCode, topics }) => toResponse(errorCode, topics)))
}]
