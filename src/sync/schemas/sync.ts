/**
 * One pass of the periodic copy: finds new versions of the selected subjects, copies them, their configs and their aliases,
 * and records which topics have all their schemas on the target.
 */
import { Clock, Effect, Semaphore } from "effect"
import { pluralize } from "../../util/plural.ts"
import { MAX_CONCURRENT_REQUESTS, RequestDelay } from "./http.ts"
import { catchPatternTimeout, type SchemaContext } from "./open.ts"
import { type Registry, type RegistryCall, RegistryError, type SchemaVersion } from "./registry.ts"
import { makeAliasReader, type SubjectAlias } from "./aliases.ts"
import { type DefaultConfigs, makeConfigCopier } from "./subjectConfigs.ts"
import type { SubjectRoute } from "./subjects.ts"
import type { SubjectCatalog } from "./catalog.ts"

// Finds the selected subjects whose latest version has changed, with a bounded number of small requests.

const GROUPS_PER_POLL = 4
const MAX_NEW_IDS = 10

/** Selected subjects that one request reads. `count` includes the other subjects with that prefix. */
interface SubjectGroup {
  readonly prefix: string
  readonly subjects: ReadonlyArray<string>
  readonly count: number
}

/** Covers `subjects` with prefixes that match at least as many of them as of the other subjects in `all`. */
const groupByPrefix = (subjects: ReadonlyArray<string>, all: ReadonlyArray<string>, from = 0): Array<SubjectGroup> => {
  const [first = ""] = subjects
  if (subjects.length < 2) return subjects.map((prefix) => ({ prefix, subjects, count: 1 }))
  let length = from
  while (length < first.length && subjects.every((subject) => subject[length] === first[length])) length++
  const prefix = first.slice(0, length)
  const matching = all.filter((subject) => subject.startsWith(prefix))
  if (matching.length <= 2 * subjects.length) return [{ prefix, subjects, count: matching.length }]
  const branches = Map.groupBy(subjects, (subject) => subject[length])
  return [...branches.values()].flatMap((some) => groupByPrefix(some, matching, length + 1))
}

const makeWatcher = (source: Registry, catalog: SubjectCatalog) => {
  /** The last difference that each subject showed, so that a wrong listing causes only one read. */
  const differences = new Map<string, string>()
  let canList = true
  let round = 0
  let maxId: number | null = null

  const pollGroup = Effect.fnUntraced(function*({ count, prefix, subjects }: SubjectGroup) {
    const listing = subjects.length > 1
      ? yield* Effect.orElseSucceed(source.latestVersions(prefix, count), () => null)
      : [yield* source.version(prefix, "latest")]
    canList &&= listing !== null
    const found = new Map(listing?.map((one) => [one?.subject, one?.id]))
    return listing === null ? [] : subjects.filter((subject) => {
      const cached = catalog.cached(subject)?.findLast(({ isDeleted }) => !isDeleted)?.id
      const [before, now] = [differences.get(subject), `${cached} ${found.get(subject)}`]
      differences.set(subject, now)
      return found.get(subject) !== cached && now !== before
    })
  })

  /** A new schema gets the next id, so this finds it before its group's turn. */
  const pollNewIds = Effect.fnUntraced(function*(subjects: ReadonlyArray<string>) {
    const known = subjects.values().flatMap((subject) => catalog.cached(subject) ?? []).next().value
    const now = known === undefined ? null : yield* source.maxId(known.id)
    const count = now === null ? 0 : Math.min(MAX_NEW_IDS, now - (maxId ?? known?.id ?? now))
    const names = yield* Effect.forEach(
      Array.from({ length: count }, (_, n) => Number(now) - n),
      (id) => source.versionsOfId(id)
    )
    maxId = now
    return names.flat().map(({ subject }) => subject)
  })

  /** A failed poll finds nothing: one unreadable subject must not stop the others, and each is also read in turn. */
  return Effect.fnUntraced(function*(subjects: ReadonlyArray<string>, all: ReadonlyArray<string>) {
    // A listing that has failed is tried again now and then.
    canList ||= round % 100 === 0
    const groups = canList ? groupByPrefix(subjects, all) : subjects.flatMap((one) => groupByPrefix([one], all))
    const start = round++ % Math.ceil(groups.length / GROUPS_PER_POLL) * GROUPS_PER_POLL
    const polls: Array<RegistryCall<ReadonlyArray<string>>> = groups.slice(start, start + GROUPS_PER_POLL).map(
      pollGroup
    )
    if (groups.length > GROUPS_PER_POLL) polls.push(pollNewIds(subjects))
    return (yield* Effect.forEach(polls, (poll) => Effect.orElseSucceed(poll, () => []))).flat()
  })
}

