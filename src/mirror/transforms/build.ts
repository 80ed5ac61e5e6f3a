/** Builds a flow's transform chain from its configuration. A chain is null without transforms, so that batches pass through. */
import { Effect, FiberSet, Predicate, type Scope } from "effect"
import { hasPaths, isMask, isUserCode, masksKey, readCallSettings } from "../../config/transforms.ts"
import type { TransformSpec } from "../../config/types.ts"
import { monotonicMs } from "../../kafka/wire/retry.ts"
import type { MaskCounts } from "../../metrics/maskCounts.ts"
import { makeLog } from "../../util/log.ts"
import { makeBuiltin } from "./builtin.ts"
import { limitConcurrency, measureCalls, type OnTransformCall, openCaller } from "./calls.ts"
import { makeChain, type TransformChain } from "./chain.ts"
import { closeChain, leaveTrail } from "./closedChain.ts"
import type { SourceSchemas } from "./fields/sourceSchemas.ts"
import { TransformError } from "./transformError.ts"
import { addPredicate } from "./predicates.ts"
import { findProvided } from "./provided.ts"
import { limitRetries, retryInPlace } from "./retries.ts"
import type { ApplyStep, MirrorRecord, TransformStep } from "./transform.ts"
import { concealThrown, type ErrorLog, registerModule, showThrown, type WrapThrown } from "./userErrors.ts"
import { locateModule } from "./moduleVersions.ts"
import type { CreateTransform, Transform } from "./api.ts"

// Loads a JavaScript or TypeScript module that exports `transform` or `createTransform`.

const OPEN_TIMEOUT_MS = 300_000
/** A module's `close` must not hold up a shutdown. */
const CLOSE_TIMEOUT_MS = 5_000

const makeAttempts = (spec: TransformSpec, wrapThrown: WrapThrown) => {
  const unusable = (what: string) =>
    new TransformError({ message: `transform "${spec.name}": ${spec.params.get("path")} ${what}` })
  const attempt = <A>(failure: string, limitMs: number, run: () => A | PromiseLike<A>) =>
    Effect.tryPromise({
      try: async () => await run(),
      catch: (thrown) => {
        const cause = wrapThrown(thrown, null)
        return Object.assign(unusable(`${failure}: ${cause.message}`), { cause })
      }
    }).pipe(
      Effect.timeoutOrElse({ duration: limitMs, orElse: () => unusable(`${failure} within ${limitMs / 1_000} s`) })
    )
  return { attempt, unusable }
}

/** Imports a module, and calls nothing in it. */
export const loadModule = Effect.fnUntraced(function*(spec: TransformSpec, wrapThrown: WrapThrown = showThrown) {
  const { attempt, unusable } = makeAttempts(spec, wrapThrown)
  const loaded = yield* attempt<Record<string, unknown>>(
    "cannot be loaded",
    OPEN_TIMEOUT_MS,
    () => import(locateModule(spec))
  )
  const transform = [loaded["transform"], loaded["default"]].find(Predicate.isFunction)
  if (transform !== undefined) return { transform: transform as Transform }
  if (Predicate.isFunction(loaded["createTransform"])) return { create: loaded["createTransform"] as CreateTransform }
  return yield* unusable("exports no function named transform or createTransform")
})

/** The module's resources are closed with the scope. */
const openModule = Effect.fnUntraced(function*(
  spec: TransformSpec,
  wrapThrown: WrapThrown
): Effect.fn.Return<Transform, TransformError, Scope.Scope> {
  const { create, transform } = yield* loadModule(spec, wrapThrown)
  if (transform !== undefined) return transform
  const { attempt, unusable } = makeAttempts(spec, wrapThrown)
  const instance = yield* attempt("cannot be opened", OPEN_TIMEOUT_MS, () => create(readCallSettings(spec).params))
  if (!Predicate.isFunction(instance?.transform)) {
    return yield* unusable("must return { transform, close } from createTransform")
  }
  const close = attempt("cannot be closed", CLOSE_TIMEOUT_MS, () => instance.close?.())
  yield* Effect.addFinalizer(() => Effect.catch(close, ({ message }) => Effect.logWarning(message)))
  return (record, context) => instance.transform(record, context)
})

type Specs = ReadonlyArray<TransformSpec>

/** What the built-in transforms need beside their parameters. */
export interface ChainResources {
  readonly masks?: MaskCounts | undefined
  /** Absent or null if the source has no registry. */
  readonly schemas?: SourceSchemas | null | undefined
}

/** Carries what later transforms must know about the source's record past one that may change it. */
const keepOrigin = (apply: ApplyStep): ApplyStep => (record) => {
  const { key, sourceKey = key && Buffer.from(key), trail, translatedIds } = record
  const restore = (next: MirrorRecord | null) => next && { ...next, sourceKey, trail, translatedIds }
  const result = apply(record)
  return result instanceof Promise ? result.then(restore) : restore(result)
}

