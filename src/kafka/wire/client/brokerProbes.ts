/**
 * Probes a broker, and closes the connections that the network has dropped without notice, as a NAT gateway does when it fails
 * over. Each of them would otherwise wait for its own timeout, one after another.
 *
 * A silent connection may be in a long poll, or wait for a slow replica. So the client keeps a further connection to each broker,
 * which carries only probes. If that one gets no response although a new connection does, the open connections were dropped. A
 * broker that pauses responds on both, and a slow link delays the new connection more.
 */
import { Deferred, Effect, Fiber, Option } from "effect"
import { ConnectionError } from "../errors.ts"
import type { ConnectionPort } from "./connection.ts"
import { nowMs } from "../retry.ts"
import { showHostPort } from "../settings.ts"
import { ping } from "./apiVersions.ts"
import type { BrokerAddress } from "./brokerPool.ts"
import type { ClientState } from "./clientState.ts"
import { PROBE } from "./connectionKeys.ts"

/** A probe without a response is then repeated on a new connection. */
const LATE_MS = 1_000
/** For opening the probes' connection, whose login takes several round trips. */
const SETUP_MS = 3_000
/** Attempts overlap, because one that began during the fault may hang after its end. */
const NEW_CONNECTION_INTERVAL_MS = 2_000
/**
 * After a new connection has responded, the probes' connection gets twice this long to respond too. It is two sleeps, because a
 * process that was frozen runs its timers before it reads its sockets.
 */
const HALF_MARGIN_MS = 500
const REACH_TIMEOUT_MS = 2_000

/** "lost": the connection failed, or could not be opened in time. "rejected": the broker or its host turned the attempt down. */
type ProbeOutcome = "responded" | "lost" | "rejected"

const sendProbe = Effect.fnUntraced(function*(
  { config, health, pool }: ClientState,
  node: BrokerAddress,
  purpose: string
): Effect.fn.Return<ProbeOutcome> {
  const address = showHostPort(node)
  const connection = yield* Effect.result(pool.acquire(node, purpose))
  if (connection._tag === "Failure") {
    return connection.failure._tag === "ConnectionError" && connection.failure.kind === "timeout" ? "lost" : "rejected"
  }
  const timeoutMs = Math.max(config.requestTimeoutMs, health.graceMs)
  const response = yield* Effect.result(ping(connection.success.link, timeoutMs))
  if (response._tag === "Success") health.recordResponse(address)
  else if (health.isSuspect(address)) health.recordFailure(address, response.failure)
  return response._tag === "Success" ? "responded" : "lost"
})

/** Opens the probes' connection if necessary, and leaves it open. */
const probeOnKeptConnection = Effect.fnUntraced(function*(client: ClientState, node: BrokerAddress) {
  const isOpen = client.pool.open(node, PROBE) !== null
  const startedMs = yield* nowMs
  const outcome = yield* sendProbe(client, node, PROBE)
  if (!isOpen && outcome === "responded") client.health.recordSetup(showHostPort(node), (yield* nowMs) - startedMs)
  return outcome
})

const probeOnNewConnection = (client: ClientState, node: BrokerAddress): Effect.Effect<ProbeOutcome> =>
  Effect.suspend(() => {
    const purpose = `${PROBE}:${++client.counts.newProbes}`
    return Effect.ensuring(sendProbe(client, node, purpose), client.pool.release(purpose))
  })

type ListSilent = () => ReadonlyArray<ConnectionPort>

/** Waits until a new connection responds. The result lists the connections that have been silent since that one was begun. */
const awaitNewConnection = Effect.fnUntraced(function*(client: ClientState, node: BrokerAddress) {
  const responded = yield* Deferred.make<ListSilent>()
  const attempt = Effect.gen(function*() {
    const listSilent = client.health.watchSilence(showHostPort(node))
    if ((yield* probeOnNewConnection(client, node)) === "responded") yield* Deferred.succeed(responded, listSilent)
  })
  const attempts = Effect.forever(Effect.andThen(Effect.forkChild(attempt), Effect.sleep(NEW_CONNECTION_INTERVAL_MS)))
  return yield* Effect.raceFirst(attempts, Deferred.await(responded))
})

const closeDropped = Effect.fnUntraced(function*(client: ClientState, node: BrokerAddress, listSilent: ListSilent) {
  const address = showHostPort(node)
  const what = "the network has dropped the connection: the broker responds only on new ones"
  const dropped = listSilent()
  client.pool.failAttempts(node, new ConnectionError({ address, kind: "timeout", outcome: "unsent", what }))
  for (const link of dropped) link.fail(new ConnectionError({ address, kind: "closed", outcome: "unknown", what }))
  if (dropped.length === 0) return
  yield* Effect.logInfo(
    `replacing the silent connections to ${address} ("${client.name}"), because the broker responds on a new one. ` +
      "If this repeats, check the NAT gateways, firewalls and load balancers on the way"
  )
})

/** Probes until the broker responds. Runs `onLate` if it does not do so at once. */
export const examineBroker = Effect.fnUntraced(function*(
  client: ClientState,
  node: BrokerAddress,
  onLate: Effect.Effect<void>
): Effect.fn.Return<void> {
  const { health, pool } = client
  const lateMs = pool.open(node, PROBE) === null ? SETUP_MS : LATE_MS
  const kept = yield* Effect.forkChild(probeOnKeptConnection(client, node))
  // Only a new connection shows that a refused connection or a failed login is over.
  const isSound = (outcome: ProbeOutcome): boolean => outcome === "responded" && !health.isSuspect(showHostPort(node))
  const early = yield* Effect.timeoutOption(Fiber.join(kept), lateMs)
  if (Option.exists(early, isSound)) return
  if (Option.isNone(early)) yield* onLate
  const awaitKept = (matches: (outcome: ProbeOutcome) => boolean): Effect.Effect<null> =>
    Effect.flatMap(Fiber.join(kept), (outcome) => matches(outcome) ? Effect.succeed(null) : Effect.never)
  const listSilent = yield* Effect.raceFirst(awaitKept(isSound), awaitNewConnection(client, node))
  if (listSilent === null) return
  // The margin also gives each live connection the time to receive something.
  const margin = Effect.andThen(Effect.sleep(HALF_MARGIN_MS), Effect.sleep(HALF_MARGIN_MS))
  if ((yield* Effect.raceFirst(awaitKept((outcome) => outcome !== "lost"), margin)) === null) return
  yield* Fiber.interrupt(kept)
  yield* closeDropped(client, node, listSilent)
})

/** Whether the broker responds within two seconds, besides the time that a login needs. */
export const reachBroker = (client: ClientState, node: BrokerAddress): Effect.Effect<boolean> =>
  Effect.suspend(() => {
    const { health, pool } = client
    const address = showHostPort(node)
    const isSuspect = health.isSuspect(address)
    const setupMs = isSuspect || pool.open(node, PROBE) === null ? health.setupMs(address) : 0
    // An attempt to open the probes' connection outlasts the timeout, so that on a slow link the next call succeeds.
    const probe = isSuspect ? probeOnNewConnection(client, node) : sendProbe(client, node, PROBE)
    return Effect.map(Effect.timeoutOption(probe, REACH_TIMEOUT_MS + setupMs), Option.contains("responded"))
  })
