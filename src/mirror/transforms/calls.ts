/** Calls a user's transform within its `timeout.ms` and its `concurrency`. A synchronous call allocates no promise. */
import { Effect, Latch, Predicate } from "effect"
import type { CallSettings } from "../../config/transforms.ts"
import type { FailedCall } from "../../flow/status/transformCalls.ts"
import { monotonicMs } from "../../kafka/wire/retry.ts"
import type { Transform, TransformRecord } from "./api.ts"
import { CallContext } from "./callContext.ts"
import { isRetriable } from "./chain.ts"
import type { ApplyStep, MirrorRecord, TransformStep } from "./transform.ts"
import type { WrapThrown } from "./userErrors.ts"
import { fromUser, toUser } from "./userRecord.ts"

export type CalledTransform = (record: TransformRecord, context: CallContext) => ReturnType<Transform>

class CallAborted extends Error {
  override readonly name = "CallAborted"
  readonly retriable = true
}

const FLOW_ENDED = "the flow has ended"

interface PendingCall {
  readonly deadlineMs: number
  readonly context: CallContext
  readonly reject: (error: Error) => void
}

/**
 * An async function that does not wait has returned its bytes, but they can be read only in a microtask. A call that began before then
 * could overwrite them, so it waits. Flows can share a module, so the whole process has one queue.
 */
const nextCalls: Array<() => void> = []
let isResultUnread = false
const RESOLVED = Promise.resolve()

const startNextCalls = (): void => {
  isResultUnread = false
  while (!isResultUnread && nextCalls.length > 0) nextCalls.shift()?.()
}

const holdNextCalls = (): void => {
  isResultUnread = true
  void RESOLVED.then(startNextCalls)
}

/** Closing the scope aborts the calls in progress and fails later ones, so that none uses the resources of a closed module. */
export const openCaller = Effect.fnUntraced(function*(
  transform: CalledTransform,
  { params, timeoutMs }: CallSettings,
  wrapThrown: WrapThrown
) {
  const clock = yield* Effect.clockWith(Effect.succeed)
  /** In the order of their deadlines, so one timer serves them all. */
  const inProgress = new Set<PendingCall>()
  const hasCalls = yield* Latch.make(false)
  let isClosed = false
  /** Only a call that waits can be aborted, so the calls share a context until one does, or until one asks for the signal. */
  let nextContext = new CallContext(params)

  const abort = (call: PendingCall, why: string): void => {
    const error = new CallAborted(why)
    inProgress.delete(call)
    // This comes first, because the error with which the transform reacts to the signal is not retriable.
    call.reject(error)
    CallContext.abort(call.context, error)
  }

  const abortOverdue = Effect.suspend(() => {
    for (const call of inProgress) {
      const leftMs = call.deadlineMs - monotonicMs(clock)
      if (leftMs > 0) return Effect.sleep(Math.ceil(leftMs))
      abort(call, `did not complete within ${timeoutMs / 1_000} s (timeout.ms)`)
    }
    hasCalls.closeUnsafe()
    return hasCalls.await
  })

  const awaitResult = (
    result: PromiseLike<unknown>,
    context: CallContext,
    record: MirrorRecord,
    given: TransformRecord
  ) =>
    new Promise<MirrorRecord | null>((resolve, reject) => {
      if (context === nextContext) nextContext = new CallContext(params)
      const call = { deadlineMs: monotonicMs(clock) + timeoutMs, context, reject }
      inProgress.add(call)
      hasCalls.openUnsafe()
      const succeed = (settled: unknown): void => {
        try {
          if (inProgress.delete(call)) resolve(fromUser(settled, record, given))
        } catch (invalid) {
          reject(invalid)
        }
      }
      Promise.resolve(result).then(succeed, (thrown: unknown) => {
        if (inProgress.delete(call)) reject(wrapThrown(thrown, record))
      })
      holdNextCalls()
    })

  const start = (record: MirrorRecord, view: TransformRecord): ReturnType<ApplyStep> => {
    if (isClosed) throw new CallAborted(FLOW_ENDED)
    // The user may mutate the record, so a copy is kept for comparison.
    const given = { ...view }
    if (CallContext.isUsed(nextContext)) nextContext = new CallContext(params)
    const context = nextContext
    let result: ReturnType<Transform>
    try {
      result = transform(view, context)
    } catch (thrown) {
      throw wrapThrown(thrown, record)
    }
    return Predicate.isPromiseLike(result)
      ? awaitResult(result, context, record, given)
      : fromUser(result, record, given)
  }

  const apply: ApplyStep = (record) => {
    const view = toUser(record)
    if (!isResultUnread) return start(record, view)
    return new Promise((resolve) => nextCalls.push(() => resolve(Promise.try(start, record, view))))
  }

  yield* Effect.forkScoped(Effect.forever(abortOverdue))
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isClosed = true
      for (const call of inProgress) abort(call, FLOW_ENDED)
    })
  )
  return apply
})

/** Reports the end of each call. The call fails with what `onFailure` returns. */
export const watchCall = (
  call: () => ReturnType<ApplyStep>,
  onSuccess: () => void,
  onFailure: (thrown: unknown) => unknown
): ReturnType<ApplyStep> => {
  const succeed = <A>(result: A): A => {
    onSuccess()
    return result
  }
  const fail = (thrown: unknown): never => {
    throw onFailure(thrown)
  }
  try {
    const result = call()
    return result instanceof Promise ? result.then(succeed, fail) : succeed(result)
  } catch (thrown) {
    return fail(thrown)
  }
}

/** Calls above the limit wait, and start in the order in which they were made. */
export const limitConcurrency = (apply: ApplyStep, limit: number): ApplyStep => {
  const waiting: Array<() => void> = []
  let running = 0
  const release = (): void => {
    const next = waiting.shift()
    if (next === undefined) running--
    else next()
  }
  const start: ApplyStep = (record) =>
    watchCall(() => apply(record), release, (thrown) => {
      release()
      return thrown
    })
  return (record) => {
    if (running === limit) return new Promise<void>((resume) => waiting.push(resume)).then(() => start(record))
    running++
    return start(record)
  }
}

export type OnTransformCall = (
  transform: string,
  seconds: number,
  failure: FailedCall | null,
  record: MirrorRecord
) => void

/** A synchronous call allocates no function here, because this runs for every record of a mask too. */
export const measureCalls = ({ apply, name }: TransformStep, onCall: OnTransformCall): ApplyStep => {
  const succeed = (record: MirrorRecord, startMs: number, result: MirrorRecord | null): MirrorRecord | null => {
    onCall(name, (performance.now() - startMs) / 1_000, null, record)
    return result
  }
  const fail = (record: MirrorRecord, startMs: number, thrown: unknown): never => {
    const failure = { record: `${record.topic} ${record.partition} ${record.offset}`, isTemporary: isRetriable(thrown) }
    onCall(name, (performance.now() - startMs) / 1_000, failure, record)
    throw thrown
  }
  const awaitCall = (record: MirrorRecord, startMs: number, result: Promise<MirrorRecord | null>) =>
    result.then((settled) => succeed(record, startMs, settled), (thrown) => fail(record, startMs, thrown))
  return (record) => {
    const startMs = performance.now()
    let result: ReturnType<ApplyStep>
    try {
      result = apply(record)
    } catch (thrown) {
      return fail(record, startMs, thrown)
    }
    return result instanceof Promise ? awaitCall(record, startMs, result) : succeed(record, startMs, result)
  }
}
