/**
 * Builds Produce requests and matches their responses to batches. No I/O.
 *
 * A producer has one connection to each broker. More would help only with gzip, and Kafka 4.4.0 rejects concurrent requests that
 * add partitions to one transaction.
 */
import { formatBytes } from "../../util/byteSize.ts"
import type { ConfirmedLimit, RequestSizeLimit } from "../../kafka/wire/client/requestSize.ts"
import { RECORD_LIST_TOO_LARGE } from "../../kafka/wire/protocol/errorCodes.ts"
import type { BatchView } from "../../kafka/wire/batch/recordBatch.ts"
import type { produce } from "../../kafka/wire/messages/produce.ts"
import { type RequestOf, type ResponseOf, ZERO_UUID } from "../../kafka/wire/protocol/schema.ts"
import type { SequencedBatch } from "./sequences.ts"
import { partitionName } from "../../kafka/wire/partitionName.ts"

/** A pending batch. `index` is its position in the caller's list. */
export interface PendingBatch {
  readonly index: number
  readonly topic: string
  readonly partition: number
  readonly view: BatchView
  /** The error code of the last response (null if there was none), and how many consecutive responses had that code. */
  lastCode: number | null
  attempts: number
  /** An earlier batch for the partition failed, so this one is abandoned as soon as it is no longer in flight. */
  held: boolean
}

export interface RequestPart {
  readonly slot: SequencedBatch<PendingBatch>
  readonly topicId: string
}

export interface OutgoingRequest {
  readonly broker: number
  readonly parts: ReadonlyArray<RequestPart>
  /** False when a topic's id is not known (brokers before 2.8): Produce 13 cannot be used. */
  readonly allHaveIds: boolean
}

/** Room for a request's header, client id and transactional id. */
export const ENVELOPE_BYTES = 1024

/** An upper bound for what a batch adds to a request: its bytes, its topic's name or id, and its partition's fields. */
export const partBytes = ({ topic, view }: PendingBatch): number => view.sizeInBytes + topic.length + 32

/** The size of a request without its header and transactional id. */
export const requestBytes = ({ parts }: OutgoingRequest): number =>
  parts.reduce((sum, { slot }) => sum + partBytes(slot.item), 0)

export const makeRequest = (broker: number, parts: ReadonlyArray<RequestPart>): OutgoingRequest => ({
  broker,
  parts,
  allHaveIds: parts.every((part) => part.topicId !== ZERO_UUID)
})

/** acks is always -1 (all in-sync replicas). */
export const produceBody = (
  request: OutgoingRequest,
  transactionalId: string | null,
  timeoutMs: number
): RequestOf<typeof produce> => {
  const topics = new Map<
    string,
    { name: string; topicId: string; partitionData: Array<{ index: number; records: Buffer }> }
  >()
  for (const { slot: { item }, topicId } of request.parts) {
    let topic = topics.get(item.topic)
    if (topic === undefined) topics.set(item.topic, topic = { name: item.topic, topicId, partitionData: [] })
    topic.partitionData.push({ index: item.partition, records: item.view.bytes })
  }
  return { transactionalId, acks: -1, timeoutMs, topicData: [...topics.values()] }
}

export type PartitionResponse = ResponseOf<typeof produce>["responses"][number]["partitionResponses"][number]

/** Pairs each batch of the request with its partition's response, or with null if the broker omitted the partition. */
export const matchResponses = (
  request: OutgoingRequest,
  response: ResponseOf<typeof produce>
): ReadonlyArray<readonly [RequestPart, PartitionResponse | null]> => {
  const byName = new Map<string, PartitionResponse>()
  const nameOfId = new Map(request.parts.map((part) => [part.topicId, part.slot.item.topic]))
  for (const topic of response.responses) {
    const name = topic.name !== "" ? topic.name : nameOfId.get(topic.topicId) ?? ""
    for (const partitionResponse of topic.partitionResponses) {
      byName.set(partitionName(name, partitionResponse.index), partitionResponse)
    }
  }
  return request.parts.map((part) => {
    const { partition, topic } = part.slot.item
    return [part, byName.get(partitionName(topic, partition)) ?? null]
  })
}

/** Why a batch is withheld from a request: a Kafka error code that implies "not written", and a message. */
export interface Withheld {
  readonly code: number
  readonly detail: string
}

/** The size of a request that has only this batch, slightly overestimated. */
export const soleRequestBytes = (batch: PendingBatch, transactionalId: string | null): number =>
  partBytes(batch) + (transactionalId?.length ?? 0)

/**
 * The batches that are too large for a request. The lane splits those with several records, so an assumed limit is enough for
 * them. A single record is blocked or dead-lettered, which takes a confirmed limit.
 */
export const findOversized = (
  { parts }: OutgoingRequest,
  transactionalId: string | null,
  assumed: RequestSizeLimit,
  confirmed: ConfirmedLimit | null
): ReadonlyMap<string, Withheld> => {
  const withheld = new Map<string, Withheld>()
  const withhold = ({ partition, topic }: PendingBatch, detail: string) =>
    withheld.set(partitionName(topic, partition), { code: RECORD_LIST_TOO_LARGE, detail })
  for (const { slot: { item } } of parts) {
    if (confirmed !== null && soleRequestBytes(item, transactionalId) > confirmed.maxBytes) {
      withhold(item, confirmed.evidence)
    } else if (item.view.recordCount > 1 && partBytes(item) > assumed.maxBytes) {
      withhold(item, `requests of ${formatBytes(assumed.rejectedBytes)} keep failing`)
    }
  }
  return withheld
}

/** Stands in for the response if every batch of a request was withheld. */
export const EMPTY_RESPONSE: ResponseOf<typeof produce> = { responses: [], throttleTimeMs: 0, nodeEndpoints: [] }

/** Adds an error response for each withheld batch, so that it is retried, reported and skipped like one that the broker rejected. */
export const withRejections = (
  response: ResponseOf<typeof produce>,
  { parts }: OutgoingRequest,
  withheld: ReadonlyMap<string, Withheld>
): ResponseOf<typeof produce> => {
  const rejections = parts.flatMap(({ slot: { item: { partition, topic } }, topicId }) => {
    const reason = withheld.get(partitionName(topic, partition))
    if (reason === undefined) return []
    const partitionResponse: PartitionResponse = {
      index: partition,
      errorCode: reason.code,
      errorMessage: reason.detail,
      baseOffset: -1,
      logAppendTimeMs: -1,
      logStartOffset: -1,
      recordErrors: [],
      currentLeader: { leaderId: -1, leaderEpoch: -1 }
    }
    return [{ name: topic, topicId, partitionResponses: [partitionResponse] }]
  })
  return { ...response, responses: [...response.responses, ...rejections] }
}
