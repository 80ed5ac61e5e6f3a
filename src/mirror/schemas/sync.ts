/**
 * One pass of the periodic copy: finds new versions of the selected subjects, copies them and their compatibility levels,
 * and records which topics have all their schemas on the target.
 */
import { Clock, Effect, Semaphore } from "effect"
import { pluralize } from "../../util/plural.ts"
import { MAX_CONCURRENT_REQUESTS } from "./http.ts"
import { catchPatternTimeout, type SchemaContext } from "./open.ts"
import type { RegistryCall, RegistryError } from "./registry.ts"
import type { SubjectRoute } from "./subjects.ts"

/** Subjects that a pass reads in turn, for changes that the listing of latest versions does not show. */
const SWEEP_WITH_LISTING = 10
const SWEEP_WITHOUT_LISTING = 200
const LEVEL_INTERVAL_MS = 60_000
const PROGRESS_INTERVAL = "5 seconds"
const CONCURRENT = { concurrency: MAX_CONCURRENT_REQUESTS, discard: true } as const

export interface SyncResult {
  /** Why schemas are missing on the target, one per distinct message. */
  readonly failures: ReadonlyArray<RegistryError>
  /** Failures that leave no schema missing. */
  readonly warnings: ReadonlyArray<string>
}

interface SubjectState {
  failure: RegistryError | null
  /** The source's level when it was last copied. A level that is changed on the target stays until this one changes. */
  level: string | null
  levelAtMs: number
}

const failureOf = (call: RegistryCall<unknown>): Effect.Effect<RegistryError | null> =>
  Effect.match(call, { onSuccess: () => null, onFailure: (error) => error })

export class SchemaSync {
  readonly #context: SchemaContext
  readonly #isActive: (topic: string) => boolean
  readonly #lock = Semaphore.makeUnsafe(1)
  readonly #subjects = new Map<string, SubjectState>()
  readonly #topics = new Map<string, { readonly hasSubjects: boolean; readonly failure: RegistryError | null }>()
  #sweepStart = 0

  /** The subjects of a topic that is not active are left alone. */
  constructor(context: SchemaContext, isActive: (topic: string) => boolean = () => true) {
    this.#context = context
    this.#isActive = isActive
  }

  /** Why the target lacks schemas of the topic; null if it has them all; undefined before the topic's first pass. */
  failureOf(topic: string): RegistryError | null | undefined {
    return this.#topics.get(topic)?.failure
  }

