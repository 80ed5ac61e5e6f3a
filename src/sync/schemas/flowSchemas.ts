/**
 * Mirrors the schemas of a running flow. Only the leader polls. With preserve-ids, every other process copies a topic's
 * subjects once before it writes, and then learns of failures from the control topic. In either mode, a lane that meets a new id
 * copies its schema itself (translator.ts).
 */
import { Clock, Deferred, Effect, Schedule, type Scope } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { pluralize } from "../../util/plural.ts"
import type { ControlLog } from "../../flow/control/controlLog.ts"
import type { Leadership } from "../../flow/control/leader.ts"
import { type ControlTask, runTasks, toTaskOwner, type TaskPorts } from "../../flow/control/tasks.ts"
import type { InterceptCopy } from "../../mirror/laneContext.ts"
import type { SchemasUnavailable } from "./copier.ts"
import { type CopierOptions, makeCopier, openContext } from "./open.ts"
import { POLL_GAP_MS, SchemaSync, type SyncResult } from "./sync.ts"
import { makeTranslator } from "./translator.ts"
import { OnePart, Text } from "../../flow/control/fields.ts"
import { defineKind, withTopic } from "../../flow/control/recordKind.ts"
import { ABANDON_AFTER_MS } from "../../flow/patience.ts"
import { aboutFlow, makeFindings } from "../../flow/findings/finding.ts"

/** [source topic]: why the leader could not copy its schemas with `preserve-ids`. No process writes the topic meanwhile. */
export const SchemaFailureRecord = defineKind("schema-failure", OnePart, Text, withTopic("source topic", 0))

export interface FlowSchemas {
  /** Holds records back until the target has their schemas. With translate-ids, it also replaces their ids. */
  readonly interceptCopy: InterceptCopy
  /** preserve-ids: why the topic's records must wait, or null. translate-ids: always null, because lanes check each id. */
  readonly whyBlocked: (topic: string) => string | null
  /** The same, but null while the topic's first copy is still running. */
  readonly whyFailing: (topic: string) => string | null
  /** Copies once more. Returns why schemas are missing on the target. */
  readonly finish: Effect.Effect<ReadonlyArray<string>>
}

export interface FlowSchemasOptions extends CopierOptions, TaskPorts {
  readonly leadership: Leadership
  readonly controlLog: ControlLog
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
    Effect.tap(({ warnings }) => Effect.forEach(limitMessages(warnings), (one) => Effect.logWarning(one))),
    Effect.map((result) => limitMessages(describeFailures(result)))
  )

export const startFlowSchemas = Effect.fnUntraced(function*(
  config: ResolvedConfig,
  flow: ResolvedFlow,
  options: FlowSchemasOptions
): Effect.fn.Return<FlowSchemas, SchemasUnavailable, Scope.Scope> {
  let copied = 0
  const onCopied = (): void => {
    copied++
    options.onCopied?.()
  }
  const context = yield* openContext(config, flow, { ...options, onCopied })
  const { mode, syncIntervalMs } = context.settings
  // A promoted topic is paused, and its subjects now belong to the target's producers.
  const sync = new SchemaSync(context, (topic) => !options.isPaused(topic), POLL_GAP_MS)
  const { controlLog, leadership } = options
  const preservesIds = mode === "preserve-ids"
  const ownFailure = (topic: string): string | null | undefined => {
    const failure = sync.failureOf(topic)
    return failure && failure.message
  }
  const leaderFailure = (topic: string) => SchemaFailureRecord.get(controlLog.cached(), [topic])
  const publishFailures = Effect.suspend(() => {
    const records = sync.topics.flatMap((topic) => {
      const failure = ownFailure(topic)
      if (failure === undefined || failure === (leaderFailure(topic) ?? null)) return []
      return [failure === null ? SchemaFailureRecord.tombstone([topic]) : SchemaFailureRecord.make([topic], failure)]
    })
    return records.length === 0 ? Effect.void : controlLog.write(records)
  })

  const firstCopy = yield* Deferred.make<void>()
  // A new leader reads everything before it withdraws a failure that its predecessor found.
  const isDisputed = (topic: string) => ownFailure(topic) === null && leaderFailure(topic) !== undefined
  const copy = Effect.suspend(() => sync.pass(preservesIds && sync.topics.some(isDisputed))).pipe(
    Effect.tap(Deferred.succeed(firstCopy, undefined))
  )
  const task: ControlTask & { intervalMs: number } = {
    name: "schemas",
    intervalMs: syncIntervalMs,
    pass: Effect.gen(function*() {
      const startMs = yield* Clock.currentTimeMillis
      const result = yield* copy
      // The pass spreads its requests over the interval.
      task.intervalMs = Math.max(1, syncIntervalMs - ((yield* Clock.currentTimeMillis) - startMs))
      if (preservesIds) yield* publishFailures
      const changed = copied
      copied = 0
      if (changed > 0) yield* Effect.logInfo(`copied ${pluralize(changed, "schema version")} to "${flow.target}"`)
      const findings = [
        ...makeFindings("schemas-unusable", aboutFlow(flow.name), limitMessages(describeFailures(result))),
        ...makeFindings("schema-not-copied", aboutFlow(flow.name), limitMessages(result.warnings))
      ]
      return { changed, findings, isPartial: result.failures.length > 0 }
    })
  }
  options.state.problems.withdraw(toTaskOwner(task.name))
  yield* Effect.forkScoped(leadership.whileLeading(runTasks([task], options)))

  const copyAsFollower = Effect.gen(function*() {
    const isNeeded = (topic: string) => ownFailure(topic) !== null && leaderFailure(topic) === undefined
    if (leadership.leads() || (controlLog.problem() === null && !sync.topics.some(isNeeded))) {
      return yield* Effect.sleep(POLL_GAP_MS)
    }
    const { next } = options.changed
    yield* Effect.andThen(copy, Effect.raceFirst(Effect.sleep(syncIntervalMs), next))
  })
  if (preservesIds) {
    yield* Effect.forkScoped(Effect.forever(copyAsFollower))
    if (sync.topics.length > 0) yield* Effect.timeoutOption(Deferred.await(firstCopy), FIRST_COPY_WAIT)
  }

  const explain = (whileCopying: string | null) => (topic: string): string | null => {
    if (!preservesIds) return null
    const failure = leaderFailure(topic) ?? ownFailure(topic)
    return failure === undefined ? whileCopying : failure && `its schemas could not be copied: ${failure}`
  }
  return {
    interceptCopy: makeTranslator(makeCopier(context), yield* Effect.scope, {
      preservesIds,
      isPaused: options.isPaused
    }),
    whyBlocked: explain("its schemas are being copied"),
    whyFailing: explain(null),
    finish: copyFinally(sync)
  }
})
