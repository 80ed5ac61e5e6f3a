/**
 * Adapts librdkafka's consumer (@confluentinc/kafka-javascript, node-rdkafka style API) to a queue of events: assigned,
 * revoked, lost, failed and log. No exception escapes the callbacks.
 *
 * Note: the binding (1.11.1) drops the code of error events, so it is recovered from librdkafka's message.
 */
import { Deferred, Effect, Queue } from "effect"
import { lazyRequire } from "../../../util/lazyRequire.ts"
import type { TopicPartition } from "../../wire/partitionName.ts"
import { MembershipError } from "../errors.ts"
import type { LibrdkafkaConf } from "./librdkafkaSettings.ts"
import { partitionKey, toTopicPartitions } from "../position.ts"

/** Loaded on demand: librdkafka pulls in about 50 libraries that share groups do not need. */
export const librdkafka = lazyRequire<
  { readonly KafkaConsumer: new(conf: object, topicConf: object) => NativeConsumer }
>(
  "@confluentinc/kafka-javascript",
  "membership in a classic consumer group"
)

export interface NativeError {
  readonly code?: number
  readonly message?: string
}
export interface NativePosition extends TopicPartition {
  readonly offset?: number
  readonly leaderEpoch?: number
  readonly metadata?: string | null
}
/** The parts of the native consumer used here. The package's own types are incomplete. */
interface NativeConsumer {
  on(event: string, listener: (data: unknown) => void): unknown
  connect(
    options: { readonly allTopics: boolean; readonly timeout: number },
    done: (error: NativeError | null) => void
  ): unknown
  disconnect(done: () => void): unknown
  isConnected(): boolean
  subscribe(topics: ReadonlyArray<string>): unknown
  unsubscribe(): unknown
  assign(partitions: ReadonlyArray<NativePosition>): unknown
  unassign(): unknown
  incrementalAssign(partitions: ReadonlyArray<NativePosition>): unknown
  incrementalUnassign(partitions: ReadonlyArray<NativePosition>): unknown
  pause(partitions: ReadonlyArray<TopicPartition>): unknown
  assignmentLost(): boolean
  rebalanceProtocol(): string
  setDefaultConsumeTimeout(timeoutMs: number): void
  consume(count: number, done: (error: NativeError | null) => void): void
  commitCb(positions: ReadonlyArray<NativePosition>, done: (error: NativeError | null) => void): unknown
  committed(
    partitions: ReadonlyArray<TopicPartition>,
    timeoutMs: number,
    done: (error: NativeError | null, positions: ReadonlyArray<NativePosition>) => void
  ): unknown
}

const ASSIGN_PARTITIONS = -175
export const TIMED_OUT = -185
/** Returned by `consume` before the client has connected and while it closes. */
export const NOT_CONNECTED = -172
const AUTHENTICATION_FAILURE = -169
/**
 * Fatal client errors: ACLs, group settings, protocol, authentication and fencing. librdkafka recovers from all others
 * (brokers down, deleted topics), so those are only logged at debug level.
 */
const FATAL_CODES: ReadonlySet<number> = new Set([
  23,
  24,
  26,
  29,
  30,
  31,
  35,
  58,
  69,
  81,
  82,
  112,
  -150,
  -165,
  AUTHENTICATION_FAILURE
])

/** Authentication and TLS errors, which are fatal during the first connection. */
const FATAL_ON_CONNECT: ReadonlySet<number> = new Set([AUTHENTICATION_FAILURE, -181])
/**
 * Matches librdkafka's log line for a connection that closes or times out during the SASL handshake. An authentication failure
 * follows it, although the broker has seen no credentials, and librdkafka connects again by itself.
 */
