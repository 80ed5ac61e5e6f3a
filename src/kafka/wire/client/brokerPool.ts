/**
 * Keeps one connection per broker and purpose, so that a long poll for one purpose never blocks another.
 *
 * - A connection opens at first use. Concurrent callers share the attempt, which continues if one is interrupted.
 * - Reconnects back off from reconnect.backoff.ms to reconnect.backoff.max.ms, with full jitter.
 * - An idle connection closes after connections.max.idle.ms, or sooner in an idle flow, unless its purpose starts with `KEEP_OPEN_PREFIX`.
 * - A connection whose SASL session is expiring is replaced, and closes after its last response.
 * - A new connection reloads the certificates if their files have changed.
 * - After a failed login the secrets are read again. If they have changed, the login is repeated before any caller sees the error.
 * - Connections close with the pool's scope, so resources acquired after the pool can still send requests as they close.
 */
import { Deferred, Effect, Exit, Scope } from "effect"
import { type ConnectionPort, openConnection } from "./connection.ts"
import { ConnectionError, type WireError } from "../errors.ts"
import { type BrokerIdentity, type BrokerVersions, canConfirmIdentity, requestApiVersions } from "./apiVersions.ts"
import { backoffCeilingMs, backoffMs, nowMs } from "../retry.ts"
import type { Security } from "../security/security.ts"
import { type ClientConfig, type HostPort, type SettingsError, showHostPort } from "../settings.ts"
import { NOT_COORDINATOR, NOT_LEADER_OR_FOLLOWER } from "../protocol/errorCodes.ts"
import { CurrentPace, repeatAfterRest } from "../../../util/pace.ts"
import { formatMs } from "../../../util/text.ts"

// Notices a connection that may lead to the wrong broker, as after a stale DNS record or a load balancer's mistake. Such a
// connection keeps working, and the metadata keeps naming its address, so nothing else would replace it. Pure.
//
// From Kafka 4.4 a broker confirms its id when the connection opens (KIP-1242). With older ones, the only sign is that the broker
// keeps denying a role that the metadata gives it.

/** After an election, clients and brokers agree again in less time. */
const DENIED_FOR_MS = 3_000
/** Denials that are further apart belong to different elections. */
const SAME_RUN_MS = 30_000

type Entry = Readonly<Record<string, unknown>>

/** The fields in which responses list their partitions or transactions. Those entries have no such list themselves. */
const INNER_LISTS = ["partitions", "partitionResponses", "transactionStates", "resultsByPartition"]
/** All list fields of a response: those, and the ones that list topics and groups. */
const LISTS = ["responses", "topics", "groups", "resultsByTopicV3AndBelow", ...INNER_LISTS]
/** The fields that name an entry. */
const NAMES = ["name", "topic", "topicId", "partitionIndex", "partition", "index"]

/** Names the parts of a response for which the broker is not the leader or the coordinator. */
const listDenials = (entry: Entry, lists: ReadonlyArray<string> = LISTS): Array<string> | null => {
  const code = entry["errorCode"] ?? entry["partitionErrorCode"]
  let denials = code === NOT_LEADER_OR_FOLLOWER || code === NOT_COORDINATOR ? [""] : null
  for (const list of lists) {
    const children = entry[list] as ReadonlyArray<Entry> | null | undefined
    if (children === undefined || children === null) continue
    const childLists = INNER_LISTS.includes(list) ? [] : LISTS
    for (const child of children) {
      const found = listDenials(child, childLists)
      if (found !== null) (denials ??= []).push(...found)
    }
  }
  return denials?.map((denial) => `${NAMES.map((name) => entry[name]).join("")}/${denial}`) ?? null
}

export class MisroutingWatch {
  readonly #runs = new Map<string, { readonly firstMs: number; readonly lastMs: number }>()

