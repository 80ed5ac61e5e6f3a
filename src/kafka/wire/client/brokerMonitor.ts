/**
 * Keeps a client's `BrokerHealth` up to date: observes its connection attempts, and probes brokers that do not respond. Also
 * watches for a broker that has left the cluster but keeps responding.
 */
import { Effect, FiberMap } from "effect"
import { showHostPort } from "../settings.ts"
import { type BrokerHealth, CHECK_INTERVAL_MS } from "./brokerHealth.ts"
import type { BrokerAddress, BrokerPool } from "./brokerPool.ts"
import { examineBroker, reachBroker } from "./brokerProbes.ts"
import { type ClientState, toBrokerAddress } from "./clientState.ts"
import { fetchBrokersFrom } from "./metadataRequests.ts"
import { chooseCompared } from "./staleBrokers.ts"
import { restIfAlone } from "../../../util/pace.ts"

const BROKER_LIST_INTERVAL_MS = 5_000

export const observePool = (pool: BrokerPool, health: BrokerHealth): BrokerPool => {
  const findOpen: BrokerPool["open"] = (node, purpose) => {
    const open = pool.open(node, purpose)
    // The caller that opened it may have been interrupted before it was ready.
    if (open !== null) health.watch(open.link, purpose)
    return open
  }
  return {
    ...pool,
    open: findOpen,
    isFailing: (node) => pool.isFailing(node) || health.isSuspect(showHostPort(node)),
    acquire: (node, purpose) =>
      Effect.suspend(() => {
        const open = findOpen(node, purpose)
        if (open !== null) return Effect.succeed(open)
        const address = showHostPort(node)
        health.expectResponse(address)
        return pool.acquire(node, purpose).pipe(
          Effect.tap(({ link }) => Effect.sync(() => health.recordConnection(link, purpose))),
          Effect.tapError((error) => Effect.sync(() => health.recordFailure(address, error)))
        )
      })
  }
}

/** Once the brokers are known, a dead address in bootstrap.servers is no problem. */
export const listBrokerAddresses = (client: ClientState): ReadonlyArray<BrokerAddress> =>
  client.cache.brokers.size === 0
    ? client.config.bootstrap
    : Array.from(client.cache.brokers.values(), (node) => toBrokerAddress(client, node))

/** Implements `Cluster.probeBrokers`. */
export const probeBrokers = (client: ClientState): Effect.Effect<boolean> =>
  Effect.suspend(() =>
    Effect.forEach(listBrokerAddresses(client), (node) => reachBroker(client, node), { concurrency: "unbounded" })
  ).pipe(Effect.map((reached) => reached.every(Boolean)))

export const monitorBrokers = Effect.fnUntraced(function*(client: ClientState) {
  const { health } = client
  const examinations = yield* FiberMap.make<string, void, never>()
  const examine = (isDue: (address: string) => boolean): Effect.Effect<void> =>
    Effect.forEach(
      listBrokerAddresses(client).filter((node) => isDue(showHostPort(node))),
      (node) =>
        FiberMap.run(examinations, showHostPort(node), examineBroker(client, node, examineAll), {
          onlyIfMissing: true
        }),
      { discard: true }
    )
  // Brokers usually share their network path. A transaction would otherwise find their dropped connections one after another.
  const examineAll = Effect.suspend(() => examine((address) => health.isInUse(address)))
  let isLate = false
  while (true) {
    // An examination that has outlasted a rest is waiting for a broker, whose silence is counted in checks.
    yield* isLate ? Effect.sleep(CHECK_INTERVAL_MS) : restIfAlone(CHECK_INTERVAL_MS)
    isLate = (yield* FiberMap.size(examinations)) > 0
    const addresses = listBrokerAddresses(client).map(showHostPort)
    for (const [address] of [...examinations]) {
      if (!addresses.includes(address)) yield* FiberMap.remove(examinations, address)
    }
    if (client.pace.isIdle) client.cache.dropUnused()
    const due = health.check(addresses, client.pace.isIdleAlone)
    if (due.size > 0) yield* examine((address) => due.has(address))
  }
}, Effect.scoped)

/** A stale leader returns no error, only no new records. So the brokers take turns to list the cluster's brokers. */
export const watchBrokerList = Effect.fnUntraced(function*(client: ClientState): Effect.fn.Return<never> {
  for (let round = 0;; round++) {
    yield* restIfAlone(BROKER_LIST_INTERVAL_MS)
    const { cache: { brokers }, health } = client
    const nodes = chooseCompared(client, brokers.values()).filter((node) => !health.isSuspect(showHostPort(node)))
    const node = nodes[round % nodes.length]
    if (brokers.size > 1 && node !== undefined) yield* Effect.ignore(fetchBrokersFrom(client, node.id))
  }
})