const INTERRUPTED_LOGIN = /mechanism handshake failed: Local: (?:Broker transport failure|Timed out|SSL error)/
/** Matches librdkafka's log line for a failed login, unless its request got no response. */
const REJECTED_LOGIN = /\bSASL (?!.*failed: Local: )/
/**
 * Matches librdkafka's log line for a rejected client or broker certificate. It reads certificates once, so only a new client
 * picks up renewed files. The error code is not enough: it is also used when a broker disconnects during a handshake.
 */
const REFUSED_CERTIFICATE = /certificate verify failed|alert (?:.*certificate|unknown ca|handshake failure)/

/** Error codes by librdkafka's message, for error events and partition errors that arrive without a code. */
const CODES_BY_MESSAGE: ReadonlyMap<string, number> = new Map([
  ["authentication failure", AUTHENTICATION_FAILURE],
  ["ssl error", -181],
  ["topic authorization failed", 29],
  ["group authorization failed", 30],
  ["fatal error", -150],
  ["required feature not supported by broker", -165],
  ["maximum application poll interval (max.poll.interval.ms) exceeded", -147]
])
/** Returns -1 for any other message. */
export const codeOf = (message: string): number =>
  CODES_BY_MESSAGE.get(message.toLowerCase().replace(/^(local|broker): /, "")) ?? -1

export type MemberEvent =
  | { readonly kind: "assigned" | "revoked" | "lost"; readonly partitions: ReadonlyArray<TopicPartition> }
  | { readonly kind: "failed"; readonly error: MembershipError }
  | { readonly kind: "log"; readonly text: string }

/** The key that matches a commit callback to its request. */
export const signature = (positions: ReadonlyArray<NativePosition>): string =>
  positions.map((p) => `${partitionKey(p)}=${p.offset}`).sort().join(" ")

/**
 * Keeps recent clients reachable, including closed ones. The add-on frees a garbage-collected client without waiting for its
 * threads, which can abort the process with "pure virtual method called" soon after a close.
 */
const kept: Array<NativeConsumer> = []
const KEPT = 64
const keep = (native: NativeConsumer): NativeConsumer => {
  if (kept.push(native) > KEPT) kept.shift()
  return native
}

/** One native consumer and its callbacks, turned into events of a queue. Synchronous; throws nothing. */
export class NativeMember {
  readonly native: NativeConsumer
  readonly events: Queue.Queue<MemberEvent>
  readonly groupId: string
  readonly waiting = new Map<string, Deferred.Deferred<void, MembershipError>>()
  closing = false
  /** Receives fatal errors during the first connection, so that `connect` can fail early. */
  onFatal: ((error: MembershipError) => void) | null = null
  #lastFailure = ""
  /** An error event comes only with the next poll. By then, a lost connection may have replaced `#lastFailure`. */
  #rejectedLogin: string | null = null
  /** The interrupted logins whose error event is still to come. */
  #interruptedLogins = 0