  /** Returns true once the connection should be replaced. `key`: the group or transactional id of the request, or "". */
  check(key: string, response: object, now: number): boolean {
    let isLasting = false
    for (const denial of listDenials(response as Entry) ?? []) {
      const run = this.#runs.get(key + denial)
      const firstMs = run !== undefined && now - run.lastMs < SAME_RUN_MS ? run.firstMs : now
      this.#runs.set(key + denial, { firstMs, lastMs: now })
      isLasting ||= now - firstMs >= DENIED_FOR_MS
    }
    return isLasting
  }
}

/**
 * The purpose prefix of connections that never close for being idle. A broker ties a share session to its connection, and
 * releases the session's acquired records when it closes.
 */
export const KEEP_OPEN_PREFIX = "share:"

/** An open connection whose API versions are known. */
export interface PooledConnection {
  readonly link: ConnectionPort
  readonly versions: BrokerVersions
  readonly scope: Scope.Closeable
  /** Null if the broker has confirmed its id. */
  readonly misrouting: MisroutingWatch | null
  /** KIP-219: no request before this monotonic time. */
  throttledUntilMs: number
}

export interface BrokerAddress extends HostPort {
  /** The broker that should respond there. A new connection fails if another one does. */
  readonly expected?: BrokerIdentity
}

interface Slot {
  readonly key: string
  readonly purpose: string
  readonly address: string
  readonly opened: Deferred.Deferred<PooledConnection, WireError>
  ready: PooledConnection | null
}

interface Health {
  failures: number
  notBeforeMs: number
}

export interface BrokerPool {
  /** Returns the connection for this address and purpose, opening it if necessary. */
  readonly acquire: (address: BrokerAddress, purpose: string) => Effect.Effect<PooledConnection, WireError>
  /** An open connection to this address, if there is one. */
  readonly open: (address: HostPort, purpose: string) => PooledConnection | null
  /** Whether the last connection attempt to this address failed, or a request to it timed out. */
  readonly isFailing: (address: HostPort) => boolean
  readonly release: (purpose: string) => Effect.Effect<void>
  /** Fails every caller that waits for a connection to this address. The next caller starts a new attempt. */
  readonly failAttempts: (address: HostPort, error: ConnectionError) => void
  /** Fails every request to this address, and every caller that waits for a connection to it. */
  readonly abandon: (address: HostPort) => void
}

/** Longer than the interval of the polls that an idle flow still makes. */
const IDLE_FLOW_MAX_IDLE_MS = 45_000

const usable = (slot: Slot): boolean => slot.ready === null || (slot.ready.link.isOpen && !slot.ready.link.isExpiring)

/** A broker that rejects a client certificate may just close the connection. */
const mayBeFailedLogin = (error: WireError): boolean =>
  error._tag === "ConnectionError" && ["authentication", "tls", "closed"].includes(error.kind)

