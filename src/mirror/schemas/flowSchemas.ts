/** Mirrors the schemas of a running flow. Every process of the flow does this, so that each knows when its lanes may write. */
import { Deferred, Effect, Schedule, type Scope } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { pluralize } from "../../util/plural.ts"
import { ABANDON_AFTER_MS } from "../catchUp/awaitTopics.ts"
import { runTasks, type TaskPorts } from "../control/tasks.ts"
import type { TranslateIds } from "../lane/laneContext.ts"
import type { SchemaCopier, SchemasUnavailable } from "./copier.ts"
import { type CopierOptions, makeCopier, openContext } from "./open.ts"
import { SchemaSync, type SyncResult } from "./sync.ts"
import { makeTranslator } from "./translator.ts"

export interface FlowSchemas {
  readonly copier: SchemaCopier
  /** Undefined for preserve-ids. */
  readonly translateIds: TranslateIds | undefined
  /** preserve-ids: why the topic's records must wait, or null. translate-ids: always null, because lanes check each id. */
  readonly whyBlocked: (topic: string) => string | null
  /** The same, but null while the topic's first copy is still running. */
  readonly whyFailing: (topic: string) => string | null
  /** Copies once more. Returns why schemas are missing on the target. */
  readonly finish: Effect.Effect<ReadonlyArray<string>>
}

export interface FlowSchemasOptions extends CopierOptions, TaskPorts {
  readonly isPaused: (topic: string) => boolean
}

const MAX_MESSAGES = 10
/** How long the start waits for the first copy. After that, the lanes start and block the topics that are not done. */
const FIRST_COPY_WAIT = "3 seconds"

export const limitMessages = (messages: ReadonlyArray<string>): ReadonlyArray<string> =>
  messages.length <= MAX_MESSAGES
    ? messages
    : [...messages.slice(0, MAX_MESSAGES), `and ${messages.length - MAX_MESSAGES} more problems with schemas`]

const describeFailures = ({ failures }: SyncResult): ReadonlyArray<string> =>
  failures.map(({ message }) => `could not copy schemas: ${message}`)

/** The last copy of a job. It waits for an unavailable registry as long as the job waits for a blocked partition. */
export const copyFinally = (sync: SchemaSync): Effect.Effect<ReadonlyArray<string>> =>
  sync.pass(true).pipe(
    Effect.repeat({
      while: ({ failures }) => failures.some(({ kind }) => kind === "unavailable"),
      schedule: Schedule.spaced("1 second").pipe(Schedule.upTo({ duration: ABANDON_AFTER_MS }))
    }),
    Effect.map((result) => limitMessages(describeFailures(result)))
  )

export const startFlowSchemas = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  options: FlowSchemasOptions
): Effect.Effect<FlowSchemas, SchemasUnavailable, Scope.Scope> =>
  Effect.gen(function*() {
    let copied = 0
    const onCopied = (): void => {
      copied++
      options.onCopied?.()
    }
    const context = yield* openContext(config, flow, { ...options, onCopied })
    const { mode, syncIntervalMs } = context.settings
    // A promoted topic is paused, and its subjects now belong to the target's producers.
    const sync = new SchemaSync(context, (topic) => !options.isPaused(topic))
    const firstCopy = yield* Deferred.make<void>()
    const pass = Effect.gen(function*() {
      const result = yield* sync.pass(false)
      const changed = copied
      copied = 0
      if (changed > 0) yield* Effect.logInfo(`copied ${pluralize(changed, "schema version")} to "${flow.target}"`)
      yield* Deferred.succeed(firstCopy, undefined)
      return { changed, problems: limitMessages([...describeFailures(result), ...result.warnings]), notes: [] }
    })
    yield* Effect.forkScoped(runTasks([{ name: "schemas", intervalMs: syncIntervalMs, pass }], options))
    if (mode === "preserve-ids") yield* Effect.timeoutOption(Deferred.await(firstCopy), FIRST_COPY_WAIT)

    const explain = (whileCopying: string | null) => (topic: string): string | null => {
      const failure = mode === "preserve-ids" ? sync.failureOf(topic) : null
      return failure === undefined ? whileCopying : failure && `its schemas could not be copied: ${failure.message}`
    }
    const copier = makeCopier(context)
    return {
      copier,
      translateIds: mode === "translate-ids" ? makeTranslator(copier, yield* Effect.scope) : undefined,
      whyBlocked: explain("its schemas are being copied"),
      whyFailing: explain(null),
      finish: copyFinally(sync)
    }
  })
