import { Context, Effect } from "effect"

/** A cache that lasts as long as some work. `current` is the same map throughout `share(work)`, and null outside it. */
export const defineSharedMap = <Value>(name: string) => {
  const current = Context.Reference<Map<string, Value> | null>(`onceover/${name}`, { defaultValue: () => null })
  const share = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.suspend(() => Effect.provideService(work, current, new Map()))
  return { current, share }
}