/** `refreshSecrets` returns whether `readSecurity` has new secrets to read. */
export const makeBrokerPool = Effect.fnUntraced(function*(
  config: ClientConfig,
  readSecurity: Effect.Effect<Security, SettingsError>,
  refreshSecrets: Effect.Effect<boolean> = Effect.succeed(false)
): Effect.fn.Return<BrokerPool, SettingsError, Scope.Scope> {
  let security = yield* readSecurity
  // A scope closes its newest resources first. In the caller's scope, lazily opened connections would close too early.
  const poolScope = yield* Scope.fork(yield* Effect.scope)
  const slots = new Map<string, Slot>()
  const retiring = new Set<PooledConnection>()
  const health = new Map<string, Health>()
  /** Addresses where a request timed out, until a new connection to them succeeds. */
  const unresponsive = new Set<string>()
  /** Connections that are being opened and may have waiters. */
  const opening = new Set<Slot>()
  /** As of the last connection. Asking an older broker would cost each connection a round trip. */
  let confirmsIdentity = false
  let closed = false
  const closedError = (address: string) =>
    new ConnectionError({ address, kind: "closed", outcome: "unsent", what: "the client is closed" })
  // This finalizer runs last. It fails the remaining waiters, because a fiber that is interrupted before it starts
  // never completes its Deferred.
  yield* Scope.addFinalizer(
    poolScope,
    Effect.sync(() => {
      closed = true
      for (const slot of opening) Deferred.doneUnsafe(slot.opened, Effect.fail(closedError(slot.address)))
    })
  )

  const close = (ready: PooledConnection) => Scope.close(ready.scope, Exit.void)
  const retire = (slot: Slot) => {
    if (slot.ready === null) return Effect.void
    if (!slot.ready.link.isOpen || slot.ready.link.inflight === 0) return close(slot.ready)
    retiring.add(slot.ready)
    return Effect.void
  }

  const connectTimeoutMs = (address: string) =>
    backoffCeilingMs(health.get(address)?.failures ?? 0, config.connectTimeoutMs, config.connectTimeoutMaxMs)

  /** An invalid file may be half written, so the previous certificates are used until it can be read. */
  const reloadSecurity = Effect.ignore(Effect.map(readSecurity, (read) => void (security = read)))

  /** A slot that was released or abandoned says nothing about its address, where a later attempt may have succeeded. */
  const isTracked = (slot: Slot): boolean => slots.get(slot.key) === slot

  const openFresh = Effect.fnUntraced(function*(
    { expected, host, port }: BrokerAddress,
    slot: Slot,
    scope: Scope.Closeable
  ): Effect.fn.Return<PooledConnection, WireError> {
    const shown = slot.address
    const wait = (health.get(shown)?.notBeforeMs ?? 0) - (yield* nowMs)
    if (wait > 0) yield* Effect.sleep(wait)
    const timeoutMs = connectTimeoutMs(shown)
    if (security.isStale?.() === true) yield* reloadSecurity
    const link = yield* openConnection({
      host,
      port,
      clientId: config.clientId,
      connectTimeoutMs: timeoutMs,
      maxResponseBytes: config.maxResponseBytes,
      // Re-authentication uses the secrets of its own time.
      get security() {
        return security
      },
      onTimeout: () => isTracked(slot) && unresponsive.add(shown)
    }).pipe(Scope.provide(scope))
    const versions = yield* requestApiVersions(link, timeoutMs, confirmsIdentity ? expected : undefined)
    confirmsIdentity = canConfirmIdentity(versions)
    const misrouting = versions.isIdentified === true ? null : new MisroutingWatch()
    return { link, versions, scope, misrouting, throttledUntilMs: 0 }
  })

  const openWithLatestSecrets = Effect.fnUntraced(
    function*(address: BrokerAddress, slot: Slot, scope: Scope.Closeable) {
      const used = security
      const first = yield* Effect.result(openFresh(address, slot, scope))
      if (first._tag === "Success") return first.success
      if (mayBeFailedLogin(first.failure) && (yield* refreshSecrets)) yield* reloadSecurity
      return yield* security === used ? Effect.fail(first.failure) : openFresh(address, slot, scope)
    }
  )

  const recordFailure = Effect.fnUntraced(function*(shown: string) {
    const failures = health.get(shown)?.failures ?? 0
    const wait = yield* backoffMs(failures, config.reconnectBackoffMs, config.reconnectBackoffMaxMs)
    health.set(shown, { failures: failures + 1, notBeforeMs: (yield* nowMs) + wait })
  })

  const open = Effect.fnUntraced(function*(slot: Slot, address: BrokerAddress) {
    const scope = yield* Scope.fork(poolScope)
    const result = yield* Effect.exit(openWithLatestSecrets(address, slot, scope))
    if (Exit.isSuccess(result)) {
      health.delete(slot.address)
      unresponsive.delete(slot.address)
      slot.ready = result.value
      if (!isTracked(slot)) yield* retire(slot)
    } else {
      if (isTracked(slot)) {
        slots.delete(slot.key)
        yield* recordFailure(slot.address)
      }
      yield* Scope.close(scope, Exit.void)
    }
    opening.delete(slot)
    yield* Deferred.done(slot.opened, result)
  })

  const acquire = (address: BrokerAddress, purpose: string): Effect.Effect<PooledConnection, WireError> =>
    Effect.gen(function*() {
      const shown = showHostPort(address)
      if (closed) return yield* closedError(shown)
      const key = `${purpose}\n${shown}`
      let slot = slots.get(key)
      if (slot !== undefined && !usable(slot)) {
        slots.delete(key)
        yield* retire(slot)
        slot = slots.get(key)
      }
      if (slot === undefined) {
        slot = { key, purpose, address: shown, opened: Deferred.makeUnsafe<PooledConnection, WireError>(), ready: null }
        slots.set(key, slot)
        opening.add(slot)
        yield* open(slot, address).pipe(Effect.forkIn(poolScope))
      }
      return slot.ready ?? (yield* Deferred.await(slot.opened))
    })

  const release = (purpose: string) =>
    Effect.suspend(() => {
      const mine = [...slots].filter(([, slot]) => slot.purpose === purpose)
      for (const [key] of mine) slots.delete(key)
      return Effect.forEach(mine, ([, slot]) => (slot.ready === null ? Effect.void : close(slot.ready)), {
        discard: true
      })
    })

  const failAttempts: BrokerPool["failAttempts"] = (node, error) => {
    const address = showHostPort(node)
    for (const slot of [...opening].filter((one) => one.address === address)) {
      if (isTracked(slot)) slots.delete(slot.key)
      Deferred.doneUnsafe(slot.opened, Effect.fail(error))
    }
  }

  const sweep = Effect.gen(function*() {
    for (const ready of [...retiring]) {
      if (ready.link.isOpen && ready.link.inflight > 0) continue
      retiring.delete(ready)
      yield* close(ready)
    }
    const maxIdleMs = (yield* CurrentPace).isIdleAlone ? Math.min(config.idleMs, IDLE_FLOW_MAX_IDLE_MS) : config.idleMs
    for (const [key, slot] of [...slots]) {
      const ready = slot.ready
      if (ready === null) continue
      const idle = ready.link.idleMs >= maxIdleMs && !slot.purpose.startsWith(KEEP_OPEN_PREFIX)
      if (ready.link.isOpen && (ready.link.inflight > 0 || !idle)) continue
      slots.delete(key)
      yield* close(ready)
    }
  })
  const sweepEveryMs = Math.min(5_000, Math.max(50, config.idleMs / 4))
  // The sweep cannot fail, so it need not be joined. It ends with the scope.
  yield* Effect.forkIn(repeatAfterRest(sweep, sweepEveryMs), poolScope)

  return {
    acquire,
    open: (address, purpose) => {
      const slot = slots.get(`${purpose}\n${showHostPort(address)}`)
      return slot === undefined || slot.ready === null || !usable(slot) ? null : slot.ready
    },
    isFailing: (address) => health.has(showHostPort(address)) || unresponsive.has(showHostPort(address)),
    release,
    failAttempts,
    abandon: (node) => {
      const address = showHostPort(node)
      const error = { address, kind: "closed", what: "the cluster no longer has a broker at this address" } as const
      for (const { ready } of [...slots.values()].filter((slot) => slot.address === address)) {
        ready?.link.fail(new ConnectionError({ ...error, outcome: "unknown" }))
      }
      failAttempts(node, new ConnectionError({ ...error, outcome: "unsent" }))
    }
  }
})

/** Adds a timeout to an effect that sends no request, so the timeout's outcome is "unsent". */
export const unsentWithin = <A, R>(
  effect: Effect.Effect<A, WireError, R>,
  timeoutMs: number,
  address: string,
  what: string
): Effect.Effect<A, WireError, R> =>
  effect.pipe(Effect.timeoutOrElse({
    duration: Math.max(1, timeoutMs),
    orElse: () =>
      Effect.fail(
        new ConnectionError({
          address,
          kind: "timeout",
          outcome: "unsent",
          what: `${what} within ${formatMs(timeoutMs)}`
        })
      )
  }))
