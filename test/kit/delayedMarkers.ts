/** A network that delays a client's WriteTxnMarkers requests past their timeout, in front of brokers older than Kafka 4.2. */
import { Effect } from "effect"
import type { Cluster } from "../../src/kafka/wire/cluster.ts"
import { ConnectionError, type WireError } from "../../src/kafka/wire/errors.ts"
import { writeTxnMarkers } from "../../src/kafka/wire/messages/writeTxnMarkers.ts"

/**
 * `outcome` is what the client learns about a delayed request. "unsent" is a lie, for canaries: it hides the request from the rule
 * that guards against late markers.
 */
export const delayedMarkers = (outcome: ConnectionError["outcome"] = "unknown") => {
  const inFlight: Array<Effect.Effect<unknown, WireError>> = []
  let isArmed = false
  let wasUsed = false
  const wrap = (cluster: Cluster): Cluster => ({
    ...cluster,
    request: (to, api, value, options) => {
      if (api.key !== writeTxnMarkers.key) return cluster.request(to, api, value, options)
      // Version 1 has no TransactionVersion field, so every broker checks the epoch as Kafka 4.1 does (before KIP-1228).
      const send = cluster.request(to, api, value, { ...options, maxVersion: 1 })
      return Effect.suspend(() => {
        if (!isArmed) return send
        isArmed = false
        wasUsed = true
        inFlight.push(send)
        return Effect.fail(new ConnectionError({ address: cluster.name, kind: "timeout", outcome, what: "timed out" }))
      })
    }
  })
  return {
    wrap,
    delayNext: () => void (isArmed = true),
    wasUsed: () => wasUsed,
    /** Lets the delayed requests reach the broker. */
    deliver: Effect.suspend(() => Effect.all(inFlight.splice(0), { discard: true }))
  }
}
