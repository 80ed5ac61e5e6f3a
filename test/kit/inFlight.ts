import { Effect } from "effect"
import type { Cluster } from "../../src/kafka/wire/cluster.ts"

/** Wraps a client. `peak` is the most requests of one API that it has had in flight to one broker. */
export const countInFlight = (cluster: Cluster, { key }: { readonly key: number }) => {
  const inFlight = new Map<number, number>()
  let peak = 0
  const count = (broker: number, change: number) =>
    Effect.sync(() => {
      const now = (inFlight.get(broker) ?? 0) + change
      inFlight.set(broker, now)
      peak = Math.max(peak, now)
    })
  const request: Cluster["request"] = (to, api, ...rest) =>
    to.kind === "broker" && api.key === key
      ? Effect.acquireUseRelease(count(to.id, 1), () => cluster.request(to, api, ...rest), () => count(to.id, -1))
      : cluster.request(to, api, ...rest)
  return { counting: { ...cluster, request }, peak: () => peak }
}
