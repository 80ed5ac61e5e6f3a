import { Effect } from "effect"

/**
 * Runs the work in a span named `onceover.NAME`. A tracer gets the value that a span ends with, and ours can refer to a flow's
 * client settings, with their passwords. So the span ends without one.
 */
export const inSpan =
  (name: string, attributes: Readonly<Record<string, string>> = {}) =>
  <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
    Effect.suspend(() => {
      let result: A
      return Effect.map(work, (value) => void (result = value)).pipe(
        Effect.withSpan(`onceover.${name}`, { attributes }, { captureStackTrace: false }),
        Effect.map(() => result)
      )
    })
