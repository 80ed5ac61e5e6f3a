/**
 * Gives a target subject the config that is effective on the source.
 *
 * In Confluent's registry, a subject's config replaces the global one as a whole. So a write also repeats the target's
 * settings that the source has no value for, which it would otherwise hide.
 */
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import type { RegistryPair } from "./equivalence.ts"
import type { Registry, RegistryCall, SubjectConfig } from "./registry.ts"
import type { SubjectRoute } from "./subjects.ts"

/** The global configs. */
export type DefaultConfigs = Readonly<Record<keyof RegistryPair, SubjectConfig>>

const listFields = (config: SubjectConfig) => Object.keys(config) as Array<keyof SubjectConfig>

/** The fields of `wanted` that `actual` lacks. False, null and an empty name all mean that a field is not set. */
const listDifferences = (actual: SubjectConfig, wanted: SubjectConfig) =>
  listFields(wanted).filter((field) => !isDeepStrictEqual(actual[field] || null, wanted[field] || null))

const pick = (config: SubjectConfig, fields: ReadonlyArray<keyof SubjectConfig>): SubjectConfig =>
  Object.fromEntries(fields.map((field) => [field, config[field]]))

/** Values that unset these fields. Older versions of Confluent's registry ignore a null. */
const unset = (config: SubjectConfig): SubjectConfig =>
  Object.fromEntries(
    listFields(config).map((field) => [field, config[field] === true ? false : field === "alias" ? "" : null])
  )

/** Redpanda rejects every field but the compatibility level, which it then gets alone. Karapace ignores the others. */
const writeConfig = (target: Registry, subject: string, config: SubjectConfig): RegistryCall<void> =>
  Effect.catchIf(
    target.setConfig(subject, config),
    ({ kind }) => kind === "rejected" && listFields(config).length > 1,
    () => target.setConfig(subject, pick(config, ["compatibility"]))
  )

export interface ConfigCopy {
  readonly route: SubjectRoute
  readonly defaults: DefaultConfigs
  /** The target subject that the copy is an alias of. */
  readonly alias: string | undefined
  readonly isAllowed: () => boolean
}

export const makeConfigCopier = (
  { isReverseFlow, source, target }: RegistryPair & { readonly isReverseFlow: boolean }
) => {
  /** By source subject. A config that is changed on the target stays until the source's changes. */
  const copied = new Map<string, SubjectConfig>()
  const outdated = new Set<string>()
  const reported = new Set<string>()

  /** A subject that is only referenced has no config unless it has its own. */
  const readWanted = Effect.fnUntraced(function*({ alias, defaults, route: { isSelected, subject } }: ConfigCopy) {
    const isOwn = (yield* source.config(subject)) !== null
    const effective = isOwn ? yield* source.config(subject, "effective") : isSelected ? defaults.source : null
    const { alias: _, ...config } = effective ?? {}
    // What the copies have inherited from their registry must not come back to the originals.
    const fields = isReverseFlow ? listDifferences(defaults.source, config) : listFields(config)
    const wanted: SubjectConfig = {
      ...pick(config, config.compatibility === undefined ? fields : ["compatibility", ...fields]),
      ...alias === undefined ? {} : { alias }
    }
    return { wanted, isOwn }
  })

  const reportUnsupported = Effect.fnUntraced(function*(subject: string, config: SubjectConfig) {
    if (listFields(config).length <= 1) return
    const fields = listDifferences((yield* target.config(subject, "effective")) ?? {}, config).join(", ")
    if (fields === "" || reported.has(fields)) return
    reported.add(fields)
    yield* Effect.logWarning(
      `${target.name} does not accept ${fields} in the config of ${subject}, and perhaps of other subjects; ` +
        "test the producers that rely on that against the target before they move"
    )
  })

  const copy = Effect.fnUntraced(function*(request: ConfigCopy) {
    const { defaults, isAllowed, route: { isSelected, subject, targets } } = request
    const { isOwn, wanted } = yield* readWanted(request)
    const previous = copied.get(subject) ?? {}
    if (isDeepStrictEqual(wanted, previous) && !outdated.has(subject)) return
    const removed = listFields(previous).filter((field) => !(field in wanted))
    const changes = {
      ...unset(pick(previous, removed)),
      ...pick(defaults.target, removed.filter((field) => field in defaults.target)),
      ...wanted
    }
    for (const name of listFields(changes).length === 0 ? [] : targets.slice(0, isSelected ? undefined : 1)) {
      const isInherited = (yield* target.config(name)) === null
      const current = isInherited ? defaults.target : (yield* target.config(name, "effective")) ?? {}
      // The config of an original subject may hide the global settings on purpose.
      const next = { ...isReverseFlow ? {} : defaults.target, ...current, ...changes }
      const needsOwn = isOwn && isInherited && !isReverseFlow
      if (!isAllowed()) return
      if (!needsOwn && listDifferences(current, next).length === 0) continue
      yield* writeConfig(target, name, next)
      yield* reportUnsupported(name, next)
    }
    copied.set(subject, wanted)
    outdated.delete(subject)
  })

  /** Makes the next copy compare with the target again, because writing a version may override the level. */
  const invalidate = (subject: string): void => void outdated.add(subject)

  return { copy, invalidate }
}
