/**
 * Stands in for librdkafka, whose threads cannot run in virtual time. Like it, this member has its own connections, rebalances
 * cooperatively, and loses its partitions if no heartbeat succeeds for a session.
 */
import { Clock, Effect } from "effect"
import { committedPositions } from "../../src/kafka/group/membership/memberOffsets.ts"
import { membershipError } from "../../src/kafka/group/errors.ts"
import type { ClassicOptions } from "../../src/kafka/group/membership/classicMembership.ts"
import {
  finishRevoked,
  type MakeMembership,
  type Membership,
  type MembershipHandlers,
  type MembershipOptions
} from "../../src/kafka/group/membership/membership.ts"
import { makeCluster } from "../../src/kafka/wire/client/clusterClient.ts"
import type { Cluster, Destination } from "../../src/kafka/wire/cluster.ts"
import { brokerError, type WireError } from "../../src/kafka/wire/errors.ts"
import { heartbeat } from "../../src/kafka/wire/messages/heartbeat.ts"
import { joinGroup } from "../../src/kafka/wire/messages/joinGroup.ts"
import { leaveGroup } from "../../src/kafka/wire/messages/leaveGroup.ts"
import { offsetCommit } from "../../src/kafka/wire/messages/offsetCommit.ts"
import { syncGroup } from "../../src/kafka/wire/messages/syncGroup.ts"
import { partitionNameOf, type TopicPartition } from "../../src/kafka/wire/partitionName.ts"
import { Signal } from "../../src/util/signal.ts"
import { code } from "../kit/embedded/model/codes.ts"
import { assignCooperatively, decodeAssignment, encodeSubscription } from "./classicAssignor.ts"

const RETRY_MS = 500
const LOGIN_KEYS = ["security.protocol", "sasl.mechanism", "sasl.username", "sasl.password"]
const FENCED: ReadonlySet<number> = new Set([code.UNKNOWN_MEMBER_ID, code.ILLEGAL_GENERATION])

class ClassicMember {
  readonly #cluster: Cluster
  readonly #config: ClassicOptions
  readonly #options: MembershipOptions
  readonly #handlers: MembershipHandlers
  readonly #to: Destination
  readonly #changed = new Signal()
  #topics: ReadonlyArray<string> = []
  #owned: ReadonlyArray<TopicPartition> = []
  #memberId = ""
  #generationId = -1
  #mustJoin = false
  /** When the coordinator last accepted this member. */
  #seenAtMs = 0
  /** The subscribed partitions at the last join. */
  #partitions = ""

  constructor(cluster: Cluster, config: ClassicOptions, options: MembershipOptions, handlers: MembershipHandlers) {
    this.#cluster = cluster
    this.#config = config
    this.#options = options
    this.#handlers = handlers
    this.#to = { kind: "group", key: options.groupId }
  }

  #readMs(key: string, fallback: number): number {
    return Number(this.#config.conf[key] ?? fallback)
  }