  /** `isFinal`: finds every change, however many requests that takes. */
  pass(isFinal: boolean): Effect.Effect<SyncResult> {
    return this.#lock.withPermit(Effect.suspend(() => {
      const topics = [...this.#context.mirrored().keys()].filter(this.#isActive)
      if (topics.length === 0) return Effect.succeed({ failures: [], warnings: [] })
      return Effect.catch(catchPatternTimeout(this.#pass(topics, isFinal)), (failure) => {
        for (const topic of topics) {
          if (this.#topics.get(topic)?.hasSubjects !== false) this.#topics.set(topic, { hasSubjects: true, failure })
        }
        return Effect.succeed({ failures: [failure], warnings: [] })
      })
    }))
  }

  #pass(topics: ReadonlyArray<string>, isFinal: boolean): RegistryCall<SyncResult> {
    return Effect.scoped(Effect.gen({ self: this }, function*() {
      const { catalog, route, source, target, versions } = this.#context
      const routes = (yield* source.subjects()).map(route)
        .filter(({ isSelected, topic }) => isSelected && (topic === null || this.#isActive(topic)))
      const names = routes.map(({ subject }) => subject)
      const due = this.#chooseDue(names, yield* catalog.findChanged(names), isFinal)
      const warnings = new Set<string>()
      const warn = ({ message }: RegistryError) => Effect.sync(() => void warnings.add(message))
      if (routes.length > 0) {
        yield* Effect.catch(Effect.map(target.subjects(), (found) => versions.retain(new Set(found))), warn)
      }
      const defaults = yield* Effect.cached(Effect.all([source.compatibility(null), target.compatibility(null)]))

      let done = 0
      yield* Effect.suspend(() => Effect.logInfo(`copying schemas: ${done} of ${pluralize(routes.length, "subject")}`))
        .pipe(Effect.delay(PROGRESS_INTERVAL), Effect.forever, Effect.forkScoped)
      const failures = new Map<string, RegistryError>()
      const syncAll = Effect.fnUntraced(function*(this: SchemaSync, some: ReadonlyArray<SubjectRoute>) {
        let first: RegistryError | null = null
        yield* Effect.forEach(some, (one) =>
          Effect.gen({ self: this }, function*() {
            const state = yield* this.#syncSubject(one, due.has(one.subject))
            if (state.failure !== null) failures.set(state.failure.message, state.failure)
            else if (due.has(one.subject)) yield* Effect.catch(this.#syncLevel(one, state, defaults, isFinal), warn)
            first ??= state.failure
            done++
          }), CONCURRENT)
        return first as RegistryError | null
      }).bind(this)

      // Any topic may use a shared subject. Each topic is released as soon as its own subjects are done.
      const byTopic = Map.groupBy(routes, ({ topic }) => topic)
      const sharedFailure = yield* syncAll(byTopic.get(null) ?? [])
      const owners = new Set([...topics, ...byTopic.keys()].filter((topic) => topic !== null))
      yield* Effect.forEach(owners, (topic) =>
        Effect.map(syncAll(byTopic.get(topic) ?? []), (failure) => {
          const hasSubjects = byTopic.has(topic) || byTopic.has(null)
          this.#topics.set(topic, { hasSubjects, failure: failure ?? sharedFailure })
        }), CONCURRENT)
      return { failures: [...failures.values()], warnings: [...warnings].filter((one) => !failures.has(one)) }
    }))
  }

  /** The subjects to read in this pass. */
  #chooseDue(names: ReadonlyArray<string>, changed: ReadonlySet<string> | null, isFinal: boolean): ReadonlySet<string> {
    const size = changed === null ? SWEEP_WITHOUT_LISTING : SWEEP_WITH_LISTING
    if (this.#sweepStart >= names.length) this.#sweepStart = 0
    const swept = isFinal && changed === null ? names : names.slice(this.#sweepStart, this.#sweepStart + size)
    this.#sweepStart += size
    // A rejected subject waits for its turn, because thousands may be rejected for one reason.
    const unfinished = names.filter((subject) => {
      const failure = this.#subjects.get(subject)?.failure
      return failure !== null && (isFinal || failure?.kind !== "rejected")
    })
    return new Set([...changed ?? [], ...swept, ...unfinished])
  }

  #syncSubject({ subject, targets }: SubjectRoute, isDue: boolean): Effect.Effect<SubjectState> {
    return Effect.gen({ self: this }, function*() {
      const { catalog, versions } = this.#context
      const state = this.#subjects.get(subject) ?? { failure: null, level: null, levelAtMs: -Infinity }
      this.#subjects.set(subject, state)
      if (!isDue && state.failure !== null) return state
      state.failure = yield* failureOf(Effect.gen(function*() {
        let rejection: RegistryError | null = null
        for (const original of isDue ? yield* catalog.read(subject) : catalog.cached(subject) ?? []) {
          for (const name of targets) {
            if (versions.isCopied(original, name)) continue
            // Writing may have overridden the level.
            Object.assign(state, { level: null, levelAtMs: -Infinity })
            const failure = yield* failureOf(versions.copyOne(original, name))
            if (failure !== null && failure.kind !== "rejected") return yield* failure
            rejection ??= failure
          }
        }
        if (rejection !== null) return yield* rejection
      }))
      return state
    })
  }

  /** Gives the target's subjects the level that is effective on the source. */
  #syncLevel(
    { subject, targets }: SubjectRoute,
    state: SubjectState,
    defaults: RegistryCall<readonly [string | null, string | null]>,
    isFinal: boolean
  ): RegistryCall<void> {
    return Effect.gen({ self: this }, function*() {
      const { catalog, source, target } = this.#context
      const nowMs = yield* Clock.currentTimeMillis
      if ((!isFinal && nowMs - state.levelAtMs < LEVEL_INTERVAL_MS) || !catalog.cached(subject)?.length) return
      const [sourceDefault, targetDefault] = yield* defaults
      const own = yield* source.compatibility(subject)
      const level = own ?? sourceDefault
      for (const name of level === null || level === state.level ? [] : targets) {
        const current = (yield* target.compatibility(name)) ?? (own === null ? targetDefault : null)
        if (current !== level) yield* target.setCompatibility(name, level as string)
      }
      Object.assign(state, { level, levelAtMs: nowMs })
    })
  }
}