/** Between the requests that poll, to both registries together. Requests that copy do not wait. */
export const POLL_GAP_MS = 550
/** How often the target's subjects, the global configs and the aliases are read while polling. */
const SLOW_INTERVAL_MS = 60_000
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
  /** The source's versions when they were last copied, and when their deletions were. */
  copied: string
  deletionsCopied: string
  /** Why the deletions could not be copied. */
  warning: string | null
}

const summarize = (versions: ReadonlyArray<SchemaVersion>): string =>
  versions.map(({ id, isDeleted, version }) => `${version} ${id} ${isDeleted}`).join()

const failureOf = (call: RegistryCall<unknown>): Effect.Effect<RegistryError | null> =>
  Effect.match(call, { onSuccess: () => null, onFailure: (error) => error })

/** Passes run in background fibers, which a defect would end unnoticed. */
const toInternalError = (defect: unknown): RegistryCall<never> =>
  Effect.fail(new RegistryError({ kind: "unavailable", status: 0, what: `internal error: ${String(defect)}` }))

export class SchemaSync {
  readonly #context: SchemaContext
  readonly #isActive: (topic: string) => boolean
  readonly #lock = Semaphore.makeUnsafe(1)
  readonly #subjects = new Map<string, SubjectState>()
  readonly #topics = new Map<string, { readonly hasSubjects: boolean; readonly failure: RegistryError | null }>()
  readonly #findChanged: ReturnType<typeof makeWatcher>
  readonly #readAliases: ReturnType<typeof makeAliasReader>
  readonly #configs: ReturnType<typeof makeConfigCopier>
  readonly #gapMs: number
  #round = 0
  #slowAtMs = -Infinity
  #defaults: DefaultConfigs | null = null
  #aliases: ReadonlyArray<SubjectAlias> = []
  #hasRecovered = false
  #isFinalWaiting = false

  /** The subjects of a topic that is not active are left alone. */
  constructor(context: SchemaContext, isActive: (topic: string) => boolean, gapMs = 0) {
    this.#context = context
    this.#isActive = isActive
    this.#gapMs = gapMs
    this.#findChanged = makeWatcher(context.source, context.catalog)
    this.#readAliases = makeAliasReader(context)
    this.#configs = makeConfigCopier(context)
  }

