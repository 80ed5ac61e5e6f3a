/**
 * Routes a request to its broker, negotiates the version and honours throttling.
 *
 * Connections are opened at first use. A request is sent at most once; another broker is tried only if the first could
 * not be reached, before anything was sent.
 */
import { Clock, Effect } from "effect"
import type { Cluster, Destination } from "../cluster.ts"
import { ConnectionError, type WireError } from "../errors.ts"
import { monotonicMs, retryWithin } from "../retry.ts"
import { showHostPort } from "../settings.ts"
import { acquireAny } from "./anyBroker.ts"
import { negotiateVersion } from "./apiVersions.ts"
import { type PooledConnection, unsentWithin } from "./brokerPool.ts"
import { type ClientState, toBrokerAddress } from "./clientState.ts"
import { purposeOf } from "./connectionKeys.ts"
import { coordinatorKey, invalidateCoordinator, isCoordinator, requestCoordinator } from "./coordinators.ts"
import { fetchMetadata, readBrokers } from "./metadataRequests.ts"
import { awaitThrottleEnd } from "./throttle.ts"

/** Keeps a caller that retries without a backoff from blocking the event loop. */
const AVOIDANCE_DELAY_MS = 10

const acquire = Effect.fnUntraced(function*(client: ClientState, to: Destination, purpose: string, timeoutMs: number) {
  const { cache, config, health, pool } = client
  const node = yield* findNode(client, to, timeoutMs)
  if (node === undefined) return yield* acquireAny(pool, [...cache.brokers.values()], config, purpose)
  const avoidance = pool.open(node, purpose) === null ? health.findAvoidance(showHostPort(node)) : null
  const connecting: Effect.Effect<PooledConnection, WireError> = avoidance === null
    ? pool.acquire(toBrokerAddress(client, node), purpose)
    : Effect.delay(Effect.fail(avoidance), AVOIDANCE_DELAY_MS)
  return yield* Effect.tapError(connecting, () => {
    // The broker may have moved, so refresh its address at the next lookup.
    cache.brokersAtMs = -Infinity
    return invalidateCoordinator(client, to)
  })
})

/** Returns undefined if any broker may serve the request. */
const findNode = Effect.fnUntraced(function*(client: ClientState, to: Destination, timeoutMs: number) {
  const { backoff, cache, coordinators, health, name } = client
  if (to.kind === "any") return undefined
  if (to.kind === "controller") {
    const node = (yield* readBrokers(client)).get(cache.controllerId)
    // Under KRaft the metadata names a random broker, and every broker forwards to the controller.
    return node === undefined || health.findAvoidance(showHostPort(node)) !== null ? undefined : node
  }
  if (isCoordinator(to)) {
    return coordinators.get(coordinatorKey(to)) ??
      (yield* retryWithin(requestCoordinator(client, to), { ...backoff, timeoutMs: timeoutMs * 0.9 }))
  }
  if (!(yield* readBrokers(client)).has(to.id)) yield* fetchMetadata(client, [])
  const what = `the cluster ${name} currently has no broker ${to.id}`
  return cache.brokers.get(to.id) ??
    (yield* new ConnectionError({ address: `broker ${to.id}`, kind: "resolve", outcome: "unsent", what }))
})

export const connect = (
  client: ClientState,
  to: Destination,
  purpose: string,
  timeoutMs = client.config.requestTimeoutMs
): Effect.Effect<PooledConnection, WireError> =>
  unsentWithin(acquire(client, to, purpose, timeoutMs), timeoutMs, client.name, "no connection to a broker")

/** The fast path of almost every request: an already open connection to a cached broker, or null. */
const findOpen = (
  { cache, config, coordinators, pool }: ClientState,
  to: Destination,
  purpose: string,
  now: number
): PooledConnection | null => {
  const isFresh = to.kind === "broker" && cache.brokersAtMs >= now - config.metadataMaxAgeMs
  const node = isFresh ? cache.brokers.get(to.id) : isCoordinator(to) ? coordinators.get(coordinatorKey(to)) : undefined
  return node === undefined ? null : pool.open(node, purpose)
}

const closeIfMisrouted = (
  { link, misrouting }: PooledConnection,
  to: Destination,
  response: object,
  clock: Clock.Clock
): void => {
  if (misrouting === null || to.kind === "any" || to.kind === "controller") return
  if (!misrouting.check(isCoordinator(to) ? coordinatorKey(to) : "", response, monotonicMs(clock))) return
  const what =
    "the broker keeps denying that it is the leader or coordinator, so its address may lead to another broker"
  link.fail(new ConnectionError({ address: link.address, kind: "closed", outcome: "unknown", what }))
}

export const makeRequest = (client: ClientState): Cluster["request"] => (to, api, value, options = {}) =>
  Clock.clockWith((clock) => {
    const { cache, config, health, interruptions, quotas } = client
    const send = (ready: PooledConnection, leftMs: number) => {
      const { link, versions } = ready
      interruptions.recordUse(link, clock)
      return Effect.flatMap(negotiateVersion(link.address, versions, api, options), (version) => {
        const body = typeof value === "function" ? value(version) : value
        return Effect.matchEffect(link.send(api, version, body, Math.max(1, leftMs)), {
          onSuccess: (response) => {
            health.recordResponse(link.address)
            health.respondedAtMs = clock.currentTimeMillisUnsafe()
            quotas.learn(ready, api.name, response as object, clock)
            closeIfMisrouted(ready, to, response as object, clock)
            return Effect.succeed(response)
          },
          onFailure: (error) => {
            if (error._tag === "ConnectionError") {
              health.expectResponse(link.address)
              interruptions.recordLoss(link.address, clock)
            }
            // The broker may have moved, so refresh its address at the next lookup.
            if (error._tag === "ConnectionError" && error.kind === "timeout") cache.brokersAtMs = -Infinity
            return Effect.andThen(logUndecodable(client, link.address, api.name, error), Effect.fail(error))
          }
        })
      })
    }
    const timeoutMs = options.timeoutMs ?? config.requestTimeoutMs
    const startedMs = monotonicMs(clock)
    const purpose = purposeOf(api, options, client.pace)
    const open = findOpen(client, to, purpose, startedMs)
    if (open !== null && open.throttledUntilMs <= startedMs) return send(open, timeoutMs)
    return Effect.gen(function*() {
      const ready = yield* connect(client, to, purpose, timeoutMs)
      const leftMs = timeoutMs - (monotonicMs(clock) - startedMs)
      return yield* send(ready, yield* awaitThrottleEnd(ready, leftMs, options.waitsForQuota === true))
    })
  })

/** Logged here, once per API, because many callers retry until a timeout and would hide the cause. */
const logUndecodable = (
  { name, undecodable }: ClientState,
  address: string,
  api: string,
  error: WireError
): Effect.Effect<void> => {
  if (error._tag !== "ProtocolError" || error.own === true || undecodable.has(api)) return Effect.void
  undecodable.add(api)
  return Effect.logWarning(
    `Could not decode a response from ${address} ("${name}"): ${error.message}. ` +
      "The broker, or a proxy in between, does not follow the Kafka protocol as this client knows it."
  )
}
