/**
 * In Confluent's registry, a subject's config can make it an alias, so that requests for it go to another subject. An alias
 * is not among the listed subjects. Its copy is an alias of that subject's copy, which must therefore exist too.
 */
import { Clock, Effect } from "effect"
import { compilePatterns } from "../../config/pattern.ts"
import type { SchemaContext } from "./open.ts"
import { hasContext } from "./registry.ts"
import type { SubjectRoute } from "./subjects.ts"

/** The listing has the latest schema of every subject, so it is requested rarely. */
const LISTING_INTERVAL_MS = 600_000

export interface SubjectAlias {
  readonly route: SubjectRoute
  /** The subject that it points to, if necessary selected on behalf of the alias's topic. Null if it is no longer an alias. */
  readonly to: SubjectRoute | null
}

/** Returns a function that reads the selected aliases. `isFinal`: finds a new one at once. */
export const makeAliasReader = ({ route, settings, source }: SchemaContext) => {
  const excluded = compilePatterns(settings.subjectsExclude)
  const names = new Set<string>()
  let listedAtMs = -Infinity

  return Effect.fnUntraced(function*(isFinal: boolean) {
    const wallMs = yield* Clock.currentTimeMillis
    if (isFinal || wallMs - listedAtMs >= LISTING_INTERVAL_MS) {
      listedAtMs = wallMs
      for (const name of yield* source.aliases()) names.add(name)
    }
    const aliases: Array<SubjectAlias> = []
    for (const one of [...names].map(route).filter(({ isSelected }) => isSelected)) {
      const name = (yield* source.config(one.subject))?.alias
      if (name === undefined) aliases.push({ route: one, to: null })
      else if (!hasContext(name) && excluded?.test(name) !== true) {
        const to = route(name)
        aliases.push({ route: one, to: to.isSelected ? to : { ...to, topic: one.topic, isSelected: true } })
      }
    }
    return aliases
  })
}
