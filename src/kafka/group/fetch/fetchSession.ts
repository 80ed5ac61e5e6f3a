/**
 * An incremental fetch session with one broker (KIP-227). Requests and responses list only the partitions that changed, which
 * removes most of the traffic when thousands of partitions are idle. Pure.
 *
 * Invariants
 * 1. After a request, the broker's session contains exactly the requested partitions at their current positions. The same request
 *    forgets all others.
 * 2. If the broker's state is unknown (no response, or a session error), the next request is a full one and replaces the session.
 *
 * A broker without sessions (before 1.1) or with a full session cache returns session id 0. Every request is then a full one.
 */
import type { fetch } from "../../wire/messages/fetch.ts"
import type { SourcePartition } from "../../wire/partitionName.ts"
import { type RequestOf, ZERO_UUID } from "../../wire/protocol/schema.ts"
import { isTopicId } from "../../wire/topicId.ts"
import {
  FETCH_SESSION_ID_NOT_FOUND,
  FETCH_SESSION_TOPIC_ID_ERROR,
  INVALID_FETCH_SESSION_EPOCH
} from "../../wire/protocol/errorCodes.ts"
import type { ConsumedPartition } from "../partitionState.ts"
import { partitionKey } from "../position.ts"

/** A requested partition. Its response is ignored if `state.token` has changed since, as after a pause, a gap or a revocation. */
export interface RequestedPartition {
  readonly state: ConsumedPartition
  readonly token: number
}

/** A partition as the broker's session has it. */
interface SessionEntry extends SourcePartition {
  readonly hasId: boolean
  readonly position: number
  readonly leaderEpoch: number
  readonly fetchBytes: number
  /** Number of the last request that wanted this partition. */
  round: number
  requested: RequestedPartition
}

type Request = RequestOf<typeof fetch>
export type SessionPart = Pick<Request, "sessionId" | "sessionEpoch" | "topics" | "forgottenTopicsData">

/** Codes for an evicted or inconsistent session. */
const SESSION_LOST_CODES: ReadonlySet<number> = new Set([
  FETCH_SESSION_ID_NOT_FOUND,
  INVALID_FETCH_SESSION_EPOCH,
  FETCH_SESSION_TOPIC_ID_ERROR
])

interface Topic<P> {
  readonly topic: string
  readonly topicId: string
  readonly partitions: Array<P>
}

/** Groups partitions by topic without reordering them, because a broker fills its response in order. A topic may repeat. */
class Topics<P> {
  readonly all: Array<Topic<P>> = []

  add({ topic, topicId }: Pick<SessionEntry, "topic" | "topicId">, part: P): void {
    const last = this.all.at(-1)
    if (last?.topicId === topicId && last.topic === topic) last.partitions.push(part)
    else this.all.push({ topic, topicId, partitions: [part] })
  }
}

const idOf = (state: ConsumedPartition): string => state.topicId === "" ? ZERO_UUID : state.topicId

export class FetchSession {
  readonly #partitionMaxBytes: number
  /** 0: none. */
  #id = 0
  /** Epoch of the next request. 0 means a full request. */
  #epoch = 0
  #round = 0
  /** By `PartitionState.key`. */
  readonly #entries = new Map<string, SessionEntry>()
  /** Topic names by id. */
  readonly #names = new Map<string, string>()

  /** The last request's partitions, in order. The next request is usually the same, so this saves map lookups. */
  readonly #lastRequested: Array<SessionEntry> = []
  #hasIds = true

  constructor(partitionMaxBytes: number) {
    this.#partitionMaxBytes = partitionMaxBytes
  }

  /** Whether all topics of the last request have ids. */
  get hasIds(): boolean {
    return this.#hasIds
  }

  /** Builds the session fields of the next request. Changed partitions are listed with the least recently served first. */
  request(requested: ReadonlyArray<RequestedPartition>): SessionPart {
    if (this.#epoch === 0) {
      this.#entries.clear()
      this.#names.clear()
      this.#lastRequested.length = 0
    }
    const round = ++this.#round
    const changed: Array<SessionEntry> = []
    const forgotten = new Topics<number>()
    this.#hasIds = true
    for (let n = 0; n < requested.length; n++) {
      const one = requested[n] as RequestedPartition
      const { fetchBytes, key, leaderEpoch, partition, position, topic } = one.state
      const topicId = idOf(one.state)
      let entry = this.#lastRequested[n]?.requested === one ? this.#lastRequested[n] : this.#entries.get(key)
      if (
        entry?.topicId !== topicId || entry.position !== position || entry.leaderEpoch !== leaderEpoch ||
        entry.fetchBytes !== fetchBytes
      ) {
        if (entry !== undefined && entry.topicId !== topicId) forgotten.add(entry, partition)
        entry = {
          topic,
          topicId,
          hasId: isTopicId(topicId),
          partition,
          position,
          leaderEpoch,
          fetchBytes,
          round,
          requested: one
        }
        this.#entries.set(key, entry)
        this.#names.set(topicId, topic)
        changed.push(entry)
      }
      entry.round = round
      entry.requested = one
      this.#lastRequested[n] = entry
      this.#hasIds &&= entry.hasId
    }
    this.#lastRequested.length = requested.length
    if (this.#entries.size > requested.length) {
      for (const [key, entry] of this.#entries) {
        if (entry.round === round) continue
        this.#entries.delete(key)
        forgotten.add(entry, entry.partition)
      }
    }
    return {
      sessionId: this.#id,
      sessionEpoch: this.#epoch,
      topics: this.#toTopics(changed),
      forgottenTopicsData: forgotten.all
    }
  }

  #toTopics(changed: ReadonlyArray<SessionEntry>): Request["topics"] {
    const topics = new Topics<Request["topics"][number]["partitions"][number]>()
    for (const entry of changed.toSorted((a, b) => a.requested.state.fetchOrder - b.requested.state.fetchOrder)) {
      const { leaderEpoch: currentLeaderEpoch, partition, position: fetchOffset } = entry
      const partitionMaxBytes = Math.min(this.#partitionMaxBytes, entry.fetchBytes)
      topics.add(entry, { partition, currentLeaderEpoch, fetchOffset, partitionMaxBytes })
    }
    return topics.all
  }

  /** Updates the session from a response. Returns false if the session was lost, in which case nothing was fetched. */
  onResponse({ errorCode, sessionId }: { readonly errorCode: number; readonly sessionId: number }): boolean {
    const wasFull = this.#epoch === 0
    if (errorCode !== 0 || sessionId === 0) this.#id = 0
    else this.#id = sessionId
    this.#epoch = this.#id === 0 ? 0 : this.#epoch % 0x7fff_ffff + 1
    return wasFull || !SESSION_LOST_CODES.has(errorCode)
  }

  /** Forces a full request after a missing response, because the broker's state is unknown. */
  failed(): void {
    this.#epoch = 0
  }

  /** Finds the request entry for a response partition, by topic name or id. Returns null if it was not requested. */
  findRequested(topic: string, topicId: string, partition: number): RequestedPartition | null {
    const name = topic === "" ? this.#names.get(topicId) : topic
    const entry = name === undefined ? undefined : this.#entries.get(partitionKey({ topic: name, partition }))
    return entry === undefined || (topic === "" && entry.topicId !== topicId) ? null : entry.requested
  }
}
