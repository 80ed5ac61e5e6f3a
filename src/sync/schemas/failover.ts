/** The steps of `promote` that concern schemas. Each returns its problems. */
import { Effect } from "effect"
import type { ResolvedConfig, ResolvedFlow } from "../../config/types.ts"
import { compilePatterns } from "../../config/pattern.ts"
import { copyFinally } from "./flowSchemas.ts"
import { MAX_CONCURRENT_REQUESTS } from "./http.ts"
import { catchPatternTimeout, type CopierOptions, openContext, openRegistry, trackTargets } from "./open.ts"
import type { Registry } from "./registry.ts"
import { splitSubject } from "./subjects.ts"
import { SchemaSync } from "./sync.ts"

type Problems = Effect.Effect<ReadonlyArray<string>>

/** `options.topics` lists all topics of the flow, because they determine the names of referenced subjects. */
export const copyRemainingSchemas = (
  config: ResolvedConfig,
  flow: ResolvedFlow,
  options: CopierOptions,
  isPromoted: (topic: string) => boolean
): Problems =>
  openContext(config, flow, options).pipe(
    Effect.flatMap((context) => copyFinally(new SchemaSync(context, isPromoted))),
    Effect.catch(({ message }) => Effect.succeed([message])),
    Effect.scoped
  )

/** Sets READWRITE on these subjects and on those that they reference, if they are in IMPORT mode. */
const release = Effect.fnUntraced(function*(registry: Registry, subjects: ReadonlyArray<string>) {
  const defaultMode = yield* registry.mode(null)
  const releaseOne = Effect.fnUntraced(function*(subject: string) {
    if (((yield* registry.mode(subject)) ?? defaultMode) === "IMPORT") yield* registry.setMode(subject, "READWRITE")
    const versions = yield* Effect.forEach(yield* registry.versions(subject), (n) => registry.version(subject, n))
    return versions.flatMap((version) => version?.references.map((reference) => reference.subject) ?? [])
  })
  const seen = new Set<string>()
  for (let next = new Set(subjects); next.size > 0; next = next.difference(seen)) {
    for (const subject of next) seen.add(subject)
    next = new Set((yield* Effect.forEach(next, releaseOne, { concurrency: MAX_CONCURRENT_REQUESTS })).flat())
  }
})

/** Lets producers register schemas for these topics on the target. It sends no request to the source. */
export const makeSubjectsWritable = (config: ResolvedConfig, flow: ResolvedFlow, options: CopierOptions): Problems =>
  Effect.gen(function*() {
    if (flow.schemas?.mode !== "preserve-ids") return []
    const registry = yield* openRegistry(config, flow.target)
    const topics = new Set([...trackTargets(options)().values()].flat())
    const listed = compilePatterns(flow.schemas.subjects ?? [])
    const isPromoted = (subject: string): boolean => {
      const split = splitSubject(subject)
      if (split !== null && topics.has(split.topic)) return true
      return split?.suffix !== "key" && split?.suffix !== "value" && listed?.test(subject) === true
    }
    yield* catchPatternTimeout(Effect.gen(function*() {
      const configs = yield* Effect.forEach(
        (yield* registry.aliases()).filter(isPromoted),
        (name) => registry.config(name)
      )
      const aliased = configs.flatMap((config) => config?.alias ?? [])
      yield* release(registry, [...(yield* registry.subjects()).filter(isPromoted), ...aliased])
    }))
    return []
  }).pipe(
    Effect.catch(({ message }) =>
      Effect.succeed([`subjects may still be in IMPORT mode, which rejects new schemas: ${message}; run promote again`])
    ),
    Effect.scoped
  )
