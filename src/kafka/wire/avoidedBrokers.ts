/** Lets periodic work go on without a broker that has a lasting problem while others respond (client/brokerHealth.ts). */
import { Context, Effect } from "effect"
import type { WireError } from "./errors.ts"

export const isAvoidedBroker = (error: WireError): boolean =>
  error._tag === "ConnectionError" && error.isAvoided === true

export const SkipsAvoidedBrokers = Context.Reference<boolean>("onceover/SkipsAvoidedBrokers", {
  defaultValue: () => false
})

/** Within `work`, `Cluster.retrying` does not wait for an avoided broker. For work that reports the error and runs again. */
export const skipAvoidedBrokers = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.provideService(work, SkipsAvoidedBrokers, true)