const hidesOrigin = (spec: TransformSpec, later: Specs): boolean =>
  (isUserCode(spec) && later.some(hasPaths)) ||
  ((isUserCode(spec) || masksKey(spec)) && later.some(({ predicate }) => predicate?.type === "KeySample"))

const finishStep = (step: TransformStep, spec: TransformSpec, specs: Specs, { masks, schemas }: ChainResources) => {
  const apply = hidesOrigin(spec, specs.slice(specs.indexOf(spec) + 1)) ? keepOrigin(step.apply) : step.apply
  return addPredicate({ ...step, apply: isMask(spec) ? leaveTrail(apply, spec) : apply }, spec, schemas, masks)
}

const failUnopened: ApplyStep = () => {
  throw new Error("the transform was not opened")
}

const buildStep = (spec: TransformSpec, { masks, schemas }: ChainResources): TransformStep =>
  isUserCode(spec) ? { name: spec.name, apply: failUnopened } : makeBuiltin(spec, masks, schemas)

const openStep = Effect.fnUntraced(function*(spec: TransformSpec, resources: ChainResources, errorLog?: ErrorLog) {
  if (!isUserCode(spec)) return buildStep(spec, resources)
  const settings = readCallSettings(spec)
  const wrapThrown = errorLog === undefined ? showThrown : concealThrown(spec.name, errorLog)
  const path = spec.params.get("path")
  if (path !== undefined) registerModule(path, errorLog?.mayQuoteRecords ?? true)
  const transform = spec.type === "module" ? yield* openModule(spec, wrapThrown) : yield* findProvided(spec.name)
  const apply = yield* openCaller(transform, settings, wrapThrown)
  return { name: spec.name, apply, concurrency: settings.concurrency }
})

/** Enforces each `concurrency` that is below the number of records that the caller transforms at once. */
const toChain = (
  specs: Specs,
  steps: ReadonlyArray<TransformStep>,
  { schemas }: ChainResources,
  callerLimit = Infinity
): TransformChain | null => {
  const limitStep = (step: TransformStep): TransformStep => {
    const { apply, concurrency = Infinity } = step
    return concurrency < callerLimit ? { ...step, apply: limitConcurrency(apply, concurrency) } : step
  }
  return steps.length === 0 ? null : closeChain({ ...makeChain(steps.map(limitStep)), schemas }, specs)
}

/** A chain that predicts target topics (routed.ts). It loads none of the user's code, and fails a record that needs it. */
export const buildChain = (specs: Specs, resources: ChainResources = {}): TransformChain | null =>
  toChain(specs, specs.map((spec) => finishStep(buildStep(spec, resources), spec, specs, resources)), resources)

export interface LaneChainOptions extends ChainResources {
  readonly onCall?: OnTransformCall
  readonly mayLogRecords?: boolean
}

/** Opens the transforms of a running flow. Each lane calls the result, because `concurrency` applies to one lane. */
export const openLaneChains = Effect.fnUntraced(
  function*(specs: Specs, options: LaneChainOptions = {}) {
    const { mayLogRecords: mayQuoteRecords = false, onCall = () => {} } = options
    const clock = yield* Effect.clockWith(Effect.succeed)
    const errorLog = { log: yield* makeLog, mayQuoteRecords, nowMs: () => monotonicMs(clock) }
    const steps: Array<TransformStep> = []
    for (const spec of specs) {
      const step = yield* openStep(spec, options, errorLog)
      const measured = step.onEnvelope === undefined ? measureCalls(step, onCall) : step.apply
      const apply = limitRetries(measured, readCallSettings(spec).maxRetries, errorLog.nowMs)
      steps.push(finishStep({ ...step, apply }, spec, specs, options))
    }
    return () => toChain(specs, steps, options, Math.max(...steps.map(({ concurrency = 1 }) => concurrency)))
  }
)

/** Opens the transforms for a command such as `verify`, which waits for a retry in place. */
export const openCommandChain = Effect.fnUntraced(function*(specs: Specs, resources: ChainResources = {}) {
  const run = yield* FiberSet.makeRuntimePromise()
  const sleep = (ms: number) => run(Effect.sleep(ms))
  const steps: Array<TransformStep> = []
  for (const spec of specs) {
    const step = yield* openStep(spec, resources)
    const apply = isUserCode(spec) ? retryInPlace(step.apply, readCallSettings(spec).maxRetries, sleep) : step.apply
    steps.push(finishStep({ ...step, apply }, spec, specs, resources))
  }
  return toChain(specs, steps, resources)
})
