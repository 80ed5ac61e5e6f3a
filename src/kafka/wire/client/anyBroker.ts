/**
 * Picks a connection for a request that any broker can serve: normally the least loaded open one.
 *
 * If there is none, or a broker is failing, all brokers may have moved, and their old addresses may drop packets. Known
 * brokers then alternate with bootstrap.servers (KIP-899, KIP-1102), failing addresses come last, and the first to respond
 * wins. An open connection must respond too, because it looks healthy until a request times out.
 */
import { Deferred, Effect, Random } from "effect"
import { requestApiVersions } from "./apiVersions.ts"
import type { BrokerPool, PooledConnection } from "./brokerPool.ts"
import { ConnectionError, type WireError } from "../errors.ts"
import { isRetriable } from "../retry.ts"
import { type ClientConfig, type HostPort, showHostPort } from "../settings.ts"

/** How long an address may stay silent before the next one is tried as well. */
const HEAD_START_MS = 1_500

/** Prefers a non-retriable error, because that is the one the operator must fix. */
const mostRelevant = (errors: ReadonlyArray<WireError>): WireError =>
  errors.find((e) => !isRetriable(e)) ?? (errors.at(-1) as WireError)

const allFailed = (errors: ReadonlyArray<WireError>): WireError => {
  const relevant = mostRelevant(errors)
  if (errors.length === 1 || !(relevant instanceof ConnectionError)) return relevant
  return new ConnectionError({
    ...relevant,
    what: `${relevant.what} (all ${errors.length} addresses failed)`
  })
}

const listCandidates = (pool: BrokerPool, known: ReadonlyArray<HostPort>, config: ClientConfig, purpose: string) =>
  Effect.gen(function*() {
    const rankOpenFirst = (node: HostPort) => Number(pool.open(node, purpose) === null)
    const brokers = (yield* Random.shuffle(known)).sort((a, b) => rankOpenFirst(a) - rankOpenFirst(b))
    const bootstrap = known.length === 0 || config.rebootstrap ? yield* Random.shuffle(config.bootstrap) : []
    const all = [false, true].flatMap((isFailing) =>
      [brokers, bootstrap].flatMap((list) => [...list.filter((node) => pool.isFailing(node) === isFailing).entries()])
        .sort(([a], [b]) => a - b)
    )
    return [...new Map(all.map(([, { host, port }]) => [showHostPort({ host, port }), { host, port }])).values()]
  })

/** Fails if no address is reachable. */
export const acquireAny = Effect.fnUntraced(function*(
  pool: BrokerPool,
  known: ReadonlyArray<HostPort>,
  config: ClientConfig,
  purpose: string
): Effect.fn.Return<PooledConnection, WireError> {
  const nodes = known.length === 0 ? config.bootstrap : known
  const open = nodes.some(pool.isFailing) ? [] : nodes.map((node) => pool.open(node, purpose))
  const leastLoaded = open.filter((ready) => ready !== null).sort((a, b) => a.link.inflight - b.link.inflight)[0]
  if (leastLoaded !== undefined) return leastLoaded
  const errors: Array<WireError> = []
  const tryInOrder = ([address, ...others]: ReadonlyArray<HostPort>): Effect.Effect<PooledConnection, void> => {
    if (address === undefined) return Effect.fail(undefined)
    const ready = pool.open(address, purpose)
    const attempt = ready === null
      ? pool.acquire(address, purpose)
      : Effect.as(requestApiVersions(ready.link, config.requestTimeoutMs), ready)
    const failed = Deferred.makeUnsafe<void>()
    return Effect.race(
      Effect.tapError(attempt, (error) => (errors.push(error), Deferred.succeed(failed, undefined))),
      Effect.flatMap(Effect.timeoutOption(Deferred.await(failed), HEAD_START_MS), () => tryInOrder(others))
    )
  }
  const candidates = yield* listCandidates(pool, known, config, purpose)
  return yield* Effect.catch(tryInOrder(candidates), () => Effect.fail(allFailed(errors)))
})
