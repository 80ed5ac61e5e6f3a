/**
 * Group membership with the classic protocol, through librdkafka. Partitions are paused as soon as they are assigned, because
 * librdkafka is not used for fetching.
 *
 * No native exception or event escapes this file. Notes on the add-on, from its source (1.10.1):
 * - Its calls run on libuv's four-thread pool, so `consume` is polled with a zero timeout. Four blocking lanes would stall the
 *   process's DNS lookups and zlib.
 * - Rebalance callbacks reach the event loop with a delay, and the group waits for the assign or unassign call. While the
 *   client closes, unassign must be called immediately or close() hangs.
 * - commitCb's callback only means "sent". The broker's response arrives through offset_commit_cb during `consume`.
 */
import { Deferred, Effect, Queue } from "effect"
import type { Cluster } from "../../wire/cluster.ts"
import type { HeartbeatOptions } from "../../wire/client/heartbeats.ts"
import { showHostPort } from "../../wire/settings.ts"
import { handlerDefectError, MembershipError } from "../errors.ts"
import type { LibrdkafkaConf } from "./librdkafkaSettings.ts"
import {
  type CommittedPosition,
  finishRevoked,
  type MakeMembership,
  type MembershipHandlers,
  type MembershipOptions,
  type Membership
} from "./membership.ts"
import {
  codeOf,
  type MemberEvent,
  type NativeError,
  NativeMember,
  NOT_CONNECTED,
  signature,
  TIMED_OUT,
  type NativePosition
} from "./nativeMember.ts"
import { toTopicPartitions } from "../position.ts"
import { formatMs } from "../../../util/text.ts"

export interface ClassicOptions {
  /** librdkafka's configuration, from librdkafkaConf.ts. */
  readonly conf: LibrdkafkaConf
  /** The brokers that onceover's own client knows. */
  readonly brokers?: Cluster["brokers"]
  /** Runs before the client is created. */
  readonly prepareLogin?: () => Promise<void>
  /** Timeout for the first connection. */
  readonly connectTimeoutMs: number
  /** How often `consume` is called, milliseconds. */
  readonly pollIntervalMs: number
  readonly mayRejoin?: HeartbeatOptions["mayRejoin"]
}

const ALL_BROKERS_DOWN = -187

const subscribe = (client: NativeMember) => (topics: ReadonlyArray<string>): Effect.Effect<void, MembershipError> =>
  Effect.try({
    try: () => {
      if (topics.length === 0) client.native.unsubscribe()
      else client.native.subscribe([...topics])
    },
    catch: (cause) => client.error("subscribe", cause)
  })

const withTimeout = (client: NativeMember, operation: string, timeoutMs: number) =>
  Effect.timeoutOrElse({
    duration: timeoutMs,
    orElse: () =>
      Effect.fail(client.error(operation, { code: TIMED_OUT, message: `no response within ${formatMs(timeoutMs)}` }))
  })

const commit = (client: NativeMember): Membership["commit"] => (positions, timeoutMs) =>
  Effect.suspend(() => {
    const key = signature(positions)
    const done = Deferred.makeUnsafe<void, MembershipError>()
    client.waiting.set(key, done)
    const send = Effect.try({
      try: () =>
        client.native.commitCb(positions, (error) => {
          if (error) Deferred.doneUnsafe(done, Effect.fail(client.error("commit", error)))
        }),
      catch: (cause) => client.error("commit", cause)
    })
    return send.pipe(
      Effect.andThen(Deferred.await(done)),
      withTimeout(client, "commit", timeoutMs),
      Effect.ensuring(Effect.sync(() => client.waiting.delete(key)))
    )
  })

const toCommitted = ({ leaderEpoch, metadata, offset, partition, topic }: NativePosition) =>
  typeof offset === "number" && offset >= 0
    ? [{ topic, partition, offset, leaderEpoch: leaderEpoch ?? -1, metadata: metadata ?? "" }]
    : []

const committed = (client: NativeMember): Membership["committed"] => (partitions, timeoutMs) =>
  Effect.callback<ReadonlyArray<CommittedPosition>, MembershipError>((resume) => {
    const fail = (cause: unknown) => resume(Effect.fail(client.error("committed", cause)))
    try {
      client.native.committed(toTopicPartitions(partitions), timeoutMs, (error, positions) => {
        if (error) return fail(error)
        // A failed partition appears as an Error in the array. Treating it as "no offset" would reset the partition.
        const { message } = positions.find((p) => p instanceof Error) ?? {}
        if (message === undefined) return resume(Effect.succeed(positions.flatMap(toCommitted)))
        fail({ code: codeOf(message) === -1 ? TIMED_OUT : codeOf(message), message })
      })
    } catch (cause) {
      fail(cause)
    }
  }).pipe(withTimeout(client, "committed", timeoutMs + 1_000))