  get topics(): ReadonlyArray<string> {
    return [...this.#context.mirrored().keys()].filter(this.#isActive)
  }

  /** Spreads the requests of a sequential effect, unless a job or a new topic waits for the pass. */
  readonly #spread = Effect.provideService(
    RequestDelay,
    Effect.suspend(() =>
      this.#isFinalWaiting || this.topics.some((one) => !this.#topics.has(one))
        ? Effect.void
        : Effect.sleep(this.#gapMs)
    )
  )

  /** Why the target lacks schemas of the topic; null if it has them all; undefined before the topic's first pass. */
  failureOf(topic: string): RegistryError | null | undefined {
    return this.#topics.get(topic)?.failure
  }

  /** `isFinal`: finds every change, however many requests that takes. */
  pass(isFinal: boolean): Effect.Effect<SyncResult> {
    const announce = Effect.sync(() => this.#isFinalWaiting ||= isFinal)
    return Effect.andThen(
      announce,
      this.#lock.withPermit(Effect.suspend(() => {
        const { topics } = this
        if (topics.length === 0) return Effect.succeed({ failures: [], warnings: [] })
        const pass = Effect.catchDefect(catchPatternTimeout(this.#pass(topics, isFinal)), toInternalError)
        return Effect.catch(pass, (failure) => {
          for (const topic of topics) {
            if (this.#topics.get(topic)?.hasSubjects !== false) this.#topics.set(topic, { hasSubjects: true, failure })
          }
          return Effect.succeed({ failures: [failure], warnings: [] })
        })
      }))
    ).pipe(Effect.ensuring(Effect.sync(() => this.#isFinalWaiting &&= !isFinal)))
  }

  #pass(topics: ReadonlyArray<string>, isFinal: boolean): RegistryCall<SyncResult> {
    return Effect.scoped(Effect.gen({ self: this }, function*() {
      const { source, target, versions } = this.#context
      const all = yield* this.#spread(source.subjects())
      const warnings = new Set<string>()
      const warn = ({ message }: RegistryError) => Effect.sync(() => void warnings.add(message))
      const wallMs = yield* Clock.currentTimeMillis
      const isThorough = isFinal || this.#gapMs === 0 || wallMs - this.#slowAtMs >= SLOW_INTERVAL_MS
      if (isThorough && all.length > 0) {
        this.#slowAtMs = wallMs
        this.#defaults = null
        yield* Effect.catch(
          Effect.map(this.#spread(this.#readAliases(isFinal)), (found) => this.#aliases = found),
          warn
        )
      }
      const routes = this.#selectRoutes(all)
      const names = routes.map(({ subject }) => subject)
      const known = names.filter((subject) => this.#stateOf(subject).failure === null)
      const due = new Set(isFinal ? names : yield* this.#spread(this.#findChanged(known, all)))
      if (isThorough && routes.length > 0) {
        yield* Effect.catch(
          Effect.map(this.#spread(target.subjects()), (found) => versions.retain(new Set(found))),
          warn
        )
      }
      const work = routes.filter((one) => due.has(one.subject) || this.#isUnfinished(one))
      this.#hasRecovered = false
      // An idle pass rereads one subject, for changes that its latest version does not show. One that was rejected has priority.
      const failed = routes.filter(({ subject }) => this.#stateOf(subject).failure)
      const waiting = failed.length > 0 && this.#round % 2 === 0 ? failed : routes
      const next = waiting[Math.floor(this.#round++ / (failed.length > 0 ? 2 : 1)) % waiting.length]
      const isIdle = work.length === 0
      if (next !== undefined && isIdle) work.push(next)
      const spreadIfIdle = <A, E>(call: Effect.Effect<A, E>) => isIdle ? this.#spread(call) : call
      const defaults = yield* Effect.cached(Effect.gen({ self: this }, function*() {
        return this.#defaults ??= {
          source: (yield* source.config(null)) ?? {},
          target: (yield* target.config(null)) ?? {}
        }
      }))
      const copyConfig = (route: SubjectRoute, alias?: string) =>
        Effect.flatMap(
          defaults,
          (found) => this.#configs.copy({ route, defaults: found, alias, isAllowed: () => this.#mayWrite(route.topic) })
        ).pipe(Effect.catch(warn))
      const syncConfig = (one: SubjectRoute) => this.#hasVersions(one) ? copyConfig(one) : Effect.void
      // A former alias loses its config first, or its new versions would go to the other subject.
      for (const { route, to } of isThorough ? this.#aliases : []) {
        if (to === null) yield* this.#spread(copyConfig(route))
      }

      let done = 0
      const logProgress = () => Effect.logInfo(`copying schemas: ${done} of ${pluralize(work.length, "subject")}`)
      if (!isIdle) {
        yield* Effect.suspend(logProgress).pipe(Effect.delay(PROGRESS_INTERVAL), Effect.forever, Effect.forkScoped)
      }
      const syncAll = (some: ReadonlyArray<SubjectRoute> = []) =>
        Effect.forEach(some, (one) =>
          spreadIfIdle(Effect.gen({ self: this }, function*() {
            const state = this.#stateOf(one.subject)
            const failure = yield* failureOf(this.#copyVersions(one))
            if (state.failure && failure === null) this.#hasRecovered = true
            state.failure = failure
            if (failure === null) yield* syncConfig(one)
            done++
          })), CONCURRENT)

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
      yield* spreadIfIdle(
        Effect.forEach(this.#listReferenced(work), (one) => syncConfig(one), isIdle ? undefined : CONCURRENT)
      )
      for (const { route, to } of isThorough ? this.#aliases : []) {
        if (to === null || this.#stateOf(to.subject).failure !== null) continue
        yield* spreadIfIdle(copyConfig(route, to.targets[0]))
      }
      // Last, because a registry may reject a reference to a deleted version.
      yield* Effect.forEach(work, (one) => spreadIfIdle(this.#copyDeletions(one)), CONCURRENT)
      for (const { subject } of routes) {
        const { warning } = this.#stateOf(subject)
        if (warning !== null) warnings.add(warning)
      }

      const failures = new Map(this.#listFailures(routes).map((failure) => [failure.message, failure]))
      return { failures: [...failures.values()], warnings: [...warnings].filter((one) => !failures.has(one)) }
    }))
  }

  /** The selected subjects. An alias is replaced by the subject that it points to. */
  #selectRoutes(all: ReadonlyArray<string>): ReadonlyArray<SubjectRoute> {
    const isWanted = ({ isSelected, topic }: SubjectRoute) => isSelected && this.#mayWrite(topic)
    const routes = new Map(all.map(this.#context.route).filter(isWanted).map((one) => [one.subject, one]))
    for (const { route, to } of this.#aliases) {
      if (to === null) continue
      routes.delete(route.subject)
      if (isWanted(to) && !routes.has(to.subject)) routes.set(to.subject, to)
    }
    return [...routes.values()]
  }

  #hasVersions({ subject }: SubjectRoute): boolean {
    return Boolean(this.#context.catalog.cached(subject)?.length)
  }

  /** A pass takes seconds, so this is asked again before each write. */
  #mayWrite(topic: string | null): boolean {
    return topic === null || this.#isActive(topic)
  }

  #stateOf(subject: string): SubjectState {
    const state = this.#subjects.get(subject) ??
      { failure: undefined, copied: "", deletionsCopied: "", warning: null }
    this.#subjects.set(subject, state)
    return state
  }

  #listFailures(routes: ReadonlyArray<SubjectRoute> = []): ReadonlyArray<RegistryError> {
    return routes.flatMap(({ subject }) => this.#subjects.get(subject)?.failure ?? [])
  }

  /**
   * True before the first copy, or if the target has lost the subject or a lane has read a new version since. A rejected
   * subject waits for its turn or for another's recovery, because thousands may be rejected for one reason.
   */
  #isUnfinished({ subject, targets }: SubjectRoute): boolean {
    const { catalog, versions } = this.#context
    const { copied, failure } = this.#stateOf(subject)
    if (failure !== null) return failure === undefined || failure.kind === "unavailable" || this.#hasRecovered
    const originals = catalog.cached(subject) ?? []
    return summarize(originals) !== copied || originals.some((one) => targets.some((to) => !versions.isCopied(one, to)))
  }

  #copyDeletions({ subject, targets, topic }: SubjectRoute): Effect.Effect<void> {
    return Effect.gen({ self: this }, function*() {
      const state = this.#stateOf(subject)
      if (state.deletionsCopied === state.copied) return
      const copyTo = (name: string) => this.#context.versions.copyDeletions(subject, name, () => this.#mayWrite(topic))
      const failure = yield* failureOf(Effect.forEach(targets, copyTo))
      state.warning = failure && `could not copy the deletions of ${subject}: ${failure.message}`
      if (failure === null && this.#mayWrite(topic)) state.deletionsCopied = state.copied
    })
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

  /**
   * translate-ids continues after a rejected version, and then fails. preserve-ids stops there: the topic is blocked anyway,
   * and a switch to translate-ids would register that version after the later ones.
   */
  #copyVersions({ subject, targets, topic }: SubjectRoute): RegistryCall<void> {
    return Effect.gen({ self: this }, function*() {
      const { catalog, settings, versions } = this.#context
      let rejection: RegistryError | null = null
      const state = this.#stateOf(subject)
      const originals = yield* catalog.read(subject)
      // Writing a version may override the level. A lane may have written a new one already.
      if (summarize(originals) !== state.copied) this.#configs.invalidate(subject)
      state.copied = summarize(originals)
      for (const original of originals) {
        for (const name of targets) {
          if (versions.isCopied(original, name) || !this.#mayWrite(topic)) continue
          this.#configs.invalidate(subject)
          state.deletionsCopied = ""
          const copy = failureOf(versions.copyOne(original, name))
          // Only a repeated attempt waits like a poll.
          const failure = yield* state.failure ? copy : Effect.provideService(copy, RequestDelay, Effect.void)
          if (failure === null) continue
          if (failure.kind !== "rejected" || settings.mode === "preserve-ids") return yield* failure
          rejection ??= failure
        }
      }
      if (rejection !== null) return yield* rejection
    })
  }
}
