/** Builds the registry clients and the copier of a flow. */
import { Effect, Exit, Semaphore } from "effect"
import { compilePatterns } from "../../config/pattern.ts"
import { parseRegistryConnection } from "../../config/registrySettings.ts"
import type { SchemaSettings } from "../../config/schemaSettings.ts"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { PatternTimeout } from "../../util/boundedRegex.ts"
import { parsing } from "../../kafka/wire/settings.ts"
import { namingOf } from "../../topics/naming.ts"
import type { FlowClusters } from "../../flow/connect.ts"
import type { MirroredTopic } from "../../topics/selectTopics.ts"
import { listTargetNames } from "../../mirror/transforms/routed.ts"
import { SubjectCatalog } from "./catalog.ts"
import { makeRegistry } from "./client.ts"
import { type SchemaCopier, SchemasUnavailable } from "./copier.ts"
import { areEquivalent, type RegistryPair } from "./equivalence.ts"
import { readIssuedIds } from "./hiddenIds.ts"
import { MAX_CONCURRENT_REQUESTS, openTransport } from "./http.ts"
import { hasContext, type RegistryCall, type RegistryError, type SchemaVersion } from "./registry.ts"
import { makeSubjectRouter, type RouteSubject, type SubjectRoute, type TopicTargets } from "./subjects.ts"
import { type VersionCopier, makeVersionCopier } from "./versionCopier.ts"
import { makeImporter, makeRegistrar, reject, type VersionWriter } from "./writers.ts"

export interface CopierOptions {
  /** Must return the same array until the topics change. */
  readonly topics: () => ReadonlyArray<Pick<MirroredTopic, "otherTargets" | "source" | "target">>
  readonly clusters?: Pick<FlowClusters, "sourceId" | "targetId">
  /** Called for each version that is written to the target. */
  readonly onCopied?: () => void
}

/** What the copier, the periodic copy and `check` share. */
export interface SchemaContext extends RegistryPair {
  readonly settings: SchemaSettings
  /** The target has the originals, so what the first direction chose for its copies must not come back. */
  readonly isReverseFlow: boolean
  readonly mirrored: () => TopicTargets
  readonly route: RouteSubject
  readonly catalog: SubjectCatalog
  readonly writer: VersionWriter
  readonly versions: VersionCopier
}

export const openRegistry = Effect.fnUntraced(function*(config: ResolvedConfig, alias: string) {
  const name = `the schema registry of "${alias}"`
  const connection = yield* parsing(() => parseRegistryConnection(config.clusters.get(alias)?.settings ?? {})).pipe(
    Effect.mapError(({ message }) => new SchemasUnavailable({ what: `${name} has an invalid setting: ${message}` }))
  )
  return makeRegistry(name, yield* openTransport(name, connection), connection.loginFlaw)
})

/** The source topics of `options.topics`, each with the topics that its records are written to. */
export const trackTargets = ({ topics }: CopierOptions): () => TopicTargets => {
  let last: { readonly list: unknown; readonly targets: TopicTargets } | null = null
  return () => {
    const list = topics()
    if (last?.list !== list) {
      last = { list, targets: new Map(list.map((topic) => [topic.source, listTargetNames(topic)])) }
    }
    return last.targets
  }
}

export const openContext = Effect.fnUntraced(
  function*(config: ResolvedConfig, flow: ResolvedFlow, options: CopierOptions) {
    const settings = flow.schemas
    if (settings === null) return yield* new SchemasUnavailable({ what: `flow ${flow.name} has no schemas.mode` })
    const registries = {
      source: yield* openRegistry(config, flow.source),
      target: yield* openRegistry(config, flow.target)
    }
    const clusters = options.clusters ?? { sourceId: flow.source, targetId: flow.target }
    const mirrored = trackTargets(options)
    const naming = namingOf(config, { ...flow, topics: [".*"], topicsExclude: [] }, clusters)
    const parts = {
      ...registries,
      isReverseFlow: flow.reverses !== undefined,
      catalog: new SubjectCatalog(registries.source),
      route: makeSubjectRouter(settings, naming, mirrored),
      writer: settings.mode === "preserve-ids"
        ? makeImporter(registries)
        : makeRegistrar(registries, flow.reverses !== undefined)
    }
    const onCopy = () => Effect.sync(() => options.onCopied?.())
    const versions = makeVersionCopier({ ...parts, readOnly: false, onCopy })
    return { ...parts, settings, mirrored, versions } satisfies SchemaContext
  }
)

/** A pattern that times out is a configuration problem, not a bug. */
export const catchPatternTimeout = <A>(call: RegistryCall<A>): RegistryCall<A> =>
  Effect.catchDefect(call, (defect) => defect instanceof PatternTimeout ? reject(defect.message) : Effect.die(defect))

const toUnavailable = <A>(call: RegistryCall<A>): Effect.Effect<A, SchemasUnavailable> =>
  Effect.mapError(catchPatternTimeout(call), ({ what }) => new SchemasUnavailable({ what }))

/** Concurrent calls with the same key share one read, which starts after each of them. */
const coalesce = <A>(read: (key: string) => RegistryCall<A>): (key: string) => RegistryCall<A> => {
  const byKey = new Map<string, { readonly lock: Semaphore.Semaphore; next: { exit?: Exit.Exit<A, RegistryError> } }>()
  return (key) =>
    Effect.suspend(() => {
      const state = byKey.getOrInsertComputed(key, () => ({ lock: Semaphore.makeUnsafe(1), next: {} }))
      const round = state.next
      return state.lock.withPermit(Effect.suspend(() => {
        if (round.exit !== undefined) return round.exit
        state.next = {}
        return Effect.flatMap(Effect.exit(read(key)), (exit) => Exit.hasInterrupts(exit) ? exit : round.exit = exit)
      }))
    })
}

