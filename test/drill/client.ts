/** The Kafka client of the drill's applications and operator. It dies on a request that keeps failing. */
import { Clock, Effect, Schedule } from "effect"
import { type BatchView, splitBatches } from "../../src/kafka/wire/batch/recordBatch.ts"
import { decodeRecords, type RecordHeader } from "../../src/kafka/wire/batch/records.ts"
import { visibleBatches } from "../../src/kafka/group/fetch/readCommitted.ts"
import type { makeBrokerPool } from "../../src/kafka/wire/client/brokerPool.ts"
import { clusterOn } from "../../src/kafka/wire/client/clusterClient.ts"
import type { Cluster, Destination } from "../../src/kafka/wire/cluster.ts"
import { addPartitionsToTxn } from "../../src/kafka/wire/messages/addPartitionsToTxn.ts"
import { alterShareGroupOffsets } from "../../src/kafka/wire/messages/alterShareGroupOffsets.ts"
import { createPartitions } from "../../src/kafka/wire/messages/createPartitions.ts"
import { createTopics } from "../../src/kafka/wire/messages/createTopics.ts"
import { deleteGroups } from "../../src/kafka/wire/messages/deleteGroups.ts"
import { deleteRecords } from "../../src/kafka/wire/messages/deleteRecords.ts"
import { deleteTopics } from "../../src/kafka/wire/messages/deleteTopics.ts"
import { describeConfigs } from "../../src/kafka/wire/messages/describeConfigs.ts"
import { describeShareGroupOffsets } from "../../src/kafka/wire/messages/describeShareGroupOffsets.ts"
import { endTxn } from "../../src/kafka/wire/messages/endTxn.ts"
import { fetch } from "../../src/kafka/wire/messages/fetch.ts"
import { incrementalAlterConfigs } from "../../src/kafka/wire/messages/incrementalAlterConfigs.ts"
import { initProducerId } from "../../src/kafka/wire/messages/initProducerId.ts"
import { joinGroup } from "../../src/kafka/wire/messages/joinGroup.ts"
import { leaveGroup } from "../../src/kafka/wire/messages/leaveGroup.ts"
import { metadata } from "../../src/kafka/wire/messages/metadata.ts"
import { offsetCommit } from "../../src/kafka/wire/messages/offsetCommit.ts"
import { offsetFetch } from "../../src/kafka/wire/messages/offsetFetch.ts"
import { produce } from "../../src/kafka/wire/messages/produce.ts"
import { syncGroup } from "../../src/kafka/wire/messages/syncGroup.ts"
import type { Api, Decoded, Encoded } from "../../src/kafka/wire/protocol/schema.ts"
import { parseSecurity } from "../../src/kafka/wire/security/security.ts"
import { parseClientConfig } from "../../src/kafka/wire/settings.ts"
import { CLIENT_ID, type Reachable } from "./clusters.ts"
import { type BatchOptions, encodeBatch } from "../kit/batches.ts"
import { EARLIEST, listOffsets } from "../../src/kafka/wire/messages/listOffsets.ts"

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}
interface FetchPosition {
  readonly topicId: string
  readonly partition: number
  readonly next: number
}
export interface Group {
  readonly name: string
  readonly kind: "consumer" | "share"
  /** Its isolation level is read_uncommitted, as is Kafka's default. */
  readonly readsAborted?: boolean
}
export interface Member {
  readonly memberId: string
  readonly generationId: number
}
/** The value of a tombstone, or of padding. */
export const NO_VALUE = "null"

export interface Message {
  readonly key?: string | undefined
  readonly value: string
  /** With a secret, the record is a JSON object that has both. */
  readonly secret?: string | undefined
  readonly headers: ReadonlyArray<RecordHeader>
  /** How far the timestamp is in the future. */
  readonly aheadMs?: number
}
export interface Transaction extends Required<Pick<BatchOptions, "producerId" | "producerEpoch">> {
  readonly transactionalId: string
}

const ANY: Destination = { kind: "any" }
const toBroker = (id: number | undefined): Destination => id === undefined ? ANY : { kind: "broker", id }
const TIMEOUT_MS = 30_000
/** The drill's members and transactions outlive any history, so they need no heartbeats. */
const LIFETIME_MS = 900_000
const GROUP_ID_NOT_FOUND = 69
const TOPIC_RESOURCE = 2
export const GROUP_RESOURCE = 32

/** Every error code in a response, at any depth. */
const errorCodes = (value: unknown): ReadonlyArray<unknown> =>
  typeof value !== "object" || value === null || Buffer.isBuffer(value)
    ? []
    : Object.entries(value).flatMap(([key, inner]) => /errorCode$/i.test(key) ? [inner] : errorCodes(inner))

