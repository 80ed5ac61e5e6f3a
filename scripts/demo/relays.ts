/**
 * The workers reach the brokers through these relays, which can withhold one request. A worker that is killed while it waits for the
 * response dies at a known step, so the demo needs neither luck nor a hook in onceover.
 */
import { endTxn } from "../../src/kafka/wire/messages/endTxn.ts"
import { shareAcknowledge } from "../../src/kafka/wire/messages/shareAcknowledge.ts"
import { shareFetch } from "../../src/kafka/wire/messages/shareFetch.ts"
import { ByteReader } from "../../src/kafka/wire/protocol/bytes.ts"
import { type Api, type Decoded, requestHeaderVersion } from "../../src/kafka/wire/protocol/schema.ts"
import { transactionalIdOf } from "../../src/txn/ledger/knownTransactions.ts"
import { ack, type AckBatch } from "../../test/kit/embedded/model/sharePartition.ts"
import type { Bootstrap } from "../../test/kit/loader.ts"
import { startRelay } from "../../test/kit/relay.ts"
import type { DemoContext } from "./context.ts"
import { type Endpoints, FLOW } from "./variant.ts"

export interface WorkerRequest {
  /** The name of the worker that sent it. */
  readonly clientId: string
}

export type CommitRequest = WorkerRequest & Decoded<typeof endTxn.request.fields>

export interface AcknowledgeRequest extends WorkerRequest {
  /** How many records it accepts. */
  readonly records: number
}

/** Null if the frame is a request of another API. */
const decodeRequest = <Req, Res>(api: Api<Req, Res>, frame: Buffer) => {
  const reader = new ByteReader(frame)
  const [key, version] = [reader.int16(), reader.int16(), reader.int32()]
  if (key !== api.key) return null
  const clientId = reader.text(Math.max(0, reader.int16()))
  if (requestHeaderVersion(api, version) === 2) reader.skipTaggedFields()
  return { clientId, body: api.request.decode(version, frame.subarray(reader.position)) }
}

/** Matches a request to commit the transaction of a worker's lane. */
export const matchCommit = (frame: Buffer): CommitRequest | null => {
  const request = decodeRequest(endTxn, frame)
  if (request === null) return null
  const { body, clientId } = request
  const isOfLane = body.transactionalId.startsWith(transactionalIdOf(clientId, `${FLOW}-0`))
  return body.committed && isOfLane ? { clientId, ...body } : null
}

/** A batch has one type for each offset, or one for all of them. */
const countAccepted = ({ acknowledgeTypes, firstOffset, lastOffset }: AckBatch): number => {
  const offsetsPerType = acknowledgeTypes.length === 1 ? lastOffset - firstOffset + 1 : 1
  return offsetsPerType * acknowledgeTypes.filter((type) => type === ack.accept).length
}

/** Matches a request that accepts records. A worker sends its acknowledgements alone, or with its next fetch. */
export const matchAcknowledgement = (frame: Buffer): AcknowledgeRequest | null => {
  const request = decodeRequest(shareAcknowledge, frame) ?? decodeRequest(shareFetch, frame)
  if (request === null) return null
  const records = request.body.topics
    .flatMap(({ partitions }) => partitions)
    .flatMap(({ acknowledgementBatches }) => acknowledgementBatches)
    .reduce((sum, batch) => sum + countAccepted(batch), 0)
  return records === 0 ? null : { clientId: request.clientId, records }
}

export interface DemoRelays extends Endpoints {
  /** Resolves with the next request that matches. It never reaches the broker, nor does a later one of its connection. */
  readonly withholdNext: <Match>(match: (frame: Buffer) => Match | null) => Promise<Match>
}

export const startRelays = async ({ defer }: DemoContext, clusters: Endpoints): Promise<DemoRelays> => {
  let withholds: ((frame: Buffer) => boolean) | null = null
  const start = async (cluster: Bootstrap): Promise<Bootstrap> => {
    const relay = await startRelay(cluster, { withholds: (_api, frame) => withholds?.(frame) ?? false })
    defer(relay.close)
    return relay
  }
  const east = await start(clusters.east)
  return {
    east,
    west: clusters.west === clusters.east ? east : await start(clusters.west),
    withholdNext: (match) =>
      new Promise((resolve) => {
        withholds = (frame) => {
          const request = match(frame)
          if (request === null) return false
          withholds = null
          resolve(request)
          return true
        }
      })
  }
}
