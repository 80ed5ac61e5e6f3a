/** Copies versions in the order that a registry needs: references first, and a subject's versions in ascending order. */
import { Effect, Semaphore } from "effect"
import type { SourceCatalog } from "./catalog.ts"
import type { Registry, RegistryCall, SchemaReference, SchemaVersion } from "./registry.ts"
import type { RouteSubject } from "./subjects.ts"
import { reject, type TargetVersion, type VersionCopy, type VersionWriter } from "./writers.ts"

export interface VersionCopierOptions {
  readonly source: Registry
  readonly catalog: SourceCatalog
  readonly route: RouteSubject
  readonly writer: VersionWriter
  /** If true, a version that the target lacks is not written, and the result for it is null. */
  readonly readOnly: boolean
  /** Called for each version that was written or, if read-only, that is missing. */
  readonly onCopy: (copy: VersionCopy) => RegistryCall<unknown>
}

interface TargetSubject {
  /** Held for one version, never while copying another subject, so references cannot deadlock. */
  readonly lock: Semaphore.Semaphore
  /** By `keyOf`. */
  readonly copies: Map<string, TargetVersion>
}

const keyOf = ({ id, subject, version }: SchemaVersion): string => `${id} ${version} ${subject}`

export class VersionCopier {
  readonly #options: VersionCopierOptions
  readonly #subjects = new Map<string, TargetSubject>()

  constructor(options: VersionCopierOptions) {
    this.#options = options
  }

  #stateOf(subject: string): TargetSubject {
    const state = this.#subjects.get(subject) ?? { lock: Semaphore.makeUnsafe(1), copies: new Map() }
    this.#subjects.set(subject, state)
    return state
  }

  isCopied(original: SchemaVersion, subject: string): boolean {
    return this.#subjects.get(subject)?.copies.has(keyOf(original)) === true
  }

  /** Forgets the copies in subjects that the target no longer has, so that they are written again. */
  retain(onTarget: ReadonlySet<string>): void {
    for (const [subject, { copies }] of this.#subjects) if (!onTarget.has(subject)) copies.clear()
  }

  /** Copies a version into `subject`, after the earlier ones. `path`: the versions that wait for this one. */
  copy(original: SchemaVersion, subject: string, path: ReadonlyArray<string> = []): RegistryCall<TargetVersion | null> {
    return Effect.gen({ self: this }, function*() {
      const { catalog, readOnly } = this.#options
      const earlier = readOnly || this.isCopied(original, subject) ? [] : catalog.cached(original.subject) ?? []
      for (const version of earlier) {
        if (version.version >= original.version || path.includes(keyOf(version))) continue
        // A version that the target rejects affects only the records that use it.
        yield* Effect.catchIf(
          this.copyOne(version, subject, path),
          ({ kind }) => kind === "rejected",
          () => Effect.void
        )
      }
      return yield* this.copyOne(original, subject, path)
    })
  }

  /** Copies a version and what it references. */
  copyOne(
    original: SchemaVersion,
    subject: string,
    path: ReadonlyArray<string> = []
  ): RegistryCall<TargetVersion | null> {
    return Effect.gen({ self: this }, function*() {
      const { onCopy, readOnly, writer } = this.#options
      const { copies, lock } = this.#stateOf(subject)
      const key = keyOf(original)
      const known = copies.get(key)
      if (known !== undefined) return known
      if (path.includes(key)) {
        return yield* reject(`version ${original.version} of ${original.subject} references itself`)
      }
      const resolved = yield* Effect.forEach(original.references, (one) => this.#copyReference(one, [...path, key]))
      const references = resolved.filter((one) => one !== null)
      const copy = { original, subject, definition: { ...original, references } }
      return yield* lock.withPermit(Effect.gen(function*() {
        let found = copies.get(key) ?? (yield* writer.find(copy))
        if (found === null) {
          if (!readOnly) found = yield* writer.write(copy)
          yield* onCopy(copy)
        }
        if (found !== null) copies.set(key, found)
        return found
      }))
    })
  }

  #copyReference(reference: SchemaReference, path: ReadonlyArray<string>): RegistryCall<SchemaReference | null> {
    return Effect.gen({ self: this }, function*() {
      const { catalog, readOnly, route, source } = this.#options
      const [subject] = route(reference.subject).targets
      // Not from the catalog, because the subject may have been deleted and recreated.
      const original = yield* source.version(reference.subject, reference.version)
      if (original === null) {
        return yield* reject(
          `the source has no version ${reference.version} of ${reference.subject}, which is referenced`
        )
      }
      if (!readOnly && !this.isCopied(original, subject)) yield* catalog.read(reference.subject)
      const copy = yield* this.copy(original, subject, path)
      return copy && { name: reference.name, subject, version: copy.version }
    })
  }
}
