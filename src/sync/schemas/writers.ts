/** Writes one version to the target, in either mode. Several processes may write the same version at the same time. */
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import { SubjectCatalog } from "./catalog.ts"
import type { TargetId } from "./copier.ts"
import { areEquivalent, type RegistryPair } from "./equivalence.ts"
import {
  type Registry,
  type RegistryCall,
  RegistryError,
  type SchemaDefinition,
  type SchemaVersion
} from "./registry.ts"

export interface TargetVersion extends TargetId {
  readonly version: number
}

export interface VersionCopy {
  readonly original: SchemaVersion
  /** The subject on the target. */
  readonly subject: string
  /** The original with the target's references. In a read-only copy, those that the target lacks are left out. */
  readonly definition: SchemaDefinition
}

export interface VersionWriter {
  /** The target's copy, or null if it has none. Fails if one cannot be written. Changes nothing. */
  readonly find: (copy: VersionCopy) => RegistryCall<TargetVersion | null>
  /** Fails if the mode of the target's subject prevents writing. Changes nothing. */
  readonly assertWritable: (subject: string) => RegistryCall<unknown>
  readonly write: (copy: VersionCopy) => RegistryCall<TargetVersion>
}

export const reject = (what: string) => Effect.fail(new RegistryError({ kind: "rejected", status: 0, what }))

const USE_TRANSLATION = "set schemas.mode: translate-ids, then run verify"

export const toTargetVersion = ({ guid, id, version }: TargetVersion): TargetVersion =>
  guid === undefined ? { id, version } : { id, version, guid }

/** The subject's effective mode, or null if the registry has no modes. Fails if it is read-only. */
const readWritableMode = Effect.fnUntraced(function*(target: Registry, subject: string) {
  const own = yield* target.mode(subject)
  const mode = own ?? (yield* target.mode(null))
  if (mode?.startsWith("READONLY")) {
    const what = own === null ? target.name : `subject ${subject} in ${target.name}`
    return yield* reject(`${what} is in ${mode} mode; change the mode to let onceover copy schemas`)
  }
  return { mode, isOwn: own !== null }
})

export const makeImporter = (registries: RegistryPair): VersionWriter => {
  const { target } = registries
  const noImportMode = (detail = "") =>
    reject(`${target.name} does not allow IMPORT mode, which preserve-ids needs${detail}; ${USE_TRANSLATION}`)
  const idConflict = ({ id, subject, version }: SchemaVersion) =>
    reject(`id ${id} (version ${version} of ${subject}) means another schema in ${target.name}; ${USE_TRANSLATION}`)

  const assertWritable = (subject: string) =>
    Effect.flatMap(
      readWritableMode(target, subject),
      ({ mode }) => mode === null ? noImportMode() : Effect.succeed(mode)
    )

  /** In IMPORT mode a registry replaces an existing version, so this check must precede every write. */
  const find = Effect.fnUntraced(function*({ original, subject }: VersionCopy) {
    const { id, version } = original
    const existing = yield* target.version(subject, version)
    if (existing !== null && existing.id !== id) {
      return yield* reject(
        `version ${version} of ${subject} has id ${existing.id} in ${target.name}, but id ${id} on the source; ${USE_TRANSLATION}`
      )
    }
    const sameId = existing ?? (yield* target.schemaById(id))
    if (sameId !== null && !(yield* areEquivalent(registries, original, { ...sameId, id }))) {
      return yield* idConflict(original)
    }
    return existing && toTargetVersion(existing)
  })

  const write = Effect.fnUntraced(function*({ definition, original: { id, version }, subject }: VersionCopy) {
    if ((yield* assertWritable(subject)) !== "IMPORT") {
      yield* target.setMode(subject, "IMPORT").pipe(
        Effect.catchIf(({ kind }) => kind === "rejected", ({ message }) => noImportMode(` (${message})`))
      )
    }
    const assigned = yield* target.register(subject, definition, { id, version }).pipe(
      Effect.catchIf(
        ({ status }) => status === 409 || status === 422,
        ({ message }) => reject(`could not import id ${id}: ${message}; if the id is taken, ${USE_TRANSLATION}`)
      )
    )
    if (assigned === id) return { id, version }
    return yield* reject(
      `${target.name} assigned id ${assigned} to version ${version} of ${subject} instead of id ${id}; ${USE_TRANSLATION}`
    )
  })

  return { find, assertWritable, write }
}

const INCOMPATIBLE = 409
/** Another process may restore the compatibility level between this one's requests. */
const OVERRIDE_ATTEMPTS = 3

/**
 * Confluent's registry replaces the property `confluent:version` with the number that it gives the version. If that differs
 * from the source's, a lookup never finds the copy, and each process would register another one.
 */