const connect = (client: NativeMember, timeoutMs: number): Effect.Effect<void, MembershipError> =>
  Effect.callback<void, MembershipError>((resume) => {
    // Fail early: librdkafka would retry a wrong password until the timeout.
    client.onFatal = (error) => resume(Effect.fail(error))
    try {
      client.native.connect({ allTopics: false, timeout: timeoutMs }, (error) => {
        // The scope closed during the connect, so nothing else will disconnect the client.
        if (client.closing && !error) client.native.disconnect(() => {})
        // Free the cluster metadata that the add-on caches on connect.
        Object.assign(client.native, { _metadata: null })
        resume(error ? Effect.fail(client.error("connect", error)) : Effect.void)
      })
    } catch (cause) {
      resume(Effect.fail(client.error("connect", cause)))
    }
  }).pipe(
    withTimeout(client, "connect", timeoutMs + 1_000),
    Effect.ensuring(Effect.sync(() => void (client.onFatal = null)))
  )

const disconnect = (client: NativeMember, timeoutMs: number): Effect.Effect<void> =>
  Effect.callback<void>((resume) => {
    client.closing = true
    if (!client.native.isConnected()) return resume(Effect.void)
    try {
      client.native.disconnect(() => resume(Effect.void))
    } catch {
      resume(Effect.void)
    }
  }).pipe(Effect.timeoutOrElse({
    duration: timeoutMs,
    orElse: () =>
      Effect.logWarning(
        `group ${client.groupId}: leaving took longer than ${
          formatMs(timeoutMs)
        }; the group will notice by its session timeout`
      )
  }))

/** Serves the client's queue: rebalances, commit outcomes and errors arrive only while this is called. */
const keepAlive = (client: NativeMember, intervalMs: number): Effect.Effect<never> =>
  Effect.callback<void>((resume) => {
    try {
      client.native.consume(1, (error) => {
        if (error && error.code !== NOT_CONNECTED) client.report("poll", error)
        resume(Effect.void)
      })
    } catch (cause) {
      client.report("poll", cause as NativeError)
      resume(Effect.void)
    }
  }).pipe(Effect.andThen(Effect.sleep(intervalMs)), Effect.forever)

/**
 * Fails the member once all brokers have moved at the same time, so that the flow starts a new one. If the old addresses drop
 * packets, librdkafka takes minutes to return to bootstrap.servers.
 */
const watchBrokers = (client: NativeMember, brokers: Cluster["brokers"], handlers: MembershipHandlers) => {
  let known: ReadonlySet<string> = new Set()
  const moved = client.error("poll", { code: ALL_BROKERS_DOWN, message: "all brokers have moved to new addresses" })
  return Effect.flatMap(brokers, (nodes) => {
    const before = known
    known = new Set(nodes.map(showHostPort))
    return before.size > 0 && before.isDisjointFrom(known) ? handlers.failed(moved) : Effect.void
  }).pipe(Effect.ignore, Effect.andThen(Effect.sleep(1_000)), Effect.forever)
}

const handle =
  (client: NativeMember, { mayRejoin }: ClassicOptions, options: MembershipOptions, handlers: MembershipHandlers) =>
  (event: MemberEvent): Effect.Effect<void> => {
    switch (event.kind) {
      case "log":
        return Effect.logDebug(event.text)
      case "failed":
        return handlers.failed(event.error)
      case "assigned":
        return handlers.assigned(event.partitions)
      case "lost":
        // librdkafka rejoins by itself for as long as it has a subscription.
        return Effect.andThen(
          mayRejoin?.() === false ? Effect.ignore(subscribe(client)([])) : Effect.void,
          handlers.lost(event.partitions)
        )
      case "revoked": {
        const release = Effect.sync(() => {
          try {
            client.unassign(event.partitions)
          } catch (cause) {
            client.report("assign", cause as NativeError)
          }
        })
        return finishRevoked(options, handlers, event.partitions).pipe(
          Effect.ensuring(release)
        )
      }
    }
  }

/** Connects; joins with the first `subscribe`. Leaves the group when the scope closes. */
export const classicMembership = (config: ClassicOptions): MakeMembership =>
  Effect.fnUntraced(function*(options, handlers) {
    const events = yield* Queue.unbounded<MemberEvent>()
    const client = yield* Effect.tryPromise({
      try: async () => {
        await config.prepareLogin?.()
        return new NativeMember(options.groupId, config.conf, events)
      },
      catch: (cause) =>
        new MembershipError({
          operation: "configure",
          groupId: options.groupId,
          code: -186,
          what: cause instanceof Error ? cause.message : String(cause)
        })
    })
    yield* Effect.addFinalizer(() => disconnect(client, options.closeTimeoutMs))
    const serve = handle(client, config, options, handlers)
    // Report defects in handlers to the consumer, which would otherwise hang.
    const guarded = (work: Effect.Effect<never>) =>
      work.pipe(
        Effect.catchDefect((defect) => handlers.failed(handlerDefectError(options.groupId, defect))),
        Effect.forkScoped
      )
    yield* guarded(Effect.forever(Queue.take(events).pipe(Effect.flatMap(serve))))
    // Start polling before connecting, because connection errors also arrive through `consume`.
    yield* guarded(keepAlive(client, config.pollIntervalMs))
    if (config.brokers !== undefined) yield* guarded(watchBrokers(client, config.brokers, handlers))
    yield* connect(client, config.connectTimeoutMs)
    return { subscribe: subscribe(client), commit: commit(client), committed: committed(client) }
  })
