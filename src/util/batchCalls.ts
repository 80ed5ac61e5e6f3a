import { Effect, Exit, Request, RequestResolver } from "effect"

class Call<Input, Result, E> extends Request.Class<{ readonly input: Input }, Result, E> {}

/** Returns a function whose concurrent calls share one call of `run`. Each gets the whole result, and nothing is cached. */
export const batchCalls = <Input, Result, E>(run: (inputs: ReadonlyArray<Input>) => Effect.Effect<Result, E>) => {
  const resolver = RequestResolver.make<Call<Input, Result, E>>((entries) =>
    Effect.map(run(entries.map(({ request }) => request.input)), (result) => {
      for (const entry of entries) entry.completeUnsafe(Exit.succeed(result))
    })
  )
  return (input: Input): Effect.Effect<Result, E> => Effect.request(new Call<Input, Result, E>({ input }), resolver)
}