const omitVersionProperty = (definition: SchemaDefinition): SchemaDefinition => {
  const metadata = definition.metadata as { readonly properties?: Readonly<Record<string, unknown>> } | undefined
  const { "confluent:version": version, ...properties } = metadata?.properties ?? {}
  return version === undefined ? definition : { ...definition, metadata: { ...metadata, properties } }
}

const isIdentical = (a: SchemaDefinition, b: SchemaDefinition): boolean =>
  (["schema", "schemaType", "references", "metadata", "ruleSet"] as const)
    .every((field) => isDeepStrictEqual(a[field], b[field]))

/** Undefined if the config does not say, or may not be read. Records must not wait for that permission. */
const readNormalize = (registry: Registry, subject: string | null): RegistryCall<boolean | undefined> =>
  registry.config(subject, "effective").pipe(
    Effect.map((config) => config?.normalize),
    Effect.catchIf(({ kind }) => kind !== "unavailable", () => Effect.succeed(undefined))
  )

export const makeRegistrar = ({ source, target }: RegistryPair, isReverseFlow: boolean): VersionWriter => {
  const copies = new SubjectCatalog(target)

  const find = Effect.fnUntraced(function*({ definition, original, subject }: VersionCopy) {
    if (definition.references.length < original.references.length) return null
    const wanted = omitVersionProperty(definition)
    // A subject that normalizes each request does not find a version that was registered before it did so.
    const stored = (yield* readNormalize(target, subject)) ? yield* copies.read(subject) : []
    const found = stored.findLast((one) => isIdentical(one, wanted)) ?? (yield* target.lookUp(subject, wanted))
    return found && toTargetVersion(found)
  })

  /**
   * A subject finds only the versions that were registered under its present `normalize`. So it gets the value that the copy of its
   * config will give it (subjectConfigs.ts) before a version is written, and not afterwards.
   */
  const alignNormalize = Effect.fnUntraced(function*({ original, subject }: VersionCopy) {
    const actual = yield* readNormalize(target, subject)
    const isNormalizing = actual ?? (!isReverseFlow && (yield* readNormalize(target, null)))
    if (isNormalizing !== true) return
    const normalize = (yield* readNormalize(source, original.subject)) !== false
    if (normalize === (actual ?? false)) return
    yield* target.setConfig(subject, { ...yield* target.config(subject, "effective"), normalize })
  })

  const assertWritable = (subject: string) =>
    Effect.tap(readWritableMode(target, subject), ({ isOwn, mode }) =>
      mode === "IMPORT" && !isOwn
        ? reject(`${target.name} is in IMPORT mode, in which it assigns no ids; change its mode to READWRITE`)
        : Effect.void)

  /** A subject's history may predate its compatibility level. Records use those versions all the same. */
  const registerUnchecked = Effect.fnUntraced(function*({ definition, original, subject }: VersionCopy) {
    // The source's level, because the target's may be another process's override.
    const own = yield* source.config(original.subject)
    const level = (own ?? (yield* source.config(null)))?.compatibility ?? "BACKWARD"
    // A level alone would hide the target's global settings.
    const effective = yield* target.config(subject, "effective")
    const setLevel = (compatibility: string) => target.setConfig(subject, { ...effective, compatibility })
    return yield* Effect.andThen(setLevel("NONE"), target.register(subject, definition)).pipe(
      Effect.retry({ while: ({ status }) => status === INCOMPATIBLE, times: OVERRIDE_ATTEMPTS - 1 }),
      // If this fails, the next copy of the config repairs it.
      Effect.ensuring(Effect.ignore(setLevel(level)))
    )
  })

  const register = (copy: VersionCopy) =>
    Effect.catchIf(
      target.register(copy.subject, copy.definition),
      ({ status }) => status === INCOMPATIBLE,
      () => registerUnchecked(copy)
    )

  const write = Effect.fnUntraced(function*(given: VersionCopy) {
    const copy = { ...given, definition: omitVersionProperty(given.definition) }
    const { subject } = copy
    yield* alignNormalize(copy)
    const id = yield* Effect.catchIf(register(copy), ({ status }) => status === 422, (error) =>
      // An earlier run with preserve-ids has left the subject in IMPORT mode.
      Effect.flatMap(
        assertWritable(subject),
        ({ mode }) =>
          mode === "IMPORT" ? Effect.andThen(target.setMode(subject, "READWRITE"), register(copy)) : Effect.fail(error)
      ))
    const found = yield* find(copy)
    if (found?.id === id) return found
    // The registry has added its default metadata or rules, so the definition no longer matches.
    const stored = (yield* copies.read(subject)).findLast((one) => one.id === id)
    if (stored !== undefined) return toTargetVersion(stored)
    const what = `${target.name} registered id ${id}, but does not list it under ${subject} yet`
    return yield* new RegistryError({ kind: "unavailable", status: 200, what })
  })

  return { find, assertWritable, write }
}