export const makeCopier = (context: SchemaContext): SchemaCopier => {
  const { catalog, route, settings, source, target, versions } = context
  const finder = makeVersionCopier({ ...context, readOnly: true, onCopy: () => Effect.void })

  const listSubjects = coalesce(source.subjects)
  const isUsableBy = (topic: string) => (one: SubjectRoute) => one.isSelected && (one.topic ?? topic) === topic
  const readTopicSubjects = (topic: string) =>
    listSubjects(settings.subjects === null ? `${topic}-` : "").pipe(
      Effect.map((all) => all.map(route).filter(isUsableBy(topic))),
      toUnavailable
    )
  const readContextSubjects = Effect.fnUntraced(function*(topic: string) {
    const inContexts = (yield* listSubjects("")).filter(hasContext)
    return inContexts.map((subject) => ({ ...route(subject.replace(/^:.*?:/, "")), subject }))
      .filter((one) => one.topic === topic)
  }, toUnavailable)
  const [excluded, always, never] = [settings.subjectsExclude, settings.ids?.always, settings.ids?.never]
    .map((patterns = []) => compilePatterns(patterns))

  const readSubject = coalesce((subject) => catalog.read(subject))
  const readVersion = Effect.fnUntraced(function*(subject: string, id: number) {
    const hasId = (one: SchemaVersion) => one.id === id
    return catalog.cached(subject)?.findLast(hasId) ?? (yield* readSubject(subject)).findLast(hasId)
  })

  /**
   * The source subjects that have the id: the topic's own first, then selected ones. A registry's list for an id can omit a
   * subject, so the topic's own are judged by their versions.
   */
  const listRoutes = Effect.fnUntraced(function*(id: number, topic: string) {
    const listOwn = (subjects: ReadonlyArray<string>) =>
      Effect.filter(
        subjects.map(route).filter((one) => one.topic === topic),
        ({ subject }) => Effect.map(readVersion(subject, id), (found) => found !== undefined),
        { concurrency: MAX_CONCURRENT_REQUESTS }
      )
    const listed = yield* source.subjectsOfId(id)
    const confirmed = yield* listOwn(listed)
    const own = confirmed.length > 0 ? confirmed : yield* listOwn(yield* listSubjects(`${topic}-`))
    // Of the topic's own, only one that has the same schema under another id is left.
    const others = listed.filter((name) => !own.some(({ subject }) => subject === name)).map(route)
    return [...own, ...others.sort((a, b) => Number(b.isSelected) - Number(a.isSelected))]
  })

  const describeId = Effect.fnUntraced(function*(id: number, topic: string) {
    const definition = yield* source.schemaById(id)
    if (definition === null) return null
    const routes = yield* listRoutes(id, topic)
    const isExcluded = routes.length > 0 && routes.every(({ subject }) => excluded?.test(subject))
    return { definition, isExcluded, subjects: routes.filter(isUsableBy(topic)) }
  }, toUnavailable)

  /** The subject's version with this id, or else with the same schema under another id. */
  const readOriginal = Effect.fnUntraced(function*(subject: string, id: number) {
    const exact = yield* readVersion(subject, id)
    if (exact !== undefined) return exact
    const definition = yield* source.schemaById(id)
    const twin = definition && (yield* source.lookUp(subject, definition))
    return twin === null ? undefined : yield* readVersion(subject, twin.id)
  })

  const copyId = Effect.fnUntraced(function*(id: number, topic: string) {
    for (const { isSelected, subject, targets } of yield* listRoutes(id, topic)) {
      const original = yield* readOriginal(subject, id)
      if (original === undefined) continue
      const copy = yield* versions.copy(original, targets[0])
      // No pass reads a subject that is not selected.
      if (original.isDeleted && !isSelected) {
        yield* Effect.catch(versions.copyDeletions(subject, targets[0]), ({ message }) => Effect.logWarning(message))
      }
      return copy
    }
    if ((yield* source.schemaById(id)) === null) return null
    return yield* reject(
      `${source.name} has id ${id}, but lists no subject for it; check the permissions to read subjects`
    )
  }, toUnavailable)

  const findId = Effect.fnUntraced(function*(id: number, topic: string) {
    for (const { subject, targets } of yield* listRoutes(id, topic)) {
      const original = yield* readOriginal(subject, id)
      const found = original === undefined ? null : yield* finder.copy(original, targets[0])
      if (found !== null) return found
    }
    return null
  }, toUnavailable)

  const isEquivalent = Effect.fnUntraced(function*(sourceId: number, id: number) {
    const [ours, theirs] = [yield* source.schemaById(sourceId), yield* target.schemaById(id)]
    return ours !== null && theirs !== null && (yield* areEquivalent(context, ours, { ...theirs, id }))
  }, toUnavailable)

  const findRule = (name: string) => never?.test(name) ? "never" : always?.test(name) ? "always" : undefined
  return {
    source,
    target,
    readTopicSubjects,
    readContextSubjects,
    readIssuedIds: Effect.flatMap(
      listSubjects(""),
      (all) => readIssuedIds(source, all.filter((one) => !hasContext(one)))
    ),
    describeId,
    findRule,
    copyId,
    findId,
    isEquivalent
  }
}

export const openCopier = (config: ResolvedConfig, flow: ResolvedFlow, options: CopierOptions) =>
  Effect.map(openContext(config, flow, options), makeCopier)
