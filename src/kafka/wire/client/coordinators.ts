/** Finds and caches the coordinators of groups and transactions. */
import { Effect } from "effect"
import type { Destination } from "../cluster.ts"
import { explainDenial } from "../denied.ts"
import { brokerError } from "../errors.ts"
import { findCoordinator } from "../messages/findCoordinator.ts"
import type { ClientState } from "./clientState.ts"

type Coordinator = Extract<Destination, { readonly kind: "group" | "transaction" }>

export const isCoordinator = (to: Destination): to is Coordinator => to.kind === "group" || to.kind === "transaction"
export const coordinatorKey = ({ key, kind }: Coordinator): string => `${kind}:${key}`

export const requestCoordinator = Effect.fnUntraced(function*(client: ClientState, to: Coordinator) {
  const { cache, coordinators, request } = client
  const [keyType, noun] = to.kind === "group" ? [0, "group"] : [1, "transactional id"]
  const response = yield* request(
    { kind: "any" },
    findCoordinator,
    (version) => version >= 4 ? { keyType, coordinatorKeys: [to.key] } : { keyType, key: to.key },
    { minVersion: 1 }
  )
  const found = response.coordinators.find((c) => c.key === to.key) ?? response
  const { errorCode, errorMessage, host, nodeId: id, port } = found
  if (errorCode !== 0) {
    return yield* explainDenial(
      client,
      brokerError(findCoordinator.name, errorCode, `${noun} ${to.key}`, errorMessage)
    )
  }
  const node = { id, host, port, rack: cache.brokers.get(id)?.rack ?? null }
  coordinators.set(coordinatorKey(to), node)
  return node
})

export const invalidateCoordinator = ({ cache, coordinators }: ClientState, to: Destination): Effect.Effect<void> =>
  Effect.sync(() => {
    if (isCoordinator(to)) coordinators.delete(coordinatorKey(to))
    if (to.kind === "controller") cache.brokersAtMs = -Infinity
  })