const parseValue = (text: string): Pick<Message, "secret" | "value"> =>
  text.startsWith(`{"value":`) ? JSON.parse(text) as Message : { value: text }

const toMessages = (batch: BatchView) =>
  decodeRecords(batch).map(({ headers, key, offset, value }) => ({
    offset,
    key: key?.toString(),
    ...parseValue(value?.toString() ?? NO_VALUE),
    headers: headers.map(({ key, value }) => ({ key: Buffer.from(key), value: value && Buffer.from(value) }))
  }))

export class Client {
  readonly #cluster: Cluster
  /** By partition name, with the topic's name and with its id. `describeTopics` refreshes them. */
  readonly #leaders = new Map<string, number>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** Retries until the response has only accepted error codes. Versions are limited to those that name topics. */
  #call<Req, Res>(
    to: Destination,
    api: Api<Req, Res>,
    maxVersion: number,
    request: Encoded<Req>,
    isAccepted: (code: unknown) => boolean = () => false
  ): Effect.Effect<Decoded<Res>> {
    return this.#cluster.request(to, api, request, { maxVersion }).pipe(
      Effect.flatMap((response) => {
        const codes = errorCodes(response).filter((code) => code !== 0 && !isAccepted(code))
        return codes.length === 0 ? Effect.succeed(response) : Effect.fail(new Error(`${api.name}: ${codes.join()}`))
      }),
      Effect.retry({ times: 300, schedule: Schedule.spaced(100) }),
      Effect.orDie
    )
  }

  describeTopics(names: ReadonlyArray<string>) {
    const request = { topics: names.map((name) => ({ name })), allowAutoTopicCreation: false }
    return Effect.map(
      this.#call(ANY, metadata, 12, request, () => true),
      ({ topics }) => {
        for (const { name, partitions, topicId } of topics) {
          for (const { leaderId, partitionIndex } of partitions.filter(({ leaderId }) => leaderId >= 0)) {
            for (const topic of [name, topicId]) this.#leaders.set(`${topic}-${partitionIndex}`, leaderId)
          }
        }
        return topics.filter(({ errorCode }) => errorCode === 0)
      }
    )
  }

  #findLeader(topic: string, partition: number): Effect.Effect<Destination> {
    const key = `${topic}-${partition}`
    const described = this.#leaders.has(key) ? Effect.void : Effect.asVoid(this.describeTopics([topic]))
    return Effect.map(described, () => toBroker(this.#leaders.get(key)))
  }

  createTopic(name: string, numPartitions: number, settings: Readonly<Record<string, string>>) {
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
    const topics = [{ name, numPartitions, replicationFactor: -1, assignments: [], configs }]
    return this.#call(ANY, createTopics, 7, { topics })
  }

  deleteTopic(name: string, id: string | undefined): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      yield* this.#call(ANY, deleteTopics, 5, { topicNames: [name], timeoutMs: TIMEOUT_MS }, (code) => code === 3)
      // The broker learns of the deletion after the controller has confirmed it.
      while ((yield* this.describeTopics([name])).some(({ topicId }) => topicId === id)) yield* Effect.sleep(50)
    })
  }

  describeConfigs(
    resourceName: string,
    resourceType = TOPIC_RESOURCE
  ): Effect.Effect<ReadonlyMap<string, string | null>> {
    const resources = [{ resourceType, resourceName, configurationKeys: null }]
    return Effect.map(
      this.#call(ANY, describeConfigs, 4, { resources }),
      ({ results }) => new Map(results[0]!.configs.map(({ name, value }) => [name, value]))
    )
  }

  setConfig(resourceName: string, name: string, value: string, resourceType = TOPIC_RESOURCE): Effect.Effect<void> {
    const resources = [{ resourceType, resourceName, configs: [{ name, configOperation: 0, value }] }]
    return Effect.gen({ self: this }, function*() {
      yield* this.#call(ANY, incrementalAlterConfigs, 1, { resources, validateOnly: false })
      for (
        let ms = 0;
        ms < TIMEOUT_MS && (yield* this.describeConfigs(resourceName, resourceType)).get(name) !== value;
        ms += 50
      ) {
        yield* Effect.sleep(50)
      }
    })
  }

  growTopic(name: string, count: number) {
    const request = { topics: [{ name, count, assignments: null }], timeoutMs: TIMEOUT_MS, validateOnly: false }
    return this.#call(ANY, createPartitions, 3, request, (code) => code === 3 || code === 37)
  }

  deleteRecords({ partition, topic }: TopicPartition, offset: number) {
    const topics = [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }]
    return Effect.flatMap(
      this.#findLeader(topic, partition),
      (to) => this.#call(to, deleteRecords, 2, { topics, timeoutMs: TIMEOUT_MS }, (code) => code === 3)
    )
  }

  deleteGroup(name: string) {
    const to: Destination = { kind: "group", key: name }
    return this.#call(to, deleteGroups, 2, { groupsNames: [name] }, (code) => code === GROUP_ID_NOT_FOUND)
  }

  startAtEarliest(shareGroup: string) {
    const configs = [{ name: "share.auto.offset.reset", configOperation: 0, value: "earliest" }]
    const resources = [{ resourceType: GROUP_RESOURCE, resourceName: shareGroup, configs }]
    return this.#call(ANY, incrementalAlterConfigs, 1, { resources, validateOnly: false })
  }

  beginTransaction(transactionalId: string, { partition, topic }: TopicPartition): Effect.Effect<Transaction> {
    const to: Destination = { kind: "transaction", key: transactionalId }
    return Effect.flatMap(
      this.#call(to, initProducerId, 4, { transactionalId, transactionTimeoutMs: LIFETIME_MS }),
      ({ producerEpoch, producerId }) =>
        Effect.as(
          this.#call(to, addPartitionsToTxn, 3, {
            v3AndBelowTransactionalId: transactionalId,
            v3AndBelowProducerId: producerId,
            v3AndBelowProducerEpoch: producerEpoch,
            v3AndBelowTopics: [{ name: topic, partitions: [partition] }]
          }),
          { transactionalId, producerId, producerEpoch }
        )
    )
  }

  endTransaction(transaction: Transaction, committed: boolean) {
    return this.#call({ kind: "transaction", key: transaction.transactionalId }, endTxn, 4, {
      ...transaction,
      committed
    })
  }

  /** Writes one batch, and returns its first offset. */
  produce({ partition, topic }: TopicPartition, messages: ReadonlyArray<Message>, transaction: Transaction | null) {
    return Effect.gen({ self: this }, function*() {
      const nowMs = yield* Clock.currentTimeMillis
      const records = encodeBatch(
        messages.map(({ aheadMs = 0, headers, key, secret, value }, offset) => ({
          offset,
          timestamp: BigInt(nowMs + aheadMs),
          key: key === undefined ? null : Buffer.from(key),
          value: value === NO_VALUE
            ? null
            : Buffer.from(secret === undefined ? value : JSON.stringify({ value, secret })),
          headers
        })),
        { codec: "none", ...transaction === null ? {} : { ...transaction, baseSequence: 0, transactional: true } }
      )
      const { responses } = yield* this.#call(yield* this.#findLeader(topic, partition), produce, 11, {
        transactionalId: transaction?.transactionalId ?? null,
        acks: -1,
        timeoutMs: TIMEOUT_MS,
        topicData: [{ name: topic, partitionData: [{ index: partition, records }] }]
      })
      return responses[0]!.partitionResponses[0]!.baseOffset
    })
  }

  /** Reads each partition from its offset, with read_committed. `aborted` has what read_uncommitted adds. A partition with an error is left out. */
  fetch(from: ReadonlyArray<FetchPosition>) {
    const byLeader = Map.groupBy(from, ({ partition, topicId }) => this.#leaders.get(`${topicId}-${partition}`))
    return Effect.map(
      Effect.forEach(byLeader, ([id, logs]) => this.#fetchFrom(toBroker(id), logs)),
      (all) => all.flat()
    )
  }

  #fetchFrom(to: Destination, from: ReadonlyArray<FetchPosition>) {
    const topics = [...Map.groupBy(from, ({ topicId }) => topicId)].map(([topicId, logs]) => ({
      topicId,
      partitions: logs.map(({ next, partition }) => ({ partition, fetchOffset: next, partitionMaxBytes: 1 << 20 }))
    }))
    const request = { maxWaitMs: 0, minBytes: 0, isolationLevel: 1, topics }
    return Effect.map(
      this.#call(to, fetch, 13, request, () => true),
      ({ responses }) =>
        responses.flatMap(({ partitions, topicId }) =>
          partitions.filter(({ errorCode }) => errorCode === 0).map((found) => {
            const log = from.find((one) => one.topicId === topicId && one.partition === found.partitionIndex)!
            const batches = splitBatches(Buffer.concat([found.records ?? []].flat()))
            const visible = visibleBatches(batches, found.abortedTransactions ?? [], log.next, true)
            const hidden = batches.filter((batch) => !batch.isControl && !visible.batches.includes(batch))
            return {
              topicId,
              partition: log.partition,
              start: found.logStartOffset,
              end: found.highWatermark,
              next: visible.next,
              aborted: hidden.flatMap(toMessages).filter(({ offset }) => offset >= log.next),
              messages: visible.batches.flatMap(toMessages).filter(({ offset }) => offset >= log.next)
            }
          })
        )
    )
  }

  logStart({ partition, topic }: TopicPartition): Effect.Effect<number> {
    const request = {
      replicaId: -1,
      topics: [{ name: topic, partitions: [{ partitionIndex: partition, timestamp: EARLIEST }] }]
    }
    return Effect.map(
      Effect.flatMap(this.#findLeader(topic, partition), (to) => this.#call(to, listOffsets, 7, request, () => true)),
      ({ topics }) => topics[0]?.partitions[0]?.offset ?? -1
    )
  }

  /** A share group's start offsets count as its committed offsets. */
  committed({ kind, name }: Group): Effect.Effect<ReadonlyArray<TopicPartition & { readonly offset: number }>> {
    const to: Destination = { kind: "group", key: name }
    const all = kind === "share"
      ? Effect.map(
        this.#call(
          to,
          describeShareGroupOffsets,
          1,
          { groups: [{ groupId: name, topics: null }] },
          (code) => code === GROUP_ID_NOT_FOUND || code === 3
        ),
        ({ groups }) =>
          groups.flatMap(({ topics }) => topics).flatMap(({ partitions, topicName: topic }) =>
            partitions.map((one) => ({ topic, partition: one.partitionIndex, offset: one.startOffset }))
          )
      )
      : Effect.map(
        this.#call(to, offsetFetch, 7, { groupId: name, topics: null }),
        ({ topics }) =>
          topics.flatMap(({ name: topic, partitions }) =>
            partitions.map((one) => ({ topic, partition: one.partitionIndex, offset: one.committedOffset }))
          )
      )
    return Effect.map(all, (offsets) => offsets.filter(({ offset }) => offset >= 0))
  }

  commit(
    { kind, name }: Group,
    member: Member | undefined,
    { partition, topic }: TopicPartition,
    offset: number,
    leaderEpoch = -1
  ) {
    const to: Destination = { kind: "group", key: name }
    const partitions = [{
      partitionIndex: partition,
      startOffset: offset,
      committedOffset: offset,
      committedLeaderEpoch: leaderEpoch,
      committedMetadata: ""
    }]
    return kind === "share"
      ? Effect.asVoid(
        this.#call(to, alterShareGroupOffsets, 0, { groupId: name, topics: [{ topicName: topic, partitions }] })
      )
      : Effect.asVoid(this.#call(to, offsetCommit, 8, {
        groupId: name,
        memberId: member?.memberId ?? "",
        generationIdOrMemberEpoch: member?.generationId ?? -1,
        topics: [{ name: topic, partitions }]
      }))
  }

  join(groupId: string, topics: ReadonlyArray<string>): Effect.Effect<Member> {
    const to: Destination = { kind: "group", key: groupId }
    // Version 0 of ConsumerProtocolSubscription.
    const subscription = Buffer.concat([
      Buffer.of(0, 0, 0, 0, 0, topics.length),
      ...topics.flatMap((topic) => [Buffer.of(0, topic.length), Buffer.from(topic)]),
      Buffer.of(255, 255, 255, 255)
    ])
    return Effect.gen({ self: this }, function*() {
      const { generationId, memberId } = yield* this.#call(to, joinGroup, 3, {
        groupId,
        sessionTimeoutMs: LIFETIME_MS,
        rebalanceTimeoutMs: TIMEOUT_MS,
        memberId: "",
        protocolType: "consumer",
        protocols: [{ name: "range", metadata: subscription }]
      })
      yield* this.#call(to, syncGroup, 3, { groupId, generationId, memberId, assignments: [] })
      return { generationId, memberId }
    })
  }

  leave(groupId: string, { memberId }: Member) {
    return this.#call({ kind: "group", key: groupId }, leaveGroup, 2, { groupId, memberId })
  }
}

export const connect = Effect.fnUntraced(function*(side: string, bootstrap: string, openPool: typeof makeBrokerPool) {
  const settings = { "bootstrap.servers": bootstrap, "client.id": CLIENT_ID }
  const config = yield* parseClientConfig(settings)
  return clusterOn(side, config, yield* openPool(config, parseSecurity(settings)))
}, Effect.orDie)

export const openClient = (clusters: Reachable, side: string) => {
  const bootstrap = clusters.bootstrapWithoutLogin ?? clusters.bootstrap
  return Effect.map(connect(side, bootstrap[side]!, clusters.openPool(side)), (cluster) => new Client(cluster))
}