  constructor(
    groupId: string,
    settings: LibrdkafkaConf,
    events: Queue.Queue<MemberEvent>
  ) {
    this.groupId = groupId
    this.events = events
    const conf = {
      ...settings,
      rebalance_cb: (error: NativeError | undefined, partitions: ReadonlyArray<TopicPartition>) =>
        this.#rebalance(error, partitions),
      offset_commit_cb: (error: NativeError | undefined, positions: ReadonlyArray<NativePosition>) =>
        this.#committed(error, positions)
    }
    this.native = keep(new (librdkafka().KafkaConsumer)(conf, {}))
    this.native.setDefaultConsumeTimeout(0)
    this.native.on("event.error", (error) => this.report("poll", error as NativeError))
    this.native.on("error", (error) => {
      // The binding reports a failed token callback here. librdkafka's authentication error follows, without the reason.
      const [, reason] = (error as NativeError).message?.split("oauthbearer_token_refresh_cb: ") ?? []
      if (reason !== undefined) this.#lastFailure = reason
      this.report("poll", error as NativeError)
    })
    this.native.on("event.log", (line) => this.#logged(line as { fac?: unknown; message?: unknown }))
  }

  error(operation: string, error: unknown): MembershipError {
    const { code = -1, message = String(error) } = (error ?? {}) as NativeError
    return new MembershipError({
      operation,
      groupId: this.groupId,
      code: Number.isInteger(code) ? code : -1,
      what: message
    })
  }

  /** Queues an asynchronous client error as a failure or a log line. */
  report(operation: string, error: NativeError): void {
    const code = error.code === undefined || error.code === -1 ? codeOf(error.message ?? "") : error.code
    const cause = this.#rejectedLogin ?? this.#lastFailure
    const detail = FATAL_ON_CONNECT.has(code) && cause !== "" ? `: ${cause}` : ""
    const known = this.error(operation, { code, message: `${error.message ?? "unknown"}${detail}` })
    if (code === AUTHENTICATION_FAILURE && this.#interruptedLogins > 0) {
      this.#interruptedLogins--
      return this.#offer({ kind: "log", text: known.message })
    }
    if (FATAL_CODES.has(code) || FATAL_ON_CONNECT.has(code)) this.onFatal?.(known)
    this.#offer(FATAL_CODES.has(code) ? { kind: "failed", error: known } : { kind: "log", text: known.message })
  }

  /** Handles librdkafka's log, whose FAIL lines have more detail than its error events. */
  #logged(line: { readonly fac?: unknown; readonly message?: unknown }): void {
    const text = String(line.message).replace(/^\[thrd:[^\]]*\]: /, "")
    if (line.fac === "FAIL") {
      this.#lastFailure = text
      if (REJECTED_LOGIN.test(text)) this.#rejectedLogin = text
      if (INTERRUPTED_LOGIN.test(text)) this.#interruptedLogins++
    }
    this.#offer(
      REFUSED_CERTIFICATE.test(text)
        ? { kind: "failed", error: this.error("poll", { code: -181, message: text }) }
        : { kind: "log", text }
    )
  }

  #offer(event: MemberEvent): void {
    Queue.offerUnsafe(this.events, event)
  }

  #rebalance(error: NativeError | undefined, partitions: ReadonlyArray<TopicPartition>): void {
    try {
      if (error?.code === ASSIGN_PARTITIONS) return this.#assign(toTopicPartitions(partitions))
      // assignmentLost() is unsafe on a closing client, and its result would not be used.
      const lost = !this.closing && this.native.isConnected() && this.native.assignmentLost()
      if (!lost && !this.closing) return this.#offer({ kind: "revoked", partitions: toTopicPartitions(partitions) })
      this.unassign(partitions)
      if (lost) this.#offer({ kind: "lost", partitions: toTopicPartitions(partitions) })
    } catch (cause) {
      this.report("assign", cause as NativeError)
    }
  }

  #assign(partitions: ReadonlyArray<TopicPartition>): void {
    // An explicit offset stops librdkafka from fetching committed offsets that would not be used.
    const positions = partitions.map((at) => ({ ...at, offset: 0 }))
    if (this.native.rebalanceProtocol() === "COOPERATIVE") this.native.incrementalAssign(positions)
    else this.native.assign(positions)
    if (partitions.length === 0) return
    this.native.pause(partitions)
    this.#offer({ kind: "assigned", partitions })
  }

  /** Completes the revocation of these partitions. */
  unassign(partitions: ReadonlyArray<TopicPartition>): void {
    if (this.native.rebalanceProtocol() === "COOPERATIVE") {
      this.native.incrementalUnassign(toTopicPartitions(partitions))
    } else this.native.unassign()
  }

  #committed(error: NativeError | undefined, positions: ReadonlyArray<NativePosition>): void {
    const key = signature(positions)
    const waiting = this.waiting.get(key)
    if (waiting === undefined) return
    this.waiting.delete(key)
    Deferred.doneUnsafe(
      waiting,
      error?.code === undefined || error.code === 0 ? Effect.void : Effect.fail(this.error("commit", error))
    )
  }
}
