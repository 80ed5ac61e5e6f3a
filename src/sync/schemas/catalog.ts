/** Reads the versions of subjects, and caches their schemas. */
import { Effect } from "effect"
import { MAX_CONCURRENT_REQUESTS } from "./http.ts"
import type { Registry, RegistryCall, SchemaVersion } from "./registry.ts"

export class SubjectCatalog {
  readonly #registry: Registry
  readonly #subjects = new Map<string, ReadonlyArray<SchemaVersion>>()

  constructor(registry: Registry) {
    this.#registry = registry
  }

  /** The result of the subject's last read. */
  cached(subject: string): ReadonlyArray<SchemaVersion> | undefined {
    return this.#subjects.get(subject)
  }

  /**
   * The subject's current versions, in ascending order. A deleted version whose schema was registered again is left out, as
   * Confluent's registry erases it.
   */
  read(subject: string): RegistryCall<ReadonlyArray<SchemaVersion>> {
    return Effect.gen({ self: this }, function*() {
      const numbers = yield* this.#registry.versions(subject)
      const live = new Set(yield* this.#registry.versions(subject, "live"))
      const known = new Map(this.#subjects.get(subject)?.map((one) => [one.version, one]))
      // After a permanent delete, version numbers are reused for other schemas.
      const newest = known.get(numbers.findLast((version) => known.has(version)) ?? NaN)
      if (newest !== undefined && (yield* this.#registry.version(subject, newest.version))?.id !== newest.id) {
        known.clear()
      }
      const read = yield* Effect.forEach(
        numbers,
        (version) => known.has(version) ? Effect.succeed(known.get(version)) : this.#registry.version(subject, version),
        { concurrency: MAX_CONCURRENT_REQUESTS }
      )
      const all = read.flatMap((one) => one ? [{ ...one, subject, isDeleted: !live.has(one.version) }] : [])
      const lastById = new Map(all.map((one) => [one.id, one]))
      const versions = all.filter((one) => !one.isDeleted || lastById.get(one.id) === one)
      this.#subjects.set(subject, versions)
      return versions
    })
  }
}
