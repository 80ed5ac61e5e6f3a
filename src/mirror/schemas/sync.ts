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
  /** Undefined before the first copy. */
  failure: RegistryError | null | undefined
  /** The source's level when it was last copied. A level that is changed on the target stays until this one changes. */
  level: string | null
  levelAtMs: number
  /** How many versions the source had when they were last copied. */
  versionCount: number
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
      const work = routes.filter((one) => due.has(one.subject) || this.#hasUncopied(one))
      const defaults = yield* Effect.cached(Effect.all([source.compatibility(null), target.compatibility(null)]))
      const syncLevel = (one: SubjectRoute) => Effect.catch(this.#syncLevel(one, defaults, isFinal), warn)

      let done = 0
      yield* Effect.suspend(() => Effect.logInfo(`copying schemas: ${done} of ${pluralize(work.length, "subject")}`))
        .pipe(Effect.delay(PROGRESS_INTERVAL), Effect.forever, Effect.forkScoped)
      const syncAll = (some: ReadonlyArray<SubjectRoute> = []) =>
        Effect.forEach(some, (one) =>
          Effect.gen({ self: this }, function*() {
            const failure = this.#stateOf(one.subject).failure = yield* failureOf(this.#copyVersions(one))
            if (failure === null) yield* syncLevel(one)
            done++
          }), CONCURRENT)

      const byTopic = Map.groupBy(routes, ({ topic }) => topic)
      const workByTopic = Map.groupBy(work, ({ topic }) => topic)
      // Any topic may use a shared subject. Each topic is released as soon as its own subjects are done.
      yield* syncAll(workByTopic.get(null))
      const [sharedFailure = null] = this.#listFailures(byTopic.get(null))
      const release = (topic: string): void =>
        void this.#topics.set(topic, {
          hasSubjects: byTopic.has(topic) || byTopic.has(null),
          failure: this.#listFailures(byTopic.get(topic))[0] ?? sharedFailure
        })
      for (const topic of topics) if (!workByTopic.has(topic)) release(topic)
      yield* Effect.forEach(
        workByTopic,
        ([topic, some]) => topic === null ? Effect.void : Effect.map(syncAll(some), () => release(topic)),
        CONCURRENT
      )
      yield* Effect.forEach(this.#listReferenced(work), syncLevel, CONCURRENT)

      const failures = new Map(this.#listFailures(routes).map((failure) => [failure.message, failure]))
      return { failures: [...failures.values()], warnings: [...warnings].filter((one) => !failures.has(one)) }
    }))
  }

  #stateOf(subject: string): SubjectState {
    const state = this.#subjects.get(subject) ??
      { failure: undefined, level: null, levelAtMs: -Infinity, versionCount: 0 }
    this.#subjects.set(subject, state)
    return state
  }

  #listFailures(routes: ReadonlyArray<SubjectRoute> = []): ReadonlyArray<RegistryError> {
    return routes.flatMap(({ subject }) => this.#subjects.get(subject)?.failure ?? [])
  }

  /** True if the target has lost a subject, or a lane has read a new version, since the subject's last copy. */
  #hasUncopied({ subject, targets }: SubjectRoute): boolean {
    const { catalog, versions } = this.#context
    return this.#subjects.get(subject)?.failure === null &&
      (catalog.cached(subject) ?? []).some((original) => targets.some((name) => !versions.isCopied(original, name)))
  }

  /** The subjects that were copied only because these reference them. */
  #listReferenced(routes: ReadonlyArray<SubjectRoute>): ReadonlyArray<SubjectRoute> {
    const { catalog, route } = this.#context
    const names = new Set(routes.map(({ subject }) => subject).filter((name) => this.#stateOf(name).failure === null))
    // Iterating over a set also visits what is added meanwhile.
    for (const name of names) {
      for (const { subject } of (catalog.cached(name) ?? []).flatMap(({ references }) => references)) names.add(subject)
    }
    return [...names].map(route).filter(({ isSelected }) => !isSelected)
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

  /**
   * translate-ids continues after a rejected version, and then fails. preserve-ids stops there: the topic is blocked anyway,
   * and a switch to translate-ids would register that version after the later ones.
   */
  #copyVersions({ subject, targets }: SubjectRoute): RegistryCall<void> {
    return Effect.gen({ self: this }, function*() {
      const { catalog, settings, versions } = this.#context
      let rejection: RegistryError | null = null
      const state = this.#stateOf(subject)
      // Writing a version may override the level. A lane may have written a new one already.
      const resetLevel = () => Object.assign(state, { level: null, levelAtMs: -Infinity })
      const originals = yield* catalog.read(subject)
      if (originals.length !== state.versionCount) resetLevel()
      state.versionCount = originals.length
      for (const original of originals) {
        for (const name of targets) {
          if (versions.isCopied(original, name)) continue
          resetLevel()
          const failure = yield* failureOf(versions.copyOne(original, name))
          if (failure === null) continue
          if (failure.kind !== "rejected" || settings.mode === "preserve-ids") return yield* failure
          rejection ??= failure
        }
      }
      if (rejection !== null) return yield* rejection
    })
  }

  /** Gives the target's subjects the level that is effective on the source; to a referenced one, only its own. */
  #syncLevel(
    { isSelected, subject, targets }: SubjectRoute,
    defaults: RegistryCall<readonly [string | null, string | null]>,
    isFinal: boolean
  ): RegistryCall<void> {
    return Effect.gen({ self: this }, function*() {
      const { catalog, source, target } = this.#context
      const state = this.#stateOf(subject)
      const nowMs = yield* Clock.currentTimeMillis
      if ((!isFinal && nowMs - state.levelAtMs < LEVEL_INTERVAL_MS) || !catalog.cached(subject)?.length) return
      const [sourceDefault, targetDefault] = yield* defaults
      const own = yield* source.compatibility(subject)
      const level = own ?? (isSelected ? sourceDefault : null)
      for (const name of level === null || level === state.level ? [] : targets.slice(0, isSelected ? undefined : 1)) {
        const current = (yield* target.compatibility(name)) ?? (own === null ? targetDefault : null)
        if (current !== level) yield* target.setCompatibility(name, level as string)
      }
      Object.assign(state, { level, levelAtMs: nowMs })
    })
  }
}