  get #sessionMs(): number {
    return this.#readMs("session.timeout.ms", 45_000)
  }

  get #identity() {
    return { groupId: this.#options.groupId, memberId: this.#memberId, generationId: this.#generationId }
  }

  #check(api: string, errorCode: number): Effect.Effect<void, WireError> {
    return errorCode === code.NONE ? Effect.void : brokerError(api, errorCode, `group ${this.#options.groupId}`)
  }

  #listPartitions(topics: ReadonlyArray<string>) {
    // A topic that the member may not describe has no partitions for it.
    const found = Effect.catchTag(this.#cluster.topics(topics), "BrokerError", () => Effect.succeed(null))
    return Effect.map(
      found,
      (all) =>
        [...all?.values() ?? []].flatMap(({ name, partitions }) =>
          partitions.map(({ partition }) => ({ topic: name, partition }))
        )
    )
  }

  /** Revokes all other partitions. The group gives those away only in the next rebalance. */
  readonly #keep = Effect.fnUntraced(
    { self: this },
    function*(this: ClassicMember, kept: ReadonlyArray<TopicPartition>) {
      const names = new Set(kept.map(partitionNameOf))
      const revoked = this.#owned.filter((at) => !names.has(partitionNameOf(at)))
      if (revoked.length === 0) return
      yield* finishRevoked(this.#options, this.#handlers, revoked)
      this.#owned = this.#owned.filter((at) => !revoked.includes(at))
      this.#mustJoin = true
    }
  )

  readonly #join = Effect.gen({ self: this }, function*() {
    const topics = this.#topics
    const rebalanceTimeoutMs = this.#readMs("max.poll.interval.ms", 300_000)
    const waiting = { timeoutMs: rebalanceTimeoutMs + 3_000 }
    const partitions = yield* this.#listPartitions(topics)
    const joined = yield* this.#cluster.request(this.#to, joinGroup, {
      groupId: this.#options.groupId,
      memberId: this.#memberId,
      sessionTimeoutMs: this.#sessionMs,
      rebalanceTimeoutMs,
      protocolType: "consumer",
      protocols: [{ name: "cooperative-sticky", metadata: encodeSubscription(topics, this.#owned) }]
    }, waiting)
    if (joined.errorCode === code.MEMBER_ID_REQUIRED) return void (this.#memberId = joined.memberId)
    yield* this.#check(joinGroup.name, joined.errorCode)
    this.#memberId = joined.memberId
    this.#generationId = joined.generationId
    const assignments = yield* assignCooperatively(joined.members, (all) => this.#listPartitions(all))
    const synced = yield* this.#cluster.request(
      this.#to,
      syncGroup,
      { ...this.#identity, protocolType: "consumer", protocolName: joined.protocolName, assignments },
      { timeoutMs: this.#sessionMs + 3_000 }
    )
    yield* this.#check(syncGroup.name, synced.errorCode)
    this.#seenAtMs = yield* Clock.currentTimeMillis
    this.#partitions = JSON.stringify(partitions)
    this.#mustJoin = topics !== this.#topics
    const assigned = decodeAssignment(synced.assignment)
    yield* this.#keep(assigned)
    const owned = new Set(this.#owned.map(partitionNameOf))
    const added = assigned.filter((at) => !owned.has(partitionNameOf(at)))
    this.#owned = assigned
    if (added.length > 0) yield* this.#handlers.assigned(added)
  })

  readonly leave = Effect.suspend(() => {
    const { groupId, memberId } = this.#identity
    this.#memberId = ""
    const request = this.#cluster.request(this.#to, leaveGroup, { groupId, memberId }, { maxVersion: 2 })
    return memberId === "" ? Effect.void : Effect.ignore(Effect.timeout(request, 5_000))
  })

  #loseAll(): Effect.Effect<void> {
    const lost = this.#owned
    this.#owned = []
    this.#mustJoin = true
    if (lost.length === 0) return Effect.void
    if (this.#config.mayRejoin?.() === false) this.#topics = []
    return this.#handlers.lost(lost)
  }

  /** Returns how long to wait before the next step. */
  readonly #step = Effect.gen({ self: this }, function*() {
    if (this.#topics.length === 0) return yield* Effect.as(Effect.andThen(this.#keep([]), this.leave), Infinity)
    yield* this.#keep(this.#owned.filter(({ topic }) => this.#topics.includes(topic)))
    if (this.#mustJoin) return yield* Effect.as(this.#join, 0)
    return this.#readMs("heartbeat.interval.ms", 3_000)
  })

  readonly #recover = Effect.fnUntraced({ self: this }, function*(this: ClassicMember, error: WireError) {
    const errorCode = error._tag === "BrokerError" ? error.code : code.NONE
    if (errorCode === code.REBALANCE_IN_PROGRESS) this.#mustJoin = true
    else yield* this.#cluster.invalidateCoordinator(this.#to)
    const isExpired = (yield* Clock.currentTimeMillis) - this.#seenAtMs > this.#sessionMs
    if (errorCode === code.UNKNOWN_MEMBER_ID) this.#memberId = ""
    if (FENCED.has(errorCode) || (isExpired && errorCode !== code.REBALANCE_IN_PROGRESS)) yield* this.#loseAll()
    if (this.#mustJoin) this.#changed.notify()
  })

  readonly rebalance = Effect.forever(Effect.gen({ self: this }, function*() {
    const changed = this.#changed.next
    const retry = (error: WireError) => Effect.as(Effect.andThen(this.#recover(error), Effect.sleep(RETRY_MS)), 0)
    const waitMs = yield* Effect.catch(this.#step, retry)
    if (waitMs > 0) yield* waitMs === Infinity ? changed : Effect.timeoutOption(changed, waitMs)
  }))

  /** Heartbeats go on while a handler revokes partitions. A response to an earlier generation is ignored. */
  readonly sendHeartbeats = Effect.forever(Effect.gen({ self: this }, function*() {
    yield* Effect.sleep(this.#readMs("heartbeat.interval.ms", 3_000))
    const identity = this.#identity
    if (identity.memberId === "" || (this.#mustJoin && this.#owned.length === 0)) return
    const send = this.#cluster.request(this.#to, heartbeat, identity, {
      purpose: "heartbeat",
      timeoutMs: this.#sessionMs
    })
    const error = yield* send.pipe(
      Effect.flatMap(({ errorCode }) => this.#check(heartbeat.name, errorCode)),
      Effect.match({ onSuccess: () => null, onFailure: (failure) => failure })
    )
    if (identity.generationId !== this.#generationId || identity.memberId !== this.#memberId) return
    if (error === null) this.#seenAtMs = yield* Clock.currentTimeMillis
    else yield* this.#recover(error)
  }))

  /** A member rejoins if a subscribed topic has appeared, gone or grown. */
  readonly watchTopics = Effect.forever(Effect.gen({ self: this }, function*() {
    yield* Effect.sleep(this.#readMs("topic.metadata.refresh.interval.ms", 300_000))
    const partitions = yield* Effect.orElseSucceed(this.#listPartitions(this.#topics), () => null)
    if (partitions === null || JSON.stringify(partitions) === this.#partitions) return
    this.#mustJoin = true
    this.#changed.notify()
  }))

  readonly subscribe: Membership["subscribe"] = (topics) =>
    Effect.sync(() => {
      if (topics.toSorted().join() === this.#topics.join()) return
      this.#topics = topics.toSorted()
      this.#mustJoin = true
      this.#changed.notify()
    })

  readonly commit: Membership["commit"] = (positions, timeoutMs) =>
    Effect.suspend(() => {
      const { generationId, groupId, memberId } = this.#identity
      if (this.#owned.length === 0) return this.#check(offsetCommit.name, code.UNKNOWN_MEMBER_ID)
      const topics = [...Map.groupBy(positions, ({ topic }) => topic)].map(([name, own]) => ({
        name,
        partitions: own.map(({ leaderEpoch, metadata, offset, partition }) => ({
          partitionIndex: partition,
          committedOffset: offset,
          committedLeaderEpoch: leaderEpoch,
          committedMetadata: metadata
        }))
      }))
      const request = { groupId, memberId, generationIdOrMemberEpoch: generationId, topics }
      return Effect.flatMap(
        this.#cluster.request(this.#to, offsetCommit, request, { purpose: "offsets", timeoutMs, maxVersion: 8 }),
        (response) => {
          const failed = response.topics.flatMap(({ partitions }) => partitions).find(({ errorCode }) =>
            errorCode !== 0
          )
          return this.#check(offsetCommit.name, failed?.errorCode ?? code.NONE)
        }
      )
    }).pipe(Effect.mapError((error) => membershipError(this.#options.groupId, "commit", error)))

  /** Under the classic protocol, OffsetFetch names no member. */
  readonly committed: Membership["committed"] = (partitions, timeoutMs) => {
    const reader = { cluster: this.#cluster, groupId: this.#options.groupId, purpose: "offsets" }
    return committedPositions(reader, partitions, timeoutMs)
  }
}

export const classicMembership = (config: ClassicOptions): MakeMembership =>
  Effect.fnUntraced(function*(options, handlers) {
    const { conf } = config
    const login = "sasl.username" in conf ? LOGIN_KEYS.map((key) => [key, String(conf[key])]) : []
    const settings = {
      "bootstrap.servers": String(conf["bootstrap.servers"]),
      "client.id": String(conf["client.id"] ?? "onceover"),
      ...Object.fromEntries(login)
    }
    const member = new ClassicMember(yield* Effect.orDie(makeCluster("member", settings)), config, options, handlers)
    yield* Effect.addFinalizer(() => member.leave)
    for (const task of [member.rebalance, member.sendHeartbeats, member.watchTopics]) yield* Effect.forkScoped(task)
    return member
  })
