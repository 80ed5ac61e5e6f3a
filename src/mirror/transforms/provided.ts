/** The transforms that a program which embeds onceover passes in code. */
import { Cause, Context, Effect, type Exit, Layer, Option } from "effect"
import type { Transform, TransformContext, TransformRecord, TransformResult } from "./api.ts"
import { CallContext } from "./callContext.ts"
import type { CalledTransform } from "./calls.ts"
import { TransformError } from "./transformError.ts"
import { copyResult } from "./userRecord.ts"

/** A transform that may also return an Effect. The Effect is interrupted when the context's signal is aborted. */
export type ProvidedTransform<R = never> = (
  record: TransformRecord,
  context: TransformContext
) => ReturnType<Transform> | Effect.Effect<TransformResult, unknown, R>

/** Each transform is a service of its own, so that layers which provide different ones can be merged. */
const keyOf = (name: string) => Context.Service<CalledTransform>(`onceover/ProvidedTransform/${name}`)

const unwrapExit = (exit: Exit.Exit<TransformResult, unknown>): TransformResult => {
  if (exit._tag === "Failure") throw Cause.squash(exit.cause)
  return exit.value
}

/** Supplies, by name, transforms that the file declares with `transforms.NAME.type: provided`. */
export const provideTransforms = <R = never>(
  transforms: Readonly<Record<string, ProvidedTransform<R>>>
): Layer.Layer<never, never, R> =>
  Layer.effectContext(Effect.map(Effect.context<R>(), (services) => {
    const run = Effect.runForkWith(services)
    const adapt = (transform: ProvidedTransform<R>): CalledTransform => (record, context) => {
      const result = transform(record, context)
      if (!Effect.isEffect(result)) return result
      // `runPromise` would cost a signal and a promise, also for an Effect that never waits.
      const fiber = run(result)
      const exit = fiber.pollUnsafe()
      if (exit !== undefined) return unwrapExit(exit)
      CallContext.onAbort(context, () => fiber.interruptUnsafe())
      // Other fibers run before the promise's callbacks, and may reuse the result's buffers.
      return new Promise<TransformResult>((resolve) =>
        fiber.addObserver((ended) => resolve(Promise.try(() => copyResult(unwrapExit(ended)))))
      )
    }
    return Context.mergeAll(
      ...Object.entries(transforms).map(([name, transform]) => Context.make(keyOf(name), adapt(transform)))
    )
  }))

export const findProvided = Effect.fnUntraced(function*(name: string) {
  const found = yield* Effect.serviceOption(keyOf(name))
  if (Option.isSome(found)) return found.value
  return yield* new TransformError({
    message: `transform "${name}" has the type provided, but this process does not provide it. ` +
      `Use this file from a program that passes "${name}" to provideTransforms`
  })
})
